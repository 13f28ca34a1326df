//! Lets TypeScript ask a partition's leader where a key's latest record is (docs/internals/keys.md). The caller is
//! ts/gateway/tables/key-owner.ts, on the thread of the store that holds the partition. These methods only convert arguments and
//! results; `storage/store/keys.rs` does the work.
//!
//! The leader has a map in memory from keys to offsets, which may lack any key. `latest_of` returns one of these answers:
//!
//! - `{ kind: 'value', end: 105 }`: the key's latest record is at offset 104. With `'tombstone'`, that record has a null value.
//! - `{ kind: 'unknown', end: 100 }`: the key has no record from 100 on. The caller must search the log below 100, and can store
//!   the result with `learn_latest`. Its `read_until` is the offset up to which the caller has searched.
//! - Nothing: this replica does not lead in the given epoch, does not know its high watermark yet, or is offline.
//!
//! A search above the last stable offset must skip the records of open and aborted transactions. `uncommitted_ranges` lists
//! those. It returns nothing if there are too many, or if it would have to read a file.

use super::data_directory::partition_id;
use super::guarded;
use super::store::BindingStore;
use crate::storage::log::latest_offsets::Latest;
use crate::storage::types::Offset;
use napi_derive::napi;

/// A partition in one leader epoch.
#[napi(object)]
pub struct LedPartition {
    pub topic_id: String,
    pub partition: u32,
    pub leader_epoch: i32,
}

/// The key has no record at or above offset `end`. Its latest record is at `end - 1`, unless `kind` is `unknown`.
#[napi(object)]
pub struct LatestOffset {
    #[napi(ts_type = "'value' | 'tombstone' | 'unknown'")]
    pub kind: String,
    pub end: i64,
}

#[napi(object)]
pub struct KnownKey {
    pub latest: LatestOffset,
    pub log_start: i64,
    pub last_stable: i64,
    pub high_watermark: i64,
}

/// The producer's records from `first_offset` up to `end` are not committed.
#[napi(object)]
pub struct UncommittedRange {
    pub producer_id: i64,
    pub first_offset: i64,
    pub end: i64,
}

#[napi]
impl BindingStore {
    // Limits the bytes that the maps of all the store's partitions take together.
    #[napi]
    pub fn limit_latest_offsets(&mut self, size_max: f64) {
        self.change(|store| store.limit_latest_offsets(size_max as usize));
    }

    /// Looks a key up in the leader's map in memory. Returns null if this replica cannot answer as the leader in that epoch.
    #[napi]
    pub fn latest_of(&mut self, led: LedPartition, key: &[u8]) -> Option<KnownKey> {
        guarded(|| {
            let id = partition_id(&led.topic_id, led.partition).ok()?;
            let (latest, offsets) = self.enter_now()?.latest_of(&id, led.leader_epoch, key)?;
            let kind = match latest {
                Latest::At { is_tombstone: false, .. } => "value",
                Latest::At { is_tombstone: true, .. } => "tombstone",
                Latest::Below(_) => "unknown",
            };
            Some(KnownKey {
                latest: LatestOffset { kind: kind.to_owned(), end: latest.end().signed() },
                log_start: offsets.log_start.signed(),
                last_stable: offsets.last_stable.signed(),
                high_watermark: offsets.high_watermark.signed(),
            })
        })
    }

    /// Stores in the map what the caller has found by searching the committed records below `read_until`. It is ignored if the
    /// map already knows the key's offset, or if the key may have a record at or above `read_until`.
    #[napi]
    pub fn learn_latest(&mut self, led: LedPartition, key: &[u8], found: LatestOffset, read_until: i64) {
        let Ok(id) = partition_id(&led.topic_id, led.partition) else { return };
        let found = match found.kind.as_str() {
            "unknown" => Latest::Below(Offset(found.end as u64)),
            kind => Latest::At { offset: Offset(found.end as u64 - 1), is_tombstone: kind == "tombstone" },
        };
        self.change(|store| store.learn_latest(&id, led.leader_epoch, key, found, Offset(read_until as u64)));
    }

    /// Lists the ranges of open and aborted transactions between the last stable offset and the high watermark.
    #[napi]
    pub fn uncommitted_ranges(&mut self, led: LedPartition) -> Option<Vec<UncommittedRange>> {
        guarded(|| {
            let store = self.enter()?;
            let state = store.partition(store.handle(&partition_id(&led.topic_id, led.partition).ok()?)?)?;
            let ranges = state.producers().transactions.uncommitted(state.last_stable(), state.high_watermark())?;
            let convert = |(producer_id, range): (i64, std::ops::Range<Offset>)| UncommittedRange {
                producer_id,
                first_offset: range.start.signed(),
                end: range.end.signed(),
            };
            Some(ranges.into_iter().map(convert).collect())
        })
    }
}
