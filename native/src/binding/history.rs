//! Lets TypeScript search a partition for its last records that match a filter. ts/gateway/tables/history.ts uses this to serve a
//! topic's *history*: pages of matching records, from the newest backward. This file only converts arguments and results, and
//! `push/history.rs` does the work.
//!
//! `BindingCursors` is the thread's native state for subscriptions. A *scan* (`BindingScan`) filters the batches of one range of
//! offsets, which TypeScript reads and passes in (`cursors.rs`). The calls come in this order:
//!
//! 1. `scan_for_history` creates a scan of the offsets from `from` to just before `until`. `selection` has the filter. The scan
//!    keeps only the last matches, at most `count_max` records and `size_max` bytes.
//! 2. After running the scan, `take_progress` says that the offsets from `from` to just before `next` have been read, and gives
//!    the timestamps of the first and the last record read. `from` may be lower than requested, though not below `log_start`,
//!    because the first batch is read whole.
//! 3. `matches` lists the kept matches in offset order. Before them may come one that the limits pushed out, with `is_kept`
//!    false.
//! 4. `take_batches` removes the last `count` kept records, and returns them as Kafka record batches.

use super::cursors::{BindingCursors, BindingScan, BindingSelectionSpec, at};
use crate::push::{HistorySpec, Match};
use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;

#[napi(object, js_name = "HistorySpec")]
pub struct BindingHistorySpec {
    pub log_start: i64,
    pub from: i64,
    pub until: i64,
    pub count_max: u32,
    pub size_max: u32,
}

#[napi(object, js_name = "HistoryProgress")]
pub struct BindingHistoryProgress {
    pub from: i64,
    pub next: i64,
    /// In bytes.
    pub scanned_size: i64,
    pub first_timestamp: i64,
    pub last_timestamp: i64,
}

#[napi(object, js_name = "HistoryMatch")]
pub struct BindingHistoryMatch {
    pub offset: i64,
    pub timestamp: i64,
    pub size: u32,
    /// False for the match that `count_max` or `size_max` pushed out. `take_batches` does not return that one.
    pub is_kept: bool,
}

#[napi]
impl BindingCursors {
    #[napi]
    pub fn scan_for_history(&mut self, selection: BindingSelectionSpec, spec: BindingHistorySpec) -> BindingScan {
        let spec = HistorySpec {
            range: at(spec.from)..at(spec.until),
            log_start: at(spec.log_start),
            count_max: spec.count_max as usize,
            size_max: spec.size_max as usize,
        };
        BindingScan { scan: Some(self.with(|cursors| cursors.scan_for_history(selection.into(), spec))) }
    }
}

#[napi]
impl BindingScan {
    #[napi]
    pub fn take_progress(&mut self) -> BindingHistoryProgress {
        let (read, size) = self.with(|scan| scan.history().take_progress());
        let (first_timestamp, last_timestamp) = self.with(|scan| scan.history().timestamps());
        BindingHistoryProgress {
            from: read.start.signed(),
            next: read.end.signed(),
            scanned_size: size as i64,
            first_timestamp,
            last_timestamp,
        }
    }

    #[napi]
    pub fn matches(&mut self) -> Vec<BindingHistoryMatch> {
        let convert = |(Match { offset, timestamp, size }, is_kept)| BindingHistoryMatch {
            offset: offset.signed(),
            timestamp,
            size: size as u32,
            is_kept,
        };
        self.with(|scan| scan.history().matches().map(convert).collect())
    }

    #[napi]
    pub fn take_batches(&mut self, count: u32, leader_epoch: i32) -> Vec<Uint8Array> {
        self.with(|scan| scan.history().take_batches(count as usize, leader_epoch)).into_iter().map(Into::into).collect()
    }
}
