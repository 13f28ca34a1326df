//! What a pass must do to a log, stated record by record with linear searches.

use super::log::{Row, StoredBatch};
use crate::compaction::AbortedRange;
use crate::protocol::records::batch::{Attributes, BatchHeader};
use crate::storage::cleaning::{CleaningPlan, CleaningResult};
use std::collections::BTreeMap;

fn is_aborted(header: &BatchHeader, aborted: &[AbortedRange]) -> bool {
    let covers = |range: &AbortedRange| (range.first..range.marker).contains(&header.base_offset);
    header.attributes.is_transactional() && aborted.iter().any(|range| range.producer_id == header.producer_id && covers(range))
}

fn committed<'a>(batches: &'a [StoredBatch], aborted: &'a [AbortedRange]) -> impl Iterator<Item = &'a Row> {
    let visible = batches.iter().filter(|batch| !batch.header.attributes.is_control() && !is_aborted(&batch.header, aborted));
    visible.flat_map(|batch| &batch.rows)
}

/// The latest value of each key, as a consumer that reads from `log_start` computes it.
#[must_use]
pub fn table_of(batches: &[StoredBatch], aborted: &[AbortedRange], log_start: i64) -> BTreeMap<Vec<u8>, Row> {
    let rows = committed(batches, aborted).filter(|row| row.offset >= log_start);
    let mut table: BTreeMap<_, _> = rows.filter_map(|row| Some((row.key.clone()?, row.clone()))).collect();
    table.retain(|_, row| row.value.is_some());
    table
}

/// Whether records remain of the transaction that `marker` ends.
fn has_records(batches: &[StoredBatch], marker: &BatchHeader, markers: &[StoredBatch]) -> bool {
    let is_own = |batch: &&StoredBatch| {
        let header = &batch.header;
        header.producer_id == marker.producer_id && header.base_offset < marker.base_offset && !batch.rows.is_empty()
    };
    let previous = markers.iter().filter(is_own).rfind(|batch| batch.header.attributes.is_control());
    let start = previous.map_or(0, |batch| batch.header.next_offset());
    batches.iter().filter(is_own).any(|batch| batch.header.attributes.is_transactional() && batch.header.base_offset >= start)
}

fn horizon_of(header: &BatchHeader) -> Option<i64> {
    header.attributes.has_delete_horizon().then_some(header.first_timestamp)
}

/// Checks one pass. With `is_complete`, it had enough disk space, so it must have removed exactly what the model removes.
pub fn check_pass(
    plan: &CleaningPlan,
    aborted: &[AbortedRange],
    (before, after): (&[StoredBatch], &[StoredBatch]),
    result: &CleaningResult,
    is_complete: bool,
) {
    let (log_start, end) = (plan.log_start.0 as i64, result.cleaned_to.0 as i64);
    assert_eq!(table_of(after, aborted, log_start), table_of(before, aborted, log_start));
    assert!((plan.first_dirty..=plan.end).contains(&result.cleaned_to));
    assert!(!is_complete || result.cleaned_to > plan.first_dirty || plan.first_dirty == plan.end, "a pass makes progress");
    assert!(after.iter().all(|new| before.iter().any(|old| old.header.base_offset == new.header.base_offset)));
    let mut removed_below = 0;
    for (index, old) in before.iter().enumerate() {
        let header = &old.header;
        let new = after.iter().find(|new| new.header.base_offset == header.base_offset);
        let is_required = index == 0
            || index == before.len() - 1
            || before[index - 1].header.leader_epoch != header.leader_epoch
            || plan.last_batches.contains(&(header.producer_id, header.base_offset));
        assert!(new.is_some() || !is_required, "the header of batch {} survives", header.base_offset);
        let rows = new.map_or(&[][..], |new| &new.rows);
        let mut expected = Vec::new();
        for row in &old.rows {
            let has_expired = horizon_of(header).is_some_and(|horizon| horizon <= plan.wall_ms)
                && row.offset < plan.first_dirty.min(plan.removable_below).0 as i64;
            let is_control = header.attributes.is_control();
            let is_later = |other: &Row| other.key == row.key && other.offset > row.offset;
            let is_obsolete = |end: i64| {
                let surveyed = log_start.max(plan.first_dirty.0 as i64)..end;
                let is_replaced = committed(before, aborted).any(|other| is_later(other) && surveyed.contains(&other.offset));
                header.next_offset() <= log_start
                    || (!is_control && (row.key.is_none() || is_aborted(header, aborted) || is_replaced))
            };
            let is_deleted = has_expired && if is_control { !has_records(before, header, before) } else { row.value.is_none() };
            assert!(
                rows.contains(row) || is_obsolete(result.surveyed_to.0 as i64) || is_deleted,
                "record {} survives",
                row.offset
            );
            if row.offset >= end || !(is_obsolete(end) || is_deleted) {
                expected.push(row.clone());
            } else if !is_obsolete(end) {
                removed_below = row.offset + 1;
            }
        }
        assert!(!is_complete || rows == expected, "batch {} has {rows:?} and not {expected:?}", header.base_offset);
        assert!(rows.is_empty() || header.base_offset >= end || !is_aborted(header, aborted), "no aborted record remains");
        let Some(new) = new else { continue };
        check_header(old, new);
        let has_deletion = match header.attributes.is_control() {
            true => !rows.is_empty() && !has_records(after, header, before),
            false => rows.iter().any(|row| row.value.is_none()),
        };
        let new_horizon =
            (has_deletion && header.next_offset() <= end).then(|| plan.wall_ms + plan.config.delete_retention_ms as i64);
        if is_complete && !rows.is_empty() {
            assert_eq!(horizon_of(&new.header), horizon_of(header).or(new_horizon), "batch {}", header.base_offset);
        }
        if new_horizon.is_some() {
            assert!(result.next_removal.is_some_and(|next| next.offset.0 as i64 <= header.last_offset()), "another pass is due");
        }
    }
    assert!(!is_complete || result.removed_below.0 as i64 == removed_below);
}

fn check_header(old: &StoredBatch, new: &StoredBatch) {
    let identity = |header: &BatchHeader| {
        let flags = header.attributes.0 & !Attributes::DELETE_HORIZON & !7;
        (header.last_offset_delta, header.leader_epoch, header.producer_id, header.producer_epoch, header.base_sequence, flags)
    };
    assert_eq!(identity(&new.header), identity(&old.header));
    assert!(new.rows.iter().all(|row| old.rows.contains(row)), "records are not altered");
    assert!(new.is_readable_by_java());
    if new.rows == old.rows && horizon_of(&new.header) == horizon_of(&old.header) {
        assert!(new.bytes == old.bytes, "an unchanged batch is copied");
    }
    let max_timestamp = new.rows.iter().map(|row| row.timestamp).max();
    assert_eq!(new.header.max_timestamp, max_timestamp.unwrap_or(old.header.max_timestamp));
    assert!(new.rows.is_empty() || new.header.attributes.compression_id() == old.header.attributes.compression_id());
}
