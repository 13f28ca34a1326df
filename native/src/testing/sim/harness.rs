//! Test harness that starts, crashes and recovers shards repeatedly on one simulated or real disk.

use super::roles::LeaderEpochs;
use crate::io::Io;
use crate::io::disk::sim::{SimDisk, SimIo, WALL_START_MS};
use crate::ring::{OwnedRing, RingWriter};
use crate::storage::journal::writer::JournalConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::types::PartitionId;
use crate::storage::{
    BacklogConfig, Catalog, Event, Now, OpenError, OpenOptions, RecoveryReport, Store, StoreConfig, StoreError, recover, shard_of,
};
use std::collections::HashMap;
use std::path::PathBuf;

/// Creates an `Io` for the harness's disk.
pub type IoFactory = Box<dyn Fn() -> Box<dyn Io>>;

pub struct RunningShard {
    pub store: Store,
    pub ring: RingWriter,
    pub report: RecoveryReport,
    pub incarnation: u64,
    pub(super) leader_epochs: LeaderEpochs,
    /// The first shard holds the data directory lock on behalf of all shards.
    _lock: Option<Box<dyn Io>>,
}

/// The shards of one process. The simulation drives them in turn on a single thread.
pub struct Node {
    pub shards: Vec<RunningShard>,
}

impl Node {
    /// Returns the index of the shard that hosts the partition, and the partition's handle there.
    #[must_use]
    pub fn find(&self, id: &PartitionId) -> Option<(usize, u32)> {
        self.shards.iter().enumerate().find_map(|(at, shard)| Some((at, shard.store.handle(id)?)))
    }

    /// The shard on which the partition is created.
    #[must_use]
    pub fn home_of(&self, id: &PartitionId) -> usize {
        shard_of(id, self.shards.len() as u32) as usize
    }

    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.shards.iter().all(|shard| shard.store.is_idle())
    }

    /// # Errors
    /// Same as `Store::close`.
    pub fn close(&mut self, clock: impl Fn() -> Now) -> Result<(), StoreError> {
        self.shards.iter_mut().try_for_each(|shard| shard.store.close(&clock))
    }
}

pub struct Harness {
    pub io_factory: IoFactory,
    pub data: PathBuf,
    pub config: StoreConfig,
    pub ring_capacity: usize,
    /// Comes on top of `ring_capacity`.
    pub ring_cache_size: usize,
    pub catalog: Catalog,
    /// As a single node does, confirm the settings of each recovered partition and lead it. If false, the test assigns all roles.
    pub leads_partitions: bool,
    pub leader_epochs: LeaderEpochs,
    pub run_count: u64,
    pub set_aside_corrupt: bool,
    pub has_other_nodes: bool,
    pub shards: u32,
    pub batch_size_max: u64,
    pub clock: Box<dyn Fn() -> Now>,
}

const BATCH_SIZE_MAX: u64 = 256 << 10;

/// Small sizes, so that a short run exercises journal wraparound, segment rolls, checkpoints and full rings.
#[must_use]
pub fn small_config() -> StoreConfig {
    StoreConfig {
        journal: JournalConfig {
            size_max: 512 << 10,
            step: 128 << 10,
            depth: 3,
            write_size_max: 64 << 10,
            gather_size_min: 8 << 10,
            ..JournalConfig::default()
        },
        open_files_max: 4,
        write_size: 8 << 10,
        backlog: BacklogConfig::NO_DIRECT_APPENDS,
        write_age_max_ms: 5,
        writes_max: 4,
        unwritten_size_max: 64 << 10,
        syncs_max: 3,
        checkpoint_age_max_ms: 200,
        producer_spill_min: 1,
        ..StoreConfig::default()
    }
}

#[must_use]
pub fn small_log() -> LogConfig {
    LogConfig { segment_size_max: 24 << 10, index_interval: 512, batch_size_max: 256 << 10, ..LogConfig::default() }
}

impl Harness {
    #[must_use]
    pub fn on_sim_disk(disk: &SimDisk, config: StoreConfig) -> Self {
        let (io_disk, clock_disk) = (disk.clone(), disk.clone());
        let data = PathBuf::from("/data");
        if disk.file(&data.join("lock")).is_none() {
            disk.put_dir(&data);
        }
        Self {
            io_factory: Box::new(move || Box::new(SimIo::new(&io_disk))),
            data,
            config,
            ring_capacity: 128 << 10,
            ring_cache_size: 0,
            catalog: Catalog::default(),
            leads_partitions: true,
            leader_epochs: LeaderEpochs::default(),
            run_count: 0,
            set_aside_corrupt: false,
            has_other_nodes: false,
            shards: 1,
            batch_size_max: BATCH_SIZE_MAX,
            clock: Box::new(move || {
                let ms = clock_disk.now_ns() / 1_000_000;
                Now { monotonic_ms: ms, wall_ms: WALL_START_MS + ms as i64 }
            }),
        }
    }

    /// Creates a harness on real files in a dedicated directory.
    #[must_use]
    pub fn on_real_files(io_factory: IoFactory, data: PathBuf, config: StoreConfig) -> Self {
        let start = std::time::Instant::now();
        Self {
            io_factory,
            data,
            config,
            ring_capacity: 128 << 10,
            ring_cache_size: 0,
            catalog: Catalog::default(),
            leads_partitions: true,
            leader_epochs: LeaderEpochs::default(),
            run_count: 0,
            set_aside_corrupt: false,
            has_other_nodes: false,
            shards: 1,
            batch_size_max: BATCH_SIZE_MAX,
            clock: Box::new(move || {
                let ms = start.elapsed().as_millis() as u64;
                Now { monotonic_ms: ms, wall_ms: WALL_START_MS + ms as i64 }
            }),
        }
    }

    #[must_use]
    pub fn now(&self) -> Now {
        (self.clock)()
    }

    pub fn add_to_catalog(&mut self, id: PartitionId, config: LogConfig) {
        self.catalog.live.insert(id, config);
    }

    /// Recovers and starts a single shard.
    ///
    /// # Errors
    /// Same as `recover`.
    pub fn open(&mut self) -> Result<RunningShard, OpenError> {
        assert_eq!(self.shards, 1, "use open_node for several shards");
        Ok(self.open_node()?.shards.remove(0))
    }

    /// Recovers and starts every shard.
    ///
    /// # Errors
    /// Same as `recover`.
    pub fn open_node(&mut self) -> Result<Node, OpenError> {
        self.run_count += 1;
        let mut nonce = [0; 16];
        nonce[..8].copy_from_slice(&self.run_count.to_le_bytes());
        nonce[8..].copy_from_slice(&self.now().monotonic_ms.to_le_bytes());
        let options = OpenOptions {
            data: self.data.clone(),
            shards: self.shards,
            journal: self.config.journal,
            batch_size_max: self.batch_size_max,
            quarantine_corrupt: self.set_aside_corrupt,
            has_other_nodes: self.has_other_nodes,
            nonce,
            wall_ms: self.now().wall_ms,
        };
        let mut lock = (self.io_factory)();
        let recovered = recover(lock.as_mut(), &options, &self.catalog)?;
        let mut lock = Some(lock);
        let config = StoreConfig { checks_invariants: true, awaits_computations: true, ..self.config };
        let mut shards = Vec::new();
        for shard in recovered.shards {
            let mut store = Store::open((self.io_factory)(), config, shard, self.now())
                .map_err(|error| OpenError::Io { what: "open the store".into(), error })?;
            let (ring, reader) =
                OwnedRing::with_cache(self.ring_capacity, self.ring_cache_size, 4).expect("a valid ring capacity").split();
            store.attach_ring(reader);
            let (report, incarnation) = (recovered.report.clone(), recovered.incarnation.number);
            let leader_epochs = self.leader_epochs.clone();
            shards.push(RunningShard { store, ring, report, incarnation, leader_epochs, _lock: lock.take() });
        }
        if self.leads_partitions {
            shards.iter_mut().for_each(|shard| self.lead_recovered(shard));
        }
        Ok(Node { shards })
    }

    fn lead_recovered(&self, shard: &mut RunningShard) {
        for handle in shard.store.handles().collect::<Vec<u32>>() {
            let id = shard.store.partition(handle).expect("the handle was just listed").id();
            if let Some(config) = self.catalog.live.get(&id) {
                shard.store.configure(handle, *config).expect("the partition exists");
            }
            shard.lead(handle);
        }
    }
}

/// Drives a shard until the condition holds, collecting its events. Returns false if progress stops first.
pub fn drive(
    shard: &mut RunningShard,
    clock: impl Fn() -> Now,
    events: &mut Vec<Event>,
    mut is_done: impl FnMut(&RunningShard, &[Event]) -> bool,
) -> bool {
    const TICKS_MAX: usize = 100_000;
    for _ in 0..TICKS_MAX {
        shard.store.tick(clock());
        events.append(&mut shard.store.take_events());
        if is_done(shard, events) {
            return true;
        }
        if shard.store.io().in_flight() == 0 {
            return is_done(shard, events);
        }
        shard.store.wait(clock());
        events.append(&mut shard.store.take_events());
        if is_done(shard, events) {
            return true;
        }
    }
    false
}

/// Maps each partition id of the shard to its handle.
#[must_use]
pub fn handles(shard: &RunningShard) -> HashMap<PartitionId, u32> {
    shard.store.handles().filter_map(|handle| Some((shard.store.partition(handle)?.id(), handle))).collect()
}
