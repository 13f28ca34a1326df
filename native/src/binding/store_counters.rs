//! A store's counters, for metrics and benchmarks.

use super::event_abi::exact;
use crate::storage::Store;
use napi_derive::napi;

/// Cumulative counters since the store was opened.
#[napi(object, js_name = "StoreCounters")]
pub struct BindingStoreCounters {
    /// Number of N-API calls into this store.
    pub native_calls: f64,
    pub system_calls: f64,
    pub ticks: f64,
    pub appended_batches: f64,
    pub appended_size: f64,
    pub segment_writes: f64,
    pub segment_size: f64,
    /// Segment bytes that were copied into aligned bounce buffers for direct I/O.
    pub bounced_size: f64,
    /// Bytes that were written only to their segments, and not to the journal.
    pub direct_append_size: f64,
    /// The journal has a standing backlog, which means that the drive is the limit.
    pub is_backlogged: bool,
    pub checkpoints: f64,
    pub file_syncs: f64,
    /// Bytes prefetched and verified by read-ahead.
    pub read_ahead_size: f64,
    pub journal_writes: f64,
    /// Seconds during which at least one journal write was in flight.
    pub journal_busy_time: f64,
    pub journal_entries: f64,
    pub journal_size: f64,
    /// Fraction of the journal currently in use. 1 means that a write is waiting for space.
    pub journal_used: f64,
    /// Bytes read from files and copied out to JavaScript for sending.
    pub read_copied_size: f64,
    pub isr_shrinks: f64,
    pub isr_stall_shrinks: f64,
    pub isr_expands: f64,
    /// Acknowledgements that currently wait for followers.
    pub held_acks: f64,
}

impl BindingStoreCounters {
    /// The last two arguments are counted by the binding and not by the store.
    pub fn new(store: &Store, native_calls: u64, read_copied_size: u64) -> Self {
        let (counters, journal) = (store.counters(), store.journal_counters());
        Self {
            native_calls: exact(native_calls),
            system_calls: exact(store.io().system_calls()),
            ticks: exact(counters.ticks),
            appended_batches: exact(counters.appended_batches),
            appended_size: exact(counters.appended_bytes),
            segment_writes: exact(counters.segment_writes),
            segment_size: exact(counters.segment_bytes),
            bounced_size: exact(counters.direct_write_bytes),
            direct_append_size: exact(journal.direct_append_bytes),
            is_backlogged: store.is_backlogged(),
            checkpoints: exact(counters.checkpoints),
            file_syncs: exact(counters.file_syncs),
            read_ahead_size: exact(counters.read_ahead_bytes),
            journal_writes: exact(journal.writes),
            journal_busy_time: store.journal_busy_time().as_secs_f64(),
            journal_entries: exact(journal.entries),
            journal_size: exact(journal.bytes),
            journal_used: store.journal_used_share(),
            read_copied_size: exact(read_copied_size),
            isr_stall_shrinks: exact(counters.isr_stall_shrinks),
            isr_shrinks: exact(counters.isr_shrinks),
            isr_expands: exact(counters.isr_expands),
            held_acks: exact(store.held_acks_count() as u64),
        }
    }
}
