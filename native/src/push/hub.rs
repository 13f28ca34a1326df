//! The state that the data threads of one node share, so that a record is decoded once and not once for each thread. `Hub` finds
//! the shared objects by name. A *matcher* tests a partition's new records against the filters of all subscribers (`matcher.rs`).
//! A *view* holds the latest record of each key of a topic (`table/`).
//!
//! Each thread that uses a matcher or a view is one of its `Members`. The first member follows the log for all of them. When it
//! finds something for another member, it puts that matcher or view into the other thread's `Inbox`, and wakes the thread through
//! an eventfd (its *doorbell*) unless it is awake already.
//!
//! Locks are taken in this order: a matcher, then its topic's filter index; and the list of views, then a view. No thread holds
//! two matchers or two views, and none holds a lock for longer than one step of bounded cost.

use super::filter::{FilterIndex, Selection};
use super::matcher::SharedMatcher;
use super::table::Views;
use super::{FeedId, ViewId};
use crate::io::{Doorbell, lock};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, RwLock, Weak};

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
    pub(super) views: Views,
    /// Bytes of rows that views have evicted, and that no thread has reported yet.
    pub(super) evicted_size: AtomicUsize,
    last_id: AtomicU64,
}

impl Hub {
    pub(super) fn new_id(&self) -> u64 {
        self.last_id.fetch_add(1, Relaxed)
    }
}

/// A matcher or a view, as one thread knows it.
#[derive(Clone, Copy)]
pub(super) enum Source {
    Feed(FeedId),
    View(ViewId),
}

/// Tells one thread which of its matchers and views have news. Each is listed at most once.
#[derive(Default)]
pub(super) struct Inbox {
    /// The sources, and whether the thread will look at them without being woken.
    state: Mutex<(Vec<Source>, bool)>,
    doorbell: Option<Arc<Doorbell>>,
    /// Bytes of matched records that wait for this thread.
    pub pending_size: AtomicUsize,
}

impl Inbox {
    pub fn new(doorbell: Option<Arc<Doorbell>>) -> Self {
        Self { doorbell, ..Self::default() }
    }

    fn put(&self, source: Source) {
        let mut state = lock(&self.state);
        state.0.push(source);
        let was_awake = std::mem::replace(&mut state.1, true);
        drop(state);
        if let Some(doorbell) = self.doorbell.as_ref().filter(|_| !was_awake) {
            doorbell.ring();
        }
    }

    /// Takes the sources that have news. If there are any, or `is_busy` is set, the thread is not woken for further news, so it
    /// must call this again.
    pub fn take(&self, is_busy: bool) -> Vec<Source> {
        let mut state = lock(&self.state);
        state.1 = is_busy || !state.0.is_empty();
        std::mem::take(&mut state.0)
    }
}

/// Whether a member has news, and whether its thread has been told.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum News {
    None,
    Unsent,
    Sent,
}

/// A thread that uses a matcher or a view.
pub(super) struct Member {
    id: u64,
    pub inbox: Arc<Inbox>,
    source: Source,
    news: News,
    /// The ids of this thread's selections (filters) that have new matches to send.
    due: Vec<u64>,
    /// Set if the thread wants to be woken when the matcher next advances, even without a match.
    pub awaits_progress: bool,
}

impl Member {
    pub fn notify(&mut self) {
        self.news = self.news.max(News::Unsent);
    }

    pub fn add_due(&mut self, selection: u64) {
        self.due.push(selection);
        self.notify();
    }
}

/// The threads that use one matcher or view. The first member follows the log for all of them.
#[derive(Default)]
pub(super) struct Members(Vec<Member>);

/// The members to wake once the lock is free, so that they do not wake up to wait for it.
pub(super) struct Wakeups(Vec<(Arc<Inbox>, Source)>);

impl Wakeups {
    pub fn send(self) {
        self.0.into_iter().for_each(|(inbox, source)| inbox.put(source));
    }
}

impl Members {
    pub fn add(&mut self, id: u64, inbox: Arc<Inbox>, source: Source, goes_first: bool) {
        let member = Member { id, inbox, source, news: News::None, due: Vec::new(), awaits_progress: false };
        self.0.insert(if goes_first { 0 } else { self.0.len() }, member);
    }

    pub fn remove(&mut self, id: u64) {
        self.0.retain(|member| member.id != id);
        self.notify_first();
    }

    pub fn get(&mut self, id: u64) -> &mut Member {
        self.0.iter_mut().find(|member| member.id == id).expect("the member was added")
    }

    pub fn is_first(&self, id: u64) -> bool {
        self.0[0].id == id
    }

    pub fn notify_first(&mut self) {
        self.0.first_mut().into_iter().for_each(Member::notify);
    }

    pub fn notify_all(&mut self) {
        self.0.iter_mut().for_each(Member::notify);
    }

    pub fn notify_of_progress(&mut self) {
        for member in &mut self.0 {
            if std::mem::take(&mut member.awaits_progress) {
                member.notify();
            }
        }
    }

    /// Returns the member's selections that have become due.
    pub fn take_news(&mut self, id: u64) -> Vec<u64> {
        let member = self.get(id);
        member.news = News::None;
        std::mem::take(&mut member.due)
    }

    pub fn take_wakeups(&mut self) -> Wakeups {
        let unsent = self.0.iter_mut().filter(|member| member.news == News::Unsent);
        let wakeups = unsent.map(|member| {
            member.news = News::Sent;
            (Arc::clone(&member.inbox), member.source)
        });
        Wakeups(wakeups.collect())
    }
}
