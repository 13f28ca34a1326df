//! Runs random operations against a store, recording every request and response in the reference model.

use super::audit::{Shutdown, audit, content_of, read_at};
use super::harness::{Harness, Node, RunningShard};
use super::model::{ContentId, PartitionModel, PendingOp};
use super::moves::{Move, Moves};
use super::scale::Scale;
use super::transactions;
use crate::io::AlignedBuffer;
use crate::io::disk::sim::Random;
use crate::protocol::records::batch::{BatchHeader, split_batches};
use crate::protocol::records::build::BatchBuilder;
use crate::ring::ClaimError;
use crate::storage::log::partition::Ack;
use crate::storage::types::{Acks, Durability, Offset, PartitionId, RequestId, TopicId};
use crate::storage::{AppendError, Event, HandoverStep, OpenError, PartitionOp};
use std::collections::{BTreeMap, HashMap};

/// The request id of every step of a move between drives. The workload passes the results on to `drives.rs`.
pub(super) const DRIVE_REQUEST_ID: RequestId = RequestId(u64::MAX - 1);

/// The operations that a run may perform in addition to appends and reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkloadOptions {
    pub has_partition_ops: bool,
    pub has_deletes: bool,
    /// The disk may fill up, so `NoSpace` rejections are expected.
    pub may_be_full: bool,
    pub has_transactions: bool,
    pub scale: Scale,
}

impl Default for WorkloadOptions {
    fn default() -> Self {
        Self { has_partition_ops: true, has_deletes: true, may_be_full: false, has_transactions: false, scale: Scale::Small }
    }
}

/// The pending request that a request id refers to.
enum Request {
    Append { id: PartitionId, content: ContentId },
    Resend { id: PartitionId, content: ContentId },
    PartitionOp { id: PartitionId, op: PendingOp },
    Create,
    Move(Move),
}

/// A batch that an idempotent producer keeps for resending.
struct SentBatch {
    content: ContentId,
    bytes: Vec<u8>,
}

#[derive(Default)]
struct Producer {
    sequence_next: i32,
    sent: Vec<SentBatch>,
    /// How many times the producer rewound to a rejected batch.
    rewinds: u32,
}

/// The sequence numbers that a producer assigned to a batch.
#[derive(Clone, Copy)]
struct SequenceRange {
    sequence: i32,
    count: i32,
    rewinds: u32,
}

pub struct Workload {
    pub random: Random,
    pub models: BTreeMap<PartitionId, PartitionModel>,
    pub options: WorkloadOptions,
    pub acknowledged: u64,
    producers: HashMap<PartitionId, Producer>,
    sequences: HashMap<ContentId, SequenceRange>,
    pub(super) content_next: ContentId,
    next_request_id: u64,
    pending: HashMap<u64, Request>,
    moves: Moves,
    topic_next: u8,
    pub(super) has_other_drives: bool,
    /// The partition that has been released for a move between drives. It gets no requests.
    pub(super) released: Option<PartitionId>,
    pub(super) drive_steps: Vec<HandoverStep>,
}

type Outcome = Result<(), String>;

impl Workload {
    #[must_use]
    pub fn new(seed: u64, options: WorkloadOptions) -> Self {
        Self {
            random: Random::new(seed ^ 0x5eed),
            models: BTreeMap::new(),
            options,
            acknowledged: 0,
            producers: HashMap::new(),
            sequences: HashMap::new(),
            content_next: 1,
            next_request_id: 1,
            pending: HashMap::new(),
            moves: Moves::default(),
            topic_next: 1,
            has_other_drives: false,
            released: None,
            drive_steps: Vec::new(),
        }
    }

    /// Adds partitions to the catalog. They are created in the store when `audit_after_open` finds them missing.
    pub fn add_partitions(&mut self, harness: &mut Harness, count: u32) {
        for _ in 0..count {
            let id = PartitionId { topic: TopicId([self.topic_next; 16]), index: u32::from(self.topic_next) % 3 };
            self.topic_next += 1;
            let durability = if self.topic_next.is_multiple_of(3) { Durability::Buffered } else { Durability::Fsync };
            harness.add_to_catalog(id, crate::storage::log::config::LogConfig { durability, ..self.options.scale.log() });
            self.models.insert(id, PartitionModel { durability, ..PartitionModel::default() });
        }
    }

    /// Number of partitions adopted by another shard.
    #[must_use]
    pub fn moved(&self) -> u64 {
        self.moves.adopted
    }

    /// Audits the existing partitions after an open and creates the missing ones.
    ///
    /// # Errors
    /// A description of the violated guarantee.
    pub fn audit_after_open(&mut self, shutdown: Shutdown, harness: &Harness, node: &mut Node) -> Outcome {
        self.pending.clear();
        self.moves.clear();
        (self.released, self.drive_steps) = (None, Vec::new());
        let ids: Vec<PartitionId> = self.models.keys().copied().collect();
        for id in ids {
            let model = self.models.get_mut(&id).expect("listed");
            let is_removed = !harness.catalog.live.contains_key(&id);
            match node.find(&id) {
                Some(_) if is_removed => return Err(format!("{id:?} was deleted but reappeared")),
                Some((at, handle)) => {
                    let shard = &mut node.shards[at];
                    audit(model, shutdown, harness, shard, handle).map_err(|violation| format!("{id:?}: {violation}"))?;
                    self.resume_producer(id);
                }
                None if is_removed => drop(self.models.remove(&id)),
                None if model.batches.is_empty() => {
                    self.resume_producer(id);
                    self.create(harness, node, id);
                }
                None => return Err(format!("{id:?} with {} acknowledged batches is missing", model.batches.len())),
            }
        }
        Ok(())
    }

    /// Restores the producer's sequence after a restart. A real producer would ask the broker, but this one reads the model.
    fn resume_producer(&mut self, id: PartitionId) {
        let model = &self.models[&id];
        let last = model.batches.values().rev().find_map(|batch| self.sequences.get(&batch.content));
        let producer = self.producers.entry(id).or_default();
        producer.sequence_next = last.map_or(producer.sequence_next, |last| last.sequence + last.count);
        producer.sent.retain(|sent| model.batches.values().any(|batch| batch.content == sent.content));
    }

    fn register_request(&mut self, request: Request) -> u64 {
        let request_id = self.next_request_id;
        self.next_request_id += 1;
        self.pending.insert(request_id, request);
        request_id
    }

    /// Runs `steps` random steps, stopping early on power loss.
    ///
    /// # Errors
    /// A description of the violated guarantee.
    pub fn run(&mut self, harness: &mut Harness, node: &mut Node, steps: u32, mut has_power: impl FnMut() -> bool) -> Outcome {
        for _ in 0..steps {
            if !has_power() {
                return Ok(());
            }
            match self.random.below(100) {
                0..=54 => self.append(node),
                55..=66 => {
                    self.pick_shard(node).store.tick(harness.now());
                }
                67..=74 => {
                    self.pick_shard(node).store.poll_io(harness.now());
                }
                75..=84 => self.pick_shard(node).store.wait(harness.now()),
                85..=91 => self.read(harness, node, &mut has_power)?,
                92 => self.request_move(node),
                93 => self.deliver(node, 1),
                94 => self.pick_shard(node).store.request_checkpoint(),
                95..=97 if self.options.has_partition_ops => self.random_partition_op(harness, node),
                _ => self.resend(node),
            }
            self.take_events(node)?;
            self.create_missing(harness, node);
        }
        Ok(())
    }

    /// Runs until all in-flight work has completed.
    ///
    /// # Errors
    /// A description of the violated guarantee.
    pub fn drain(&mut self, harness: &Harness, node: &mut Node) -> Outcome {
        for _ in 0..20_000 {
            self.deliver(node, usize::MAX);
            for shard in &mut node.shards {
                shard.store.flush_all();
                shard.store.tick(harness.now());
            }
            self.take_events(node)?;
            if node.shards.iter().all(|shard| shard.store.io().in_flight() == 0)
                && self.pending.is_empty()
                && self.moves.is_empty()
            {
                return Ok(());
            }
            node.shards.iter_mut().for_each(|shard| shard.store.wait(harness.now()));
            self.take_events(node)?;
        }
        Err(format!("{} requests never received a response", self.pending.len()))
    }

    fn pick(&mut self, node: &Node) -> Option<(PartitionId, usize, u32)> {
        let at = self.random.below(self.models.len().max(1) as u64) as usize;
        let id = *self.models.keys().nth(at).filter(|id| Some(**id) != self.released)?;
        let (shard_index, handle) = node.find(&id)?;
        Some((id, shard_index, handle))
    }

    fn pick_shard<'a>(&mut self, node: &'a mut Node) -> &'a mut RunningShard {
        let at = self.random.below(node.shards.len() as u64) as usize;
        &mut node.shards[at]
    }

    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.moves.is_empty()
    }

    pub(super) fn has_requests_for(&self, wanted: PartitionId) -> bool {
        self.pending
            .values()
            .any(|request| matches!(request, Request::Append { id, .. } | Request::Resend { id, .. } if *id == wanted))
    }

    /// Gives the released partition to the workload of the drive that it has moved to. A move makes all its batches durable.
    pub(super) fn transfer(&mut self, id: PartitionId, target: &mut Self) {
        let mut model = self.models.remove(&id).expect("the released partition has a model");
        model.batches.values_mut().for_each(|batch| batch.is_durable = true);
        target.models.insert(id, model);
        target.producers.extend(self.producers.remove_entry(&id));
        target.sequences.extend(&self.sequences);
        self.released = None;
    }

    /// Starts moving a random partition to another shard.
    pub fn request_move(&mut self, node: &mut Node) {
        let Some((id, from, handle)) = self.pick(node) else { return };
        let others = node.shards.len() - 1;
        if others == 0 {
            return;
        }
        let to = (from + 1 + self.random.below(others as u64) as usize) % node.shards.len();
        let store = &mut node.shards[from].store;
        let is_free = store.partition(handle).is_some_and(|state| {
            !state.lifecycle().is_paused() && !state.lifecycle().is_move_pending() && !state.lifecycle().is_leaving()
        });
        if is_free && self.models[&id].pending_op.is_none() {
            let request_id = self.register_request(Request::Move(Move::Release { id, to }));
            node.shards[from].store.partition_op(handle, RequestId(request_id), PartitionOp::Release);
        }
    }

    /// Delivers up to `count_max` handover messages between shards.
    pub fn deliver(&mut self, node: &mut Node, count_max: usize) {
        for _ in 0..count_max {
            let Some((step, message)) = self.moves.take_message() else { return };
            let request_id = self.register_request(Request::Move(step));
            if !message.deliver(node, request_id) {
                self.pending.remove(&request_id);
            }
        }
    }

    fn append(&mut self, node: &mut Node) {
        let Some((id, shard_index, handle)) = self.pick(node) else { return };
        let shard = &mut node.shards[shard_index];
        for _ in 0..=self.random.below(4) {
            let (content, bytes) = self.new_batch(id);
            self.submit(shard, id, handle, content, &bytes);
        }
    }

    fn new_batch(&mut self, id: PartitionId) -> (ContentId, Vec<u8>) {
        let content = self.content_next;
        self.content_next += 1;
        let size = self.options.scale.value_size(&mut self.random);
        let mut value = content.to_le_bytes().to_vec();
        value.resize(8 + size as usize, (content % 251) as u8);
        let count = self.random.between(1, 3);
        let mut builder = BatchBuilder::new();
        // Idempotent producers only write to partitions that are never truncated. Producer state after truncation has its
        // own tests.
        if is_idempotent(id) {
            let producer = self.producers.entry(id).or_default();
            builder = builder.producer(i64::from(id.index), 0, producer.sequence_next);
            let (sequence, rewinds) = (producer.sequence_next, producer.rewinds);
            self.sequences.insert(content, SequenceRange { sequence, count: count as i32, rewinds });
            producer.sequence_next += count as i32;
        }
        let mut builder = builder.value(&value);
        for _ in 1..count {
            builder = builder.value(b"x");
        }
        if self.options.has_transactions && !is_idempotent(id) {
            builder = transactions::transactional(&mut self.random, content, &builder).unwrap_or(builder);
        }
        let bytes = builder.finish();
        self.models.get_mut(&id).expect("picked").submitted.insert(content, bytes[21..].to_vec());
        if is_idempotent(id) {
            let sent = &mut self.producers.entry(id).or_default().sent;
            sent.push(SentBatch { content, bytes: bytes.clone() });
            sent.drain(..sent.len().saturating_sub(4));
        }
        (content, bytes)
    }

    fn submit(&mut self, shard: &mut RunningShard, id: PartitionId, handle: u32, content: ContentId, bytes: &[u8]) {
        let request_id = self.register_request(Request::Append { id, content });
        let (origin, flags) = transactions::prepare(&mut shard.store, handle, bytes);
        match shard.ring.claim(bytes.len()) {
            Ok(claim) => {
                claim.write(bytes);
                shard.ring.publish(claim, handle, flags, request_id);
            }
            Err(ClaimError::TooLarge) => {
                let mut buffer = AlignedBuffer::new(bytes.len());
                buffer.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
                // Batches already in the ring must be appended first.
                shard.store.read_all_rings();
                shard.store.append(handle, RequestId(request_id), buffer.io_slice(0, bytes.len()), origin, Acks::All);
            }
            // The ring is full. A real client would wait, so treat the batch as never sent.
            Err(_) => {
                self.pending.remove(&request_id);
                self.roll_back_sequence(id, content);
            }
        }
    }

    fn roll_back_sequence(&mut self, id: PartitionId, content: ContentId) {
        let Some(producer) = self.producers.get_mut(&id) else { return };
        if producer.sent.last().is_some_and(|sent| sent.content == content) {
            producer.sent.pop();
            producer.sequence_next = self.sequences[&content].sequence;
        }
    }

    /// Resends a batch, as a client does after losing a response.
    fn resend(&mut self, node: &mut Node) {
        let Some((id, shard_index, handle)) = self.pick(node) else { return };
        let shard = &mut node.shards[shard_index];
        let Some(producer) = self.producers.get(&id) else { return };
        let Some(sent) = producer.sent.first() else { return };
        let (content, bytes) = (sent.content, sent.bytes.clone());
        let request_id = self.register_request(Request::Resend { id, content });
        match shard.ring.claim(bytes.len()) {
            Ok(claim) => {
                claim.write(&bytes);
                shard.ring.publish(claim, handle, 0, request_id);
            }
            Err(_) => drop(self.pending.remove(&request_id)),
        }
    }

    fn read(&mut self, harness: &Harness, node: &mut Node, has_power: &mut impl FnMut() -> bool) -> Outcome {
        let Some((id, shard_index, handle)) = self.pick(node) else { return Ok(()) };
        let shard = &mut node.shards[shard_index];
        let model = &self.models[&id];
        if model.pending_op.is_some() || model.batches.is_empty() {
            return Ok(());
        }
        let at = self.random.below(model.batches.len() as u64) as usize;
        let wanted = model.batches.values().nth(at).expect("the index is below the batch count").clone();
        if wanted.next <= model.log_start {
            return Ok(());
        }
        let read = read_at(harness, shard, handle, wanted.base.max(model.log_start));
        // The partition may have moved to another shard while the read was pending.
        let is_removed = shard.store.partition(handle).is_none_or(|state| state.lifecycle().is_leaving());
        if !has_power() || shard.store.offline().is_some() || is_removed {
            return Ok(());
        }
        let bytes = read.map_err(|error| format!("{id:?}: {error}"))?;
        let mut expected = wanted.base;
        for bytes in split_batches(&bytes) {
            let bytes = bytes.map_err(|error| format!("{id:?}: read at {}: {error:?}", wanted.base))?;
            let base = BatchHeader::parse(bytes).expect("split").base_offset as u64;
            let known = model.batches.get(&base).map(|batch| batch.content);
            if base != expected || known.is_some_and(|known| Some(known) != content_of(bytes)) {
                return Err(format!(
                    "{id:?}: read at {} returned batch {:?} at {base}, expected {known:?} at {expected}",
                    wanted.base,
                    content_of(bytes)
                ));
            }
            expected = BatchHeader::parse(bytes).expect("split").next_offset() as u64;
        }
        if expected == wanted.base {
            return Err(format!("{id:?}: an acknowledged batch at {} is not readable", wanted.base));
        }
        Ok(())
    }

    fn random_partition_op(&mut self, harness: &mut Harness, node: &mut Node) {
        let Some((id, shard_index, handle)) = self.pick(node) else { return };
        let shard = &mut node.shards[shard_index];
        let Some(state) = shard.store.partition(handle) else { return };
        let (start, durable_end, end) = (state.log_start(), state.local_durable_offset(), state.end());
        let (is_held, is_settling) =
            (state.lifecycle().is_paused() || state.lifecycle().is_leaving(), state.lifecycle().is_move_pending());
        let model = self.models.get_mut(&id).expect("picked");
        if model.pending_op.is_some() || is_idempotent(id) || is_held {
            return;
        }
        let op = match self.random.below(10) {
            0..=3 => PendingOp::Truncate { to: self.random.between(start.0, end.0) },
            // Sometimes advance the log start to the end, which deletes every segment.
            4..=6 => PendingOp::LogStart {
                to: self.random.between(start.0, (durable_end + (durable_end - start) / 2).0).min(durable_end.0),
            },
            7 | 8 => PendingOp::Durability(if self.random.coin() { Durability::Fsync } else { Durability::Buffered }),
            9 if self.options.has_deletes && !is_settling && self.random.below(3) == 0 && self.topic_next < 250 => {
                PendingOp::Delete
            }
            _ => PendingOp::Reset { to: (end + self.random.below(5)).0 },
        };
        model.pending_op = Some(op);
        let partition_op = match op {
            PendingOp::Truncate { to } => PartitionOp::Truncate { to: Offset(to) },
            PendingOp::LogStart { to } => PartitionOp::LogStart { to: Offset(to) },
            PendingOp::Durability(durability) => PartitionOp::Durability(durability),
            PendingOp::Reset { to } => PartitionOp::Reset { to: Offset(to) },
            PendingOp::Delete => {
                // In production, the metadata records the deletion durably before the store is told.
                harness.catalog.live.remove(&id);
                harness.catalog.deleted.insert(id.topic);
                self.add_partitions(harness, 1);
                PartitionOp::Delete
            }
        };
        let request_id = self.register_request(Request::PartitionOp { id, op });
        shard.partition_op(handle, RequestId(request_id), partition_op);
    }

    fn create_missing(&mut self, harness: &Harness, node: &mut Node) {
        let is_missing =
            |id: &&PartitionId| harness.catalog.live.contains_key(id) && node.find(id).is_none() && !self.moves.is_in_transit(id);
        let missing: Vec<PartitionId> =
            self.models.keys().filter(is_missing).copied().filter(|id| Some(*id) != self.released).collect();
        for id in missing {
            if node.shards[node.home_of(&id)].store.offline().is_none() {
                self.create(harness, node, id);
            }
        }
    }

    fn create(&mut self, harness: &Harness, node: &mut Node, id: PartitionId) {
        let request_id = self.register_request(Request::Create);
        let home = node.home_of(&id);
        node.shards[home].create(RequestId(request_id), &[(id, harness.catalog.live[&id])]);
    }

    /// Applies the shards' responses to the model.
    ///
    /// # Errors
    /// A response violates a guarantee.
    pub fn take_events(&mut self, node: &mut Node) -> Outcome {
        for (at, shard) in node.shards.iter_mut().enumerate() {
            self.take_events_of(shard)?;
            for step in shard.store.take_handover_steps() {
                let request_id = match step {
                    HandoverStep::Released { request_id, .. }
                    | HandoverStep::Forgotten { request_id }
                    | HandoverStep::ForgetFailed { request_id } => Some(request_id),
                    HandoverStep::Settled { .. } | HandoverStep::SettleFailed { .. } => None,
                };
                let is_between_drives = match &step {
                    HandoverStep::Settled { id } | HandoverStep::SettleFailed { id } => {
                        self.released == Some(*id) || (self.has_other_drives && !self.models.contains_key(id))
                    }
                    _ => request_id == Some(DRIVE_REQUEST_ID),
                };
                if is_between_drives {
                    if let HandoverStep::Released { handover, .. } = &step {
                        self.released = Some(handover.record.id);
                    }
                    self.drive_steps.push(step);
                    continue;
                }
                let request = request_id.and_then(|request_id| self.pending.remove(&request_id.0));
                let request = request.and_then(|request| if let Request::Move(request) = request { Some(request) } else { None });
                self.moves.handle_step(at, step, request);
            }
        }
        Ok(())
    }

    fn take_events_of(&mut self, shard: &mut RunningShard) -> Outcome {
        for event in shard.store.take_events() {
            match event {
                Event::Appended { ack, .. } => self.on_appended(&ack)?,
                Event::Rejected { request_id, error, .. } => self.on_rejected(shard, request_id.0, &error)?,
                Event::Done { request_id, .. } => {
                    let request = self.pending.remove(&request_id.0);
                    if let Some(Request::Move(request)) = request {
                        self.moves.on_done(request);
                    } else if let Some(Request::PartitionOp { id, op }) = request {
                        self.models.get_mut(&id).expect("the partition of a pending operation has a model").complete(op);
                        if op == PendingOp::Delete {
                            self.models.remove(&id);
                        }
                    }
                }
                Event::OpFailed { request_id, error, .. } => {
                    let request = self.pending.remove(&request_id.0);
                    let Some(Request::PartitionOp { id, op }) = request else { continue };
                    if shard.store.offline().is_none() && error == crate::storage::StoreError::Busy {
                        self.models.get_mut(&id).expect("the partition of a pending operation has a model").pending_op = None;
                        assert_ne!(
                            op,
                            PendingOp::Delete,
                            "a deletion must not fail as busy, because this workload does not retry it"
                        );
                    }
                }
                Event::Read { .. }
                | Event::FileRegion { .. }
                | Event::HighWatermark { .. }
                | Event::IsrProposed
                | Event::RepairNoticed
                | Event::MarkerAppended { .. }
                | Event::AbortedFound { .. }
                | Event::Recalled { .. }
                | Event::TimestampFound { .. }
                | Event::Offline { .. } => {}
            }
        }
        Ok(())
    }

    fn on_appended(&mut self, ack: &Ack) -> Outcome {
        let Some(Request::Append { id, content } | Request::Resend { id, content }) = self.pending.remove(&ack.request_id.0)
        else {
            return Err(format!("ack for an unknown request: {ack:?}"));
        };
        self.acknowledged += 1;
        let model = self.models.get_mut(&id).ok_or("ack for a deleted partition")?;
        if let Some(known) = model.batches.values().find(|batch| batch.content == content) {
            if known.base != ack.base.0 {
                return Err(format!("{id:?}: batch {content} is acknowledged at {} and at {}", known.base, ack.base));
            }
        } else {
            model.observe(ack.leader_epoch, ack.base.0, content)?;
        }
        model.acknowledged(ack, content);
        Ok(())
    }

    fn on_rejected(&mut self, shard: &RunningShard, request_id: u64, error: &AppendError) -> Outcome {
        let request = self.pending.remove(&request_id);
        let is_resend = matches!(request, Some(Request::Resend { .. }));
        let Some(Request::Append { id, content } | Request::Resend { id, content }) = request else {
            return Err(format!("rejection of an unknown request: {error:?}"));
        };
        let is_expected = match error {
            AppendError::Offline | AppendError::Unconfirmed => shard.store.offline().is_some(),
            // The partition was deleted in the meantime.
            AppendError::UnknownPartition => true,
            // The batch was waiting when the partition became a follower to truncate its log.
            AppendError::NotLeader => {
                matches!(self.models[&id].pending_op, Some(PendingOp::Truncate { .. } | PendingOp::Reset { .. }))
            }
            // A marker that was still in the ring has voided the verification.
            AppendError::NoTransaction => self.options.has_transactions,
            AppendError::NoSpace => self.options.may_be_full,
            // Expected after an earlier batch was rejected, for example for lack of space.
            AppendError::PrematureSequence { .. } | AppendError::OutOfOrderSequence { .. } => {
                self.options.may_be_full || self.is_stale_after_rewind(id, content)
            }
            _ => false,
        };
        if !is_expected {
            return Err(format!("{id:?}: batch {content} was unexpectedly rejected: {error:?}"));
        }
        if *error == AppendError::UnknownPartition && !is_resend {
            self.rewind_producer(id, content);
        }
        Ok(())
    }

    /// The partition has left this shard. Rewinds the producer to this batch's sequence, to continue on the partition's new
    /// shard.
    fn rewind_producer(&mut self, id: PartitionId, content: ContentId) {
        let (Some(producer), Some(range)) = (self.producers.get_mut(&id), self.sequences.get(&content)) else { return };
        if range.rewinds == producer.rewinds {
            producer.rewinds += 1;
            producer.sequence_next = range.sequence;
            let sequences = &self.sequences;
            producer.sent.retain(|sent| sequences[&sent.content].sequence < range.sequence);
        }
    }

    /// Whether the batch was in flight when its producer rewound to an earlier one, or the producer will rewind once the
    /// partition's previous shard responds to that earlier batch.
    fn is_stale_after_rewind(&self, id: PartitionId, content: ContentId) -> bool {
        let Some(own) = self.sequences.get(&content) else { return false };
        let is_earlier = |request: &Request| match request {
            Request::Append { id: other, content } => *other == id && self.sequences[content].sequence < own.sequence,
            _ => false,
        };
        self.producers.get(&id).is_some_and(|producer| own.rewinds < producer.rewinds) || self.pending.values().any(is_earlier)
    }
}

fn is_idempotent(id: PartitionId) -> bool {
    id.topic.0[0].is_multiple_of(2)
}

/// Opens the node, retrying if power is lost during recovery.
///
/// # Errors
/// The error that recovery failed with.
pub fn open_until_up(harness: &mut Harness, mut restart: impl FnMut() -> bool) -> Result<Node, OpenError> {
    loop {
        let opened = harness.open_node();
        if !restart() {
            return opened;
        }
    }
}
