//! Encodes a sequence of records. This is the payload of a frame, and also the content of a Raft entry or snapshot.
//!
//! ```text
//! per record: kind u16 · size u32 · bytes
//! ```
//! ts/cluster/metadata/records/record.ts is the TypeScript counterpart.

use super::Record;
use crate::storage::types::fields::{FieldReader, FieldWriter};

#[must_use]
pub fn encode_records(records: &[Record]) -> Vec<u8> {
    let mut fields = FieldWriter::default();
    for record in records {
        fields.u16(record.kind);
        fields.sized(&record.bytes);
    }
    fields.bytes
}

/// Returns `None` unless the bytes consist entirely of complete records.
#[must_use]
pub fn decode_records(bytes: &[u8]) -> Option<Vec<Record>> {
    let mut fields = FieldReader::new(bytes);
    let mut records = Vec::new();
    while fields.left() > 0 {
        records.push(Record { kind: fields.u16()?, bytes: fields.sized()?.to_vec() });
    }
    Some(records)
}
