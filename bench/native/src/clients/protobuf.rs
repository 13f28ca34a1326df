//! A minimal in-place protobuf parser and an encoder for the load generator.

pub enum Value<'bytes> {
    Number(u64),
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

/// Returns the first varint field with the given number, or 0 if there is none.
#[must_use]
pub fn number_of(message: &[u8], wanted: u64) -> u64 {
    let found = Fields(message).find_map(|field| match field {
        (number, Value::Number(value)) if number == wanted => Some(value),
        _ => None,
    });
    found.unwrap_or(0)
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
            0 => Value::Number(self.varint()?),
            2 => Value::Bytes(self.length_delimited()?),
            _ => return None,
        };
        Some((tag >> 3, value))
    }
}

/// An encoded message, to which fields are appended.
#[derive(Default)]
pub struct Message(Vec<u8>);

impl Message {
    #[must_use]
    pub fn number(mut self, field: u64, value: u64) -> Self {
        put_varint(field << 3, &mut self.0);
        put_varint(value, &mut self.0);
        self
    }

    #[must_use]
    pub fn bytes(mut self, field: u64, value: impl AsRef<[u8]>) -> Self {
        put_varint(field << 3 | 2, &mut self.0);
        put_varint(value.as_ref().len() as u64, &mut self.0);
        self.0.extend(value.as_ref());
        self
    }
}

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

pub fn put_varint(mut value: u64, output: &mut Vec<u8>) {
    while value >= 0x80 {
        output.push(value as u8 | 0x80);
        value >>= 7;
    }
    output.push(value as u8);
}
