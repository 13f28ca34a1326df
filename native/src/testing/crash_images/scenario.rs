use super::ack_line::{ACK_NOTE, AckLine, BUFFERED_TOPIC_NOTE};
use crate::io::disk::sim::{Random, SimDisk, TraceDisk};
use crate::io::disk::sim::{TraceError, TraceReader, TraceRecord, TracedOp};
use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

/// A recorded run: its I/O trace and the acks it sent. A point is a position in the trace, given as the number of records
/// before the power loss.
pub struct Scenario {
    /// The data directory's path in the trace.
    pub data: PathBuf,
    pub records: Vec<TraceRecord>,
    /// Each ack, with the point from which it is guaranteed.
    pub acks: Vec<(usize, AckLine)>,
    buffered: BTreeSet<String>,
}

impl Scenario {
    /// Loads a trace. If the process was killed in the middle of a record, the complete records before it are used.
    ///
    /// # Errors
    /// The file is corrupt or is not a trace.
    pub fn load(trace: &Path, data: &Path) -> Result<Self, String> {
        let describe = |error: &dyn std::fmt::Display| format!("{}: {error}", trace.display());
        let mut records = Vec::new();
        for record in TraceReader::open(trace).map_err(|error| describe(&error))? {
            match record {
                Ok(record) => records.push(record),
                Err(TraceError::Truncated { .. }) => break,
                Err(error) => return Err(describe(&error)),
            }
        }
        Self::from_records(records, data).map_err(|error| describe(&error))
    }

    /// # Errors
    /// The trace contains an unknown or malformed note.
    pub fn from_records(records: Vec<TraceRecord>, data: &Path) -> Result<Self, String> {
        let mut acks = Vec::new();
        let mut buffered = BTreeSet::new();
        for (index, record) in records.iter().enumerate() {
            let TraceRecord::Note { kind, bytes } = record else { continue };
            let text = std::str::from_utf8(bytes).map_err(|error| format!("a trace note is not valid UTF-8: {error}"))?;
            match *kind {
                ACK_NOTE => acks.push((index + 1, text.parse()?)),
                BUFFERED_TOPIC_NOTE => drop(buffered.insert(text.to_owned())),
                kind => return Err(format!("unknown trace note kind {kind}")),
            }
        }
        Ok(Self { data: data.to_owned(), records, acks, buffered })
    }

    #[must_use]
    pub fn direct_io_writes(&self) -> u64 {
        let uses_direct_io =
            |record: &&TraceRecord| matches!(record, TraceRecord::Submit { op: TracedOp::DirectWrite { .. }, .. });
        self.records.iter().filter(uses_direct_io).count() as u64
    }

    /// Marks a topic as buffered, so that its acks need not survive a power loss.
    pub fn mark_buffered(&mut self, topic: &str) {
        self.buffered.insert(topic.to_owned());
    }

    /// Whether acks for this topic must survive a power loss.
    #[must_use]
    pub fn is_power_safe(&self, topic: &str) -> bool {
        !self.buffered.contains(topic)
    }

    /// The acks sent within the first `point` records.
    pub fn acks_before(&self, point: usize) -> impl Iterator<Item = &AckLine> {
        let count = self.acks.partition_point(|(from, _)| *from <= point);
        self.acks[..count].iter().map(|(_, ack)| ack)
    }

    /// The disk before the first record. It contains only the directories that the run did not create.
    #[must_use]
    pub fn initial_disk(&self) -> TraceDisk {
        let disk = SimDisk::seeded(0);
        let created = self.created_directories();
        let found = self.data.ancestors().filter(|path| !path.as_os_str().is_empty()).find(|path| !created.contains(*path));
        disk.put_dir(found.unwrap_or(Path::new("/")));
        TraceDisk::new(disk)
    }

    fn created_directories(&self) -> BTreeSet<&Path> {
        let mut pending: HashMap<u64, &Path> = HashMap::new();
        let mut created = BTreeSet::new();
        for record in &self.records {
            match record {
                TraceRecord::Submit { operation, op: TracedOp::MakeDir { path }, .. } => drop(pending.insert(*operation, path)),
                TraceRecord::Complete { operation, result: Ok(_), .. } => created.extend(pending.remove(operation)),
                _ => {}
            }
        }
        created
    }

    /// Picks crash points in ascending order. Half are uniformly random. The other half directly follow an ack, when the
    /// most data depends on a sync alone.
    #[must_use]
    pub fn points(&self, count: usize, random: &mut Random) -> Vec<usize> {
        let anywhere = |random: &mut Random| random.below(self.records.len() as u64 + 1) as usize;
        let mut points: Vec<usize> = (0..count)
            .map(|_| match self.acks.get(random.below(self.acks.len() as u64) as usize) {
                Some((point, _)) if random.coin() => *point,
                _ => anywhere(random),
            })
            .collect();
        points.sort_unstable();
        points
    }
}
