//! Fields of protobuf, as far as plain messages have them: numbers, and bytes that may be a message of their own.

use crate::codec::masked::Masked;
use std::ops::Range;

/// In the order in which a message has them; positions are those of the whole message.
pub(super) struct Fields<'message> {
    /// Cut where the part ends that is being read.
    message: Masked<'message>,
    position: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Value {
    Number(u64),
    Bytes(Range<usize>),
}

impl Value {
    /// None: it is none, or too large.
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

impl<'message> Fields<'message> {
    pub fn of(message: Masked<'message>, part: Range<usize>) -> Self {
        Self { message: message.cut(0..part.end), position: part.start }
    }

    /// Calls `read` for each field. None: something is odd, or `read` finds it so.
    pub fn each(mut self, mut read: impl FnMut(u64, Value) -> Option<()>) -> Option<()> {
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

    /// Of at most 63 bits, in as few bytes as it needs: what needs more is odd.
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

/// The fields of one message that has neither bytes of any size nor messages in it, as they are written. Numbers that are 0 are left out.
pub(super) struct Written {
    bytes: [u8; SIZE_MAX],
    size: usize,
}

/// Of five numbers of 64 bits, two of 32 and a topic's id.
const SIZE_MAX: usize = 96;

impl Written {
    pub fn new() -> Self {
        Self { bytes: [0; SIZE_MAX], size: 0 }
    }

    pub fn number(mut self, field: u8, value: u64) -> Self {
        if value != 0 {
            self = self.present(field, value);
        }
        self
    }

    /// Also if it is 0.
    pub fn present(mut self, field: u8, value: u64) -> Self {
        self.push(field << 3);
        self.varint(value);
        self
    }

    pub fn bytes(mut self, field: u8, bytes: &[u8]) -> Self {
        self = self.begin_bytes(field, bytes.len());
        bytes.iter().for_each(|byte| self.push(*byte));
        self
    }

    /// So many bytes follow, which somebody else has.
    pub fn begin_bytes(mut self, field: u8, size: usize) -> Self {
        // Fields above 15 have a tag of two bytes.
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
