//! Limits the rate at which a leader copies partitions to a follower that is not in sync, so that catching up leaves bandwidth
//! for clients. Each *link*, a connection to one shard of the follower's node, has its own limit, which `sender.rs` applies.
//!
//! At 1,000,000 bytes a second, the bucket holds at most 20,000 bytes. A batch of 100,000 bytes is still sent whole. That leaves
//! a full bucket 80,000 bytes in debt, so the link's throttled partitions wait for 80 ms.

use crate::storage::replica::NodeId;
use crate::storage::types::PartitionId;
use rustc_hash::FxHashSet;

/// An idle link may save up this much time's worth of bytes. A throttled read is no larger, which keeps bursts short.
const BURST_MS: u64 = 20;
/// Reads smaller than this would cost more in system calls than they gain in smoothness.
const READ_SIZE_MIN: usize = 16 << 10;

/// The limit for the link to one shard of one node, and the partitions that it applies to. TypeScript sets it (`LinkThrottle` in
/// ts/model/replication.ts).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkThrottle {
    pub node: NodeId,
    pub shard: u32,
    /// At least 1.
    pub bytes_per_second: u64,
    pub partitions: FxHashSet<PartitionId>,
}

/// A token bucket that may go into debt, because a batch cannot be split.
#[derive(Default)]
pub struct TokenBucket {
    /// In thousandths of a byte, so that each millisecond adds a whole number.
    tokens: i128,
    refilled_ms: u64,
}

impl TokenBucket {
    /// The time from which the bucket is out of debt, or `None` if it is already.
    pub fn blocked_until_ms(&mut self, throttle: &LinkThrottle, now_ms: u64) -> Option<u64> {
        let rate = i128::from(throttle.bytes_per_second);
        let elapsed_ms = now_ms.saturating_sub(std::mem::replace(&mut self.refilled_ms, now_ms));
        self.tokens = (self.tokens + rate * i128::from(elapsed_ms)).min(rate * i128::from(BURST_MS));
        (self.tokens < 0).then(|| now_ms + ((rate - 1 - self.tokens) / rate) as u64)
    }

    pub fn charge(&mut self, size: usize) {
        self.tokens -= 1000 * size as i128;
    }
}

impl LinkThrottle {
    /// The size of one throttled frame, unless a single batch is larger.
    pub fn frame_size(&self, frame_size_max: usize) -> usize {
        ((self.bytes_per_second.saturating_mul(BURST_MS) / 1000) as usize).max(READ_SIZE_MIN).min(frame_size_max)
    }
}
