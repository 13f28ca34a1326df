//! Fuzzes the checkpoint record and the A/B file that holds it.

use super::superblock::read_copies;
use super::{Seed, seed};
use crate::storage::journal::ab_file::AbFile;
use crate::storage::journal::checkpoint::{CHECKPOINT_MAGIC, Checkpoint};
use crate::storage::journal::header::Incarnation;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::types::partition_record::{PartitionRecord, SegmentRecord};
use crate::storage::types::{Durability, Offset, PartitionId, Sequence, TopicId};
use std::path::Path;

pub fn run(bytes: &[u8]) {
    check(bytes);
    let copies = read_copies(CHECKPOINT_MAGIC, bytes);
    copies.valid.iter().for_each(|copy| check(&copy.payload));
}

fn check(payload: &[u8]) {
    if let Some(checkpoint) = Checkpoint::decode(payload) {
        assert_eq!(checkpoint.encode(), payload);
    }
}

pub fn seeds() -> Vec<Seed> {
    let incarnation = Incarnation { number: 5, nonce: [9; 16] };
    let empty = Checkpoint { incarnation, position: 4096, number: 1, sequence_next: Sequence(1), ..Checkpoint::default() };
    let partition = |index| PartitionRecord {
        id: PartitionId { topic: TopicId([3; 16]), index },
        durability: if index == 0 { Durability::Fsync } else { Durability::Buffered },
        ownership: 1,
        recovery_point: Offset(77),
        segments: vec![
            SegmentRecord { base: Offset(0), size: 1000, max_timestamp: 5, ..SegmentRecord::default() },
            SegmentRecord { base: Offset(40), size: 900, max_timestamp: -1, ..SegmentRecord::default() },
        ],
        epochs: LeaderEpochs::new().encode(),
        ..PartitionRecord::default()
    };
    let two = Checkpoint {
        position: 8192,
        number: 9,
        sequence_next: Sequence(40),
        partitions: vec![partition(0), partition(1)],
        ..empty.clone()
    };
    let (_, copy) = AbFile::new(CHECKPOINT_MAGIC, Path::new("/d"), "twin").next(&two.encode());
    vec![seed("empty", empty.encode()), seed("two", two.encode()), seed("copy", copy)]
}
