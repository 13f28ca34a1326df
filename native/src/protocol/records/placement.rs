//! The rules for the keys of state topics and of visitors: a key is short enough to be looked up, and is in the partition that
//! Kafka's default partitioner chooses.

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
    /// A record without a key may be in any partition.
    #[must_use]
    pub fn check(self, key: Option<&[u8]>) -> Option<Violation> {
        let key = key?;
        if (murmur2(key) & 0x7fff_ffff).checked_rem(self.partitions_count) != Some(self.partition) {
            return Some(Violation::WrongPartition);
        }
        (key.len() > KEY_SIZE_MAX).then_some(Violation::KeyTooLarge)
    }

    /// Returns the index of the first record whose key breaks a rule, and that rule. The caller must have bounded the work by
    /// scanning the batch.
    ///
    /// # Errors
    /// The records cannot be decoded.
    pub fn find_invalid_key(self, batch: &[u8], size_max: usize) -> Result<Option<(i32, Violation)>, RecordError> {
        for (index, record) in (0..).zip(&Records::open(batch, size_max)?) {
            let record = record?;
            match self.check(record.key) {
                // A long key may be older than the state topic, and must remain deletable.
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
