//! Replays one journal during recovery: verifies the file's identity, then applies its intact writes entry by entry.
//!
//! The *journal* is a shard's write-ahead log. Each of its numbered *writes* lists *entries*, one for each batch or partition
//! operation. A *direct append* is a batch that was written straight to its segment, so the journal has only a *descriptor* with
//! its position and header. If no later write records that write as durable, the batch may be incomplete, and is verified in the
//! segment.

use super::replay::{Payload, Replay, ReplayError};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, BLOCK_SIZE, FileId, IoError, IoResult, Op, OpenMode};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::crc32c::crc32c;
use crate::storage::journal::direct_append::DirectAppendDescriptor;
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::journal::scan::{ScanError, ScanStart, ScannedWrite, Scanner};
use crate::storage::log::segment::{DataPaths, SegmentName};
use crate::storage::types::fields::{FieldReader, FieldWriter};
use crate::storage::types::{Offset, PartitionId};
use std::collections::{BTreeMap, BTreeSet};

/// Replay writes out its buffered batches once they exceed this many bytes across all partitions.
const REPLAY_PENDING_MAX: usize = 16 << 20;

/// The position in a batch at which the CRC-covered bytes start.
const CRC_COVERAGE_START: usize = 21;

const IDENTITY_MAGIC: u32 = 0x4d52_4a49;

/// The contents of a journal file's first block, which identify its data directory and shard. A journal that belongs to
/// another directory is rejected: it is neither treated as empty nor written to.
pub(super) fn journal_identity(directory: &[u8; 16], shard: u32) -> Vec<u8> {
    let mut fields = FieldWriter::default();
    fields.u32(IDENTITY_MAGIC);
    fields.u16(1);
    fields.raw(directory);
    fields.u32(shard);
    let crc = crc32c(&fields.bytes);
    fields.u32(crc);
    fields.bytes
}

/// The owner of a journal file, according to its first block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Own,
    /// The block is all zeros: a startup crashed while creating the file, and it never held any entries.
    Unclaimed,
    /// The file belongs to another data directory or shard.
    Other,
    /// The block is corrupt, or the file is not a journal.
    Unknown,
}

pub(super) async fn owner_of(files: &Files, file: FileId, identity: &[u8]) -> IoResult<Owner> {
    let block = AlignedBuffer::new(BLOCK_SIZE);
    let target = block.io_slice(0, BLOCK_SIZE);
    let count = match files.read(file, 0, target.clone()).await {
        // If the file ends within this block, a direct read cannot continue from there.
        Err(IoError::INVALID) => files.call(Op::Read { file, position: 0, target }).await? as usize,
        count => count?,
    };
    let bytes = &block.bytes()[..count];
    if bytes.starts_with(identity) {
        return Ok(Owner::Own);
    }
    Ok(match bytes {
        _ if bytes.iter().all(|byte| *byte == 0) => Owner::Unclaimed,
        _ if bytes.get(..identity.len()).is_some_and(is_identity) => Owner::Other,
        _ => Owner::Unknown,
    })
}

/// Whether the bytes are a valid journal identity of any directory and shard.
fn is_identity(bytes: &[u8]) -> bool {
    let (fields, crc) = bytes.split_at(bytes.len() - size_of::<u32>());
    FieldReader::new(fields).u32() == Some(IDENTITY_MAGIC) && FieldReader::new(crc).u32() == Some(crc32c(fields))
}

pub(super) async fn write_first_step(files: &Files, file: FileId, identity: &[u8], size: u64) -> IoResult<()> {
    let mut first = AlignedBuffer::new(BLOCK_SIZE);
    first.bytes_mut()[..identity.len()].copy_from_slice(identity);
    files.write(file, 0, &[first.io_slice(0, BLOCK_SIZE)]).await?;
    write_zeros(files, file, BLOCK_SIZE as u64, size).await
}

/// Zero-fills the range and syncs the file, which also makes earlier writes to it durable.
pub(super) async fn write_zeros(files: &Files, file: FileId, from: u64, to: u64) -> IoResult<()> {
    const ZEROS: usize = 1 << 20;
    files.call(Op::Allocate { file, position: from, size: to - from }).await?;
    let zeros = AlignedBuffer::new(ZEROS.min((to - from) as usize));
    let mut slices = Vec::new();
    let mut left = (to - from) as usize;
    while left > 0 {
        let part = left.min(ZEROS);
        slices.push(zeros.io_slice(0, part));
        left -= part;
    }
    files.write_durably(file, from, &slices).await
}

pub(super) struct ReplayContext {
    pub gone: BTreeSet<PartitionId>,
    pub damaged: BTreeSet<PartitionId>,
    pub paths: DataPaths,
}

#[derive(Default)]
pub(super) struct ReplayStats {
    pub writes: u64,
    pub entries: u64,
    pub bytes: u64,
    /// Partitions whose state contradicts their entries. Their remaining entries are skipped.
    pub corrupt: Vec<(PartitionId, String)>,
    /// Number and position of a write that is intact in the journal, but whose direct appends are incomplete.
    pub torn: Option<(u64, u64)>,
    /// Set if replay ended at a damaged write that had been durable. It holds a description, and the entries that can still be
    /// read from that write on, each with the position of its write.
    pub damage: Option<(String, Vec<(u64, Entry)>)>,
}

pub(super) enum ReplayFailure {
    Io(IoError),
    /// A part of the journal that replay needs cannot be read from the device.
    Unreadable(IoError),
    Journal(String),
    /// The journal is missing or belongs to another directory, as when the wrong disk is mounted.
    Absent(String),
}

impl ReplayFailure {
    /// Classifies an error from reading the journal file itself.
    pub fn from_journal_error(error: IoError) -> Self {
        if error.is_unreadable() { Self::Unreadable(error) } else { Self::Io(error) }
    }
}

impl From<IoError> for ReplayFailure {
    fn from(error: IoError) -> Self {
        Self::Io(error)
    }
}

pub(super) type Replays = BTreeMap<PartitionId, Replay>;

pub(super) async fn replay(
    files: &Files,
    start: ScanStart,
    identity: &[u8],
    replays: &mut Replays,
    context: &ReplayContext,
    touched: &mut BTreeSet<PartitionId>,
) -> Result<ReplayStats, ReplayFailure> {
    let what = "a journal file belongs to another data directory or shard, or its first block is damaged";
    match owner_of(files, start.file, identity).await.map_err(ReplayFailure::from_journal_error)? {
        Owner::Own => {}
        Owner::Other => return Err(ReplayFailure::Absent(what.into())),
        Owner::Unclaimed | Owner::Unknown => return Err(ReplayFailure::Journal(what.into())),
    }
    let mut scanner = Scanner::new(files.clone(), start);
    let result = apply_writes(files, &mut scanner, replays, context, touched).await;
    scanner.close().await;
    result
}

async fn apply_writes(
    files: &Files,
    scanner: &mut Scanner,
    replays: &mut Replays,
    context: &ReplayContext,
    touched: &mut BTreeSet<PartitionId>,
) -> Result<ReplayStats, ReplayFailure> {
    let mut counts = ReplayStats::default();
    let mut pending: BTreeSet<PartitionId> = BTreeSet::new();
    let mut pending_size = 0;
    while let Some(write) = scanner.next().await.map_err(ReplayFailure::from_journal_error)? {
        if !write.has_commit_marker {
            let Some(unreadable) = verify_direct_appends(files, &write, replays, context).await? else {
                scanner.end_before(&write);
                counts.torn = Some((write.header.number, write.header.position));
                break;
            };
            counts.corrupt.extend(unreadable);
        }
        counts.writes += 1;
        for entry in &write.entries {
            let id = entry.partition;
            let is_corrupt = counts.corrupt.iter().any(|(corrupt, _)| *corrupt == id);
            if context.gone.contains(&id) || context.damaged.contains(&id) || is_corrupt {
                continue;
            }
            touched.insert(id);
            let Some(replay) = replays.get_mut(&id) else {
                return Err(ReplayFailure::Journal(format!(
                    "journal entry {} refers to unknown partition {id:?}",
                    entry.sequence
                )));
            };
            let payload = (entry.kind == EntryKind::Batch).then(|| payload_of(&write, entry));
            if replay.must_write_before(entry, payload.as_ref()) {
                replay.write_pending(files, &context.paths).await?;
            }
            counts.entries += 1;
            counts.bytes += u64::from(entry.size);
            pending_size += entry.size as usize;
            pending.insert(id);
            match replay.apply(entry, payload) {
                Ok(()) => {}
                Err(ReplayError::Io(error)) => return Err(ReplayFailure::Io(error)),
                // The entries of other partitions are unaffected.
                Err(ReplayError::Corrupt(what)) => counts.corrupt.push((id, what)),
            }
        }
        if pending_size > REPLAY_PENDING_MAX {
            for id in std::mem::take(&mut pending) {
                replays
                    .get_mut(&id)
                    .expect("a pending partition must have a replay")
                    .write_pending(files, &context.paths)
                    .await?;
            }
            pending_size = 0;
        }
    }
    for id in pending {
        replays.get_mut(&id).expect("a pending partition must have a replay").write_pending(files, &context.paths).await?;
    }
    match scanner.check_end().await {
        Ok(()) => Ok(counts),
        Err(ScanError::Io(error)) => Err(ReplayFailure::from_journal_error(error)),
        Err(ScanError::Corrupt { number, position, later_write }) => {
            let what = format!(
                "journal write {number} at position {position} is damaged, but write {later_write} records it as durable"
            );
            Ok(ReplayStats { damage: Some((what, scanner.entries_after_end().await?)), ..counts })
        }
    }
}

fn payload_of(write: &ScannedWrite, entry: &Entry) -> Payload {
    let window = write.window();
    if !entry.is_direct_append {
        let range = write.payload_range(entry);
        return Payload::Inline(window.io_slice(range.start, range.len()), window);
    }
    let (DirectAppendDescriptor { direct_append, header, rest }, at) = write.descriptor(entry).expect("checked by the scan");
    let rest = window.io_slice(at + rest.start, rest.len());
    Payload::DirectAppend { direct_append, header, rest, window, has_commit_marker: write.has_commit_marker }
}

/// Verifies the direct appends of a journal write that no later write marks as durable. Returns `None` if any is incomplete,
/// and otherwise the partitions whose segments could not be read. Each segment is synced first, because recovery acts on its
/// contents. An unreadable segment affects only its own partition; the other partitions decide whether the write completed.
async fn verify_direct_appends(
    files: &Files,
    write: &ScannedWrite,
    replays: &mut Replays,
    context: &ReplayContext,
) -> IoResult<Option<Vec<(PartitionId, String)>>> {
    let mut batches: BTreeMap<(PartitionId, Offset), Vec<&Entry>> = BTreeMap::new();
    for entry in write.entries.iter().filter(|entry| entry.is_direct_append) {
        let id = entry.partition;
        // Skip entries that are not replayed. They were either already durable or belong to partitions that are no longer
        // served.
        let is_replayed = !context.gone.contains(&id) && !context.damaged.contains(&id);
        let segment = write.descriptor(entry).expect("checked by the scan").0.direct_append.segment;
        if is_replayed && replays.get(&id).is_some_and(|replay| !replay.contains(entry) && replay.is_segment_complete(segment)) {
            batches.entry((id, segment)).or_default().push(entry);
        }
    }
    let (mut unreadable, mut is_torn) = (Vec::new(), false);
    for ((id, segment), entries) in batches {
        let file = files.open(&context.paths.log(&id, SegmentName::appended(segment)), OpenMode::Write).await?;
        wait_for_direct_writes(files, file).await;
        files.sync(file).await?;
        // The append may have reached the file only after its size was listed.
        let last = write.descriptor(entries[entries.len() - 1]).expect("checked by the scan").0.direct_append;
        let end = last.position.0 + u64::from(last.size);
        if files.read(file, end - 1, AlignedBuffer::new(1).io_slice(0, 1)).await == Ok(1) {
            replays.get_mut(&id).expect("only replayed partitions are verified").raise_size(segment, end);
        }
        let are_intact = are_direct_appends_intact(files, file, write, &entries).await;
        files.close(file).await?;
        match are_intact {
            Ok(are_intact) => is_torn |= !are_intact,
            Err(error) if error.is_unreadable() => {
                unreadable.push((id, format!("{id:?}: cannot read the end of segment {segment}: {error}")))
            }
            Err(error) => return Err(error),
        }
    }
    Ok((!is_torn).then_some(unreadable))
}

/// A write that a killed process gave to io_uring may still be on its way, and a sync does not wait for it. But ext4 and XFS wait
/// for all direct writes to a file before they run `fallocate`. So this calls it only to wait, and ignores the result.
pub(super) async fn wait_for_direct_writes(files: &Files, file: FileId) {
    let _ = files.call(Op::Allocate { file, position: 0, size: BLOCK_SIZE as u64 }).await;
}

async fn are_direct_appends_intact(files: &Files, file: FileId, write: &ScannedWrite, entries: &[&Entry]) -> IoResult<bool> {
    for entry in entries {
        if !is_direct_append_intact(files, file, write, entry).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn is_direct_append_intact(files: &Files, file: FileId, write: &ScannedWrite, entry: &Entry) -> IoResult<bool> {
    let (DirectAppendDescriptor { direct_append, header, rest }, at) = write.descriptor(entry).expect("checked by the scan");
    let (in_segment, size) = (direct_append.size as usize, entry.size as usize);
    let mut batch = AlignedBuffer::new(size);
    if files.read(file, direct_append.position.0, batch.io_slice(0, in_segment)).await? < in_segment {
        return Ok(false);
    }
    batch.bytes_mut()[in_segment..size].copy_from_slice(&write.window().bytes()[at + rest.start..at + rest.end]);
    let bytes = &batch.bytes()[..size];
    Ok(BatchHeader::parse(bytes) == Ok(header) && crc32c(&bytes[CRC_COVERAGE_START..]) == header.crc)
}
