//! What the journal stores for a direct append: a batch that was written straight to its segment (writeback/direct_append.rs).
//!
//! Recovery still has to know that the batch exists, and whether all of it reached the disk. So the journal holds a *descriptor*
//! in its place, with the batch's position in the segment and its header, which includes its CRC.
//!
//! ```text
//!   segment u64 · write position u64 · batch position u64 · size in segment u32 · batch header 61
//!   · rest of the batch · CRC of these u32
//! ```
//! A direct append ends on a block boundary. If its last batch ends at byte 1,500,000, the segment is written up to 1,499,136.
//! The other 864 bytes are the descriptor's "rest of the batch", and reach the segment with its next write.

use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::protocol::records::crc32c::crc32c;
use crate::storage::types::fields::{FieldReader, FieldWriter};
use crate::storage::types::{FilePosition, Offset};
use std::ops::Range;

const PREFIX_SIZE: usize = 8 + 8 + 8 + 4 + HEADER_SIZE;
const CRC_SIZE: usize = 4;

/// The location of a directly appended batch in its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectAppend {
    pub segment: Offset,
    /// The segment position at which the write that contains the batch started.
    pub written_from: FilePosition,
    pub position: FilePosition,
    /// Number of leading bytes of the batch that are in the segment. At least 1.
    pub size: u32,
}

/// A decoded direct append descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectAppendDescriptor {
    pub direct_append: DirectAppend,
    pub header: BatchHeader,
    /// The part of the batch that is not in the segment, as a range relative to the start of the descriptor.
    pub rest: Range<usize>,
}

impl DirectAppend {
    #[must_use]
    pub fn descriptor_size(&self, batch_size: usize) -> usize {
        PREFIX_SIZE + batch_size - self.size as usize + CRC_SIZE
    }

    /// Encodes the descriptor into `out`, which must be exactly `descriptor_size` bytes long.
    pub fn encode(&self, batch: &[u8], out: &mut [u8]) {
        let mut fields = FieldWriter { bytes: Vec::with_capacity(PREFIX_SIZE) };
        fields.u64(self.segment.0);
        fields.u64(self.written_from.0);
        fields.u64(self.position.0);
        fields.u32(self.size);
        fields.raw(&batch[..HEADER_SIZE]);
        let crc_at = out.len() - CRC_SIZE;
        out[..PREFIX_SIZE].copy_from_slice(&fields.bytes);
        out[PREFIX_SIZE..crc_at].copy_from_slice(&batch[self.size as usize..]);
        let crc = crc32c(&out[..crc_at]);
        out[crc_at..].copy_from_slice(&crc.to_le_bytes());
    }
}

impl DirectAppendDescriptor {
    /// Decodes the descriptor at the start of `bytes`, for a batch of `batch_size` bytes. Returns `None` if it is invalid.
    #[must_use]
    pub fn decode(bytes: &[u8], batch_size: u32) -> Option<Self> {
        let mut fields = FieldReader::new(bytes);
        let direct_append = DirectAppend {
            segment: Offset(fields.u64()?),
            written_from: FilePosition(fields.u64()?),
            position: FilePosition(fields.u64()?),
            size: fields.u32()?,
        };
        let header = fields.raw(HEADER_SIZE)?;
        let rest = PREFIX_SIZE..PREFIX_SIZE + batch_size.checked_sub(direct_append.size)? as usize;
        let crc = bytes.get(rest.end..rest.end + CRC_SIZE)?;
        let is_valid = direct_append.size > 0 && crc == crc32c(&bytes[..rest.end]).to_le_bytes();
        let header = BatchHeader::parse(header).ok().filter(|_| is_valid)?;
        Some(Self { direct_append, header, rest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::protocol::records::build::BatchBuilder;

    #[test]
    fn a_descriptor_round_trips_and_any_flipped_bit_is_detected() {
        let batch = BatchBuilder::new().value(&[5; 900]).finish();

        for size in [1, HEADER_SIZE, batch.len() - 1, batch.len()] {
            let direct_append = DirectAppend {
                segment: Offset(3),
                written_from: FilePosition(4096),
                position: FilePosition(5000),
                size: size as u32,
            };
            let mut bytes = vec![0; direct_append.descriptor_size(batch.len())];
            direct_append.encode(&batch, &mut bytes);
            let descriptor =
                DirectAppendDescriptor::decode(&bytes, batch.len() as u32).expect("an unmodified descriptor decodes");
            assert_eq!((descriptor.direct_append, &bytes[descriptor.rest.clone()]), (direct_append, &batch[size..]));
            assert_eq!(descriptor.header, BatchHeader::parse(&batch).expect("a batch"));
            for bit in 0..bytes.len() * 8 {
                bytes[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(DirectAppendDescriptor::decode(&bytes, batch.len() as u32), None, "bit {bit}");
                bytes[bit / 8] ^= 1 << (bit % 8);
            }
        }
    }
}
