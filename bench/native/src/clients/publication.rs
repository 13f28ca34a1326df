use super::centrifugo::{BASE64_TIMESTAMP_SIZE, base64_of};
use super::millrace::put_request_id;
use super::options::Protocol;
use super::websocket::{BINARY, put_header};
use crc_fast::crc32_iscsi as crc32c;

/// A pre-encoded request that is sent repeatedly. Only its record's timestamp changes.
#[derive(Clone)]
pub struct Publication {
    bytes: Vec<u8>,
    /// Offset of the eight bytes that hold the record's scheduled time.
    timestamp_at: Option<usize>,
    /// Offset of the batch whose checksum covers the timestamp.
    batch_at: Option<usize>,
}

const CRC_AT: usize = 17;
const CHECKED_FROM: usize = 21;

impl Publication {
    /// # Errors
    /// Returns a message if an offset lies outside the request.
    pub fn new(bytes: Vec<u8>, timestamp_at: Option<usize>, batch_at: Option<usize>) -> Result<Self, String> {
        let is_inside = |at: Option<usize>, size: usize| at.is_none_or(|at| at + size <= bytes.len());
        if !is_inside(timestamp_at, 8) || !is_inside(batch_at, CHECKED_FROM) {
            return Err("the timestamp or batch offset lies outside the publication".to_owned());
        }
        Ok(Self { bytes, timestamp_at, batch_at })
    }

    pub fn stamp(&mut self, protocol: Protocol, nanoseconds: u64) {
        let Some(at) = self.timestamp_at else { return };
        let stamp = nanoseconds.to_le_bytes();
        if protocol == Protocol::CentrifugoApi {
            self.bytes[at..at + BASE64_TIMESTAMP_SIZE].copy_from_slice(&base64_of(stamp));
        } else {
            self.bytes[at..at + 8].copy_from_slice(&stamp);
        }
        if let Some(batch) = self.batch_at {
            let crc = crc32c(&self.bytes[batch + CHECKED_FROM..]);
            self.bytes[batch + CRC_AT..batch + CHECKED_FROM].copy_from_slice(&crc.to_be_bytes());
        }
    }

    #[must_use]
    pub fn body(&self) -> &[u8] {
        &self.bytes
    }

    /// Appends the bytes that precede the body on the wire.
    pub fn put_prefix(&self, protocol: Protocol, request_id: u32, output: &mut Vec<u8>) {
        let size = self.bytes.len();
        match protocol {
            Protocol::Nats | Protocol::CentrifugoApi => {}
            Protocol::Centrifugo => put_header(BINARY, size, output),
            Protocol::Millrace => {
                let mut field = Vec::with_capacity(6);
                put_request_id(request_id, &mut field);
                put_header(BINARY, field.len() + size, output);
                output.extend(field);
            }
        }
    }

    /// Returns the size of the batch and the offset of the timestamp within it.
    #[must_use]
    pub fn batch_layout(&self) -> Option<(usize, usize)> {
        let batch = self.batch_at?;
        Some((self.bytes.len() - batch, self.timestamp_at? - batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamping_a_batch_updates_its_checksum() {
        let mut publication = Publication::new(vec![1; 100], Some(60), Some(10)).unwrap();
        publication.stamp(Protocol::Millrace, 0x0102);
        let body = publication.body();
        assert_eq!(body[60..68], [2, 1, 0, 0, 0, 0, 0, 0]);
        assert_eq!(body[27..31], crc32c(&body[31..]).to_be_bytes());
        assert_eq!(publication.batch_layout(), Some((90, 50)));
        assert!(Publication::new(vec![0; 7], Some(0), None).is_err());
    }
}
