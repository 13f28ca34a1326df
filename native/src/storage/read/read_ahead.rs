//! Runs the read-ahead jobs that `storage/log/read_ahead.rs` schedules. An I/O thread loads a range of a segment into the page cache and
//! verifies it there. A reader that has caught up with its read-ahead waits for the job, instead of making the kernel read
//! the same bytes into small pages.
//!
//! Read-ahead never reports errors. It stops before the bad data, and the reader then reaches that data through `mod.rs`,
//! which reports the error.

use super::batch_verifier::BatchVerifier;
use super::FileRead;
use crate::io::{FileId, Op, ReadAheadOp};
use crate::storage::log::open_files::FileKey;
use crate::storage::log::read_ahead::{ReadAhead, ReadAheadId};
use crate::storage::log::verified::{BatchStart, VerifiedRange};
use crate::storage::{Event, ReadBytes, Store, TaskResult};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// Maximum number of jobs in flight. Each occupies one I/O thread.
const IN_FLIGHT_MAX: usize = 2;

/// One read-ahead job. It holds a lease on its file.
pub struct ReadAheadJob {
    stream: ReadAheadId,
    file: FileId,
    from: BatchStart,
    until: u64,
    drop_range: Range<u64>,
}

/// A read to resume when a read-ahead job completes.
pub enum WaitingRead {
    Read(FileRead),
    ZeroCopyRead(FileRead),
    /// A non-blocking read. The caller gets an empty result and then tries again.
    TryRead {
        request_id: u64,
        offset: u64,
    },
}

pub struct ReadAheadJobs {
    pub streams: ReadAhead,
    /// Queued jobs, at most one per stream.
    queue: VecDeque<ReadAheadJob>,
    in_flight_count: usize,
    /// Reads waiting for a job. The list needs no limit of its own, because the number of requests is bounded.
    waiters: Vec<(ReadAheadId, WaitingRead)>,
}

impl ReadAheadJobs {
    pub fn new(stride: u64) -> Self {
        Self { streams: ReadAhead::new(stride), queue: VecDeque::new(), in_flight_count: 0, waiters: Vec::new() }
    }

    /// Takes the next job if one may start. Jobs run in FIFO order, because each holds a lease that a truncation may be
    /// waiting for.
    fn next(&mut self) -> Option<ReadAheadJob> {
        if self.in_flight_count == IN_FLIGHT_MAX {
            return None;
        }
        let job = self.queue.pop_front()?;
        self.in_flight_count += 1;
        Some(job)
    }
}

impl Store {
    /// Records that a reader was served these batches from the page cache with zero-copy.
    pub(in crate::storage) fn on_cached_read(&mut self, key: FileKey, range: VerifiedRange) {
        if let Some(stream) = self.read_ahead.streams.record_read(key, range, self.now.monotonic_ms) {
            self.schedule_read_ahead(stream);
        }
    }

    /// Records that a reader had to read these batches from the file.
    pub(in crate::storage) fn on_file_read(&mut self, key: FileKey, range: VerifiedRange) {
        match self.read_ahead.streams.record_read(key, range, self.now.monotonic_ms) {
            Some(stream)
                if self
                    .read_ahead
                    .streams
                    .prefetched_range(stream)
                    .is_some_and(|prefetched| self.is_mostly_evicted(key, prefetched)) =>
            {
                self.read_ahead.streams.abandon(stream, self.now.monotonic_ms);
            }
            Some(stream) => self.schedule_read_ahead(stream),
            None => self.read_ahead.streams.start(key, range, self.now.monotonic_ms),
        }
    }

    /// Call this after `look` found that I/O is needed. Returns true if a read-ahead job is already loading the data. An
    /// empty `Event::Read` then signals when to try again.
    pub fn await_read_ahead(&mut self, partition: u32, request_id: u64, offset: u64) -> bool {
        self.wait_for_read_ahead_job(partition, offset, WaitingRead::TryRead { request_id, offset })
    }

    /// Makes a read wait for the in-flight job that starts at this offset. Returns false if there is none.
    pub(in crate::storage) fn wait_for_read_ahead_job(&mut self, partition: u32, offset: u64, waiter: WaitingRead) -> bool {
        let stream = self.key_of(partition, offset).and_then(|key| self.read_ahead.streams.in_flight_for(key, offset));
        self.read_ahead.waiters.extend(stream.map(|stream| (stream, waiter)));
        stream.is_some()
    }

    fn schedule_read_ahead(&mut self, stream: ReadAheadId) {
        if let Some(job) = self.next_read_ahead_job(stream) {
            self.read_ahead.queue.push_back(job);
            self.start_read_ahead_jobs();
            // Submit now, because a read that was served immediately does not trigger a tick.
            self.io.flush();
        }
    }

    fn next_read_ahead_job(&mut self, stream: ReadAheadId) -> Option<ReadAheadJob> {
        let key = stream.key;
        // A partition operation may be waiting for the readers of these files to finish.
        let size = self.written_part(key).filter(|_| !self.partition_ops.contains_key(&key.partition))?.size;
        let is_growing = self.partition(key.partition)?.written.segment == key.base;
        loop {
            let (from, until) = self.read_ahead.streams.next_job(stream, size, is_growing)?;
            if let Some(to) = self.cached_verified_end(key, from.position, until) {
                self.read_ahead.streams.skip(stream, to);
                continue;
            }
            let file = self.open_files.lease(key)?;
            // If written data is kept in the page cache, prefetched data is kept too.
            let is_fresh = self.verified.record_read_ahead(key, until) && !self.io.caches_bulk_write(until - from.position);
            let drop_range = self.read_ahead.streams.start_job(stream, is_fresh);
            return Some(ReadAheadJob { stream, file, from, until, drop_range });
        }
    }

    /// How far the range is already verified and mostly cached, if that is at least half of it. Remaining holes are left to
    /// `reverify.rs`.
    fn cached_verified_end(&mut self, key: FileKey, from: u64, until: u64) -> Option<BatchStart> {
        let to = self.verified.verified_end(key, from..until).filter(|to| to.position - from >= (until - from).div_ceil(2))?;
        (!self.is_mostly_evicted(key, from..to.position)).then_some(to)
    }

    fn start_read_ahead_jobs(&mut self) {
        while let Some(ReadAheadJob { stream, file, from, until, drop_range }) = self.read_ahead.next() {
            // Earlier verification of these ranges no longer holds: the pages were or will be evicted, and the device may
            // return different bytes.
            self.verified.invalidate(stream.key, from.position..until);
            self.verified.invalidate(stream.key, drop_range.clone());
            let epochs = self.live(stream.key.partition).epochs.clone();
            let verifier = Arc::new(Mutex::new(BatchVerifier::new(from, until, epochs)));
            let job = ReadAheadOp { range: from.position..until, evict: drop_range, verifier: verifier.clone() };
            let files = self.files.clone();
            self.tasks.spawn(self.io.as_mut(), async move {
                // Whatever was verified before an error is still valid.
                let _ = files.call(Op::ReadAhead { file, read_ahead: job }).await;
                let verified_ranges = verifier.lock().expect("the batch verifier must not panic").verified_ranges();
                TaskResult::ReadAheadDone { stream, verified_ranges }
            });
        }
    }

    pub(in crate::storage) fn on_read_ahead_done(&mut self, stream: ReadAheadId, verified_ranges: &[VerifiedRange]) {
        let key = stream.key;
        self.open_files.release(key);
        self.read_ahead.in_flight_count -= 1;
        for range in verified_ranges {
            self.verified.mark_verified(key, range.from, range.to);
            self.counters.read_ahead_bytes += range.size() as u64;
        }
        self.read_ahead.streams.finish_job(stream, verified_ranges.last().map(|range| range.to));
        let waiters: Vec<_> = self.read_ahead.waiters.extract_if(.., |(awaited, _)| *awaited == stream).collect();
        for (_, waiter) in waiters {
            match waiter {
                WaitingRead::Read(read) => self.read_file(read),
                WaitingRead::ZeroCopyRead(read) => self.lease_or_read(read),
                WaitingRead::TryRead { request_id, offset } => {
                    self.events.push(Event::Read {
                        partition: key.partition,
                        request_id,
                        result: Ok(ReadBytes::none(offset, 0)),
                    });
                }
            }
        }
        self.schedule_read_ahead(stream);
        self.start_read_ahead_jobs();
    }
}
