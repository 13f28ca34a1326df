//! The second step of a compaction pass. It visits the batches in log order, and keeps, rewrites or removes each of them, using
//! the results of `survey.rs`.
//!
//! - A record is removed if its transaction was aborted, if it has no key, or if a later record has the same key.
//! - Tombstones are removed in two passes (KIP-534), and so are transaction markers whose transactions have no records left. The
//!   first pass writes a delete horizon into the batch header: the current time plus `delete.retention.ms`. A later pass removes
//!   them once the horizon has passed and every replica has them. A consumer that has read a deleted or aborted record therefore
//!   has `delete.retention.ms` to reach its tombstone or marker.
//! - A batch with no records left is removed, unless its header is needed to rebuild producer state or for replication.

use super::CleanError;
use super::input::Batch;
use super::key_map::KeyHash;
use super::survey::{LOOKAHEAD, Survey};
use super::transactions::{Aborted, Remains, Unfinished};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::decode::RecordError;
use crate::protocol::records::rewrite::{BatchRewriter, RecordReader, StoredRecord, StoredRecords};
use crate::storage::cleaning::{CleaningPlan, PendingRemoval};
use crate::storage::types::Offset;
use std::collections::HashSet;

/// The delete horizon replaces a batch's first timestamp, so the records' timestamp deltas are relative to it. This limit keeps
/// their zigzag encoding small enough for a JavaScript number to hold exactly.
const HORIZON_MAX_MS: i64 = 1 << 51;

pub enum Filtered<'a> {
    Unchanged,
    Removed,
    Rewritten(&'a [u8]),
}

pub struct Filter<'a> {
    rules: Rules<'a>,
    reader: RecordReader,
    rewriter: BatchRewriter,
    /// The base offset of each producer's last batch. Its header is kept, because it holds the producer's sequence number.
    last_batches: HashSet<i64>,
    /// The leader epoch of the previous batch.
    leader_epoch: Option<i32>,
    batch_size_max: usize,
    pub removed_records: u64,
}

impl<'a> Filter<'a> {
    pub fn new(plan: &CleaningPlan, survey: &'a Survey, aborted: &'a Aborted) -> Self {
        let rules = Rules {
            survey,
            aborted,
            log_start: plan.log_start.0 as i64,
            number: 0,
            unfinished: Unfinished::default(),
            deletions: Deletions::new(plan),
            kept: Vec::new(),
        };
        Self {
            rules,
            reader: RecordReader::default(),
            rewriter: BatchRewriter::default(),
            last_batches: plan.last_batches.iter().map(|(_, base_offset)| *base_offset).collect(),
            leader_epoch: None,
            batch_size_max: plan.batch_size_max as usize,
            removed_records: 0,
        }
    }

    pub fn deletions(&self) -> &Deletions {
        &self.rules.deletions
    }

    /// Filters one batch. `is_last` is true if the pass may end after this batch. Its header is then kept even without records,
    /// so that followers learn at which offset the compacted range ends.
    pub fn apply(&mut self, batch: &Batch<'_>, is_last: bool) -> Result<Filtered<'_>, CleanError> {
        let header = &batch.header;
        // The header of each leader epoch's first batch is kept, because followers build their epoch history from the batches.
        let starts_epoch = self.leader_epoch.replace(header.leader_epoch) != Some(header.leader_epoch);
        if header.base_offset >= self.rules.survey.offsets.end {
            return Ok(Filtered::Unchanged);
        }
        let Self { rules, reader, rewriter, .. } = self;
        let kept_count = rules.select(batch, reader, rewriter).map_err(|error| batch.place.uncleanable(error))?;
        if header.attributes.is_transactional() && !header.attributes.is_control() && header.records_count > 0 {
            rules.unfinished.on_records(header.producer_id, kept_count != Some(0));
        }
        let Some(kept_count) = kept_count else { return Ok(Filtered::Unchanged) };
        self.removed_records += header.records_count as u64 - kept_count as u64;
        if kept_count == 0 {
            if !(is_last || starts_epoch || self.last_batches.contains(&header.base_offset)) {
                return Ok(Filtered::Removed);
            }
            if header.records_count == 0 {
                return Ok(Filtered::Unchanged);
            }
            rewriter.begin(batch.bytes, None);
        }
        let size_max = self.batch_size_max.max(batch.bytes.len());
        let too_large = || batch.place.uncleanable(format!("it would exceed {size_max} bytes after compaction"));
        rewriter.finish(header, size_max).map(Filtered::Rewritten).ok_or_else(too_large)
    }
}

/// Decides which records of a batch are kept.
struct Rules<'a> {
    survey: &'a Survey,
    aborted: &'a Aborted,
    log_start: i64,
    /// The next record's index in the survey's bitmaps. Records are counted here in the same order as in the survey.
    number: u32,
    unfinished: Unfinished,
    deletions: Deletions,
    /// For each record of the current batch, whether it is kept.
    kept: Vec<bool>,
}

impl Rules<'_> {
    /// Returns `None` if the batch needs no change. Otherwise returns the number of records to keep, and leaves those records in
    /// `rewriter`.
    fn select(
        &mut self,
        batch: &Batch<'_>,
        reader: &mut RecordReader,
        rewriter: &mut BatchRewriter,
    ) -> Result<Option<usize>, RecordError> {
        let header = &batch.header;
        if header.records_count == 0 {
            return Ok(Some(0));
        }
        let is_control = header.attributes.is_control();
        let remains = if is_control { self.unfinished.on_marker(header.producer_id) } else { Remains::Nothing };
        if header.next_offset() <= self.log_start || (!is_control && self.aborted.covers(header)) {
            return Ok(Some(0));
        }
        if remains == Remains::Records {
            return Ok(None);
        }
        if !is_control && let Some(is_kept) = self.decide_unopened(header) {
            return Ok((!is_kept).then_some(0));
        }
        let mut records = reader.open(batch.bytes)?;
        self.kept.clear();
        let has_deletion = if is_control {
            let is_kept = self.deletions.keeps(header, header.base_offset, remains == Remains::Nothing);
            self.kept.resize(header.records_count as usize, is_kept);
            is_kept
        } else {
            self.decide_records(header, records.clone())?
        };
        // If the survey ended in the middle of this batch, the pass that surveys the rest of it sets the horizon.
        let needs_horizon =
            has_deletion && !header.attributes.has_delete_horizon() && header.next_offset() <= self.survey.offsets.end;
        if !needs_horizon && self.kept.iter().all(|is_kept| *is_kept) {
            return Ok(None);
        }
        rewriter.begin(batch.bytes, needs_horizon.then_some(self.deletions.new_horizon_ms));
        let mut kept = self.kept.iter();
        while let Some(record) = records.take()? {
            if kept.next() == Some(&true) {
                rewriter.push(&record);
            }
        }
        Ok(Some(self.kept.iter().filter(|is_kept| **is_kept).count()))
    }

    /// Decides from the survey's bitmaps alone, without decompressing the batch. Returns `Some(true)` to keep all of its records,
    /// `Some(false)` to remove them all, and `None` if they must be examined one by one.
    fn decide_unopened(&mut self, header: &BatchHeader) -> Option<bool> {
        let Survey { offsets, obsolete, tombstones, .. } = self.survey;
        if header.base_offset < offsets.start || header.next_offset() > offsets.end {
            return None;
        }
        let numbers = self.number..self.number + header.records_count as u32;
        let is_kept = !obsolete.get(numbers.start);
        let is_uniform = numbers.clone().all(|number| obsolete.get(number) != is_kept && !(is_kept && tombstones.get(number)));
        is_uniform.then(|| {
            self.number = numbers.end;
            is_kept
        })
    }

    /// Decides for each record whether it is kept, and stores that in `kept`. Returns true if a kept record is a tombstone.
    fn decide_records(&mut self, header: &BatchHeader, mut records: StoredRecords<'_>) -> Result<bool, RecordError> {
        let Survey { offsets, keys, .. } = self.survey;
        let mut has_tombstone = false;
        let mut hashed: [Option<(StoredRecord<'_>, Option<KeyHash>)>; LOOKAHEAD] = [None; LOOKAHEAD];
        loop {
            for entry in &mut hashed {
                let hash =
                    |record: &StoredRecord<'_>| record.key.filter(|_| record.offset < offsets.start).map(|key| keys.hash(key));
                *entry = records.take()?.map(|record| (record, hash(&record)));
            }
            for entry in &hashed {
                let Some((record, hash)) = entry else { return Ok(has_tombstone) };
                let is_kept = record.offset >= offsets.end
                    || (!self.is_obsolete(record.offset, *hash)
                        && (record.has_value || self.deletions.keeps(header, record.offset, true)));
                has_tombstone |= is_kept && !record.has_value;
                self.kept.push(is_kept);
            }
        }
    }

    /// A record before the surveyed range is obsolete if the survey saw its key, so it needs `hash`. A record inside the range is
    /// looked up in the bitmap, which advances `number`.
    #[inline]
    fn is_obsolete(&mut self, offset: i64, hash: Option<KeyHash>) -> bool {
        if offset < self.survey.offsets.start {
            return hash.is_none_or(|hash| self.survey.keys.contains(hash));
        }
        self.number += 1;
        self.survey.obsolete.get(self.number - 1)
    }
}

/// Decides when tombstones and transaction markers are removed, and when the log needs another pass for those that are kept.
pub struct Deletions {
    now_ms: i64,
    new_horizon_ms: i64,
    /// Every replica has the log below this offset.
    replicated_below: i64,
    /// The first offset that no earlier pass has compacted. Only a tombstone or marker below it may be removed, because only then
    /// are the records that it deletes or aborts known to be gone. An expired horizon does not prove that: a follower can receive
    /// a batch whose horizon its leader has already set.
    first_dirty: i64,
    /// The offset after the last tombstone or marker that this pass has removed.
    pub removed_below: Offset,
    /// The first tombstone or marker that was kept, and the earliest time at which another pass could remove one.
    pub next_removal: Option<PendingRemoval>,
}

impl Deletions {
    fn new(plan: &CleaningPlan) -> Self {
        Self {
            now_ms: plan.wall_ms,
            new_horizon_ms: plan.wall_ms.saturating_add_unsigned(plan.config.delete_retention_ms).min(HORIZON_MAX_MS),
            replicated_below: plan.removable_below.0 as i64,
            first_dirty: plan.first_dirty.0 as i64,
            removed_below: Offset(0),
            next_removal: None,
        }
    }

    /// Returns true if the tombstone or marker at `offset` is kept. With `may_go` false, it is kept whatever its horizon.
    fn keeps(&mut self, header: &BatchHeader, offset: i64, may_go: bool) -> bool {
        let horizon_ms = header.attributes.has_delete_horizon().then_some(header.first_timestamp);
        let has_expired = horizon_ms.is_some_and(|horizon_ms| horizon_ms <= self.now_ms);
        if may_go && has_expired && offset < self.first_dirty && offset < self.replicated_below {
            self.removed_below = Offset(offset as u64 + 1);
            return false;
        }
        let at_ms = horizon_ms.unwrap_or(self.new_horizon_ms);
        match &mut self.next_removal {
            None => self.next_removal = Some(PendingRemoval { offset: Offset(offset as u64), at_ms }),
            // Ignore the horizon of a batch that some replica lacks. It would schedule passes that cannot remove anything.
            Some(next) if offset < self.replicated_below => next.at_ms = next.at_ms.min(at_ms),
            Some(_) => {}
        }
        true
    }
}
