//! Turns arbitrary bytes into a history of appends, transactions and passes.

use super::log::TestLog;
use super::model::check_pass;
use crate::compaction::{AbortedRange, CleanError, CleanOptions};
use crate::protocol::records::batch::{Attributes, BatchHeader, stamp_compacted, stamp_compression, stamp_log_append_time};
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::compression::Compression;
use crate::storage::types::Offset;
use std::collections::BTreeMap;

/// The model takes quadratic time.
const STEPS_MAX: usize = 60;
const PRODUCERS_COUNT: usize = 3;

struct Script<'a> {
    bytes: &'a [u8],
    log: TestLog,
    active: Vec<u8>,
    next_offset: i64,
    leader_epoch: i32,
    /// The first offset of each producer's open transaction.
    open: [Option<i64>; PRODUCERS_COUNT],
    last_batches: BTreeMap<i64, i64>,
}

/// Panics if a pass differs from the model, or if passes on the finished log do not end with one record per live key.
pub fn run_script(bytes: &[u8]) {
    let mut script = Script {
        bytes,
        log: TestLog::default(),
        active: Vec::new(),
        next_offset: 0,
        leader_epoch: 0,
        open: [None; PRODUCERS_COUNT],
        last_batches: BTreeMap::new(),
    };
    script.log.plan.segment_size_max = [1, 600, 1 << 20][script.below(3)];
    for _ in 0..STEPS_MAX {
        if !script.bytes.is_empty() {
            script.step();
        }
    }
    script.settle();
}

impl Script<'_> {
    fn below(&mut self, bound: usize) -> usize {
        self.bytes.split_off_first().map_or(0, |byte| usize::from(*byte) % bound)
    }

    fn step(&mut self) {
        match self.below(16) {
            0..=7 => self.append_records(),
            8 | 9 => {
                let producer = self.below(PRODUCERS_COUNT);
                self.end_transaction(producer);
            }
            10 | 11 => self.roll(),
            12 => match self.below(4) {
                0 => self.leader_epoch += 1,
                1 => self.next_offset += 1000,
                2 => self.last_batches.clear(),
                _ => self.advance_log_start(),
            },
            _ => self.pass(),
        }
    }

    fn advance_log_start(&mut self) {
        let distance = self.below(8) as u64;
        let plan = &mut self.log.plan;
        if let Some(first) = plan.segments.first() {
            plan.log_start = (plan.log_start + distance).min(Offset(first.next.0 - 1));
        }
    }

    fn builder(&self) -> BatchBuilder {
        BatchBuilder::new().base_offset(self.next_offset).leader_epoch(self.leader_epoch)
    }

    fn append_records(&mut self) {
        // Uncompressed batches are the most frequent, because the codecs are slow in a debug build.
        let mut builder = self.builder().compression(Compression::ALL[self.below(10).saturating_sub(5)]);
        let producer = self.below(PRODUCERS_COUNT + 2);
        if let Some(open) = self.open.get_mut(producer) {
            open.get_or_insert(self.next_offset);
            builder = builder.attributes(Attributes::TRANSACTIONAL);
        }
        if producer <= PRODUCERS_COUNT {
            builder = builder.producer(producer as i64, 2, self.next_offset as i32);
        }
        for _ in 0..[1, 1, 2, 3, 5, 20][self.below(6)] {
            let (key, shape) = (self.below(13), self.below(256));
            let (key, value) = (vec![key as u8; key % 12], vec![shape as u8; shape]);
            builder.push(&NewRecord {
                timestamp: self.log.plan.wall_ms - shape as i64 * 77,
                key: (shape % 31 != 0).then_some(&key),
                value: (shape % 4 != 1).then_some(&value),
                headers: if shape % 5 == 0 { &[(b"name", Some(b"value")), (b"", None)] } else { &[] },
            });
        }
        let mut batch = builder.finish();
        match self.below(8) {
            0 => stamp_log_append_time(&batch, self.log.plan.wall_ms).apply(&mut batch),
            1 => stamp_as_leader(&mut batch),
            _ => {}
        }
        self.append(&batch);
    }

    fn end_transaction(&mut self, producer: usize) {
        let (is_commit, producer_id) = (self.below(2) == 0, producer as i64);
        if let Some(first) = self.open[producer].take().filter(|_| !is_commit) {
            self.log.aborted.push(AbortedRange { producer_id, first, marker: self.next_offset });
        }
        let key = [0, 0, 0, u8::from(is_commit)];
        let record = NewRecord { timestamp: self.log.plan.wall_ms, key: Some(&key), value: Some(&[0; 6]), headers: &[] };
        let builder = self.builder().producer(producer_id, 2, -1).attributes(Attributes::TRANSACTIONAL | Attributes::CONTROL);
        let mut batch = builder.record(&record).finish();
        if self.below(4) == 0 {
            stamp_as_leader(&mut batch);
        }
        self.append(&batch);
    }

    fn append(&mut self, batch: &[u8]) {
        let header = BatchHeader::parse(batch).expect("a built batch");
        if header.has_producer() {
            self.last_batches.insert(header.producer_id, header.base_offset);
        }
        self.active.extend_from_slice(batch);
        self.next_offset = header.next_offset();
    }

    fn roll(&mut self) {
        if !self.active.is_empty() {
            self.log.add_segment(&std::mem::take(&mut self.active), self.next_offset);
        }
    }

    /// Ends the open transactions first, as a plan stops at the last stable offset. Their markers may stay outside the plan.
    fn pass(&mut self) {
        self.end_transactions();
        let options = CleanOptions {
            map_size_max: [0, 200, 700, 1 << 14][self.below(4)],
            output_size_max: [300, 1500, u64::MAX, u64::MAX, u64::MAX][self.below(5)],
            chunk_size: 1,
            ..CleanOptions::default()
        };
        self.log.plan.wall_ms += [0, 50, 100][self.below(3)];
        self.log.plan.removable_below = Offset(self.next_offset as u64 * self.below(4) as u64 / 2);
        self.check(options);
    }

    fn end_transactions(&mut self) {
        for producer in 0..PRODUCERS_COUNT {
            if self.open[producer].is_some() {
                self.end_transaction(producer);
            }
        }
    }

    /// Returns whether the log asks for another pass.
    fn check(&mut self, options: CleanOptions) -> bool {
        self.log.plan.last_batches = self.last_batches.clone().into_iter().collect();
        let (plan, before) = (self.log.plan.clone(), self.log.batches());
        let is_complete = options.output_size_max == u64::MAX;
        let result = match self.log.clean(options) {
            Err(CleanError::NoSpace) if !is_complete => return true,
            cleaned => cleaned.expect("a valid log can be cleaned").result,
        };
        assert!(result.replacements.iter().map(|replacement| replacement.size).sum::<u64>() <= options.output_size_max);
        check_pass(&plan, &self.log.aborted, (&before, &self.log.batches()), &result, is_complete);
        result.next_removal.is_some()
    }

    fn settle(&mut self) {
        self.end_transactions();
        self.roll();
        self.log.plan.removable_below = self.log.plan.end;
        // One pass each to stamp a tombstone, to remove it and stamp its transaction's marker, and to remove that. A marker
        // that its leader stamped waits one pass more.
        let is_settled = (0..4).any(|_| {
            self.log.plan.wall_ms += 100;
            !self.check(CleanOptions::default())
        });
        assert!(is_settled, "an idle log stops asking for passes");
        let batches = self.log.batches();
        let data = batches.iter().filter(|batch| !batch.header.attributes.is_control());
        let rows = data.flat_map(|batch| &batch.rows).filter(|row| row.offset >= self.log.plan.log_start.0 as i64);
        assert_eq!(rows.count(), super::table_of(&batches, &self.log.aborted, self.log.plan.log_start.0 as i64).len());
    }
}

/// Makes the batch look as a follower receives it from a leader that has cleaned it, with a delete horizon in the past.
fn stamp_as_leader(batch: &mut [u8]) {
    let header = BatchHeader::parse(batch).expect("a built batch");
    let attributes = Attributes(header.attributes.0 | Attributes::DELETE_HORIZON);
    stamp_compacted(batch, attributes, header.first_timestamp, header.max_timestamp, header.records_count);
    stamp_compression(batch, attributes.compression_id());
}
