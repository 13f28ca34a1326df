//! Pure functions on byte slices: checksums, record batches and their records, compression, WebSocket masking, and the
//! checksummed envelope of Millrace's state files. Nothing here performs I/O, and no result depends on an earlier call.

pub mod batch;
pub mod build;
pub mod compression;
pub mod crc32c;
pub mod decode;
#[cfg(test)]
mod golden_tests;
pub mod key_set;
pub mod marker;
pub mod masked;
pub mod placement;
pub mod prefilter;
pub mod recompress;
pub mod rewrite;
pub mod rules;
pub mod scan;
pub mod schema_ids;
pub mod sealed;
pub mod varint;
pub mod visitor;
