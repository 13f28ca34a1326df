//! The lower bound for the cost of an unsynced log: one write call per batch (or per few batches), round-robin over one file
//! per partition.
#![allow(unsafe_code)]

use crate::cpu::UsageSnapshot;
use crate::runs::Run;
use crate::system::write_vectored;
use millrace_native::io::AlignedBuffer;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

pub struct PageCacheWriter {
    files: Vec<File>,
    sizes: Vec<u64>,
    /// Batches pass through a buffer as large as the store's ring.
    memory: AlignedBuffer,
    at: usize,
    next: usize,
    batches_per_write: usize,
}

impl PageCacheWriter {
    /// # Panics
    /// If a file cannot be created.
    #[must_use]
    pub fn new(directory: &Path, partitions: usize, memory: usize, batches_per_write: usize) -> Self {
        let files = (0..partitions)
            .map(|index| File::create(directory.join(index.to_string())).expect("failed to create a file for the bare loop"));
        Self {
            files: files.collect(),
            sizes: vec![0; partitions],
            memory: AlignedBuffer::new(memory),
            at: 0,
            next: 0,
            batches_per_write,
        }
    }

    pub fn run(&mut self, batch: &[u8], size: u64, time_max: Duration) -> Run {
        let snapshot = UsageSnapshot::now();
        let start = Instant::now();
        let mut acknowledged = 0;
        while acknowledged < size && start.elapsed() < time_max {
            acknowledged += self.write(batch);
        }
        Run { acknowledged, usage: snapshot.usage_since(), checkpoints: 0 }
    }

    fn write(&mut self, batch: &[u8]) -> u64 {
        let size = self.batches_per_write * batch.len();
        if self.at + size > self.memory.size() {
            self.at = 0;
        }
        self.memory.bytes_mut()[self.at..self.at + size].chunks_mut(batch.len()).for_each(|slot| slot.copy_from_slice(batch));
        let slice = self.memory.io_slice(self.at, size);
        let vector = libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() };
        write_vectored(&self.files[self.next], &[vector], self.sizes[self.next]);
        self.sizes[self.next] += size as u64;
        self.next = (self.next + 1) % self.files.len();
        self.at += size;
        size as u64
    }
}
