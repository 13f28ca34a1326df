//! Fuzzes the superblock and the A/B file that holds it.

use super::{Seed, seed};
use crate::io::disk::sim::{SimDisk, SimIo};
use crate::io::disk::task::block_on;
use crate::storage::journal::ab_file::{AbFile, Copies};
use crate::storage::journal::header::Incarnation;
use crate::storage::journal::superblock::{JournalLocation, SUPERBLOCK_MAGIC, Superblock};
use std::path::Path;

pub fn run(bytes: &[u8]) {
    check(bytes);
    let copies = read_copies(SUPERBLOCK_MAGIC, bytes);
    copies.valid.iter().for_each(|copy| check(&copy.payload));
}

fn check(payload: &[u8]) {
    if let Some(superblock) = Superblock::decode(payload) {
        assert_eq!(superblock.encode(), payload);
    }
}

/// Reads an A/B file in which one copy is the raw input and the other is a valid copy with the input as its payload. The
/// valid copy must always be found.
pub(super) fn read_copies(magic: u32, bytes: &[u8]) -> Copies {
    let disk = SimDisk::seeded(0);
    let directory: &'static Path = Path::new("/d");
    disk.put_dir(directory);
    let ab_file = move || AbFile::new(magic, directory, "twin");
    let payload = bytes.to_vec();
    let mut io = SimIo::new(&disk);
    block_on(&mut io, |files| async move { ab_file().write(&files, &payload).await }).expect("written");
    disk.put_file(&ab_file().paths()[0], bytes);
    let copies = block_on(&mut io, |files| async move { ab_file().read(&files).await }).expect("readable");
    assert!(copies.valid.iter().any(|copy| copy.generation == 1 && copy.payload == bytes));
    copies
}

pub fn seeds() -> Vec<Seed> {
    let journal = |path: &str| JournalLocation { path: path.into(), size: 512 << 20, search_size: 64 << 20 };
    let one = Superblock {
        directory: [1; 16],
        incarnation: Incarnation { number: 5, nonce: [9; 16] },
        journals: vec![journal("journal/00000.journal")],
    };
    let many =
        Superblock { journals: (0..4).map(|shard| journal(&format!("/other/{shard:05}.journal"))).collect(), ..one.clone() };
    let (_, copy) = AbFile::new(SUPERBLOCK_MAGIC, Path::new("/d"), "twin").next(&one.encode());
    vec![seed("none", Superblock::default().encode()), seed("one", one.encode()), seed("many", many.encode()), seed("copy", copy)]
}
