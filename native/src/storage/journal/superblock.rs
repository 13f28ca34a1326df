//! The superblock of a data directory. It names the current *incarnation*, which is one run of the directory from one recovery to
//! the next, and lists that run's write-ahead journals.
//!
//! Writing it is the atomic step that completes recovery. A crash before that repeats the whole recovery from the old
//! incarnation's journals and checkpoints. After it, those are obsolete (durability.md rule 4).

use super::header::Incarnation;
use crate::storage::types::fields::{FieldReader, FieldWriter};
use std::path::PathBuf;

pub const SUPERBLOCK_MAGIC: u32 = 0x4d52_5342;
/// Base name of the two superblock copies in the data directory.
pub const SUPERBLOCK_NAME: &str = "superblock";

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Superblock {
    /// The id of the data directory. The first block of each of its journals repeats it (rule 11).
    pub directory: [u8; 16],
    pub incarnation: Incarnation,
    /// One per shard, in shard order.
    pub journals: Vec<JournalLocation>,
}

/// The location and limits of one journal file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalLocation {
    /// Relative to the data directory, so that a copy of the directory uses its own journals.
    pub path: PathBuf,
    /// Maximum size of the file in bytes.
    pub size: u64,
    /// How far past the last intact write an in-flight write of this incarnation can lie (rule 6).
    pub search_size: u64,
}

impl Superblock {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut fields = FieldWriter::default();
        fields.raw(&self.directory);
        fields.u64(self.incarnation.number);
        fields.raw(&self.incarnation.nonce);
        fields.u32(self.journals.len() as u32);
        for journal in &self.journals {
            fields.u64(journal.size);
            fields.u64(journal.search_size);
            fields.sized(journal.path.to_string_lossy().as_bytes());
        }
        fields.bytes
    }

    /// Returns `None` if the bytes are not a superblock. The enclosing checksum has already been verified.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = FieldReader::new(bytes);
        let directory = fields.array()?;
        let incarnation = Incarnation { number: fields.u64()?, nonce: fields.array()? };
        let count = fields.u32()?;
        let mut journals = Vec::new();
        for _ in 0..count {
            let size = fields.u64()?;
            let search_size = fields.u64()?;
            let path = PathBuf::from(std::str::from_utf8(fields.sized()?).ok()?);
            journals.push(JournalLocation { path, size, search_size });
        }
        (fields.left() == 0).then_some(Self { directory, incarnation, journals })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_superblock_round_trips_and_a_truncated_one_is_rejected() {
        let block = Superblock {
            directory: [1; 16],
            incarnation: Incarnation { number: 5, nonce: [9; 16] },
            journals: vec![JournalLocation { path: "journal/00000".into(), size: 1 << 29, search_size: 1 << 26 }],
        };
        let bytes = block.encode();
        assert_eq!(Superblock::decode(&bytes), Some(block));
        for cut in 0..bytes.len() {
            assert_eq!(Superblock::decode(&bytes[..cut]), None);
        }
    }
}
