//! The envelope around Millrace's small state files. It identifies the file type and format version, and detects corruption
//! with a checksum.
//!
//! ```text
//!   0   4  magic: identifies the file type
//!   4   2  format version of the body
//!   6   2  zero
//!   8   4  body size
//!  12   4  CRC32C of bytes 0..12 and the body
//!  16   …  body, with nothing after it
//! ```
//! Integers in Millrace's own formats are little-endian. Only record batches are big-endian.

use super::crc32c::Crc32c;
use std::fmt;

pub const ENVELOPE_SIZE: usize = 16;

/// The reason why bytes could not be decoded as a file of the expected type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormatError {
    TooShort {
        size: usize,
        needed: usize,
    },
    WrongMagic {
        expected: [u8; 4],
        found: [u8; 4],
    },
    /// The file has another format version. No attempt is made to read it.
    OtherVersion {
        expected: u16,
        found: u16,
    },
    /// The reserved field is not zero.
    InvalidEnvelope,
    TrailingBytes {
        count: usize,
    },
    Corrupt {
        stored: u32,
        computed: u32,
    },
    /// The checksum matches but the named field has an impossible value, which indicates a bug in the writer.
    Invalid(&'static str),
}

impl fmt::Display for FormatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::TooShort { size, needed } => write!(f, "truncated: expected {needed} bytes, found {size}"),
            Self::WrongMagic { expected, found } => {
                write!(f, "magic is {:?}, expected {:?}", found.escape_ascii().to_string(), expected.escape_ascii().to_string())
            }
            Self::OtherVersion { expected, found } => {
                write!(f, "format version {found} is not supported; this release reads version {expected}")
            }
            Self::InvalidEnvelope => write!(f, "invalid envelope: the reserved field is not zero"),
            Self::TrailingBytes { count } => write!(f, "{count} unexpected trailing bytes"),
            Self::Corrupt { stored, computed } => write!(f, "CRC mismatch: stored {stored:#010x}, computed {computed:#010x}"),
            Self::Invalid(what) => write!(f, "invalid {what}, although the CRC matches"),
        }
    }
}

impl std::error::Error for FormatError {}

#[must_use]
pub fn seal(magic: [u8; 4], version: u16, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(ENVELOPE_SIZE + body.len());
    bytes.extend_from_slice(&magic);
    bytes.extend_from_slice(&version.to_le_bytes());
    bytes.extend_from_slice(&[0; 2]);
    bytes.extend_from_slice(&u32::try_from(body.len()).expect("a state file is smaller than 4 GiB").to_le_bytes());
    let crc = checksum(&bytes, body);
    bytes.extend_from_slice(&crc.to_le_bytes());
    bytes.extend_from_slice(body);
    bytes
}

fn checksum(head: &[u8], body: &[u8]) -> u32 {
    let mut crc = Crc32c::new();
    crc.update(head);
    crc.update(body);
    crc.value()
}

/// Verifies the envelope and returns a reader over the body.
///
/// # Errors
/// Any `FormatError` except `Invalid`.
pub fn open(bytes: &[u8], magic: [u8; 4], expected: u16) -> Result<Fields<'_>, FormatError> {
    let mut fields = Fields::new(bytes);
    let found: [u8; 4] = fields.array()?;
    if found != magic {
        return Err(FormatError::WrongMagic { expected: magic, found });
    }
    let (version, reserved) = (fields.u16()?, fields.u16()?);
    let (body_size, stored) = (fields.u32()? as usize, fields.u32()?);
    let body = fields.bytes(body_size)?;
    fields.end()?;
    let computed = checksum(&bytes[..12], body);
    if stored != computed {
        return Err(FormatError::Corrupt { stored, computed });
    }
    if version != expected {
        return Err(FormatError::OtherVersion { expected, found: version });
    }
    if reserved != 0 {
        return Err(FormatError::InvalidEnvelope);
    }
    Ok(Fields::new(body))
}

/// Bounds-checked sequential reader of little-endian fields.
#[derive(Clone, Debug)]
pub struct Fields<'bytes> {
    rest: &'bytes [u8],
}

impl<'bytes> Fields<'bytes> {
    #[must_use]
    pub fn new(bytes: &'bytes [u8]) -> Self {
        Self { rest: bytes }
    }

    #[must_use]
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// # Errors
    /// `TooShort`.
    pub fn bytes(&mut self, size: usize) -> Result<&'bytes [u8], FormatError> {
        self.rest.split_off(..size).ok_or(FormatError::TooShort { size: self.rest.len(), needed: size })
    }

    /// # Errors
    /// `TooShort`.
    pub fn array<const SIZE: usize>(&mut self) -> Result<[u8; SIZE], FormatError> {
        Ok(self.bytes(SIZE)?.try_into().expect("a slice of SIZE bytes"))
    }

    /// # Errors
    /// `TrailingBytes` if unread bytes remain.
    pub fn end(&self) -> Result<(), FormatError> {
        if self.rest.is_empty() { Ok(()) } else { Err(FormatError::TrailingBytes { count: self.rest.len() }) }
    }
}

macro_rules! integers {
    ($($name:ident),*) => {
        impl Fields<'_> {
            $(
                /// # Errors
                /// `TooShort`.
                pub fn $name(&mut self) -> Result<$name, FormatError> {
                    Ok($name::from_le_bytes(self.array()?))
                }
            )*
        }
    };
}
integers!(u8, u16, u32, u64, i16, i32, i64);

#[cfg(test)]
mod tests {
    use super::*;

    const MAGIC: [u8; 4] = *b"TEST";

    #[test]
    fn round_trips_the_body() {
        let sealed = seal(MAGIC, 3, b"\x01\x02\x00rest");
        let mut fields = open(&sealed, MAGIC, 3).unwrap();
        assert_eq!((fields.u8(), fields.u16()), (Ok(1), Ok(2)));
        assert_eq!(fields.end(), Err(FormatError::TrailingBytes { count: 4 }));
        assert_eq!(fields.bytes(4), Ok(b"rest".as_slice()));
        assert_eq!(fields.end(), Ok(()));
        assert_eq!(fields.u8(), Err(FormatError::TooShort { size: 0, needed: 1 }));
    }

    #[test]
    fn rejects_every_single_bit_flip() {
        let sealed = seal(MAGIC, 1, b"body");
        for bit in 0..sealed.len() * 8 {
            let mut bytes = sealed.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(open(&bytes, MAGIC, 1).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn rejects_truncation_and_trailing_bytes() {
        let mut bytes = seal(MAGIC, 1, b"body");
        for size in 0..bytes.len() {
            assert!(matches!(open(&bytes[..size], MAGIC, 1), Err(FormatError::TooShort { .. })), "size {size}");
        }
        bytes.push(0);
        assert_eq!(open(&bytes, MAGIC, 1).unwrap_err(), FormatError::TrailingBytes { count: 1 });
    }

    #[test]
    fn reports_a_wrong_version_or_magic() {
        assert_eq!(open(&seal(MAGIC, 2, b""), MAGIC, 1).unwrap_err(), FormatError::OtherVersion { expected: 1, found: 2 });
        assert_eq!(open(&seal(MAGIC, 0, b""), MAGIC, 1).unwrap_err(), FormatError::OtherVersion { expected: 1, found: 0 });
        let wrong = open(&seal(*b"ELSE", 1, b""), MAGIC, 1).unwrap_err();
        assert_eq!(wrong, FormatError::WrongMagic { expected: MAGIC, found: *b"ELSE" });
        assert_eq!(wrong.to_string(), r#"magic is "ELSE", expected "TEST""#);
    }
}
