//! The second step of a pass: decides for each batch, in log order, what remains of it.
//!
//! - A record goes if it is aborted, has no key, or its key has a later record.
//! - A tombstone, and a marker whose transaction has no records left, go in two steps (KIP-534). One pass stamps the batch with
//!   a delete horizon, `delete.retention.ms` ahead. A later pass removes them once that time has come, provided that every
//!   replica has them. A consumer that has read what they cancel thus has that long to reach them.
//! - A batch without records goes, unless producer state or replication needs its header.

use super::input::Batch;
use super::key_map::KeyHash;
use super::survey::{Survey, LOOKAHEAD};
use super::transactions::{Aborted, Remains, Unfinished};
use super::CleanError;
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::decode::RecordError;
use crate::protocol::records::rewrite::{BatchRewriter, RecordReader, StoredRecord, StoredRecords};
use crate::storage::cleaning::{CleaningPlan, PendingRemoval};
use crate::storage::types::Offset;
use std::collections::HashSet;

/// Timestamp deltas are relative to the horizon. This limit keeps their zigzag encoding exact in a JavaScript number.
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
    /// Base offsets of the producers' last batches.
    last_batches: HashSet<i64>,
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

    /// `is_last` says that the pass may end after this batch. Its header then stays, so that followers learn the offset.
    pub fn apply(&mut self, batch: &Batch<'_>, is_last: bool) -> Result<Filtered<'_>, CleanError> {
        let header = &batch.header;
        // Followers derive their leader epoch history from the batches.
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

/// The rules for records.
struct Rules<'a> {
    survey: &'a Survey,
    aborted: &'a Aborted,
    log_start: i64,
    /// The survey's number for the next surveyed record.
    number: u32,
    unfinished: Unfinished,
    deletions: Deletions,
    /// For each record of the current batch, whether it stays.
    kept: Vec<bool>,
}

impl Rules<'_> {
    /// Returns `None` if the batch stays as it is, and otherwise how many records stay. Those are then in `rewriter`.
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
        if !is_control {
            if let Some(is_kept) = self.decide_unopened(header) {
                return Ok((!is_kept).then_some(0));
            }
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
        // A batch that the survey left midway gets its horizon from the pass that completes it.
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

    /// Whether the whole batch stays or goes, if the survey's bits settle that.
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

    /// Fills `kept`. Returns whether a tombstone stays.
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

    /// `hash` is needed only for records before the surveyed ones.
    #[inline]
    fn is_obsolete(&mut self, offset: i64, hash: Option<KeyHash>) -> bool {
        if offset < self.survey.offsets.start {
            return hash.is_none_or(|hash| self.survey.keys.contains(hash));
        }
        self.number += 1;
        self.survey.obsolete.get(self.number - 1)
    }
}

/// Decides when tombstones and markers go, and when the log needs another pass for those that stay.
pub struct Deletions {
    now_ms: i64,
    new_horizon_ms: i64,
    /// Every replica has the log below this offset.
    replicated_below: i64,
    /// Earlier passes removed what the tombstones and markers below this offset cancel. A horizon does not prove that, because
    /// a follower can receive a batch that its leader has stamped.
    first_dirty: i64,
    pub removed_below: Offset,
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

    /// Whether the tombstone or marker at `offset` stays.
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
            // An early horizon that waits for a replica must not count. It would make the log due for passes that remove nothing.
            Some(next) if offset < self.replicated_below => next.at_ms = next.at_ms.min(at_ms),
            Some(_) => {}
        }
        true
    }
}
