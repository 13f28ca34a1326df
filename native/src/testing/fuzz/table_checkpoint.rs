//! The checkpoint with which a client resumes a table.

use super::Seed;
use crate::push::table::checkpoint::{decode, encode};
use crate::storage::types::Offset;

const FINGERPRINT: u64 = 0x0123_4567_89ab_cdef;
const ENDS: [Offset; 4] = [Offset(0), Offset(300), Offset(1 << 40), Offset(i64::MAX as u64)];

pub fn run(bytes: &[u8]) {
    // The fingerprint would reject almost every mutated input, like a checksum.
    for bytes in [bytes, &[&FINGERPRINT.to_le_bytes(), bytes.get(8..).unwrap_or_default()].concat()] {
        let Some(offsets) = decode(bytes, FINGERPRINT, ENDS.into_iter()) else { continue };
        assert!(offsets.len() == ENDS.len() && offsets.iter().zip(ENDS).all(|(offset, end)| *offset <= end));
        assert_eq!(decode(&encode(FINGERPRINT, &offsets), FINGERPRINT, ENDS.into_iter()), Some(offsets));
    }
}

pub fn seeds() -> Vec<Seed> {
    [("ends", &ENDS[..]), ("fewer_partitions", &ENDS[..2])]
        .map(|(name, offsets)| (name.to_owned(), encode(FINGERPRINT, offsets)))
        .into()
}
