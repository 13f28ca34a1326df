//! The subset of protobuf that the fast path needs: varint fields and length-delimited fields (bytes or nested messages).

use crate::protocol::records::masked::Masked;
use std::ops::Range;

/// Reads fields in wire order. Positions are relative to the whole message.
pub(super) struct FieldReader<'message> {
    /// Truncated at the end of the nested message being read.
    message: Masked<'message>,
    position: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Value {
    Number(u64),
    Bytes(Range<usize>),
}

impl Value {
    /// `None` if the value is not a varint or does not fit a `u32`.
    pub fn u32(self) -> Option<u32> {
        match self {
            Self::Number(value) => u32::try_from(value).ok(),
            Self::Bytes(_) => None,
        }
    }

    pub fn bytes(self) -> Option<Range<usize>> {
        match self {
            Self::Bytes(range) => Some(range),
            Self::Number(_) => None,
        }
    }
}

impl<'message> FieldReader<'message> {
    pub fn new(message: Masked<'message>, part: Range<usize>) -> Self {
        Self { message: message.slice(0..part.end), position: part.start }
    }

    /// Calls `read` for each field. Returns `None` if a field is malformed or unsupported, or if `read` returns `None`.
    pub fn for_each(mut self, mut read: impl FnMut(u64, Value) -> Option<()>) -> Option<()> {
        while self.position < self.message.size() {
            let tag = self.number()?;
            let value = match tag & 7 {
                0 => Value::Number(self.number()?),
                2 => Value::Bytes(self.bytes()?),
                _ => return None,
            };
            read(tag >> 3, value)?;
        }
        Some(())
    }

    fn bytes(&mut self) -> Option<Range<usize>> {
        let size = usize::try_from(self.number()?).ok()?;
        let from = self.position;
        let end = from.checked_add(size).filter(|end| *end <= self.message.size())?;
        self.position = end;
        Some(from..end)
    }

    /// Reads a varint of at most 63 bits. Non-minimal encodings are declined.
    fn number(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..63).step_by(7) {
            let byte = self.message.get(self.position)?;
            self.position += 1;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return (byte > 0 || shift == 0).then_some(value);
            }
        }
        None
    }
}

/// Encodes the fields of one small message into a fixed buffer. Large byte fields and nested messages get only their tag and
/// length here. Zero values are omitted.
pub(crate) struct FieldWriter {
    bytes: [u8; SIZE_MAX],
    size: usize,
}

/// Enough for the largest message, a push: four 64-bit fields, three 32-bit fields and a topic id. The head of Rows has at most 70.
const SIZE_MAX: usize = 80;

impl FieldWriter {
    pub fn new() -> Self {
        Self { bytes: [0; SIZE_MAX], size: 0 }
    }

    pub fn number(mut self, field: u8, value: u64) -> Self {
        if value != 0 {
            self = self.number_always(field, value);
        }
        self
    }

    /// Writes a varint field even if its value is 0 (explicit presence).
    pub fn number_always(mut self, field: u8, value: u64) -> Self {
        self.push(field << 3);
        self.varint(value);
        self
    }

    pub fn bytes(mut self, field: u8, bytes: &[u8]) -> Self {
        self = self.begin_bytes(field, bytes.len());
        bytes.iter().for_each(|byte| self.push(*byte));
        self
    }

    /// Writes the tag and length of a length-delimited field. The caller supplies the `size` bytes of content.
    pub fn begin_bytes(mut self, field: u8, size: usize) -> Self {
        // Field numbers above 15 need a two-byte tag.
        self.varint(u64::from(field) << 3 | 2);
        self.varint(size as u64);
        self
    }

    pub fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.size]
    }

    fn varint(&mut self, value: u64) {
        let mut rest = value;
        while rest >= 0x80 {
            self.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.push(rest as u8);
    }

    fn push(&mut self, byte: u8) {
        self.bytes[self.size] = byte;
        self.size += 1;
    }
}
