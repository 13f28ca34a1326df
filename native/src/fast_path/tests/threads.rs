//! Two data threads, each with its own sockets and shard, run alternately on the test thread. Producers must see the same
//! behaviour whichever thread owns the partition.

use super::fixture::{Client, Fixture, SETTINGS};
use super::frames::{DEFAULT_FETCH, FetchOptions, Produced, decode_produce_response, fetch, produce};
use crate::fast_path::routing::PartitionRoute;
use crate::fast_path::{FastPathSettings, Outcome};
use crate::io::disk::sim::{Random, SimDisk};
use crate::protocol::records::batch::BatchError;
use crate::storage::AppendError;
use crate::storage::log::config::LogConfig;
use crate::storage::types::Offset;
use crate::testing::sim::harness::{Harness, small_config, small_log};
use crate::testing::sim::tests::fixture::{batch_of, contents_of};
use std::collections::VecDeque;

/// Partitions per thread. The first thread owns the topic's lowest partitions.
const PARTITIONS: usize = 2;
const RING: usize = 128 << 10;

pub struct Pair(pub [Fixture; 2]);

impl Pair {
    pub fn seeded(seed: u64) -> Self {
        Self::over([0, 1].map(|_| Harness::on_sim_disk(&SimDisk::seeded(seed), small_config())), seed, SETTINGS)
    }

    pub fn over(harnesses: [Harness; 2], seed: u64, settings: FastPathSettings) -> Self {
        Self::with_partitions(harnesses, seed, settings, PARTITIONS)
    }

    /// The second thread has `second_count` partitions.
    pub fn with_partitions(harnesses: [Harness; 2], seed: u64, settings: FastPathSettings, second_count: usize) -> Self {
        // Segments must be large enough for zero-copy.
        let config = LogConfig { segment_size_max: 200 << 10, ..small_log() };
        let [first, second] = Fixture::threads(harnesses, seed, settings, RING);
        let mut pair = Self([first.with_topic(PARTITIONS as u32, config), second.with_topic(second_count as u32, config)]);
        let handles = pair.0.each_ref().map(|fixture| fixture.handles.clone());
        let routes = handles.iter().zip(0..).flat_map(|(handles, shard)| {
            handles.iter().map(move |handle| Some(PartitionRoute { shard, handle: *handle, leader_epoch: 1 }))
        });
        let routes: Vec<_> = routes.collect();
        pair.0.iter_mut().for_each(|fixture| fixture.set_policy(|policy| policy.partitions = routes.clone()));
        pair
    }

    pub fn run(&mut self) {
        self.0.iter_mut().for_each(Fixture::run);
    }

    pub fn run_until(&mut self, condition: impl Fn(&Self) -> bool) {
        for _ in 0..20_000 {
            if condition(self) {
                return;
            }
            self.run();
        }
        panic!("the condition was never met");
    }

    pub fn produced(&mut self, client: &mut Client) -> Vec<Produced> {
        decode_produce_response(&self.response(client)).1
    }

    pub fn response(&mut self, client: &mut Client) -> Vec<u8> {
        for _ in 0..20_000 {
            if let Some(response) = client.read_response(usize::MAX) {
                return response;
            }
            self.run();
        }
        panic!("no response arrived");
    }

    /// The contents of one partition, fetched from the thread that owns it.
    fn contents(&mut self, index: usize) -> Vec<u64> {
        let fixture = &mut self.0[index / PARTITIONS];
        let mut client = fixture.connect();
        let mut contents = Vec::new();
        loop {
            client.send(&fetch(1, FetchOptions { wait_ms: 0, ..DEFAULT_FETCH }, "t", &[(index as i32, contents.len() as i64)]));
            let more = contents_of(&fixture.await_fetch_response(&mut client).1[0].records);
            if more.is_empty() {
                return contents;
            }
            contents.extend(more);
        }
    }
}

#[test]
fn request_spanning_both_threads_is_stored_on_both() {
    let mut pair = Pair::seeded(1);
    let mut client = pair.0[0].connect();
    for number in 0..20 {
        client.send(&produce(1, -1, "t", &[(0, batch_of(number, 200)), (3, batch_of(100 + number, 300))]));
        let stored = |index| Produced { index, error_code: 0, base: number as i64 };
        assert_eq!(pair.produced(&mut client), [stored(0), stored(3)]);
    }
    assert_eq!(pair.contents(3), (100..120).collect::<Vec<_>>());
    assert_eq!(pair.0[0].fast_path.env.counters.requests, 20);
    assert!(pair.0.iter().all(|fixture| fixture.js_frames.is_empty() && fixture.fast_path.request_memory_size() == 0));
    let handle = pair.0[1].handles[1];
    assert_eq!(pair.0[1].store().partition(handle).map(|state| state.high_watermark().0), Some(20));
}

#[test]
fn rejection_by_another_thread_reaches_the_requesting_thread() {
    let mut pair = Pair::seeded(2);
    let client = pair.0[0].connect();
    let mut damaged = batch_of(1, 200);
    *damaged.last_mut().unwrap() ^= 1;
    client.send(&produce(1, -1, "t", &[(0, batch_of(0, 200)), (2, damaged)]));
    pair.run_until(|pair| pair.0[0].fast_path.kafka.produces.rejections_count() == 1);
    let rejection = pair.0[0].fast_path.kafka.produces.take_rejection().unwrap();
    assert!(matches!(rejection.outcomes[0].0, Outcome::Stored(ack) if ack.base == Offset(0)));
    assert!(matches!(rejection.outcomes[1].0, Outcome::Rejected(AppendError::Batch(BatchError::CorruptBatch { .. }))));
    assert_eq!(pair.0[1].fast_path.kafka.produces.rejections_count(), 0);
}

#[test]
fn request_starts_on_no_thread_if_one_ring_is_full() {
    let mut pair = Pair::seeded(3);
    let client = pair.0[0].connect();
    pair.0[1].is_disk_stalled = true;
    let batches = || [(0, batch_of(1, 20_000)), (2, batch_of(1, 20_000))];
    let mut sent = 0;
    while pair.0[0].js_frames.is_empty() {
        let other = pair.0[0].connect();
        other.send(&produce(1, -1, "t", &batches()));
        sent += 1;
        // Only the first thread runs, so the ring to the second one fills up.
        (0..20).for_each(|_| pair.0[0].run());
        assert!(sent < 20);
    }
    let started = pair.0[0].fast_path.env.counters.requests;
    assert_eq!(started, sent - 1);
    pair.0[1].is_disk_stalled = false;
    client.send(&produce(1, 0, "t", &[(1, batch_of(2, 100))]));
    pair.run_until(|pair| {
        pair.0[0].fast_path.request_memory_size() == 0 && pair.0[0].fast_path.env.counters.requests == started + 1
    });
    assert_eq!((pair.contents(0).len() as u64, pair.contents(2).len() as u64), (started, started));
}

struct Producer {
    client: Client,
    /// Partitions and contents of the requests that expect a response.
    pending: VecDeque<Vec<(usize, u64)>>,
}

struct Scenario {
    pair: Pair,
    random: Random,
    producers: Vec<Producer>,
    /// The sending client of each batch, indexed by the batch's content.
    senders: Vec<usize>,
    /// Partition, offset and content of each acknowledged batch.
    acknowledged: Vec<(usize, i64, u64)>,
}

impl Scenario {
    fn seeded(seed: u64) -> Self {
        let mut pair = Pair::seeded(seed);
        let producers = (0..6).map(|at| Producer { client: pair.0[at % 2].connect(), pending: VecDeque::new() }).collect();
        Self { pair, random: Random::new(seed), producers, senders: Vec::new(), acknowledged: Vec::new() }
    }

    fn produce(&mut self) {
        let at = self.random.below(self.producers.len() as u64) as usize;
        if self.producers[at].pending.len() == 5 {
            return;
        }
        let (mut sent, mut batches) = (Vec::new(), Vec::new());
        let first = self.random.below(2 * PARTITIONS as u64) as usize;
        for index in first..2 * PARTITIONS {
            let content = self.senders.len() as u64;
            self.senders.push(at);
            sent.push((index, content));
            batches.push((index as i32, batch_of(content, 8 + self.random.below(900) as usize)));
        }
        let acks = i16::from(self.random.chance(0.7));
        let producer = &mut self.producers[at];
        producer.client.send(&produce(1, acks, "t", &batches));
        producer.pending.extend((acks != 0).then_some(sent));
    }

    /// Runs one thread chosen at random, so that either can get ahead of the other.
    fn run(&mut self) {
        self.pair.0[self.random.below(2) as usize].run();
        for producer in &mut self.producers {
            while let Some(response) = producer.client.read_response(usize::MAX) {
                let sent = producer.pending.pop_front().expect("every response matches a request");
                let results = sent.into_iter().zip(decode_produce_response(&response).1);
                self.acknowledged.extend(results.map(|((index, content), result)| (index, result.base, content)));
            }
        }
    }

    fn check_logs(mut self) {
        let logs: Vec<Vec<u64>> = (0..2 * PARTITIONS).map(|index| self.pair.contents(index)).collect();
        assert_eq!(logs.iter().map(Vec::len).sum::<usize>(), self.senders.len());
        assert!(self.acknowledged.len() > 100);
        assert!(self.acknowledged.iter().all(|(index, offset, content)| logs[*index][*offset as usize] == *content));
        for (log, at) in logs.iter().flat_map(|log| (0..self.producers.len()).map(move |at| (log, at))) {
            let own = log.iter().filter(|content| self.senders[**content as usize] == at);
            assert!(own.is_sorted_by(|one, next| one < next), "batches of client {at} were reordered");
        }
    }
}

/// Each client's batches appear exactly once and in order in every partition, at the offsets that were acknowledged.
fn run_random_producers(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let mut scenario = Scenario::seeded(seed);
        for _ in 0..1500 {
            scenario.produce();
            scenario.run();
        }
        (0..1500).for_each(|_| scenario.run());
        assert!(scenario.producers.iter().all(|producer| producer.pending.is_empty()));
        assert!(
            scenario.pair.0.iter().all(|fixture| fixture.js_frames.is_empty() && fixture.fast_path.request_memory_size() == 0)
        );
        scenario.check_logs();
    }
}

#[test]
fn random_producers_on_both_threads_keep_order_and_offsets() {
    run_random_producers(0..1);
}

#[test]
fn pipelined_batches_wait_for_the_journal_write_in_flight_instead_of_waking_their_shard() {
    let mut pair = Pair::seeded(4);
    let [mut busy, mut other] = [(); 2].map(|()| pair.0[0].connect());
    let wakes_shard = |pair: &mut Pair, client: &Client| {
        pair.0[1].is_disk_stalled = true;
        client.send(&produce(1, -1, "t", &[(2, batch_of(0, 100))]));
        (0..100).for_each(|_| pair.0[0].run());
        pair.0[1].mailbox.doorbell().event().wait(0)
    };
    busy.send(&produce(1, -1, "t", &[(2, batch_of(0, 100))]));
    pair.produced(&mut busy);
    for is_other_active in [false, true] {
        assert!(wakes_shard(&mut pair, &busy));
        pair.0[1].run();
        assert!(!wakes_shard(&mut pair, &busy) && !wakes_shard(&mut pair, &busy));
        assert!(!is_other_active || wakes_shard(&mut pair, &other), "a request that is not pipelined never waits");
        pair.0[1].is_disk_stalled = false;
        (0..3).for_each(|_| drop(pair.produced(&mut busy)));
    }
    assert_eq!(pair.produced(&mut other)[0].base, 7);
}

mod long {
    #[test]
    fn random_producers_with_more_seeds() {
        super::run_random_producers(1..6);
    }
}
