//! Direct appends: batches that a journal write sends straight to their segments, so that they are written once (decision 0037).
//!
//! Writing each batch to both the journal and its segment halves the throughput of a saturated drive. But syncing a segment has a
//! cost too, so only a partition with enough bytes in one journal write skips the journal. Those bytes are its *share*, and
//! backlog.rs sets the minimum. Say a segment has 1,000,000 bytes, and the share is 500,000. The first 3,520 bytes complete a
//! block, through the page cache. The next 121 blocks use direct I/O. The last 864 bytes go to the journal, with a descriptor
//! that tells recovery where the rest is. See docs/internals/storage.md.
//!
//! ```text
//!   segment        |####|####|##..|..xx|xxxx|xxxx|xxx |   # = in the file, . = only in the journal, x = batches of this write
//!   direct append               [)                        the head, up to a block boundary, through the page cache
//!                                 [    |    |    )        whole blocks, with direct I/O
//!   journal        header, a descriptor for each of these batches, and the tail of the last one
//! ```
//! The direct appends of one journal write are a *round*, and one round runs at a time. Its segments are synced together, once
//! all of them are written, so that the file system commits their new sizes in one transaction and merges their flushes.
//!
//! Invariants (durability.md rule 1):
//! 1. The journal write is durable, and can be acknowledged, only when its own bytes and every segment of its round are synced.
//! 2. A segment's sync is submitted after its writes have completed, and no other write to it is in flight meanwhile.
//! 3. The segment's directory entry was durable before the round began, so recovery finds the file.
//! 4. Both checkpoint copies are newer than the partition's last truncation and move, so replay overwrites no appended byte.
//! 5. A failure is reported at once, before a checkpoint can sync the file again without seeing it.

use super::SegmentWrite;
use super::gather::GatheredWrite;
use crate::io::{
    BLOCK_SIZE, BOUNCE_BUFFER_SIZE, FileId, IOV_MAX, IoError, IoResult, Op, SharedSlice, Token, size_of_slices, take_front,
};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::checkpointer::sync_all;
use crate::storage::environment::Environment;
use crate::storage::journal::direct_append::DirectAppend;
use crate::storage::journal::group::Group;
use crate::storage::log::open_files::{DirectoryEntry, FileKey};
use crate::storage::log::partition::{Partition, WriteQueue};
use crate::storage::partitions::Partitions;
use crate::storage::segments::SegmentCache;
use crate::storage::types::{Durability, FilePosition, Offset};
use crate::storage::{DIRECT_APPEND, JournalTag, TaskResult};
use std::collections::{BTreeMap, VecDeque};

/// Limits on the appends of a round that are being written. They bound the memory of the bounce buffers: the aligned copies from
/// which direct I/O writes.
const WRITING_MAX: usize = 64;
const WRITING_SIZE_MAX: usize = 4 << 20;

/// One partition's part of a round.
pub struct SegmentAppend {
    key: FileKey,
    file: FileId,
    /// The bytes that have not been submitted yet, and their position.
    position: FilePosition,
    rest: VecDeque<SharedSlice>,
    /// The bounce buffer space that this append needs, which counts against `WRITING_SIZE_MAX`.
    buffer_size: usize,
    step: Step,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Queued,
    Writing { size: u64 },
    Written,
    Syncing,
    Finished,
}

/// The batches of one partition within a journal write.
struct PartitionShare {
    size: usize,
    /// The segments of the first and the last batch.
    segments: [Offset; 2],
    begin: FilePosition,
    end: FilePosition,
}

/// The result of a direct append, which its journal write is waiting for.
pub struct FinishedDirectAppend {
    pub write_number: u64,
    pub partition: u32,
    pub result: IoResult<()>,
}

/// Runs rounds.
#[derive(Default)]
pub struct DirectAppender {
    write_number: u64,
    /// The latest round. An append's index is its I/O token.
    round: Vec<SegmentAppend>,
    /// The number of appends that have left `Step::Queued`, which they do in order.
    started: usize,
    /// The number of appends in `Step::Writing`, and the sum of their buffer sizes.
    writing: usize,
    writing_size: usize,
}

impl DirectAppender {
    /// Starts the round of the journal write that was just submitted.
    pub fn submit(&mut self, env: &mut Environment, partitions: &mut Partitions, write_number: u64, round: Vec<SegmentAppend>) {
        if round.is_empty() {
            return;
        }
        assert!(self.round.iter().all(|append| append.step == Step::Finished), "one round runs at a time");
        round.iter().for_each(|append| partitions.live(append.key.partition).log_mut().write_queue().begin_direct_append());
        (self.write_number, self.round, self.started) = (write_number, round, 0);
        self.advance(env);
    }

    /// Starts queued appends as far as the limits allow, and all syncs once nothing is left to write.
    fn advance(&mut self, env: &mut Environment) {
        while self.started < self.round.len() && self.writing < WRITING_MAX && self.writing_size < WRITING_SIZE_MAX {
            self.writing += 1;
            self.writing_size += self.round[self.started].buffer_size;
            self.write_next(env, self.started);
            self.started += 1;
        }
        if self.writing > 0 {
            return;
        }
        for (token, append) in (DIRECT_APPEND..).zip(&mut self.round).filter(|(_, append)| append.step == Step::Written) {
            append.step = Step::Syncing;
            env.counters.file_syncs += 1;
            env.io.submit(token, Op::Sync { file: append.file });
        }
    }

    /// Submits the append's head if it has one, and otherwise its whole blocks. Direct I/O must not run beside a buffered write
    /// to the file's end, which may dirty a large folio that reaches into those blocks.
    fn write_next(&mut self, env: &mut Environment, index: usize) {
        let append = &mut self.round[index];
        let (file, position) = (append.file, append.position.0);
        let head_size = (position.next_multiple_of(BLOCK_SIZE as u64) - position) as usize;
        let slices = take_front(&mut append.rest, if head_size > 0 { head_size } else { usize::MAX });
        let size = size_of_slices(&slices) as u64;
        append.position += size;
        append.step = Step::Writing { size };
        env.counters.count_segment_write(size, head_size == 0);
        let op = match head_size {
            0 => Op::DirectWrite { file, position, slices },
            _ => Op::Write { file, position, slices, is_durable: false },
        };
        env.io.submit(DIRECT_APPEND + index as u64, op);
    }

    /// Handles a completed write or sync. Returns the append if it is now durable, or has failed.
    pub fn on_done(
        &mut self,
        env: &mut Environment,
        partitions: &mut Partitions,
        segments: &mut SegmentCache,
        token: Token,
        result: IoResult<u64>,
    ) -> Option<FinishedDirectAppend> {
        let index = (token - DIRECT_APPEND) as usize;
        let result = match self.round[index].step {
            Step::Writing { size } => {
                let written = result.and_then(|count| if count == size { Ok(()) } else { Err(IoError::SHORT_WRITE) });
                self.on_written(env, index, written.is_ok());
                Err(written.err()?)
            }
            Step::Syncing => result.map(drop),
            Step::Queued | Step::Written | Step::Finished => unreachable!("the direct append has no operation in flight"),
        };
        let append = &mut self.round[index];
        append.step = Step::Finished;
        append.rest.clear();
        segments.release(append.key);
        partitions.live(append.key.partition).log_mut().write_queue().on_direct_append_done();
        segments.evict_files(env, partitions);
        Some(FinishedDirectAppend { write_number: self.write_number, partition: append.key.partition, result })
    }

    fn on_written(&mut self, env: &mut Environment, index: usize, is_complete: bool) {
        let append = &mut self.round[index];
        if is_complete && !append.rest.is_empty() {
            return self.write_next(env, index);
        }
        append.step = if is_complete { Step::Written } else { Step::Finished };
        self.writing -= 1;
        self.writing_size -= append.buffer_size;
        self.advance(env);
    }
}

/// Chooses which batches of the group to append directly, replaces them with descriptors, and returns the round.
pub fn plan(
    env: &mut Environment,
    partitions: &Partitions,
    segments: &mut SegmentCache,
    group: &mut Group<JournalTag>,
) -> Vec<SegmentAppend> {
    let size_min = env.backlog.direct_append_size_min();
    if group.payload_size() < size_min {
        return Vec::new();
    }
    let (mut round, mut tags, mut new_segments) = (Vec::new(), Vec::new(), Vec::new());
    let mut ranges = BTreeMap::new();
    for (handle, share) in shares(group).into_iter().filter(|(_, share)| share.size >= size_min) {
        let key = FileKey::appended(handle, share.segments[0]);
        let Some(state) = partitions.get(handle).filter(|state| may_append_directly(state)) else { continue };
        let Some((gathered, rest)) = gather(state.unwritten(), &share) else { continue };
        // Skip a file that is not open. The next background write opens it.
        let Some(file) = segments.lease(key) else { continue };
        let entry = segments.directory_entry(key);
        // The file's directory entry may not be durable (invariant 3), so this share goes through the journal. Start a sync of
        // the directory, which keeps the lease, unless one is running.
        if !state.recovery().has_synced_in(key.base) && *entry != DirectoryEntry::Durable {
            match std::mem::replace(entry, DirectoryEntry::Syncing) {
                DirectoryEntry::Unknown => new_segments.push(key),
                _ => segments.release(key),
            }
            continue;
        }
        let GatheredWrite { position, size, .. } = gathered;
        ranges.insert(handle, (position, position + size as u64));
        round.push(SegmentAppend { key, file, position, rest, buffer_size: size.min(BOUNCE_BUFFER_SIZE), step: Step::Queued });
        tags.push(JournalTag::DirectAppend(SegmentWrite {
            partition: handle,
            key,
            file,
            gathered,
            is_awaited: false,
            is_direct: true,
        }));
    }
    sync_directories(env, partitions, new_segments);
    if round.is_empty() || group.use_direct_appends(&batch_locations(group, &ranges)) {
        group.tags.extend(tags);
        return round;
    }
    round.iter().for_each(|append| segments.release(append.key));
    Vec::new()
}

/// Makes the directory entries of new segments durable in the background, so that their later batches can be appended directly.
/// It takes over their leases, which keep the files from being deleted meanwhile.
fn sync_directories(env: &mut Environment, partitions: &Partitions, keys: Vec<FileKey>) {
    if keys.is_empty() {
        return;
    }
    let paths: Vec<_> = keys.iter().map(|key| env.paths.partition(&partitions.id_of(key.partition))).collect();
    let files = env.files();
    env.counters.file_syncs += keys.len() as u64;
    env.spawn(async move { TaskResult::DirectoriesSynced { keys, result: sync_all(&files, &[], &paths).await } });
}

/// An error means that the disk has failed. If the process only ran out of file descriptors, the partition's next large share
/// tries again.
pub fn on_directories_synced(segments: &mut SegmentCache, keys: &[FileKey], result: IoResult<u64>) -> IoResult<()> {
    for key in keys {
        *segments.directory_entry(*key) = if result.is_ok() { DirectoryEntry::Durable } else { DirectoryEntry::Unknown };
        segments.release(*key);
    }
    result.map(drop).or_else(|error| if error.is_out_of_files() { Ok(()) } else { Err(error) })
}

/// Whether the state of the partition allows direct appends, if its share of a journal write is large enough.
pub fn may_append_directly(state: &Partition) -> bool {
    let is_journaled = state.config().durability == Durability::Fsync;
    is_journaled && !state.lifecycle().is_paused() && state.recovery().is_safe_from_replay()
}

/// Groups the batches by partition, sorted by handle to keep runs deterministic.
fn shares(group: &Group<JournalTag>) -> BTreeMap<u32, PartitionShare> {
    let mut shares: BTreeMap<u32, PartitionShare> = BTreeMap::new();
    for (entry, tag) in group.entries.iter().zip(&group.tags) {
        let JournalTag::Batch { partition, after, .. } = tag else { continue };
        let (size, end) = (entry.size as usize, after.position);
        let begin = end.back(u64::from(entry.size));
        let share = shares.entry(*partition).or_insert(PartitionShare { size: 0, segments: [after.segment; 2], begin, end });
        share.size += size;
        share.segments[1] = after.segment;
        share.end = end;
    }
    shares
}

/// Collects everything from the end of the previous write up to the last block boundary in the partition's share.
fn gather(unwritten: &WriteQueue, share: &PartitionShare) -> Option<(GatheredWrite, VecDeque<SharedSlice>)> {
    let [segment, last] = share.segments;
    let from = unwritten.direct_append_start(segment).filter(|_| segment == last)?;
    let until = share.end.align_down(BLOCK_SIZE as u64);
    // A background write may already have covered part of the share.
    if from > share.begin || until <= share.begin {
        return None;
    }
    let mut gathered =
        GatheredWrite { position: from, size: (until - from) as usize, batches: 0, partial_size: 0, is_split: false };
    let mut slices = VecDeque::new();
    for batch in unwritten.iter().take_while(|batch| batch.segment == segment && batch.position < until) {
        if slices.len() == IOV_MAX {
            return None;
        }
        let (begin, end) = (batch.position.max(from), batch.after.position.min(until));
        slices.push_back(batch.slice.sub_slice((begin - batch.position) as usize, (end - begin) as usize));
        if end == batch.after.position {
            gathered.batches += 1;
        } else {
            gathered.partial_size = (end - begin) as usize;
        }
    }
    Some((gathered, slices))
}

/// The location of each batch that starts inside a direct append, with its entry index. `ranges` holds the start and end
/// position of each partition's direct append.
fn batch_locations(
    group: &Group<JournalTag>,
    ranges: &BTreeMap<u32, (FilePosition, FilePosition)>,
) -> Vec<(usize, DirectAppend)> {
    let location_of = |(index, batch): (usize, &SharedSlice)| {
        let JournalTag::Batch { partition, after, .. } = &group.tags[index] else { return None };
        let (written_from, until) = *ranges.get(partition)?;
        // The journal keeps a control batch whole, because replay needs more than its header.
        BatchHeader::parse(batch.bytes()).ok().filter(|header| !header.attributes.is_control())?;
        let position = after.position.back(u64::from(group.entries[index].size));
        let size = Some(position.size_until(after.position.min(until))).filter(|size| *size > 0)? as u32;
        Some((index, DirectAppend { segment: after.segment, written_from, position, size }))
    };
    group.batches().filter_map(location_of).collect()
}
