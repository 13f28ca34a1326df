//! The subset of the Kafka protocol that a single-partition producer and a single-topic consumer need: Produce v9 and Fetch
//! v12, which identify topics by name. Every frame is length-prefixed.

const PRODUCE: (i16, i16) = (0, 9);
const FETCH: (i16, i16) = (1, 12);
const CLIENT: &str = "bench";
const TIMEOUT_MS: i32 = 30_000;
/// The Java consumer's defaults.
const WAIT_MS: i32 = 500;
const PARTITION_SIZE_MAX: i32 = 1 << 20;
const FETCH_SIZE_MAX: i32 = 50 << 20;

/// Encodes a Produce request for partition 0 with `acks=all`.
#[must_use]
pub fn produce(correlation_id: i32, topic: &str, batch: &[u8]) -> Vec<u8> {
    let mut frame = Frame::new(PRODUCE, correlation_id);
    frame.unsigned(0); // no transactional id
    frame.put(&(-1_i16).to_be_bytes()).put(&TIMEOUT_MS.to_be_bytes());
    frame.unsigned(2).text(topic).unsigned(2).put(&0_i32.to_be_bytes());
    frame.unsigned(batch.len() + 1).put(batch);
    frame.tags(3).finish()
}

/// A partition and the offset to fetch from.
pub type FetchPosition = (i32, i64);

/// Encodes a Fetch request without a session, so every request lists all partitions.
#[must_use]
pub fn fetch(correlation_id: i32, topic: &str, positions: &[FetchPosition]) -> Vec<u8> {
    let mut frame = Frame::new(FETCH, correlation_id);
    let unset = (-1_i32).to_be_bytes();
    frame.put(&unset).put(&WAIT_MS.to_be_bytes()).put(&1_i32.to_be_bytes()).put(&FETCH_SIZE_MAX.to_be_bytes()).put(&[0]);
    frame.put(&0_i32.to_be_bytes()).put(&(-1_i32).to_be_bytes());
    frame.unsigned(2).text(topic).unsigned(positions.len() + 1);
    for (partition, offset) in positions {
        frame.put(&partition.to_be_bytes()).put(&unset).put(&offset.to_be_bytes()).put(&unset);
        frame.put(&(-1_i64).to_be_bytes()).put(&PARTITION_SIZE_MAX.to_be_bytes()).tags(1);
    }
    // No forgotten topics and no rack id.
    frame.tags(1).unsigned(1).unsigned(1).tags(1).finish()
}

/// Returns the first complete frame without its length prefix and the bytes consumed, or `None` if more bytes are needed.
#[must_use]
pub fn split(input: &[u8]) -> Option<(&[u8], usize)> {
    let (size, rest) = input.split_first_chunk::<4>()?;
    let size = u32::from_be_bytes(*size) as usize;
    rest.get(..size).map(|frame| (frame, size + 4))
}

/// Checks a Produce response.
///
/// # Errors
/// Returns a message if the batch was rejected or the response is malformed.
pub fn read_produced(frame: &[u8]) -> Result<(), String> {
    let mut response = ResponseReader(frame);
    response.skip(5)?;
    response.expect_single_element()?;
    response.compact_bytes()?;
    response.expect_single_element()?;
    response.skip(4)?;
    response.error("a batch was rejected")
}

/// Returns each partition's batches from a Fetch response. They may be empty.
///
/// # Errors
/// Returns a message if the response has an error code or is malformed.
pub fn read_fetched(frame: &[u8]) -> Result<Vec<(i32, &[u8])>, String> {
    let mut response = ResponseReader(frame);
    response.skip(9)?;
    response.error("a fetch was rejected")?;
    response.skip(4)?;
    response.expect_single_element()?;
    response.compact_bytes()?;
    let count = response.unsigned()?.saturating_sub(1);
    (0..count).map(|_| response.partition()).collect()
}

struct Frame(Vec<u8>);

impl Frame {
    fn new((key, version): (i16, i16), correlation_id: i32) -> Self {
        let mut frame = Self(vec![0; 4]);
        frame.put(&key.to_be_bytes()).put(&version.to_be_bytes()).put(&correlation_id.to_be_bytes());
        frame.put(&(CLIENT.len() as i16).to_be_bytes()).put(CLIENT.as_bytes()).tags(1);
        frame
    }

    fn put(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend(bytes);
        self
    }

    fn unsigned(&mut self, mut value: usize) -> &mut Self {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
        self
    }

    fn text(&mut self, text: &str) -> &mut Self {
        self.unsigned(text.len() + 1).put(text.as_bytes())
    }

    /// Ends `count` structs, each with an empty list of tagged fields.
    fn tags(&mut self, count: usize) -> &mut Self {
        self.0.resize(self.0.len() + count, 0);
        self
    }

    fn finish(&mut self) -> Vec<u8> {
        let size = (self.0.len() - 4) as u32;
        self.0[..4].copy_from_slice(&size.to_be_bytes());
        std::mem::take(&mut self.0)
    }
}

/// The unread part of a response.
struct ResponseReader<'bytes>(&'bytes [u8]);

impl<'bytes> ResponseReader<'bytes> {
    fn take(&mut self, size: usize) -> Result<&'bytes [u8], String> {
        let (bytes, rest) = self.0.split_at_checked(size).ok_or("truncated response")?;
        self.0 = rest;
        Ok(bytes)
    }

    fn skip(&mut self, size: usize) -> Result<(), String> {
        self.take(size).map(drop)
    }

    fn unsigned(&mut self) -> Result<usize, String> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.take(1)?[0];
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err("varint is too long".to_owned())
    }

    fn compact_bytes(&mut self) -> Result<&'bytes [u8], String> {
        let size = self.unsigned()?;
        self.take(size.saturating_sub(1))
    }

    /// Reads the length of a compact array that must have exactly one element.
    fn expect_single_element(&mut self) -> Result<(), String> {
        let count = self.unsigned()?;
        if count == 2 {
            Ok(())
        } else {
            Err(format!("expected an array of one element, got {}", count.saturating_sub(1)))
        }
    }

    /// Reads one partition of a Fetch response.
    fn partition(&mut self) -> Result<(i32, &'bytes [u8]), String> {
        let index = self.take(4)?.first_chunk().map_or(-1, |bytes| i32::from_be_bytes(*bytes));
        self.error("a partition returned an error")?;
        self.skip(24)?;
        // The list of aborted transactions must be empty, since the workload uses no transactions.
        if self.unsigned()? > 1 {
            return Err("unexpected aborted transaction".to_owned());
        }
        self.skip(4)?;
        let batches = self.compact_bytes()?;
        self.tags()?;
        Ok((index, batches))
    }

    /// Reads the tagged fields, of which this client expects none.
    fn tags(&mut self) -> Result<(), String> {
        match self.unsigned()? {
            0 => Ok(()),
            count => Err(format!("{count} unexpected tagged fields")),
        }
    }

    fn error(&mut self, what: &str) -> Result<(), String> {
        match self.take(2)? {
            [0, 0] => Ok(()),
            code => Err(format!("{what}: error {}", i16::from_be_bytes([code[0], code[1]]))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_match_the_kafka_wire_format() {
        let request = produce(7, "t", b"batch");
        let (frame, used) = split(&request).unwrap();
        assert_eq!(used, request.len());
        assert_eq!(frame[..8], [0, 0, 0, 9, 0, 0, 0, 7]);
        assert_eq!(frame[15..], *b"\x00\x00\xff\xff\x00\x00\x75\x30\x02\x02t\x02\0\0\0\0\x06batch\0\0\0");
        assert!(split(&request[..request.len() - 1]).is_none());
        let request = fetch(8, "t", &[(0, 300)]);
        assert_eq!(
            request[request.len() - 27..],
            [0, 0, 0, 0, 0, 0, 1, 44, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 0, 16, 0, 0, 0, 0, 1, 1, 0]
                [2..]
        );
    }

    #[test]
    fn parses_responses_and_reports_error_codes() {
        let produced = |code: u8| [&b"\0\0\0\x07\0\x02\x02t\x02\0\0\0\0\0"[..], &[code], &[0; 30]].concat();
        assert!(read_produced(&produced(0)).is_ok());
        assert_eq!(read_produced(&produced(3)), Err("a batch was rejected: error 3".to_owned()));
        let head = b"\0\0\0\x08\0\0\0\0\0\0\0\0\0\0\0\x02\x02t\x03\0\0\0\0\0\0";
        let second = [&b"\0\0\0\x05\0\0"[..], &[0; 24], &[0], &[255; 4], b"\x01\0"].concat();
        let fetched = [&head[..], &[0; 24], &[0], &[255; 4], b"\x04abc\0", &second, b"\0\0"].concat();
        assert_eq!(read_fetched(&fetched), Ok(vec![(0, &b"abc"[..]), (5, &b""[..])]));
        assert!(read_fetched(&fetched[..40]).is_err());
    }
}
