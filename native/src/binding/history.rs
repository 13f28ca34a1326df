//! Exports the scans for a page of history. `push/history.rs` describes the calls.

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
    pub scanned_size: i64,
    pub first_timestamp: i64,
    pub last_timestamp: i64,
}

#[napi(object, js_name = "HistoryMatch")]
pub struct BindingHistoryMatch {
    pub offset: i64,
    pub timestamp: i64,
    pub size: u32,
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
