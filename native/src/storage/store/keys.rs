//! The store's API for finding a key's latest record on a partition's leader (docs/internals/keys.md). The *store* owns the
//! partitions of one shard, and identifies each by a small integer, its *handle*. ts/gateway/tables/key-owner.ts calls these
//! methods through `binding/keys.rs`.
//!
//! A leader has a map in memory from keys to offsets (`LatestOffsets`), which may lack any key. Say `latest_of` answers only that
//! key `b` has no record from offset 100 on. The caller then searches the log below 100, finds `b` at 37, and reports that with
//! `learn_latest`. The next answer is "at 37".

use super::Store;
use crate::storage::ServedOffsets;
use crate::storage::log::latest_offsets::Latest;
use crate::storage::types::{Offset, PartitionId};

impl Store {
    /// Limits the memory of the `LatestOffsets` of all partitions together.
    pub fn limit_latest_offsets(&mut self, size_max: usize) {
        self.appends.latest_offsets.size_max = size_max;
    }

    /// Returns what the map knows of a key, and the partition's current offsets, such as its high watermark. Returns `None`
    /// unless this replica leads in `leader_epoch` and is sure of its high watermark. A new leader is not, until it has committed
    /// everything that its predecessor may have acknowledged.
    pub fn latest_of(&mut self, id: &PartitionId, leader_epoch: i32, key: &[u8]) -> Option<(Latest, ServedOffsets)> {
        let (handle, offsets) = self.led_in(id, leader_epoch)?;
        let latest = self.partitions.live(handle).latest_offsets().get(key, self.env.now.monotonic_ms);
        self.appends.latest_offsets.charge(&mut self.partitions, handle);
        Some((latest, offsets))
    }

    /// Tells the map what a search of the committed records below `read_until` has found. The map ignores it if the key may have
    /// been written since.
    pub fn learn_latest(&mut self, id: &PartitionId, leader_epoch: i32, key: &[u8], found: Latest, read_until: Offset) {
        let Some((handle, _)) = self.led_in(id, leader_epoch) else { return };
        self.partitions.live(handle).latest_offsets().learn(key, found, read_until, self.env.now.monotonic_ms);
        self.appends.latest_offsets.charge(&mut self.partitions, handle);
    }

    /// Returns the partition's handle and offsets if it may answer reads by key: the disk has not failed, this replica leads in
    /// `leader_epoch`, and its high watermark is known.
    fn led_in(&self, id: &PartitionId, leader_epoch: i32) -> Option<(u32, ServedOffsets)> {
        let handle = self.handle(id).filter(|_| self.env.offline.is_none())?;
        let offsets = ServedOffsets::of(&self.partitions, handle).ok()?;
        (offsets.is_leader && offsets.is_high_watermark_known && offsets.leader_epoch == leader_epoch)
            .then_some((handle, offsets))
    }
}
