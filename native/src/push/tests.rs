//! Runs the cursors of several threads over one log and one matcher, in any order, and compares what they deliver with the log.
//! test/integration/websocket has the models of a single thread, with transactions, compaction and failures.

use super::filter::Filter;
use super::walk::Input;
use super::*;
use crate::net::ConnectionNumber;
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::decode::Records;
use crate::protocol::records::key_set::KeySet;
use crate::storage::Now;
use crate::storage::types::TopicId;
use proptest::prelude::*;
use std::collections::VecDeque;
use std::sync::Arc;

const RECORDS_PER_BATCH: u64 = 3;
/// The number of newest batches that are in memory.
const HOT_COUNT: u64 = 4;

/// The key of each record.
#[derive(Default)]
struct Log(Vec<u8>);

impl Log {
    fn ends(&self) -> Ends {
        let end = Offset(self.0.len() as u64);
        Ends { log_start: Offset(0), high_watermark: end, last_stable: end }
    }

    fn batch_at(&self, offset: Offset) -> Payload {
        let base = offset.0 - offset.0 % RECORDS_PER_BATCH;
        let mut builder = BatchBuilder::new().base_offset(base as i64);
        for key in self.0[base as usize..].chunks(1).take(RECORDS_PER_BATCH as usize) {
            builder.push(&NewRecord { key: Some(key), ..NewRecord::default() });
        }
        Payload::owned(Offset(base), Offset(base + RECORDS_PER_BATCH), 1, builder.finish())
    }
}

impl Host for Log {
    fn watch(&mut self, _: FeedId, _: Offset) -> Result<Option<Ends>, Broken> {
        Ok(Some(self.ends()))
    }

    fn read(&mut self, _: FeedId, from: Offset, _: usize) -> Option<Payload> {
        (from.0 + HOT_COUNT * RECORDS_PER_BATCH >= self.0.len() as u64).then(|| self.batch_at(from))
    }

    fn is_writable(&self, _: ConnectionNumber) -> bool {
        false
    }

    fn keep_queue_short(&mut self, _: ConnectionNumber) {}
}

struct Subscriber {
    key: Option<u8>,
    next: Offset,
    received: Vec<usize>,
}

impl Subscriber {
    fn receive(&mut self, log: &Log, batch: &[u8], next: Offset) {
        assert!(next > self.next);
        self.next = next;
        self.received.extend(Records::open(batch, 0).unwrap().iter().map(|record| record.unwrap().offset as usize));
        assert!(self.received.is_sorted_by(|earlier, later| earlier < later));
        let due: Vec<usize> = (0..next.0 as usize).filter(|offset| self.key.is_none_or(|key| key == log.0[*offset])).collect();
        assert_eq!(self.received, due);
    }
}

enum Reader {
    Feed,
    Cursor(CursorId, Position),
}

/// One thread's cursors, and a stand-in for its TypeScript.
struct Thread {
    cursors: Cursors,
    feed: FeedId,
    subscribers: Vec<Subscriber>,
    scans: VecDeque<(Reader, Scan, Vec<u8>)>,
}

impl Thread {
    fn new(hub: &Arc<Hub>, log: &Log, settings: Settings, has_partition: bool) -> Self {
        let (mut cursors, feed) = (Cursors::new(settings, Arc::clone(hub), None), FeedId(0));
        let sink = Sink::Matcher(MatcherSpec { name: String::new(), topic_name: String::new(), has_partition });
        let partition = PartitionId { topic: TopicId([1; 16]), index: 0 };
        cursors.open_feed(feed, FeedSpec { partition, leader_epoch: 1, is_committed: true, ends: log.ends(), sink });
        cursors.open_outlet(OutletId(0), None);
        Self { cursors, feed, subscribers: Vec::new(), scans: VecDeque::new() }
    }

    fn subscribe(&mut self, log: &Log, key: Option<u8>, credit: i64) {
        let id = self.subscribers.len() as u64;
        let filter = Filter { keys: key.map(|key| KeySet::new(vec![[key].into()], Vec::new())), headers: Vec::new() };
        let selection = Some(SelectionSpec { name: format!("{key:?}"), filter, interval_ms: 0, last: 0 });
        let spec = SubscriptionSpec {
            outlet: OutletId(0),
            number: id as u32,
            is_tagged: true,
            credit,
            credit_max: 1 << 30,
            client: id,
            selection,
        };
        self.cursors.open_subscription(SubscriptionId(id), spec);
        self.cursors.open_cursor(CursorId(id), SubscriptionId(id), self.feed, log.ends().last_stable);
        self.cursors.start_cursor(CursorId(id), Position::default());
        self.subscribers.push(Subscriber { key, next: Offset(0), received: Vec::new() });
    }

    fn add_credit(&mut self, size: i64) {
        (0..self.subscribers.len()).for_each(|id| self.cursors.add_credit(SubscriptionId(id as u64), size));
    }

    /// Returns false if there is nothing more to do.
    fn run(&mut self, log: &mut Log, now_ms: u64) -> bool {
        let has_more = self.cursors.run(log, Now { monotonic_ms: now_ms, wall_ms: 0 }, usize::MAX, &mut Vec::new());
        for event in self.cursors.take_events() {
            match event {
                Event::Push { cursor, head, batches } => {
                    assert_eq!(head.leader_epoch, 1, "every batch of the log has epoch 1");
                    self.subscribers[cursor.0 as usize].receive(log, &batches, Offset(head.next));
                }
                Event::FeedRead { .. } => self.scans.push_back((Reader::Feed, self.cursors.scan_for_feed(self.feed), Vec::new())),
                Event::CursorRead { cursor, position, size_max } => {
                    self.scans.push_back((
                        Reader::Cursor(cursor, position),
                        self.cursors.scan_for_cursor(cursor, size_max, None),
                        Vec::new(),
                    ));
                }
                other => panic!("unexpected event {other:?}"),
            }
        }
        has_more
    }

    /// Takes one step of one scan. Returns false if there is none.
    fn scan(&mut self, log: &Log) -> bool {
        let Some((reader, mut scan, mut batches)) = self.scans.pop_front() else { return false };
        match scan.step(Input { batches: &batches, decompressed: None }) {
            ScanStep::Paused => {}
            ScanStep::Read(std::ops::Range { start: from, .. }) if from < log.ends().last_stable => {
                let read = log.batch_at(from);
                batches = read.to_vec();
                scan.on_read(
                    from,
                    Chunk {
                        base: read.base,
                        next: read.next,
                        leader_epoch: 1,
                        purged_below: Offset(0),
                        replaced_below: Offset(0),
                    },
                );
            }
            end => {
                self.finish(log, reader, scan, end != ScanStep::Done);
                return true;
            }
        }
        self.scans.push_back((reader, scan, batches));
        true
    }

    fn finish(&mut self, log: &Log, reader: Reader, scan: Scan, has_failed: bool) {
        match reader {
            Reader::Feed => self.cursors.end_feed_read(self.feed, has_failed),
            Reader::Cursor(cursor, mut position) => {
                let CaughtUp { payloads, .. } = scan.finish();
                for payload in payloads.iter() {
                    self.subscribers[cursor.0 as usize].receive(log, &payload.to_vec(), payload.next);
                    (position.next, position.pushed_next) = (payload.next, payload.next);
                }
                self.cursors.end_read(cursor, payloads.iter().map(|payload| payload.size).sum());
                self.cursors.start_cursor(cursor, position);
            }
        }
    }
}

struct Node {
    hub: Arc<Hub>,
    log: Log,
    threads: Vec<Thread>,
    now_ms: u64,
}

const SETTINGS: Settings =
    Settings { push_size_max: 1 << 20, round_size: 1 << 16, latest_values_size_max: 1 << 20, step_cost: 1024 };

impl Node {
    fn new(threads_count: usize, settings: Settings) -> Self {
        let (hub, log) = (Arc::default(), Log::default());
        let threads = (0..threads_count).map(|index| Thread::new(&hub, &log, settings, index == 0)).collect();
        Self { hub, log, threads, now_ms: 0 }
    }

    fn write(&mut self, keys: [u8; RECORDS_PER_BATCH as usize]) {
        self.log.0.extend(keys);
        self.threads.iter_mut().for_each(|thread| thread.cursors.wake_feed(thread.feed));
    }

    fn settle(&mut self, passed_ms: u64) {
        self.now_ms += passed_ms;
        let mut idle_count = 0;
        for _ in 0..100_000 {
            let work = self.threads.iter_mut().map(|thread| thread.run(&mut self.log, self.now_ms) | thread.scan(&self.log));
            idle_count = if work.filter(|has_more| *has_more).count() > 0 { 0 } else { idle_count + 1 };
            if idle_count == 3 {
                return;
            }
        }
        panic!("the work never ends");
    }

    fn assert_complete(&mut self) {
        self.threads.iter_mut().for_each(|thread| thread.add_credit(1 << 24));
        [0, 2000, 2000, 2000].into_iter().for_each(|passed_ms| self.settle(passed_ms));
        let mut subscribers = self.threads.iter().flat_map(|thread| &thread.subscribers);
        assert!(subscribers.all(|subscriber| subscriber.next == self.log.ends().last_stable));
    }
}

proptest! {
    #[test]
    fn in_any_order_of_threads_each_cursor_gets_what_it_has_selected(
        steps in prop::collection::vec((0..32u8, 0..3usize, prop::array::uniform3(0..4u8)), 0..300),
        step_cost in prop::sample::select(vec![2, 1024]),
    ) {
        let settings = Settings { step_cost, ..SETTINGS };
        let mut node = Node::new(3, settings);
        for (kind, index, [a, b, c]) in steps {
            let thread = &mut node.threads[index];
            match kind {
                0..5 => node.write([a, b, c]),
                5..7 => thread.subscribe(&node.log, (a > 0).then_some(a), 10i64.pow(2 * u32::from(c))),
                7 => thread.add_credit(200),
                8 => node.now_ms += 60 << (2 * a),
                9 if a == 0 => *thread = Thread::new(&node.hub, &node.log, settings, index == 0),
                9 => node.settle(0),
                10..20 => drop(thread.run(&mut node.log, node.now_ms)),
                _ => drop(thread.scan(&node.log)),
            }
        }
        node.assert_complete();
    }
}

#[test]
fn a_cursor_becomes_live_although_the_matcher_advances_after_each_of_its_reads() {
    let mut node = Node::new(2, SETTINGS);
    node.write([1; 3]);
    node.settle(0);
    node.threads[1].subscribe(&node.log, Some(1), 1 << 20);
    node.threads[1].run(&mut node.log, 0);
    while node.threads[1].scan(&node.log) {}
    node.write([1; 3]);
    node.threads.iter_mut().for_each(|thread| assert!(!thread.run(&mut node.log, 0)));
    assert_eq!((node.threads[1].scans.len(), node.threads[1].subscribers[0].next), (0, Offset(6)));
}

#[test]
fn a_record_that_a_later_leader_commits_is_pushed_with_the_epoch_of_its_batch() {
    let mut node = Node::new(1, SETTINGS);
    node.threads[0].subscribe(&node.log, Some(1), 1 << 20);
    node.settle(0);
    node.threads[0].cursors.raise_epoch(FeedId(0), 2);
    node.write([1; 3]);
    node.assert_complete();
}

#[test]
fn cursors_that_share_little_credit_read_in_turn_and_all_become_live() {
    let mut node = Node::new(1, SETTINGS);
    node.write([0; 3]);
    node.settle(0);
    let thread = &mut node.threads[0];
    thread.subscribe(&node.log, Some(1), 4000);
    for id in (1..8).map(CursorId) {
        thread.cursors.open_cursor(id, SubscriptionId(0), thread.feed, Offset(3));
        thread.cursors.start_cursor(id, Position::default());
        thread.subscribers.push(Subscriber { key: Some(1), next: Offset(0), received: Vec::new() });
    }
    let mut readers = Vec::new();
    for _ in 0..20 {
        node.write([0; 3]);
        node.threads[0].run(&mut node.log, 0);
        if let Some((Reader::Cursor(cursor, _), ..)) = node.threads[0].scans.front() {
            readers.push(cursor.0);
        }
        while node.threads[0].scan(&node.log) {}
    }
    assert_eq!(readers, [0, 1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn a_resumed_outlet_wakes_all_its_cursors_even_if_the_first_ones_have_nothing_to_send() {
    let mut node = Node::new(1, SETTINGS);
    node.threads[0].cursors.set_paused(OutletId(0), true);
    (0..50).for_each(|key| node.threads[0].subscribe(&node.log, Some(key), 1 << 20));
    node.settle(0);
    node.threads[0].cursors.set_paused(OutletId(0), false);
    node.settle(0);
    node.write([49; 3]);
    node.settle(0);
    assert_eq!(node.threads[0].subscribers[49].received, [0, 1, 2]);
}

#[test]
fn the_progress_reports_of_many_cursors_are_spread_over_time() {
    let mut node = Node::new(1, SETTINGS);
    (0..500).for_each(|_| node.threads[0].subscribe(&node.log, Some(1), 1 << 20));
    node.settle(0);
    node.write([0; 3]);
    for (passed_ms, reported_count) in [(0, 0), (1000, 25), (50, 50), (900, 500)] {
        node.settle(passed_ms);
        assert_eq!(node.threads[0].subscribers.iter().filter(|subscriber| subscriber.next == Offset(3)).count(), reported_count);
    }
}
