//! A bare open-loop writer for small batches. Everything that is due goes out in one synced write, with a few writes in flight.
#![allow(unsafe_code)]

use super::ring::Ring;
use crate::arrivals::Arrivals;
use crate::runs::AckLatencies;
use crate::system::{open_direct, raw, write_vectored};
use millrace_native::io::{AlignedBuffer, BLOCK_SIZE};
use std::collections::VecDeque;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

const BLOCKS: u64 = 4096;

pub struct OpenLoopWriter {
    ring: Ring,
    journal: File,
    block: AlignedBuffer,
    position: u64,
    depth: usize,
    pub latencies: AckLatencies,
}

impl OpenLoopWriter {
    #[must_use]
    pub fn new(directory: &Path, depth: usize) -> Self {
        let journal = open_direct(&directory.join("journal"));
        let zeros = AlignedBuffer::new(BLOCKS as usize * BLOCK_SIZE);
        let slice = zeros.io_slice(0, zeros.size());
        write_vectored(&journal, &[libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() }], 0);
        journal.sync_all().expect("failed to sync the pre-written journal");
        let block = AlignedBuffer::new(BLOCK_SIZE);
        Self { ring: Ring::new(), journal, block, position: 0, depth, latencies: AckLatencies::default() }
    }

    /// Serves all arrivals. Each write has two blocks, because a journal write of the store has a header block and the batch.
    pub fn run(&mut self, mut arrivals: Arrivals, batch: &[u8]) {
        self.block.bytes_mut()[..batch.len()].copy_from_slice(batch);
        let slice = self.block.io_slice(0, BLOCK_SIZE);
        let block = libc::iovec { iov_base: slice.pointer().cast(), iov_len: slice.size() };
        let iovecs = [block, block];
        let mut waiting: Vec<Instant> = Vec::new();
        let mut in_flight: VecDeque<(u64, Vec<Instant>, bool)> = VecDeque::new();
        let mut token = 0;
        loop {
            while let Some(due) = arrivals.take_due() {
                waiting.push(due);
            }
            if !waiting.is_empty() && in_flight.len() < self.depth {
                self.ring.write_synced(raw(&self.journal), &iovecs, self.position, token);
                in_flight.push_back((token, std::mem::take(&mut waiting), false));
                self.position = (self.position + 2 * BLOCK_SIZE as u64) % (BLOCKS * BLOCK_SIZE as u64);
                token += 1;
            }
            let next = arrivals.until_next();
            if next.is_none() && waiting.is_empty() && in_flight.is_empty() {
                return;
            }
            for done in self.ring.enter_for(next.unwrap_or(Duration::from_millis(100))) {
                in_flight.iter_mut().find(|write| write.0 == done).expect("the token belongs to no write in flight").2 = true;
            }
            while in_flight.front().is_some_and(|write| write.2) {
                let (_, due, _) = in_flight.pop_front().expect("the front was just checked");
                due.into_iter().for_each(|due| self.latencies.record(due.elapsed(), false));
            }
        }
    }
}
