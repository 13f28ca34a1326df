//! Lets TypeScript (ts/gateway/tables/) drive the native side of tables. This file only converts arguments and results. The work
//! is done in `push/table/`, and docs/internals/tables.md explains the design. `BindingCursors` is one thread's native state for
//! subscriptions, and TypeScript chooses the ids.
//!
//! - A *table* is a client's subscription to the latest record, or *row*, of each key that it selects, and to every later change.
//!   A *stream* is a table that gets a topic's newest records instead.
//! - A *view* is the node's copy in memory of a topic's rows, or of its newest records. All threads serve their tables from it.
//!   One thread, its *host*, reads the topic into it.
//! - A *barrier* proves that a view is current. TypeScript calls `start_barrier`, asks the leaders where their logs end, and
//!   passes the answers to `end_barrier`. If a log ends at 100, the barrier is reached once the view has read up to 100.
//! - A *backfill* reads from disk the rows that a view lacks because the topic does not fit in memory. TypeScript gets the
//!   offsets from `backfill_ranges`. For each range it runs a scan from `scan_for_table`, and passes that to `add_rows`. It ends
//!   with `end_table_read`.
//! - A *scan* (`BindingScan`) filters batches that TypeScript reads and passes in. Here it finds the latest record of each
//!   selected key. The records that it collects are its *page*, which is full at about `size_max` bytes. `scan_for_latest`
//!   creates a scan for a single lookup without a table, and `found` returns its result.
//! - A table that wants only the newest N rows first *ranks* the records by timestamp, partition and offset, to choose its keys.
//!
//! The `///` comments here are copied into the generated TypeScript declarations, and the `//` comments are not.

use super::cursors::{BindingCursors, BindingScan, BindingSelectionSpec, at};
use crate::fast_path::PartitionKey;
use crate::fast_path::feeds::leader_offsets;
use crate::push::table::{BackfillRange, Newest, PartitionEnds, ViewKind, ViewStatus, checkpoint};
use crate::push::{CursorId, SubscriptionId, ViewId};
use crate::storage::types::TopicId;
use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;
use std::sync::Arc;

// `size` is in bytes. A view is complete if it holds the whole topic. `may_fit` says that an incomplete one is worth loading
// again, because twice the memory that it had reached is now free.
#[napi(object, js_name = "ViewStatus")]
pub struct BindingViewStatus {
    pub size: i64,
    pub has_tables: bool,
    pub is_complete: bool,
    pub may_fit: bool,
}

#[napi(object, js_name = "BackfillRange")]
pub struct BindingBackfillRange {
    pub partition: u32,
    pub from: i64,
    pub until: i64,
    pub log_start: i64,
    /// Set if the records are read only to choose the keys of the newest rows. None is sent, so a missed tombstone does no harm.
    pub is_ranked: bool,
}

/// How far a scan for latest records has come.
#[napi(object, js_name = "LatestProgress")]
pub struct BindingLatestProgress {
    pub next: i64,
    pub scanned_size: i64,
    /// Compaction may have removed a record from the scanned range because a later one, below this offset, replaced it.
    pub replaced_below: i64,
    /// Set if the scan must return only current values, and the unread part of its range may still replace some. See `resume`.
    pub is_unfinished: bool,
}

#[napi(object, js_name = "LatestRecord")]
pub struct BindingLatestRecord {
    pub offset: i64,
    pub timestamp: i64,
    pub is_tombstone: bool,
    /// Absent if the record is too large to send.
    pub batch: Option<Uint8Array>,
}

#[napi]
impl BindingCursors {
    /// `replicas` has three numbers for each partition: its index, shard and handle. The result has five for each that this node
    /// leads: its index, leader epoch, log start, last stable offset, and the end of its committed records.
    #[napi]
    pub fn leader_ends(&self, replicas: &[u32]) -> Vec<f64> {
        let ends = self.with_feeds(|_, _, env| {
            let ends = replicas.as_chunks().0.iter().filter_map(|&[partition, shard, handle]| {
                let offsets = leader_offsets(env, PartitionKey { shard, handle })?;
                let [start, stable, end] = [offsets.log_start, offsets.last_stable, offsets.committed_end].map(|at| at.0 as f64);
                Some([partition.into(), offsets.leader_epoch.into(), start, stable, end])
            });
            Some(ends.flatten().collect())
        });
        ends.unwrap_or_default()
    }

    // Returns whether this thread is the view's host. The kind `rows` is for tables, and the other two are for streams.
    #[napi(ts_args_type = "id: number, topicId: string, kind: 'rows' | 'read_committed' | 'read_uncommitted'")]
    pub fn open_view(&mut self, id: i64, topic_id: String, kind: String) -> bool {
        let kind = match kind.as_str() {
            "rows" => ViewKind::Rows,
            "read_committed" => ViewKind::CommittedRecords,
            _ => ViewKind::AllRecords,
        };
        let topic = TopicId::from_hex(&topic_id).expect("a valid topic id");
        self.with(|cursors| cursors.open_view(ViewId(id as u64), (topic, kind)))
    }

    #[napi]
    pub fn close_view(&mut self, id: i64) {
        self.with(|cursors| cursors.tables().close_view(ViewId(id as u64)));
    }

    #[napi]
    pub fn view_status(&mut self, id: i64) -> BindingViewStatus {
        let ViewStatus { size, has_tables, is_complete, may_fit } = self.with(|cursors| cursors.view_status(ViewId(id as u64)));
        BindingViewStatus { size: size as i64, has_tables, is_complete, may_fit }
    }

    #[napi]
    pub fn start_barrier(&mut self, view: i64, now_ms: f64) {
        self.with(|cursors| cursors.tables().start_barrier(ViewId(view as u64), now_ms as u64));
    }

    /// `ends` has two numbers for each partition: its log start and last stable offset, or -1 if it is unavailable.
    #[napi]
    pub fn end_barrier(&mut self, view: i64, logs: String, ends: &[f64]) {
        // `logs` has the topic's id, its keys' TTL, and an epoch for each partition that changes when its log may have lost
        // records. Its hash goes into each *checkpoint*, the offsets from which a client resumes, so that an outdated one is
        // ignored.
        let convert = |&[start, end]: &[f64; 2]| {
            (end >= 0.0).then(|| PartitionEnds { log_start: at(start as i64), last_stable: at(end as i64) })
        };
        let ends: Vec<_> = ends.as_chunks().0.iter().map(convert).collect();
        self.with(|cursors| cursors.end_barrier(ViewId(view as u64), checkpoint::fingerprint(0, &logs), &ends));
    }

    /// Says that the latest barrier proves the view current only as of the earlier time `current_ms`. For a mirror of a topic in
    /// another cluster, `source_ms` is the time up to which it has that source's writes.
    #[napi]
    pub fn backdate_barrier(&mut self, view: i64, current_ms: f64, source_ms: Option<f64>) {
        // Either an open transaction hides records that were committed since, or the topic is a mirror that lags.
        let source_ms = source_ms.map(|source_ms| source_ms as u64);
        self.with(|cursors| cursors.tables().backdate_barrier(ViewId(view as u64), current_ms as u64, source_ms));
    }

    // Drops the view's rows of a partition and reads it again, because its log has lost records or the view may have missed a
    // tombstone. `gives_up` is for a partition with an unreadable record. The view then continues at the end of the log, and each
    // table reads the older rows itself, so only the tables that need that record fail.
    #[napi]
    pub fn reload_partition(&mut self, view: i64, partition: u32, gives_up: bool) {
        self.with(|cursors| cursors.tables().reload(ViewId(view as u64), partition, gives_up));
    }

    /// A table has the id of its subscription.
    #[napi]
    pub fn open_table(&mut self, id: i64, view: i64, checkpoint: &[u8]) {
        self.with(|cursors| cursors.open_table(CursorId(id as u64), SubscriptionId(id as u64), ViewId(view as u64), checkpoint));
    }

    // The table then gets no value that was replaced, and no key that was deleted, before it opened. Call it before `sync_table`.
    #[napi]
    pub fn hide_past(&mut self, table: i64) {
        self.with(|cursors| cursors.tables().hide_past(CursorId(table as u64)));
    }

    // For a listing in key order that continues after `key`: the table may leave out the keys up to this one.
    #[napi]
    pub fn start_after(&mut self, table: i64, key: &[u8]) {
        self.with(|cursors| cursors.tables().start_after(CursorId(table as u64), key));
    }

    /// Turns a new table into a stream. It starts with the newest `first_count` records. If it later falls too far behind, it
    /// starts again with the newest `later_count`. Each such start leaves out records older than `window_ms`, and has only the
    /// first record of each key and partition in each interval of `sample_ms`. A 0 turns either rule off.
    #[napi]
    pub fn make_stream(&mut self, table: i64, first_count: u32, later_count: u32, window_ms: i64, sample_ms: u32) {
        let first = Newest { count: first_count as usize, window_ms, sample_ms: sample_ms.into() };
        self.with(|cursors| cursors.tables().make_stream(CursorId(table as u64), first, later_count as usize));
    }

    // Asks for a message that tells the client when its table has every write that was acknowledged before this call.
    #[napi]
    pub fn sync_table(&mut self, id: i64) {
        self.with(|cursors| cursors.tables().sync(CursorId(id as u64)));
    }

    #[napi]
    pub fn close_table(&mut self, id: i64) {
        self.with(|cursors| cursors.close_table(CursorId(id as u64)));
    }

    #[napi]
    pub fn backfill_ranges(&mut self, table: i64) -> Vec<BindingBackfillRange> {
        let ranges = self.with(|cursors| cursors.tables().ranges(CursorId(table as u64))).into_iter();
        let convert = |BackfillRange { partition, offsets, log_start, is_ranked }| BindingBackfillRange {
            partition,
            from: offsets.start.signed(),
            until: offsets.end.signed(),
            log_start: log_start.signed(),
            is_ranked,
        };
        ranges.map(convert).collect()
    }

    /// Returns the keys that the ranking has chosen for a table of the newest N rows, so that its backfill can read only those.
    /// While no ranking's result is in use, they are the table's own keys. Returns null if the table reads all keys, a prefix, or
    /// more than `count_max` keys. Each character of a key stands for one byte.
    #[napi]
    pub fn ranked_keys(&mut self, table: i64, count_max: u32) -> Option<Vec<String>> {
        let source = self.with(|cursors| Arc::clone(cursors.tables().source_of(CursorId(table as u64))));
        let set =
            source.filter.keys.as_ref().filter(|set| set.prefixes().is_empty() && set.keys().len() <= count_max as usize)?;
        // JavaScript gets each binary key as a Latin-1 string.
        Some(set.keys().iter().map(|key| key.iter().copied().map(char::from).collect()).collect())
    }

    #[napi]
    pub fn scan_for_table(&mut self, table: i64, from: i64, until: i64, size_max: u32) -> BindingScan {
        let id = CursorId(table as u64);
        BindingScan { scan: Some(self.with(|cursors| cursors.scan_for_table(id, at(from)..at(until), size_max as usize))) }
    }

    /// Adds the page of a finished scan to the table's next message, and returns the size of those rows in bytes. `log_start`, if
    /// given, makes the client drop its rows of the partition below that offset.
    #[napi]
    pub fn add_rows(&mut self, table: i64, partition: u32, scan: &mut BindingScan, log_start: Option<i64>) -> u32 {
        let (id, log_start) = (CursorId(table as u64), log_start.map(at));
        scan.with(|scan| self.with(|cursors| cursors.tables().add_rows(id, partition, scan.latest(), log_start))) as u32
    }

    // Reads the partition of the current backfill range again from its beginning, because a tombstone may have been missed.
    #[napi]
    pub fn restart_range(&mut self, table: i64) {
        self.with(|cursors| cursors.tables().restart_range(CursorId(table as u64)));
    }

    #[napi]
    pub fn end_table_read(&mut self, table: i64) {
        self.with(|cursors| cursors.tables().end_read(CursorId(table as u64)));
    }

    #[napi]
    pub fn scan_for_latest(&mut self, selection: BindingSelectionSpec, from: i64, until: i64, size_max: u32) -> BindingScan {
        BindingScan {
            scan: Some(self.with(|cursors| cursors.scan_for_latest(selection.into(), at(from)..at(until), size_max as usize))),
        }
    }
}

#[napi]
impl BindingScan {
    // Tells the scan that the leader's log starts at `log_start`, and has no batches below `next`.
    #[napi]
    pub fn skip_to(&mut self, log_start: i64, next: i64) {
        self.with(|scan| scan.skip_to(at(log_start), at(next)));
    }

    #[napi]
    pub fn progress(&mut self) -> BindingLatestProgress {
        self.with(|scan| BindingLatestProgress {
            next: scan.latest().next().signed(),
            scanned_size: scan.latest().scanned_size() as i64,
            replaced_below: scan.latest().replaced_below.signed(),
            is_unfinished: scan.latest().is_unfinished(),
        })
    }

    /// Lets an unfinished scan read on, to learn whether later records replace the ones in its page. A full page takes no new
    /// keys, so the result then lists its keys, and the caller need read no others. Otherwise the result is null.
    #[napi]
    pub fn resume(&mut self) -> Option<Vec<String>> {
        // JavaScript gets each binary key as a Latin-1 string.
        self.with(|scan| Some(scan.resume()?.map(|key| key.iter().copied().map(char::from).collect()).collect()))
    }

    #[napi]
    pub fn found(&mut self) -> Option<BindingLatestRecord> {
        self.with(|scan| {
            let (record, batch) = scan.latest().found()?;
            let is_tombstone = record.value.is_none() && batch.is_some();
            Some(BindingLatestRecord {
                offset: record.offset.signed(),
                timestamp: record.timestamp,
                is_tombstone,
                batch: batch.map(Into::into),
            })
        })
    }
}
