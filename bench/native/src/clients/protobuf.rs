//! A minimal in-place protobuf parser for the load generator.

pub enum Value<'bytes> {
    Number,
    Bytes(&'bytes [u8]),
}

/// Iterates over the fields of a message, and stops at anything that it cannot parse.
pub struct Fields<'bytes>(pub &'bytes [u8]);

/// Returns the first length-delimited field with the given number.
#[must_use]
pub fn bytes_of(message: &[u8], wanted: u64) -> Option<&[u8]> {
    Fields(message).find_map(|field| match field {
        (number, Value::Bytes(bytes)) if number == wanted => Some(bytes),
        _ => None,
    })
}

impl<'bytes> Fields<'bytes> {
    fn varint(&mut self) -> Option<u64> {
        let size = self.0.iter().position(|byte| *byte < 0x80)? + 1;
        let value = self.0[..size].iter().rev().fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f));
        self.0 = &self.0[size..];
        Some(value)
    }

    /// Reads a length-prefixed value: the contents of a field, or one message of a sequence.
    pub fn length_delimited(&mut self) -> Option<&'bytes [u8]> {
        let size = usize::try_from(self.varint()?).ok()?;
        let (bytes, rest) = self.0.split_at_checked(size)?;
        self.0 = rest;
        Some(bytes)
    }
}

impl<'bytes> Iterator for Fields<'bytes> {
    type Item = (u64, Value<'bytes>);

    fn next(&mut self) -> Option<Self::Item> {
        let tag = self.varint()?;
        let value = match tag & 7 {
            0 => self.varint().map(|_| Value::Number)?,
            2 => Value::Bytes(self.length_delimited()?),
            _ => return None,
        };
        Some((tag >> 3, value))
    }
}
