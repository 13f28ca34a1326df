//! Randomized clients. Every acknowledged batch must be readable by all clients, and responses must arrive in request order
//! whichever path serves them. Each client's batches must be stored exactly once and in order, with or without acks.

use super::fake_javascript::FakeJavaScript;
use super::fixture::{Client, Fixture, SETTINGS};
use super::frames::{FetchOptions, Frame, decode_fetch_response, decode_produce_response, fetch, produce};
use crate::fast_path::FastPathSettings;
use crate::io::disk::sim::{Random, SimDisk};
use crate::io::{Io, IoChoice, open_io};
use crate::storage::log::config::LogConfig;
use crate::testing::sim::harness::{Harness, small_config, small_log};
use crate::testing::sim::tests::fixture::{batch_of, contents_of};
use crate::testing::sim::tests::real_files::TempDir;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

const PARTITIONS: usize = 3;

enum Expected {
    Produce(Vec<(i32, u64)>),
    /// The fetch offset of each partition.
    Fetch(Vec<(i32, i64)>),
    /// A request that the fast path does not serve.
    Other,
}

struct ScenarioClient {
    client: Client,
    next: i32,
    expected: VecDeque<(i32, Expected)>,
    offsets: [i64; PARTITIONS],
}

struct Scenario {
    fixture: Fixture,
    random: Random,
    clients: Vec<ScenarioClient>,
    /// The sending client of each batch, indexed by the batch's content.
    senders: Vec<usize>,
    /// Batch contents by partition and offset, as acknowledged or fetched.
    log: [BTreeMap<i64, u64>; PARTITIONS],
    acknowledged: usize,
    javascript: FakeJavaScript,
}

impl Scenario {
    fn new(fixture: Fixture, seed: u64) -> Self {
        let mut scenario = Self {
            fixture,
            random: Random::new(seed),
            clients: Vec::new(),
            senders: Vec::new(),
            log: Default::default(),
            acknowledged: 0,
            javascript: FakeJavaScript::default(),
        };
        (0..4).for_each(|_| scenario.add_client());
        scenario
    }

    fn add_client(&mut self) {
        let client = self.fixture.connect();
        self.clients.push(ScenarioClient { client, next: 1, expected: VecDeque::new(), offsets: [0; PARTITIONS] });
    }

    fn send_random_request(&mut self, at: usize) {
        match self.random.below(10) {
            0..=4 => self.produce(at),
            5..=8 => self.fetch(at),
            _ => self.send(at, |number| Frame::request(3, 0, number).0, Some(Expected::Other)),
        }
    }

    /// `expected` is `None` if the request gets no response.
    fn send(&mut self, at: usize, frame: impl FnOnce(i32) -> Vec<u8>, expected: Option<Expected>) {
        let actor = &mut self.clients[at];
        let number = actor.next;
        actor.next += 1;
        actor.client.send(&frame(number));
        actor.expected.extend(expected.map(|expected| (number, expected)));
    }

    fn produce(&mut self, at: usize) {
        let count = 1 + self.random.below(PARTITIONS as u64) as i32;
        let (mut batches, mut sent) = (Vec::new(), Vec::new());
        for index in 0..count {
            let content = self.senders.len() as u64;
            let size = if self.random.chance(0.05) { 70_000 } else { 50 + self.random.below(8000) as usize };
            batches.push((index, batch_of(content, size)));
            sent.push((index, content));
            self.senders.push(at);
        }
        let acks = if self.random.chance(0.3) { 0 } else { -1 };
        self.send(at, |number| produce(number, acks, "t", &batches), (acks != 0).then_some(Expected::Produce(sent)));
    }

    fn fetch(&mut self, at: usize) {
        let options = FetchOptions {
            isolation: 0,
            size_min: [0, 1, 1, 20_000][self.random.below(4) as usize],
            size_max: 1 + self.random.below(200_000) as i32,
            wait_ms: self.random.below(20) as i32,
            session_id: 0,
            session_epoch: 0,
            partition_size_max: 1 + self.random.below(100_000) as i32,
        };
        let offsets = self.clients[at].offsets;
        let offsets: Vec<_> = (0..PARTITIONS as i32).map(|index| (index, offsets[index as usize])).collect();
        self.send(at, |number| fetch(number, options, "t", &offsets), Some(Expected::Fetch(offsets.clone())));
    }

    fn check_responses(&mut self, at: usize) {
        let pace = if self.random.coin() { usize::MAX } else { self.random.below(5000) as usize };
        while let Some(response) = self.clients[at].client.read_response(pace) {
            let (number, expected) = self.clients[at].expected.pop_front().expect("every response matches a request");
            match expected {
                Expected::Other => assert_eq!(response, number.to_be_bytes()),
                Expected::Produce(batches) => {
                    let (correlation_id, result) = decode_produce_response(&response);
                    assert_eq!(correlation_id, number);
                    for ((index, content), result) in batches.into_iter().zip(result) {
                        assert_eq!((result.index, result.error_code), (index, 0));
                        self.observe(index, result.base, content);
                        self.acknowledged += 1;
                    }
                }
                Expected::Fetch(offsets) => {
                    let (correlation_id, result) = decode_fetch_response(&response);
                    assert_eq!(correlation_id, number);
                    for ((index, offset), result) in offsets.into_iter().zip(result) {
                        assert_eq!((result.index, result.error_code), (index, 0));
                        let contents = contents_of(&result.records);
                        contents.iter().zip(offset..).for_each(|(content, offset)| self.observe(index, offset, *content));
                        let next = &mut self.clients[at].offsets[index as usize];
                        *next = (*next).max(offset + contents.len() as i64);
                        assert!(*next <= result.high_watermark);
                    }
                }
            }
        }
    }

    /// Asserts that all responses agree on the content at an offset.
    fn observe(&mut self, index: i32, offset: i64, content: u64) {
        let known = self.log[index as usize].entry(offset).or_insert(content);
        assert_eq!(*known, content, "partition {index}, offset {offset}");
    }

    fn run(&mut self) {
        self.fixture.run();
        // The simulated disk's clock stops while it is idle, but a fetch may be waiting for its timeout.
        if self.fixture.store().io().in_flight() == 0 {
            self.fixture.elapsed_ms += 1;
        }
        if self.random.chance(0.7) {
            self.javascript.run(&mut self.fixture);
        }
        (0..self.clients.len()).for_each(|at| self.check_responses(at));
    }

    fn play(mut self) -> Self {
        for _ in 0..1500 {
            let at = self.random.below(self.clients.len() as u64) as usize;
            if self.clients[at].expected.len() < 8 {
                self.send_random_request(at);
            }
            self.run();
        }
        for _ in 0..50_000 {
            if self.clients.iter().all(|actor| actor.expected.is_empty()) {
                break;
            }
            self.run();
        }
        for actor in &self.clients {
            let left: Vec<i32> = actor.expected.iter().map(|(number, _)| *number).collect();
            assert!(left.is_empty(), "requests without a response: {left:?}");
        }
        let fast_path_count = self.fixture.fast_path.env.counters.requests as usize;
        assert!(
            self.acknowledged > 50 && self.javascript.responses_count > 5 && fast_path_count > 50,
            "{} {fast_path_count}",
            self.javascript.responses_count
        );
        self.read_all();
        self.check_log();
        assert_eq!(self.fixture.closed, 0);
        self
    }

    /// Reads the whole log, including the batches sent with acks=0.
    fn read_all(&mut self) {
        self.add_client();
        let reader = self.clients.len() - 1;
        for _ in 0..50_000 {
            if self.clients[reader].expected.is_empty() {
                self.fetch(reader);
            }
            self.run();
            if self.clients[reader].offsets.iter().sum::<i64>() == self.senders.len() as i64 {
                return;
            }
        }
        panic!("only {:?} of {} batches are readable", self.clients[reader].offsets, self.senders.len());
    }

    fn check_log(&self) {
        for (index, log) in self.log.iter().enumerate() {
            assert!(log.keys().copied().eq(0..log.len() as i64), "partition {index} has a gap");
            for sender in 0..self.clients.len() {
                let own = log.values().filter(|content| self.senders[**content as usize] == sender);
                assert!(own.is_sorted_by(|one, next| one < next), "partition {index}: batches of client {sender} were reordered");
            }
        }
    }
}

fn play_on_a_simulated_disk(seeds: Range<u64>) {
    for seed in seeds {
        let mut harness = Harness::on_sim_disk(&SimDisk::seeded(seed), small_config());
        harness.ring_capacity = 64 << 10;
        let settings = FastPathSettings { read_size_max: if seed % 2 == 0 { 1 << 20 } else { 3 << 20 }, ..SETTINGS };
        let fixture = Fixture::over(harness, seed, settings).with_topic(PARTITIONS as u32, small_log());
        fixture.sim.set_send_buffer_size(if seed % 3 == 0 { 3000 } else { 64 << 10 });
        Scenario::new(fixture, seed).play();
    }
}

#[test]
fn random_scenarios_hold_on_a_simulated_disk() {
    play_on_a_simulated_disk(0..1);
}

fn play_on_real_files(seeds: Range<u64>) {
    for seed in seeds {
        let directory = TempDir::new(&format!("fast-path-{seed}"));
        let create_io = || -> Box<dyn Io> { open_io(IoChoice::Auto).expect("an io").io };
        let harness = Harness::on_real_files(Box::new(create_io), directory.path().to_owned(), small_config());
        let config = LogConfig { segment_size_max: 1 << 20, ..small_log() };
        let fixture = Fixture::over(harness, seed, SETTINGS).with_topic(PARTITIONS as u32, config);
        Scenario::new(fixture, seed).play();
    }
}

#[test]
fn random_scenarios_hold_on_real_files() {
    play_on_real_files(0..1);
}

mod long {
    #[test]
    fn more_scenarios_hold_on_a_simulated_disk() {
        super::play_on_a_simulated_disk(1..8);
    }

    #[test]
    fn another_scenario_holds_on_real_files() {
        super::play_on_real_files(1..2);
    }
}
