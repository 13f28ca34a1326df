//! Read-only inspection of a data directory, for `log dump` and `log verify`. It shows what recovery would produce without
//! changing any file.
//!
//! ```text
//!   lock, if there is one ─► survey.rs: find torn journals ─► real recovery on overlay.rs ─► stored.rs: verify every batch
//! ```
//! The real recovery code runs on an overlay that keeps all changes in memory, so the result cannot differ from an actual
//! recovery.

mod overlay;
mod stored;
mod survey;
#[cfg(test)]
mod tests;

use super::topics::{ReadTopics, Topics, is_fresh};
use super::{Catalog, OpenError, OpenOptions, ReadError, Recovered, recover};
use crate::io::disk::task::block_on;
use crate::io::{AlignedBuffer, BLOCK_SIZE, Io, IoError, OpenMode};
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::{DataPaths, SegmentName, absent_is_empty};
use crate::storage::types::{FilePosition, Generation, Offset, PartitionId, TopicId};
use overlay::Overlay;
use std::cell::RefCell;
use std::path::Path;
use stored::StoredLog;
use survey::Survey;

/// A batch as it would exist after recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InspectedBatch {
    pub partition: PartitionId,
    pub base: Offset,
    pub last: Offset,
    pub leader_epoch: i32,
    pub crc: u32,
    /// The base offset and generation of its segment, and its position in that file.
    pub segment: Offset,
    pub generation: Generation,
    pub position: FilePosition,
    pub size: u32,
    pub is_control: bool,
}

/// A problem or anomaly found by the inspection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// A segment file has bytes past the end of the log. They were never acknowledged, and recovery would truncate them.
    TornTail { partition: PartitionId, segment: Offset, position: FilePosition, size: u64 },
    /// The last writes of a journal are incomplete, and nothing shows that they were acknowledged.
    TornJournalWrite { shard: u32, number: u64, position: u64 },
    /// A stored batch fails validation. Recovery does not truncate it, and reads of it fail.
    CorruptBatch { partition: PartitionId, segment: Offset, position: FilePosition, offset: Offset },
    /// Any other checksum failure or inconsistency between files. Recovery would refuse to start.
    Corrupt { what: String },
    /// The metadata journal ends in an unacknowledged append, which recovery would truncate.
    TornMetadata { size: u64 },
    /// One copy of an A/B file is damaged, as happens in a crash during the write. The other copy is used.
    DamagedCopy { what: String },
    /// A directory that is not in the metadata. Recovery would quarantine it.
    Unknown { name: String },
}

/// The overall result of `log verify`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VerifyOutcome {
    Clean,
    TornTail,
    Corrupt,
}

impl Finding {
    #[must_use]
    pub fn outcome(&self) -> VerifyOutcome {
        match self {
            Self::TornTail { .. } | Self::TornJournalWrite { .. } | Self::TornMetadata { .. } => VerifyOutcome::TornTail,
            Self::CorruptBatch { .. } | Self::Corrupt { .. } => VerifyOutcome::Corrupt,
            Self::DamagedCopy { .. } | Self::Unknown { .. } => VerifyOutcome::Clean,
        }
    }
}

/// The result of an inspection. It borrows the `Io` to read batch contents on demand.
pub struct Inspection<'io> {
    pub findings: Vec<Finding>,
    batches: Vec<InspectedBatch>,
    topics: Option<Topics>,
    paths: DataPaths,
    overlay: RefCell<Overlay<'io>>,
}

impl Inspection<'_> {
    /// The batches that reads would return, by partition and in offset order.
    pub fn batches(&self) -> impl Iterator<Item = &InspectedBatch> + use<'_> {
        self.batches.iter()
    }

    /// Like `batches`, but moves them out of the inspection.
    pub fn take_batches(&mut self) -> Vec<InspectedBatch> {
        std::mem::take(&mut self.batches)
    }

    /// Reads the whole batch as stored.
    ///
    /// # Errors
    /// Fails if the segment file cannot be read.
    pub fn bytes(&self, batch: &InspectedBatch) -> Result<Vec<u8>, OpenError> {
        let path = self.paths.log(&batch.partition, SegmentName { base: batch.segment, generation: batch.generation });
        let InspectedBatch { position, size, .. } = *batch;
        let what = path.display().to_string();
        let read = block_on(&mut *self.overlay.borrow_mut(), |files| async move {
            let buffer = AlignedBuffer::new(size as usize);
            let read = async |file| files.read(file, position.0, buffer.io_slice(0, size as usize)).await;
            let count = files.with_file(&path, OpenMode::Read, read).await?;
            let bytes = buffer.bytes()[..count].to_vec();
            if bytes.len() == size as usize { Ok(bytes) } else { Err(IoError::UNEXPECTED_END) }
        });
        read.map_err(|error| OpenError::Io { what, error })
    }

    /// The topic's name, if the catalog could be read.
    #[must_use]
    pub fn name_of(&self, id: &TopicId) -> Option<&str> {
        self.topics.as_ref()?.name_of(id)
    }

    /// The most severe outcome among the findings.
    #[must_use]
    pub fn outcome(&self) -> VerifyOutcome {
        self.findings.iter().map(Finding::outcome).max().unwrap_or(VerifyOutcome::Clean)
    }
}

/// Inspects a data directory. If a lock file exists, `io` holds the lock from now on.
///
/// # Errors
/// Fails if the directory is in use, unreadable or of another format. Corruption is reported as a finding, not as an error.
pub fn inspect<'io>(io: &'io mut dyn Io, data: &Path) -> Result<Inspection<'io>, OpenError> {
    inspect_part(io, data, None)
}

/// Like `inspect`, for one segment file given by its absolute path. Reports only that segment's batches and findings, plus
/// findings that affect the whole directory.
///
/// # Errors
/// Same as `inspect`, or the path is not a segment file.
pub fn inspect_segment<'io>(io: &'io mut dyn Io, file: &Path) -> Result<Inspection<'io>, OpenError> {
    let fail = |error| OpenError::Io { what: format!("open {} as a segment of a data directory", file.display()), error };
    let (data, part) = parse_segment_path(file).ok_or_else(|| fail(IoError::INVALID))?;
    io.file_size(file).map_err(fail)?.ok_or_else(|| fail(IoError::NOT_FOUND))?;
    inspect_part(io, data, Some(part))
}

#[derive(Clone, Copy)]
struct SegmentFilter {
    partition: PartitionId,
    segment: SegmentName,
}

/// DATA/topics/PARTITION/SEGMENT.log
fn parse_segment_path(file: &Path) -> Option<(&Path, SegmentFilter)> {
    let name = |path: &'_ Path| path.file_name().and_then(|name| name.to_str()).map(str::to_owned);
    let directory = file.parent()?;
    let partition = PartitionId::from_directory(&name(directory)?)?;
    let segment = SegmentName::of_log(&name(file)?)?;
    Some((directory.parent()?.parent()?, SegmentFilter { partition, segment }))
}

fn inspect_part<'io>(io: &'io mut dyn Io, data: &Path, part: Option<SegmentFilter>) -> Result<Inspection<'io>, OpenError> {
    let paths = DataPaths::new(data);
    super::format::check_format(io, data)?;
    lock_if_present(io, &paths)?;
    let mut inspector =
        Inspector { overlay: Overlay::new(io), paths, part, findings: Vec::new(), batches: Vec::new(), topics: None };
    let survey = survey::survey(&mut inspector.overlay, &inspector.paths).map_err(OpenError::io("scan the journals"))?;
    let catalog = inspector.read_catalog()?;
    let options = options(data, survey.shards, &catalog);
    match recover(&mut inspector.overlay, &options, &catalog) {
        Ok(recovered) => inspector.collect_findings(recovered, survey)?,
        Err(OpenError::Corrupt(what)) => {
            inspector.findings.extend(survey.findings);
            inspector.findings.push(Finding::Corrupt { what });
        }
        Err(error) => return Err(error),
    }
    let Inspector { overlay, paths, findings, batches, topics, .. } = inspector;
    Ok(Inspection { findings, batches, topics, paths, overlay: RefCell::new(overlay) })
}

/// Takes the directory's lock. A directory without a lock file has never been opened, and creating one would modify it.
fn lock_if_present(io: &mut dyn Io, paths: &DataPaths) -> Result<(), OpenError> {
    io.list(&paths.root).map_err(OpenError::io(&paths.root.display().to_string()))?;
    let lock = paths.lock();
    if io.file_size(&lock).map_err(OpenError::io("check for the lock file"))?.is_none() {
        return Ok(());
    }
    io.lock(&lock).map_err(OpenError::locking("lock the data directory"))
}

/// Recovery options for the same number of shards. Nothing is written, so journals need not be large and the nonce need not
/// be random.
fn options(data: &Path, shards: u32, catalog: &Catalog) -> OpenOptions {
    OpenOptions {
        data: data.to_owned(),
        shards,
        journal: JournalConfig { size_max: 0, step: BLOCK_SIZE as u64, ..JournalConfig::default() },
        batch_size_max: catalog.live.values().map(|config| u64::from(config.batch_size_max)).max().unwrap_or(0),
        quarantine_corrupt: true,
        has_other_nodes: false,
        nonce: [0; 16],
        wall_ms: 0,
    }
}

struct Inspector<'io> {
    overlay: Overlay<'io>,
    paths: DataPaths,
    part: Option<SegmentFilter>,
    findings: Vec<Finding>,
    batches: Vec<InspectedBatch>,
    topics: Option<Topics>,
}

impl Inspector<'_> {
    /// Reads the topic catalog. If the metadata is corrupt or missing, records a finding and derives the partitions from the
    /// directories.
    fn read_catalog(&mut self) -> Result<Catalog, OpenError> {
        let what = match Topics::read(&mut self.overlay, &self.paths.root) {
            Ok(Some(ReadTopics { topics, torn_size })) => {
                if torn_size > 0 {
                    self.findings.push(Finding::TornMetadata { size: torn_size });
                }
                return Ok(self.topics.insert(topics).catalog());
            }
            Ok(None) if is_fresh(&mut self.overlay, &self.paths.root)? => return Ok(Catalog::default()),
            Ok(None) => "the metadata journal is missing".to_owned(),
            Err(OpenError::Corrupt(what)) => what,
            Err(error) => return Err(error),
        };
        self.findings.push(Finding::Corrupt { what });
        let entries = absent_is_empty(self.overlay.list(&self.paths.topics())).map_err(OpenError::io("list the topics"))?;
        let ids = entries.iter().filter_map(|entry| PartitionId::from_directory(&entry.name));
        Ok(Catalog { live: ids.map(|id| (id, LogConfig::default())).collect(), ..Catalog::default() })
    }

    fn collect_findings(&mut self, recovered: Recovered, survey: Survey) -> Result<(), OpenError> {
        let Recovered { shards, report, .. } = recovered;
        self.findings.extend(survey.findings);
        let torn = report.torn_writes.into_iter();
        self.findings.extend(torn.map(|(shard, number, position)| Finding::TornJournalWrite { shard, number, position }));
        self.findings.extend(report.damaged.into_iter().map(|what| Finding::Corrupt { what }));
        self.findings.extend(report.quarantined.into_iter().map(|name| Finding::Unknown { name }));
        let mut partitions: Vec<Partition> = shards.into_iter().flat_map(|shard| shard.partitions).collect();
        partitions.retain(|partition| {
            !partition.lifecycle().is_quarantined() && self.part.is_none_or(|part| part.partition == partition.id())
        });
        partitions.sort_unstable_by_key(|partition| partition.id());
        for partition in &partitions {
            if !survey.truncated.contains(&partition.id()) {
                self.find_torn_tail(partition)?;
            }
            self.read_batches(partition)?;
        }
        Ok(())
    }

    /// Compares the segment files on disk with the log that recovery would produce.
    fn find_torn_tail(&mut self, partition: &Partition) -> Result<(), OpenError> {
        let directory = self.paths.partition(&partition.id());
        let entries = self.overlay.below().list(&directory).map_err(OpenError::io("list a partition directory"))?;
        for (name, size) in entries.iter().filter_map(|entry| Some((SegmentName::of_log(&entry.name)?, entry.size))) {
            let (segment, kept) = (name.base, partition.segments().iter().find(|kept| kept.name() == name).map(|kept| kept.size));
            // A file below the log start that is no longer part of the log was being deleted.
            let is_leftover =
                kept.is_none() && (segment < partition.log_start() || name.is_left_by_cleaning(&partition.compaction().progress));
            let position = kept.unwrap_or(0);
            if size > position && !is_leftover && self.part.is_none_or(|part| part.segment == name) {
                self.findings.push(Finding::TornTail {
                    partition: partition.id(),
                    segment,
                    position: FilePosition(position),
                    size: size - position,
                });
            }
        }
        Ok(())
    }

    fn read_batches(&mut self, partition: &Partition) -> Result<(), OpenError> {
        let log = StoredLog::of(partition, self.part.map(|part| part.segment));
        let paths = self.paths.clone();
        let found = block_on(&mut self.overlay, |files| async move { log.read(&files, &paths).await });
        let found = found.map_err(|error| match error {
            ReadError::Io(error) => OpenError::io("read a segment")(error),
            other => OpenError::Corrupt(format!("{other:?}")),
        })?;
        self.batches.extend(found.batches);
        self.findings.extend(found.findings);
        Ok(())
    }
}
