//! The I/O of a journaled log without the log's logic. It makes the same journal writes to one file (vectored, `O_DIRECT`,
//! with a linked fdatasync), the same buffered writes to one file per partition, and the same checkpoints (sync every dirty
//! file, then write a small record), with the same number of each in flight. It uses one thread and does no validation,
//! indexing or responses.
//!
//! ```text
//!   feed ──► written to the journal ──► freed by a checkpoint
//!       └──► written to its partition's file ──► synced
//! ```
#![allow(unsafe_code)]

use super::ring::Ring;
use crate::cpu::UsageSnapshot;
use crate::runs::{AckLatencies, Run};
use crate::system::{open_direct, raw, write_vectored};
use millrace_native::io::{AlignedBuffer, BLOCK_SIZE};
use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::path::Path;
use std::time::{Duration, Instant};

/// Workload parameters shared by the store and the bare loop.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub partitions: usize,
    pub batch_size: usize,
    /// Maximum bytes submitted but not yet acknowledged.
    pub window: usize,
    pub memory: usize,
    pub journal_size: u64,
    pub depth: usize,
    pub journal_write_size_max: usize,
    /// Unwritten bytes per partition that trigger a write to its file, and the limit for all partitions together.
    pub write_size: usize,
    pub unwritten_size_max: usize,
    pub syncs_max: usize,
}

/// What the store wrote in addition to the batches, taken from its own counters.
#[derive(Clone, Copy, Debug, Default)]
pub struct Overhead {
    /// Journal bytes per batch byte.
    pub journal: f64,
    pub record_size: usize,
}

struct JournalWrite {
    token: u64,
    count: usize,
    position: u64,
    size: u64,
    iovecs: Box<[libc::iovec]>,
    is_complete: bool,
}

enum Checkpoint {
    Idle,
    /// Holds the files that still need a sync. The checkpoint will free the journal space of the batches below `boundary`.
    Syncing {
        files: Vec<usize>,
        in_flight: usize,
        boundary: u64,
    },
    Recording {
        boundary: u64,
    },
}

const SYNC: u64 = 1 << 62;
const RECORD: u64 = 1 << 61;

pub struct BareJournaledLog {
    shape: Shape,
    overhead: Overhead,
    ring: Ring,
    memory: AlignedBuffer,
    headers: AlignedBuffer,
    slots: u64,
    journal: File,
    records: [File; 2],
    files: Vec<File>,
    sizes: Vec<u64>,
    /// For each partition, the batches that were fed but not yet written to its file.
    pending: Vec<VecDeque<u64>>,
    is_dirty: Vec<bool>,
    /// Batches are numbered consecutively. Batch n belongs to partition n modulo the partition count.
    fed: u64,
    journaled: u64,
    acknowledged: u64,
    written: u64,
    offered_at: VecDeque<Instant>,
    journal_writes: VecDeque<JournalWrite>,
    next_token: u64,
    /// The position of the next journal write, and the writes not yet freed as (end batch number, size).
    head: u64,
    live: VecDeque<(u64, u64)>,
    live_size: u64,
    checkpoint: Checkpoint,
    checkpoints: u64,
    pub latencies: AckLatencies,
}

impl BareJournaledLog {
    /// # Panics
    /// If a file cannot be created.
    #[must_use]
    pub fn new(directory: &Path, shape: Shape, overhead: Overhead) -> Self {
        let open = |path: &Path| {
            OpenOptions::new()
                .create(true)
                .truncate(false)
                .write(true)
                .open(path)
                .expect("failed to create a file for the bare loop")
        };
        let files = (0..shape.partitions)
            .map(|index| {
                // One directory per partition, as in the store.
                let partition = directory.join(format!("{index}"));
                std::fs::create_dir(&partition).expect("a partition's directory");
                open(&partition.join("0.log"))
            })
            .collect();
        let journal = open_direct(&directory.join("journal"));
        let headers = AlignedBuffer::new(1 << 20);
        prewrite(&journal, shape.journal_size, &headers);
        let slots = (shape.memory / shape.batch_size) as u64;
        Self {
            overhead,
            ring: Ring::new(),
            memory: AlignedBuffer::new(shape.memory),
            headers,
            slots,
            journal,
            records: ["record-a", "record-b"].map(|name| open(&directory.join(name))),
            files,
            sizes: vec![0; shape.partitions],
            pending: vec![VecDeque::new(); shape.partitions],
            is_dirty: vec![false; shape.partitions],
            fed: 0,
            journaled: 0,
            acknowledged: 0,
            written: 0,
            offered_at: VecDeque::new(),
            journal_writes: VecDeque::new(),
            next_token: 0,
            head: 0,
            live: VecDeque::new(),
            live_size: 0,
            checkpoint: Checkpoint::Idle,
            checkpoints: 0,
            latencies: AckLatencies::default(),
            shape,
        }
    }

    #[must_use]
    pub fn journal_size(&self) -> u64 {
        self.shape.journal_size
    }

    /// Runs until `size` bytes are acknowledged or the time limit is reached, then waits for all I/O to finish.
    pub fn run(&mut self, batch: &[u8], size: u64, time_max: Duration) -> Run {
        let snapshot = UsageSnapshot::now();
        let (before, checkpoints) = (self.acknowledged, self.checkpoints);
        let wanted = before + size / self.shape.batch_size as u64;
        let start = Instant::now();
        while self.acknowledged < wanted && start.elapsed() < time_max {
            self.feed(batch);
            let has_progress = self.write_journal();
            self.advance_checkpoint();
            self.enter(!has_progress);
        }
        self.drain();
        let acknowledged = (self.acknowledged - before) * self.shape.batch_size as u64;
        Run { acknowledged, usage: snapshot.usage_since(), checkpoints: self.checkpoints - checkpoints }
    }

    fn drain(&mut self) {
        self.write_segments(true);
        while self.journaled < self.fed || self.ring.in_flight() > 0 || !matches!(self.checkpoint, Checkpoint::Idle) {
            self.write_journal();
            self.advance_checkpoint();
            self.enter(true);
        }
    }

    fn enter(&mut self, waits: bool) {
        for token in self.ring.enter(waits) {
            self.complete(token);
        }
    }

    fn feed(&mut self, batch: &[u8]) {
        let size = batch.len();
        while (self.fed - self.acknowledged + 1) * size as u64 <= self.shape.window as u64 {
            let oldest = self.acknowledged.min(self.written);
            if self.fed - oldest >= self.slots {
                return self.write_segments(true);
            }
            let at = (self.fed % self.slots) as usize * size;
            self.memory.bytes_mut()[at..at + size].copy_from_slice(batch);
            self.pending[(self.fed % self.shape.partitions as u64) as usize].push_back(self.fed);
            self.offered_at.push_back(Instant::now());
            self.fed += 1;
        }
        self.write_segments(false);
    }

    /// Writes the pending batches of all partitions, once the writes would be as large as the store's (or at once, if `all`
    /// is set).
    fn write_segments(&mut self, all: bool) {
        let unwritten = (self.fed - self.written) as usize * self.shape.batch_size;
        let threshold = (self.shape.write_size * self.shape.partitions).min(self.shape.unwritten_size_max);
        if !all && unwritten < threshold {
            return;
        }
        for partition in 0..self.shape.partitions {
            if !self.pending[partition].is_empty() {
                self.write_partition(partition);
            }
        }
        self.written = self.fed;
    }

    fn write_partition(&mut self, partition: usize) {
        let numbers = std::mem::take(&mut self.pending[partition]);
        let iovecs: Vec<libc::iovec> = numbers.iter().map(|number| self.slice(*number, 1)).collect();
        for group in iovecs.chunks(1024) {
            write_vectored(&self.files[partition], group, self.sizes[partition]);
            self.sizes[partition] += (group.len() * self.shape.batch_size) as u64;
        }
        self.is_dirty[partition] = true;
    }

    fn slice(&self, number: u64, count: usize) -> libc::iovec {
        let at = (number % self.slots) as usize * self.shape.batch_size;
        let slice = self.memory.io_slice(at, count * self.shape.batch_size);
        libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() }
    }

    /// Submits journal writes. Returns true if at least one was submitted.
    fn write_journal(&mut self) -> bool {
        let mut has_progress = false;
        while self.journal_writes.len() < self.shape.depth && self.journaled < self.fed {
            let round = self.shape.partitions.min(self.shape.journal_write_size_max / self.shape.batch_size).max(1) as u64;
            // Write one whole round at a time, as the store's group commit collects one round of the producer.
            let waits_for_more = self.fed - self.journaled < round && !self.journal_writes.is_empty();
            let count = (self.fed - self.journaled).min(round);
            let Some((position, size)) = self.journal_space_for(count).filter(|_| !waits_for_more) else { break };
            self.submit(position, size, count);
            has_progress = true;
        }
        has_progress
    }

    fn journal_space_for(&self, count: u64) -> Option<(u64, u64)> {
        let payload = count as f64 * self.shape.batch_size as f64;
        let size = ((payload * self.overhead.journal.max(1.0)) as u64).next_multiple_of(BLOCK_SIZE as u64);
        let position = if self.head + size > self.shape.journal_size { 0 } else { self.head };
        // Wrapping around wastes less than one write's size at the end of the journal.
        (self.live_size + 2 * size <= self.shape.journal_size).then_some((position, size))
    }

    fn submit(&mut self, position: u64, size: u64, count: u64) {
        let mut iovecs = Vec::new();
        let payload = count as usize * self.shape.batch_size;
        let header = self.headers.io_slice(0, size as usize - payload);
        if header.size() > 0 {
            iovecs.push(libc::iovec { iov_base: header.pointer().cast(), iov_len: header.size() });
        }
        let to_end = (self.slots - self.journaled % self.slots).min(count);
        iovecs.push(self.slice(self.journaled, to_end as usize));
        if count > to_end {
            iovecs.push(self.slice(self.journaled + to_end, (count - to_end) as usize));
        }
        let iovecs = iovecs.into_boxed_slice();
        self.ring.write_synced(raw(&self.journal), &iovecs, position, self.next_token);
        self.journal_writes.push_back(JournalWrite {
            token: self.next_token,
            count: count as usize,
            position,
            size,
            iovecs,
            is_complete: false,
        });
        self.next_token += 1;
        self.journaled += count;
        self.head = position + size;
        self.live.push_back((self.journaled, size));
        self.live_size += size;
    }

    fn complete(&mut self, token: u64) {
        match (&mut self.checkpoint, token) {
            (Checkpoint::Syncing { in_flight, .. }, SYNC) => *in_flight -= 1,
            (Checkpoint::Recording { boundary }, RECORD) => {
                let boundary = *boundary;
                self.checkpoint_done(boundary);
            }
            _ => self.complete_journal_write(token),
        }
    }

    fn complete_journal_write(&mut self, token: u64) {
        let write = self
            .journal_writes
            .iter_mut()
            .find(|write| write.token == token)
            .expect("the token belongs to no journal write in flight");
        write.is_complete = true;
        while self.journal_writes.front().is_some_and(|write| write.is_complete) {
            let write = self.journal_writes.pop_front().expect("the front was just checked");
            debug_assert!(write.position + write.size <= self.shape.journal_size && !write.iovecs.is_empty());
            let is_checkpointing = !matches!(self.checkpoint, Checkpoint::Idle);
            for _ in 0..write.count {
                let latency = self.offered_at.pop_front().expect("fed").elapsed();
                self.latencies.record(latency, is_checkpointing);
            }
            self.acknowledged += write.count as u64;
        }
    }

    fn advance_checkpoint(&mut self) {
        if matches!(self.checkpoint, Checkpoint::Idle) && self.live_size > self.shape.journal_size / 2 {
            let boundary = self.acknowledged;
            self.write_segments(true);
            let files = (0..self.shape.partitions).filter(|partition| std::mem::take(&mut self.is_dirty[*partition])).collect();
            self.checkpoint = Checkpoint::Syncing { files, in_flight: 0, boundary };
        }
        let Checkpoint::Syncing { files, in_flight, boundary } = &mut self.checkpoint else { return };
        while *in_flight < self.shape.syncs_max {
            let Some(file) = files.pop() else { break };
            self.ring.sync(raw(&self.files[file]), SYNC);
            *in_flight += 1;
        }
        if *in_flight > 0 {
            return;
        }
        let boundary = *boundary;
        let record = &self.records[(self.checkpoints % 2) as usize];
        let slice = self.headers.io_slice(0, self.overhead.record_size.clamp(1, self.headers.size()));
        write_vectored(record, &[libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() }], 0);
        self.ring.sync(raw(record), RECORD);
        self.checkpoint = Checkpoint::Recording { boundary };
    }

    fn checkpoint_done(&mut self, boundary: u64) {
        while self.live.front().is_some_and(|(end, _)| *end <= boundary) {
            let (_, size) = self.live.pop_front().expect("the front was just checked");
            self.live_size -= size;
        }
        self.checkpoints += 1;
        self.checkpoint = Checkpoint::Idle;
    }
}

/// Fills the journal with zeroes, because the first write to a block is more expensive.
fn prewrite(journal: &File, size: u64, zeros: &AlignedBuffer) {
    let slice = zeros.io_slice(0, zeros.size());
    let mut position = 0;
    while position < size {
        write_vectored(journal, &[libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() }], position);
        position += slice.size() as u64;
    }
    journal.sync_all().expect("failed to sync the pre-written journal");
}
