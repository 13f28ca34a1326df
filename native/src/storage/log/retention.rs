//! Retention decisions: which part of a log has expired, and which leading segments can be deleted. This module does no I/O.

use super::config::LogConfig;
use super::partition::LocalLog;
use super::segment::Segment;
use crate::storage::types::Offset;

/// Records can already be older than the retention time when they arrive, if they are copied from another log or carry their
/// own timestamps. The active segment therefore stays readable for this long after its last append, or for `retention.ms` if
/// that is shorter. Once a newer segment exists, only the timestamps count.
const READABLE_MIN_MS: u64 = 5 * 60 * 1000;

/// The new log start offset if any segments have expired: the base offset of the first retained segment, or the log end.
/// Size-based retention never expires the active segment.
///
/// `expiry_ms` is the current wall-clock time. It is `None` while the node does not trust its clock, and then only the size limit
/// applies. Segments without timestamps age from the arrival of their last batch.
#[must_use]
pub fn expired_start(state: &LocalLog, expiry_ms: Option<i64>, monotonic_ms: u64) -> Option<Offset> {
    expired_start_under(state.config(), state, expiry_ms, monotonic_ms)
}

/// Like `expired_start`, with the limits of `config`. A tiered partition has local and total limits, which the caller passes in,
/// because the store applies neither by itself.
#[must_use]
pub fn expired_start_under(config: &LogConfig, state: &LocalLog, expiry_ms: Option<i64>, monotonic_ms: u64) -> Option<Offset> {
    let mut remaining_size = state.segments().size();
    let mut start = None;
    for (index, segment) in state.segments().iter().enumerate() {
        let next = state.segments().get(index + 1);
        let idle_ms = next.map_or(state.segments().idle_ms(monotonic_ms), |next| next.age_ms(monotonic_ms));
        let is_old = config.retention_ms.zip(expiry_ms).is_some_and(|(age_ms, wall_ms)| {
            let is_older = is_older(segment, age_ms, wall_ms, idle_ms);
            // A follower of a compacted log can close a segment that is still empty.
            if next.is_some() { is_older || segment.size == 0 } else { is_older && idle_ms >= age_ms.min(READABLE_MIN_MS) }
        });
        let is_surplus = next.is_some() && config.retention_size.is_some_and(|size| remaining_size - segment.size >= size);
        if !is_old && !is_surplus {
            break;
        }
        remaining_size -= segment.size;
        start = Some(next.map_or(state.end(), |next| next.base));
    }
    start
}

/// `idle_ms` is the time since the segment's last append.
fn is_older(segment: &Segment, age_ms: u64, wall_ms: i64, idle_ms: u64) -> bool {
    if segment.max_timestamp >= 0 {
        return wall_ms.saturating_sub(segment.max_timestamp) > i64::try_from(age_ms).unwrap_or(i64::MAX);
    }
    segment.size > 0 && idle_ms > age_ms
}

/// Number of leading segments that can be deleted because they lie entirely below both the log start and the replay start
/// (durability.md rule 7). This includes the active segment if it has nothing in flight; the next batch then rolls a new
/// one.
#[must_use]
pub fn deletable_count(state: &LocalLog) -> usize {
    let bound = state.log_start().min(state.recovery().checkpointed().offset);
    let is_active_deletable = state.end() <= bound && state.segments().last().is_some_and(|active| active.size > 0);
    if is_active_deletable && state.is_idle() && !state.is_writing_index() {
        return state.segments().len();
    }
    state.segments().windows(2).take_while(|pair| pair[1].base <= bound).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::log::partition::{LogPosition, RecoveredLog};

    const END: u64 = 40;

    fn log(retention_ms: Option<u64>, retention_size: Option<u64>) -> LocalLog {
        changed_log(retention_ms, retention_size, |segment| segment)
    }

    fn changed_log(retention_ms: Option<u64>, retention_size: Option<u64>, change: fn(Segment) -> Segment) -> LocalLog {
        let config = LogConfig { retention_ms, retention_size, ..LogConfig::default() };
        // The segments were created at 50 ms, and the last append was at 100 ms.
        let list = [(0, 100, 1000), (10, 100, 3000), (20, 100, 2000), (30, 100, 9000)]
            .map(|(base, size, max_timestamp)| Segment { size, max_timestamp, created_ms: -50, ..Segment::new(Offset(base), 0) });
        let end = LogPosition { offset: Offset(END), ..LogPosition::default() };
        let mut state =
            LocalLog::recovered(config, RecoveredLog { end, segments: list.map(change).into(), ..Default::default() });
        state.start_clock(100);
        state
    }

    #[test]
    fn time_retention_expires_leading_segments_until_one_is_too_recent() {
        let start_at = |wall_ms| expired_start(&log(Some(500), None), Some(wall_ms), 600);
        assert_eq!(start_at(1500), None, "not older than the retention time");
        assert_eq!(start_at(1501), Some(Offset(10)));
        assert_eq!(start_at(3000), Some(Offset(10)), "the next segment is too recent");
        assert_eq!(start_at(9500), Some(Offset(30)));
        assert_eq!(start_at(9501), Some(Offset(END)), "the active segment expires too");
    }

    #[test]
    fn records_that_arrive_already_expired_stay_readable_for_a_grace_period() {
        let start_at = |age_ms, monotonic_ms| expired_start(&log(Some(age_ms), None), Some(i64::MAX), monotonic_ms);
        assert_eq!((start_at(500, 599), start_at(500, 600)), (Some(Offset(30)), Some(Offset(END))));
        let day_ms = 24 * 60 * 60 * 1000;
        assert_eq!((start_at(day_ms, 300_099), start_at(day_ms, 300_100)), (Some(Offset(30)), Some(Offset(END))));
    }

    #[test]
    fn an_empty_closed_segment_does_not_stop_time_retention() {
        let empty_second = |segment: Segment| if segment.base == Offset(10) { Segment::new(segment.base, 0) } else { segment };
        let state = changed_log(Some(500), None, empty_second);
        assert_eq!(expired_start(&state, Some(3000), 600), Some(Offset(30)));
    }

    #[test]
    fn size_retention_keeps_at_least_the_configured_size_and_needs_no_confirmed_clock() {
        let start_with = |size| expired_start(&log(Some(1), Some(size)), None, 1000);
        assert_eq!(start_with(400), None);
        assert_eq!(start_with(301), None);
        assert_eq!(start_with(300), Some(Offset(10)));
        assert_eq!(start_with(0), Some(Offset(30)), "the active segment is kept");
    }

    #[test]
    fn segments_without_timestamps_expire_by_the_monotonic_clock() {
        let state = changed_log(Some(500), None, |segment| Segment { max_timestamp: -1, ..segment });
        assert_eq!(expired_start(&state, Some(i64::MAX), 550), None);
        assert_eq!(expired_start(&state, Some(0), 551), Some(Offset(30)), "the active segment's last batch is more recent");
        assert_eq!(expired_start(&state, Some(0), 601), Some(Offset(END)));
    }

    #[test]
    fn segment_age_includes_time_from_the_previous_run() {
        let segment = Segment { created_ms: -700, ..Segment::new(Offset(0), 0) };
        assert_eq!((segment.age_ms(0), segment.age_ms(300)), (700, 1000));
        assert_eq!(Segment::new(Offset(0), 500).age_ms(400), 0);
    }
}
