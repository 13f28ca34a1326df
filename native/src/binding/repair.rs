//! Exports the steps that find and repair damaged segments (storage/repair). The *scrub* reads all segments in the background,
//! and *repair* restores damaged batches from another replica. ts/broker/repair decides when to take each step:
//!
//! 1. `check_segment` verifies part of a segment, and reports the first damaged batch.
//! 2. `copy_batches`, on another replica, reads the batches from that offset on.
//! 3. `patch_segment` writes them over the damage.
//!
//! Each call only starts its step, on the thread that owns the partition. `take_repair_notices` later returns the outcomes by
//! request id, together with the *suspects*: segments in which a read or recovery has met damage.

use super::event_abi::exact;
use super::guarded;
use super::store::BindingStore;
use crate::storage::repair::{RepairOutcome, ScrubCursor};
use crate::storage::types::{FilePosition, Generation, Offset, RequestId};
use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;

/// A batch boundary in a segment file. `segment` is the file's base offset, `position` a byte in it, and `offset` that of the
/// batch there. `generation` and `truncationCount` show whether the log has been compacted or truncated since. With position 0,
/// the cursor stands for the start of the segment that contains `offset`.
#[napi(object, js_name = "ScrubCursor")]
pub struct BindingScrubCursor {
    pub segment: f64,
    pub generation: f64,
    pub truncation_count: u32,
    pub position: f64,
    pub offset: f64,
}

#[napi(string_enum = "kebab-case")]
pub enum RepairStatus {
    Done,
    /// The replica was set aside at startup.
    Quarantined,
    /// The step cannot run now, and may be tried again.
    Unavailable,
}

#[napi(object, js_name = "SegmentDamage")]
pub struct BindingSegmentDamage {
    pub at: BindingScrubCursor,
    pub path: String,
}

#[napi(object, js_name = "RepairOutcome")]
pub struct BindingRepairOutcome {
    pub request_id: f64,
    pub status: RepairStatus,
    /// Bytes that a check read, or that a patch wrote.
    pub size: f64,
    /// For a check: the first damaged batch, if there is one.
    pub damage: Option<BindingSegmentDamage>,
    /// For a check: where the next one continues. Absent at the end of the log.
    pub next: Option<BindingScrubCursor>,
    /// For a check: the offset up to which the log is in segment files.
    pub log_end: f64,
    /// For a copy: the batches that were read.
    pub batches: Option<Uint8Array>,
}

#[napi(object, js_name = "SuspectSegment")]
pub struct BindingSuspectSegment {
    pub handle: u32,
    /// An offset in the segment.
    pub offset: f64,
}

#[napi(object, js_name = "RepairNotices")]
pub struct BindingRepairNotices {
    pub outcomes: Vec<BindingRepairOutcome>,
    pub suspects: Vec<BindingSuspectSegment>,
}

impl From<BindingScrubCursor> for ScrubCursor {
    fn from(cursor: BindingScrubCursor) -> Self {
        Self {
            segment: Offset(cursor.segment as u64),
            generation: Generation(cursor.generation as u64),
            truncation_count: cursor.truncation_count,
            position: FilePosition(cursor.position as u64),
            offset: Offset(cursor.offset as u64),
        }
    }
}

impl From<ScrubCursor> for BindingScrubCursor {
    fn from(cursor: ScrubCursor) -> Self {
        Self {
            segment: exact(cursor.segment.0),
            generation: exact(cursor.generation.0),
            truncation_count: cursor.truncation_count,
            position: exact(cursor.position.0),
            offset: exact(cursor.offset.0),
        }
    }
}

fn describe((request_id, outcome): (RequestId, RepairOutcome)) -> BindingRepairOutcome {
    let (request_id, status) = (exact(request_id.0), RepairStatus::Done);
    let done = BindingRepairOutcome { request_id, status, size: 0.0, damage: None, next: None, log_end: 0.0, batches: None };
    match outcome {
        RepairOutcome::Checked(checked) => BindingRepairOutcome {
            size: exact(checked.size),
            damage: checked.damage.map(|(at, path)| BindingSegmentDamage { at: at.into(), path: path.display().to_string() }),
            next: checked.next.map(Into::into),
            log_end: exact(checked.log_end.0),
            ..done
        },
        RepairOutcome::Copied(batches) => BindingRepairOutcome { batches: Some(Uint8Array::new(batches)), ..done },
        RepairOutcome::Patched(size) => BindingRepairOutcome { size: exact(size), ..done },
        RepairOutcome::Quarantined => BindingRepairOutcome { status: RepairStatus::Quarantined, ..done },
        RepairOutcome::Unavailable => BindingRepairOutcome { status: RepairStatus::Unavailable, ..done },
    }
}

#[napi]
impl BindingStore {
    /// Starts to verify about `size_max` bytes of a segment. Returns false if the store is closed.
    #[napi]
    pub fn check_segment(&mut self, partition: u32, request_id: f64, from: BindingScrubCursor, size_max: u32) -> bool {
        let request_id = RequestId(request_id as u64);
        guarded(|| {
            self.enter_now().map(|mut store| store.check_segment(partition, request_id, from.into(), size_max as usize)).is_some()
        })
    }

    /// Starts to read batches for another replica. Returns false if the store is closed.
    #[napi]
    pub fn copy_batches(&mut self, partition: u32, request_id: f64, offset: f64, size_max: u32) -> bool {
        let (request_id, offset) = (RequestId(request_id as u64), Offset(offset as u64));
        guarded(|| {
            self.enter_now().map(|mut store| store.copy_batches(partition, request_id, offset, size_max as usize)).is_some()
        })
    }

    /// Starts to overwrite damage with another replica's batches. Returns false if the store is closed.
    #[napi]
    pub fn patch_segment(&mut self, partition: u32, request_id: f64, at: BindingScrubCursor, batches: Uint8Array) -> bool {
        let request_id = RequestId(request_id as u64);
        guarded(|| {
            self.enter_now().map(|mut store| store.patch_segment(partition, request_id, at.into(), batches.to_vec())).is_some()
        })
    }

    /// Marks the partition as a damaged replica that is about to be deleted and copied again from its leader. Such a deletion
    /// first saves the segment files if they may hold the only copy of acknowledged records.
    #[napi]
    pub fn set_being_replaced(&mut self, partition: u32, is_being_replaced: bool) {
        self.change(|store| store.set_being_replaced(partition, is_being_replaced));
    }

    #[napi]
    pub fn take_repair_notices(&mut self) -> BindingRepairNotices {
        guarded(|| {
            let notices = self.enter().map(|mut store| store.take_repair_notices()).unwrap_or_default();
            let suspect = |(handle, offset): (u32, Offset)| BindingSuspectSegment { handle, offset: exact(offset.0) };
            BindingRepairNotices {
                outcomes: notices.outcomes.into_iter().map(describe).collect(),
                suspects: notices.suspects.into_iter().map(suspect).collect(),
            }
        })
    }
}
