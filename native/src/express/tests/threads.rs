//! Two threads, each with its sockets and its shard, one after the other on this one: whose partition it is matters to nobody who produces.

use super::bed::{Bed, Client, SETTINGS};
use super::frames::{fetch, produce, produced, Produced, Wanted, AT_ONCE};
use crate::codec::batch::BatchError;
use crate::express::orders::PartitionOrder;
use crate::express::{Link, Links, Mailbox, Outcome};
use crate::io::sim::{Random, SimDisk};
use crate::io::BLOCK_SIZE;
use crate::log::config::LogConfig;
use crate::ring::OwnedRing;
use crate::simulation::rig::{small_config, small_log, Rig};
use crate::simulation::tests::bed::{batch_of, contents_of};
use crate::store::{AppendError, Look};
use std::collections::VecDeque;
use std::sync::Arc;

/// Of each thread; the topic's first ones are the first thread's.
const PARTITIONS: usize = 2;
const RING: usize = 128 << 10;

struct Pair([Bed; 2]);

impl Pair {
    fn seeded(seed: u64) -> Self {
        Self::sized(seed, RING, small_log())
    }

    fn sized(seed: u64, ring_size: usize, config: LogConfig) -> Self {
        let mailboxes = [0, 1].map(|_| Arc::new(Mailbox::new().expect("an eventfd")));
        let mut ways_in = [Vec::new(), Vec::new()];
        let links = [0, 1].map(|own| {
            let by_shard = mailboxes.iter().zip(&mut ways_in).map(|(mailbox, ways_in)| {
                let (ring, reader) = OwnedRing::new(ring_size, 1).expect("a legal capacity").split();
                ways_in.push(reader);
                Link::new(ring, Arc::clone(mailbox))
            });
            Links::new(own, by_shard.collect())
        });
        let mut entrances = ways_in.into_iter().zip(mailboxes);
        let beds = links.map(|links| {
            let rig = Rig::over_sim(&SimDisk::seeded(seed), small_config());
            Bed::linked(rig, seed, SETTINGS, links, entrances.next().expect("one for each")).with_topic(PARTITIONS as u32, config)
        });
        let mut pair = Self(beds);
        let handles = pair.0.each_ref().map(|bed| bed.handles.clone());
        let places = handles.iter().zip(0..).flat_map(|(handles, shard)| {
            handles.iter().map(move |handle| Some(PartitionOrder { shard, handle: *handle, leader_epoch: 1 }))
        });
        let places: Vec<_> = places.collect();
        pair.0.iter_mut().for_each(|bed| bed.order(|order| order.partitions = places.clone()));
        pair
    }

    fn run(&mut self) {
        self.0.iter_mut().for_each(Bed::run);
    }

    fn runs_until(&mut self, holds: impl Fn(&Self) -> bool) {
        for _ in 0..20_000 {
            if holds(self) {
                return;
            }
            self.run();
        }
        panic!("it never came");
    }

    fn produced(&mut self, client: &mut Client) -> Vec<Produced> {
        for _ in 0..20_000 {
            if let Some(answer) = client.answer(usize::MAX) {
                return produced(&answer).1;
            }
            self.run();
        }
        panic!("no answer came");
    }

    /// What stands in one of the topic's partitions, as its own thread tells it.
    fn contents(&mut self, index: usize) -> Vec<u64> {
        let bed = &mut self.0[index / PARTITIONS];
        let mut client = bed.connect();
        let mut contents = Vec::new();
        loop {
            client.send(&fetch(1, Wanted { wait_ms: 0, ..AT_ONCE }, "t", &[(index as i32, contents.len() as i64)]));
            let more = contents_of(&bed.fetched(&mut client).1[0].records);
            if more.is_empty() {
                return contents;
            }
            contents.extend(more);
        }
    }
}

#[test]
fn large_batches_lie_in_step_with_their_segment_on_either_thread_and_again_behind_what_others_wrote() {
    let mut pair = Pair::sized(1, 2 << 20, LogConfig { segment_size_max: 4 << 20, ..small_log() });
    let mut clients = pair.0.each_mut().map(Bed::connect);
    // By which thread, how large, and whether it lies in step. Only the first behind another thread's cannot know.
    let story =
        [(0, 50_001, true), (0, 300, false), (0, 60_003, true), (1, 55_555, false), (1, 52_000, true), (0, 51_000, false)];
    let mut position = 0;
    for ((thread, size, is_in_step), offset) in story.into_iter().chain([(0, 53_000, true)]).zip(0..) {
        clients[thread].send(&produce(1, -1, "t", &[(0, batch_of(offset, size))]));
        pair.produced(&mut clients[thread]);
        let handle = pair.0[0].handles[0];
        let Look::Hot(slices) = pair.0[0].store().look(handle, offset, u64::MAX, 1, false) else { panic!("in its ring") };
        assert_eq!(slices[0].piece.address() % BLOCK_SIZE == position % BLOCK_SIZE, is_in_step, "{offset}");
        position += slices[0].piece.size();
    }
    assert_eq!(pair.contents(0), (0..7).collect::<Vec<_>>());
}

#[test]
fn a_request_finds_its_partitions_on_both_threads() {
    let mut pair = Pair::seeded(1);
    let mut client = pair.0[0].connect();
    for number in 0..20 {
        client.send(&produce(1, -1, "t", &[(0, batch_of(number, 200)), (3, batch_of(100 + number, 300))]));
        let stored = |index| Produced { index, error_code: 0, base: number as i64 };
        assert_eq!(pair.produced(&mut client), [stored(0), stored(3)]);
    }
    assert_eq!(pair.contents(3), (100..120).collect::<Vec<_>>());
    assert_eq!(pair.0[0].express.counters.requests, 20);
    assert!(pair.0.iter().all(|bed| bed.handed.is_empty() && bed.express.remembered_size() == 0));
    // The shard's JavaScript is told where its logs end, whoever wrote.
    assert_eq!(pair.0[1].express.take_advances(10), [(pair.0[1].handles[1], 20)]);
    // Reading there is not ours.
    client.send(&fetch(2, AT_ONCE, "t", &[(3, 0)]));
    pair.runs_until(|pair| pair.0[0].handed.len() == 1);
}

#[test]
fn a_refusal_of_the_other_thread_is_told_to_whoever_asked() {
    let mut pair = Pair::seeded(2);
    let client = pair.0[0].connect();
    let mut damaged = batch_of(1, 200);
    *damaged.last_mut().unwrap() ^= 1;
    client.send(&produce(1, -1, "t", &[(0, batch_of(0, 200)), (2, damaged)]));
    pair.runs_until(|pair| pair.0[0].express.refusals_count() == 1);
    let refusal = pair.0[0].express.take_refusal().unwrap();
    assert!(matches!(refusal.outcomes[0].0, Outcome::Stored(ack) if ack.base == 0));
    assert!(matches!(refusal.outcomes[1].0, Outcome::Refused(AppendError::Batch(BatchError::CorruptBatch { .. }))));
    assert_eq!(pair.0[1].express.refusals_count(), 0);
}

#[test]
fn a_request_without_room_on_one_thread_begins_on_none() {
    let mut pair = Pair::seeded(3);
    let client = pair.0[0].connect();
    pair.0[1].is_stuck = true;
    let batches = || [(0, batch_of(1, 20_000)), (2, batch_of(1, 20_000))];
    let mut sent = 0;
    while pair.0[0].handed.is_empty() {
        let other = pair.0[0].connect();
        other.send(&produce(1, -1, "t", &batches()));
        sent += 1;
        // Nobody reads the ring to the other thread.
        (0..20).for_each(|_| pair.0[0].run());
        assert!(sent < 20);
    }
    let begun = pair.0[0].express.counters.requests;
    assert_eq!(begun, sent - 1);
    pair.0[1].is_stuck = false;
    client.send(&produce(1, 0, "t", &[(1, batch_of(2, 100))]));
    pair.runs_until(|pair| pair.0[0].express.remembered_size() == 0 && pair.0[0].express.counters.requests == begun + 1);
    assert_eq!((pair.contents(0).len() as u64, pair.contents(2).len() as u64), (begun, begun));
}

struct Teller {
    client: Client,
    /// Partitions and contents of requests that want an answer.
    asked: VecDeque<Vec<(usize, u64)>>,
}

struct Crowd {
    pair: Pair,
    random: Random,
    tellers: Vec<Teller>,
    /// Who sent each batch, by its content.
    senders: Vec<usize>,
    /// Partition, offset and content of what was acknowledged.
    told: Vec<(usize, i64, u64)>,
}

impl Crowd {
    fn seeded(seed: u64) -> Self {
        let mut pair = Pair::seeded(seed);
        let tellers = (0..6).map(|at| Teller { client: pair.0[at % 2].connect(), asked: VecDeque::new() }).collect();
        Self { pair, random: Random::new(seed), tellers, senders: Vec::new(), told: Vec::new() }
    }

    fn produce(&mut self) {
        let at = self.random.below(self.tellers.len() as u64) as usize;
        if self.tellers[at].asked.len() == 5 {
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
        let teller = &mut self.tellers[at];
        teller.client.send(&produce(1, acks, "t", &batches));
        teller.asked.extend((acks != 0).then_some(sent));
    }

    /// One thread is ahead of the other, now and then.
    fn run(&mut self) {
        self.pair.0[self.random.below(2) as usize].run();
        for teller in &mut self.tellers {
            while let Some(answer) = teller.client.answer(usize::MAX) {
                let sent = teller.asked.pop_front().expect("nothing comes unasked");
                let answered = sent.into_iter().zip(produced(&answer).1);
                self.told.extend(answered.map(|((index, content), told)| (index, told.base, content)));
            }
        }
    }

    fn check_logs(mut self) {
        let logs: Vec<Vec<u64>> = (0..2 * PARTITIONS).map(|index| self.pair.contents(index)).collect();
        assert_eq!(logs.iter().map(Vec::len).sum::<usize>(), self.senders.len());
        assert!(self.told.len() > 100);
        assert!(self.told.iter().all(|(index, offset, content)| logs[*index][*offset as usize] == *content));
        for (log, at) in logs.iter().flat_map(|log| (0..self.tellers.len()).map(move |at| (log, at))) {
            let own = log.iter().filter(|content| self.senders[**content as usize] == at);
            assert!(own.is_sorted_by(|one, next| one < next), "batches of {at} changed places");
        }
    }
}

/// Batches of each client lie in their order in every partition, each once, and are answered by where they lie.
#[test]
fn random_clients_of_both_threads() {
    for seed in 0..6 {
        let mut crowd = Crowd::seeded(seed);
        for _ in 0..1500 {
            crowd.produce();
            crowd.run();
        }
        (0..1500).for_each(|_| crowd.run());
        assert!(crowd.tellers.iter().all(|teller| teller.asked.is_empty()));
        assert!(crowd.pair.0.iter().all(|bed| bed.handed.is_empty() && bed.express.remembered_size() == 0));
        crowd.check_logs();
    }
}
