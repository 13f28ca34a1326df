//! Exports what tiered storage needs to know about a local log.

use super::event_abi::exact;
use super::guarded;
use super::store::BindingStore;
use crate::storage::types::Offset;
use napi_derive::napi;

#[napi(object, js_name = "SegmentExtent")]
pub struct BindingSegmentExtent {
    pub base: f64,
    pub size: f64,
}

#[napi(object, js_name = "EpochStart")]
pub struct BindingEpochStart {
    pub leader_epoch: i32,
    pub start: f64,
}

#[napi]
impl BindingStore {
    /// Sets the first offset in the bucket. Reads, extents and acknowledgements then report it as the log start.
    #[napi]
    pub fn set_remote_start(&mut self, partition: u32, start: f64) {
        self.change(|store| store.set_remote_start(partition, Offset(start as u64)));
    }

    /// Where the local log would start after retention with these limits. A negative value means no limit.
    #[napi]
    pub fn retained_start(&mut self, partition: u32, retention_ms: f64, retention_size: f64) -> Option<f64> {
        let limit = |value: f64| (value >= 0.0).then_some(value as u64);
        guarded(|| Some(exact(self.enter_now()?.retained_start(partition, limit(retention_ms), limit(retention_size))?.0)))
    }

    /// The partition's segments in log order. The last one is the active segment.
    #[napi]
    pub fn segment_extents(&mut self, partition: u32) -> Option<Vec<BindingSegmentExtent>> {
        guarded(|| {
            let store = self.enter()?;
            let segments = store.partition(partition)?.segments().iter();
            Some(segments.map(|each| BindingSegmentExtent { base: exact(each.base.0), size: exact(each.size) }).collect())
        })
    }

    /// The leader epoch history of the local log.
    #[napi]
    pub fn epoch_starts(&mut self, partition: u32) -> Option<Vec<BindingEpochStart>> {
        guarded(|| {
            let store = self.enter()?;
            let entries = store.partition(partition)?.epochs().entries().iter();
            let describe = |leader_epoch, start: i64| BindingEpochStart { leader_epoch, start: exact(start as u64) };
            Some(entries.map(|each| describe(each.leader_epoch, each.start_offset)).collect())
        })
    }
}
