//! Walks the records of an untrusted batch while it is decompressed. Keys, values and headers are checked for their framing
//! and skipped, so nothing is allocated per record and no record has to fit in memory. Produce validation and timestamp
//! search use this.

use super::compression::{Compression, CompressionError, Decompressor};
use super::decode::{Fields, Input, RecordError, RecordParser, split_payload};
use super::varint::{take_varint, take_varlong};

/// The broker does not decompress a batch's records beyond this size. It bounds the time that one batch can take.
pub const DECOMPRESSED_SIZE_MAX: usize = 64 << 20;
/// A shard's own thread does not decompress a batch beyond this size, which takes it a few milliseconds at worst.
pub const INLINE_SIZE_MAX: usize = 1 << 20;
/// A batch that expands to more than this multiple of its size is treated as a possible decompression bomb.
pub const FREE_RATIO: usize = 16;
/// Parsing a record or a header takes about as long as decompressing this many bytes. Counting bytes alone would miss that cost,
/// because an empty header takes only two.
const ELEMENT_COST: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordSummary {
    /// The record's place in its batch.
    pub index: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub has_key: bool,
}

pub struct RecordScanner<'batch> {
    parser: RecordParser,
    stream: Stream<'batch>,
}

impl<'batch> RecordScanner<'batch> {
    /// `size_max` limits the decompressed size of a compressed batch. The caller is responsible for checking the CRC.
    ///
    /// # Errors
    /// Fails if the header is invalid or the batch is truncated.
    pub fn new(batch: &'batch [u8], size_max: usize) -> Result<Self, RecordError> {
        let (header, compression, payload) = split_payload(batch)?;
        let size_max = if compression == Compression::None { payload.len() } else { size_max };
        let stream = Stream { chunks: Decompressor::new(compression, payload, size_max), at: 0, remaining: 0, error: None };
        Ok(Self { parser: RecordParser::new(header), stream })
    }

    /// Like `new`, for a compressed batch that is scanned on a shard's own thread. `size_max` also limits the cost of its records
    /// and headers.
    ///
    /// # Errors
    /// As for `new`.
    pub fn inline(batch: &'batch [u8], size_max: usize) -> Result<Self, RecordError> {
        Self::new(batch, size_max).map(|scanner| scanner.with_elements_max(size_max / ELEMENT_COST))
    }

    /// Limits the number of records and headers.
    #[must_use]
    pub fn with_elements_max(mut self, elements_max: usize) -> Self {
        self.parser.elements_max = elements_max;
        self
    }

    /// Checks that the batch holds exactly the records that its header declares, each well-formed and in offset order.
    ///
    /// # Errors
    /// The first defect found.
    pub fn validate(&mut self) -> Result<(), RecordError> {
        self.find(|_| false).map(|_| ())
    }

    /// Returns the first record that matches. If none does, the whole batch has been validated.
    ///
    /// # Errors
    /// The first defect found before a match.
    pub fn find(&mut self, is_match: impl FnMut(&RecordSummary) -> bool) -> Result<Option<RecordSummary>, RecordError> {
        let found = self.find_in_stream(is_match);
        // To the parser, a stream that failed looks as if it had ended.
        self.stream.error.take().map_or(found, |error| Err(error.into()))
    }

    /// Decompresses the rest of the batch without parsing it.
    ///
    /// # Errors
    /// The stream is corrupt or too large.
    pub fn skip_rest(&mut self) -> Result<(), RecordError> {
        self.stream.skip_to_end();
        self.stream.error.take().map_or(Ok(()), |error| Err(error.into()))
    }

    /// The work done so far, also by a scan that failed: the bytes decompressed, and `ELEMENT_COST` for each record and header.
    #[must_use]
    pub fn cost(&self) -> usize {
        self.stream.chunks.size() + self.stream.chunks.discarded_size() + self.parser.elements_count * ELEMENT_COST
    }

    fn find_in_stream(&mut self, mut is_match: impl FnMut(&RecordSummary) -> bool) -> Result<Option<RecordSummary>, RecordError> {
        let Self { parser, stream } = self;
        while parser.expects_more() {
            if !stream.fill() {
                return Err(RecordError::Missing { index: parser.index });
            }
            // Records that lie within the current chunk, as all uncompressed ones do, are parsed as slices.
            let mut unread = stream.unread();
            let mut found = None;
            while found.is_none() && parser.expects_more() {
                let Some(mut body) = take_whole_record(&mut unread) else { break };
                found = Some(summarize(parser, &mut body)?).filter(&mut is_match);
            }
            let is_chunk_used_up = unread.is_empty();
            stream.at = stream.chunks.chunk().len() - unread.len();
            if found.is_none() && parser.expects_more() && !is_chunk_used_up {
                stream.remaining = usize::MAX;
                stream.remaining = parser.length(stream)?;
                found = Some(summarize(parser, stream)?).filter(&mut is_match);
            }
            if found.is_some() {
                return Ok(found);
            }
        }
        match stream.skip_to_end() {
            0 => Ok(None),
            count => Err(RecordError::TrailingBytes { count }),
        }
    }
}

/// Takes a record's length and body, if both are complete.
#[inline]
fn take_whole_record<'bytes>(bytes: &mut &'bytes [u8]) -> Option<&'bytes [u8]> {
    let mut rest = *bytes;
    let size = usize::try_from(rest.varint()?).ok()?;
    let body = rest.split_off(..size)?;
    *bytes = rest;
    Some(body)
}

#[inline]
fn summarize<I: Input>(parser: &mut RecordParser, body: &mut I) -> Result<RecordSummary, RecordError> {
    let index = parser.index;
    let Fields { offset, timestamp, key, .. } = parser.parse(body, |_, _| {})?;
    Ok(RecordSummary { index, offset, timestamp, has_key: key.is_some() })
}

/// Reads a record that spans chunks.
struct Stream<'batch> {
    chunks: Decompressor<'batch>,
    /// The read position in the current chunk.
    at: usize,
    /// Unread bytes of the current record.
    remaining: usize,
    error: Option<CompressionError>,
}

impl Stream<'_> {
    #[inline]
    fn unread(&self) -> &[u8] {
        &self.chunks.chunk()[self.at..]
    }

    /// Makes at least one byte available. Returns false if the stream has ended or failed.
    #[inline]
    fn fill(&mut self) -> bool {
        !self.unread().is_empty() || self.next_chunk()
    }

    #[cold]
    fn next_chunk(&mut self) -> bool {
        self.at = 0;
        self.error.is_none() && self.chunks.advance().map_err(|error| self.error = Some(error)).unwrap_or(false)
    }

    fn skip_to_end(&mut self) -> usize {
        let mut count = self.unread().len();
        while self.next_chunk() {
            count += self.unread().len();
        }
        count
    }

    /// Reads a varint with `take`.
    #[inline]
    fn read<T>(&mut self, take: impl Fn(&mut &[u8]) -> Option<T>) -> Option<T> {
        let mut unread = self.unread();
        let size_before = unread.len();
        let Some(value) = take(&mut unread) else { return take(&mut self.copy_varint()?.as_slice()) };
        let size = size_before - unread.len();
        self.remaining = self.remaining.checked_sub(size)?;
        self.at += size;
        Some(value)
    }

    /// Collects the bytes of a varint that spans chunks.
    #[cold]
    fn copy_varint(&mut self) -> Option<[u8; 10]> {
        let mut bytes = [0; 10];
        for byte in &mut bytes {
            *byte = self.fill().then(|| self.unread()[0])?;
            self.bytes(1)?;
            if *byte < 0x80 {
                break;
            }
        }
        Some(bytes)
    }
}

impl Input for Stream<'_> {
    type Bytes = ();

    #[inline]
    fn varint(&mut self) -> Option<i32> {
        self.read(|bytes| take_varint(bytes).ok())
    }

    fn varlong(&mut self) -> Option<i64> {
        self.read(|bytes| take_varlong(bytes).ok())
    }

    #[inline]
    fn bytes(&mut self, mut size: usize) -> Option<()> {
        self.remaining = self.remaining.checked_sub(size)?;
        while size > self.unread().len() {
            size -= self.unread().len();
            self.next_chunk().then_some(())?;
        }
        self.at += size;
        Some(())
    }

    fn remaining(&self) -> usize {
        self.remaining
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::batch::{HEADER_SIZE, stamp_compression};
    use crate::protocol::records::build::{BatchBuilder, NewRecord};
    use crate::protocol::records::compression::{check_java_compatible, compress};
    use crate::protocol::records::decode::Records;
    use proptest::prelude::*;

    fn records(count: i64, value_size: usize) -> BatchBuilder {
        let value = vec![7; value_size];
        (0..count).fold(BatchBuilder::new(), |builder, index| {
            let key = (index % 3 != 2).then_some(b"key".as_slice());
            builder.record(&NewRecord { timestamp: index << 20, key, value: Some(&value), headers: &[(b"name", None)] })
        })
    }

    /// Compresses an uncompressed batch as one zstd frame per `chunk_size` bytes. Each frame is decoded as its own chunk.
    fn in_chunks(batch: &[u8], chunk_size: usize) -> Vec<u8> {
        let mut compressed = batch[..HEADER_SIZE].to_vec();
        compressed.extend(batch[HEADER_SIZE..].chunks(chunk_size).flat_map(|chunk| compress(Compression::Zstd, chunk)));
        stamp_compression(&mut compressed, Compression::Zstd as u8);
        compressed
    }

    #[test]
    fn finds_records_in_batches_of_many_chunks_with_every_codec() {
        for compression in Compression::ALL {
            for (count, value_size) in [(5000, 30), (4, 100_000)] {
                let builder = records(count, value_size).compression(compression);
                let batch = builder.finish();
                let scanner = || RecordScanner::new(&batch, builder.records_size()).unwrap();
                assert_eq!(scanner().validate(), Ok(()));
                assert_eq!(scanner().find(|record| !record.has_key).unwrap().unwrap().index, 2);
                let last = scanner().find(|record| record.timestamp > (count - 2) << 20).unwrap().unwrap();
                assert_eq!((last.offset, last.timestamp), (count - 1, (count - 1) << 20));
            }
        }
    }

    #[test]
    fn accepts_batches_captured_from_java_and_librdkafka() {
        for client in ["java", "kcat"] {
            for compression in Compression::ALL {
                let codec = compression.name();
                let path = format!("{}/fuzz/corpus/records/{client}-{codec}", env!("CARGO_MANIFEST_DIR"));
                let batch = std::fs::read(&path).unwrap();
                assert_eq!(RecordScanner::new(&batch, 1 << 20).unwrap().validate(), Ok(()), "{path}");
                assert_eq!(check_java_compatible(compression, &batch[HEADER_SIZE..]), Ok(()), "{path}");
            }
        }
    }

    #[test]
    fn accepts_a_chunk_boundary_inside_any_field() {
        let batch = records(3, 70).finish();
        for chunk_size in 1..100 {
            assert_eq!(RecordScanner::new(&in_chunks(&batch, chunk_size), 1000).unwrap().validate(), Ok(()), "{chunk_size}");
        }
    }

    #[test]
    fn stops_decompressing_at_the_size_limit() {
        for compression in &Compression::ALL[1..] {
            let batch = records(1, 1 << 20).compression(*compression).finish();
            let mut scanner = RecordScanner::new(&batch, 200_000).unwrap();
            assert_eq!(scanner.validate(), Err(CompressionError::TooLarge { size_max: 200_000 }.into()));
            assert!(scanner.stream.chunks.size() <= 200_000);
        }
    }

    #[test]
    fn counts_records_and_headers_and_stops_at_their_limit() {
        let batch = records(10, 1).compression(Compression::Zstd).finish();
        let validate = |elements_max| RecordScanner::new(&batch, 1000).unwrap().with_elements_max(elements_max).validate();
        assert_eq!([20, 19, 0].map(validate), [Ok(()), Err(RecordError::TooManyElements), Err(RecordError::TooManyElements)]);
    }

    proptest! {
        #[test]
        fn agrees_with_the_decoder_on_damaged_records(at in 0usize..200, byte in any::<u8>(), chunk_size in 1usize..40) {
            let mut batch = records(4, 2).finish();
            let at = HEADER_SIZE + at % (batch.len() - HEADER_SIZE);
            batch[at] = byte;
            let is_valid = Records::open(&batch, 0).unwrap().iter().all(|record| record.is_ok());
            for batch in [in_chunks(&batch, chunk_size), batch] {
                prop_assert_eq!(RecordScanner::new(&batch, 1000).unwrap().validate().is_ok(), is_valid);
            }
        }
    }
}
