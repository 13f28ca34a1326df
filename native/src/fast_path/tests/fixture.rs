//! Test fixture for one data thread: simulated sockets, a shard and the fast path. Tests act as the clients, and a stand-in
//! for JavaScript records what it is handed.

use super::frames::{Fetched, Produced, decode_fetch_response, decode_produce_response};
use crate::fast_path::forwarder::InFlightLimits;
use crate::fast_path::routing::{PartitionRoute, ProducePolicy, TopicPolicy};
use crate::fast_path::{FastPath, FastPathSettings, Link, Links, Mailbox, ReadErrorCodes};
use crate::io::AlignedBuffer;
use crate::io::disk::sim::SimDisk;
use crate::io::socket::sim::{SimPeer, SimSockets};
use crate::latency_histogram::LatencyHistogram;
use crate::net::{ConnectionNumber, Net, NetEvent, NetSettings, RecvBufferId};
use crate::protocol::records::rules::TopicRules;
use crate::ring::OwnedRing;
use crate::storage::log::config::LogConfig;
use crate::storage::types::{PartitionId, RequestId, TopicId};
use crate::storage::{Event, Now, Store};
use crate::testing::sim::harness::{Harness, RunningShard, small_config, small_log};
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Receive pool size. The largest frame fits in an eighth of it.
const POOL: usize = 4 << 20;
pub const TOPIC: TopicId = TopicId([1; 16]);
/// The leader epoch in which the partitions are created.
pub const FIRST_EPOCH: i32 = 1;

pub struct Fixture {
    pub sim: SimSockets,
    pub net: Net,
    pub fast_path: FastPath,
    pub mailbox: Arc<Mailbox>,
    pub harness: Harness,
    pub instance: RunningShard,
    pub handles: Vec<u32>,
    address: SocketAddr,
    _memory: AlignedBuffer,
    /// Frames handed to JavaScript that it has not responded to yet.
    pub js_frames: VecDeque<(ConnectionNumber, RecvBufferId, Vec<u8>)>,
    pub store_events: Vec<Event>,
    pub closed: usize,
    /// Time elapsed in addition to the simulated disk's clock.
    pub elapsed_ms: u64,
    /// While set, the disk accepts writes but completes none.
    pub is_disk_stalled: bool,
}

pub struct Client {
    peer: SimPeer,
    bytes: Vec<u8>,
}

pub const SETTINGS: FastPathSettings = FastPathSettings {
    response_size_max: 1 << 20,
    read_size_max: 8 << 20,
    request_size_max: 1 << 20,
    sessions_max: 4,
    sessions_size_max: 1 << 20,
    produce_timeout_min_ms: 5_000,
    read_error_codes: ReadErrorCodes { unknown_partition: 3, out_of_range: 1, corrupt: 2, storage: 56, not_leader: 6 },
    forwarded_max: InFlightLimits { count_max: 16, size_max: 1 << 20 },
};

impl Fixture {
    pub fn seeded(seed: u64) -> Self {
        Self::over(Harness::on_sim_disk(&SimDisk::seeded(seed), small_config()), seed, SETTINGS)
    }

    pub fn over(harness: Harness, seed: u64, settings: FastPathSettings) -> Self {
        let [fixture] = Self::threads([harness], seed, settings, 256 << 10);
        fixture
    }

    /// Creates one thread for each harness, with a link between every two of them.
    pub fn threads<const N: usize>(
        harnesses: [Harness; N],
        seed: u64,
        settings: FastPathSettings,
        ring_size: usize,
    ) -> [Self; N] {
        let mut links = [(); N].map(|()| Vec::new());
        let shards = harnesses.map(|mut harness| {
            let mut instance = harness.open().expect("a fresh directory opens");
            let mailbox = Arc::new(Mailbox::new().expect("an eventfd can be created"));
            let (writer, mut reader) = OwnedRing::new(ring_size, N).expect("the ring capacity is valid").split();
            assert!(reader.before_sleep(), "the reader always counts as asleep");
            instance.store.attach_ring(reader);
            let writers: [_; N] = std::array::from_fn(|thread| writer.clone().for_producer(thread));
            let (writer, reader) = OwnedRing::new(ring_size, N).expect("the ring capacity is valid").split();
            instance.store.attach_follower_ring(writer, reader);
            for (thread, writer) in writers.into_iter().enumerate() {
                let leases = (0..3).map(|ring| instance.store.ring(ring).lease_holder(thread)).collect();
                links[thread].push(Link::new(writer, Arc::clone(&mailbox), leases));
            }
            (harness, instance, mailbox)
        });
        let mut links = links.into_iter().zip(0..).map(|(by_shard, own)| Links::new(own, by_shard));
        shards.map(|shard| Self::linked(shard, seed, settings, links.next().expect("each thread has links")))
    }

    fn linked(
        (harness, instance, mailbox): (Harness, RunningShard, Arc<Mailbox>),
        seed: u64,
        settings: FastPathSettings,
        links: Links,
    ) -> Self {
        let sim = SimSockets::seeded(seed);
        let memory = AlignedBuffer::new(POOL);
        let net_settings = NetSettings { chunk_size: 4096, ..NetSettings::default() };
        let mut net = Net::new(Box::new(sim.clone()), net_settings, memory.io_slice(0, POOL), Arc::default()).expect("settings");
        let (_, address) = net.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 9092)), false).expect("listens");
        let fast_path = FastPath::new(links, settings, LatencyHistogram::new(vec![0.1]));
        let mut fixture = Self {
            sim,
            net,
            fast_path,
            mailbox,
            harness,
            instance,
            handles: Vec::new(),
            address,
            _memory: memory,
            js_frames: VecDeque::new(),
            store_events: Vec::new(),
            closed: 0,
            elapsed_ms: 0,
            is_disk_stalled: false,
        };
        fixture.fast_path.env.routing.accepts_writes = true;
        fixture
    }

    /// Creates topic `t` and installs its policy.
    pub fn with_topic(mut self, partitions: u32, config: LogConfig) -> Self {
        let specs: Vec<_> = (0..partitions).map(|index| (PartitionId { topic: TOPIC, index }, config)).collect();
        specs.iter().for_each(|(id, config)| self.harness.add_to_catalog(*id, *config));
        self.handles = self.instance.store.create(RequestId(1), &specs);
        if self.harness.leads_partitions {
            self.handles.iter().for_each(|handle| self.instance.lead(*handle));
        }
        let count = partitions as usize;
        self.run_until(|fixture| {
            fixture.store_events.iter().filter(|event| matches!(event, Event::Done { .. })).count() == count
        });
        self.store_events.clear();
        self.set_policy(|_| {});
        self
    }

    pub fn standard(seed: u64) -> Self {
        Self::seeded(seed).with_topic(3, small_log())
    }

    pub fn set_policy(&mut self, change: impl FnOnce(&mut TopicPolicy)) {
        let partitions =
            self.handles.iter().map(|handle| Some(PartitionRoute { shard: 0, handle: *handle, leader_epoch: FIRST_EPOCH }));
        let produce = ProducePolicy {
            batch_size_max: 1 << 20,
            partitions_count: self.handles.len() as u32,
            rules: TopicRules::NONE,
            is_log_append_time: false,
            is_replicated: false,
            is_synced: true,
            compression: None,
        };
        let mut policy = TopicPolicy {
            id: TOPIC,
            name: "t".into(),
            produce: Some(produce),
            partitions: partitions.collect(),
            followed: Vec::new(),
            follower_racks: Vec::new(),
        };
        change(&mut policy);
        self.fast_path.env.routing.insert(policy);
    }

    pub fn store(&mut self) -> &mut Store {
        &mut self.instance.store
    }

    /// Puts a batch into the ring that JavaScript would write to.
    pub fn publish(&mut self, handle: u32, flags: u32, batch: &[u8]) {
        let claim = self.instance.ring.claim(batch.len()).expect("free space in the ring");
        claim.write(batch);
        self.instance.ring.publish(claim, handle, flags, 0);
    }

    pub fn connect(&mut self) -> Client {
        Client { peer: self.sim.connect(self.address, Ipv4Addr::LOCALHOST), bytes: Vec::new() }
    }

    /// Runs one iteration of the event loop.
    pub fn run(&mut self) {
        let now = self.now();
        let mut events = Vec::new();
        // Tick the network so that connections are accepted, then treat its events like those of an I/O poll.
        self.net.tick(now.monotonic_ms, 1000, &mut events);
        self.net.events().extend(events);
        if !self.is_disk_stalled {
            self.instance.store.poll_io(now);
        }
        self.run_fast_path(now);
        self.store_events.extend(self.instance.store.take_events());
        let mut js_events = Vec::new();
        self.fast_path.kafka.take_events(1000, &mut js_events);
        js_events.into_iter().for_each(|event| self.record_event(event));
        if !self.is_disk_stalled && self.instance.store.io().in_flight() > 0 {
            self.instance.store.wait(now);
        }
    }

    /// What the event loop does while JavaScript sleeps: polls for I/O without ticking the store.
    pub fn poll_io(&mut self) {
        let now = self.now();
        self.net.poll_io(now.monotonic_ms);
        self.instance.store.poll_io(now);
        self.run_fast_path(now);
        let mut js_events = Vec::new();
        self.fast_path.kafka.take_events(1000, &mut js_events);
        js_events.into_iter().for_each(|event| self.record_event(event));
    }

    pub fn now(&self) -> Now {
        let now = self.harness.now();
        Now { monotonic_ms: now.monotonic_ms + self.elapsed_ms, ..now }
    }

    /// Serves the WebSocket sockets. Call after `run`.
    pub fn serve_messages(&mut self, net: &mut Net) {
        self.fast_path.serve_messages(net);
    }

    fn run_fast_path(&mut self, now: Now) {
        if self.mailbox.doorbell().acknowledge() {
            self.fast_path.drain_mailbox();
        }
        self.fast_path.run(&mut self.net, &mut self.instance.store, now, now.monotonic_ms * 1000);
    }

    fn record_event(&mut self, event: NetEvent) {
        match event {
            NetEvent::Frame { connection, buffer_id: recv_buffer, position, size, .. } => {
                let bytes = self.net.frame(position, size).bytes().to_vec();
                self.js_frames.push_back((connection, recv_buffer, bytes));
            }
            NetEvent::Closed { .. } => self.closed += 1,
            _ => {}
        }
    }

    /// Simulates JavaScript finishing its oldest frame and sending `response`, unless that is empty.
    pub fn respond_from_js(&mut self, response: &[u8]) {
        let (connection, recv_buffer, _) = self.js_frames.pop_front().expect("a frame was handed to JavaScript");
        if !response.is_empty() {
            let mut memory = AlignedBuffer::new(response.len() + 4);
            memory.bytes_mut()[..4].copy_from_slice(&(response.len() as u32).to_be_bytes());
            memory.bytes_mut()[4..4 + response.len()].copy_from_slice(response);
            let part =
                crate::net::SendChunk { connection, source: memory.io_slice(0, response.len() + 4).into(), is_owned: true };
            self.net.flush(&[part], &mut Vec::new());
        }
        self.net.release(recv_buffer);
        self.net.complete_frame(connection);
        self.fast_path.kafka.clients.on_js_responded(connection);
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

    /// Runs until the client receives its next response.
    pub fn await_response(&mut self, client: &mut Client) -> Vec<u8> {
        for _ in 0..20_000 {
            if let Some(response) = client.read_response(usize::MAX) {
                return response;
            }
            self.run();
        }
        panic!("no complete response arrived; {} bytes received", client.bytes.len());
    }

    pub fn await_produce_response(&mut self, client: &mut Client) -> (i32, Vec<Produced>) {
        decode_produce_response(&self.await_response(client))
    }

    pub fn await_fetch_response(&mut self, client: &mut Client) -> (i32, Vec<Fetched>) {
        decode_fetch_response(&self.await_response(client))
    }
}

impl Client {
    pub fn send(&self, frame: &[u8]) {
        self.peer.write(&(frame.len() as u32).to_be_bytes());
        self.peer.write(frame);
    }

    /// Reads up to `count_max` more bytes and returns a response if one is complete.
    pub fn read_response(&mut self, count_max: usize) -> Option<Vec<u8>> {
        self.bytes.extend(self.peer.read(count_max));
        let size = u32::from_be_bytes(self.bytes.get(..4)?.try_into().ok()?) as usize;
        let response = self.bytes.get(4..4 + size)?.to_vec();
        self.bytes.drain(..4 + size);
        Some(response)
    }

    pub fn has_ended(&self) -> bool {
        self.peer.has_ended()
    }

    pub fn reset(&self) {
        self.peer.reset();
    }
}

impl FastPath {
    /// Memory used by requests that have started and have not been responded to.
    #[must_use]
    pub fn request_memory_size(&self) -> usize {
        self.env.request_budget.used()
    }
}
