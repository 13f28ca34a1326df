//! What every part of a store needs from its surroundings: settings, the time, the disk, and the queue of outgoing events.

use super::backlog::Backlog;
use super::repair::RepairNotices;
use super::roles::SharedReplicaState;
use super::{Event, Now, OfflineCause, StoreConfig, StoreCounters, TASK, TaskResult};
use crate::io::disk::task::{Files, Tasks};
use crate::io::{Io, IoError};
use crate::storage::log::segment::DataPaths;
use std::cell::Cell;
use std::future::Future;
use std::rc::Rc;

pub struct Environment {
    pub config: StoreConfig,
    pub paths: DataPaths,
    /// The time of the current tick.
    pub now: Now,
    /// Set while other nodes have not confirmed the wall clock, during which nothing expires. It holds the time at which the
    /// store last relied on that clock. See `Store::set_may_expire`.
    pub unconfirmed_since: Option<Now>,
    pub io: Box<dyn Io>,
    pub tasks: Tasks<TaskResult>,
    /// A timestamp search is decompressing a batch on another thread. Only one does at a time.
    pub is_search_on_thread: Rc<Cell<bool>>,
    /// Events that the store's owner has not taken yet.
    pub events: Vec<Event>,
    pub replicas: SharedReplicaState,
    pub repair: RepairNotices,
    pub counters: StoreCounters,
    pub backlog: Backlog,
    /// The last number that was issued to identify a transaction's verification (`log/transactions/verifications.rs`).
    pub last_guard: u64,
    /// The node rejects producers for lack of disk space. The store then preallocates as little as it can.
    pub is_disk_full: bool,
    /// A segment could not grow on the full disk since `Store::take_lack_of_space` was last called.
    pub has_lacked_space: bool,
    /// The disk failure that took the log directory offline. Only `Store::take_offline` sets it, and nothing clears it.
    pub offline: Option<(IoError, OfflineCause)>,
}

impl Environment {
    pub fn new(io: Box<dyn Io>, config: StoreConfig, paths: DataPaths, now: Now) -> Self {
        Self {
            config,
            paths,
            now,
            unconfirmed_since: None,
            io,
            tasks: Tasks::new(TASK).awaiting_computations(config.awaits_computations),
            is_search_on_thread: Rc::default(),
            events: Vec::new(),
            replicas: SharedReplicaState::default(),
            repair: RepairNotices::default(),
            counters: StoreCounters::default(),
            backlog: Backlog::new(config.backlog),
            last_guard: 0,
            is_disk_full: false,
            has_lacked_space: false,
            offline: None,
        }
    }

    /// The wall-clock time against which timestamps expire, or `None` while nothing may.
    pub fn expiry_ms(&self) -> Option<i64> {
        self.unconfirmed_since.is_none().then_some(self.now.wall_ms)
    }

    /// The handle through which a background task accesses files.
    pub fn files(&self) -> Files {
        self.tasks.files()
    }

    /// Starts a background task. The tick passes its result to the part that started it.
    pub fn spawn(&mut self, task: impl Future<Output = TaskResult> + 'static) {
        self.tasks.spawn(self.io.as_mut(), task);
    }
}
