mod copies;
mod lost_entries;
mod membership;
mod slow_disks;

use super::*;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimDisk, SimIo};
use crate::storage::journal::metadata::{Record, encode_records};
use proptest::prelude::*;

const OWNER: Option<u64> = Some(3);

impl Consensus {
    fn compact(&mut self, io: &mut dyn Io, index: u64, content: Vec<u8>) -> Result<(), ConsensusError> {
        self.write_now(io, Some(Compaction { index, content }))
    }
}

fn disk(seed: u64) -> SimDisk {
    let disk = SimDisk::seeded(seed);
    disk.put_dir(Path::new("/data"));
    disk
}

fn directory() -> &'static Path {
    Path::new("/data/metadata")
}

fn open(disk: &SimDisk, is_fresh: bool) -> Result<Consensus, ConsensusError> {
    Consensus::open(&mut SimIo::new(disk), directory(), is_fresh, OWNER)
}

fn content(number: u8) -> Vec<u8> {
    encode_records(&[Record { kind: 7, bytes: vec![number; 3] }])
}

/// Concatenates the snapshot's content and the content of the entries delivered after it.
fn delivered_content(consensus: &Consensus, outputs: &[ReadyOutput]) -> Vec<u8> {
    let mut all = consensus.stored().snapshot.content.clone();
    let after_snapshot =
        outputs.iter().flat_map(|output| &output.committed).filter(|entry| entry.index > consensus.stored().snapshot.index);
    after_snapshot.for_each(|entry| all.extend(&entry.content));
    all
}

/// Starts a node as a broker would. The first output contains every committed entry.
fn start_node(disk: &SimDisk, is_fresh: bool) -> (Consensus, ReadyOutput) {
    let mut consensus = open(disk, is_fresh).expect("whole");
    consensus.campaign().expect("heard");
    let mut io = SimIo::new(disk);
    let output = consensus.process_ready(&mut io).expect("durable");
    consensus.close(&mut io).expect("the file is closed, because it belongs to its Io");
    (consensus, output)
}

#[test]
fn single_voter_commits_a_proposal_immediately() {
    let disk = disk(1);
    let mut io = SimIo::new(&disk);
    let mut consensus = open(&disk, true).expect("fresh");
    assert_eq!(consensus.propose(content(1)), Err(ConsensusError::NotLeader));
    consensus.campaign().expect("heard");
    let first = consensus.propose(content(1)).expect("the node is the leader");
    let second = consensus.propose(content(2)).expect("the node is the leader");
    let output = consensus.process_ready(&mut io).expect("durable");
    let entry_at = |(index, term), number| LogEntry { index, term, content: content(number), change: None };
    assert_eq!(output.committed[1..], [entry_at(first, 1), entry_at(second, 2)]);
    assert_eq!(output.committed[0].content, Vec::<u8>::new());
    assert_eq!((output.snapshot, output.outgoing), (None, vec![]));
    assert_eq!(consensus.process_ready(&mut io), Ok(ReadyOutput::default()));
    for _ in 0..50 {
        consensus.tick();
        assert_eq!(consensus.process_ready(&mut io), Ok(ReadyOutput::default()), "a single voter sends no messages");
    }
    assert!(consensus.state().is_leader);
}

#[test]
fn delivered_entries_survive_a_crash_at_every_io_boundary() {
    let work = |disk: &SimDisk, delivered: &mut Vec<LogEntry>| -> Result<(), ConsensusError> {
        let mut io = SimIo::new(disk);
        let mut consensus = open(disk, true)?;
        consensus.campaign()?;
        for number in 1..7u8 {
            consensus.propose(content(number))?;
            delivered.extend(consensus.process_ready(&mut io)?.committed);
            if number % 2 == 0 {
                consensus.write_now(&mut io, None)?;
            }
            if number == 4 {
                let index = delivered.last().expect("something").index;
                let all: Vec<u8> = delivered.iter().flat_map(|entry| entry.content.clone()).collect();
                consensus.compact(&mut io, index, all)?;
            }
        }
        Ok(())
    };
    let baseline = disk(5);
    work(&baseline, &mut Vec::new()).expect("no crash");
    let proposed: Vec<u8> = (1..7).flat_map(content).collect();
    for boundary in 0..baseline.boundaries() {
        let disk = disk(5);
        disk.crash_after(boundary);
        let mut delivered = Vec::new();
        let _ = work(&disk, &mut delivered);
        disk.restart(boundary);
        let acknowledged: Vec<u8> = delivered.iter().flat_map(|entry| entry.content.clone()).collect();
        let (consensus, output) = start_node(&disk, delivered.is_empty());
        let found = delivered_content(&consensus, &[output]);
        assert!(found.starts_with(&acknowledged) && proposed.starts_with(&found), "{boundary}");
        let last = delivered.last().map_or((0, 0), |entry| (entry.term, entry.index));
        assert!(consensus.state().term > last.0 && consensus.state().commit_index > last.1, "{boundary}");
    }
}

#[test]
fn compaction_shrinks_the_journal_and_preserves_the_content() {
    let disk = disk(2);
    let mut io = SimIo::new(&disk);
    let (mut consensus, mut output) = start_node(&disk, true);
    let mut outputs = vec![];
    for number in 0..100 {
        consensus.propose(content(number)).expect("the node is the leader");
        outputs.push(std::mem::replace(&mut output, consensus.process_ready(&mut io).expect("durable")));
    }
    outputs.push(output);
    let before = consensus.state();
    // Entries after the snapshot's index remain in the log.
    let index = before.commit_index - 3;
    let below = outputs.iter().flat_map(|output| &output.committed).filter(|entry| entry.index <= index);
    consensus.compact(&mut io, index, below.flat_map(|entry| entry.content.clone()).collect()).expect("compaction succeeds");
    let after = consensus.state();
    assert!(after.journal_size < before.journal_size / 10);
    assert_eq!((after.snapshot_index, after.commit_index), (index, before.commit_index));
    consensus.compact(&mut io, index - 1, Vec::new()).expect("an older snapshot is ignored");
    consensus.propose(content(200)).expect("the node is the leader");
    outputs.push(consensus.process_ready(&mut io).expect("durable"));
    let all = delivered_content(&consensus, &outputs);
    disk.restart(3);
    let (reopened, output) = start_node(&disk, false);
    assert_eq!(delivered_content(&reopened, &[output]), all);
    assert_eq!(all, (0..100).chain([200]).flat_map(content).collect::<Vec<u8>>());
}

#[test]
fn every_operation_fails_after_a_failed_sync() {
    let disk = disk(3);
    let mut io = SimIo::new(&disk);
    let (mut consensus, _) = start_node(&disk, true);
    disk.set_faults(FaultPlan::new().nth(OpKind::Sync, "journal", 1, Fault::Error(IoError::MEDIA)));
    consensus.propose(content(1)).expect("the node is the leader");
    assert_eq!(consensus.process_ready(&mut io), Err(ConsensusError::Io(IoError::MEDIA)));
    assert_eq!(consensus.process_ready(&mut io), Err(ConsensusError::Io(IoError::MEDIA)));
    assert_eq!(consensus.propose(content(2)), Err(ConsensusError::Io(IoError::MEDIA)));
    assert_eq!(consensus.campaign(), Err(ConsensusError::Io(IoError::MEDIA)));
    assert_eq!(consensus.write_now(&mut io, None), Err(ConsensusError::Io(IoError::MEDIA)));
}

fn snapshot(voters: &[u64]) -> EngineRecord {
    EngineRecord::Snapshot(Snapshot { index: 4, term: 2, voters: voters.to_vec(), learners: vec![], content: content(1) })
}

fn hard(term: u64, commit: u64) -> EngineRecord {
    EngineRecord::HardState(HardState { term, vote: 0, commit })
}

fn entry(index: u64, term: u64) -> EngineRecord {
    EngineRecord::Entry(LogEntry { index, term, content: content(9), change: None })
}

fn change(index: u64, kind: MemberChangeKind, member: u64) -> EngineRecord {
    EngineRecord::Entry(LogEntry { index, term: 2, content: Vec::new(), change: Some(MemberChange { kind, member }) })
}

#[test]
fn rejects_an_inconsistent_log() {
    let baseline = vec![snapshot(&[3]), hard(2, 5), entry(5, 2)];
    let wrong = [
        vec![hard(2, 4), snapshot(&[3])],
        vec![snapshot(&[3]), snapshot(&[3])],
        vec![snapshot(&[])],
        vec![snapshot(&[3, 3])],
        vec![snapshot(&[0])],
        vec![snapshot(&[3]), entry(4, 2)],
        vec![snapshot(&[3]), entry(6, 2)],
        vec![snapshot(&[3]), entry(5, 1)],
        vec![snapshot(&[3]), entry(5, 3)],
        vec![snapshot(&[3]), hard(2, 3)],
        vec![snapshot(&[3]), hard(2, 5)],
        vec![snapshot(&[3]), hard(1 << 60, 4)],
        vec![snapshot(&[3]), change(5, MemberChangeKind::Remove, 3)],
        vec![snapshot(&[3]), change(5, MemberChangeKind::Promote, 4)],
        vec![snapshot(&[3]), EngineRecord::OwnMember(1 << 32)],
        vec![EngineRecord::Snapshot(Snapshot::default())],
    ];
    let stored =
        |records: &[EngineRecord]| StoredLog::from_records(&records.iter().map(EngineRecord::encode).collect::<Vec<Record>>());
    assert!(stored(&baseline).is_ok());
    for records in wrong {
        assert!(stored(&records).is_err(), "{records:?}");
    }
    for (kind, size) in [(256, 3), (259, 0), (261, 0), (1, 20)] {
        let mut records: Vec<Record> = baseline.iter().map(EngineRecord::encode).collect();
        records.push(Record { kind, bytes: vec![0; size] });
        assert!(StoredLog::from_records(&records).is_err(), "{kind}");
    }
}

#[test]
fn newer_leader_overwrites_uncommitted_entries() {
    let records = [snapshot(&[1, 2, 3]), hard(2, 4), entry(5, 2), entry(6, 2), entry(7, 2), hard(3, 5), entry(6, 3)];
    let stored = StoredLog::from_records(&records.iter().map(EngineRecord::encode).collect::<Vec<Record>>()).expect("sound");
    assert_eq!((stored.last_index(), stored.term_of(6), stored.term_of(7)), (6, Some(3), None));
    assert_eq!(
        stored.known_committed_index(),
        5,
        "with several voters, only the persisted commit index is known to be committed"
    );
}

/// Runs three nodes on three simulated disks. The test delivers their messages.
#[test]
fn three_nodes_agree_and_a_lagging_node_receives_a_snapshot() {
    let disks: Vec<SimDisk> = (1..=3).map(disk).collect();
    let mut nodes: Vec<Consensus> = (1..=3u64).map(|id| member(&disks[id as usize - 1], id)).collect();
    let mut ios: Vec<SimIo> = disks.iter().map(SimIo::new).collect();
    let mut seen: Vec<Vec<u8>> = vec![Vec::new(); 3];
    nodes[0].campaign().expect("heard");
    deliver_messages(&mut nodes, &mut ios, &disks, &mut seen, &[0, 1, 2]);
    assert!(nodes[0].state().is_leader);
    assert_eq!(nodes[1].propose(content(1)), Err(ConsensusError::NotLeader));
    for number in 1..5 {
        let (index, _) = nodes[0].propose(content(number)).expect("the node is the leader");
        deliver_messages(&mut nodes, &mut ios, &disks, &mut seen, &[0, 1]);
        assert_eq!(nodes[0].state().commit_index, index);
    }
    let index = nodes[0].state().commit_index;
    let all = seen[0].clone();
    nodes[0].compact(&mut ios[0], index, all).expect("compaction succeeds");
    for _ in 0..5 {
        nodes[0].tick();
        deliver_messages(&mut nodes, &mut ios, &disks, &mut seen, &[0, 1, 2]);
    }
    assert_eq!(seen[0], (1..5).flat_map(content).collect::<Vec<u8>>());
    assert_eq!((&seen[1], &seen[2]), (&seen[0], &seen[0]));
    assert_eq!(nodes[2].state().snapshot_index, index);
    disks[2].restart(7);
    let reopened = Consensus::open(&mut SimIo::new(&disks[2]), directory(), false, Some(3)).expect("whole");
    assert_eq!(reopened.stored().snapshot.content, seen[0]);
    assert_eq!(nodes[1].step(1, b"\xff\xff"), Err(ConsensusError::Malformed));
}

fn member(disk: &SimDisk, id: u64) -> Consensus {
    let first = EngineRecord::Snapshot(Snapshot { index: 1, term: 1, voters: vec![1, 2, 3], learners: vec![], content: vec![] });
    let records = [first, EngineRecord::HardState(HardState { term: 1, vote: 0, commit: 1 })].map(|record| record.encode());
    let written = block_on(&mut SimIo::new(disk), |files| async move {
        let (mut journal, _) = MetadataJournal::open(&files, directory(), true).await.expect("fresh");
        journal.rewrite(&files, &records).await
    });
    written.expect("written");
    Consensus::open(&mut SimIo::new(disk), directory(), false, Some(id)).expect("whole")
}

fn deliver_messages(nodes: &mut [Consensus], ios: &mut [SimIo], disks: &[SimDisk], seen: &mut [Vec<u8>], reachable: &[usize]) {
    for _ in 0..50 {
        let mut is_quiet = true;
        for &at in reachable {
            let output = nodes[at].process_ready(&mut ios[at]).expect("durable");
            if let Some(snapshot) = &output.snapshot {
                seen[at].clone_from(&snapshot.content);
            }
            output.committed.iter().for_each(|entry| seen[at].extend(&entry.content));
            if !output.outgoing.is_empty() {
                assert_messages_are_durable(&durable_log(&disks[at]), &output.outgoing);
            }
            for Outgoing { to, message } in output.outgoing {
                if let Some(target) = reachable.iter().find(|target| **target as u64 + 1 == to) {
                    nodes[*target].step(at as u64 + 1, &message).expect("a message");
                    is_quiet = false;
                }
            }
        }
        if is_quiet {
            return;
        }
    }
}

/// The part of the log that is guaranteed to survive a power loss.
fn durable_log(disk: &SimDisk) -> StoredLog {
    let bytes = disk.durable_file(&metadata::journal_path(directory())).expect("the journal");
    StoredLog::from_records(&metadata::recover(&bytes).expect("whole").records).expect("sound")
}

/// Asserts that no message depends on state that a power loss could undo.
fn assert_messages_are_durable(durable: &StoredLog, outgoing: &[Outgoing]) {
    for Outgoing { to, message } in outgoing {
        let message = Message::parse_from_bytes(message).expect("raft's own");
        match message.get_msg_type() {
            MessageType::MsgRequestPreVote | MessageType::MsgRequestPreVoteResponse => continue,
            MessageType::MsgRequestVoteResponse if !message.reject => assert_eq!(durable.hard_state.vote, *to),
            MessageType::MsgAppendResponse if !message.reject => assert!(message.index <= durable.last_index()),
            _ => {}
        }
        assert!(message.term <= durable.hard_state.term, "{message:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// With random operations and crash points, every delivered entry is delivered again in the same order, and no log index
    /// ever has two different contents.
    #[test]
    fn random_crashes_never_lose_delivered_entries(
        runs in proptest::collection::vec((1..40u64, proptest::collection::vec(0..4u8, 1..8)), 1..6),
        seed in 0..1000u64,
    ) {
        let disk = disk(seed);
        let mut history: Vec<LogEntry> = Vec::new();
        for (number, (crash, steps)) in runs.into_iter().enumerate() {
            disk.crash_after(crash);
            let _ = run_until_crash(&disk, &steps, &mut history);
            disk.crash_never();
            disk.restart(seed + number as u64);
        }
        let is_fresh = history.is_empty();
        let (consensus, output) = start_node(&disk, is_fresh);
        let acknowledged: Vec<u8> = history.iter().flat_map(|entry| entry.content.clone()).collect();
        prop_assert!(delivered_content(&consensus, &[output]).starts_with(&acknowledged));
    }
}

fn run_until_crash(disk: &SimDisk, steps: &[u8], history: &mut Vec<LogEntry>) -> Result<(), ConsensusError> {
    let mut io = SimIo::new(disk);
    let mut consensus = open(disk, history.is_empty())?;
    consensus.campaign()?;
    for (number, step) in steps.iter().enumerate() {
        match step {
            0 => consensus.write_now(&mut io, None)?,
            1 => {
                let (index, all) = (consensus.stored().snapshot.index, delivered_content(&consensus, &[]));
                let applied = history.last().map_or(index, |entry| entry.index);
                let after_snapshot = history.iter().filter(|entry| entry.index > index);
                let content = all.into_iter().chain(after_snapshot.flat_map(|entry| entry.content.clone())).collect();
                if applied <= consensus.state().commit_index {
                    consensus.process_ready(&mut io).map(|output| record_history(output, history))?;
                    consensus.compact(&mut io, applied, content)?;
                }
            }
            _ => drop(consensus.propose(content(number as u8))?),
        }
        let output = consensus.process_ready(&mut io)?;
        record_history(output, history);
    }
    Ok(())
}

/// Adds new entries to the history and asserts that redelivered entries are unchanged.
fn record_history(output: ReadyOutput, history: &mut Vec<LogEntry>) {
    for entry in output.committed {
        match history.iter().find(|known| known.index == entry.index) {
            Some(known) => assert_eq!(*known, entry),
            None => history.push(entry),
        }
    }
}

/// This is an on-disk format. If the test fails, fix the code and leave the golden file alone.
#[test]
fn engine_records_match_the_golden_bytes() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../test/fixtures/consensus-records.txt");
    let golden = std::fs::read_to_string(path).expect("the golden records");
    let records = [
        EngineRecord::Snapshot(Snapshot { index: 7, term: 2, voters: vec![1, 2], learners: vec![9], content: content(1) }),
        EngineRecord::HardState(HardState { term: 3, vote: 1, commit: 7 }),
        EngineRecord::Entry(LogEntry { index: 8, term: 3, content: content(2), change: None }),
        change(9, MemberChangeKind::Promote, 9),
        EngineRecord::OwnMember(9),
    ];
    let lines = records.map(|record| {
        let bytes = encode_records(&[record.encode()]);
        bytes.iter().fold(String::new(), |line, byte| format!("{line}{byte:02x}")) + "\n"
    });
    assert_eq!(golden, lines.concat());
}

#[test]
fn full_disk_releases_the_reserve_file_once_the_preallocated_space_is_used_up() {
    let disk = disk(21);
    let mut io = SimIo::new(&disk);
    let (mut consensus, _) = start_node(&disk, true);
    let reserve = Path::new("/data/reserve");
    crate::io::disk::task::block_on(&mut io, |files| async move { files.write_file(reserve, &vec![1; 2 << 20]).await })
        .expect("the disk has space");
    crate::testing::sim::tests::full_disk::fill(&disk);
    for number in 0..200 {
        consensus.propose(content(number)).expect("the node is the leader");
        consensus.process_ready(&mut io).expect("the reserve makes room");
        consensus.write_now(&mut io, None).expect("the reserve makes room");
    }
}

#[test]
fn full_disk_allows_writes_to_preallocated_space_then_fails_cleanly() {
    let disk = disk(21);
    let mut io = SimIo::new(&disk);
    let (mut consensus, mut output) = start_node(&disk, true);
    disk.set_capacity(Some(0));
    let mut outputs = Vec::new();
    for number in 0..100 {
        consensus.propose(content(number)).expect("the node is the leader");
        outputs.push(std::mem::replace(&mut output, consensus.process_ready(&mut io).expect("preallocated space remains")));
        consensus.write_now(&mut io, None).expect("preallocated space remains");
    }
    outputs.push(output);
    let state = consensus.state();
    let all = delivered_content(&consensus, &outputs);
    consensus.compact(&mut io, state.commit_index, all.clone()).expect("a full disk only postpones compaction");
    assert_eq!(consensus.state().journal_size, state.journal_size);
    consensus.propose(content(200)).expect("the node is the leader");
    consensus.process_ready(&mut io).expect("the old journal is still usable");
    let failure = (0..1000).find_map(|_| {
        consensus.propose(content(7)).ok()?;
        consensus.process_ready(&mut io).err()
    });
    assert_eq!(failure, Some(ConsensusError::Io(IoError::NO_SPACE)));
    disk.set_capacity(None);
    disk.restart(1);
    let (consensus, output) = start_node(&disk, false);
    assert!(delivered_content(&consensus, &[output]).starts_with(&[all, content(200)].concat()));
}
