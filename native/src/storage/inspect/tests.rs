use super::*;
use crate::io::disk::sim::{Random, SimDisk, SimIo};
use crate::storage::Catalog;
use crate::storage::topics::TopicRecord;
use crate::storage::types::{BatchOffsets, FilePosition, Offset};
use crate::testing::catalog::CatalogWriter;
use crate::testing::sim::audit::{Shutdown, read_all};
use crate::testing::sim::harness::{Harness, RunningShard, handles, small_config, small_log};
use crate::testing::sim::workload::{Workload, WorkloadOptions};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

const DATA: &str = "/data";

/// Writes the harness's in-memory catalog to the metadata journal, where `inspect` reads it.
fn publish(disk: &SimDisk, catalog: &Catalog) {
    let mut io = SimIo::new(disk);
    let metadata = DataPaths::new(Path::new(DATA)).metadata();
    let topics = Topics::open(&mut io, Path::new(DATA), disk.file(&metadata.join("journal")).is_none(), None)
        .expect("the catalog is intact");
    let created = |id: TopicId| TopicRecord::Created { id, name: id.to_string(), partitions_count: 1, config: small_log() };
    let ids: BTreeSet<TopicId> = catalog.live.keys().map(|id| id.topic).chain(catalog.deleted.iter().copied()).collect();
    let mut changes: Vec<TopicRecord> = ids.into_iter().filter(|id| topics.name_of(id).is_none()).map(created).collect();
    for (partition, &config) in catalog.live.iter().collect::<BTreeMap<_, _>>() {
        changes.push(TopicRecord::Grown { id: partition.topic, partitions_count: partition.index + 1 });
        changes.push(TopicRecord::Configured { id: partition.topic, config });
    }
    let deleted_before = topics.catalog().deleted;
    let deleted: BTreeSet<TopicId> = catalog.deleted.difference(&deleted_before).copied().collect();
    changes.extend(deleted.into_iter().map(|id| TopicRecord::Deleted { id }));
    if !changes.is_empty() {
        CatalogWriter::new(topics).commit(&mut io, &changes).expect("published");
    }
}

type BatchesByPartition = BTreeMap<PartitionId, Vec<(InspectedBatch, Vec<u8>)>>;

struct Inspected {
    batches: BatchesByPartition,
    findings: Vec<Finding>,
    outcome: VerifyOutcome,
}

/// Runs an inspection and asserts that it did not modify the disk.
fn inspected(disk: &SimDisk) -> Inspected {
    let before = disk.files();
    let mut io = SimIo::new(disk);
    let inspection = inspect(&mut io, Path::new(DATA)).expect("inspected");
    let mut batches = BatchesByPartition::new();
    for batch in inspection.batches() {
        batches.entry(batch.partition).or_default().push((*batch, inspection.bytes(batch).expect("readable")));
    }
    let (outcome, findings) = (inspection.outcome(), inspection.findings.clone());
    drop(inspection);
    drop(io);
    assert_eq!(disk.files(), before, "inspection must not modify the disk");
    Inspected { batches, findings, outcome }
}

/// Checks that the predicted batches match what recovery produced, both in memory and in the files.
fn compare(
    predicted: &BatchesByPartition,
    disk: &SimDisk,
    harness: &Harness,
    recovered: &mut RunningShard,
) -> Result<(), String> {
    let mut found = BTreeSet::new();
    for (id, handle) in handles(recovered) {
        let read = read_all(harness, recovered, handle)?;
        let prediction = predicted.get(&id).map_or(&[][..], Vec::as_slice);
        let predicted_bytes: Vec<&[u8]> = prediction.iter().map(|(_, bytes)| bytes.as_slice()).collect();
        let read_bytes: Vec<&[u8]> = read.iter().map(|batch| batch.bytes.as_slice()).collect();
        if predicted_bytes != read_bytes {
            return Err(format!("{id:?}: {} batches predicted, {} read", predicted_bytes.len(), read_bytes.len()));
        }
        for ((batch, bytes), read) in prediction.iter().zip(&read) {
            let header = &read.header;
            let ids = (batch.base, batch.last + 1, batch.leader_epoch, batch.crc, batch.size);
            assert_eq!(ids, (header.base(), header.next(), header.leader_epoch, header.crc, header.size));
            let file = disk
                .file(&DataPaths::new(Path::new(DATA)).log(&id, SegmentName::appended(batch.segment)))
                .ok_or("a segment is missing")?;
            let range = batch.position.0 as usize..batch.position.0 as usize + batch.size as usize;
            if file.get(range) != Some(bytes) {
                return Err(format!("{id:?}: {batch:?} is not at the predicted position"));
            }
        }
        found.insert(id);
    }
    match predicted.keys().find(|id| !found.contains(id)) {
        Some(id) => Err(format!("{id:?} was predicted but does not exist")),
        None => Ok(()),
    }
}

/// Runs a workload until a crash, inspects the disk, then recovers and compares the two results.
fn run_crash_scenario(seed: u64) -> Result<VerifyOutcome, String> {
    let mut random = Random::new(seed);
    let disk = SimDisk::seeded(seed);
    let mut harness = Harness::on_sim_disk(&disk, small_config());
    let mix = WorkloadOptions { has_partition_ops: seed.is_multiple_of(2), ..WorkloadOptions::default() };
    let mut workload = Workload::new(seed, mix);
    let count = random.between(1, 6) as u32;
    workload.add_partitions(&mut harness, count);
    let mut end = Shutdown::Closed;
    let mut worst = VerifyOutcome::Clean;
    for _ in 0..random.between(1, 3) {
        let mut node = harness.open_node().map_err(|error| format!("{error:?}"))?;
        workload.audit_after_open(end, &harness, &mut node)?;
        disk.crash_after(random.between(20, 2500));
        let probe = disk.clone();
        workload.run(&mut harness, &mut node, random.between(50, 900) as u32, || probe.has_power())?;
        end = if disk.has_power() && random.coin() { Shutdown::Killed } else { Shutdown::PowerLost };
        if end == Shutdown::Killed {
            disk.kill()
        } else {
            disk.cut_power()
        }
        drop(node);
        disk.crash_never();
        if end == Shutdown::PowerLost {
            disk.restart(random.number());
        }
        publish(&disk, &harness.catalog);
        let prediction = inspected(&disk);
        if prediction.outcome == VerifyOutcome::Corrupt {
            return Err(format!("a crash was reported as corruption: {:?}", prediction.findings));
        }
        worst = worst.max(prediction.outcome);
        let mut recovered =
            harness.open().map_err(|error| format!("recovery failed: {error:?}, predicted {:?}", prediction.findings))?;
        // A journaled truncation also removes bytes, without anything being torn.
        if recovered.report.truncated_size > 0 && !mix.has_partition_ops && prediction.outcome == VerifyOutcome::Clean {
            return Err(format!("recovery truncated {} bytes, but none were predicted", recovered.report.truncated_size));
        }
        compare(&prediction.batches, &disk, &harness, &mut recovered)?;
        disk.kill();
        drop(recovered);
        let again = inspected(&disk);
        if again.outcome != VerifyOutcome::Clean || again.batches.len() != prediction.batches.len() {
            return Err(format!("inspection after recovery is not clean: {:?}", again.findings));
        }
    }
    Ok(worst)
}

/// Checks `count` crash scenarios and returns how many of them left a torn tail.
fn torn_among_crash_scenarios(count: u64) -> u32 {
    let mut torn = 0;
    for seed in 0..count {
        match run_crash_scenario(seed) {
            Ok(outcome) => torn += u32::from(outcome == VerifyOutcome::TornTail),
            Err(broken) => panic!("seed {seed}: {broken}"),
        }
    }
    torn
}

#[test]
fn predicts_the_result_of_recovery_without_modifying_the_disk() {
    let torn = torn_among_crash_scenarios(20);
    assert!(torn > 0 && torn < 20, "expected both clean and torn runs, but {torn} were torn");
}

mod long {
    #[test]
    fn predicts_the_result_of_recovery_for_eighty_seeds() {
        let torn = super::torn_among_crash_scenarios(80);
        assert!(torn > 5 && torn < 80, "expected both clean and torn runs, but {torn} were torn");
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    Close,
    /// Killed after everything is acknowledged and has a commit marker. The journal is intact and still has to be replayed.
    Kill,
}

/// Creates two partitions with several segments each. The first is `fsync` and the second is `buffered`.
fn directory(stop: Stop) -> (SimDisk, [PartitionId; 2]) {
    let disk = SimDisk::seeded(11);
    let mut harness = Harness::on_sim_disk(&disk, small_config());
    let mut workload = Workload::new(13, WorkloadOptions { has_partition_ops: false, ..WorkloadOptions::default() });
    workload.add_partitions(&mut harness, 2);
    let mut node = harness.open_node().expect("a fresh directory");
    workload.audit_after_open(Shutdown::Closed, &harness, &mut node).expect("created");
    workload.run(&mut harness, &mut node, 400, || true).expect("runs");
    workload.drain(&harness, &mut node).expect("drains");
    match stop {
        Stop::Close => node.close(|| harness.now()).expect("closes"),
        Stop::Kill => {
            for _ in 0..50 {
                disk.advance(1_000_000);
                node.shards[0].store.tick(harness.now());
            }
            disk.kill();
        }
    }
    drop(node);
    publish(&disk, &harness.catalog);
    let ids: Vec<PartitionId> = workload.models.keys().copied().collect();
    (disk, ids.try_into().expect("two"))
}

fn segments(disk: &SimDisk, id: &PartitionId) -> Vec<(u64, u64)> {
    let directory = DataPaths::new(Path::new(DATA)).partition(id);
    let files = disk.files().into_iter().filter(|(path, _)| path.parent() == Some(&directory));
    files
        .filter_map(|(path, bytes)| Some((SegmentName::of_log(path.file_name()?.to_str()?)?.base.0, bytes.len() as u64)))
        .collect()
}

fn paths() -> DataPaths {
    DataPaths::new(Path::new(DATA))
}

#[test]
fn a_closed_directory_and_an_intact_journal_are_both_clean() {
    for stop in [Stop::Close, Stop::Kill] {
        let (disk, ids) = directory(stop);
        let prediction = inspected(&disk);
        assert_eq!((prediction.outcome, prediction.findings), (VerifyOutcome::Clean, vec![]));
        for id in ids {
            assert!(prediction.batches[&id].len() > 20 && segments(&disk, &id).len() > 2, "{}", prediction.batches[&id].len());
        }
        let mut io = SimIo::new(&disk);
        let inspection = inspect(&mut io, Path::new(DATA)).expect("inspected");
        assert_eq!(inspection.name_of(&ids[0].topic), Some(ids[0].topic.to_string().as_str()));
    }
}

#[test]
fn a_corrupt_batch_is_reported_and_the_other_batches_are_listed() {
    let (disk, [id, _]) = directory(Stop::Close);
    let intact = inspected(&disk).batches.remove(&id).expect("listed");
    let (bad, _) = intact[intact.len() / 2];
    let before = disk.snapshot();
    let finding = Finding::CorruptBatch { partition: id, segment: bad.segment, position: bad.position, offset: bad.base };
    // Corrupt its last byte, and then its length, which makes the rest of the segment unparseable.
    for (at, is_rest_readable) in [(u64::from(bad.size) - 1, true), (8, false)] {
        disk.restore(&before);
        disk.flip_bit(&paths().log(&id, SegmentName::appended(bad.segment)), (bad.position + at).0, 3);
        let prediction = inspected(&disk);
        assert_eq!((prediction.outcome, prediction.findings), (VerifyOutcome::Corrupt, vec![finding.clone()]));
        let is_lost = |batch: &InspectedBatch| {
            *batch == bad || (!is_rest_readable && batch.segment == bad.segment && batch.base > bad.base)
        };
        let expected: Vec<_> = intact.iter().filter(|(batch, _)| !is_lost(batch)).cloned().collect();
        assert_eq!(prediction.batches[&id], expected);
    }
}

#[test]
fn a_short_or_missing_segment_is_corruption_and_a_longer_one_is_a_torn_tail() {
    let (disk, [id, _]) = directory(Stop::Close);
    let before = disk.snapshot();
    let found = segments(&disk, &id);
    for (base, size) in &found {
        let path = paths().log(&id, SegmentName::appended(Offset(*base)));
        disk.set_file_size(&path, size - 1);
        assert_eq!(inspected(&disk).outcome, VerifyOutcome::Corrupt, "segment {base} is short");
        disk.restore(&before);
        let unlinked = path.clone();
        block_on(&mut SimIo::new(&disk), |files| async move { files.remove_file(&unlinked).await }).expect("removed");
        assert_eq!(inspected(&disk).outcome, VerifyOutcome::Corrupt, "segment {base} is missing");
        disk.restore(&before);
        let mut bytes = disk.file(&path).expect("there");
        bytes.extend_from_slice(&[7; 100]);
        disk.put_file(&path, &bytes);
        let prediction = inspected(&disk);
        let finding = Finding::TornTail { partition: id, segment: Offset(*base), position: FilePosition(*size), size: 100 };
        assert_eq!((prediction.outcome, prediction.findings), (VerifyOutcome::TornTail, vec![finding]));
        disk.restore(&before);
    }
}

#[test]
fn a_flipped_bit_in_a_marked_journal_is_reported_or_harmless() {
    let (disk, _) = directory(Stop::Kill);
    let intact = inspected(&disk);
    let path = paths().journals().join("00000.journal");
    let bytes = disk.file(&path).expect("the journal");
    let mut detected = 0;
    for block in (0..bytes.len()).step_by(BLOCK_SIZE).filter(|at| bytes[*at..*at + BLOCK_SIZE] != [0; BLOCK_SIZE]) {
        // Positions in the header fields, in the first entry and in a payload.
        for at in [20, 100, 700, 3000] {
            disk.flip_bit(&path, (block + at) as u64, 2);
            let prediction = inspected(&disk);
            match prediction.outcome {
                VerifyOutcome::Corrupt => detected += 1,
                _ => assert_eq!(prediction.batches, intact.batches, "block at {block}, byte {at}: {:?}", prediction.findings),
            }
            disk.flip_bit(&path, (block + at) as u64, 2);
        }
    }
    assert!(detected > 20, "{detected}");
}

#[test]
fn damage_to_required_files_is_corruption_and_one_damaged_copy_is_only_reported() {
    let (disk, [id, _]) = directory(Stop::Kill);
    let intact = inspected(&disk);
    let before = disk.snapshot();
    let paths = paths();
    let copies = |directory: PathBuf, name: &str| ["a", "b"].map(|copy| directory.join(format!("{name}.{copy}")));
    let superblocks = copies(paths.root.clone(), "superblock");
    let checkpoints = copies(paths.checkpoints(), "00000");
    let metadata = paths.metadata().join("journal");
    for damaged in [&superblocks[..], &checkpoints[..], &[paths.identity(&id)], std::slice::from_ref(&metadata)] {
        for path in damaged {
            disk.flip_bit(path, 20, 1);
        }
        let prediction = inspected(&disk);
        assert_eq!(prediction.outcome, VerifyOutcome::Corrupt, "{damaged:?}: {:?}", prediction.findings);
        disk.restore(&before);
    }
    for path in superblocks {
        disk.flip_bit(&path, 20, 1);
        let prediction = inspected(&disk);
        assert_eq!(
            (prediction.outcome, prediction.findings),
            (VerifyOutcome::Clean, vec![Finding::DamagedCopy { what: "superblock".into() }])
        );
        assert_eq!(prediction.batches, intact.batches, "both copies belong to this incarnation");
        disk.restore(&before);
    }
    for path in checkpoints {
        disk.flip_bit(&path, 20, 1);
        let prediction = inspected(&disk);
        let is_detected = prediction.outcome == VerifyOutcome::Corrupt;
        assert!(is_detected || prediction.batches == intact.batches, "{:?}", prediction.findings);
        disk.restore(&before);
    }
    block_on(&mut SimIo::new(&disk), |files| async move { files.remove_file(&metadata).await }).expect("removed");
    assert_eq!(inspected(&disk).outcome, VerifyOutcome::Corrupt);
}

#[test]
fn a_directory_missing_from_the_metadata_is_reported_but_harmless() {
    let (disk, _) = directory(Stop::Close);
    let name = PartitionId { topic: TopicId([0xee; 16]), index: 4 }.directory();
    disk.put_file(&paths().topics().join(&name).join("identity"), b"?");
    let prediction = inspected(&disk);
    assert_eq!((prediction.outcome, prediction.findings), (VerifyOutcome::Clean, vec![Finding::Unknown { name }]));
}

#[test]
fn rejects_a_directory_in_use_and_leaves_an_unused_one_unchanged() {
    let (disk, _) = directory(Stop::Close);
    let mut owner = SimIo::new(&disk);
    owner.lock(&paths().lock()).expect("free");
    assert_eq!(inspect(&mut SimIo::new(&disk), Path::new(DATA)).err(), Some(OpenError::InUse));
    let fresh = SimDisk::seeded(1);
    assert!(matches!(inspect(&mut SimIo::new(&fresh), Path::new(DATA)).err(), Some(OpenError::Io { .. })));
    fresh.put_dir(Path::new(DATA));
    let prediction = inspected(&fresh);
    assert_eq!((prediction.outcome, prediction.batches), (VerifyOutcome::Clean, BatchesByPartition::new()));
}

#[test]
fn inspecting_one_segment_matches_the_full_inspection() {
    let (disk, ids) = directory(Stop::Kill);
    let intact = inspected(&disk);
    for id in ids {
        for (base, _) in segments(&disk, &id) {
            let mut io = SimIo::new(&disk);
            let inspection = inspect_segment(&mut io, &paths().log(&id, SegmentName::appended(Offset(base)))).expect("inspected");
            let found: Vec<InspectedBatch> = inspection.batches().copied().collect();
            let expected: Vec<InspectedBatch> =
                intact.batches[&id].iter().map(|(batch, _)| *batch).filter(|batch| batch.segment == Offset(base)).collect();
            assert_eq!(found, expected);
        }
    }
    for wrong in ["/data/lock", "/data/topics/x/00000000000000000000.log", "/data"] {
        assert!(inspect_segment(&mut SimIo::new(&disk), Path::new(wrong)).is_err(), "{wrong}");
    }
    assert!(inspect_segment(&mut SimIo::new(&disk), &paths().log(&ids[0], SegmentName::appended(Offset(999_999)))).is_err());
}
