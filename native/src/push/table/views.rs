//! Keeps the registry of a node's views, and holds them within the memory that they share (`--latest-values-memory`).
//!
//! A *view* is the node's copy in memory of one topic. A view for *tables* has the latest record of each key (its *row*), and a
//! view for *streams* has the newest records. A topic has at most one view of each `ViewKind`. Every access goes through
//! `SharedView::with`, which takes the view's lock and adds any change of its size to the node's total. It wakes other threads
//! only after it has released the lock.
//!
//! When the total exceeds the limit, `Views::make_room` evicts rows. A *complete* view, which has every row, loses them all at
//! once. It is then *incomplete*: it keeps only recent changes, and each new table must read the log. Say the limit is 160 MiB, a
//! view with tables has 120 MiB, and one without tables has 41 MiB. Evicting the larger one would slow down its clients, so the
//! other is evicted. In general, eviction starts with the views whose rows are least missed.

use super::view::View;
use crate::io::lock;
use crate::storage::types::TopicId;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

/// Making room frees up to this much more than is needed, so that it is not repeated for every record.
const SLACK_SIZE_MAX: usize = 256 << 10;
/// A view of less than this fraction of the memory is evicted only if it is the largest.
const SMALL_DIVISOR: usize = 16;
/// A view for streams that is smaller than this is not evicted before others.
const RECENT_SIZE_MIN: usize = 256 << 10;

/// What a view keeps: rows for tables, or the newest records for streams at one of the two isolation levels.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ViewKind {
    Rows,
    CommittedRecords,
    AllRecords,
}

pub type ViewName = (TopicId, ViewKind);

pub struct SharedView {
    name: ViewName,
    view: Mutex<View>,
    /// The bytes of all views.
    total_size: Arc<AtomicUsize>,
}

impl SharedView {
    pub fn with<T>(&self, act: impl FnOnce(&mut View) -> T) -> T {
        let mut view = lock(&self.view);
        let old_size = view.size();
        let result = act(&mut view);
        if view.size() != old_size {
            self.total_size.fetch_add(view.size().wrapping_sub(old_size), Relaxed);
        }
        let wakeups = view.members.take_wakeups();
        drop(view);
        wakeups.send();
        result
    }
}

pub struct ViewStatus {
    pub size: usize,
    pub has_tables: bool,
    pub is_complete: bool,
    /// Set if the view is incomplete, but twice the size at which it lost its rows is free now.
    pub may_fit: bool,
}

/// A topic's ID, and which of its views is meant.
type ViewKey = ([u8; 16], ViewKind);

#[derive(Default)]
pub struct Views {
    by_topic: Mutex<BTreeMap<ViewKey, Arc<SharedView>>>,
    total_size: Arc<AtomicUsize>,
}

impl Views {
    /// Calls `join` with the topic's view, which is created if need be.
    pub(super) fn open<T>(&self, name: ViewName, memory_size: usize, join: impl FnOnce(&mut View) -> T) -> (Arc<SharedView>, T) {
        let (topic, kind) = name;
        let create =
            || SharedView { name, view: Mutex::new(View::new(memory_size, kind)), total_size: Arc::clone(&self.total_size) };
        let mut by_topic = lock(&self.by_topic);
        let shared = by_topic.entry((topic.0, kind)).or_insert_with(|| Arc::new(create()));
        (Arc::clone(shared), shared.with(join))
    }

    /// Ends the view for all threads. The next table of the topic gets a new one.
    pub(super) fn close(&self, shared: &SharedView) {
        let (topic, kind) = shared.name;
        lock(&self.by_topic).remove(&(topic.0, kind));
        shared.with(|view| {
            view.is_closed = true;
            view.shrink_by(usize::MAX);
            view.members.notify_all();
        });
    }

    pub(super) fn status_of(&self, view: &View, memory_size: usize) -> ViewStatus {
        let may_fit = view.overflow_size().is_some_and(|size| 2 * size + self.total_size.load(Relaxed) < memory_size);
        ViewStatus { size: view.size(), has_tables: view.has_tables(), is_complete: view.is_complete(), may_fit }
    }

    /// Evicts rows until all views fit, and returns their bytes. It starts with the views that are least missed: those that are
    /// for streams or incomplete already, then those without tables, then those that are still loading, and only then the
    /// largest.
    pub(super) fn make_room(&self, memory_size: usize) -> usize {
        let mut evicted_size = 0;
        while let Some(excess) = self.total_size.load(Relaxed).checked_sub(memory_size).filter(|excess| *excess > 0) {
            let rank = |view: &mut View| {
                let is_recent = view.recent().is_some() && view.size() > RECENT_SIZE_MIN;
                let is_large = is_recent || view.size() > memory_size / SMALL_DIVISOR;
                (is_large.then(|| (is_recent || !view.is_complete(), !view.has_tables(), view.is_loading())), view.size())
            };
            let victim = lock(&self.by_topic).values().max_by_key(|shared| shared.with(rank)).cloned();
            let freed_size = victim.map_or(0, |shared| {
                shared.with(|view| {
                    let size = view.size();
                    view.shrink_by(excess + SLACK_SIZE_MAX.min(memory_size / SMALL_DIVISOR));
                    size - view.size()
                })
            });
            if freed_size == 0 {
                break;
            }
            evicted_size += freed_size;
        }
        evicted_size
    }
}
