//! Serves one *select*, which is one read of the key index on behalf of a client. It finds the query's *plan* (plan.rs), which
//! lists the wanted records in offset order. Each entry is a *posting*, with the record's position in its segment and its CRC. It
//! then reads one page of those records from the segment files.
//!
//! Say the plan has postings at 12, 37 and 80, and the bytes at 80 fail their CRC. The page then has the first two records, and
//! ends at 80. A select from 80 returns `Found::Nothing`, and the caller reads the log there. Any other record that cannot be
//! read by its posting is handled in the same way, such as one that is too large, or that compaction has moved.
//!
//! The index consists of files called *runs*. Making a plan takes a *pass* over them, which may need several selects. A query
//! with *sampling* wants only each key's first record in each time interval.

use super::files::{DAMAGED, Disk, FileReader};
use super::log_view::LogView;
use super::plan::{Pass, Query, Stage};
use super::plan_cache::Entry;
use super::run::{Posting, SortedRun, range_of};
use super::{STEP_SIZE_MAX, Shared, lock};
use crate::io::IoResult;
use crate::protocol::records::batch::HEADER_SIZE;
use crate::protocol::records::crc32c::crc32c;
use crate::push::payload::{self, SelectedRecords};
use crate::push::walk::walk_batch;
use crate::storage::types::Offset;
use std::ops::Range;
use std::sync::Arc;

/// A larger record or batch is left to an ordinary read, which reserves memory for it.
const RECORD_SIZE_MAX: usize = 1 << 20;
const DECOMPRESSED_SIZE_MAX: usize = 4 << 20;
/// A plan that was made by reading fewer blocks than this is cheap to make again, so it is not cached.
const CHEAP_READ_BLOCKS_MAX: u64 = 32;
/// A record is isolated if no other within this many offsets is wanted.
const ISOLATED_DISTANCE: u64 = 1000;

pub struct Selected {
    pub found: Found,
    /// The range of offsets that the index covers.
    pub indexed: Range<Offset>,
    /// Compaction may have removed tombstones below this offset.
    pub purged_below: Offset,
    /// Every record for whose sake compaction may have removed an older one of its key is below this offset.
    pub replaced_below: Offset,
}

impl Selected {
    pub(super) fn new(found: Found, indexed: Range<Offset>, log: &LogView) -> Self {
        Self { found, indexed, purged_below: log.compaction.purged_below, replaced_below: log.replaced_below }
    }
}

pub enum Found {
    /// Uncompressed batches with every wanted record below `next`.
    Records { batches: Vec<u8>, next: Offset, leader_epoch: i32 },
    /// The caller must read the log at the start of the range. For an isolated record, one batch is enough.
    Nothing { is_isolated: bool },
    /// The pass over the index needs another step. The caller must repeat the select.
    Unfinished,
}

/// What one select reads from: the log, and the files (runs) of its index. `index` is the index's number within its shard.
pub struct Source<'index> {
    pub index: u64,
    pub log: &'index LogView,
    pub runs: &'index [Arc<SortedRun>],
    pub shared: &'index Shared,
    pub client: u64,
    pub now_ms: u64,
}

impl Source<'_> {
    pub fn select(&self, disk: &mut Disk, query: &Query, range: Range<Offset>, size_max: usize) -> Selected {
        let (indexed, from) = (range_of(self.runs), range.start);
        // After a restart, the high watermark can be below the end of the index for a while.
        let until = range.end.min(indexed.end).min(self.log.end);
        let is_covered = (indexed.start.max(self.log.earliest)..until).contains(&from);
        // Runs that were written before a compaction may still list a removed record as the first of its interval, and so hide
        // the one that is first now. Sampling only allows leaving records out, so it is safe to turn it off.
        let query = Query { sampling: query.sampling.filter(|_| !self.is_outdated()), ..query.clone() };
        let found = is_covered.then(|| self.find(disk, query, from..until, size_max)).flatten();
        let found = found.unwrap_or(Found::Nothing { is_isolated: false });
        Selected::new(found, indexed, self.log)
    }

    /// Whether the log was compacted after the runs were written. Their offsets are still right, but their positions may not be.
    fn is_outdated(&self) -> bool {
        self.runs.first().is_some_and(|run| run.extent.generation != self.log.compaction.generation)
    }

    /// Finds the query's plan, or takes a step towards it, and reads a page if the plan is ready.
    fn find(&self, disk: &mut Disk, query: Query, range: Range<Offset>, size_max: usize) -> Option<Found> {
        let (Shared { plans, limits, .. }, from) = (self.shared, range.start);
        let version = (self.index, self.runs[0].extent.generation, self.log.truncation_count);
        let kept = lock(plans).find(version, &query, &range, self.client, self.now_ms);
        let is_new = kept.is_none();
        let plan = match kept.unwrap_or_else(|| (Stage::Pass(Pass::new(range, *limits)), self.client)) {
            (Stage::Plan(plan), _) => plan,
            (Stage::Pass(pass), owner) => {
                let stage = pass.step(disk, self.runs, &query).ok()?;
                let plan = stage.plan().cloned();
                let is_cheap = is_new && plan.is_some() && disk.read_size < CHEAP_READ_BLOCKS_MAX * limits.block_size as u64;
                // A plan with sampling is cached even if it is cheap. A new plan for the next page would not know which intervals
                // already had a record on this page, and would return a second one for them.
                let is_needed = !is_cheap || query.sampling.is_some();
                let entry = Entry { version, query, owner, stage, is_cheap, read_from: from, used_ms: self.now_ms };
                let is_kept = is_needed && lock(plans).insert(entry, *limits);
                let Some(plan) = plan else { return is_kept.then_some(Found::Unfinished) };
                plan
            }
        };
        Some(self.read(disk, plan.postings_from(from)?, from..plan.range.end, size_max))
    }

    fn read(&self, disk: &mut Disk, postings: &[Posting], range: Range<Offset>, size_max: usize) -> Found {
        let (log, read_size_max) = (self.log, disk.read_size + STEP_SIZE_MAX);
        let readable_from = if self.is_outdated() { log.start.max(log.compaction.gaps_below) } else { log.start };
        let mut page = Page { unread: postings, records: SelectedRecords::new(size_max), file: None };
        while page.unread.first().is_some_and(|posting| posting.offset >= readable_from)
            && disk.read_size < read_size_max
            && page.read_next(disk, log) == Ok(true)
        {}
        let next = page.unread.first().map_or(range.end, |posting| posting.offset);
        if next == range.start {
            return Found::Nothing { is_isolated: postings.get(1).is_none_or(|second| second.offset - next > ISOLATED_DISTANCE) };
        }
        // A client resumes with this epoch. A later one does no harm, because the log of each has everything below `next`.
        let leader_epoch = log.epoch_before(next.max(log.start + 1)).max(0);
        let batches: Vec<_> = page.records.encode(range.start, next, leader_epoch).iter().map(|batch| batch.to_vec()).collect();
        Found::Records { batches: batches.concat(), next, leader_epoch }
    }
}

struct Page<'plan> {
    unread: &'plan [Posting],
    records: SelectedRecords,
    /// The open segment, and its index.
    file: Option<(FileReader, usize)>,
}

impl Page<'_> {
    /// Adds the next record, or the wanted ones of its compressed batch. Returns false if the page ends.
    fn read_next(&mut self, disk: &mut Disk, log: &LogView) -> IoResult<bool> {
        let Self { unread, records, file } = self;
        let (first, index) = (unread[0], log.segment_of(unread[0].offset));
        if first.size as usize > RECORD_SIZE_MAX {
            return Ok(false);
        }
        file.take_if(|(_, open)| *open != index).into_iter().for_each(|(file, _)| file.close(disk));
        let segment = log.segments.get(index).ok_or(DAMAGED)?;
        let (file, _) = match file {
            Some(open) => open,
            None => file.insert((FileReader::open(disk, &log.path_of(segment), segment.size)?, index)),
        };
        let bytes = file.read(disk, first.position.into(), first.size as usize)?;
        let (count, mut has_room) = (unread.len(), true);
        let mut add = |offset: Offset, body: &[u8]| {
            if let Some((posting, rest)) = unread.split_first().filter(|(posting, _)| posting.offset == offset) {
                has_room = body.len() <= RECORD_SIZE_MAX && records.add(&payload::Selected::new(offset, posting.timestamp, body));
                *unread = if has_room { rest } else { unread };
            }
            has_room && unread.first().is_some_and(|posting| posting.position == first.position)
        };
        if !first.is_compressed && crc32c(bytes) == first.crc {
            add(first.offset, bytes);
        } else if first.is_compressed && crc32c(&bytes[..HEADER_SIZE.min(bytes.len())]) == first.crc {
            let walked =
                walk_batch(bytes, first.offset..Offset::MAX, DECOMPRESSED_SIZE_MAX, |record| add(record.offset, record.body));
            disk.read_size += walked.ok_or(DAMAGED)?.take_decoded_size() as u64;
        }
        Ok(has_room && unread.len() < count)
    }
}
