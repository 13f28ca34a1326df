//! Finds the truncation point of a log: the batch boundary at or below an offset.

use crate::io::disk::task::Files;
use crate::storage::log::partition::{producers_at, LogPosition};
use crate::storage::log::producer_state::{ProducerState, PRODUCERS_MAX};
use crate::storage::log::segment::Segment;
use crate::storage::partitions::Partitions;
use crate::storage::segments::walk::{self, SegmentFile};
use crate::storage::types::{BatchOffsets, FilePosition, Offset};
use crate::storage::ReadError;
use std::path::PathBuf;

/// The end of the log after a truncation.
#[derive(Clone, Copy, Debug, Default)]
pub struct TruncationPoint {
    pub offset: Offset,
    pub segment: Offset,
    pub position: FilePosition,
    pub max_timestamp: i64,
}
/// The parameters of a truncation.
#[derive(Clone, Copy)]
pub struct TruncationRequest {
    pub to: Offset,
    pub log_start: Offset,
    pub wall_ms: i64,
}

/// Returns the batch boundary at or below `to`, and the producer state at that point.
pub async fn find_truncation_point(
    files: &Files,
    path: impl Fn(Offset) -> PathBuf,
    segments: &[Segment],
    end: LogPosition,
    wanted: &TruncationRequest,
    start: Option<ProducerState>,
) -> Result<(TruncationPoint, ProducerState), ReadError> {
    let TruncationRequest { to, log_start, wall_ms } = *wanted;
    let mut producers = start.unwrap_or_else(|| ProducerState::new(log_start.signed(), PRODUCERS_MAX));
    let first_base = segments.first().map_or(end.offset, |segment| segment.base);
    let mut point =
        TruncationPoint { offset: to.min(end.offset), segment: first_base, position: FilePosition::START, max_timestamp: -1 };
    for (index, segment) in segments.iter().enumerate().take_while(|(_, segment)| segment.base <= to) {
        let size = if segment.base == end.segment { end.position.0 } else { segment.size };
        let next = segments.get(index + 1).map_or(end.offset, |next| next.base);
        let file = SegmentFile { base: segment.base, size, next };
        point = TruncationPoint { offset: point.offset, segment: segment.base, position: FilePosition::START, max_timestamp: -1 };
        let mut last_end = FilePosition::START;
        walk::headers(files, &path(segment.base), file, |header, position| {
            if header.next() > to {
                // The new end is this batch's start, or the requested offset if that lies in a gap before the batch. If the
                // batch contains the log start, the new end is the log start, which leaves such a gap.
                point.offset = header.base().max(log_start).min(to);
                return false;
            }
            last_end = position + u64::from(header.size);
            point.max_timestamp = point.max_timestamp.max(header.max_timestamp);
            producers.replay(header, wall_ms);
            // Stop at the target offset, because the data after it may already be gone from the file.
            header.next() < to
        })
        .await?;
        point.position = last_end;
    }
    Ok((point, producers))
}

/// Sets the in-memory log end to `log_position`. Dropped batches are removed from the hot list before any read can see
/// them (rule 5).
pub fn set_log_end(partitions: &mut Partitions, handle: u32, log_position: LogPosition) {
    let state = partitions.live(handle);
    assert!(state.unwritten.is_empty(), "a log must be drained before its end is moved");
    state.end = log_position.offset;
    state.appended = log_position;
    state.durable = log_position;
    state.written = log_position;
    // A recovery point above the new end is no longer valid. One below it stays unchanged.
    if state.synced.offset > log_position.offset || state.synced.segment > log_position.segment {
        state.synced = log_position;
        state.synced_producers = producers_at(&mut state.producers, log_position.offset);
    }
    // Replay from the checkpoint will also reach the truncation, and continues from there with the data that the files
    // hold after it.
    if state.checkpointed.offset > log_position.offset || state.checkpointed.segment > log_position.segment {
        state.checkpointed = LogPosition { sequence: state.checkpointed.sequence, ..log_position };
    }
    state.reserved = FilePosition::START;
    state.replica.on_truncated(state.log_start, state.end);
    // A follower needs no such limit, because it can only lead in a later epoch than the one in which it truncates.
    if state.replica.is_alone() {
        state.leader_epoch_min = state.leader_epoch_min.max(state.leader_epoch() + 1);
    }
    state.hot.retain(|hot| hot.next <= log_position.offset);
    state.is_file_dirty = true;
    state.is_directory_dirty = true;
    state.truncation_count += 1;
    state.truncation_sequence = log_position.sequence;
    state.assert_positions();
}
