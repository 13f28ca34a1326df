//! Fuzzes the metadata journal, both directly and through the topic catalog that opens it.

use super::{Seed, seed};
use crate::io::BLOCK_SIZE;
use crate::io::disk::sim::{SimDisk, SimIo};
use crate::protocol::records::crc32c::crc32c;
use crate::storage::journal::metadata::{journal_path, recover};
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::DataPaths;
use crate::storage::topics::{Topic, TopicRecord, Topics};
use crate::storage::types::{Durability, TopicId};
use crate::testing::catalog::CatalogWriter;
use std::path::{Path, PathBuf};

pub fn run(bytes: &[u8]) {
    check(bytes);
    check(&fix_checksums(bytes));
}

fn check(bytes: &[u8]) {
    let Ok(recovered) = recover(bytes) else { return };
    assert_eq!(recovered.end + recovered.torn_size, bytes.len() as u64);
    let kept = recover(&bytes[..recovered.end as usize]).expect("the retained prefix is valid");
    assert_eq!((kept.records, kept.end, kept.torn_size), (recovered.records, recovered.end, 0));
    open(bytes);
}

/// A second open must give the same result as the first, even if the first truncated the file.
fn open(bytes: &[u8]) {
    let disk = SimDisk::seeded(0);
    disk.put_file(&path(), bytes);
    let list =
        || Topics::open(&mut SimIo::new(&disk), data(), false, None).map(|topics| topics.list().cloned().collect::<Vec<Topic>>());
    let first = list();
    let file = disk.file(&path());
    assert_eq!(list(), first);
    assert_eq!(disk.file(&path()), file);
}

fn data() -> &'static Path {
    Path::new("/data")
}

fn path() -> PathBuf {
    journal_path(&DataPaths::new(data()).metadata())
}

/// Fixes the position and checksums of every block that starts with the frame magic.
fn fix_checksums(bytes: &[u8]) -> Vec<u8> {
    let mut fixed = bytes.to_vec();
    for at in (0..bytes.len()).step_by(BLOCK_SIZE) {
        let Some(header) = fixed.get(at..at + 48) else { break };
        if header[..4] != bytes[..4] {
            continue;
        }
        let size = u32::from_le_bytes([header[32], header[33], header[34], header[35]]) as usize;
        let payload_crc = fixed.get(at + 48..at.saturating_add(48).saturating_add(size)).map_or(0, crc32c);
        fixed[at + 24..at + 32].copy_from_slice(&(at as u64).to_le_bytes());
        fixed[at + 40..at + 44].copy_from_slice(&payload_crc.to_le_bytes());
        let header_crc = crc32c(&fixed[at..at + 44]);
        fixed[at + 44..at + 48].copy_from_slice(&header_crc.to_le_bytes());
    }
    fixed
}

pub fn seeds() -> Vec<Seed> {
    let disk = SimDisk::seeded(0);
    disk.put_dir(data());
    let mut io = SimIo::new(&disk);
    let mut writer = CatalogWriter::new(Topics::open(&mut io, data(), true, None).expect("a fresh directory"));
    let mut commit = |changes: &[TopicRecord]| writer.commit(&mut io, changes).expect("committed");
    let mut seeds = vec![seed("empty", disk.file(&path()).expect("made"))];
    let config = LogConfig { durability: Durability::Buffered, ..LogConfig::default() };
    let id = TopicId([1; 16]);
    commit(&[TopicRecord::Created { id, name: "clicks".into(), partitions_count: 3, config: LogConfig::default() }]);
    seeds.push(seed("one-topic", disk.file(&path()).expect("there")));
    commit(&[TopicRecord::Grown { id, partitions_count: 5 }, TopicRecord::Configured { id, config }]);
    commit(&[TopicRecord::Deleted { id }]);
    commit(&[TopicRecord::Created { id: TopicId([2; 16]), name: "clicks".into(), partitions_count: 1, config }]);
    seeds.push(seed("changes", disk.file(&path()).expect("there")));
    seeds
}
