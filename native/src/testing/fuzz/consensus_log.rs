//! Fuzzes the consensus log. The input is used both as the journal's records and as a snapshot's content, and the resulting
//! log is opened and appended to.

use super::{Seed, seed};
use crate::consensus::{Consensus, EngineRecord, HardState, LogEntry, MemberChange, MemberChangeKind, Snapshot, StoredLog};
use crate::io::disk::sim::{SimDisk, SimIo};
use crate::io::disk::task::block_on;
use crate::storage::journal::metadata::{MetadataJournal, Record, decode_records, encode_records};
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::DataPaths;
use crate::storage::topics::{TopicRecord, Topics};
use crate::storage::types::{Durability, TopicId};
use std::path::{Path, PathBuf};

pub fn run(bytes: &[u8]) {
    let Some(records) = decode_records(bytes) else { return };
    assert_eq!(encode_records(&records), bytes);
    for record in &records {
        if let Some(decoded) = EngineRecord::decode(record) {
            assert_eq!(decoded.encode(), *record);
        }
        if let Ok(Some(decoded)) = TopicRecord::decode(record) {
            assert_eq!(TopicRecord::decode(&decoded.encode()), Ok(Some(decoded)));
        }
    }
    check_log(&records);
    let content =
        EngineRecord::Snapshot(Snapshot { index: 1, term: 1, voters: vec![1], learners: vec![], content: bytes.to_vec() });
    check_log(&[content.encode()]);
}

/// A log that loads must round-trip through a rewrite and accept further proposals.
fn check_log(records: &[Record]) {
    let Ok(stored) = StoredLog::from_records(records) else { return };
    assert_eq!(StoredLog::from_records(&stored.encode()), Ok(stored.clone()));
    let disk = SimDisk::seeded(0);
    disk.put_dir(data());
    let mut io = SimIo::new(&disk);
    let records = records.to_vec();
    let written = block_on(&mut io, |files| async move {
        let (mut journal, _) = MetadataJournal::open(&files, &directory(), true).await.expect("a fresh directory");
        journal.rewrite(&files, &records).await
    });
    written.expect("written");
    let Ok(topics) = Topics::open(&mut io, data(), false, None) else { return };
    let mut consensus =
        Consensus::open(&mut io, &directory(), false, None).expect("the log already opened for the topic catalog");
    consensus.campaign().expect("heard");
    let term = consensus.state().term;
    consensus.process_ready(&mut io).expect("durable");
    if consensus.state().is_leader && consensus.stored().is_standalone() {
        let content = encode_records(&[Record { kind: 99, bytes: vec![1] }]);
        let proposed_at = consensus.propose(content).expect("the node is the leader");
        let output = consensus.process_ready(&mut io).expect("durable");
        assert_eq!(output.committed.last().map(|entry| (entry.index, entry.term)), Some(proposed_at));
        assert_eq!(proposed_at.1, term);
    }
    consensus.write_now(&mut io, None).expect("durable");
    let reopened = Topics::open(&mut io, data(), false, None).expect("the log opened before");
    assert!(reopened.list().eq(topics.list()));
}

fn data() -> &'static Path {
    Path::new("/data")
}

fn directory() -> PathBuf {
    DataPaths::new(data()).metadata()
}

pub fn seeds() -> Vec<Seed> {
    let id = TopicId([1; 16]);
    let config = LogConfig { durability: Durability::Buffered, ..LogConfig::default() };
    let created = TopicRecord::Created { id, name: "clicks".into(), partitions_count: 3, config: LogConfig::default() };
    let changes =
        [TopicRecord::Grown { id, partitions_count: 5 }, TopicRecord::Configured { id, config }, TopicRecord::Deleted { id }];
    let content = |records: &[TopicRecord]| encode_records(&records.iter().map(TopicRecord::encode).collect::<Vec<Record>>());
    let snapshot = |voters: &[u64]| {
        EngineRecord::Snapshot(Snapshot {
            index: 7,
            term: 2,
            voters: voters.to_vec(),
            learners: vec![9],
            content: content(std::slice::from_ref(&created)),
        })
    };
    let entry = |index, term, content| EngineRecord::Entry(LogEntry { index, term, content, change: None });
    let promotion = Some(MemberChange { kind: MemberChangeKind::Promote, member: 9 });
    let promote = EngineRecord::Entry(LogEntry { index: 8, term: 2, content: Vec::new(), change: promotion });
    let hard = |term, commit| EngineRecord::HardState(HardState { term, vote: 1, commit });
    let log = |records: &[EngineRecord]| encode_records(&records.iter().map(EngineRecord::encode).collect::<Vec<Record>>());
    vec![
        seed("snapshot", log(&[snapshot(&[1]), hard(2, 7)])),
        seed("members", log(&[snapshot(&[1]), hard(2, 7), EngineRecord::OwnMember(9), promote])),
        seed("entries", log(&[snapshot(&[1]), hard(3, 7), entry(8, 3, Vec::new()), entry(9, 3, content(&changes))])),
        seed(
            "overwritten",
            log(&[
                snapshot(&[1, 2, 3]),
                hard(4, 8),
                entry(8, 3, Vec::new()),
                entry(9, 3, content(&changes[..1])),
                entry(9, 4, Vec::new()),
            ]),
        ),
    ]
}
