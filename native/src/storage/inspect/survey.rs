//! Scans the journals before recovery runs, to find writes torn by a power loss and partitions that replay will truncate.

use super::Finding;
use crate::io::disk::task::{Files, block_on};
use crate::io::{AlignedBuffer, BLOCK_SIZE, Io, IoResult, OpenMode};
use crate::storage::journal::ab_file::{AbFile, Copies};
use crate::storage::journal::checkpoint::{CHECKPOINT_MAGIC, Checkpoint};
use crate::storage::journal::entry::EntryKind;
use crate::storage::journal::header::claimed_number;
use crate::storage::journal::scan::{ScanStart, Scanner};
use crate::storage::journal::space::JOURNAL_START;
use crate::storage::journal::superblock::{SUPERBLOCK_MAGIC, SUPERBLOCK_NAME, Superblock};
use crate::storage::log::segment::DataPaths;
use crate::storage::types::PartitionId;
use std::collections::BTreeSet;
use std::path::Path;

const READ_SIZE: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Survey {
    pub shards: u32,
    pub findings: Vec<Finding>,
    /// Partitions that replay will truncate or reset. Their files are expected to be longer than their logs.
    pub truncated: BTreeSet<PartitionId>,
}

/// Surveys all journals. Anything too damaged to read is skipped, because recovery reports it.
pub(super) fn survey(io: &mut dyn Io, paths: &DataPaths) -> IoResult<Survey> {
    let mut survey = Survey { shards: 1, ..Survey::default() };
    let copies = read_ab_file(io, SUPERBLOCK_MAGIC, &paths.root, SUPERBLOCK_NAME.to_owned())?;
    survey.check_copies(&copies, SUPERBLOCK_NAME);
    let Some(superblock) = copies.valid.first().and_then(|copy| Superblock::decode(&copy.payload)) else { return Ok(survey) };
    survey.shards = superblock.journals.len().max(1) as u32;
    for (shard, location) in superblock.journals.iter().enumerate() {
        let name = format!("{shard:05}");
        let copies = read_ab_file(io, CHECKPOINT_MAGIC, &paths.checkpoints(), name.clone())?;
        survey.check_copies(&copies, &format!("checkpoint {name}"));
        let mut checkpoints = copies.valid.iter().filter_map(|copy| Checkpoint::decode(&copy.payload));
        let own = checkpoints.find(|checkpoint| checkpoint.incarnation == superblock.incarnation);
        let (path, search_size) = (paths.root.join(&location.path), location.search_size);
        let (Some(checkpoint), Some(file_size)) = (own, io.file_size(&path)?) else { continue };
        let scanned =
            block_on(io, |files| async move { survey_journal(&files, &path, (file_size, search_size), &checkpoint).await });
        let (torn, truncated) = match scanned {
            Err(error) if error.is_unreadable() => continue,
            scanned => scanned?,
        };
        let shard = shard as u32;
        survey.findings.extend(torn.map(|(number, position)| Finding::TornJournalWrite { shard, number, position }));
        survey.truncated.extend(truncated);
    }
    Ok(survey)
}

impl Survey {
    fn check_copies(&mut self, copies: &Copies, what: &str) {
        if copies.damaged > 0 && !copies.valid.is_empty() {
            self.findings.push(Finding::DamagedCopy { what: what.to_owned() });
        }
    }
}

fn read_ab_file(io: &mut dyn Io, magic: u32, directory: &Path, name: String) -> IoResult<Copies> {
    let mut ab_file = AbFile::new(magic, directory, &name);
    block_on(io, |files| async move { ab_file.read(&files).await })
}

type Torn = Option<(u64, u64)>;

async fn survey_journal(
    files: &Files,
    path: &Path,
    (file_size, search_size): (u64, u64),
    checkpoint: &Checkpoint,
) -> IoResult<(Torn, BTreeSet<PartitionId>)> {
    let Checkpoint { incarnation, position, number, .. } = *checkpoint;
    let file_size = file_size / BLOCK_SIZE as u64 * BLOCK_SIZE as u64;
    let scan = async |file| {
        let start = ScanStart { file, file_size, incarnation, position, number, search_size };
        let mut scanner = Scanner::new(files.clone(), start);
        let truncated = find_truncated(&mut scanner).await;
        let (end, number) = scanner.end();
        scanner.close().await;
        let truncated = truncated?;
        let after_end = find_torn(files, &start, end, number).await?;
        let torn = if after_end.is_some() { after_end } else { find_torn(files, &start, JOURNAL_START, number).await? };
        Ok((torn, truncated))
    };
    files.with_file(path, OpenMode::Direct, scan).await
}

/// The partitions that the journal truncates or resets.
async fn find_truncated(scanner: &mut Scanner) -> IoResult<BTreeSet<PartitionId>> {
    let mut truncated = BTreeSet::new();
    while let Some(write) = scanner.next().await? {
        let truncations = write.entries.iter().filter(|entry| matches!(entry.kind, EntryKind::Truncate | EntryKind::Reset));
        truncated.extend(truncations.map(|entry| entry.partition));
    }
    Ok(truncated)
}

/// Finds the first block from `from` on that looks like the header of write `number` or a later one.
async fn find_torn(files: &Files, start: &ScanStart, from: u64, number: u64) -> IoResult<Torn> {
    let buffer = AlignedBuffer::new(READ_SIZE);
    let until = start.file_size.min(from + start.search_size);
    let mut position = from;
    while position < until {
        let count = files.read(start.file, position, buffer.io_slice(0, READ_SIZE.min((until - position) as usize))).await?;
        for (index, block) in buffer.bytes()[..count].as_chunks::<BLOCK_SIZE>().0.iter().enumerate() {
            if let Some(claimed) = claimed_number(block, &start.incarnation).filter(|claimed| *claimed >= number) {
                return Ok(Some((claimed, position + (index * BLOCK_SIZE) as u64)));
            }
        }
        if count < BLOCK_SIZE {
            break;
        }
        position += count as u64 / BLOCK_SIZE as u64 * BLOCK_SIZE as u64;
    }
    Ok(None)
}
