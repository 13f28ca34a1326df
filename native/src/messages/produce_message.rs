//! A ClientMessage that produces; proto/millrace/v1 has the why of each field.
//!
//! ```text
//!   1 request id · 10 produce: 1 acks · 2 timeout · 3 least durability · 4 entries: 1 topic · 2 partition · 3 batch
//! ```

use super::fields::{Fields, Written};
use crate::codec::masked::Masked;
use std::ops::Range;

/// Reused from message to message: once its vector has grown, reading allocates nothing.
#[derive(Debug, Default)]
pub struct ProduceMessage {
    pub request_id: u32,
    pub acks: u32,
    pub timeout_ms: u32,
    pub durability_min: u32,
    pub entries: Vec<ProduceEntry>,
}

/// Places in the message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProduceEntry {
    pub topic: Range<usize>,
    pub partition: u32,
    pub batch: Range<usize>,
}

/// Vectors that are reused stay as large as they ever were.
const ENTRIES_MAX: usize = 4096;

impl ProduceMessage {
    /// False: it is no such message, or an odd one, and what stands here means nothing.
    pub fn read(&mut self, message: Masked) -> bool {
        (self.request_id, self.acks, self.timeout_ms, self.durability_min) = (0, 0, 0, 0);
        self.entries.clear();
        self.read_message(message).is_some() && self.request_id != 0
    }

    fn read_message(&mut self, message: Masked) -> Option<()> {
        let mut body = None;
        let mut known = Once::default();
        Fields::of(message, 0..message.size()).each(|field, value| {
            known.see(field)?;
            match field {
                1 => self.request_id = value.u32()?,
                10 => body = Some(value.bytes()?),
                _ => return None,
            }
            Some(())
        })?;
        self.read_body(message, body?)
    }

    fn read_body(&mut self, message: Masked, body: Range<usize>) -> Option<()> {
        let mut known = Once::default();
        Fields::of(message, body).each(|field, value| {
            if field == 4 {
                let entry = read_entry(message, value.bytes()?)?;
                self.entries.push(entry);
                return (self.entries.len() <= ENTRIES_MAX).then_some(());
            }
            known.see(field)?;
            match field {
                1 => self.acks = value.u32()?,
                2 => self.timeout_ms = value.u32()?,
                3 => self.durability_min = value.u32()?,
                _ => return None,
            }
            Some(())
        })
    }
}

/// As a client writes it: for tests, and to look at what was read. `bytes` is what that was read from.
#[must_use]
pub fn write_client_message(bytes: &[u8], message: &ProduceMessage) -> Vec<u8> {
    let mut body = Written::new()
        .number(1, message.acks.into())
        .number(2, message.timeout_ms.into())
        .number(3, message.durability_min.into())
        .as_slice()
        .to_vec();
    for ProduceEntry { topic, partition, batch } in &message.entries {
        let topic = [Written::new().begin_bytes(1, topic.len()).as_slice(), &bytes[topic.clone()]].concat();
        let head = Written::new().number(2, (*partition).into()).begin_bytes(3, batch.len());
        let size = topic.len() + head.as_slice().len() + batch.len();
        let parts = [Written::new().begin_bytes(4, size).as_slice(), &topic, head.as_slice(), &bytes[batch.clone()]].concat();
        body.extend_from_slice(&parts);
    }
    let head = Written::new().number(1, message.request_id.into()).begin_bytes(10, body.len());
    [head.as_slice(), &body].concat()
}

fn read_entry(message: Masked, part: Range<usize>) -> Option<ProduceEntry> {
    let mut entry = ProduceEntry::default();
    let mut known = Once::default();
    Fields::of(message, part).each(|field, value| {
        known.see(field)?;
        match field {
            1 => entry.topic = value.bytes()?,
            2 => entry.partition = value.u32()?,
            3 => entry.batch = value.bytes()?,
            _ => return None,
        }
        Some(())
    })?;
    Some(entry)
}

/// The last of several fields of a kind would win, or be joined with the others: nobody writes that.
#[derive(Default)]
struct Once(u32);

impl Once {
    fn see(&mut self, field: u64) -> Option<()> {
        let bit = 1u32.checked_shl(u32::try_from(field).ok()?)?;
        let is_new = self.0 & bit == 0;
        self.0 |= bit;
        is_new.then_some(())
    }
}
