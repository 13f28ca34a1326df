//! Messages that produce: what is read lies inside the message, and written again it is the same one.

use super::{seed, Seed};
use crate::codec::masked::{Mask, Masked};
use crate::messages::{write_client_message, ProduceMessage};

pub fn run(bytes: &[u8]) {
    let mut message = ProduceMessage::default();
    if !message.read(Masked::clear(bytes)) {
        return;
    }
    for entry in &message.entries {
        assert!(entry.topic.end <= bytes.len() && entry.batch.end <= bytes.len());
    }
    let again = write_client_message(bytes, &message);
    let mut known = ProduceMessage::default();
    let (mut masked, mask) = (again.clone(), Mask([0x37, 0xfa, 0x21, 0x3d]));
    mask.toggle(&mut masked);
    assert!(known.read(Masked::new(&masked, mask)), "what was read is written as it is read, and a mask changes nothing");
    assert_eq!(write_client_message(&again, &known), again);
    let fields = |message: &ProduceMessage| (message.request_id, message.acks, message.timeout_ms, message.durability_min);
    assert_eq!(fields(&known), fields(&message));
    assert_eq!(known.entries.len(), message.entries.len());
    for (known, entry) in known.entries.iter().zip(&message.entries) {
        assert_eq!(known.partition, entry.partition);
        assert_eq!(again[known.topic.clone()], bytes[entry.topic.clone()]);
        assert_eq!(again[known.batch.clone()], bytes[entry.batch.clone()]);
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
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_seeds_are_read_and_odd_ones_are_not() {
        let mut message = ProduceMessage::default();
        let read: Vec<bool> = seeds().iter().map(|(_, bytes)| message.read(Masked::clear(bytes))).collect();
        assert_eq!(read, [true, true, true, false, false, false]);
    }
}
