//! Read-ahead policy for segment files. Each sequential reader gets a read-ahead stream, which loads the next bytes into the
//! page cache and verifies them, so that the reader can be served with zero-copy. The stream then drops the pages that no
//! other reader has requested (decision 0044). This module only makes decisions;
//! `storage/read/read_ahead.rs` carries them out.
//!
//! ```text
//!   position ──────────┬───────────────┬─────────┬───────────────┬────────────────┬──►
//!              dropped │ in page cache │ reader  │ verified      │ next job       │
//!                  fresh_from                                 verified
//! ```
//!
//! A *job* loads and verifies one *stride* of the file, 4 MiB by default. A range is *fresh* if this stream was the first to load
//! it. Only fresh ranges are dropped behind the reader. A *lease* keeps a file from being closed or truncated.

use super::open_files::FileKey;
use super::verified::{BatchStart, VerifiedRange};
use crate::storage::types::{FilePosition, Offset};
use std::collections::BTreeMap;
use std::ops::Range;

/// Each stream keeps about three strides in the page cache. Readers beyond this limit are served like random readers.
const STREAMS_MAX: usize = 128;
/// A stream whose reader has been idle for this long can be evicted to make space for another.
const IDLE_MS: u64 = 5000;
/// After a sign of memory pressure, no new stream starts for this long.
const MEMORY_PRESSURE_BACKOFF_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReadAheadId {
    pub key: FileKey,
    number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Waiting for the reader to get close to the end of the verified range.
    Idle,
    /// A job is running or queued. The stream holds a lease on its file.
    InFlight,
    /// The last job could not get past the batch at `verified`. The stream waits until the reader has passed it.
    Stuck,
}

struct ReadAheadStream {
    /// The position at which the reader started, and the range it read last.
    start_position: FilePosition,
    reader: Range<FilePosition>,
    verified: BatchStart,
    /// The range from here to `verified` had not been read by any other stream.
    fresh_from: Option<FilePosition>,
    state: State,
    used_ms: u64,
    /// The reader was idle for a long time before its last read.
    has_paused: bool,
}

pub struct ReadAhead {
    streams: BTreeMap<ReadAheadId, ReadAheadStream>,
    stride: u64,
    last_id: u64,
    suspended_until_ms: u64,
}

impl ReadAhead {
    /// `stride` is the size of one read-ahead job. Jobs end, and pages are dropped, at multiples of half a stride.
    #[must_use]
    pub fn new(stride: u64) -> Self {
        Self { streams: BTreeMap::new(), stride, last_id: 0, suspended_until_ms: 0 }
    }

    /// Records a read of these batches. Returns the stream that the read continues, if any.
    pub fn record_read(&mut self, key: FileKey, span: VerifiedRange, now_ms: u64) -> Option<ReadAheadId> {
        let is_near = |stream: &ReadAheadStream| (stream.reader.start..=stream.verified.position).contains(&span.from.position);
        let near = self.streams.range_mut(ids_of(key)).filter(|(_, stream)| is_near(stream));
        let (id, stream) = near.max_by_key(|(_, stream)| stream.reader.start)?;
        stream.has_paused = stream.used_ms + IDLE_MS <= now_ms;
        (stream.reader, stream.used_ms) = (span.from.position..span.to.position, now_ms);
        if span.to.position > stream.verified.position {
            stream.verified = span.to;
            if stream.state == State::Stuck {
                stream.state = State::Idle;
            }
        }
        Some(*id)
    }

    /// Starts a stream for a reader that had to read these batches from the file and may continue sequentially.
    pub fn start(&mut self, key: FileKey, span: VerifiedRange, now_ms: u64) {
        if now_ms < self.suspended_until_ms || (self.streams.len() >= STREAMS_MAX && !self.evict_idle(now_ms)) {
            return;
        }
        self.last_id += 1;
        let (start_position, reader) = (span.from.position, span.from.position..span.to.position);
        let stream = ReadAheadStream {
            start_position,
            reader,
            verified: span.to,
            fresh_from: None,
            state: State::Idle,
            used_ms: now_ms,
            has_paused: false,
        };
        self.streams.insert(ReadAheadId { key, number: self.last_id }, stream);
    }

    fn evict_idle(&mut self, now_ms: u64) -> bool {
        let idle =
            self.streams.iter().filter(|(_, stream)| stream.state != State::InFlight && stream.used_ms + IDLE_MS <= now_ms);
        let longest = idle.min_by_key(|(_, stream)| stream.used_ms).map(|(id, _)| *id);
        longest.is_some_and(|id| self.streams.remove(&id).is_some())
    }

    /// The start and the end position of the stream's next job, if one is due. `file_end` is the current end of the file, and
    /// `is_growing` is true if the file is still being appended to.
    #[must_use]
    pub fn next_job(&self, id: ReadAheadId, file_end: FilePosition, is_growing: bool) -> Option<(BatchStart, FilePosition)> {
        let stream = self.streams.get(&id)?;
        let from = stream.verified;
        let is_sequential = stream.reader.start - stream.start_position >= self.stride / 8;
        let is_near = from.position - stream.reader.end < self.stride;
        // Do not start a job for every write when the reader follows the writer closely.
        let left_min = if is_growing { self.stride / 4 } else { 1 };
        let is_due = stream.state == State::Idle && is_sequential && is_near && from.position + left_min <= file_end;
        is_due.then(|| (from, file_end.min((from.position + self.stride).align_up(self.stride / 2))))
    }

    /// The prefetched range that the reader has not read yet, if it is at least half a stride and no job is in flight.
    #[must_use]
    pub fn prefetched_range(&self, id: ReadAheadId) -> Option<Range<FilePosition>> {
        let stream = self.streams.get(&id).filter(|stream| stream.state != State::InFlight)?;
        Some(stream.reader.end..stream.verified.position)
            .filter(|prefetched_range| prefetched_range.end - prefetched_range.start >= self.stride / 2)
    }

    /// Removes a stream whose prefetched pages were evicted before they were read. Unless the reader had paused, this means
    /// there are more streams than fit in memory and everything would be read twice, so new streams are suspended.
    pub fn abandon(&mut self, id: ReadAheadId, now_ms: u64) {
        if self.streams.remove(&id).is_some_and(|stream| !stream.has_paused) {
            self.suspended_until_ms = now_ms + MEMORY_PRESSURE_BACKOFF_MS;
        }
    }

    /// Skips ahead to `to`. The range is already verified and cached for another reader, so this stream will not drop it.
    pub fn skip(&mut self, id: ReadAheadId, to: BatchStart) {
        let stream = self.stream(id);
        (stream.verified, stream.fresh_from) = (to, None);
    }

    /// Whether another active stream reads an earlier part of the same partition, and will therefore need this one's pages.
    #[must_use]
    pub fn is_followed(&self, id: ReadAheadId, now_ms: u64) -> bool {
        let place = (id.key.base, self.streams[&id].reader.start);
        self.streams.iter().any(|(other_id, other)| {
            // A stream that has reached the end of its segment stays listed, but has nothing ahead of its reader.
            let is_reading = other.state == State::InFlight || other.reader.end < other.verified.position;
            let is_behind = other_id.key.partition == id.key.partition && (other_id.key.base, other.reader.start) < place;
            is_behind && is_reading && now_ms < other.used_ms + IDLE_MS
        })
    }

    /// Marks the due job as in flight. `is_fresh` is true if no other stream has read the range or is about to. Data that is
    /// read twice is likely to be read again, so it stays cached.
    ///
    /// Returns the range to drop from the page cache: fresh data so far behind the reader that no socket still references it
    /// and nearby readers have passed it too.
    pub fn start_job(&mut self, id: ReadAheadId, is_fresh: bool) -> Range<FilePosition> {
        let block = self.stride / 2;
        let stream = self.stream(id);
        stream.state = State::InFlight;
        let from = stream.fresh_from.unwrap_or(stream.verified.position.align_down(block));
        let until = from.max(stream.reader.start.back(block).align_down(block));
        stream.fresh_from = is_fresh.then_some(until);
        from..until
    }

    /// Completes the stream's job. `verified_end` is the end of the batches that it verified, or `None` if it verified none.
    pub fn finish_job(&mut self, id: ReadAheadId, verified_end: Option<BatchStart>) {
        let stream = self.stream(id);
        stream.state = if verified_end.is_some() { State::Idle } else { State::Stuck };
        stream.verified =
            verified_end.filter(|verified_end| verified_end.position > stream.verified.position).unwrap_or(stream.verified);
    }

    /// The stream whose in-flight job starts with the batch at this offset.
    #[must_use]
    pub fn in_flight_for(&self, key: FileKey, offset: Offset) -> Option<ReadAheadId> {
        let is_in_flight = |stream: &ReadAheadStream| stream.state == State::InFlight && stream.verified.offset == offset;
        self.streams.range(ids_of(key)).find(|(_, stream)| is_in_flight(stream)).map(|(id, _)| *id)
    }

    /// Removes the streams of files that are being deleted or modified. None of them has a job in flight, since a job holds
    /// a lease.
    pub fn remove_where(&mut self, is_affected: impl Fn(FileKey) -> bool) {
        self.streams.retain(|id, _| !is_affected(id.key));
    }

    fn stream(&mut self, id: ReadAheadId) -> &mut ReadAheadStream {
        self.streams.get_mut(&id).expect("a due or in-flight read-ahead stream must exist")
    }
}

fn ids_of(key: FileKey) -> Range<ReadAheadId> {
    ReadAheadId { key, number: 0 }..ReadAheadId { key, number: u64::MAX }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: FileKey = FileKey::appended(1, Offset(0));
    const STRIDE: u64 = 400;
    const SIZE: u64 = 10_000;

    fn at(position: u64) -> BatchStart {
        BatchStart { offset: Offset(position * 10), position: FilePosition(position) }
    }

    fn span(from: u64, to: u64) -> VerifiedRange {
        VerifiedRange { from: at(from), to: at(to) }
    }

    /// One stream whose reader has read twice, up to position 190.
    fn one_stream() -> (ReadAhead, ReadAheadId) {
        let mut read_ahead = ReadAhead::new(STRIDE);
        read_ahead.start(KEY, span(0, 100), 0);
        let id = read_ahead.record_read(KEY, span(100, 190), 0).expect("the read is sequential");
        (read_ahead, id)
    }

    /// Runs all due jobs. Returns each job's end position and the range it dropped.
    fn run_due_jobs(read_ahead: &mut ReadAhead, id: ReadAheadId, is_fresh: bool) -> Vec<(u64, Range<u64>)> {
        let mut all = Vec::new();
        while let Some((_, until)) = read_ahead.next_job(id, FilePosition(SIZE), false) {
            let dropped = read_ahead.start_job(id, is_fresh);
            all.push((until.0, dropped.start.0..dropped.end.0));
            // The last batch extends past the end of the job.
            read_ahead.finish_job(id, Some(at(if until.0 == SIZE { SIZE } else { until.0 - 10 })));
        }
        all
    }

    #[test]
    fn random_reads_trigger_no_read_ahead() {
        let mut read_ahead = ReadAhead::new(STRIDE);
        read_ahead.start(KEY, span(1000, 1100), 0);
        let id = read_ahead.record_read(KEY, span(1000, 1100), 0).expect("the same range again");
        assert_eq!(read_ahead.next_job(id, FilePosition(SIZE), false), None);
        assert_eq!(read_ahead.record_read(KEY, span(1101, 1200), 0), None);
        assert_eq!(read_ahead.record_read(KEY, span(900, 1000), 0), None);
        assert_eq!(read_ahead.record_read(FileKey { base: Offset(7), ..KEY }, span(1100, 1200), 0), None);
    }

    #[test]
    fn stays_one_to_two_strides_ahead_and_drops_pages_far_behind_the_reader() {
        let (mut read_ahead, id) = one_stream();
        let (mut verified, mut dropped) = (0, STRIDE / 2);
        for reader in (190..SIZE - 100).step_by(50) {
            assert_eq!(read_ahead.record_read(KEY, span(reader, reader + 50), 0), Some(id));
            for (until, range) in run_due_jobs(&mut read_ahead, id, true) {
                assert!(until.is_multiple_of(STRIDE / 2) && range.end.is_multiple_of(STRIDE / 2));
                assert!(
                    range.start == dropped && (range.is_empty() || range.end + STRIDE / 2 <= reader),
                    "{range:?} at {reader}"
                );
                (verified, dropped) = (until, range.end);
            }
            assert!(verified == SIZE || (STRIDE..=2 * STRIDE + 10).contains(&(verified - reader - 50)), "{verified} at {reader}");
        }
        assert!(dropped >= SIZE - 4 * STRIDE, "{dropped}");
    }

    #[test]
    fn a_stream_is_followed_only_by_an_active_one_further_back_in_its_partition() {
        let (mut read_ahead, behind) = one_stream();
        let ahead = [KEY, FileKey { base: Offset(7), ..KEY }, FileKey { partition: 2, ..KEY }].map(|key| {
            read_ahead.start(key, span(5000, 5100), 0);
            read_ahead.record_read(key, span(5100, 5200), 0).expect("the read is sequential")
        });
        assert_eq!(ahead.map(|id| read_ahead.is_followed(id, 0)), [false; 3], "nothing has been read ahead yet");
        run_due_jobs(&mut read_ahead, behind, true);
        assert_eq!(ahead.map(|id| read_ahead.is_followed(id, 0)), [true, true, false]);
        assert!(!read_ahead.is_followed(behind, 0) && !read_ahead.is_followed(ahead[0], IDLE_MS));
    }

    #[test]
    fn does_not_drop_pages_that_other_readers_have_used() {
        let (mut read_ahead, id) = one_stream();
        for reader in (190..5000).step_by(50) {
            read_ahead.record_read(KEY, span(reader, reader + 50), 0);
            assert!(run_due_jobs(&mut read_ahead, id, false).iter().all(|(_, dropped)| dropped.is_empty()));
        }
        let (mut read_ahead, id) = one_stream();
        run_due_jobs(&mut read_ahead, id, true);
        read_ahead.skip(id, at(3000));
        read_ahead.record_read(KEY, span(2900, 3000), 0);
        assert_eq!(run_due_jobs(&mut read_ahead, id, true), [(3400, 3000..3000), (3800, 3000..3000)]);
    }

    #[test]
    fn only_the_first_batch_of_an_in_flight_job_can_be_awaited() {
        let (mut read_ahead, id) = one_stream();
        assert_eq!(read_ahead.in_flight_for(KEY, Offset(1900)), None);
        read_ahead.start_job(id, true);
        assert_eq!((read_ahead.in_flight_for(KEY, Offset(1900)), read_ahead.in_flight_for(KEY, Offset(1800))), (Some(id), None));
        assert_eq!(read_ahead.next_job(id, FilePosition(SIZE), false), None, "one job at a time");
        // Meanwhile, a reader that did not wait for the job has moved further.
        read_ahead.record_read(KEY, span(190, 900), 0);
        read_ahead.finish_job(id, Some(at(590)));
        assert_eq!(read_ahead.next_job(id, FilePosition(SIZE), false), Some((at(900), FilePosition(1400))));
    }

    #[test]
    fn a_stuck_stream_resumes_after_the_reader_passes_the_batch() {
        let (mut read_ahead, id) = one_stream();
        read_ahead.start_job(id, true);
        read_ahead.finish_job(id, None);
        read_ahead.record_read(KEY, span(100, 190), 0);
        assert_eq!(
            (read_ahead.next_job(id, FilePosition(SIZE), false), read_ahead.in_flight_for(KEY, Offset(1900))),
            (None, None)
        );
        read_ahead.record_read(KEY, span(190, 1000), 0);
        assert_eq!(read_ahead.next_job(id, FilePosition(SIZE), false), Some((at(1000), FilePosition(1400))));
    }

    #[test]
    fn a_short_tail_is_prefetched_only_if_the_file_is_not_growing() {
        let (read_ahead, id) = one_stream();
        assert_eq!(read_ahead.next_job(id, FilePosition(200), true), None);
        assert_eq!(read_ahead.next_job(id, FilePosition(200), false), Some((at(190), FilePosition(200))));
        assert_eq!(read_ahead.next_job(id, FilePosition(300), true), Some((at(190), FilePosition(300))));
        assert_eq!(read_ahead.next_job(id, FilePosition(190), false), None);
    }

    #[test]
    fn new_streams_are_suspended_when_prefetched_pages_are_evicted_before_a_fast_read() {
        for (now_ms, is_suspended) in [(10, true), (IDLE_MS, false)] {
            let (mut read_ahead, id) = one_stream();
            assert_eq!(read_ahead.prefetched_range(id), None);
            run_due_jobs(&mut read_ahead, id, true);
            read_ahead.record_read(KEY, span(190, 290), now_ms);
            assert_eq!(read_ahead.prefetched_range(id), Some(FilePosition(290)..FilePosition(590)));
            read_ahead.abandon(id, now_ms);
            read_ahead.start(KEY, span(290, 390), now_ms);
            assert_eq!(read_ahead.record_read(KEY, span(390, 490), now_ms).is_none(), is_suspended);
            read_ahead.start(KEY, span(2000, 2100), now_ms + MEMORY_PRESSURE_BACKOFF_MS);
            assert!(read_ahead.record_read(KEY, span(2100, 2200), now_ms + MEMORY_PRESSURE_BACKOFF_MS).is_some());
            read_ahead.remove_where(|key| key == KEY);
            assert!(read_ahead.streams.is_empty());
        }
    }

    #[test]
    fn stream_count_is_bounded_and_only_idle_streams_are_evicted() {
        let (mut read_ahead, id) = one_stream();
        read_ahead.start_job(id, true);
        let key = |base| FileKey { base, ..KEY };
        (1..1000).for_each(|base| read_ahead.start(key(Offset(base)), span(0, 100), base));
        assert_eq!(
            (read_ahead.streams.len(), read_ahead.record_read(key(Offset(999)), span(100, 200), 1000)),
            (STREAMS_MAX, None)
        );
        read_ahead.start(key(Offset(999)), span(0, 100), IDLE_MS + 1000);
        assert!(
            read_ahead.record_read(key(Offset(999)), span(100, 200), 0).is_some()
                && read_ahead.record_read(key(Offset(1)), span(100, 200), 0).is_none()
        );
        assert_eq!((read_ahead.streams.len(), read_ahead.in_flight_for(KEY, Offset(1900))), (STREAMS_MAX, Some(id)));
    }
}
