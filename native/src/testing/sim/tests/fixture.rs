//! Test fixture that drives one shard on a simulated disk step by step and records its requests and responses.

use crate::io::AlignedBuffer;
use crate::io::disk::sim::{FaultPlan, SimDisk};
use crate::protocol::records::batch::{BatchHeader, split_batches};
use crate::protocol::records::build::BatchBuilder;
use crate::ring::ClaimError;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::{Ack, AppendOrigin, Partition};
use crate::storage::log::segment::DataPaths;
use crate::storage::log::transactions::aborted::AbortedList;
use crate::storage::types::{Acks, BatchOffsets, Durability, Offset, PartitionId, RequestId, TopicId};
use crate::storage::{
    AppendError, Event, OfflineCause, OpenError, PartitionOp, ReadError, ReadOutcome, Store, StoreConfig, StoreError,
    TimestampMatch,
};
use crate::testing::sim::audit::content_of;
use crate::testing::sim::harness::{Harness, RunningShard, small_config, small_log};
use crate::testing::sim::model::ContentId;
use crate::testing::sim::scale::Scale;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    Appended(Ack),
    Rejected(AppendError),
    Done,
    Failed(StoreError),
    Read(Result<Vec<u8>, ReadError>),
    BufferTooSmall(usize),
    Aborted(Result<AbortedList, ReadError>),
    Found(Result<Option<TimestampMatch>, ReadError>),
}

pub struct Fixture {
    pub disk: SimDisk,
    pub harness: Harness,
    shard: Option<RunningShard>,
    next_request_id: u64,
    submitted: BTreeMap<u64, (PartitionId, Vec<u8>)>,
    responses: BTreeMap<u64, Response>,
    /// Every ack, in arrival order.
    pub acks: Vec<(PartitionId, Ack)>,
    pub offline: Option<OfflineCause>,
}

/// A partition id derived from a small number.
pub fn id(number: u8) -> PartitionId {
    PartitionId { topic: TopicId([number; 16]), index: 0 }
}

pub fn buffered() -> LogConfig {
    LogConfig { durability: Durability::Buffered, ..small_log() }
}

/// A batch of one record of `size` bytes, identified by `content`.
pub fn batch_of(content: ContentId, size: usize) -> Vec<u8> {
    builder_of(content, size).finish()
}

pub fn builder_of(content: ContentId, size: usize) -> BatchBuilder {
    let mut value = content.to_le_bytes().to_vec();
    value.resize(size.max(8), (content % 251) as u8);
    BatchBuilder::new().value(&value)
}

/// A batch from an idempotent producer. It has one record, so each batch advances the sequence by one.
pub fn sequenced(content: ContentId, sequence: i32) -> Vec<u8> {
    builder_of(content, 100).producer(7, 0, sequence).finish()
}

pub fn contents_of(bytes: &[u8]) -> Vec<ContentId> {
    split_batches(bytes).map(|batch| content_of(batch.expect("whole batches")).expect("a batch built by this fixture")).collect()
}

const TICKS_MAX: usize = 20_000;

impl Fixture {
    pub fn seeded(seed: u64) -> Self {
        Self::with_config(seed, small_config())
    }

    pub fn with_config(seed: u64, config: StoreConfig) -> Self {
        Self::with_ring(seed, config, Scale::Small.ring_capacity())
    }

    /// Creates a fixture with one partition, `id(1)`, whose segment writes are as large as on a busy node.
    pub fn large(seed: u64) -> Self {
        let mut fixture = Self::with_ring(seed, Scale::Large.config(), Scale::Large.ring_capacity());
        fixture.create(id(1), Scale::Large.log());
        fixture
    }

    fn with_ring(seed: u64, config: StoreConfig, ring_capacity: usize) -> Self {
        let disk = SimDisk::seeded(seed);
        let mut harness = Harness::on_sim_disk(&disk, config);
        harness.ring_capacity = ring_capacity;
        let shard = harness.open().expect("a fresh directory opens");
        Self {
            disk,
            harness,
            shard: Some(shard),
            next_request_id: 1,
            submitted: BTreeMap::new(),
            responses: BTreeMap::new(),
            acks: Vec::new(),
            offline: None,
        }
    }

    /// Creates a fixture with one partition, `id(1)`, using this configuration.
    pub fn with_partition(seed: u64, config: LogConfig) -> Self {
        let mut fixture = Self::seeded(seed);
        fixture.create(id(1), config);
        fixture
    }

    pub fn shard(&mut self) -> &mut RunningShard {
        self.shard.as_mut().expect("the shard is running")
    }

    pub fn store(&mut self) -> &mut Store {
        &mut self.shard().store
    }

    /// The number of direct appends since the store was opened.
    pub fn direct_appends(&mut self) -> u64 {
        self.store().journal_counters().direct_appends
    }

    pub fn handle(&mut self, id: PartitionId) -> u32 {
        self.store().handle(&id).expect("a partition of this store")
    }

    pub fn partition(&mut self, id: PartitionId) -> &Partition {
        let handle = self.handle(id);
        self.store().partition(handle).expect("a live partition")
    }

    pub fn paths(&self) -> DataPaths {
        DataPaths::new(&self.harness.data)
    }

    pub fn journal_path(&self) -> PathBuf {
        self.paths().journals().join("00000.journal")
    }

    // Requests.

    pub fn allocate_request_id(&mut self) -> u64 {
        self.next_request_id += 1;
        self.next_request_id - 1
    }

    pub fn request_create(&mut self, id: PartitionId, config: LogConfig) -> u64 {
        self.harness.add_to_catalog(id, config);
        let request_id = self.allocate_request_id();
        let handle = self.store().create(RequestId(request_id), &[(id, config)])[0];
        if self.harness.leads_partitions {
            self.shard().lead(handle);
        }
        request_id
    }

    pub fn create(&mut self, id: PartitionId, config: LogConfig) {
        let request_id = self.request_create(id, config);
        assert_eq!(self.await_response(request_id), Response::Done);
    }

    /// Allocates a request id for a batch that is about to be submitted.
    pub fn register_append(&mut self, id: PartitionId, bytes: &[u8]) -> u64 {
        let request_id = self.allocate_request_id();
        self.submitted.insert(request_id, (id, bytes.to_vec()));
        request_id
    }

    /// Submits a batch as a client would. Returns `None` if the ring is full.
    pub fn try_submit(&mut self, id: PartitionId, bytes: &[u8], origin: AppendOrigin) -> Option<u64> {
        let request_id = self.register_append(id, bytes);
        let handle = self.handle(id);
        let shard = self.shard();
        match shard.ring.claim(bytes.len()) {
            Ok(claim) => {
                claim.write(bytes);
                shard.ring.publish(claim, handle, flags_of(origin), request_id);
            }
            Err(ClaimError::TooLarge) => {
                let mut buffer = AlignedBuffer::new(bytes.len());
                buffer.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
                shard.store.read_all_rings();
                shard.store.append(handle, RequestId(request_id), buffer.io_slice(0, bytes.len()), origin, Acks::All);
            }
            Err(ClaimError::WouldBlock) => return None,
            Err(ClaimError::Closed) => unreachable!("the fixture never closes the ring"),
        }
        Some(request_id)
    }

    pub fn submit(&mut self, id: PartitionId, bytes: &[u8]) -> u64 {
        self.try_submit(id, bytes, AppendOrigin::Leader).expect("free space in the ring")
    }

    pub fn append(&mut self, id: PartitionId, bytes: &[u8]) -> Ack {
        let request_id = self.submit(id, bytes);
        match self.await_response(request_id) {
            Response::Appended(ack) => ack,
            other => panic!("unexpected response to an append: {other:?}"),
        }
    }

    /// Appends one batch per content id, waiting for each ack before sending the next.
    pub fn append_each(&mut self, id: PartitionId, contents: std::ops::Range<ContentId>, size: usize) {
        for content in contents {
            self.append(id, &batch_of(content, size));
        }
    }

    /// The error that the partition's current leader gives for a gap in the sequence numbers.
    pub fn sequence_error(&mut self, id: PartitionId, expected: i32, got: i32) -> AppendError {
        AppendError::OutOfOrderSequence { expected, got, leader_epoch: self.partition(id).leader_epoch() }
    }

    pub fn premature_error(&mut self, id: PartitionId, expected: i32, got: i32) -> AppendError {
        AppendError::PrematureSequence { expected, got, leader_epoch: self.partition(id).leader_epoch() }
    }

    /// Submits an append that must be rejected and returns its error.
    pub fn expect_rejection(&mut self, id: PartitionId, bytes: &[u8]) -> AppendError {
        let request_id = self.submit(id, bytes);
        match self.await_response(request_id) {
            Response::Rejected(error) => error,
            other => panic!("unexpected response to an append: {other:?}"),
        }
    }

    /// Offers a batch from the leader of this epoch, and returns the request id.
    pub fn submit_from_leader(&mut self, id: PartitionId, bytes: &[u8], leader_epoch: i32, expected_end: Offset) -> u64 {
        let mut buffer = AlignedBuffer::new(bytes.len());
        buffer.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
        let (request_id, handle) = (self.register_append(id, bytes), self.handle(id));
        let range = 0..bytes.len();
        self.store().append_from_leader(handle, RequestId(request_id), Rc::new(buffer), range, leader_epoch, expected_end);
        request_id
    }

    /// Follows another node until the batch is durable or rejected, and then leads the partition again.
    pub fn append_as_follower(&mut self, id: PartitionId, bytes: &[u8]) -> Result<(), AppendError> {
        let handle = self.handle(id);
        self.shard().follow(handle, BatchHeader::parse(bytes).expect("a batch").leader_epoch);
        let (leader_epoch, end) = (self.partition(id).leader_epoch(), self.partition(id).end());
        let request_id = self.submit_from_leader(id, bytes, leader_epoch, end);
        let has_ended = self
            .run_until(|fixture| fixture.response(request_id).is_some() || fixture.partition(id).local_durable_offset() > end);
        assert!(has_ended, "the batch was neither stored nor rejected");
        self.shard().lead(handle);
        match self.response(request_id) {
            None => Ok(()),
            Some(Response::Rejected(error)) => Err(error.clone()),
            Some(other) => panic!("unexpected response to a follower's append: {other:?}"),
        }
    }

    pub fn request_partition_op(&mut self, id: PartitionId, op: PartitionOp) -> u64 {
        let (request_id, handle) = (self.allocate_request_id(), self.handle(id));
        if self.harness.leads_partitions {
            self.shard().partition_op(handle, RequestId(request_id), op);
        } else {
            self.store().partition_op(handle, RequestId(request_id), op);
        }
        request_id
    }

    pub fn partition_op(&mut self, id: PartitionId, partition_op: PartitionOp) -> Response {
        let request_id = self.request_partition_op(id, partition_op);
        self.await_response(request_id)
    }

    /// Follows another node until the log is truncated, and then leads the partition again.
    pub fn truncate(&mut self, id: PartitionId, to: u64) {
        let (request_id, handle) = (self.allocate_request_id(), self.handle(id));
        self.shard().start_as_follower(handle, RequestId(request_id), PartitionOp::Truncate { to: Offset(to) });
        assert_eq!(self.await_response(request_id), Response::Done);
        self.raise_leader_epoch(id);
    }

    pub fn raise_leader_epoch(&mut self, id: PartitionId) {
        let handle = self.handle(id);
        self.shard().lead(handle);
    }

    /// Requests a deletion as a node would: the metadata records it durably before the store is told.
    pub fn request_delete(&mut self, id: PartitionId) -> u64 {
        self.harness.catalog.live.remove(&id);
        self.harness.catalog.deleted.insert(id.topic);
        self.request_partition_op(id, PartitionOp::Delete)
    }

    pub fn request_read(&mut self, id: PartitionId, offset: u64, limit: u64, size_max: usize) -> u64 {
        let (request_id, handle) = (self.allocate_request_id(), self.handle(id));
        let result = match self.store().read(handle, RequestId(request_id), Offset(offset), Offset(limit), size_max) {
            ReadOutcome::Hot(slices) => Ok(slices.iter().flat_map(|slice| slice.slice.bytes().to_vec()).collect()),
            ReadOutcome::Empty => Ok(Vec::new()),
            ReadOutcome::FileRegion(_) => unreachable!("a file region was not requested"),
            ReadOutcome::Failed(error) => Err(error),
            ReadOutcome::Pending => return request_id,
        };
        self.responses.insert(request_id, Response::Read(result));
        request_id
    }

    pub fn read_below(&mut self, id: PartitionId, offset: u64, limit: u64) -> Result<Vec<u8>, ReadError> {
        let mut size_max = 64 << 10;
        loop {
            let request_id = self.request_read(id, offset, limit, size_max);
            match self.await_response(request_id) {
                Response::Read(result) => return result,
                Response::BufferTooSmall(size) => size_max = size,
                other => panic!("unexpected response to a read: {other:?}"),
            }
        }
    }

    pub fn read(&mut self, id: PartitionId, offset: u64) -> Result<Vec<u8>, ReadError> {
        self.read_below(id, offset, u64::MAX)
    }

    pub fn request_find(&mut self, id: PartitionId, timestamp: i64) -> u64 {
        let (request_id, handle) = (self.allocate_request_id(), self.handle(id));
        self.store().find(handle, RequestId(request_id), timestamp);
        request_id
    }

    pub fn find(&mut self, id: PartitionId, timestamp: i64) -> Option<TimestampMatch> {
        let request_id = self.request_find(id, timestamp);
        match self.await_response(request_id) {
            Response::Found(result) => result.expect("readable"),
            other => panic!("unexpected response to a search: {other:?}"),
        }
    }

    /// Reads every batch that is visible to readers.
    pub fn batches(&mut self, id: PartitionId) -> Vec<(BatchHeader, Vec<u8>)> {
        let (mut offset, end) = (self.partition(id).log_start(), self.partition(id).local_durable_offset());
        let mut batches = Vec::new();
        while offset < end {
            let bytes = self.read(id, offset.0).unwrap_or_else(|error| panic!("{id:?} at {offset}: {error:?}"));
            assert!(!bytes.is_empty(), "{id:?}: empty read at offset {offset}, below the end offset {end}");
            for batch in split_batches(&bytes) {
                let batch = batch.expect("whole batches");
                let header = BatchHeader::parse(batch).expect("a batch");
                offset = header.next();
                batches.push((header, batch.to_vec()));
            }
        }
        batches
    }

    pub fn contents(&mut self, id: PartitionId) -> Vec<ContentId> {
        self.batches(id).iter().map(|(_, batch)| content_of(batch).expect("a batch built by this fixture")).collect()
    }

    // Advancing time.

    pub fn tick(&mut self) {
        let now = self.harness.now();
        self.store().tick(now);
        self.take_events();
    }

    /// Returns true if there are events that need a tick.
    pub fn poll_io(&mut self) -> bool {
        let now = self.harness.now();
        self.store().poll_io(now)
    }

    fn step(&mut self) {
        if self.store().io().in_flight() == 0 {
            self.disk.advance(1_000_000);
            return;
        }
        let now = self.harness.now();
        self.store().wait(now);
        self.take_events();
    }

    pub fn tick_and_step(&mut self) {
        self.tick();
        self.step();
    }

    /// Runs until the condition holds. Returns false if it does not within the tick limit.
    pub fn run_until(&mut self, mut is_done: impl FnMut(&mut Self) -> bool) -> bool {
        for _ in 0..TICKS_MAX {
            self.tick();
            if is_done(self) {
                return true;
            }
            self.step();
        }
        false
    }

    /// Like `run_until`, but never waits for the disk, so it also works while some paths hang.
    pub fn poll_until(&mut self, mut is_done: impl FnMut(&mut Self) -> bool) -> bool {
        (0..TICKS_MAX).any(|_| {
            self.disk.advance(100_000);
            self.poll_io();
            self.tick();
            is_done(self)
        })
    }

    pub fn advance_ms(&mut self, ms: u64) {
        let until = self.harness.now().monotonic_ms + ms;
        assert!(self.run_until(|fixture| fixture.harness.now().monotonic_ms >= until), "simulated time did not advance");
    }

    pub fn await_response(&mut self, request_id: u64) -> Response {
        assert!(
            self.run_until(|fixture| fixture.responses.contains_key(&request_id)),
            "request {request_id} never received a response"
        );
        self.responses[&request_id].clone()
    }

    pub fn response(&self, request_id: u64) -> Option<&Response> {
        self.responses.get(&request_id)
    }

    /// Runs until all in-flight work has completed and everything is written to the segments.
    pub fn run_until_idle(&mut self) {
        let is_settled = self.run_until(|fixture| {
            fixture.store().flush_all();
            fixture.store().is_idle()
        });
        assert!(is_settled, "the store never became idle");
    }

    pub fn run_until_idle_or_offline(&mut self) {
        let is_over = self.run_until(|fixture| {
            fixture.store().flush_all();
            fixture.offline.is_some() || fixture.store().is_idle()
        });
        assert!(is_over, "the store never became idle or went offline");
    }

    /// Like `run_until_idle`, but also stops when power is lost.
    pub fn run_until_idle_or_power_loss(&mut self) {
        let is_settled = self.run_until(|fixture| {
            fixture.store().flush_all();
            !fixture.disk.has_power() || fixture.store().is_idle()
        });
        assert!(is_settled, "the store never became idle");
    }

    pub fn checkpoint(&mut self) {
        let count = self.store().counters().checkpoints;
        self.store().request_checkpoint();
        assert!(self.run_until(|fixture| fixture.store().counters().checkpoints > count), "no checkpoint was written");
        self.run_until_idle();
    }

    fn take_events(&mut self) {
        for event in self.store().take_events() {
            match event {
                Event::Appended { ack, .. } => {
                    let (id, _) = self.submitted[&ack.request_id.0];
                    self.acks.push((id, ack));
                    self.record_response(ack.request_id.0, Response::Appended(ack));
                }
                Event::Rejected { request_id, error, .. } => self.record_response(request_id.0, Response::Rejected(error)),
                Event::Done { request_id, .. } => self.record_response(request_id.0, Response::Done),
                Event::OpFailed { request_id, error, .. } => self.record_response(request_id.0, Response::Failed(error)),
                Event::Read { request_id, result: Ok(read), .. } if read.required_size > 0 => {
                    self.record_response(request_id.0, Response::BufferTooSmall(read.required_size));
                }
                Event::Read { request_id, result, .. } => {
                    self.record_response(request_id.0, Response::Read(result.map(|read| read.bytes().to_vec())))
                }
                Event::TimestampFound { request_id, result, .. } => self.record_response(request_id.0, Response::Found(result)),
                Event::FileRegion { .. } | Event::Recalled { .. } => unreachable!("the simulator never returns file regions"),
                Event::HighWatermark { .. } | Event::IsrProposed | Event::RepairNoticed | Event::MarkerAppended { .. } => {}
                Event::AbortedFound { request_id, result, .. } => self.record_response(request_id.0, Response::Aborted(result)),
                Event::Offline { cause, .. } => self.offline = Some(cause),
            }
        }
    }

    fn record_response(&mut self, request_id: u64, response: Response) {
        let earlier = self.responses.insert(request_id, response);
        assert!(earlier.is_none(), "request {request_id} received two responses; the first was {earlier:?}");
    }

    // Crashes and restarts.

    /// Cuts the power. Any legal subset of the unsynced writes survives.
    pub fn lose_power(&mut self, seed: u64) {
        self.disk.cut_power();
        self.shard = None;
        self.disk.crash_never();
        self.disk.set_faults(FaultPlan::new());
        self.disk.restart(seed);
    }

    /// Kills the process. The page cache survives.
    pub fn kill(&mut self) {
        self.disk.kill();
        self.shard = None;
        self.disk.set_faults(FaultPlan::new());
    }

    pub fn close(&mut self) {
        self.run_until_idle();
        self.try_close().expect("a clean stop");
        self.take_events();
        self.shard = None;
    }

    pub fn try_close(&mut self) -> Result<(), StoreError> {
        let harness = &self.harness;
        self.shard.as_mut().expect("the shard is running").store.close(|| harness.now())
    }

    pub fn try_open(&mut self) -> Result<(), OpenError> {
        self.shard = None;
        self.offline = None;
        self.shard = Some(self.harness.open()?);
        Ok(())
    }

    pub fn open(&mut self) {
        self.try_open().unwrap_or_else(|error| panic!("recovery failed: {error:?}"));
    }

    pub fn reopen_after_power_loss(&mut self, seed: u64) {
        self.lose_power(seed);
        self.open();
    }

    pub fn reopen_after_kill(&mut self) {
        self.kill();
        self.open();
    }

    pub fn reopen_after_close(&mut self) {
        self.close();
        self.open();
    }

    /// Asserts that every acknowledged batch is present at its acknowledged offset, with the submitted bytes. Not for tests
    /// that truncate the log.
    pub fn assert_no_acked_data_lost(&mut self) {
        let acks = self.acks.clone();
        let mut found: BTreeMap<PartitionId, BTreeMap<u64, Vec<u8>>> = BTreeMap::new();
        for id in acks.iter().map(|(id, _)| *id).collect::<BTreeSet<PartitionId>>() {
            let batches = self.batches(id).into_iter();
            found.insert(id, batches.map(|(header, bytes)| (header.base_offset as u64, bytes)).collect());
        }
        for (id, ack) in acks {
            let submitted = &self.submitted[&ack.request_id.0].1;
            let found = found[&id].get(&ack.base.0).unwrap_or_else(|| panic!("{id:?}: the batch at {} is lost", ack.base));
            assert_eq!(&found[21..], &submitted[21..], "{id:?}: the batch at {} differs from the acknowledged one", ack.base);
        }
    }
}

fn flags_of(origin: AppendOrigin) -> u32 {
    match origin {
        AppendOrigin::Leader => 0,
        AppendOrigin::Coordinator => 1,
        AppendOrigin::StrictMarker => 3,
        AppendOrigin::Import { .. } => crate::storage::FLAG_IMPORT,
        AppendOrigin::Follower { .. } => unreachable!("a follower's batches do not come through a ring"),
        AppendOrigin::Conditional(_) => unreachable!("the simulated store has no conditional writer"),
    }
}
