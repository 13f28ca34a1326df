//! The store's API for reads by key on a partition's leader (docs/internals/keys.md).

use super::Store;
use crate::storage::ServedOffsets;
use crate::storage::log::latest_offsets::Latest;
use crate::storage::types::{Offset, PartitionId};

impl Store {
    /// Limits the memory of the `LatestOffsets` of all partitions together.
    pub fn limit_latest_offsets(&mut self, size_max: usize) {
        self.appends.latest_offsets.size_max = size_max;
    }

    /// What the leader of this epoch knows of a key. Returns `None` unless it also knows every acknowledged write.
    pub fn latest_of(&mut self, id: &PartitionId, leader_epoch: i32, key: &[u8]) -> Option<(Latest, ServedOffsets)> {
        let (handle, offsets) = self.led_in(id, leader_epoch)?;
        let latest = self.partitions.live(handle).latest_offsets().get(key, self.env.now.monotonic_ms);
        self.appends.latest_offsets.charge(&mut self.partitions, handle);
        Some((latest, offsets))
    }

    /// See `LatestOffsets::learn`.
    pub fn learn_latest(&mut self, id: &PartitionId, leader_epoch: i32, key: &[u8], found: Latest, read_until: Offset) {
        let Some((handle, _)) = self.led_in(id, leader_epoch) else { return };
        self.partitions.live(handle).latest_offsets().learn(key, found, read_until, self.env.now.monotonic_ms);
        self.appends.latest_offsets.charge(&mut self.partitions, handle);
    }

    fn led_in(&self, id: &PartitionId, leader_epoch: i32) -> Option<(u32, ServedOffsets)> {
        let handle = self.handle(id).filter(|_| self.env.offline.is_none())?;
        let offsets = ServedOffsets::of(&self.partitions, handle).ok()?;
        (offsets.is_leader && offsets.is_high_watermark_known && offsets.leader_epoch == leader_epoch)
            .then_some((handle, offsets))
    }
}
