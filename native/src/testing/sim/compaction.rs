//! The crash scenario for a compacted partition: keyed and transactional appends, passes of the shipped cleaner, checkpoints,
//! truncations and log start changes in random order, over several runs of the store.

use super::audit::read_at;
use super::harness::{Harness, RunningShard, drive, small_config, small_log};
use super::key_reads::KeyReads;
use super::transactions::prepare;
use super::workload::open_until_up;
use crate::io::disk::sim::{Random, SimDisk};
use crate::protocol::records::batch::Attributes;
use crate::protocol::records::build::BatchBuilder;
use crate::protocol::records::marker::Marker;
use crate::storage::cleaning::{CleaningPlan, CleaningResult, CompactionConfig};
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::{DataPaths, SegmentName};
use crate::storage::log::transactions::aborted::SpillLimits;
use crate::storage::types::{BatchOffsets, Durability, Offset, PartitionId, RequestId, TopicId};
use crate::storage::{Event, PartitionOp, StoreConfig};
use crate::testing::cleaner::{StoredBatch, decode};
use crate::testing::compacted::{EAGER, History, run_cleaner, stored_batches, with_keyed_records};

const ID: PartitionId = PartitionId { topic: TopicId([1; 16]), index: 0 };
const REQUEST: RequestId = RequestId(1);

type Outcome = Result<(), String>;

pub struct Scenario {
    pub disk: SimDisk,
    harness: Harness,
    random: Random,
    config: CompactionConfig,
    history: History,
    /// The log must not end below this offset after a power cut.
    safe_end: Offset,
    /// The log end when the last pass that was swapped in was planned.
    relied_on: Offset,
    /// A pass whose files are written, and which has not been swapped in yet.
    pass: Option<(CleaningPlan, Option<CleaningResult>, Offset)>,
    /// If set, the log has a key index, which is compared with it.
    pub key_reads: Option<KeyReads>,
    pub swaps_count: u64,
    /// Swaps that removed a tombstone or marker.
    pub purges_count: u64,
    /// The I/O boundaries until the end of the last run.
    pub boundaries_count: u64,
}

/// Runs one seed, and returns the scenario for its counts.
///
/// # Errors
/// A description of the violated guarantee.
pub fn run_seed(seed: u64) -> Result<Scenario, String> {
    run_with_crashes(Scenario::new(seed))
}

/// # Errors
/// A description of the violated guarantee.
pub fn run_with_crashes(mut scenario: Scenario) -> Result<Scenario, String> {
    for _ in 0..scenario.random.between(2, 5) {
        scenario.disk.crash_after(scenario.random.between(100, 4000));
        scenario.run(120)?;
    }
    scenario.run(0)?;
    Ok(scenario)
}

impl Scenario {
    /// Odd seeds use a `buffered` partition.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let (disk, mut random) = (SimDisk::seeded(seed), Random::new(seed));
        let aborted_spill = SpillLimits { count_min: 2, pages_max: 3 };
        let mut harness = Harness::on_sim_disk(&disk, StoreConfig { aborted_spill, ..small_config() });
        let durability = [Durability::Fsync, Durability::Buffered][seed as usize % 2];
        harness.add_to_catalog(ID, LogConfig { segment_size_max: 1500, index_interval: 200, durability, ..small_log() });
        let config = CompactionConfig { file_delete_delay_ms: random.below(2) * 50, ..EAGER };
        let (history, safe_end, relied_on, pass, swaps_count, purges_count, boundaries_count) = Default::default();
        Self {
            disk,
            harness,
            random,
            config,
            history,
            safe_end,
            relied_on,
            pass,
            key_reads: None,
            swaps_count,
            purges_count,
            boundaries_count,
        }
    }

    /// Recovers, audits, takes up to `steps` random steps, and crashes unless the power has already failed.
    ///
    /// # Errors
    /// A description of the violated guarantee.
    pub fn run(&mut self, steps: u32) -> Outcome {
        let (disk, random) = (&self.disk, &mut self.random);
        let opened = open_until_up(&mut self.harness, || {
            let is_off = !disk.has_power();
            if is_off {
                disk.restart(random.number());
            }
            is_off
        });
        let mut shard = opened.map_err(|error| format!("recovery failed: {error:?}"))?.shards.remove(0);
        self.pass = None;
        self.key_reads.iter_mut().for_each(KeyReads::restart);
        let mut result = self.audit(&mut shard);
        for _ in 0..steps {
            if result.is_ok() && self.disk.has_power() {
                result = self.step(&mut shard);
            }
        }
        // Without power every request fails.
        let result = if self.disk.has_power() { result } else { Ok(()) };
        self.boundaries_count = self.disk.boundaries();
        let is_killed = self.disk.has_power() && self.random.coin();
        if is_killed {
            self.disk.kill();
        } else {
            self.disk.cut_power();
        }
        drop(shard);
        self.disk.crash_never();
        if !is_killed {
            self.disk.restart(self.random.number());
        }
        result
    }

    fn audit(&mut self, shard: &mut RunningShard) -> Outcome {
        if shard.store.handle(&ID).is_none() {
            shard.create(REQUEST, &[(ID, self.harness.catalog.live[&ID])]);
            self.await_op(shard)?;
        }
        shard.store.configure_compaction(0, Some(self.config)).map_err(|error| format!("{error:?}"))?;
        let log = log_of(shard)?;
        if log.end() < self.safe_end {
            return Err(format!("the log ends at {}, but {} was acknowledged", log.end(), self.safe_end));
        }
        self.safe_end = log.end();
        self.history.truncate_to(log.end());
        let directory = DataPaths::new(&self.harness.data).partition(&ID);
        let entries = (self.harness.io_factory)().list(&directory).map_err(|error| error.to_string())?;
        let names = entries.iter().filter_map(|entry| SegmentName::of_log(&entry.name).or(SegmentName::of_index(&entry.name)));
        if let Some(name) = names.into_iter().find(|name| !log.has_file(*name)) {
            return Err(format!("recovery left {name:?}"));
        }
        self.check(shard)
    }

    /// Reads the whole log as a consumer, and compares it with the files and with the model.
    fn check(&mut self, shard: &mut RunningShard) -> Outcome {
        self.settle(shard)?;
        let (mut offset, end) = (log_of(shard)?.log_start(), log_of(shard)?.end());
        let mut read: Vec<StoredBatch> = Vec::new();
        while offset < end {
            read.extend(decode(&read_at(&self.harness, shard, 0, offset.0)?).ok_or("a read returned invalid batches")?);
            let next = read.last().map(|last| last.header.next()).filter(|next| *next > offset);
            offset = next.ok_or(format!("a read at {offset} returned nothing, although the log ends at {end}"))?;
        }
        if read != stored_batches(&self.disk, &self.harness, log_of(shard)?)? {
            return Err("reads return other batches than the files hold".into());
        }
        self.key_reads.iter_mut().try_for_each(|reads| reads.check(&self.harness, &shard.store, &read))?;
        self.history.check(&self.harness, log_of(shard)?, &read)
    }

    fn step(&mut self, shard: &mut RunningShard) -> Outcome {
        if self.key_reads.as_mut().is_some_and(|reads| reads.step(&self.disk, &self.harness, &shard.store)) {
            self.check(shard)?;
        }
        match self.random.below(100) {
            0..=54 => self.append(shard)?,
            55..=79 if self.key_reads.as_ref().is_some_and(|reads| !reads.is_compacted) => {}
            55..=79 => self.clean(shard),
            80..=87 => self.disk.advance(self.random.below(30_000_000)),
            88..=93 => self.settle(shard)?,
            94 | 95 => self.check(shard)?,
            96..=98 => self.truncate(shard)?,
            _ => {
                let log = log_of(shard)?;
                let to = Offset(
                    self.random.between(log.log_start().0, (log.log_start() + (log.last_stable() - log.log_start()) / 2).0),
                );
                shard.store.partition_op(0, REQUEST, PartitionOp::LogStart { to });
                self.await_op(shard)?;
            }
        }
        shard.store.tick(self.harness.now());
        shard.store.wait(self.harness.now());
        self.take_events(&shard.store.take_events())
    }

    fn append(&mut self, shard: &mut RunningShard) -> Outcome {
        let (kind, producer_id) = (self.random.below(10), self.random.between(100, 101) as i64);
        let builder = match kind {
            0..=3 => BatchBuilder::new().producer(producer_id, 0, 0).attributes(Attributes::TRANSACTIONAL),
            _ => BatchBuilder::new(),
        };
        let batch = match kind {
            0 | 1 => Marker { is_commit: kind == 0, coordinator_epoch: 0 }.encode(producer_id, 0, 0),
            _ => match &mut self.key_reads {
                Some(reads) => reads.batch(builder),
                None => with_keyed_records(builder, self.random.number(), self.random.between(1, 3) as i32, 80).finish(),
            },
        };
        let (_, flags) = prepare(&mut shard.store, 0, &batch);
        let Ok(claim) = shard.ring.claim(batch.len()) else { return self.settle(shard) };
        claim.write(&batch);
        shard.ring.publish(claim, 0, flags, REQUEST.0);
        // The journal write stays in flight. A marker that ends no transaction may be acknowledged without being appended.
        let (base, leader_epoch) = (log_of(shard)?.end(), log_of(shard)?.leader_epoch());
        let mut stamped = batch;
        stamped[..8].copy_from_slice(&base.0.to_be_bytes());
        stamped[12..16].copy_from_slice(&leader_epoch.to_be_bytes());
        self.history.truncate_to(base);
        self.history.observe(&decode(&stamped).expect("a valid batch"))?;
        self.drive(shard, |shard, _| log_of(shard).is_ok_and(|log| log.waiting().is_empty()))
    }

    /// Takes the next step of a pass.
    fn clean(&mut self, shard: &mut RunningShard) {
        match self.pass.take() {
            None => {
                let is_due = shard.store.dirty_logs().iter().any(|log| log.is_due);
                let Some(plan) = is_due.then(|| shard.store.plan_cleaning(0)).flatten() else { return };
                let result = run_cleaner(&self.harness, &plan, [200, 1 << 12][self.random.below(2) as usize]);
                assert!(result.is_some() || !self.disk.has_power() || plan.log_start > Offset(0), "the cleaner failed");
                self.pass = Some((plan, result, shard.store.partition(0).expect("it was just planned").end()));
            }
            Some((plan, Some(result), end)) if self.random.below(8) > 0 => {
                let is_swapped = shard.store.swap_cleaned(0, &plan, &result);
                self.relied_on = if is_swapped { self.relied_on.max(end) } else { self.relied_on };
                self.swaps_count += u64::from(is_swapped);
                self.purges_count += u64::from(is_swapped && result.removed_below > Offset(0));
            }
            Some((plan, ..)) => shard.store.discard_cleaning(0, &plan),
        }
    }

    /// Truncates records that no swap has relied on, although a pass that is under way may have.
    fn truncate(&mut self, shard: &mut RunningShard) -> Outcome {
        let log = log_of(shard)?;
        let to = Offset(self.random.between(log.end().0.saturating_sub(30), log.end().0));
        // A batch has at most three records.
        if to < self.relied_on.max(log.log_start()) + 3 {
            return Ok(());
        }
        self.settle(shard)?;
        self.safe_end = self.safe_end.min(Offset(to.0 - 3));
        shard.partition_op(0, REQUEST, PartitionOp::Truncate { to });
        self.await_op(shard)?;
        self.history.truncate_to(log_of(shard)?.end());
        Ok(())
    }

    fn settle(&mut self, shard: &mut RunningShard) -> Outcome {
        // A flush skips the batches that wait behind a write in flight.
        for _ in 0..2 {
            shard.store.flush_all();
            self.drive(shard, |shard, _| shard.store.io().in_flight() == 0)?;
        }
        self.drive(shard, |shard, _| shard.store.is_idle())
    }

    fn await_op(&mut self, shard: &mut RunningShard) -> Outcome {
        self.drive(shard, |_, events| events.iter().any(|event| matches!(event, Event::Done { .. })))
    }

    fn drive(&mut self, shard: &mut RunningShard, is_done: impl FnMut(&RunningShard, &[Event]) -> bool) -> Outcome {
        let mut events = Vec::new();
        let is_done = drive(shard, || self.harness.now(), &mut events, is_done);
        self.take_events(&events)?;
        is_done.then_some(()).ok_or("the store made no progress".into())
    }

    fn take_events(&mut self, events: &[Event]) -> Outcome {
        for event in events {
            match event {
                Event::Appended { ack, .. } if ack.durability == Durability::Fsync => self.safe_end = self.safe_end.max(ack.next),
                Event::Rejected { .. } | Event::OpFailed { .. } | Event::Offline { .. } => return Err(format!("{event:?}")),
                _ => {}
            }
        }
        Ok(())
    }
}

fn log_of(shard: &RunningShard) -> Result<&Partition, String> {
    shard.store.partition(0).ok_or("the partition is missing".into())
}
