//! A store on real files, fed by one ring, set up as in a shard.

use millrace_native::io::{open_io, Io, IoChoice, PageCache};
use millrace_native::ring::{OwnedRing, RingWriter};
use millrace_native::storage::journal::writer::JournalConfig;
use millrace_native::storage::log::config::LogConfig;
use millrace_native::storage::types::{Durability, PartitionId, RequestId, TopicId};
use millrace_native::storage::{recover, Catalog, Event, Now, OpenOptions, RecoveryReport, Store, StoreConfig};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub struct Node {
    pub store: Store,
    pub ring: RingWriter,
    pub report: RecoveryReport,
    clock: Clock,
    /// Holds the data directory's lock.
    _lock: Box<dyn Io>,
}

#[derive(Clone, Copy)]
pub struct Clock {
    start: Instant,
    wall_ms: i64,
}

impl Clock {
    #[must_use]
    pub fn start() -> Self {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        Self { start: Instant::now(), wall_ms: wall.as_millis() as i64 }
    }

    #[must_use]
    pub fn now(&self) -> Now {
        let ms = self.start.elapsed().as_millis() as u64;
        Now { monotonic_ms: ms, wall_ms: self.wall_ms + ms as i64 }
    }
}

#[must_use]
pub fn partition_ids(count: u32) -> Vec<PartitionId> {
    (0..count).map(|index| PartitionId { topic: TopicId([7; 16]), index }).collect()
}

#[must_use]
pub fn log_config(durability: Durability) -> LogConfig {
    LogConfig { durability, ..LogConfig::default() }
}

impl Node {
    /// # Panics
    /// If the store cannot be opened, since there is then nothing to measure.
    #[must_use]
    pub fn open(data: &Path, config: StoreConfig, ring_capacity: usize, catalog: &Catalog) -> Self {
        let clock = Clock::start();
        let options = OpenOptions {
            data: data.to_owned(),
            journals: None,
            shards: 1,
            journal: config.journal,
            batch_size_max: 1 << 20,
            wall_ms: clock.now().wall_ms,
            quarantine_corrupt: false,
            nonce: nonce(),
        };
        let mut lock = io(PageCache::Buffered);
        let mut recovered = recover(lock.as_mut(), &options, catalog).unwrap_or_else(|error| panic!("recover: {error:?}"));
        let shard = recovered.shards.pop().expect("recovery returned no shard");
        // Use the same page cache mode that a node uses by default.
        let segments = io(PageCache::best_in(data));
        let mut store = Store::open(segments, config, shard, clock.now()).expect("failed to open the journal");
        let (ring, reader) = OwnedRing::new(ring_capacity, 4).expect("invalid ring capacity").split();
        store.attach_ring(reader);
        Self { store, ring, report: recovered.report, clock, _lock: lock }
    }

    #[must_use]
    pub fn now(&self) -> Now {
        self.clock.now()
    }

    /// Creates the partitions, waits until they accept appends and returns their handles.
    ///
    /// # Panics
    /// If a partition cannot be created.
    pub fn create(&mut self, ids: &[PartitionId], config: LogConfig) -> Vec<u32> {
        let epoch = self.store.incarnation() as i32;
        let wanted: Vec<(PartitionId, LogConfig, i32)> = ids.iter().map(|id| (*id, config, epoch)).collect();
        let handles = self.store.create(RequestId(u64::MAX), &wanted);
        let mut remaining = handles.len();
        while remaining > 0 {
            for event in self.step() {
                match event {
                    Event::Done { .. } => remaining -= 1,
                    other => panic!("create: {other:?}"),
                }
            }
        }
        handles
    }

    /// Runs one tick, and blocks for a completion if it produced no events.
    pub fn step(&mut self) -> Vec<Event> {
        let now = self.now();
        let has_more = self.store.tick(now);
        let events = self.store.take_events();
        if has_more || !events.is_empty() {
            return events;
        }
        self.pause(
            self.store
                .deadline_ms()
                .map_or(Duration::from_millis(1), |due| Duration::from_millis(due.saturating_sub(now.monotonic_ms))),
        );
        self.store.take_events()
    }

    /// Waits for a completion or, if no I/O is in flight, sleeps for `idle_for` (at most 5 ms).
    pub fn pause(&mut self, idle_for: Duration) {
        if self.store.io().in_flight() > 0 {
            self.store.wait(self.clock.now());
        } else {
            std::thread::sleep(idle_for.min(Duration::from_millis(5)));
        }
    }
}

/// Opens the best I/O backend that this machine supports, which is reported with every measurement.
#[must_use]
pub fn io(page_cache: PageCache) -> Box<dyn Io> {
    open_io(IoChoice::Auto, page_cache).unwrap_or_else(|why| panic!("{why}")).io
}

fn nonce() -> [u8; 16] {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    since.as_nanos().to_le_bytes()
}

#[must_use]
pub fn store_config(journal_size: u64) -> StoreConfig {
    StoreConfig { journal: JournalConfig { size_max: journal_size, ..JournalConfig::default() }, ..StoreConfig::default() }
}
