//! Checks that a produced record's key is in the partition that Kafka's default partitioner chooses, and has at most
//! `KEY_SIZE_MAX` bytes. A read by key looks only in that partition, so it would miss a record that a producer had put elsewhere.
//! For example, `abc` hashes to 479,470,107, so in a topic with 4 partitions it belongs in partition 3.
//!
//! The check applies to *state topics*, which keep the current value of each key and serve reads by key. It also applies to every
//! record from a *visitor*: an untrusted client with a limited token, typically a web page. The callers are the native and the
//! TypeScript produce paths (`fast_path/record_checks.rs`, `binding/codec.rs`), and `visitor.rs`.

use super::decode::{RecordError, Records};
use super::key_set::KEY_SIZE_MAX;
use super::rules::Violation;

/// The partition that a batch was sent to, and how many its topic has.
#[derive(Clone, Copy, Debug)]
pub struct Placement {
    pub partition: u32,
    pub partitions_count: u32,
}

impl Placement {
    /// Returns the rule that the key breaks, if any. A record without a key may be in any partition.
    #[must_use]
    pub fn check(self, key: Option<&[u8]>) -> Option<Violation> {
        let key = key?;
        if (murmur2(key) & 0x7fff_ffff).checked_rem(self.partitions_count) != Some(self.partition) {
            return Some(Violation::WrongPartition);
        }
        (key.len() > KEY_SIZE_MAX).then_some(Violation::KeyTooLarge)
    }

    /// Returns the index of the first record whose key breaks a rule, and that rule. `size_max` limits the decompressed size.
    /// This visits every record, so the caller must already have validated the batch, which limits how much work it can cause.
    ///
    /// # Errors
    /// The records cannot be decoded.
    pub fn find_invalid_key(self, batch: &[u8], size_max: usize) -> Result<Option<(i32, Violation)>, RecordError> {
        for (index, record) in (0..).zip(&Records::open(batch, size_max)?) {
            let record = record?;
            match self.check(record.key) {
                // A tombstone may have a long key. The key may have been written before the topic became a state topic, and it
                // must remain possible to delete it.
                Some(Violation::KeyTooLarge) if record.value.is_none() => {}
                Some(violation) => return Ok(Some((index, violation))),
                None => {}
            }
        }
        Ok(None)
    }
}

/// The hash of Kafka's default partitioner, as in packages/protocol/src/records/murmur2.ts.
#[must_use]
pub fn murmur2(bytes: &[u8]) -> u32 {
    let mix = |value: u32| value.wrapping_mul(0x5bd1_e995);
    let (words, rest) = bytes.as_chunks();
    let mut hash = 0x9747_b28c ^ bytes.len() as u32;
    for word in words {
        let word = mix(u32::from_le_bytes(*word));
        hash = mix(hash) ^ mix(word ^ (word >> 24));
    }
    if !rest.is_empty() {
        hash = mix(hash ^ rest.iter().rfold(0, |word, byte| (word << 8) | u32::from(*byte)));
    }
    hash = mix(hash ^ (hash >> 13));
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_matches_the_vectors_of_kafka() {
        let hashes = ["21", "foobar", "a-little-bit-long-string", "abc"].map(|key| murmur2(key.as_bytes()) as i32);
        assert_eq!(hashes, [-973_932_308, -790_332_482, -985_981_536, 479_470_107]);
    }
}
