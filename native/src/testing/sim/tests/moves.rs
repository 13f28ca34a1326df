//! Partition moves between shards. After a crash at any step, the partition exists exactly once and is intact (durability.md
//! rule 11).

use super::fixture::{batch_of, buffered, builder_of, contents_of, id};
use crate::io::IoError;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimDisk};
use crate::storage::journal::space::JOURNAL_START;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::Ack;
use crate::storage::log::segment::DataPaths;
use crate::storage::types::{Durability, Offset, PartitionId, RequestId};
use crate::storage::{AppendError, Event, Handover, HandoverStep, OpenError, PartitionOp, StoreError};
use crate::testing::sim::audit::read_all;
use crate::testing::sim::harness::{Harness, Node, drive, small_config, small_log};
use crate::testing::sim::model::ContentId;
use crate::testing::sim::roles::{THIS_NODE, sole_leader};

/// Two shards and one partition, which starts on the first shard.
struct ShardPair {
    disk: SimDisk,
    harness: Harness,
    node: Option<Node>,
    next_request_id: u64,
    steps: Vec<HandoverStep>,
}

const OLD: usize = 0;
const NEW: usize = 1;

/// A partition id that is assigned to the first shard.
fn partition_id() -> PartitionId {
    let ids = (1..).map(id);
    ids.into_iter().find(|id| crate::storage::shard_of(id, 2) == OLD as u32).expect("about half of the ids map to each shard")
}

#[derive(Debug)]
enum Response {
    Appended(Ack),
    Rejected(AppendError),
    Done,
    Failed(StoreError),
}

impl ShardPair {
    fn new(seed: u64, config: LogConfig) -> Self {
        let disk = SimDisk::seeded(seed);
        let mut harness = Harness::on_sim_disk(&disk, small_config());
        harness.shards = 2;
        harness.add_to_catalog(partition_id(), config);
        let node = Some(harness.open_node().expect("a fresh directory opens"));
        let mut pair = Self { disk, harness, node, next_request_id: 1, steps: Vec::new() };
        let request_id = pair.allocate_request_id();
        pair.node().shards[OLD].create(RequestId(request_id), &[(partition_id(), config)]);
        assert!(matches!(pair.await_response(OLD, request_id), Response::Done));
        pair
    }

    fn node(&mut self) -> &mut Node {
        self.node.as_mut().expect("the node is running")
    }

    fn allocate_request_id(&mut self) -> u64 {
        self.next_request_id += 1;
        self.next_request_id - 1
    }

    fn await_response(&mut self, shard: usize, request_id: u64) -> Response {
        let response_to = |event: &Event| match event {
            Event::Appended { ack, .. } if ack.request_id == RequestId(request_id) => Some(Response::Appended(*ack)),
            Event::Rejected { request_id: other, error, .. } if *other == RequestId(request_id) => {
                Some(Response::Rejected(error.clone()))
            }
            Event::Done { request_id: other, .. } if *other == RequestId(request_id) => Some(Response::Done),
            Event::OpFailed { request_id: other, error, .. } if *other == RequestId(request_id) => {
                Some(Response::Failed(error.clone()))
            }
            _ => None,
        };
        let harness = &self.harness;
        let running = &mut self.node.as_mut().expect("the node is running").shards[shard];
        let mut events = Vec::new();
        drive(running, || harness.now(), &mut events, |_, events| events.iter().any(|event| response_to(event).is_some()));
        events.iter().find_map(response_to).unwrap_or_else(|| panic!("request {request_id} never received a response"))
    }

    /// Runs the shard until it reports its next handover step.
    fn step(&mut self, shard: usize) -> HandoverStep {
        let harness = &self.harness;
        let steps = &mut self.steps;
        let running = &mut self.node.as_mut().expect("the node is running").shards[shard];
        for _ in 0..10_000 {
            steps.append(&mut running.store.take_handover_steps());
            if let Some(step) = steps.pop() {
                return step;
            }
            running.store.tick(harness.now());
            running.store.wait(harness.now());
        }
        panic!("shard {shard} reported no handover step");
    }

    fn append(&mut self, shard: usize, content: ContentId) -> Response {
        self.append_batch(shard, &batch_of(content, 900))
    }

    fn append_batch(&mut self, shard: usize, bytes: &[u8]) -> Response {
        let request_id = self.allocate_request_id();
        let running = &mut self.node().shards[shard];
        let handle = running.store.handle(&partition_id()).expect("the shard hosts the partition");
        let claim = running.ring.claim(bytes.len()).expect("free space in the ring");
        claim.write(bytes);
        running.ring.publish(claim, handle, 0, request_id);
        self.await_response(shard, request_id)
    }

    fn append_each(&mut self, shard: usize, contents: std::ops::Range<ContentId>) {
        for content in contents {
            let response = self.append(shard, content);
            assert!(matches!(response, Response::Appended(_)), "{content}: {response:?}");
        }
    }

    fn partition_op(&mut self, shard: usize, partition_op: PartitionOp) -> Response {
        let request_id = self.request_partition_op(shard, partition_op);
        self.await_response(shard, request_id)
    }

    fn request_partition_op(&mut self, shard: usize, op: PartitionOp) -> u64 {
        let request_id = self.allocate_request_id();
        let running = &mut self.node().shards[shard];
        let handle = running.store.handle(&partition_id()).expect("the shard hosts the partition");
        running.partition_op(handle, RequestId(request_id), op);
        request_id
    }

    fn release(&mut self, shard: usize) -> Box<Handover> {
        let release_id = self.request_partition_op(shard, PartitionOp::Release);
        match self.step(shard) {
            HandoverStep::Released { request_id, handover } if request_id == RequestId(release_id) => handover,
            other => panic!("unexpected response to a release: {other:?}"),
        }
    }

    fn adopt(&mut self, shard: usize, handover: &Handover) {
        let request_id = self.allocate_request_id();
        self.node().shards[shard].adopt(RequestId(request_id), handover).expect("the shard is online");
        assert!(matches!(self.await_response(shard, request_id), Response::Done));
    }

    fn await_settled(&mut self, shard: usize) {
        let step = self.step(shard);
        assert_eq!(step, HandoverStep::Settled { id: partition_id() });
    }

    fn forget(&mut self, shard: usize) {
        let request_id = self.allocate_request_id();
        self.node().shards[shard].store.forget(RequestId(request_id), &partition_id());
        assert_eq!(self.step(shard), HandoverStep::Forgotten { request_id: RequestId(request_id) });
    }

    fn complete_move(&mut self, from: usize, to: usize) {
        let handover = self.release(from);
        self.adopt(to, &handover);
        self.await_settled(to);
        self.forget(from);
        self.node().shards[to].store.settle(&partition_id());
    }

    fn reopen_after_power_loss(&mut self, seed: u64, shards: u32) {
        self.disk.cut_power();
        self.node = None;
        self.disk.restart(seed);
        self.harness.shards = shards;
        self.node = Some(self.harness.open_node().unwrap_or_else(|error| panic!("recovery failed: {error:?}")));
    }

    fn contents(&mut self) -> Vec<ContentId> {
        let node = self.node.as_mut().expect("the node is running");
        let (shard, handle) = node.find(&partition_id()).expect("a shard hosts the partition");
        let batches = read_all(&self.harness, &mut node.shards[shard], handle).expect("readable");
        batches.iter().flat_map(|batch| contents_of(&batch.bytes)).collect()
    }
}

/// One step of a move. The tests cut the power after each step.
type Step = fn(&mut ShardPair, &mut Option<Box<Handover>>);

const STEPS: [(&str, Step); 5] = [
    ("released", |pair, handover| *handover = Some(pair.release(OLD))),
    ("adopted", |pair, handover| pair.adopt(NEW, handover.as_ref().expect("released"))),
    ("appended to", |pair, _| pair.append_each(NEW, 20..30)),
    ("settled", |pair, _| pair.await_settled(NEW)),
    ("forgotten", |pair, _| pair.forget(OLD)),
];

#[test]
fn a_power_loss_at_any_step_of_a_move_loses_nothing() {
    for seed in 0..4 {
        for (index, (name, _)) in STEPS.iter().enumerate() {
            for shards in 1..=3 {
                let mut pair = ShardPair::new(seed, small_log());
                pair.append_each(OLD, 0..10);
                let mut handover = None;
                STEPS[..=index].iter().for_each(|(_, step)| step(&mut pair, &mut handover));
                pair.reopen_after_power_loss(seed, shards);
                let last = if index < 2 { 20 } else { 30 };
                let expected: Vec<ContentId> = (0..10).chain(20..last).collect();
                assert_eq!(pair.contents(), expected, "{name}, seed {seed}, then {shards} shards");
            }
        }
    }
}

#[test]
fn producers_in_the_file_survive_a_move_and_a_power_loss_at_any_of_its_steps() {
    let count = |pair: &mut ShardPair| {
        let (shard, handle) = pair.node().find(&partition_id()).expect("a shard hosts the partition");
        pair.node().shards[shard].store.partition(handle).expect("the handle is live").producers().producers_count()
    };
    for (index, (name, _)) in STEPS.iter().enumerate() {
        let mut pair = ShardPair::new(1, small_log());
        for producer_id in 0..10 {
            pair.append_batch(OLD, &builder_of(producer_id, 100).producer(producer_id as i64, 0, 0).finish());
            let ShardPair { harness, node, .. } = &mut pair;
            let running = &mut node.as_mut().expect("the node is running").shards[OLD];
            let before = running.store.counters().checkpoints;
            running.store.request_checkpoint();
            while running.store.counters().checkpoints == before {
                running.store.tick(harness.now());
                running.store.wait(harness.now());
            }
        }
        assert!(pair.disk.files().keys().any(|path| path.ends_with("producers.a")));
        let mut handover = None;
        STEPS[..=index].iter().for_each(|(_, step)| step(&mut pair, &mut handover));
        assert!(index == 0 || count(&mut pair) == 10, "{name}");
        pair.reopen_after_power_loss(1, 2);
        assert_eq!(count(&mut pair), 10, "{name}");
    }
}

/// A move between drives ends like this for the original.
#[test]
fn a_checkpoint_while_a_shard_takes_back_its_own_partition_still_lists_it() {
    for ticks_count in 0..30 {
        let mut pair = ShardPair::new(ticks_count, small_log());
        pair.append_each(OLD, 0..10);
        let handover = pair.release(OLD);
        let ShardPair { harness, node, .. } = &mut pair;
        let store = &mut node.as_mut().expect("the node is running").shards[OLD].store;
        store.request_checkpoint();
        store.adopt(RequestId(99), &handover).expect("the shard is online");
        for _ in 0..ticks_count {
            store.tick(harness.now());
            store.wait(harness.now());
        }
        pair.reopen_after_power_loss(ticks_count, 2);
        assert_eq!(pair.contents(), (0..10).collect::<Vec<ContentId>>(), "after {ticks_count} ticks");
    }
}

#[test]
fn partition_stays_intact_when_moved_back_and_forth() {
    for config in [small_log(), buffered()] {
        let mut pair = ShardPair::new(3, config);
        for round in 0..6 {
            let (from, to) = if round % 2 == 0 { (OLD, NEW) } else { (NEW, OLD) };
            pair.append_each(from, round * 10..round * 10 + 10);
            assert_eq!(pair.contents(), (0..round * 10 + 10).collect::<Vec<ContentId>>());
            pair.complete_move(from, to);
            assert_eq!(pair.contents(), (0..round * 10 + 10).collect::<Vec<ContentId>>(), "moved {round} times");
        }
        if config.durability == Durability::Fsync {
            pair.append_each(OLD, 60..70);
        }
        pair.reopen_after_power_loss(9, 2);
        let last = if config.durability == Durability::Fsync { 70 } else { 60 };
        assert_eq!(pair.contents(), (0..last).collect::<Vec<ContentId>>());
    }
}

#[test]
fn nothing_is_appended_before_the_adoption_is_durable() {
    let mut pair = ShardPair::new(5, small_log());
    pair.append_each(OLD, 0..3);
    let handover = pair.release(OLD);
    assert!(pair.node().shards[OLD].store.handle(&partition_id()).is_none(), "the old shard no longer hosts the partition");
    let request_id = pair.allocate_request_id();
    pair.node().shards[NEW].adopt(RequestId(request_id), &handover).expect("the shard is online");
    let handle = pair.node().shards[NEW].store.handle(&partition_id()).expect("held");
    let bytes = batch_of(7, 100);
    let running = &mut pair.node().shards[NEW];
    let claim = running.ring.claim(bytes.len()).expect("room");
    claim.write(&bytes);
    running.ring.publish(claim, handle, 0, 99);
    let commits = running.store.journal_counters().writes;
    running.store.read_all_rings();
    assert_eq!(running.store.partition(handle).expect("held").end(), Offset(3), "the batch waits");
    assert_eq!(running.store.journal_counters().writes, commits);
    assert!(matches!(pair.await_response(NEW, 99), Response::Appended(ack) if ack.base == Offset(3)));
}

/// Otherwise a direct append could target a segment that only the old shard's checkpoints list (decision 0037).
#[test]
fn adopted_partition_is_not_marked_as_checkpointed_on_the_new_shard() {
    let mut pair = ShardPair::new(11, small_log());
    pair.append_each(OLD, 0..3);
    let handover = pair.release(OLD);
    let request_id = pair.allocate_request_id();
    let store = &mut pair.node().shards[NEW].store;
    let handle = store.adopt(RequestId(request_id), &handover).expect("the shard is online");
    assert!(!store.partition(handle).expect("held").recovery().is_safe_from_replay());
}

#[test]
fn appends_to_a_partition_being_released_are_rejected() {
    let mut pair = ShardPair::new(6, small_log());
    pair.append_each(OLD, 0..3);
    let handle = pair.node().shards[OLD].store.handle(&partition_id()).expect("the shard hosts the partition");
    pair.request_partition_op(OLD, PartitionOp::Release);
    for (request_id, content) in [(90, 50), (91, 51)] {
        let bytes = batch_of(content, 100);
        let running = &mut pair.node().shards[OLD];
        let claim = running.ring.claim(bytes.len()).expect("room");
        claim.write(&bytes);
        running.ring.publish(claim, handle, 0, request_id);
    }
    assert!(matches!(pair.await_response(OLD, 91), Response::Rejected(AppendError::UnknownPartition)));
    pair.reopen_after_power_loss(1, 2);
    assert_eq!(pair.contents(), vec![0, 1, 2]);
}

#[test]
fn delete_and_release_are_rejected_until_the_previous_shard_forgets_the_partition() {
    let mut pair = ShardPair::new(7, small_log());
    pair.append_each(OLD, 0..3);
    let handover = pair.release(OLD);
    pair.adopt(NEW, &handover);
    for op in [PartitionOp::Release, PartitionOp::Delete] {
        assert!(matches!(pair.partition_op(NEW, op), Response::Failed(StoreError::Busy)));
    }
    pair.await_settled(NEW);
    pair.forget(OLD);
    pair.node().shards[NEW].store.settle(&partition_id());
    pair.harness.catalog.live.remove(&partition_id());
    pair.harness.catalog.deleted.insert(partition_id().topic);
    assert!(matches!(pair.partition_op(NEW, PartitionOp::Delete), Response::Done));
    pair.reopen_after_power_loss(2, 2);
    assert!(pair.node().find(&partition_id()).is_none());
}

#[test]
fn leader_epoch_used_before_a_truncation_stays_used_after_a_move() {
    let mut pair = ShardPair::new(8, small_log());
    pair.append_each(OLD, 0..4);
    assert!(matches!(pair.partition_op(OLD, PartitionOp::Truncate { to: Offset(2) }), Response::Done));
    let (handover, request_id) = (pair.release(OLD), pair.allocate_request_id());
    let handle = pair.node().shards[NEW].store.adopt(RequestId(request_id), &handover).expect("the shard is online");
    assert!(matches!(pair.await_response(NEW, request_id), Response::Done));
    let role = pair.node().shards[NEW].store.set_role(handle, THIS_NODE, &sole_leader(THIS_NODE, 1));
    assert_eq!(role, Err(StoreError::LeaderEpochUsed { used: 1, given: 1 }));
    assert!(matches!(pair.append(NEW, 9), Response::Rejected(AppendError::NotLeader)));
}

#[test]
fn damaged_journal_also_sets_aside_partitions_released_by_other_shards() {
    let mut pair = ShardPair::new(9, small_log());
    pair.append_each(OLD, 0..3);
    let handover = pair.release(OLD);
    pair.adopt(NEW, &handover);
    pair.append_each(NEW, 3..4);
    pair.disk.kill();
    pair.node = None;
    let paths = DataPaths::new(&pair.harness.data);
    // Empty the checkpoint copy written after the adoption, as if the new shard had not checkpointed yet.
    pair.disk.put_file(&paths.checkpoints().join("00001.b"), &[]);
    // Corrupt the adoption's journal write, which the next write marks as durable.
    pair.disk.flip_bit(&paths.journals().join("00001.journal"), JOURNAL_START + 200, 1);
    pair.harness.set_aside_corrupt = true;
    pair.node = Some(pair.harness.open_node().expect("the node starts with the partition set aside"));
    let (shard, handle) = pair.node().find(&partition_id()).expect("known");
    let state = pair.node().shards[shard].store.partition(handle).expect("known");
    assert!(
        state.lifecycle().is_quarantined(),
        "the partition must be damaged without its new shard's journal, but it ends at {}",
        state.end()
    );
}

#[test]
fn losing_one_shards_journal_or_checkpoint_does_not_affect_other_shards() {
    let is_damaged_without = |lost: &'static str| {
        let mut pair = ShardPair::new(10, small_log());
        // The checkpoint written at startup records the partition and its shard.
        pair.reopen_after_power_loss(1, 2);
        pair.append_each(OLD, 0..3);
        pair.disk.kill();
        pair.node = None;
        for path in pair.disk.files().into_keys().filter(|path| path.to_string_lossy().contains(lost)) {
            pair.disk.remove_file(&path);
        }
        assert!(matches!(pair.harness.open_node().err(), Some(OpenError::Corrupt(_))), "{lost}");
        pair.harness.set_aside_corrupt = true;
        pair.node = Some(pair.harness.open_node().unwrap_or_else(|error| panic!("{lost}: {error:?}")));
        assert_eq!(pair.node().shards[OLD].report.damaged.len(), 1);
        let (shard, handle) = pair.node().find(&partition_id()).expect("known");
        pair.node().shards[shard].store.partition(handle).expect("known").lifecycle().is_quarantined()
    };
    assert_eq!(
        ["00001.journal", "checkpoint/00001"].map(is_damaged_without),
        [false, false],
        "the partition belongs to the other shard"
    );
    assert_eq!(["00000.journal", "checkpoint/00000"].map(is_damaged_without), [true, true]);
}

/// Makes all writes to matching paths fail, on both shards.
fn fail_writes(pair: &ShardPair, path: &str) {
    pair.disk.set_faults(FaultPlan::new().always(OpKind::Write, path, Fault::Error(IoError::MEDIA)));
}

fn run_until_offline(pair: &mut ShardPair, shard: usize) {
    pair.node().shards[shard].store.request_checkpoint();
    for _ in 0..1000 {
        let now = pair.harness.now();
        let store = &mut pair.node().shards[shard].store;
        store.tick(now);
        if store.offline().is_some() {
            return;
        }
        if store.io().in_flight() > 0 {
            store.wait(now);
        } else {
            pair.disk.advance(1_000_000);
        }
    }
    panic!("shard {shard} never went offline");
}

#[test]
fn release_interrupted_by_a_disk_failure_fails_and_the_partition_stays_readable() {
    for path in ["00000.journal", "/checkpoint", ".log"] {
        let mut pair = ShardPair::new(10, small_log());
        pair.append_each(OLD, 0..3);
        fail_writes(&pair, path);
        let request_id = pair.request_partition_op(OLD, PartitionOp::Release);
        assert!(matches!(pair.await_response(OLD, request_id), Response::Failed(StoreError::Offline)), "{path}");
        assert!(pair.node().shards[OLD].store.take_handover_steps().is_empty(), "{path}");
        assert_eq!(pair.contents(), vec![0, 1, 2], "{path}");
        pair.disk.set_faults(FaultPlan::new());
        pair.reopen_after_power_loss(3, 2);
        assert_eq!(pair.contents(), vec![0, 1, 2], "{path}");
    }
}

#[test]
fn adoption_interrupted_by_a_disk_failure_fails_and_the_partition_stays_readable() {
    let mut pair = ShardPair::new(11, small_log());
    pair.append_each(OLD, 0..3);
    let handover = pair.release(OLD);
    fail_writes(&pair, "00001.journal");
    let request_id = pair.allocate_request_id();
    pair.node().shards[NEW].adopt(RequestId(request_id), &handover).expect("the shard is still online");
    assert!(matches!(pair.await_response(NEW, request_id), Response::Failed(StoreError::Offline)));
    assert_eq!(pair.node().shards[NEW].adopt(RequestId(99), &handover), Err(StoreError::Offline));
    assert_eq!(pair.contents(), vec![0, 1, 2]);
    pair.disk.set_faults(FaultPlan::new());
    pair.reopen_after_power_loss(4, 2);
    assert_eq!(pair.contents(), vec![0, 1, 2]);
}

#[test]
fn handover_steps_waiting_for_a_checkpoint_fail_when_the_shard_goes_offline() {
    let mut pair = ShardPair::new(12, small_log());
    pair.append_each(OLD, 0..3);
    let handover = pair.release(OLD);
    pair.adopt(NEW, &handover);
    fail_writes(&pair, "/checkpoint");
    run_until_offline(&mut pair, NEW);
    assert_eq!(pair.step(NEW), HandoverStep::SettleFailed { id: partition_id() });

    let mut pair = ShardPair::new(13, small_log());
    pair.append_each(OLD, 0..3);
    let handover = pair.release(OLD);
    pair.adopt(NEW, &handover);
    pair.await_settled(NEW);
    fail_writes(&pair, "/checkpoint");
    for request_id in [50, 51] {
        pair.node().shards[OLD].store.forget(RequestId(request_id), &partition_id());
        run_until_offline(&mut pair, OLD);
        assert_eq!(pair.step(OLD), HandoverStep::ForgetFailed { request_id: RequestId(request_id) });
        assert!(pair.node().shards[OLD].store.take_handover_steps().is_empty(), "the failure was reported twice");
    }
    pair.disk.set_faults(FaultPlan::new());
    pair.reopen_after_power_loss(4, 2);
    assert_eq!(pair.contents(), vec![0, 1, 2]);
}
