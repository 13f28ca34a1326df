//! The acknowledgement of an append, and the guarantee that it waits for.

use super::{Durability, Offset, RequestId};

/// When an append is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// Once the high watermark has passed the batch.
    All,
    /// Once the batch is durable on the leader. Kafka's `acks=0` and `acks=1` both mean this.
    Leader,
    /// Never. A follower reports its durable end instead.
    None,
}

/// The acknowledgement of one appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ack {
    pub request_id: RequestId,
    pub base: Offset,
    /// The offset after the batch's last record.
    pub next: Offset,
    pub crc: u32,
    pub timestamp: i64,
    pub durability: Durability,
    pub acks: Acks,
    pub leader_epoch: i32,
    /// True if an idempotent producer resent a batch that was already stored.
    pub is_duplicate: bool,
}
