//! Fuzzes the WebSocket produce, credit and ping decoders. Decoded ranges must lie within the message, and re-encoding must give
//! an equivalent message.

use super::{Seed, seed};
use crate::protocol::records::masked::{Mask, Masked};
use crate::protocol::websocket::{FieldWriter, ProduceEntry, ProduceMessage, read_credit, read_ping};

pub fn run(bytes: &[u8]) {
    let mut message = ProduceMessage::default();
    let (mut masked, mask) = (bytes.to_vec(), Mask([0x37, 0xfa, 0x21, 0x3d]));
    mask.toggle(&mut masked);
    let credit = read_credit(Masked::unmasked(bytes));
    assert_eq!(read_credit(Masked::new(&masked, mask)), credit);
    let ping = read_ping(Masked::unmasked(bytes));
    assert_eq!(read_ping(Masked::new(&masked, mask)), ping);
    assert!(ping != Some(0) && ping.and(credit).is_none());
    if !message.read(Masked::unmasked(bytes)) {
        return;
    }
    assert_eq!((credit, ping), (None, None));
    for entry in &message.entries {
        assert!(entry.topic.end <= bytes.len() && entry.batch.end <= bytes.len());
    }
    let encoded = write_client_message(bytes, &message);
    let mut decoded = ProduceMessage::default();
    let mut masked = encoded.clone();
    mask.toggle(&mut masked);
    assert!(decoded.read(Masked::new(&masked, mask)), "a re-encoded and masked message must decode");
    assert_eq!(write_client_message(&encoded, &decoded), encoded);
    let fields = |message: &ProduceMessage| (message.request_id, message.acks, message.timeout_ms, message.durability_min);
    assert_eq!(fields(&decoded), fields(&message));
    assert_eq!(decoded.entries.len(), message.entries.len());
    for (decoded, entry) in decoded.entries.iter().zip(&message.entries) {
        assert_eq!(decoded.partition, entry.partition);
        assert_eq!(encoded[decoded.topic.clone()], bytes[entry.topic.clone()]);
        assert_eq!(encoded[decoded.batch.clone()], bytes[entry.batch.clone()]);
    }
}

pub fn seeds() -> Vec<Seed> {
    let entry = [&[0x22, 12, 0x0a, 1, b'a', 0x10, 3, 0x1a, 5][..], b"batch"].concat();
    let message = |fields: &[u8], entries: &[&[u8]]| {
        let body = [fields, &entries.concat()].concat();
        [&[8, 7, 0x52, body.len() as u8][..], &body].concat()
    };
    vec![
        seed("one", message(&[], &[&entry])),
        seed("two", message(&[8, 1, 0x10, 0xb8, 0x17, 0x18, 2], &[&entry, &entry])),
        seed("body-first", [message(&[], &[&entry])[2..].to_vec(), vec![8, 7]].concat()),
        seed("unknown-field", message(&[0x28, 1], &[&entry])),
        seed("twice", [message(&[], &[&entry]), message(&[], &[&entry])].concat()),
        seed("ping", vec![8, 7, 0x1a, 0]),
        seed("credit", vec![0xb2, 1, 5, 8, 7, 0x10, 0xff, 0x7f]),
    ]
}

/// Encodes the message as a client would. `bytes` is the buffer that `message` was decoded from.
#[must_use]
pub fn write_client_message(bytes: &[u8], message: &ProduceMessage) -> Vec<u8> {
    let mut body = FieldWriter::new()
        .number(1, message.acks.into())
        .number(2, message.timeout_ms.into())
        .number(3, message.durability_min.into())
        .as_slice()
        .to_vec();
    for ProduceEntry { topic, partition, batch } in &message.entries {
        let topic = [FieldWriter::new().begin_bytes(1, topic.len()).as_slice(), &bytes[topic.clone()]].concat();
        let head = FieldWriter::new().number(2, (*partition).into()).begin_bytes(3, batch.len());
        let size = topic.len() + head.as_slice().len() + batch.len();
        let parts = [FieldWriter::new().begin_bytes(4, size).as_slice(), &topic, head.as_slice(), &bytes[batch.clone()]].concat();
        body.extend_from_slice(&parts);
    }
    let head = FieldWriter::new().number(1, message.request_id.into()).begin_bytes(10, body.len());
    [head.as_slice(), &body].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_ordinary_seeds_and_declines_unusual_ones() {
        let mut message = ProduceMessage::default();
        let read: Vec<bool> = seeds().iter().map(|(_, bytes)| message.read(Masked::unmasked(bytes))).collect();
        assert_eq!(read, [true, true, true, false, false, false, false]);
    }
}
