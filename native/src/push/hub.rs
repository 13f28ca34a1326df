//! What the data threads of one node share for filtered subscriptions.
//!
//! Locks are taken in this order: a matcher, then its topic's filter index or an inbox. No thread holds two matchers, and none
//! holds a lock for longer than one step of bounded cost.

use super::filter::{FilterIndex, Selection};
use super::matcher::SharedMatcher;
use super::FeedId;
use crate::io::Doorbell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak};

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Finds shared values by name, for as long as they are in use.
pub(super) struct Registry<T> {
    entries: BTreeMap<String, Weak<T>>,
    /// The number of entries after unused ones were last removed.
    kept_count: usize,
}

impl<T> Default for Registry<T> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), kept_count: 0 }
    }
}

impl<T> Registry<T> {
    pub fn get_or_create(&mut self, name: &str, create: impl FnOnce() -> T) -> Arc<T> {
        if let Some(value) = self.entries.get(name).and_then(Weak::upgrade) {
            return value;
        }
        if self.entries.len() > 2 * self.kept_count {
            self.entries.retain(|_, value| value.strong_count() > 0);
            self.kept_count = self.entries.len();
        }
        let value = Arc::new(create());
        self.entries.insert(name.to_owned(), Arc::downgrade(&value));
        value
    }

    pub fn remove(&mut self, name: &str) {
        self.entries.remove(name);
    }
}

pub(super) type Selections = Registry<Selection>;

#[derive(Default)]
pub struct Hub {
    pub(super) matchers: Mutex<Registry<SharedMatcher>>,
    /// By topic name.
    pub(super) indexes: Mutex<Registry<RwLock<FilterIndex>>>,
    /// Bytes of records decoded that no thread has reported yet.
    pub(super) scanned_size: AtomicUsize,
    last_id: AtomicU64,
}

impl Hub {
    pub(super) fn new_id(&self) -> u64 {
        self.last_id.fetch_add(1, Relaxed)
    }
}

/// Tells one thread which of its feeds a matcher has news for. Each feed is listed at most once.
#[derive(Default)]
pub(super) struct Inbox {
    /// The feeds, and whether the thread will look at them without being woken.
    state: Mutex<(Vec<FeedId>, bool)>,
    doorbell: Option<Arc<Doorbell>>,
    /// Bytes of matched records that wait for this thread.
    pub pending_size: AtomicUsize,
    /// The same for latest values, their limit, and the bytes that were dropped for it since the last report.
    pub latest_size: AtomicUsize,
    pub latest_size_max: usize,
    pub evicted_size: AtomicUsize,
}

impl Inbox {
    pub fn new(doorbell: Option<Arc<Doorbell>>, latest_size_max: usize) -> Self {
        Self { doorbell, latest_size_max, ..Self::default() }
    }

    pub fn put(&self, feed: FeedId) {
        let mut state = lock(&self.state);
        state.0.push(feed);
        let was_awake = std::mem::replace(&mut state.1, true);
        drop(state);
        if let Some(doorbell) = self.doorbell.as_ref().filter(|_| !was_awake) {
            doorbell.ring();
        }
    }

    /// The caller must call again if it `is_busy` or gets any feed.
    pub fn take(&self, is_busy: bool) -> Vec<FeedId> {
        let mut state = lock(&self.state);
        state.1 = is_busy || !state.0.is_empty();
        std::mem::take(&mut state.0)
    }
}
