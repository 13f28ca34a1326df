//! Runs the read-ahead jobs that `storage/log/read_ahead.rs` schedules. An I/O thread loads a range of a segment into the
//! page cache and verifies it there. A reader that has caught up with its read-ahead waits for the job, instead of making the
//! kernel read the same bytes into small pages.
//!
//! Read-ahead never reports errors. It stops before the bad data, and the reader then reaches that data through `file_read.rs`,
//! which reports the error.
//!
//! A *stream* is the read-ahead state of one sequential reader in one segment. A *lease* keeps a file from being closed or
//! truncated.

use super::batch_verifier::{BatchOrder, BatchVerifier};
use super::file_read::FileRead;
use super::zero_copy::ZeroCopy;
use super::{Context, ReadTaskResult};
use crate::io::{FileId, Op, ReadAheadOp};
use crate::storage::TaskResult;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::read_ahead::{ReadAhead, ReadAheadId};
use crate::storage::log::verified::{BatchStart, VerifiedRange};
use crate::storage::partitions::Partitions;
use crate::storage::segments::written_part;
use crate::storage::types::{FilePosition, Offset, RequestId};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// Maximum number of jobs in flight. Each occupies one I/O thread.
const IN_FLIGHT_MAX: usize = 2;

/// One read-ahead job. It holds a lease on its file.
struct ReadAheadJob {
    stream: ReadAheadId,
    file: FileId,
    from: BatchStart,
    until: FilePosition,
    drop_range: Range<FilePosition>,
}

/// A read to resume when a read-ahead job completes.
pub enum WaitingRead {
    Read(FileRead),
    ZeroCopyRead(FileRead),
    /// A non-blocking read. The caller gets an empty result and then tries again.
    TryRead {
        request_id: RequestId,
        offset: Offset,
    },
}

pub struct ReadAheadJobs {
    streams: ReadAhead,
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

    /// Records that a reader was served these batches from the page cache with zero-copy.
    pub fn on_cached_read(&mut self, cx: &mut Context<'_>, zero_copy: &mut ZeroCopy, key: FileKey, range: VerifiedRange) {
        if let Some(stream) = self.streams.record_read(key, range, cx.env.now.monotonic_ms) {
            self.schedule(cx, zero_copy, stream);
        }
    }

    /// Records that a reader had to read these batches from the file.
    pub fn on_file_read(&mut self, cx: &mut Context<'_>, zero_copy: &mut ZeroCopy, key: FileKey, range: VerifiedRange) {
        match self.streams.record_read(key, range, cx.env.now.monotonic_ms) {
            Some(stream)
                if self
                    .streams
                    .prefetched_range(stream)
                    .is_some_and(|prefetched| zero_copy.is_mostly_evicted(cx.env, cx.partitions, key, prefetched)) =>
            {
                self.streams.abandon(stream, cx.env.now.monotonic_ms);
            }
            Some(stream) => self.schedule(cx, zero_copy, stream),
            None => self.streams.start(key, range, cx.env.now.monotonic_ms),
        }
    }

    /// Makes a read wait for the in-flight job that starts at this offset. Returns false if there is none.
    pub fn wait_for_job(&mut self, partitions: &Partitions, partition: u32, offset: Offset, waiter: WaitingRead) -> bool {
        let generation = match waiter {
            WaitingRead::Read(read) | WaitingRead::ZeroCopyRead(read) => read.generation,
            WaitingRead::TryRead { .. } => None,
        };
        let stream = partitions.key_of(partition, offset, generation).and_then(|key| self.streams.in_flight_for(key, offset));
        self.waiters.extend(stream.map(|stream| (stream, waiter)));
        stream.is_some()
    }

    pub fn schedule(&mut self, cx: &mut Context<'_>, zero_copy: &mut ZeroCopy, stream: ReadAheadId) {
        if let Some(job) = self.next_job(cx, zero_copy, stream) {
            self.queue.push_back(job);
            self.start_jobs(cx, zero_copy);
            // Submit now, because a read that was served immediately does not trigger a tick.
            cx.env.io.flush();
        }
    }

    fn next_job(&mut self, cx: &mut Context<'_>, zero_copy: &mut ZeroCopy, stream: ReadAheadId) -> Option<ReadAheadJob> {
        let key = stream.key;
        // A partition operation may be waiting for the readers of these files to finish.
        let file_end = written_part(cx.partitions, key).filter(|_| !cx.ops.is_running(key.partition))?.end();
        let is_growing = cx.partitions.get(key.partition)?.positions().written().segment == key.base;
        loop {
            let (from, until) = self.streams.next_job(stream, file_end, is_growing)?;
            if let Some(to) = cached_verified_end(cx, zero_copy, key, from.position, until) {
                self.streams.skip(stream, to);
                continue;
            }
            let file = cx.segments.lease(key)?;
            // A *fresh* range is dropped from the page cache once the reader has passed it. A range is fresh if no stream has
            // loaded it before, unless it is so small that a write of that size would also have stayed in the page cache.
            let is_fresh = zero_copy.verified.record_read_ahead(key, until)
                && until - from.position >= cx.env.config.direct_write_size_min as u64;
            let is_followed = self.streams.is_followed(stream, cx.env.now.monotonic_ms);
            let drop_range = self.streams.start_job(stream, is_fresh && !is_followed);
            return Some(ReadAheadJob { stream, file, from, until, drop_range });
        }
    }

    pub fn start_jobs(&mut self, cx: &mut Context<'_>, zero_copy: &mut ZeroCopy) {
        while let Some(ReadAheadJob { stream, file, from, until, drop_range }) = self.next() {
            // Earlier verification of these ranges no longer holds: the pages were or will be evicted, and the device may
            // return different bytes.
            zero_copy.verified.invalidate(stream.key, from.position..until);
            zero_copy.verified.invalidate(stream.key, drop_range.clone());
            let order = BatchOrder::of(cx.partitions.live(stream.key.partition));
            let verifier = Arc::new(Mutex::new(BatchVerifier::new(from, until, order)));
            let job = ReadAheadOp {
                range: from.position.0..until.0,
                evict: drop_range.start.0..drop_range.end.0,
                verifier: verifier.clone(),
            };
            let files = cx.env.files();
            cx.env.spawn(async move {
                // Whatever was verified before an error is still valid.
                let _ = files.call(Op::ReadAhead { file, read_ahead: job }).await;
                let verified_ranges = verifier.lock().expect("the batch verifier must not panic").verified_ranges();
                TaskResult::Read(ReadTaskResult::ReadAheadDone { stream, verified_ranges })
            });
        }
    }

    /// Ends the stream's job, which verified the file up to `end`, and returns the reads that waited for it.
    pub fn finish_job(&mut self, stream: ReadAheadId, end: Option<BatchStart>) -> Vec<WaitingRead> {
        self.in_flight_count -= 1;
        self.streams.finish_job(stream, end);
        self.waiters.extract_if(.., |(awaited, _)| *awaited == stream).map(|(_, waiter)| waiter).collect()
    }

    /// Ends the streams of files that are about to be deleted or truncated.
    pub fn remove_where(&mut self, is_removed: impl Fn(FileKey) -> bool) {
        self.streams.remove_where(is_removed);
    }
}

/// How far the range is already verified and mostly cached, if that is at least half of it. Remaining holes are left to
/// `reverify.rs`.
fn cached_verified_end(
    cx: &mut Context<'_>,
    zero_copy: &mut ZeroCopy,
    key: FileKey,
    from: FilePosition,
    until: FilePosition,
) -> Option<BatchStart> {
    let to = zero_copy.verified.verified_end(key, from..until).filter(|to| to.position - from >= (until - from).div_ceil(2))?;
    (!zero_copy.is_mostly_evicted(cx.env, cx.partitions, key, from..to.position)).then_some(to)
}
