//! Acknowledgements of batches that are durable on the leader and wait for the high watermark. They refer to no batch memory, so
//! a slow follower never keeps the buffers in which batches arrive from being reused.

use crate::storage::types::{Ack, Offset};
use std::collections::VecDeque;

/// Why a batch that is in the leader's log is not acknowledged. In every case it may still be committed later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckFailure {
    LeaderChanged,
    NotEnoughReplicas,
    TimedOut,
    /// The leader's log directory went offline.
    Offline,
}

pub type AckResult = Result<(), AckFailure>;

#[derive(Default)]
pub struct HeldAcks {
    /// Each acknowledgement with its deadline, ordered by the end of its batch.
    queue: VecDeque<(Ack, u64)>,
    /// No deadline is earlier than this.
    earliest_due_ms: u64,
}

impl HeldAcks {
    pub fn count(&self) -> usize {
        self.queue.len()
    }

    pub fn hold(&mut self, ack: Ack, due_ms: u64) {
        // A duplicate, an idempotent producer's retry, has the offsets of its original. Only it can belong before the end of the
        // queue.
        let at = if ack.is_duplicate { self.queue.partition_point(|(held, _)| held.next <= ack.next) } else { self.queue.len() };
        assert!(at == 0 || self.queue[at - 1].0.next <= ack.next, "acknowledgements must be held in log order");
        self.queue.insert(at, (ack, due_ms));
        self.earliest_due_ms = self.earliest_due_ms.min(due_ms);
    }

    pub fn release_below(&mut self, high_watermark: Offset, mut release: impl FnMut(Ack, AckResult)) {
        let count = self.queue.iter().take_while(|(ack, _)| ack.next <= high_watermark).count();
        self.queue.drain(..count).for_each(|(ack, _)| release(ack, Ok(())));
    }

    pub fn fail_all(&mut self, failure: AckFailure, mut release: impl FnMut(Ack, AckResult)) {
        std::mem::take(&mut self.queue).into_iter().for_each(|(ack, _)| release(ack, Err(failure)));
    }

    pub fn expire(&mut self, now_ms: u64, mut release: impl FnMut(Ack, AckResult)) {
        if now_ms < self.earliest_due_ms {
            return;
        }
        self.queue.retain(|(ack, due_ms)| {
            if now_ms >= *due_ms {
                release(*ack, Err(AckFailure::TimedOut));
            }
            now_ms < *due_ms
        });
        self.earliest_due_ms = self.queue.iter().map(|(_, due_ms)| *due_ms).min().unwrap_or(u64::MAX);
    }
}
