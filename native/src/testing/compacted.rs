//! The reference model of compaction: the log as it was appended. A compacted log must hold a subset of
//! its records, at the same offsets, from which a committed reader builds the same table.

use super::cleaner::{Row, StoredBatch, decode};
use super::sim::harness::Harness;
use super::transactions::{self, LoggedBatch};
use crate::compaction::{CleanOptions, clean};
use crate::io::disk::sim::{Random, SimDisk};
use crate::io::disk::task::block_on;
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::storage::cleaning::{CleaningPlan, CleaningResult, CompactionConfig};
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::DataPaths;
use crate::storage::types::{BatchOffsets, Offset};
use std::collections::BTreeMap;

const KEYS_COUNT: u64 = 12;

/// Settings under which everything that may go goes soon.
pub const EAGER: CompactionConfig = CompactionConfig {
    lag_min_ms: 0,
    lag_max_ms: Some(40),
    delete_retention_ms: 0,
    dirty_ratio_min: 0.0,
    file_delete_delay_ms: 0,
};

/// Adds records with a few keys, a quarter of them tombstones. The seed decides them, and `size` is that of each value.
#[must_use]
pub fn with_keyed_records(builder: BatchBuilder, seed: u64, count: i32, size: usize) -> BatchBuilder {
    let mut random = Random::new(seed);
    (0..count).fold(builder, |builder, _| {
        let key = [random.below(KEYS_COUNT) as u8];
        let mut value = random.number().to_le_bytes().to_vec();
        value.resize(size.max(8), 0);
        let value = (random.below(4) > 0).then_some(&value[..]);
        builder.record(&NewRecord { timestamp: (seed % (1 << 40)) as i64, key: Some(&key), value, headers: &[] })
    })
}

/// Runs the shipped cleaner. Returns `None` if it fails, as it does when the disk or its input is gone.
#[must_use]
pub fn run_cleaner(harness: &Harness, plan: &CleaningPlan, map_size_max: usize) -> Option<CleaningResult> {
    let (plan, options) = (plan.clone(), CleanOptions { map_size_max, ..CleanOptions::default() });
    let cleaned =
        block_on((harness.io_factory)().as_mut(), |files| async move { clean(&files, &plan, &options, &mut |_| true).await });
    cleaned.ok().map(|cleaned| cleaned.result)
}

/// The batches in the segment files of a log whose batches are all written.
///
/// # Errors
/// A file is missing or invalid.
pub fn stored_batches(disk: &SimDisk, harness: &Harness, log: &Partition) -> Result<Vec<StoredBatch>, String> {
    let mut batches = Vec::new();
    for segment in log.segments().iter().filter(|segment| segment.size > 0) {
        let file = disk.file(&DataPaths::new(&harness.data).log(&log.id(), segment.name()));
        batches
            .extend(file.and_then(|file| decode(file.get(..segment.size as usize)?)).ok_or(format!("{segment:?} is invalid"))?);
    }
    batches.retain(|batch| batch.header.next() > log.log_start());
    Ok(batches)
}

/// The batches of one partition as they were appended, by base offset.
#[derive(Default)]
pub struct History(BTreeMap<Offset, StoredBatch>);

impl History {
    /// Learns the batches that are new. Show it every batch before any cleaner sees it.
    ///
    /// # Errors
    /// A batch is not what remains of the one that was appended at its offset.
    pub fn observe(&mut self, batches: &[StoredBatch]) -> Result<(), String> {
        for batch in batches {
            let original = self.0.entry(batch.header.base()).or_insert_with(|| batch.clone());
            let [new, old] =
                [batch, original].map(|batch| (batch.header.next(), batch.header.leader_epoch, batch.header.producer_id));
            if new != old || !original.header.has_all_records() || !batch.rows.iter().all(|row| original.rows.contains(row)) {
                return Err(format!("{:?} is stored where {:?} was appended", batch.header, original.header));
            }
        }
        Ok(())
    }

    /// The checksum with which the batch at this offset was appended.
    #[must_use]
    pub fn crc_at(&self, base: Offset) -> Option<u32> {
        self.0.get(&base).map(|batch| batch.header.crc)
    }

    pub fn truncate_to(&mut self, end: Offset) {
        self.0.retain(|_, batch| batch.header.next() <= end);
    }

    /// Checks a replica, given all its batches from the log start on.
    ///
    /// # Errors
    /// A description of the violated guarantee.
    pub fn check(&mut self, harness: &Harness, log: &Partition, stored: &[StoredBatch]) -> Result<(), String> {
        self.observe(stored)?;
        let stored_end = stored.last().map_or(log.log_start(), |last| last.header.next());
        if stored_end != log.end() {
            return Err(format!("the batches end at {stored_end} and the log at {}", log.end()));
        }
        // This compares the store's aborted transactions with the markers that remain.
        let delivered = transactions::check(harness, log, &logged(stored.iter()))?;
        let found = table_of(stored.iter().filter(|batch| delivered.contains(&batch.header.base())), log.log_start());

        let outcomes = transactions::outcomes(&logged(self.0.values()), log.high_watermark());
        let is_committed = |base: &Offset| outcomes.get(base) == Some(&Some(true));
        if let Some(base) = delivered.iter().find(|base| !is_committed(base)) {
            return Err(format!("a committed reader gets the batch at {base}, which was not committed"));
        }
        let stable = self.0.iter().filter(|(base, _)| is_committed(base) && log.log_start().max(**base) < log.last_stable());
        let expected = table_of(stable.map(|(_, batch)| batch), log.log_start());
        if found != expected {
            return Err(format!("the latest value of each key is at {found:?}, not at {expected:?}"));
        }
        Ok(())
    }
}

fn logged<'a>(batches: impl Iterator<Item = &'a StoredBatch>) -> Vec<LoggedBatch> {
    batches.map(|batch| transactions::logged(&batch.bytes)).collect()
}

/// The offset of each key's latest value. Deleted keys are left out.
fn table_of<'a>(batches: impl Iterator<Item = &'a StoredBatch>, log_start: Offset) -> BTreeMap<Option<Vec<u8>>, i64> {
    let rows = batches.flat_map(|batch| &batch.rows).filter(|row| row.offset >= log_start.signed());
    let latest: BTreeMap<_, &Row> = rows.map(|row| (row.key.clone(), row)).collect();
    latest.into_iter().filter(|(_, row)| row.value.is_some()).map(|(key, row)| (key, row.offset)).collect()
}
