//! Encodes the protobuf messages that `push/table/` sends to WebSocket clients. proto/millrace/v1/table.proto defines the fields,
//! whose numbers appear here as literals.
//!
//! A *table* is a client's subscription to the latest record, or *row*, of each key that it selects, and to every later change. A
//! *stream* is a table that gets a topic's newest records instead. The first rows that either gets are its *load*.
//!
//! Many clients may have the same table, and encoding the rows for each would be costly. Protobuf allows fields in any order, so
//! a Rows message is built in two parts. The *head* has the fields that differ between clients. The *body* has the rows, and is
//! shared. Sending 50 KB of rows to 1,000 such clients takes one body and 1,000 small heads.

use super::fields::FieldWriter;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::io::Write;

/// The numbers of the `Rows` and `Heartbeat` fields in `ServerMessage`.
const ROWS_FIELD: u8 = 29;
const HEARTBEAT_FIELD: u8 = 67;
/// Lower levels have no dynamic Huffman codes. Higher ones take twice as long, and save only a few percent more.
const GZIP_LEVEL: u32 = 3;

/// Orders rows by how recent they are: by timestamp, then partition, then offset. The default value is the lowest rank.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    pub timestamp_ms: Option<u64>,
    pub partition: u32,
    pub offset: u64,
}

impl Rank {
    /// Encodes the three fields, which have the same numbers in the messages `Row` and `Rank`.
    fn encode(self) -> FieldWriter {
        let fields = FieldWriter::new().number(3, self.partition.into()).number(4, self.offset);
        self.timestamp_ms.into_iter().fold(fields, |fields, timestamp_ms| fields.number_always(5, timestamp_ms))
    }
}

pub struct RowFields<'row> {
    pub key: Option<&'row [u8]>,
    pub value: Option<&'row [u8]>,
    pub rank: Rank,
    /// The record is too large to send, so the row has no value and no headers.
    pub is_too_large: bool,
}

/// The fields of a Rows message that are specific to one client's table.
#[derive(Default)]
pub struct RowsHead {
    pub subscription: u32,
    /// The client must forget all rows that it had before this message.
    pub is_reset: bool,
    /// The rows so far are not a state that the topic has had, so the client should not show them yet.
    pub is_partial: bool,
    /// The table now has every write that was acknowledged before the client opened it, or last asked to sync.
    pub is_synced: bool,
    /// The table is at most 2 s behind the leaders. Otherwise `lag_ms` estimates how far behind it is.
    pub is_live: bool,
    pub lag_ms: u64,
    /// Opaque bytes with which the client can resume the table on any node. Empty in most messages.
    pub checkpoint: Vec<u8>,
    /// The topic has records, but none with a key.
    pub lacks_keys: bool,
    pub sent_at_ms: u64,
    /// Set at the end of a load. The client has every row of at least this rank, and must ignore lower ones.
    pub floor: Option<Rank>,
}

fn write_bytes(field: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(FieldWriter::new().begin_bytes(field, bytes.len()).as_slice());
    out.extend_from_slice(bytes);
}

/// Encodes one element of `Rows.rows`.
pub fn encode_row<'row>(row: &RowFields, headers: impl Iterator<Item = (&'row [u8], Option<&'row [u8]>)>) -> Box<[u8]> {
    let mut rest = Vec::new();
    for (name, value) in headers {
        let mut header = Vec::new();
        write_bytes(1, name, &mut header);
        value.into_iter().for_each(|value| write_bytes(2, value, &mut header));
        write_bytes(6, &header, &mut rest);
    }
    let key_head = row.key.map_or(FieldWriter::new(), |key| FieldWriter::new().begin_bytes(1, key.len()));
    let value_head = row.value.map_or(FieldWriter::new(), |value| FieldWriter::new().begin_bytes(2, value.len()));
    let numbers = row.rank.encode().number(7, row.is_too_large.into());
    let (key, value) = (row.key.unwrap_or_default(), row.value.unwrap_or_default());
    let parts = [key_head.as_slice(), key, value_head.as_slice(), value, numbers.as_slice(), &rest];
    let head = FieldWriter::new().begin_bytes(3, parts.iter().map(|part| part.len()).sum());
    let [first, second, third, fourth, fifth, sixth] = parts;
    [head.as_slice(), first, second, third, fourth, fifth, sixth].concat().into()
}

/// Appends one element of `Rows.log_starts`, which tells the client to forget the partition's rows below `offset`.
pub fn write_log_start(partition: u32, offset: u64, body: &mut Vec<u8>) {
    write_bytes(5, FieldWriter::new().number(1, partition.into()).number(2, offset).as_slice(), body);
}

/// Appends `Rows.stream_load`. `starts` has, for each partition, the offset from which the client gets every selected record.
/// `has_older` says that there may be selected records before those offsets.
pub fn write_stream_load(starts: impl Iterator<Item = u64>, has_older: bool, body: &mut Vec<u8>) {
    let mut load = FieldWriter::new().number(2, has_older.into()).as_slice().to_vec();
    starts.for_each(|start| load.extend_from_slice(FieldWriter::new().number_always(1, start).as_slice()));
    write_bytes(16, &load, body);
}

/// Returns a replacement for `body`: the field `Rows.compressed`, which holds a gzipped `ServerMessage` with only that body.
#[must_use]
pub fn compress_rows(body: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(GZIP_LEVEL));
    let head = FieldWriter::new().begin_bytes(ROWS_FIELD, body.len());
    let written = encoder.write_all(head.as_slice()).and_then(|()| encoder.write_all(body)).and_then(|()| encoder.finish());
    let mut compressed = Vec::new();
    write_bytes(4, &written.expect("writing to memory cannot fail"), &mut compressed);
    compressed
}

/// Encodes the part of a ServerMessage that precedes a body of this size.
#[must_use]
pub fn encode_rows_head(head: &RowsHead, body_size: usize) -> Vec<u8> {
    let mut fields = FieldWriter::new()
        .number(1, head.subscription.into())
        .number(2, head.is_reset.into())
        .number(6, head.is_partial.into())
        .number(7, head.is_synced.into())
        .number(8, head.is_live.into())
        .number(9, head.lag_ms.min(u32::MAX.into()))
        .number(11, body_size as u64)
        .number(13, head.lacks_keys.into())
        .number(14, head.sent_at_ms);
    if let Some(floor) = head.floor {
        fields = fields.bytes(15, floor.encode().as_slice());
    }
    if !head.checkpoint.is_empty() {
        fields = fields.begin_bytes(10, head.checkpoint.len());
    }
    let start = FieldWriter::new().begin_bytes(ROWS_FIELD, fields.as_slice().len() + head.checkpoint.len() + body_size);
    [start.as_slice(), fields.as_slice(), &head.checkpoint].concat()
}

/// Encodes a `ServerMessage` with a Heartbeat, which has the node's clock and the time until the next heartbeat.
#[must_use]
pub fn encode_heartbeat(now_ms: u64, interval_ms: u64) -> Vec<u8> {
    let mut message = Vec::new();
    write_bytes(HEARTBEAT_FIELD, FieldWriter::new().number(1, now_ms).number(2, interval_ms).as_slice(), &mut message);
    message
}
