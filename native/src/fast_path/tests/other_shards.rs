//! Fetches from partitions of another thread's shard. The first thread owns partitions 0 and 1, and the second 2 and 3.

use super::fixture::{Client, SETTINGS, TOPIC};
use super::frames::{DEFAULT_FETCH, FetchOptions, Fetched, decode_fetch_response, decode_produce_response, fetch, produce};
use super::threads::Pair;
use crate::fast_path::{Access, FastPathSettings, Protocol};
use crate::io::disk::sim::{Random, SimDisk};
use crate::io::{Io, IoChoice, open_io};
use crate::storage::PartitionOp;
use crate::storage::types::{Offset, RequestId};
use crate::testing::sim::harness::{Harness, small_config};
use crate::testing::sim::tests::fixture::{batch_of, contents_of};
use crate::testing::sim::tests::real_files::TempDir;
use crate::testing::sim::tests::transactions::{data, marker};

const PATIENT: FetchOptions = FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH };
const PARTITIONS: usize = 4;

impl Pair {
    /// Appends to partition 2 while only its own thread runs.
    fn fill(&mut self, contents: std::ops::Range<u64>, size: usize) {
        let mut writer = self.0[1].connect();
        for content in contents {
            writer.send(&produce(0, -1, "t", &[(2, batch_of(content, size))]));
            self.0[1].await_produce_response(&mut writer);
        }
    }

    fn run_thread(&mut self, thread: usize) {
        (0..300).for_each(|_| self.0[thread].run());
    }

    /// Starts a fetch from partition 2 on the first thread, while the partition's thread stands still.
    fn start_fetch(&mut self, options: FetchOptions, offset: i64) -> Client {
        let reader = self.0[0].connect();
        reader.send(&fetch(1, options, "t", &[(2, offset)]));
        self.run_thread(0);
        reader
    }

    fn fetched(&mut self, reader: &mut Client) -> Fetched {
        decode_fetch_response(&self.response(reader)).1.remove(0)
    }

    fn operate(&mut self, operation: PartitionOp) {
        let handle = self.0[1].handles[0];
        self.0[1].instance.partition_op(handle, RequestId(1), operation);
        self.run_thread(1);
    }
}

#[test]
fn tailing_consumer_never_wakes_the_thread_of_the_partition() {
    let mut pair = Pair::seeded(1);
    for offset in 0..5 {
        let mut reader = pair.start_fetch(PATIENT, offset as i64);
        assert!(!pair.0[1].mailbox.doorbell().acknowledge());
        pair.fill(offset..offset + 1, 100);
        assert_eq!(contents_of(&pair.0[0].await_fetch_response(&mut reader).1[0].records), [offset]);
    }
    pair.fill(5..6, 100);
    assert!(!pair.0[0].mailbox.doorbell().acknowledge(), "no fetch was waiting");
}

#[test]
fn batches_that_the_ring_overwrites_after_their_lookup_are_read_from_disk() {
    let mut pair = Pair::seeded(2);
    pair.fill(0..3, 4000);
    let mut reader = pair.start_fetch(PATIENT, 0);
    pair.run_thread(1);
    pair.fill(3..100, 4000);
    assert_eq!(contents_of(&pair.fetched(&mut reader).records), [0, 1, 2]);
}

#[test]
fn committed_fetch_waits_for_the_marker_and_lists_the_aborted_transaction() {
    let mut pair = Pair::seeded(3);
    let mut reader = pair.start_fetch(FetchOptions { isolation: 1, ..PATIENT }, 0);
    pair.0[1].append_in_transactions(&[data((1, 0), 0), data((2, 0), 0), marker((2, 0), false, 0)]);
    (0..100).for_each(|_| pair.run());
    assert!(reader.read_response(usize::MAX).is_none());
    pair.0[1].append_in_transactions(&[marker((1, 0), true, 0)]);
    let fetched = pair.fetched(&mut reader);
    assert_eq!((fetched.last_stable, fetched.aborted), (4, vec![(2, 1)]));
}

#[test]
fn grant_that_is_revoked_during_a_lookup_withholds_the_records() {
    let mut pair = Pair::seeded(4);
    pair.fill(0..3, 100);
    pair.0[0].fast_path.require_grants();
    let mut reader = pair.start_fetch(PATIENT, 0);
    let (connection, ..) = pair.0[0].js_frames[0];
    pair.0[0].respond_from_js(&[]);
    pair.0[0].fast_path.grant(Protocol::Kafka, connection, TOPIC, Access::Read);
    reader.send(&fetch(2, PATIENT, "t", &[(2, 0)]));
    pair.run_thread(0);
    pair.0[0].fast_path.revoke_all_grants();
    assert!(pair.fetched(&mut reader).records.is_empty());
}

#[test]
fn waiting_fetch_fails_if_the_log_is_truncated_and_grows_again_before_its_thread_runs() {
    let mut pair = Pair::seeded(5);
    pair.fill(0..3, 100);
    let mut reader = pair.start_fetch(PATIENT, 3);
    pair.operate(PartitionOp::Truncate { to: Offset(1) });
    pair.fill(101..105, 100);
    assert_eq!(pair.fetched(&mut reader).error_code, SETTINGS.read_error_codes.not_leader);
    let mut reader = pair.start_fetch(PATIENT, 0);
    assert_eq!(contents_of(&pair.fetched(&mut reader).records), [0, 101, 102, 103, 104]);
}

#[test]
fn deleting_the_partition_ends_a_waiting_fetch() {
    let mut pair = Pair::seeded(6);
    let mut reader = pair.start_fetch(PATIENT, 0);
    pair.operate(PartitionOp::Delete);
    assert_eq!(pair.fetched(&mut reader).error_code, SETTINGS.read_error_codes.unknown_partition);
}

#[test]
fn expensive_fetch_that_finds_too_little_pauses_between_its_passes() {
    let harnesses = [0, 1].map(|_| Harness::on_sim_disk(&SimDisk::seeded(7), small_config()));
    let mut pair = Pair::with_partitions(harnesses, 7, SETTINGS, 1001);
    let mut reader = pair.0[0].connect();
    let offsets: Vec<_> = (3..1003).chain([2]).map(|index| (index, 0)).collect();
    reader.send(&fetch(1, FetchOptions { size_min: 1000, session_epoch: -1, ..PATIENT }, "t", &offsets));
    pair.run_until(|pair| pair.0[0].fast_path.kafka.clients.waiting_count() == 1);
    pair.fill(0..1, 100);
    pair.0[0].run();
    pair.fill(1..2, 1000);
    assert!(!pair.0[0].mailbox.doorbell().acknowledge());
    pair.0[0].elapsed_ms += 10;
    assert_eq!(contents_of(&decode_fetch_response(&pair.response(&mut reader)).1[1000].records), [0, 1]);
}

struct Consumer {
    client: Client,
    thread: usize,
    positions: [u64; PARTITIONS],
    /// What had been acknowledged when the fetch in flight was sent.
    acknowledged: Option<[u64; PARTITIONS]>,
}

impl Consumer {
    fn send_fetch(&mut self, random: &mut Random, acknowledged: [u64; PARTITIONS]) {
        let [size_max, partition_size_max] = [(); 2].map(|()| 1 << (10 + random.below(11)));
        let wait_ms = if random.chance(0.2) { 0 } else { 300_000 };
        let offsets: Vec<(i32, i64)> = (0..).zip(self.positions.map(|offset| offset as i64)).collect();
        self.client.send(&fetch(1, FetchOptions { size_max, partition_size_max, wait_ms, ..DEFAULT_FETCH }, "t", &offsets));
        self.acknowledged = Some(acknowledged);
    }

    fn receive(&mut self, size_max: usize) {
        let Some(response) = self.client.read_response(size_max) else { return };
        let acknowledged = self.acknowledged.take().expect("a fetch is in flight");
        for (index, fetched) in decode_fetch_response(&response).1.into_iter().enumerate() {
            assert_eq!(fetched.error_code, 0);
            for content in contents_of(&fetched.records) {
                assert_eq!(content, content_at(index, self.positions[index]));
                self.positions[index] += 1;
            }
            assert!(fetched.high_watermark as u64 >= acknowledged[index].max(self.positions[index]));
        }
    }
}

fn content_at(index: usize, offset: u64) -> u64 {
    offset * PARTITIONS as u64 + index as u64
}

/// One producer, and consumers of very different speeds that sometimes reconnect. Either thread may get far ahead of the other.
struct Scenario {
    pair: Pair,
    random: Random,
    producer: Client,
    is_producing: bool,
    acknowledged: [u64; PARTITIONS],
    consumers: Vec<Consumer>,
}

impl Scenario {
    const BATCHES: u64 = 300;

    fn new(harnesses: [Harness; 2], seed: u64) -> Self {
        let mut pair = Pair::over(harnesses, seed, FastPathSettings { read_size_max: 256 << 10 << (seed % 4), ..SETTINGS });
        let consumer =
            |thread: usize| Consumer { client: pair.0[thread].connect(), thread, positions: [0; PARTITIONS], acknowledged: None };
        let consumers = [0, 1, 0, 1, 0, 1].map(consumer).into();
        let producer = pair.0[0].connect();
        Self { pair, random: Random::new(seed), producer, is_producing: false, acknowledged: [0; PARTITIONS], consumers }
    }

    /// Returns false once every batch has been acknowledged.
    fn produce(&mut self) -> bool {
        if let Some(response) = self.producer.read_response(usize::MAX) {
            self.acknowledged[decode_produce_response(&response).1[0].index as usize] += 1;
            self.is_producing = false;
        }
        if !self.is_producing && self.acknowledged.iter().sum::<u64>() < Self::BATCHES {
            let index = self.random.below(PARTITIONS as u64) as usize;
            let batch = batch_of(content_at(index, self.acknowledged[index]), 8 + self.random.below(9000) as usize);
            self.producer.send(&produce(1, -1, "t", &[(index as i32, batch)]));
            self.is_producing = true;
        }
        self.is_producing
    }

    fn consume(&mut self, is_producing: bool) {
        for (slowness, consumer) in self.consumers.iter_mut().enumerate() {
            if is_producing && self.random.below(1 << (2 * slowness)) > 0 {
                continue;
            }
            if is_producing && self.random.chance(0.01) {
                consumer.client.reset();
                (consumer.client, consumer.acknowledged) = (self.pair.0[consumer.thread].connect(), None);
            }
            consumer.receive(self.random.below(100_000) as usize);
            if consumer.acknowledged.is_none() {
                consumer.send_fetch(&mut self.random, self.acknowledged);
            }
        }
    }

    fn run(mut self) -> Pair {
        for _ in 0..100_000 {
            let is_producing = self.produce();
            self.consume(is_producing);
            let thread = self.random.below(2) as usize;
            (0..=self.random.below(3)).for_each(|_| self.pair.0[thread].run());
            if !is_producing && self.consumers.iter().all(|consumer| consumer.positions == self.acknowledged) {
                assert!(
                    self.pair
                        .0
                        .iter()
                        .all(|thread| thread.js_frames.is_empty() && thread.fast_path.kafka.lookups.memory.used() == 0)
                );
                return self.pair;
            }
        }
        panic!("a consumer never caught up");
    }
}

fn run_simulated(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        Scenario::new([0, 1].map(|_| Harness::on_sim_disk(&SimDisk::seeded(seed), small_config())), seed).run();
    }
}

#[test]
fn random_consumers_get_every_batch_once_and_see_every_acknowledged_write() {
    run_simulated(0..4);
}

#[test]
fn random_consumers_get_the_same_from_file_regions() {
    let directories = ["first-shard", "second-shard"].map(TempDir::new);
    let io_factory = || -> Box<dyn Io> { open_io(IoChoice::Auto).expect("an I/O backend").io };
    let harness = |directory: &TempDir| Harness::on_real_files(Box::new(io_factory), directory.path().to_owned(), small_config());
    let pair = Scenario::new(directories.each_ref().map(harness), 3).run();
    assert!(pair.0.iter().any(|thread| thread.net.counters().file_size > 0));
}

mod long {
    #[test]
    fn random_consumers_with_many_seeds() {
        super::run_simulated(4..60);
    }
}
