//! Size and timing settings of a store, with the defaults that hardware profiles and tests can override.
//!
//! A *store* is the storage engine of one thread's partitions, and a *tick* is one round of its event loop. Batches reach it
//! through *rings*, queues in shared memory with one batch per *slot*. A batch becomes durable in the write-ahead *journal*, and
//! is *unwritten* until it is also in its segment file. A *checkpoint* syncs the segments and frees the journal.

use super::BacklogConfig;
use crate::io::LARGE_PAGE_SIZE;
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::transactions::aborted::SpillLimits;
use crate::storage::replica::LAG_MAX_MS;

#[derive(Clone, Copy, Debug)]
pub struct StoreConfig {
    pub journal: JournalConfig,
    pub open_files_max: usize,
    /// Maximum number of slots read from each ring per tick.
    pub slots_per_tick: usize,
    /// Input plus output bytes of decompression after which further compressed batches wait for the next tick.
    pub decompression_size_per_tick: usize,
    /// Size of one segment write, a whole number of blocks. A partition accumulates this much before writing, unless its
    /// batches get too old.
    pub write_size: usize,
    /// From this size on, the whole blocks of a background write use direct I/O, and its partial edge blocks are written
    /// separately.
    pub direct_write_size_min: usize,
    /// When batches go directly to their segments instead of the journal.
    pub backlog: BacklogConfig,
    /// Maximum time a batch stays unwritten.
    pub write_age_max_ms: u64,
    /// Maximum number of background segment writes in flight. The same number again is allowed for writes that a request
    /// waits for.
    pub writes_max: usize,
    /// Maximum size of one segment preallocation. Must be at least 64 KiB.
    pub reserve_size_max: u64,
    /// When unwritten batches exceed this many bytes in total, all of them are written immediately.
    pub unwritten_size_max: usize,
    /// Maximum number of partitions that a checkpoint syncs concurrently.
    pub syncs_max: usize,
    /// A checkpoint is due this long after the last one if anything was appended.
    pub checkpoint_age_max_ms: u64,
    /// Size of one read-ahead job: two huge pages.
    pub read_ahead_stride: u64,
    /// How long the journal must be idle before it gets a commit marker: an empty write that records the previous one as durable,
    /// so that recovery can tell damage from a torn write.
    pub commit_marker_delay_ms: u64,
    /// Maximum number of acknowledgements that wait for followers. Further ones time out at once.
    pub held_acks_max: usize,
    /// How long a follower may stay behind before it is proposed for removal from the ISR.
    pub replica_lag_max_ms: u64,
    /// How long a follower may make no progress while another is ahead, before it is removed from the ISR, provided that enough
    /// other replicas keep up. 0 turns this off.
    pub replica_stall_max_ms: u64,
    /// When a checkpoint moves aborted transactions from memory to a file.
    pub aborted_spill: SpillLimits,
    /// A checkpoint moves a partition's producers from its record to a file once this many are idle. At least 1.
    pub producer_spill_min: usize,
    /// `producer.id.expiration.ms`.
    pub producer_expiration_ms: u64,
    /// A tick waits for computations on other threads. The simulator turns this on, so that its runs can be repeated.
    pub awaits_computations: bool,
    /// Check all invariants after every tick. This is too slow for production; the simulator turns it on.
    pub checks_invariants: bool,
}

impl Default for StoreConfig {
    fn default() -> Self {
        Self {
            journal: JournalConfig::default(),
            open_files_max: 4096,
            slots_per_tick: 4096,
            decompression_size_per_tick: 2 << 20,
            write_size: 1 << 20,
            direct_write_size_min: 128 << 10,
            backlog: BacklogConfig::default(),
            write_age_max_ms: 1000,
            writes_max: 16,
            reserve_size_max: 16 << 20,
            unwritten_size_max: 16 << 20,
            syncs_max: 16,
            checkpoint_age_max_ms: 10_000,
            read_ahead_stride: 2 * LARGE_PAGE_SIZE as u64,
            commit_marker_delay_ms: 50,
            held_acks_max: 1 << 18,
            replica_lag_max_ms: LAG_MAX_MS,
            replica_stall_max_ms: 0,
            aborted_spill: SpillLimits::default(),
            producer_spill_min: 8,
            producer_expiration_ms: 24 * 60 * 60 * 1000,
            awaits_computations: false,
            checks_invariants: false,
        }
    }
}

impl StoreConfig {
    /// Limits the settings that an operator may choose to values that work.
    #[must_use]
    pub fn clamped(mut self) -> Self {
        self.journal.depth = self.journal.depth.max(1);
        self.journal.gather_size_min = self.journal.gather_size_min.min(self.journal.write_size_max);
        self.writes_max = self.writes_max.max(1);
        self.reserve_size_max = self.reserve_size_max.max(64 << 10);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extreme_values_are_clamped() {
        let journal = JournalConfig { depth: 0, gather_size_min: 1 << 30, write_size_max: 256 << 10, ..JournalConfig::default() };
        let config = StoreConfig { journal, writes_max: 7, reserve_size_max: 1, ..StoreConfig::default() }.clamped();
        assert_eq!((config.journal.depth, config.journal.gather_size_min), (1, 256 << 10));
        assert_eq!((config.writes_max, config.reserve_size_max), (7, 64 << 10));
    }
}
