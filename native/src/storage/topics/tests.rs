use super::*;
use crate::io::disk::sim::{SimDisk, SimIo};
use crate::io::disk::task::block_on;
use crate::storage::journal::metadata::{MetadataJournal, Record, decode_records, encode_records};
use crate::storage::types::Durability;
use crate::testing::catalog::CatalogWriter;
use std::path::PathBuf;

fn disk(seed: u64) -> SimDisk {
    let disk = SimDisk::seeded(seed);
    disk.put_dir(Path::new("/data"));
    disk
}

fn open(disk: &SimDisk, is_fresh: bool) -> Result<Topics, OpenError> {
    Topics::open(&mut SimIo::new(disk), Path::new("/data"), is_fresh, None)
}

fn buffered() -> LogConfig {
    LogConfig { durability: Durability::Buffered, retention_ms: None, retention_size: Some(7), ..LogConfig::default() }
}

fn listed(topics: &Topics) -> Vec<Topic> {
    topics.list().cloned().collect()
}

fn created(id: u8, name: &str) -> TopicRecord {
    TopicRecord::Created { id: TopicId([id; 16]), name: name.into(), partitions_count: 1, config: LogConfig::default() }
}

fn commit(disk: &SimDisk, topics: Topics, changes: &[TopicRecord]) {
    CatalogWriter::new(topics).commit(&mut SimIo::new(disk), changes).expect("committed");
}

#[test]
fn a_topic_can_be_created_grown_configured_deleted_and_recreated() {
    let disk = disk(1);
    let first = TopicId([1; 16]);
    let second = TopicId([2; 16]);
    let changes = [
        created(1, "clicks"),
        TopicRecord::Grown { id: first, partitions_count: 3 },
        TopicRecord::Grown { id: first, partitions_count: 2 },
        TopicRecord::Configured { id: first, config: buffered() },
    ];
    commit(&disk, open(&disk, true).expect("fresh"), &changes);
    let topics = open(&disk, false).expect("whole");
    assert_eq!(topics.list().map(|topic| (topic.partitions_count, topic.config)).collect::<Vec<_>>(), [(3, buffered())]);
    commit(&disk, topics, &[TopicRecord::Deleted { id: first }, created(2, "clicks")]);

    disk.restart(9);
    for reopened in
        [open(&disk, false), Topics::read(&mut SimIo::new(&disk), Path::new("/data")).map(|found| found.expect("there").topics)]
    {
        let reopened = reopened.expect("whole");
        assert_eq!(reopened.list().map(|topic| (topic.id, topic.name.as_str())).collect::<Vec<_>>(), [(second, "clicks")]);
        assert_eq!(reopened.name_of(&first), Some("clicks"));
        let catalog = reopened.catalog();
        assert_eq!(catalog.live.keys().copied().collect::<Vec<_>>(), vec![PartitionId { topic: second, index: 0 }]);
        assert_eq!(catalog.deleted.into_iter().collect::<Vec<_>>(), vec![first]);
    }
}

#[test]
fn acknowledged_topics_survive_a_crash_at_any_io_boundary() {
    let work = |disk: &SimDisk| {
        let mut io = SimIo::new(disk);
        let mut acknowledged = Vec::new();
        let Ok(topics) = Topics::open(&mut io, Path::new("/data"), true, None) else { return acknowledged };
        let mut writer = CatalogWriter::new(topics);
        for id in 1..4u8 {
            match writer.commit(&mut io, &[created(id, &format!("topic-{id}"))]) {
                Ok(()) => acknowledged.push(TopicId([id; 16])),
                Err(_) => break,
            }
        }
        acknowledged
    };
    let uninterrupted = disk(5);
    assert_eq!(work(&uninterrupted).len(), 3);
    for boundary in 0..uninterrupted.boundaries() {
        let disk = disk(5);
        disk.crash_after(boundary);
        let acknowledged = work(&disk);
        disk.restart(boundary);
        let found: Vec<TopicId> =
            open(&disk, acknowledged.is_empty()).expect("no corruption").list().map(|topic| topic.id).collect();
        assert!(
            found.starts_with(&acknowledged) && found.len() <= acknowledged.len() + 1,
            "{boundary}: {acknowledged:?}, found {found:?}"
        );
    }
}

#[test]
fn a_missing_or_invalid_catalog_fails_to_open() {
    let disk = disk(1);
    assert!(matches!(open(&disk, false), Err(OpenError::Corrupt(_))));
    commit(&disk, open(&disk, true).expect("fresh"), &[created(1, "a")]);
    let records = [
        Record { kind: 9, bytes: vec![0; 16] },
        Record { kind: 4, bytes: vec![3; 16] },
        Record { kind: 2, bytes: vec![1; 21] },
        created(2, "a").encode(),
    ];
    let before = disk.snapshot();
    for record in records {
        // Try the record directly in the journal, where only the consensus log's own records are allowed, and inside an
        // entry, where an unknown kind belongs to another subsystem.
        for in_entry in [false, true] {
            if in_entry && record.kind == 9 {
                continue;
            }
            disk.restore(&before);
            append(&disk, &record, in_entry);
            let file = disk.file(&PathBuf::from("/data/metadata/journal"));
            assert!(matches!(open(&disk, false), Err(OpenError::Corrupt(_))), "{record:?}");
            assert_eq!(disk.file(&PathBuf::from("/data/metadata/journal")), file, "a rejected journal must be left unmodified");
        }
    }
}

fn append(disk: &SimDisk, record: &Record, in_entry: bool) {
    let mut io = SimIo::new(disk);
    let directory = PathBuf::from("/data/metadata");
    if in_entry {
        let mut writer = CatalogWriter::new(open(disk, false).expect("whole"));
        writer.commit_records(&mut io, std::slice::from_ref(record)).expect("committed");
        return;
    }
    let record = record.clone();
    let appended = block_on(&mut io, |files| async move {
        let (mut journal, _) = MetadataJournal::open(&files, &directory, false).await.expect("whole");
        journal.append(&files, &[record]).await
    });
    appended.expect("appended");
}

#[test]
fn a_directory_can_only_be_opened_by_the_node_that_claimed_it() {
    let disk = disk(12);
    let open_as = |node| Topics::open(&mut SimIo::new(&disk), Path::new("/data"), false, node);
    commit(&disk, open(&disk, true).expect("fresh"), &[created(1, "a")]);
    assert_eq!(listed(&open_as(Some(7)).expect("the directory is unclaimed so far")).len(), 1);
    assert!(matches!(open_as(Some(8)), Err(OpenError::Rejected(_))));
    commit(&disk, open_as(None).expect("opens without a node id"), &[created(2, "b")]);
    let mut own = open_as(Some(7)).expect("opens for the owning node");
    assert_eq!(listed(&own).len(), 2);
    assert_eq!(own.take_consensus().map(|consensus| consensus.state().member), Some(7));
    assert!(own.take_consensus().is_none(), "the log was handed to the control plane");
}

/// The TypeScript encoder is tested against the same golden file (ts/cluster/metadata/records/record.test.ts).
#[test]
fn every_record_encodes_to_the_same_bytes_as_in_typescript() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../test/fixtures/metadata-records.txt");
    let golden = std::fs::read_to_string(path).expect("the golden records");
    let id = TopicId(std::array::from_fn(|index| index as u8));
    let config = LogConfig {
        batch_size_max: 1_048_588,
        segment_size_max: (1 << 32) + 1,
        segment_age_max_ms: (1 << 53) - 1,
        index_interval: 4097,
        is_log_append_time: true,
        validates_records: true,
        ..buffered()
    };
    let created = TopicRecord::Created { id, name: "clicks.é".into(), partitions_count: 3, config: LogConfig::default() };
    let own = HashMap::from([
        ("topic-created", created),
        ("topic-grown", TopicRecord::Grown { id, partitions_count: 5 }),
        ("topic-configured", TopicRecord::Configured { id, config }),
        ("topic-deleted", TopicRecord::Deleted { id }),
    ]);
    let mut seen = 0;
    for line in golden.lines() {
        let (name, hex) = line.split_once(' ').expect("a name and bytes");
        let bytes: Vec<u8> =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal")).collect();
        let records = decode_records(&bytes).expect("whole records");
        let expected = own.get(name).cloned();
        seen += usize::from(expected.is_some());
        assert_eq!(TopicRecord::decode(&records[0]), Ok(expected.clone()), "{name}");
        if let Some(record) = expected {
            assert_eq!(encode_records(&[record.encode()]), bytes, "{name}");
        }
    }
    assert_eq!(seen, own.len());
}

#[test]
fn the_flags_of_a_config_round_trip_independently() {
    for (is_log_append_time, validates_records) in [(false, false), (false, true), (true, false), (true, true)] {
        let config = LogConfig { is_log_append_time, validates_records, ..buffered() };
        let record = TopicRecord::Configured { id: TopicId([1; 16]), config };
        let bytes = encode_records(&[record.encode()]);
        assert_eq!(TopicRecord::decode(&decode_records(&bytes).unwrap()[0]), Ok(Some(record)));
    }
}

#[test]
fn in_a_multi_node_cluster_a_deletion_applies_only_once_it_is_committed() {
    use crate::consensus::{EngineRecord, HardState, LogEntry, Snapshot};
    let id = TopicId([1; 16]);
    let content = |record: &TopicRecord| encode_records(&[record.encode()]);
    let created = TopicRecord::Created { id, name: "a".into(), partitions_count: 2, config: buffered() };
    let catalog_at = |commit: u64| {
        let log = [
            EngineRecord::Snapshot(Snapshot { index: 1, term: 1, voters: vec![1, 2, 3], learners: vec![], content: vec![] }),
            EngineRecord::Entry(LogEntry { index: 2, term: 1, content: content(&created), change: None }),
            EngineRecord::Entry(LogEntry { index: 3, term: 1, content: content(&TopicRecord::Deleted { id }), change: None }),
            EngineRecord::HardState(HardState { term: 1, vote: 0, commit }),
        ];
        let stored = StoredLog::from_records(&log.map(|record| record.encode())).expect("sound");
        Topics { consensus: None, state: reduce(&stored).expect("sound") }.catalog()
    };
    // An uncommitted creation already counts, because its directories may exist and must not be treated as unknown.
    assert_eq!((catalog_at(1).live.len(), catalog_at(1).deleted.len()), (2, 0));
    assert_eq!((catalog_at(2).live.len(), catalog_at(2).deleted.len()), (2, 0));
    assert_eq!((catalog_at(3).live.len(), catalog_at(3).deleted.len()), (0, 1));
}
