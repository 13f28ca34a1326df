//! Batches that a commit writes to their segments instead of the journal (docs/decisions/0037-large-commits-write-segments.md).
//!
//! ```text
//!   segment     |####|####|####|##xx|xxxx|xxxx|xxx.|      # = written before, x = batches of this commit, | = block boundary
//!   deposit                    [    |    |    )           whole blocks, with the end of the batch before
//!   journal     header, a note for each of these batches, and the end of the last one
//! ```
//! The commit is durable when its journal write and all its deposits are, and so is each of them that an ack needs. A batch counts as written
//! when its commit is acknowledged.

use super::checkpointer::UNRECORDED_WRITES_MAX;
use super::writeback::{Gathered, SegmentWrite};
use super::{Listed, Store, DEPOSIT, KIND_SHIFT};
use crate::io::{FileId, IoError, IoResult, Op, Piece, Token, BLOCK_SIZE, PIECES_MAX};
use crate::journal::deposit::Deposit;
use crate::journal::group::Group;
use crate::log::open_files::FileKey;
use crate::log::partition::Partition;
use std::collections::BTreeMap;

/// A deposit at the device.
pub(super) struct Deposited {
    commit: u64,
    partition: u32,
    key: FileKey,
    size: u64,
}

/// One that goes out with its commit.
pub(super) struct DepositWrite {
    partition: u32,
    key: FileKey,
    file: FileId,
    position: u64,
    pieces: Vec<Piece>,
}

/// What a partition has in a commit.
struct Share {
    size: usize,
    /// Of the first and the last batch.
    segments: [u64; 2],
    begin: u64,
    end: u64,
}

impl Store {
    /// Takes out of the commit what is better written to segments at once.
    pub(super) fn plan_deposits(&mut self, group: &mut Group<Listed>) -> Vec<DepositWrite> {
        let (size_min, write_size) = (self.config.deposit_size_min, self.config.write_size);
        if group.payload_size() < size_min || !self.io.deposits() {
            return Vec::new();
        }
        let (mut writes, mut settled) = (Vec::new(), Vec::new());
        let mut ends = BTreeMap::new();
        for (handle, share) in shares(group).into_iter().filter(|(_, share)| share.size >= size_min) {
            let key = FileKey { partition: handle, base: share.segments[0] };
            let Some(state) = self.partition(handle) else { continue };
            let is_recorded = state.is_recorded_in(share.segments[0]);
            let Some((gathered, pieces)) = gather(state, &share) else {
                self.unrecorded_size += if is_recorded || !is_worth_a_record(state, write_size) { 0 } else { share.size };
                continue;
            };
            // One that is closed opens with the next write that nobody waits for.
            let Some(file) = self.open_files.lease(key) else { continue };
            ends.insert(handle, (gathered.position, gathered.position + gathered.size as u64));
            writes.push(DepositWrite { partition: handle, key, file, position: gathered.position, pieces });
            settled.push(Listed::Deposited(SegmentWrite { partition: handle, key, gathered, is_awaited: false }));
        }
        if writes.is_empty() || group.deposit(&deposits(group, &ends)) {
            group.tags.extend(settled);
            return writes;
        }
        writes.iter().for_each(|write| self.open_files.release(write.key));
        Vec::new()
    }

    pub(super) fn make_deposits(&mut self, commit: u64, writes: Vec<DepositWrite>) {
        for DepositWrite { partition, key, file, position, pieces } in writes {
            let size = pieces.iter().map(|piece| piece.size() as u64).sum();
            let state = self.live(partition);
            state.deposits.unsettled += 1;
            state.deposits.at_device += 1;
            state.deposits.end = position + size;
            self.counters.segment_writes += 1;
            self.counters.segment_bytes += size;
            let token: Token = DEPOSIT + (self.write_next & ((1 << KIND_SHIFT) - 1));
            self.write_next += 1;
            self.deposits.insert(token, Deposited { commit, partition, key, size });
            self.io.submit(token, Op::Deposit { file, position, pieces });
        }
    }

    pub(super) fn deposited(&mut self, token: Token, result: IoResult<u64>) {
        let Deposited { commit, partition, key, size } = self.deposits.remove(&token).expect("a deposit in flight");
        self.open_files.release(key);
        self.evict_files();
        self.live(partition).deposits.at_device -= 1;
        let result = match result {
            Ok(count) if count == size => Ok(()),
            Ok(_) => Err(IoError::SHORT_WRITE),
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            self.write_failed(partition, error);
        }
        self.journal.deposited(commit, result);
        // No commit settles it any more.
        if self.journal.failed().is_some() {
            self.make_due(partition);
        }
    }

    pub(super) fn deposit_settled(&mut self, write: &SegmentWrite) {
        self.live(write.partition).deposits.unsettled -= 1;
        self.settle_written(write, false);
        self.go_on_behind(write.partition);
    }
}

/// A record made for the sake of a segment that is full a moment later would only be followed by the next.
fn is_worth_a_record(state: &Partition, write_size: usize) -> bool {
    state.config.segment_size_max >= (8 * UNRECORDED_WRITES_MAX * write_size) as u64
}

/// In the order of their handles, so that the same run does the same again.
fn shares(group: &Group<Listed>) -> BTreeMap<u32, Share> {
    let mut shares: BTreeMap<u32, Share> = BTreeMap::new();
    for (entry, tag) in group.entries.iter().zip(&group.tags) {
        let Listed::Batch { partition, after, .. } = tag else { continue };
        let (size, end) = (entry.size as usize, after.position);
        let begin = end - u64::from(entry.size);
        let share = shares.entry(*partition).or_insert(Share { size: 0, segments: [after.segment; 2], begin, end });
        share.size += size;
        share.segments[1] = after.segment;
        share.end = end;
    }
    shares
}

/// Whole blocks up to the end of the share, from where the last write ended.
fn gather(state: &Partition, share: &Share) -> Option<(Gathered, Vec<Piece>)> {
    let [segment, last] = share.segments;
    let from = state.deposit_start(segment).filter(|_| segment == last && state.takes_deposits(segment))?;
    let until = share.end - share.end % BLOCK_SIZE as u64;
    // A write that nobody waited for may have taken some of it already.
    if from > share.begin || until <= share.begin {
        return None;
    }
    let first = state.unwritten.partition_point(|batch| batch.segment == segment && batch.after.position <= from);
    let mut gathered = Gathered { position: from, size: (until - from) as usize, batches: 0, sent: 0, is_part: false };
    let mut pieces = Vec::new();
    for batch in state.unwritten.range(first..).take_while(|batch| batch.segment == segment && batch.position < until) {
        let (begin, end) = (batch.position.max(from), batch.after.position.min(until));
        pieces.push(batch.piece.cut((begin - batch.position) as usize, (end - begin) as usize));
        if end == batch.after.position {
            gathered.batches += 1;
        } else {
            gathered.sent = (end - begin) as usize;
        }
    }
    (pieces.len() <= PIECES_MAX).then_some((gathered, pieces))
}

/// Of each batch that begins in a deposit, by the index of its entry. `ends`: where the deposits of partitions begin and end.
fn deposits(group: &Group<Listed>, ends: &BTreeMap<u32, (u64, u64)>) -> Vec<(usize, Deposit)> {
    let deposit_of = |(index, tag): (usize, &Listed)| {
        let Listed::Batch { partition, after, .. } = tag else { return None };
        let (written_from, until) = *ends.get(partition)?;
        let position = after.position - u64::from(group.entries[index].size);
        let size = after.position.min(until).checked_sub(position).filter(|size| *size > 0)? as u32;
        Some((index, Deposit { segment: after.segment, written_from, position, size }))
    };
    group.tags.iter().enumerate().filter_map(deposit_of).collect()
}
