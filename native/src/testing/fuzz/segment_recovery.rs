//! Fuzzes segment recovery with arbitrary bytes as the segments of a `buffered` partition, whose tail is recovered from the
//! segment files alone.
//!
//! ```text
//! input: segment count u8, then per segment: base u64 · size u32 (little-endian), then the segments' bytes concatenated
//! ```

use super::{Seed, seed};
use crate::io::BLOCK_SIZE;
use crate::io::disk::sim::{SimDisk, SimIo};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::build::BatchBuilder;
use crate::protocol::records::crc32c::crc32c;
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::log::identity::Identity;
use crate::storage::log::segment::{DataPaths, SegmentName};
use crate::storage::types::fields::FieldReader;
use crate::storage::types::{Durability, Offset, PartitionId, TopicId};
use crate::storage::{Catalog, OpenError, OpenOptions, recover};
use std::collections::BTreeMap;
use std::path::Path;

const ID: PartitionId = PartitionId { topic: TopicId([5; 16]), index: 0 };
const SEGMENTS_MAX: u8 = 4;

type Segments = BTreeMap<u64, Vec<u8>>;

pub fn run(bytes: &[u8]) {
    let segments = parse(bytes);
    check(&segments);
    check(&segments.iter().map(|(base, bytes)| (*base, fix_checksums(bytes))).collect());
}

fn parse(bytes: &[u8]) -> Segments {
    let mut fields = FieldReader::new(bytes);
    let count = fields.u8().unwrap_or(0).min(SEGMENTS_MAX);
    let headers: Vec<(u64, usize)> = (0..count).map_while(|_| Some((fields.u64()? >> 11, fields.u32()? as usize))).collect();
    let read_segment = |(base, size): (u64, usize)| {
        (base, fields.raw(size.min(fields.left())).expect("the size is clamped to the remaining input").to_vec())
    };
    headers.into_iter().map(read_segment).collect()
}

fn check(segments: &Segments) {
    let disk = SimDisk::seeded(0);
    open(&disk).expect("a fresh directory");
    let paths = DataPaths::new(data());
    let identity = Identity { partition: ID, durability: Durability::Buffered, ownership: 1 };
    disk.put_file(&paths.identity(&ID), &identity.encode());
    for (base, bytes) in segments {
        disk.put_file(&paths.log(&ID, SegmentName::appended(Offset(*base))), bytes);
    }
    match open(&disk) {
        Ok(end) => check_kept(&disk, segments, end),
        // `Corrupt` is acceptable, for example when a leader epoch decreases. A panic, an I/O error or any other error is not.
        Err(OpenError::Corrupt(_)) => {}
        Err(other) => panic!("{other:?}"),
    }
}

/// The recovered segments must be prefixes of the input that hold whole batches with offsets ascending to `end`. A second
/// recovery must change nothing.
fn check_kept(disk: &SimDisk, segments: &Segments, end: u64) {
    let kept = logs(disk);
    let mut next = 0;
    for (base, bytes) in &kept {
        assert!(
            segments.get(base).is_some_and(|given| given.starts_with(bytes)),
            "segment {base} contains bytes that were not in the input"
        );
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let header = BatchHeader::parse(rest).expect("a batch");
            let batch = rest.get(..header.size as usize).expect("a complete batch");
            assert!(crc32c(&batch[21..]) == header.crc && header.base_offset as u64 >= next);
            next = header.next_offset() as u64;
            rest = &rest[batch.len()..];
        }
    }
    assert!(kept.is_empty() || next == end, "the log ends at {end}, but its last batch ends at {next}");
    assert_eq!(open(disk), Ok(end));
    assert_eq!(logs(disk), kept);
}

fn logs(disk: &SimDisk) -> Segments {
    let name = |path: &Path| Some(SegmentName::of_log(path.file_name()?.to_str()?)?.base);
    disk.files()
        .into_iter()
        .filter_map(|(path, bytes)| Some((name(&path)?.0, bytes)))
        .filter(|(_, bytes)| !bytes.is_empty())
        .collect()
}

fn data() -> &'static Path {
    Path::new("/data")
}

/// Runs recovery and returns the partition's end offset, or 0 if it does not exist yet.
fn open(disk: &SimDisk) -> Result<u64, OpenError> {
    disk.put_dir(data());
    let options = OpenOptions {
        data: data().to_owned(),
        shards: 1,
        journal: JournalConfig { step: BLOCK_SIZE as u64, ..JournalConfig::default() },
        batch_size_max: 1 << 20,
        quarantine_corrupt: false,
        has_other_nodes: false,
        nonce: [1; 16],
        wall_ms: 0,
    };
    let config = LogConfig { durability: Durability::Buffered, ..LogConfig::default() };
    let catalog = Catalog { live: [(ID, config)].into(), ..Catalog::default() };
    let recovered = recover(&mut SimIo::new(disk), &options, &catalog)?;
    Ok(recovered.shards.iter().flat_map(|shard| &shard.partitions).map(|partition| partition.end().0).sum())
}

/// Recomputes the CRC of each batch that can be found by following the length fields.
fn fix_checksums(bytes: &[u8]) -> Vec<u8> {
    let mut fixed = bytes.to_vec();
    let mut at = 0;
    while let Ok(header) = BatchHeader::parse(&fixed[at..]) {
        let Some(batch) = fixed.get_mut(at..at.saturating_add(header.size as usize)) else { break };
        let crc = crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
        at += batch.len();
    }
    fixed
}

pub fn seeds() -> Vec<Seed> {
    let batch =
        |base: u64, epoch| BatchBuilder::new().base_offset(base as i64).leader_epoch(epoch).value(b"a").value(&[7; 40]).finish();
    let input = |segments: &[(u64, Vec<u8>)]| {
        let headers = segments
            .iter()
            .flat_map(|(base, bytes)| [&(base << 11).to_le_bytes()[..], &(bytes.len() as u32).to_le_bytes()].concat());
        let mut input: Vec<u8> = [segments.len() as u8].into_iter().chain(headers).collect();
        segments.iter().for_each(|(_, bytes)| input.extend_from_slice(bytes));
        input
    };
    let first = [batch(0, 1), batch(2, 1), batch(4, 2)].concat();
    let second = [batch(6, 2), batch(10, 3)].concat();
    vec![
        seed("none", input(&[])),
        seed("one", input(&[(0, first.clone())])),
        seed("two", input(&[(0, first.clone()), (6, second.clone())])),
        seed("torn", input(&[(0, first.clone()), (6, second[..second.len() - 9].to_vec())])),
        seed("gap", input(&[(0, first), (7, second)])),
    ]
}
