//! The closed segments of one partition on a simulated disk, with just enough of the store to plan and swap.

use crate::compaction::{Aborted, AbortedRange, CleanError, CleanOptions, Cleaned, clean_with};
use crate::io::disk::sim::{SimDisk, SimIo};
use crate::io::disk::task::block_on;
use crate::protocol::records::batch::{BatchHeader, BatchRules, split_batches, validate};
use crate::protocol::records::compression::{Compression, check_java_compatible};
use crate::protocol::records::decode::{Records, split_payload};
use crate::storage::cleaning::{CleaningPlan, PlannedSegment};
use crate::storage::log::compaction::CompactionConfig;
use crate::storage::log::offset_index::OffsetIndex;
use crate::storage::log::transactions::aborted::AbortedIndex;
use crate::storage::types::{Generation, Offset};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBatch {
    pub header: BatchHeader,
    pub bytes: Vec<u8>,
    pub rows: Vec<Row>,
}

/// Decodes a segment with the readers that the cleaner does not use. `None` if anything in it is invalid.
#[must_use]
pub fn decode(segment: &[u8]) -> Option<Vec<StoredBatch>> {
    let decode_batch = |bytes: &[u8]| {
        let header = validate(bytes, &BatchRules::replica()).ok()?;
        let records = Records::open(bytes, 4 << 20).ok()?;
        let rows = records.iter().map(|record| {
            let record = record.ok()?;
            let headers = record.headers.iter().map(|header| (header.name.to_vec(), header.value.map(<[u8]>::to_vec))).collect();
            let (key, value) = (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec));
            Some(Row { offset: record.offset, timestamp: record.timestamp, key, value, headers })
        });
        Some(StoredBatch { header, bytes: bytes.to_vec(), rows: rows.collect::<Option<_>>()? })
    };
    split_batches(segment).map(|bytes| decode_batch(bytes.ok()?)).collect()
}

pub struct TestLog {
    pub disk: SimDisk,
    /// The plan of the next pass.
    pub plan: CleaningPlan,
    pub aborted: Vec<AbortedRange>,
}

impl Default for TestLog {
    fn default() -> Self {
        let plan = CleaningPlan {
            directory: "/partition".into(),
            generation: Generation(1),
            segments: Vec::new(),
            log_start: Offset(0),
            first_dirty: Offset(0),
            end: Offset(0),
            removable_below: Offset(1 << 53),
            last_batches: Vec::new(),
            aborted: AbortedIndex::default().lookup("/partition".into(), Offset(0), Offset(0)),
            config: CompactionConfig { delete_retention_ms: 100, ..CompactionConfig::default() },
            segment_size_max: 1 << 20,
            batch_size_max: 1 << 20,
            index_interval: 200,
            wall_ms: 1_700_000_000_000,
        };
        let disk = SimDisk::seeded(1);
        disk.put_dir(&plan.directory);
        Self { disk, plan, aborted: Vec::new() }
    }
}

impl TestLog {
    /// Adds a segment that ends before `next`.
    pub fn add_segment(&mut self, bytes: &[u8], next: i64) {
        let (base, next) = (self.plan.end, Offset(next as u64));
        let path = self.plan.directory.join(format!("{base}.appended"));
        self.disk.put_file(&path, bytes);
        self.plan.segments.push(PlannedSegment { path, base, next, size: bytes.len() as u64, max_timestamp: -1 });
        self.plan.end = next;
    }

    #[must_use]
    pub fn batches(&self) -> Vec<StoredBatch> {
        let read = |segment: &PlannedSegment| decode(&self.disk.file(&segment.path).expect("the segment exists"));
        self.plan.segments.iter().flat_map(|segment| read(segment).expect("the segment is valid")).collect()
    }

    /// Runs a pass without swapping. It is cancelled at the call of `proceed` with this number.
    ///
    /// # Errors
    /// Those of the pass.
    pub fn try_clean(&self, options: CleanOptions, cancel_at: u64) -> Result<Cleaned, CleanError> {
        let (plan, aborted) = (self.plan.clone(), Aborted::new(self.aborted.clone(), self.plan.end.0 as i64));
        block_on(&mut SimIo::new(&self.disk), move |files| async move {
            let mut calls = 0..;
            clean_with(&files, &plan, &aborted, &options, &mut |_| calls.next() != Some(cancel_at)).await
        })
    }

    /// Runs a pass and swaps its result in.
    ///
    /// # Errors
    /// Those of the pass.
    pub fn clean(&mut self, options: CleanOptions) -> Result<Cleaned, CleanError> {
        let cleaned = self.try_clean(options, u64::MAX);
        if let Ok(cleaned) = &cleaned {
            self.swap(cleaned);
        }
        self.plan.generation.0 += 1;
        cleaned
    }

    fn swap(&mut self, cleaned: &Cleaned) {
        for replacement in &cleaned.result.replacements {
            let (base, next, size) = (replacement.base, replacement.next, replacement.size);
            let segments = &self.plan.segments;
            let first = segments.iter().position(|segment| segment.base == base).expect("it starts with a planned segment");
            let count = segments[first..].iter().take_while(|segment| segment.base < next).count();
            let path = self.plan.log_path(base);
            let bytes = self.disk.durable_file(&path).unwrap_or_default();
            assert_eq!(bytes.len() as u64, size, "the new segment is durable");
            let new = (size > 0).then(|| {
                assert_eq!(self.check_index(base, &bytes).max_timestamp(), replacement.max_timestamp);
                PlannedSegment { path, base, next, size, max_timestamp: replacement.max_timestamp }
            });
            for old in self.plan.segments.splice(first..first + count, new) {
                self.disk.remove_file(&old.path);
            }
        }
        let mut next = self.plan.end;
        for segment in self.plan.segments.iter_mut().rev() {
            segment.next = std::mem::replace(&mut next, segment.base);
        }
        self.plan.first_dirty = cleaned.result.cleaned_to;
    }

    fn check_index(&self, base: Offset, segment: &[u8]) -> OffsetIndex {
        let mut index = OffsetIndex::new(base.0 as i64, self.plan.index_interval);
        for batch in split_batches(segment) {
            let (header, _, _) = split_payload(batch.expect("a whole batch")).expect("a valid header");
            index.add_batch(&header, index.covered_to());
        }
        assert!(self.disk.file(&self.plan.index_path(base)) == Some(index.encode_unsaved()), "the index matches the segment");
        index
    }
}

impl StoredBatch {
    pub(super) fn is_readable_by_java(&self) -> bool {
        let (header, compression, payload) = split_payload(&self.bytes).expect("a valid header");
        let is_codec_needless = header.attributes.is_compressed() && compression == Compression::None;
        !is_codec_needless && check_java_compatible(compression, payload).is_ok()
    }
}
