//! Runs random appends on real files and records their I/O trace, from which power losses are later simulated.

use super::ack_line::{ACK_NOTE, AckLine, BUFFERED_TOPIC_NOTE};
use super::omit_sync::{OmitSyncIo, OmittedSync};
use super::opening::open_topics;
use crate::io::disk::sim::Random;
use crate::io::disk::trace::{Trace, TraceIo};
use crate::io::{AlignedBuffer, Io, IoChoice, open_io};
use crate::protocol::records::build::BatchBuilder;
use crate::ring::ClaimError;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::{Ack, AppendOrigin};
use crate::storage::topics::TopicRecord;
use crate::storage::types::{Acks, Durability, Offset, PartitionId, RequestId, TopicId};
use crate::storage::{Event, StoreConfig};
use crate::testing::catalog::CatalogWriter;
use crate::testing::sim::harness::{Harness, RunningShard};
use crate::testing::sim::scale::Scale;
use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

const TOPICS: [(&str, u32, Durability); 2] = [("safe", 3, Durability::Fsync), ("quick", 2, Durability::Buffered)];
/// Number of ticks after which outstanding appends are considered stuck.
const DRAIN_TICKS_MAX: u32 = 100_000;

/// Appends random batches over a few runs of a shard, and records each ack in the trace when the store emits it. The data
/// directory must exist and be empty.
///
/// # Errors
/// The store rejected a request, or the trace could not be written.
pub fn run(seed: u64, data: &Path, trace: &Path, omitted_sync: Option<OmittedSync>) -> Result<(), String> {
    let trace = Trace::create(trace).map_err(|error| format!("cannot create the trace: {error}"))?;
    let mut random = Random::new(seed);
    let choice = if random.below(4) == 0 { IoChoice::Fallback } else { IoChoice::Auto };
    let io_trace = trace.clone();
    let make_io = move || -> Box<dyn Io> {
        let opened = open_io(choice).unwrap_or_else(|why| panic!("no I/O backend is available on this machine: {why}"));
        Box::new(OmitSyncIo::new(TraceIo::new(opened.io, &io_trace), omitted_sync))
    };
    let scale = scale_of(seed);
    let mut harness = Harness::on_real_files(Box::new(make_io), data.to_owned(), config(scale, &mut random));
    harness.ring_capacity = scale.ring_capacity();
    harness.run_count = seed << 8;
    for (name, _, _) in TOPICS.iter().filter(|(_, _, durability)| *durability == Durability::Buffered) {
        trace.note(BUFFERED_TOPIC_NOTE, name.as_bytes());
    }
    let names = create_topics(&mut harness, scale)?;
    let run_count = random.between(1, 3);
    for number in 1..=run_count {
        let mut run = ShardSession::start(&mut harness, scale, &names, &trace, &mut random, number)?;
        run.append_all()?;
        run.finish(number == run_count)?;
    }
    trace.flush().map_err(|error| format!("cannot write the trace: {error}"))
}

/// The size preset for a seed. One seed in three gets `Scale::Large`, whose segment writes are large enough for direct I/O.
#[must_use]
pub fn scale_of(seed: u64) -> Scale {
    if seed.is_multiple_of(3) { Scale::Large } else { Scale::Small }
}

fn config(scale: Scale, random: &mut Random) -> StoreConfig {
    let mut config = scale.config();
    // A larger journal is checkpointed less often, so more is replayed and less has reached the segments.
    config.journal.size_max <<= random.below(3);
    config.checkpoint_age_max_ms = random.between(20, 500);
    config
}

fn create_topics(harness: &mut Harness, scale: Scale) -> Result<HashMap<PartitionId, &'static str>, String> {
    let mut io = (harness.io_factory)();
    let topics = open_topics(io.as_mut(), &harness.data).map_err(|error| format!("topic catalog: {error:?}"))?;
    let mut writer = CatalogWriter::new(topics);
    let mut names = HashMap::new();
    for (number, (name, partitions_count, durability)) in (1..).zip(TOPICS) {
        let id = TopicId([number; 16]);
        let config = LogConfig { durability, ..scale.log() };
        let created = TopicRecord::Created { id, name: name.into(), partitions_count, config };
        writer.commit(io.as_mut(), &[created]).map_err(|error| format!("topic {name}: {error:?}"))?;
        for partition in (0..partitions_count).map(|index| PartitionId { topic: id, index }) {
            names.insert(partition, name);
            harness.catalog.live.insert(partition, config);
        }
    }
    Ok(names)
}

/// One run of the shard, from open to close or kill.
struct ShardSession<'a> {
    harness: &'a Harness,
    scale: Scale,
    names: &'a HashMap<PartitionId, &'static str>,
    trace: &'a Trace,
    random: &'a mut Random,
    shard: RunningShard,
    number: u64,
    handles: Vec<u32>,
    /// Number of appends awaiting a response.
    waiting: usize,
    next_request_id: u64,
    /// Next sequence of the idempotent producer that writes to the first partition.
    sequence_next: i32,
}

impl<'a> ShardSession<'a> {
    fn start(
        harness: &'a mut Harness,
        scale: Scale,
        names: &'a HashMap<PartitionId, &'static str>,
        trace: &'a Trace,
        random: &'a mut Random,
        number: u64,
    ) -> Result<Self, String> {
        let mut shard = harness.open().map_err(|error| format!("run {number}: {error:?}"))?;
        let mut ids: Vec<PartitionId> = names.keys().copied().collect();
        ids.sort_unstable();
        let missing: Vec<_> = ids.iter().filter(|id| shard.store.handle(id).is_none()).collect();
        let missing: Vec<_> = missing.into_iter().map(|id| (*id, harness.catalog.live[id])).collect();
        if !missing.is_empty() {
            shard.create(RequestId(0), &missing);
        }
        let handles = ids.iter().filter_map(|id| shard.store.handle(id)).collect();
        Ok(Self {
            harness,
            scale,
            names,
            trace,
            random,
            shard,
            number,
            handles,
            waiting: 0,
            next_request_id: 1,
            sequence_next: 0,
        })
    }

    fn append_all(&mut self) -> Result<(), String> {
        for _ in 0..self.random.between(100, 400) {
            match self.random.below(20) {
                0..=11 => self.append_some(),
                12..=15 => drop(self.shard.store.tick(self.harness.now())),
                16 | 17 => self.shard.store.wait(self.harness.now()),
                18 => self.shard.store.request_checkpoint(),
                // Stay idle, so that the journal writes its commit marker and age limits expire.
                _ => std::thread::sleep(Duration::from_millis(self.random.below(12))),
            }
            self.take_events()?;
        }
        Ok(())
    }

    fn append_some(&mut self) {
        for _ in 0..=self.random.below(4) {
            let at = self.random.below(self.handles.len() as u64) as usize;
            self.append(at);
        }
    }

    fn append(&mut self, at: usize) {
        let (bytes, count) = self.batch(at == 0);
        let (handle, request_id) = (self.handles[at], self.next_request_id);
        match self.shard.ring.claim(bytes.len()) {
            Ok(claim) => {
                claim.write(&bytes);
                self.shard.ring.publish(claim, handle, 0, request_id);
            }
            Err(ClaimError::TooLarge) => {
                let mut buffer = AlignedBuffer::new(bytes.len());
                buffer.bytes_mut()[..bytes.len()].copy_from_slice(&bytes);
                // Batches already in the ring must be appended first.
                self.shard.store.read_all_rings();
                self.shard.store.append(
                    handle,
                    RequestId(request_id),
                    buffer.io_slice(0, bytes.len()),
                    AppendOrigin::Leader,
                    Acks::All,
                );
            }
            // The ring is full, so treat the batch as never sent.
            Err(_) => return self.shard.store.wait(self.harness.now()),
        }
        self.next_request_id += 1;
        self.waiting += 1;
        self.sequence_next += if at == 0 { count } else { 0 };
    }

    fn batch(&mut self, is_idempotent: bool) -> (Vec<u8>, i32) {
        let size = self.scale.value_size(self.random);
        let value: Vec<u8> = (0..size).map(|_| self.random.number() as u8).collect();
        let count = self.random.between(1, 3) as i32;
        let mut builder = BatchBuilder::new();
        if is_idempotent {
            builder = builder.producer(self.number as i64, 0, self.sequence_next);
        }
        for _ in 1..count {
            builder = builder.value(b"");
        }
        (builder.value(&value).finish(), count)
    }

    fn take_events(&mut self) -> Result<(), String> {
        for event in self.shard.store.take_events() {
            match event {
                Event::Appended { partition, ack } => self.record_ack(partition, &ack),
                Event::Done { .. } | Event::HighWatermark { .. } => {}
                other => return Err(format!("run {}: unexpected event {other:?}", self.number)),
            }
        }
        Ok(())
    }

    fn record_ack(&mut self, partition: u32, ack: &Ack) {
        let id = self.shard.store.partition(partition).expect("the acknowledged partition exists").id();
        let topic = self.names[&id].to_owned();
        let line = AckLine { topic, partition: id.index, base: ack.base.0, last: ack.next - Offset(1), crc: ack.crc };
        self.trace.note(ACK_NOTE, format!("{line}\n").as_bytes());
        self.waiting -= 1;
    }

    /// Ends the run, either with a clean close or by dropping the store as a kill would.
    fn finish(mut self, is_last: bool) -> Result<(), String> {
        if !is_last && self.random.coin() {
            return Ok(());
        }
        self.drain()?;
        let harness = self.harness;
        self.shard.store.close(|| harness.now()).map_err(|error| format!("close: {error:?}"))
    }

    fn drain(&mut self) -> Result<(), String> {
        for _ in 0..DRAIN_TICKS_MAX {
            if self.waiting == 0 {
                return Ok(());
            }
            self.shard.store.flush_all();
            self.shard.store.tick(self.harness.now());
            self.take_events()?;
            self.shard.store.wait(self.harness.now());
            self.take_events()?;
        }
        Err(format!("{} appends never received a response", self.waiting))
    }
}
