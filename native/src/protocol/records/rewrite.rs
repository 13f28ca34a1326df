//! Rebuilds a batch from some of its records, for compaction. The result keeps the base offset, last offset delta, leader
//! epoch and producer fields of the original, so offsets and sequence numbers never change.

use super::batch::{Attributes, BatchHeader, HEADER_SIZE, NO_TIMESTAMP, stamp_compacted, stamp_compression};
use super::compression::{Compression, Decompressor, compress_with_level};
use super::decode::{RecordError, RecordParser, split_payload};
use super::scan::DECOMPRESSED_SIZE_MAX;
use super::varint::{take_varlong, varint_size, write_varint};

/// The factor by which a rewrite can enlarge a batch's records. A delete horizon, the time after which tombstones may be removed,
/// becomes the base of every timestamp delta. That adds up to 10 bytes to each record, and the smallest record has 7.
const GROWTH_MAX: usize = 3;
/// Tried in order if a rewritten batch is too large. Every client reads gzip, but only zstd finds repeats that are far apart.
const DENSER: [(Compression, i32); 2] = [(Compression::Gzip, 9), (Compression::Zstd, 19)];

/// A record that is still encoded, with the fields that compaction decides by.
#[derive(Clone, Copy, Debug)]
pub struct StoredRecord<'bytes> {
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<&'bytes [u8]>,
    pub has_value: bool,
    /// The whole record, including its length.
    encoded: &'bytes [u8],
}

/// Reads the records of one batch after another, reusing one buffer for their decompressed bytes.
#[derive(Default)]
pub struct RecordReader {
    decompressed: Vec<u8>,
}

impl RecordReader {
    /// The caller is responsible for checking the CRC.
    ///
    /// # Errors
    /// Fails if the header is invalid, or the records do not decompress within the limit that produce validation applies.
    pub fn open<'bytes>(&'bytes mut self, batch: &'bytes [u8]) -> Result<StoredRecords<'bytes>, RecordError> {
        let (header, compression, payload) = split_payload(batch)?;
        let parser = RecordParser::new(header);
        if compression == Compression::None {
            return Ok(StoredRecords { parser, rest: payload });
        }
        let size_max = DECOMPRESSED_SIZE_MAX * if header.attributes.has_delete_horizon() { GROWTH_MAX } else { 1 };
        let mut stream = Decompressor::new(compression, payload, size_max);
        self.decompressed.clear();
        while stream.advance()? {
            self.decompressed.extend_from_slice(stream.chunk());
        }
        Ok(StoredRecords { parser, rest: &self.decompressed })
    }
}

#[derive(Clone)]
pub struct StoredRecords<'bytes> {
    parser: RecordParser,
    rest: &'bytes [u8],
}

impl<'bytes> StoredRecords<'bytes> {
    /// Returns the next record, or `None` after the last.
    ///
    /// # Errors
    /// Fails if the record is malformed, or the batch has more or fewer records than its header declares.
    #[inline]
    pub fn take(&mut self) -> Result<Option<StoredRecord<'bytes>>, RecordError> {
        let start = self.rest;
        let Some(fields) = self.parser.take(&mut self.rest, |_, _| {})? else { return Ok(None) };
        let encoded = &start[..start.len() - self.rest.len()];
        let has_value = fields.value.is_some();
        Ok(Some(StoredRecord { offset: fields.offset, timestamp: fields.timestamp, key: fields.key, has_value, encoded }))
    }
}

/// Builds one batch after another, reusing its buffers and its zstd context.
#[derive(Default)]
pub struct BatchRewriter {
    /// The original header, followed by the records pushed so far.
    batch: Vec<u8>,
    compressed: Vec<u8>,
    count: i32,
    max_timestamp: i64,
    new_horizon_ms: Option<i64>,
    zstd: Option<zstd::bulk::Compressor<'static>>,
}

impl BatchRewriter {
    /// Starts a copy of `original` without records. A `new_horizon_ms` becomes its delete horizon (KIP-534). That takes the
    /// place of the first timestamp, so every record's timestamp delta is encoded anew.
    pub fn begin(&mut self, original: &[u8], new_horizon_ms: Option<i64>) {
        self.batch.clear();
        self.batch.extend_from_slice(&original[..HEADER_SIZE]);
        (self.count, self.max_timestamp, self.new_horizon_ms) = (0, NO_TIMESTAMP, new_horizon_ms);
    }

    #[inline]
    pub fn push(&mut self, record: &StoredRecord<'_>) {
        self.count += 1;
        self.max_timestamp = self.max_timestamp.max(record.timestamp);
        let Some(horizon_ms) = self.new_horizon_ms else { return self.batch.extend_from_slice(record.encoded) };
        let mut rest = record.encoded;
        take_varlong(&mut rest).expect("a parsed record has a length");
        let attributes = *rest.split_off_first().expect("a parsed record has attributes");
        take_varlong(&mut rest).expect("a parsed record has a timestamp delta");
        let delta = record.timestamp.saturating_sub(horizon_ms);
        write_varint(&mut self.batch, (1 + varint_size(delta) + rest.len()) as i64);
        self.batch.push(attributes);
        write_varint(&mut self.batch, delta);
        self.batch.extend_from_slice(rest);
    }

    /// Completes the batch with the codec of the original, whose header is `header`. A batch can grow, through its delete
    /// horizon or because its producer compressed harder. If it exceeds `size_max`, denser codecs are tried; `None` means that
    /// none was enough.
    pub fn finish(&mut self, header: &BatchHeader, size_max: usize) -> Option<&[u8]> {
        self.stamp(header);
        let codec = match self.count {
            0 => Compression::None,
            _ => Compression::from_id(header.attributes.compression_id()).expect("the records were decompressed"),
        };
        if codec == Compression::None && self.batch.len() <= size_max {
            stamp_compression(&mut self.batch, codec as u8);
            return Some(&self.batch);
        }
        let mut choices = std::iter::once((codec, None)).chain(DENSER.map(|(codec, level)| (codec, Some(level))));
        let (codec, _) = choices.find(|(codec, level)| self.compress(*codec, *level) <= size_max)?;
        stamp_compression(&mut self.compressed, codec as u8);
        Some(&self.compressed)
    }

    fn stamp(&mut self, header: &BatchHeader) {
        let bits = header.attributes.0;
        let (bits, first_timestamp) = match self.new_horizon_ms {
            _ if self.count == 0 => (bits & !Attributes::DELETE_HORIZON, NO_TIMESTAMP),
            Some(horizon_ms) => (bits | Attributes::DELETE_HORIZON, horizon_ms),
            None => (bits, header.first_timestamp),
        };
        // An empty batch keeps its timestamp, because producer state expires by it. No batch gets a later one, because only
        // the header's timestamp was checked on produce, and retention relies on it.
        let max_timestamp = if self.count == 0 { header.max_timestamp } else { self.max_timestamp.min(header.max_timestamp) };
        stamp_compacted(&mut self.batch, Attributes(bits), first_timestamp, max_timestamp, self.count);
    }

    /// Fills `compressed` and returns its size.
    fn compress(&mut self, codec: Compression, level: Option<i32>) -> usize {
        let (header, records) = self.batch.split_at(HEADER_SIZE);
        let payload = if (codec, level) == (Compression::Zstd, None) {
            // Creating a context takes longer than compressing a small batch.
            let context = self.zstd.get_or_insert_with(zstd::bulk::Compressor::default);
            context.compress(records).expect("compressing to memory cannot fail")
        } else {
            compress_with_level(codec, level, records)
        };
        self.compressed.clear();
        self.compressed.extend_from_slice(header);
        self.compressed.extend_from_slice(&payload);
        self.compressed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::sim::Random;
    use crate::protocol::records::build::{BatchBuilder, NewRecord};

    fn batch_of(compression: Compression, count: usize, timestamp: i64, value: &[u8]) -> Vec<u8> {
        let record = NewRecord { timestamp, key: Some(b"key"), value: Some(value), headers: &[] };
        (0..count).fold(BatchBuilder::new().compression(compression), |builder, _| builder.record(&record)).finish()
    }

    /// Rewrites all records as if the batch had this header, and returns the new header.
    fn rewrite(batch: &[u8], header: &BatchHeader, size_max: usize) -> Option<BatchHeader> {
        let (mut reader, mut rewriter) = (RecordReader::default(), BatchRewriter::default());
        let mut records = reader.open(batch).unwrap();
        rewriter.begin(batch, None);
        while let Some(record) = records.take().unwrap() {
            rewriter.push(&record);
        }
        rewriter.finish(header, size_max).map(|rewritten| split_payload(rewritten).unwrap().0)
    }

    #[test]
    fn a_record_does_not_raise_the_timestamp_that_its_producer_declared() {
        let batch = batch_of(Compression::None, 1, i64::MAX / 2, b"value");
        let header = BatchHeader { max_timestamp: 1000, ..split_payload(&batch).unwrap().0 };
        assert_eq!(rewrite(&batch, &header, usize::MAX).unwrap().max_timestamp, 1000);
    }

    #[test]
    fn a_batch_whose_repeats_are_too_far_apart_for_its_codec_and_gzip_falls_back_to_zstd() {
        let mut random = Random::new(1);
        let value: Vec<u8> = (0..50_000).map(|_| random.number() as u8).collect();
        let batch = batch_of(Compression::Lz4, 10, 5, &value);
        let rewritten = rewrite(&batch, &split_payload(&batch).unwrap().0, 100_000).unwrap();
        assert_eq!(rewritten.attributes.compression_id(), Compression::Zstd as u8);
    }
}
