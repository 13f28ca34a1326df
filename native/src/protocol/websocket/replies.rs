//! Encodes WebSocket frames (RFC 6455) that each carry one ServerMessage. Covers only messages that need no error text.

use super::fields::FieldWriter;
use crate::net::frame::websocket::write_header;
use crate::storage::types::Durability;

/// The result of appending one entry of a produce message.
#[derive(Clone, Copy, Debug)]
pub struct StoredBatch {
    pub base: u64,
    pub leader_epoch: i32,
    pub log_start: u64,
    /// `None` if the batch keeps the producer's timestamps (CreateTime).
    pub append_time_ms: Option<u64>,
    pub durability: Durability,
    pub is_duplicate: bool,
}

/// Metadata for a group of batches that are pushed together.
#[derive(Clone, Copy, Debug)]
pub struct Push {
    pub topic: [u8; 16],
    pub partition: u32,
    pub base: u64,
    pub next: u64,
    pub leader_epoch: i32,
    pub high_watermark: u64,
    /// 0 unless the pushes are tagged.
    pub subscription: u32,
}

impl StoredBatch {
    fn encode(&self) -> FieldWriter {
        let durability = match self.durability {
            Durability::Buffered => 1,
            Durability::Fsync => 2,
        };
        let mut fields = FieldWriter::new()
            .number(2, self.base)
            .number(3, u64::from(self.leader_epoch.cast_unsigned()))
            .number(4, self.log_start);
        if let Some(time_ms) = self.append_time_ms {
            fields = fields.number_always(5, time_ms);
        }
        fields.number(6, durability).number(7, u64::from(self.is_duplicate))
    }
}

/// Appends a complete frame with the response to a produce message.
pub fn write_produce_reply(request_id: u32, stored: impl Iterator<Item = StoredBatch> + Clone, frame: &mut Vec<u8>) {
    write_results(request_id, stored.map(|batch| batch.encode()), frame);
}

/// Appends the response to a produce message with acks=none, whose results are empty.
pub fn write_unacknowledged_reply(request_id: u32, count: usize, frame: &mut Vec<u8>) {
    write_results(request_id, (0..count).map(|_| FieldWriter::new()), frame);
}

fn write_results(request_id: u32, results: impl Iterator<Item = FieldWriter> + Clone, frame: &mut Vec<u8>) {
    // Two passes are needed, because each length precedes the content it measures.
    let size_of = |fields: FieldWriter| {
        let size = fields.as_slice().len();
        FieldWriter::new().begin_bytes(1, size).as_slice().len() + size
    };
    let results_size = results.clone().map(size_of).sum();
    let head = FieldWriter::new().number(1, request_id.into()).begin_bytes(10, results_size);
    write_header(head.as_slice().len() + results_size, frame);
    frame.extend_from_slice(head.as_slice());
    for fields in results {
        frame.extend_from_slice(FieldWriter::new().begin_bytes(1, fields.as_slice().len()).as_slice());
        frame.extend_from_slice(fields.as_slice());
    }
}

/// Appends the part of a push frame that precedes the batches.
pub fn write_push_head(push: &Push, batches_size: usize, frame: &mut Vec<u8>) {
    let fields = FieldWriter::new()
        .bytes(1, &push.topic)
        .number(2, push.partition.into())
        .number(3, push.base)
        .number(4, push.next)
        .number(5, u64::from(push.leader_epoch.cast_unsigned()))
        .number(6, push.high_watermark)
        .number(7, push.subscription.into())
        .begin_bytes(15, batches_size);
    let size = fields.as_slice().len() + batches_size;
    let head = FieldWriter::new().begin_bytes(25, size);
    write_header(head.as_slice().len() + size, frame);
    frame.extend_from_slice(head.as_slice());
    frame.extend_from_slice(fields.as_slice());
}
