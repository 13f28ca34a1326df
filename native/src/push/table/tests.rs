//! Runs the tables of several threads over one topic, in any order, and compares what their clients hold with the logs.
//! test/integration/websocket/tables.test.ts adds the gateway, transactions and compaction.

use super::PartitionEnds;
use crate::net::ConnectionNumber;
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::key_set::KeySet;
use crate::push::filter::Filter;
use crate::push::walk::Input;
use crate::push::*;
use crate::storage::Now;
use crate::storage::types::{Offset, PartitionId, TopicId};
use proptest::prelude::*;
use std::collections::{BTreeMap, VecDeque};
use std::io::Read;
use std::sync::Arc;

const PARTITIONS_COUNT: u32 = 3;
/// The number of newest records of a partition that are in memory.
const HOT_COUNT: usize = 3;
/// A live table must have every record older than this: 2,000 ms of view lag, 1,500 ms of table lag and a 300 ms interval.
const LIVE_LAG_MS_MAX: u64 = 3800;
const VIEW: ViewId = ViewId(0);
const TOPIC: TopicId = TopicId([1; 16]);

/// The offset of each key's record, by partition and key.
type State = BTreeMap<(u32, Vec<u8>), u64>;

/// Timestamps mostly rise, but many are equal or out of order.
fn rank_at(partition: u32, offset: u64) -> (u64, u64, u64) {
    (offset / 4 + (7 * offset + u64::from(partition)) % 5, partition.into(), offset)
}

#[derive(Default)]
struct Log {
    /// The key of each record, and the size of its value.
    records: Vec<(Vec<u8>, Option<usize>)>,
    start: u64,
    is_offline: bool,
    /// When each record was written.
    written_ms: Vec<u64>,
}

#[derive(Default)]
struct Logs([Log; PARTITIONS_COUNT as usize]);

impl Logs {
    fn ends(&self, partition: u32) -> Ends {
        let log = &self.0[partition as usize];
        let end = Offset(log.records.len() as u64);
        Ends { log_start: Offset(log.start), high_watermark: end, last_stable: end }
    }

    fn batch_at(&self, partition: u32, from: Offset) -> Payload {
        let (mut builder, mut next) = (BatchBuilder::new().base_offset(from.signed()), from);
        for (key, size) in self.0[partition as usize].records[from.0 as usize..].iter().take(2) {
            let (value, timestamp) = (size.map(|size| vec![0; size]), rank_at(partition, next.0).0 as i64);
            builder.push(&NewRecord { key: Some(key), value: value.as_deref(), timestamp, ..NewRecord::default() });
            next += 1;
        }
        Payload::owned(from, next, 1, builder.finish())
    }

    fn state(&self, prefix: &[u8]) -> State {
        let mut state = State::new();
        for (partition, log) in (0..).zip(&self.0) {
            for (offset, (key, size)) in (0..).zip(&log.records).skip(log.start as usize) {
                match size {
                    Some(_) if key.starts_with(prefix) => state.insert((partition, key.clone()), offset),
                    _ => state.remove(&(partition, key.clone())),
                };
            }
        }
        state
    }
}

impl Host for Logs {
    fn watch(&mut self, feed: FeedId, _: Offset) -> Result<Option<Ends>, Broken> {
        Ok(Some(self.ends(feed.0 as u32)))
    }

    fn read(&mut self, feed: FeedId, from: Offset, _: usize) -> Option<Payload> {
        let log = &self.0[feed.0 as usize];
        (from.0 >= log.start && from.0 as usize + HOT_COUNT >= log.records.len()).then(|| self.batch_at(feed.0 as u32, from))
    }

    fn is_writable(&self, _: ConnectionNumber) -> bool {
        false
    }

    fn keep_queue_short(&mut self, _: ConnectionNumber) {}
}

/// The fields of a protobuf message, each with its number or its bytes.
fn fields(mut bytes: &[u8]) -> Vec<(u64, u64, &[u8])> {
    fn number(bytes: &mut &[u8]) -> u64 {
        let used = bytes.split_off(..=bytes.iter().position(|byte| *byte < 0x80).unwrap()).unwrap();
        used.iter().rev().fold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f))
    }
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let (tag, value) = (number(&mut bytes), number(&mut bytes));
        fields.push((tag >> 3, value, if tag & 7 == 2 { bytes.split_off(..value as usize).unwrap() } else { &[] }));
    }
    fields
}

fn field<'bytes>(fields: &[(u64, u64, &'bytes [u8])], wanted: u64) -> Option<(u64, &'bytes [u8])> {
    fields.iter().find(|(number, ..)| *number == wanted).map(|(_, value, bytes)| (*value, *bytes))
}

#[derive(Default)]
struct Client {
    prefix: Vec<u8>,
    interval_ms: u64,
    last: usize,
    floor: (u64, u64, u64),
    outlet: u64,
    shown: State,
    staged: State,
    checkpoint: Vec<u8>,
    is_live: bool,
    /// The end and the start of each log when the client asked for the sync that it waits for.
    awaited: Option<Vec<Ends>>,
    messages_count: usize,
    received_size: usize,
}

impl Client {
    fn apply_body(&mut self, body: &[(u64, u64, &[u8])]) {
        for row in body.iter().filter(|(number, ..)| *number == 3).map(|(.., bytes)| fields(bytes)) {
            let name = (field(&row, 3).map_or(0, |(value, _)| value as u32), field(&row, 1).unwrap().1.to_vec());
            assert!(name.1.starts_with(&self.prefix), "a row is outside the selection");
            match field(&row, 2) {
                Some(_) => self.staged.insert(name, field(&row, 4).map_or(0, |(offset, _)| offset)),
                None => self.staged.remove(&name),
            };
        }
        for start in body.iter().filter(|(number, ..)| *number == 5).map(|(.., bytes)| fields(bytes)) {
            let [partition, below] = [1, 2].map(|number| field(&start, number).map_or(0, |(value, _)| value));
            self.staged.retain(|(of, _), offset| u64::from(*of) != partition || *offset >= below);
        }
    }

    fn receive(&mut self, logs: &Logs, message: &[u8], now_ms: u64) {
        let Some((_, bytes)) = field(&fields(message), 29) else { return self.assert_current(logs, now_ms) };
        let rows = fields(bytes);
        let has = |number| field(&rows, number).is_some();
        self.messages_count += 1;
        self.received_size += message.len();
        self.is_live = has(8);
        if has(2) {
            self.staged.clear();
        }
        self.apply_body(&rows);
        if let Some((_, compressed)) = field(&rows, 4) {
            let mut plain = Vec::new();
            flate2::read::GzDecoder::new(compressed).read_to_end(&mut plain).unwrap();
            self.apply_body(&fields(field(&fields(&plain), 29).unwrap().1));
        }
        if has(6) {
            return;
        }
        if let Some(floor) = field(&rows, 15).map(|(_, bytes)| fields(bytes)) {
            self.floor = [5, 3, 4].map(|number| field(&floor, number).map_or(0, |(value, _)| value)).into();
        }
        self.shown = self.above_floor(self.staged.clone());
        self.checkpoint = field(&rows, 10).map_or(Vec::new(), |(_, bytes)| bytes.to_vec());
        if has(7) {
            let awaited = self.awaited.take().expect("a sync was asked for");
            (0..).zip(awaited).for_each(|(partition, ends)| self.assert_synced(logs, partition, ends));
        }
        self.assert_current(logs, now_ms);
    }

    /// Each message vouches for a live table, and so does a heartbeat.
    fn assert_current(&self, logs: &Logs, now_ms: u64) {
        for (partition, log) in (0..).zip(&logs.0).filter(|_| self.is_live) {
            let old_count = log.written_ms.partition_point(|written_ms| written_ms + LIVE_LAG_MS_MAX < now_ms);
            let ends = Ends { log_start: Offset(0), last_stable: Offset(old_count as u64), ..logs.ends(partition) };
            self.assert_synced(logs, partition, ends);
        }
    }

    fn above_floor(&self, mut state: State) -> State {
        state.retain(|(partition, _), offset| rank_at(*partition, *offset) >= self.floor);
        state
    }

    /// Each key has its record as of `ends`, or a later one. A later tombstone or trim may have removed it, and so may the floor.
    fn assert_synced(&self, logs: &Logs, partition: u32, ends: Ends) {
        let log = &logs.0[partition as usize];
        let (earlier, later) = log.records.split_at(ends.last_stable.0 as usize);
        let latest: BTreeMap<_, _> = (0..).zip(earlier).map(|(offset, (key, size))| (key, (offset, size))).collect();
        for (key, (offset, size)) in latest.into_iter().filter(|(key, _)| key.starts_with(&self.prefix)) {
            match self.shown.get(&(partition, key.clone())) {
                Some(shown) => assert!(*shown >= offset.max(ends.log_start.0), "{key:?} is at {shown}, and not at {offset}"),
                None if (0..)
                    .zip(&log.records)
                    .skip(offset as usize)
                    .any(|(at, (of, _))| of == key && rank_at(partition, at) < self.floor) => {}
                None => {
                    assert!(size.is_none() || offset < log.start || later.contains(&(key.clone(), None)), "{key:?} is missing")
                }
            }
        }
    }
}

/// One thread's tables, and a stand-in for its TypeScript. The first thread is the host.
struct Thread {
    cursors: Cursors,
    clients: BTreeMap<CursorId, Client>,
    events: VecDeque<Event>,
    last_id: u64,
}

struct Node {
    logs: Logs,
    threads: Vec<Thread>,
    now_ms: u64,
    /// The ends that the running barrier has found.
    barrier: Option<Vec<Option<PartitionEnds>>>,
    is_following: bool,
}

fn selection_of(client: &Client) -> SelectionSpec {
    let keys = (!client.prefix.is_empty()).then(|| KeySet::new(Vec::new(), vec![client.prefix.clone().into()]));
    let name = format!("{:?} {} {}", client.prefix, client.interval_ms, client.last);
    SelectionSpec { name, filter: Filter { keys, headers: Vec::new() }, interval_ms: client.interval_ms, last: client.last }
}

impl Node {
    fn new(memory_size: usize, step_cost: usize) -> Self {
        let settings = Settings { push_size_max: 1 << 20, round_size: 1 << 16, latest_values_size_max: memory_size, step_cost };
        let hub = Arc::default();
        let threads = (0..2).map(|index| {
            let mut cursors = Cursors::new(settings, Arc::clone(&hub), None);
            assert_eq!(cursors.open_view(VIEW, (TOPIC, super::ViewKind::Rows)), index == 0);
            cursors.open_outlet(OutletId(0), None);
            Thread { cursors, clients: BTreeMap::new(), events: VecDeque::new(), last_id: 0 }
        });
        Self { logs: Logs::default(), threads: threads.collect(), now_ms: 1, barrier: None, is_following: false }
    }

    fn write(&mut self, partition: u32, key: &[u8], size: Option<usize>) {
        self.logs.0[partition as usize].records.push((key.to_vec(), size));
        self.logs.0[partition as usize].written_ms.push(self.now_ms);
        self.threads[0].cursors.wake_feed(FeedId(partition.into()));
    }

    fn open(&mut self, thread: usize, mut client: Client, credit: i64) -> CursorId {
        let Thread { cursors, clients, last_id, .. } = &mut self.threads[thread];
        *last_id += 1;
        let (id, selection) = (*last_id, Some(selection_of(&client)));
        let spec = SubscriptionSpec {
            outlet: OutletId(client.outlet),
            number: id as u32,
            is_tagged: true,
            credit,
            credit_max: 1 << 30,
            client: id,
            selection,
        };
        cursors.open_subscription(SubscriptionId(id), spec);
        cursors.open_table(CursorId(id), SubscriptionId(id), VIEW, &client.checkpoint);
        client.staged.clone_from(&client.shown);
        client.awaited = None;
        client.is_live = false;
        clients.insert(CursorId(id), client);
        self.sync(thread, CursorId(id));
        CursorId(id)
    }

    fn close(&mut self, thread: usize, id: CursorId) -> Client {
        let Thread { cursors, clients, events, .. } = &mut self.threads[thread];
        events.retain(|event| !matches!(event, Event::TableRead(table) if *table == id));
        cursors.close_table(id);
        cursors.close_subscription(SubscriptionId(id.0));
        clients.remove(&id).unwrap()
    }

    fn sync(&mut self, thread: usize, id: CursorId) {
        let Thread { cursors, clients, .. } = &mut self.threads[thread];
        let awaited = &mut clients.get_mut(&id).unwrap().awaited;
        if awaited.is_none() {
            *awaited = Some((0..PARTITIONS_COUNT).map(|partition| self.logs.ends(partition)).collect());
            cursors.tables().sync(id);
        }
    }

    /// Starts a barrier, or ends the one that is running.
    fn step_barrier(&mut self) {
        let cursors = &mut self.threads[0].cursors;
        let Some(ends) = self.barrier.take() else {
            cursors.tables().start_barrier(VIEW, self.now_ms);
            let ends =
                (0..PARTITIONS_COUNT).map(|partition| (self.logs.ends(partition), self.logs.0[partition as usize].is_offline));
            self.barrier = Some(
                ends.map(|(ends, is_offline)| {
                    (!is_offline).then_some(PartitionEnds { log_start: ends.log_start, last_stable: ends.last_stable })
                })
                .collect(),
            );
            return;
        };
        cursors.end_barrier(VIEW, 7, &ends);
        for index in 0..PARTITIONS_COUNT {
            let (partition, ends) = (PartitionId { topic: TOPIC, index }, self.logs.ends(index));
            if !self.is_following {
                let spec = FeedSpec { partition, leader_epoch: 1, is_committed: true, ends, sink: Sink::View(VIEW) };
                cursors.open_feed(FeedId(index.into()), spec);
            }
        }
        self.is_following = true;
    }

    fn run(&mut self, thread: usize) -> bool {
        let Thread { cursors, clients, events, .. } = &mut self.threads[thread];
        let has_more = cursors.run(&mut self.logs, Now { monotonic_ms: self.now_ms, wall_ms: 0 }, usize::MAX, &mut Vec::new());
        for event in cursors.take_events() {
            match event {
                Event::Message { table, bytes } => clients.get_mut(&table).unwrap().receive(&self.logs, &bytes, self.now_ms),
                event => events.push_back(event),
            }
        }
        has_more
    }

    /// Handles one event. Returns false if there is none.
    fn handle_event(&mut self, thread: usize) -> bool {
        let (Thread { cursors, events, .. }, logs) = (&mut self.threads[thread], &self.logs);
        match events.pop_front() {
            None => return false,
            Some(Event::BarrierWanted(_)) => (0..2 + usize::from(self.barrier.is_some())).for_each(|_| self.step_barrier()),
            Some(Event::FeedRead { feed, .. }) => {
                run_scan(&mut cursors.scan_for_feed(feed), logs, feed.0 as u32);
                cursors.end_feed_read(feed, false);
            }
            Some(Event::TableRead(id)) => {
                if let Some(range) = cursors.tables().ranges(id).first() {
                    let mut scan = cursors.scan_for_table(id, range.offsets.clone(), 20_000);
                    let log_start = run_scan(&mut scan, logs, range.partition);
                    cursors.tables().add_rows(id, range.partition, scan.latest(), log_start);
                }
                cursors.tables().end_read(id);
            }
            Some(other) => panic!("unexpected event {other:?}"),
        }
        true
    }

    fn settle(&mut self) {
        let mut idle_count = 0;
        for _ in 0..100_000 {
            let is_busy = (0..self.threads.len()).filter(|thread| self.run(*thread) | self.handle_event(*thread)).count() > 0;
            idle_count = if is_busy { 0 } else { idle_count + 1 };
            if idle_count == 3 {
                return;
            }
        }
        panic!("the work never ends");
    }

    /// Lets time pass, with a barrier twice a second.
    fn pass_time(&mut self, passed_ms: u64) {
        for _ in 0..passed_ms / 500 {
            self.now_ms += 500;
            (0..2 + usize::from(self.barrier.is_some())).for_each(|_| self.step_barrier());
            self.settle();
        }
    }

    fn add_credit(&mut self, thread: usize, size: i64) {
        let Thread { cursors, clients, .. } = &mut self.threads[thread];
        clients.keys().for_each(|id| cursors.add_credit(SubscriptionId(id.0), size));
    }

    fn client(&self, thread: usize, id: CursorId) -> &Client {
        &self.threads[thread].clients[&id]
    }
}

/// Returns the log start, if the scan has skipped to it.
fn run_scan(scan: &mut Scan, logs: &Logs, partition: u32) -> Option<Offset> {
    let (mut batches, mut skipped_to, log_start) = (Vec::new(), None, logs.ends(partition).log_start);
    loop {
        match scan.step(Input { batches: &batches, decompressed: None }) {
            ScanStep::Paused => {}
            ScanStep::Read(range) if range.start < log_start => scan.skip_to(*skipped_to.insert(log_start), log_start),
            ScanStep::Read(range) => {
                let read = logs.batch_at(partition, range.start);
                batches = read.to_vec();
                scan.on_read(
                    range.start,
                    Chunk {
                        base: read.base,
                        next: read.next,
                        leader_epoch: 1,
                        purged_below: Offset(0),
                        replaced_below: Offset(0),
                    },
                );
            }
            end => return (end == ScanStep::Done).then_some(skipped_to).expect("the scan ends well"),
        }
    }
}

proptest! {
    #[test]
    fn in_any_order_of_threads_each_table_ends_with_the_rows_of_the_logs(
        steps in prop::collection::vec((0..50u8, 0..2usize, prop::array::uniform3(0..4u8)), 0..400),
        step_cost in prop::sample::select(vec![8, 1024]),
        memory_size in prop::sample::select(vec![0, 3000, 100_000, 400_000, 1 << 24]),
    ) {
        let mut node = Node::new(memory_size, step_cost);
        for (kind, thread, [a, b, c]) in steps {
            let partition = u32::from(c) % PARTITIONS_COUNT;
            let table = node.threads[thread].clients.keys().nth(usize::from(a)).copied();
            match (kind, table) {
                (0..6, _) => node.write(partition, &[a, b], Some(10)),
                (6..10, _) => node.write(partition, &[a, b], Some(12_000)),
                (10..15, _) => node.write(partition, &[a, b], None),
                (15..17, _) => {
                    let client = Client { prefix: vec![1; usize::from(a % 3)], interval_ms: 300 * u64::from(b / 3), ..Client::default() };
                    node.open(thread, client, 100i64.pow(c.into()));
                }
                (48..50, _) => {
                    let client = Client { prefix: vec![1; usize::from(a / 3)], last: 1 + 3 * usize::from(b / 2), ..Client::default() };
                    node.open(thread, client, 100i64.pow(c.into()));
                }
                (17, Some(id)) => {
                    let client = node.close(thread, id);
                    node.open(usize::from(b % 2), client, 100i64.pow(c.into()));
                }
                (18..20, Some(id)) => node.sync(thread, id),
                (20..22, _) => node.add_credit(thread, 20_000),
                (22, _) => node.now_ms += 60 << (2 * a),
                (23, _) if a < 2 => {
                    let log = &mut node.logs.0[partition as usize];
                    log.start = (log.start + 3 * u64::from(b)).min(log.records.len() as u64);
                }
                (24, _) if a == 0 => node.logs.0[partition as usize].is_offline = b < 2,
                (24, _) if a == 1 && b == 0 && node.is_following => {
                    node.threads[0].cursors.tables().reload(VIEW, partition, thread == 0);
                    node.threads[0].cursors.wake_feed(FeedId(partition.into()));
                }
                (25, _) => node.settle(),
                (26..30, _) => node.step_barrier(),
                (30..40, _) => drop(node.run(thread)),
                _ => drop(node.handle_event(thread)),
            }
        }
        node.logs.0.iter_mut().for_each(|log| log.is_offline = false);
        (0..2).for_each(|thread| node.add_credit(thread, 1 << 30));
        node.pass_time(1500);
        for client in node.threads.iter().flat_map(|thread| thread.clients.values()) {
            prop_assert_eq!(&client.shown, &client.above_floor(node.logs.state(&client.prefix)));
            prop_assert!(client.last > 0 || client.floor == (0, 0, 0));
            prop_assert!(client.is_live && client.awaited.is_none());
        }
        prop_assert!(node.threads[0].cursors.view_status(VIEW).size <= memory_size);
    }
}

fn node_with_rows(count: u16, size: usize) -> Node {
    let mut node = Node::new(1 << 24, 1024);
    (0..count).for_each(|key| node.write(u32::from(key) % PARTITIONS_COUNT, &key.to_be_bytes(), Some(size)));
    node
}

#[test]
fn a_table_is_stale_two_seconds_after_the_last_barrier_began_and_live_after_the_next() {
    let mut node = node_with_rows(3, 10);
    let id = node.open(1, Client::default(), 1 << 20);
    for (passed_ms, is_live) in [(0, true), (1999, true), (1, false), (5000, false)] {
        node.now_ms += passed_ms;
        node.settle();
        assert_eq!(node.client(1, id).is_live, is_live);
    }
    node.pass_time(500);
    assert!(node.client(1, id).is_live);
    assert_eq!(node.client(1, id).messages_count, 3);
}

/// The client checks its rows when it becomes live.
#[test]
fn a_stale_table_is_not_live_before_it_has_what_its_view_has_caught_up_with() {
    for (memory_size, interval_ms) in [(1 << 24, 300), (0, 0)] {
        let mut node = Node::new(memory_size, 8);
        node.write(0, b"first", Some(1));
        let id = node.open(1, Client { interval_ms, ..Client::default() }, 1 << 20);
        node.settle();
        // The view does not learn of these records.
        let log = &mut node.logs.0[0];
        log.records.extend((0..20).map(|key| (vec![key], Some(1))));
        log.written_ms.resize(log.records.len(), node.now_ms);
        node.now_ms += 10_000;
        node.settle();
        assert!(!node.client(1, id).is_live);

        node.write(1, b"last", Some(1));
        node.run(0);
        node.run(1);
        node.threads[0].cursors.wake_feed(FeedId(0));
        (0..2).for_each(|_| node.step_barrier());
        while node.run(0) | node.handle_event(0) {}
        node.settle();
        assert!(node.client(1, id).is_live);
    }
}

#[test]
fn after_its_thread_has_stalled_a_table_is_stale_only_if_it_has_changes() {
    let mut node = node_with_rows(3, 10);
    let ids = [b"a", b"b"].map(|prefix| node.open(1, Client { prefix: prefix.to_vec(), ..Client::default() }, 1 << 20));
    node.settle();
    node.write(0, b"a", Some(1));
    for _ in 0..20 {
        node.now_ms += 500;
        (0..2).for_each(|_| node.step_barrier());
        while node.run(0) | node.handle_event(0) {}
    }
    node.settle();
    assert_eq!(ids.map(|id| (node.client(1, id).is_live, node.client(1, id).messages_count)), [(true, 3), (true, 1)]);
}

#[test]
fn a_table_without_credit_becomes_stale_only_if_it_has_changes() {
    let mut node = node_with_rows(3, 10);
    let id = node.open(1, Client::default(), 1);
    node.pass_time(5000);
    assert!(node.client(1, id).is_live);
    node.write(0, b"new", Some(1));
    node.pass_time(3000);
    assert!(!node.client(1, id).is_live);
}

#[test]
fn a_resume_from_a_checkpoint_gets_only_the_later_rows() {
    let mut node = node_with_rows(1000, 100);
    let id = node.open(0, Client::default(), 1 << 20);
    node.settle();
    let client = node.close(0, id);
    assert!(client.received_size < 20_000, "a load is compressed");
    node.write(1, &1u16.to_be_bytes(), None);
    node.write(2, b"new", Some(1));
    let id = node.open(1, Client { received_size: 0, ..client }, 1 << 20);
    node.settle();
    assert_eq!(node.client(1, id).shown, node.logs.state(&[]));
    assert!(node.client(1, id).received_size < 100);
}

#[test]
fn equal_tables_share_their_pages_and_finish_in_order() {
    let mut node = node_with_rows(3000, 100);
    (1..=50).for_each(|outlet| node.threads[1].cursors.open_outlet(OutletId(outlet), None));
    let ids: Vec<CursorId> = (1..=50).map(|outlet| node.open(1, Client { outlet, ..Client::default() }, 1 << 20)).collect();
    for _ in 0..10_000 {
        for thread in 0..2 {
            node.run(thread);
            node.handle_event(thread);
        }
        assert!(ids.iter().map(|id| node.client(1, *id).is_live).is_sorted_by(|earlier, later| earlier >= later));
    }
    assert!(ids.iter().all(|id| node.client(1, *id).shown.len() == 3000));
    assert_eq!(node.threads[1].cursors.take_counters().publishes as usize, node.client(1, ids[0]).messages_count);
}

#[test]
fn a_key_that_changes_all_the_time_reaches_a_table_that_cannot_keep_up() {
    let mut node = node_with_rows(3000, 1000);
    let id = node.open(0, Client::default(), 1 << 20);
    node.settle();
    for round in 0..200u16 {
        node.threads[0].cursors.add_credit(SubscriptionId(id.0), if round == 0 { -(1 << 20) } else { 20_000 });
        (0..60).for_each(|index| node.write(0, &(3 * ((round * 60 + index) % 100)).to_be_bytes(), Some(1000)));
        node.write(1, b"hot", Some(1));
        node.now_ms += 100;
        node.settle();
    }
    assert!(node.client(0, id).shown.contains_key(&(1, b"hot".to_vec())));
}

#[test]
fn equal_tables_with_last_share_one_ranking_and_get_only_its_rows() {
    for memory_size in [1 << 24, 0] {
        let mut node = Node { logs: node_with_rows(9000, 10).logs, ..Node::new(memory_size, 1024) };
        let ids: Vec<CursorId> = (0..20).map(|_| node.open(1, Client { last: 10, ..Client::default() }, 1 << 20)).collect();
        node.settle();
        let mut ranks: Vec<_> = node.logs.state(&[]).into_iter().map(|((partition, _), at)| rank_at(partition, at)).collect();
        ranks.sort_unstable();
        for client in ids.iter().map(|id| node.client(1, *id)) {
            assert_eq!((client.staged.len(), client.shown.len()), (10, 10));
            assert!(client.is_live && ranks[8989] < client.floor && client.floor <= ranks[8990]);
        }
    }
}

#[test]
fn a_table_with_last_that_wakes_up_far_behind_loads_again() {
    let mut node = node_with_rows(10, 100);
    let id = node.open(0, Client { last: 5, ..Client::default() }, 1);
    node.settle();
    (0..5000u16).for_each(|key| node.write(u32::from(key) % PARTITIONS_COUNT, &key.to_be_bytes(), Some(100)));
    node.pass_time(3000);
    node.add_credit(0, 1 << 20);
    node.settle();
    let client = node.client(0, id);
    assert_eq!(client.shown, client.above_floor(node.logs.state(&[])));
    assert!(client.is_live && client.shown.len() == 5 && client.received_size < 2000);
}
