//! Record batch v2, treated as opaque: header parsing, the validation done on append, and the fields that the leader stamps
//! into the header. The records themselves are not read here: `scan.rs` validates them.
//!
//! ```text
//!  at size field                      covered by the batch's CRC
//!   0   8  base offset                no: stamped by the leader
//!   8   4  length: bytes from 12 on   no
//!  12   4  partition leader epoch     no: stamped by the leader
//!  16   1  magic                      no; same position in magic 0 and 1
//!  17   4  crc                        no
//!  21   2  attributes                 yes, and everything from here to the end
//!  23   4  last offset delta
//!  27   8  first timestamp
//!  35   8  max timestamp
//!  43   8  producer id
//!  51   2  producer epoch
//!  53   4  base sequence
//!  57   4  records count
//!  61   …  records
//! ```
//! All integers are big-endian.

mod error;
mod header;
mod split;
mod stamp;
mod validate;

pub use error::BatchError;
pub use header::{Attributes, BatchHeader, size_of_batch};
pub use split::{SplitBatches, split_batches};
pub use stamp::{Stamp, stamp_assigned, stamp_compacted, stamp_compression, stamp_log_append_time};
pub use validate::{BatchRules, Origin, validate};

pub const HEADER_SIZE: usize = 61;
/// Size of the base offset and length fields, which must be read to find the end of a batch.
pub const PREFIX_SIZE: usize = 12;
/// The largest offset that a JavaScript number represents exactly. No log may exceed it.
pub const OFFSET_MAX: i64 = (1 << 53) - 1;
/// The largest timestamp that a client may send, also limited by JavaScript numbers. It falls in the year 287,396.
pub const TIMESTAMP_MAX: i64 = OFFSET_MAX;
/// Value of the first and max timestamp fields when the batch has no timestamp.
pub const NO_TIMESTAMP: i64 = -1;
/// Value of the producer id field when the producer is not idempotent.
pub const NO_PRODUCER_ID: i64 = -1;

const LENGTH_AT: usize = 8;
const LEADER_EPOCH_AT: usize = 12;
const MAGIC_AT: usize = 16;
const CRC_AT: usize = 17;
/// Position of the attributes field, where the range covered by the CRC starts.
pub(crate) const ATTRIBUTES_AT: usize = 21;
const FIRST_TIMESTAMP_AT: usize = 27;
const MAX_TIMESTAMP_AT: usize = 35;
const PRODUCER_ID_AT: usize = 43;
const RECORDS_COUNT_AT: usize = 57;
const MAGIC: i8 = 2;

fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("a range of N bytes")
}

#[cfg(test)]
mod tests;
