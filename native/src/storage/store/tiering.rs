//! The API for tiered storage of the *store*, the storage engine of one thread's partitions. With tiered storage, a partition's
//! older records are in an object store's bucket, and only the newer ones are on disk. The store manages only that local log.
//! ts/services/tiering decides when its start advances. A `partition` argument is the partition's number in this store.

use super::Store;
use crate::storage::log::config::LogConfig;
use crate::storage::log::retention::expired_start_under;
use crate::storage::types::Offset;

impl Store {
    /// Sets the first offset in the bucket, which clients then see as the log start.
    pub fn set_remote_start(&mut self, partition: u32, start: Offset) {
        if let Some(state) = self.partitions.get_mut(partition) {
            state.log_mut().set_remote_start(start);
        }
    }

    /// Where the local log would start after retention with these limits. Nothing is deleted.
    #[must_use]
    pub fn retained_start(&self, partition: u32, retention_ms: Option<u64>, retention_size: Option<u64>) -> Option<Offset> {
        let state = self.partition(partition)?;
        let config = LogConfig { retention_ms, retention_size, ..*state.config() };
        let expired = expired_start_under(&config, state, self.env.expiry_ms(), self.env.now.monotonic_ms);
        Some(expired.unwrap_or_default().min(state.high_watermark()).max(state.log_start()))
    }
}
