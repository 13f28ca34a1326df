//! The sizes and delays of a store, and what they are unless a profile or a test says otherwise.

use crate::io::LARGE_PAGE_SIZE;
use crate::journal::writer::JournalConfig;

#[derive(Clone, Copy, Debug)]
pub struct StoreConfig {
    pub journal: JournalConfig,
    pub open_files_max: usize,
    /// Slots read from the rings in one turn.
    pub slots_per_turn: usize,
    /// Of one segment write, and what a partition gathers for one until they are old: whole blocks.
    pub write_size: usize,
    /// Of a segment write of this size or more, edges that are no whole blocks go by themselves: the rest can go around the page cache.
    pub parted_size_min: usize,
    /// What a partition has in a commit from this size on is written to its segment, as far as it is whole blocks, and not to the journal.
    pub deposit_size_min: usize,
    /// Unwritten batches become at most this old before they are written.
    pub write_age_max_ms: u64,
    /// Segment writes in flight; besides, as many that somebody waits for.
    pub writes_max: usize,
    /// The most that is reserved ahead in a segment at once; at least 64 KiB.
    pub reserve_size_max: u64,
    /// Bytes of unwritten batches above which everything is written at once.
    pub unwritten_size_max: usize,
    /// Files synced together by a checkpoint.
    pub syncs_max: usize,
    /// A checkpoint is due this long after the last one if anything was appended.
    pub checkpoint_age_max_ms: u64,
    /// Of an errand of a scout: twice the size of a large page.
    pub scout_stride: u64,
    /// How long the journal is idle before the last commit gets its witness.
    pub witness_delay_ms: u64,
}

impl Default for StoreConfig {
    fn default() -> Self {
        Self {
            journal: JournalConfig::default(),
            open_files_max: 4096,
            slots_per_turn: 4096,
            write_size: 1 << 20,
            parted_size_min: 256 << 10,
            deposit_size_min: 384 << 10,
            write_age_max_ms: 1000,
            writes_max: 16,
            reserve_size_max: 16 << 20,
            unwritten_size_max: 16 << 20,
            syncs_max: 16,
            checkpoint_age_max_ms: 10_000,
            scout_stride: 2 * LARGE_PAGE_SIZE as u64,
            witness_delay_ms: 50,
        }
    }
}
