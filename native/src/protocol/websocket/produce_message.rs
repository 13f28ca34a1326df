//! Decodes a ClientMessage that carries a produce request or credit. The fields are documented in proto/millrace/v1.
//!
//! ```text
//!   1 request id · 10 produce: 1 acks · 2 timeout · 3 minimum durability · 4 entries: 1 topic · 2 partition · 3 batch
//!   22 credit: 1 subscription id · 2 size
//! ```

use super::fields::FieldReader;
use crate::protocol::records::masked::Masked;
use std::ops::Range;

/// A decoded produce message. Reused across messages, so decoding does not allocate once the vector has grown.
#[derive(Debug, Default)]
pub struct ProduceMessage {
    pub request_id: u32,
    pub acks: u32,
    pub timeout_ms: u32,
    pub durability_min: u32,
    pub entries: Vec<ProduceEntry>,
}

/// One partition's batch. The ranges refer to the encoded message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProduceEntry {
    pub topic: Range<usize>,
    pub partition: u32,
    pub batch: Range<usize>,
}

/// Bounds memory use, because the reused vector never shrinks.
const ENTRIES_MAX: usize = 4096;

impl ProduceMessage {
    /// Returns false if this is not a produce message that this codec handles, in which case the fields of `self` are
    /// unspecified.
    pub fn read(&mut self, message: Masked) -> bool {
        (self.request_id, self.acks, self.timeout_ms, self.durability_min) = (0, 0, 0, 0);
        self.entries.clear();
        self.read_message(message).is_some() && self.request_id != 0
    }

    fn read_message(&mut self, message: Masked) -> Option<()> {
        let mut body = None;
        let mut seen = SeenFields::default();
        FieldReader::new(message, 0..message.size()).for_each(|field, value| {
            seen.insert(field)?;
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
        let mut seen = SeenFields::default();
        FieldReader::new(message, body).for_each(|field, value| {
            if field == 4 {
                let entry = read_entry(message, value.bytes()?)?;
                self.entries.push(entry);
                return (self.entries.len() <= ENTRIES_MAX).then_some(());
            }
            seen.insert(field)?;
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

/// Returns the subscription's id and the bytes to add. Declines a message that asks for a flush.
#[must_use]
pub fn read_credit(message: Masked) -> Option<(u32, u32)> {
    let (mut body, mut credit, mut seen) = (None, (0, 0), SeenFields::default());
    FieldReader::new(message, 0..message.size())
        .for_each(|field, value| (field == 22 && body.replace(value.bytes()?).is_none()).then_some(()))?;
    FieldReader::new(message, body?).for_each(|field, value| {
        match field {
            1 => credit.0 = value.u32()?,
            2 => credit.1 = value.u32()?,
            _ => return None,
        }
        seen.insert(field)
    })?;
    Some(credit)
}

fn read_entry(message: Masked, part: Range<usize>) -> Option<ProduceEntry> {
    let mut entry = ProduceEntry::default();
    let mut seen = SeenFields::default();
    FieldReader::new(message, part).for_each(|field, value| {
        seen.insert(field)?;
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

/// Detects repeated occurrences of a singular field. Protobuf would merge them or keep the last, but real clients never send
/// them, so such messages are declined.
#[derive(Default)]
struct SeenFields(u32);

impl SeenFields {
    fn insert(&mut self, field: u64) -> Option<()> {
        let bit = 1u32.checked_shl(u32::try_from(field).ok()?)?;
        let is_new = self.0 & bit == 0;
        self.0 |= bit;
        is_new.then_some(())
    }
}
