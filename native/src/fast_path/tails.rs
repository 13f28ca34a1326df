//! Published *tails*: each partition's offsets and the locations of its newest batches, in a form that every data thread can read
//! (decision 0024). A partition belongs to one thread, its *shard*, but its consumers may be connected to any. With the tail, a
//! consumer that has caught up is served without a message to the shard.
//!
//! - The batches themselves stay in the shard's *rings*: circular buffers, which every thread can read, and in which new batches
//!   overwrite the oldest. A batch that is still in a ring is *hot*, and a `HotBatch` says where. A ring's *floor* is the
//!   position below which its memory may have been reused.
//! - A *feed* reads a tail for the WebSocket subscribers of one thread.
//! - A *generation* is a version of a log's files, which compaction increases.
//! - A *follower* is a replica that does not lead. Consumers may read from it too. Only while it has one does it keep its newest
//!   batches in memory, and get each new high watermark from the leader at once. So the tail tracks whether it has any.
//!
//! ```text
//!   shard's thread:  store ─► TailPublisher ─► PublishedTail ◄─ fetches and feeds of any thread
//!                                  └─► `Message::Advanced`, to the threads that wait for this tail
//! ```
//! Invariants:
//!
//! 1. A shard publishes a change before it acknowledges the append or operation that caused it. A client therefore reads its
//!    own writes through any thread.
//! 2. A tail lists only batches below its high watermark, and only those of the generation that it states.
//! 3. A waiter registers under the same lock that a change takes, so it either sees the change or is notified of it.
//!
//! The locks are held only to copy offsets and batch locations, never during I/O.

use crate::storage::types::Offset;
use crate::storage::{HotBatch, ReadError, ServedOffsets, Store, hot_slices};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

/// A tail lists this many batches at most. A reader that is further behind asks the shard for its batches.
const BATCHES_MAX: usize = 1024;
/// A Kafka consumer does not say when it has gone. A follower assumes so after this many changes of its tail without a fetch.
const UNFETCHED_CHANGES_MAX: u32 = 16_384;

/// Identifies a partition within the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionKey {
    pub shard: u32,
    pub handle: u32,
}

pub struct PublishedTail(Mutex<TailState>);

pub struct TailState {
    /// The error says why consumers cannot read the partition here.
    pub offsets: Result<ServedOffsets, ReadError>,
    /// The number of feeds, on all threads, that push this partition to subscribers.
    pub feeds_count: u32,
    /// On a follower: how many more times the tail may change before its Kafka consumers count as gone. Each fetch resets it.
    fetch_credit: u32,
    /// On a follower: a read has failed. The next fetch is then handled by TypeScript, which can send the consumer to the leader.
    pub has_failed_fetch: bool,
    /// Stays empty until the partition has had a reader.
    batches: VecDeque<HotBatch>,
    has_readers: bool,
    /// One bit for each thread to notify of the next change, by the number of its shard.
    waiters: u64,
}

impl PublishedTail {
    fn new() -> Self {
        let offsets = Err(ReadError::UnknownPartition);
        Self(Mutex::new(TailState {
            offsets,
            feeds_count: 0,
            fetch_credit: 0,
            has_failed_fetch: false,
            batches: VecDeque::new(),
            has_readers: false,
            waiters: 0,
        }))
    }

    pub fn lock(&self) -> MutexGuard<'_, TailState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TailState {
    /// The offsets, unless the replica's role has changed or its log was truncated since `earlier`. A reader's position may then
    /// name other records.
    pub fn offsets_since(&self, earlier: &ServedOffsets) -> Result<ServedOffsets, ReadError> {
        self.offsets.clone()?.if_unbroken_since(earlier)
    }

    /// The leading batches of the range, if they are listed and still hot. `floor` returns the floor of the ring with that
    /// number.
    pub fn batches(&mut self, range: Range<Offset>, size_max: usize, floor: impl Fn(u32) -> u64) -> Vec<HotBatch> {
        self.has_readers = true;
        hot_slices(&self.batches, range.start, range.end, size_max, floor)
    }

    /// Notes that a Kafka consumer has fetched from this replica, which is a follower. Returns true if none has done so recently.
    /// The caller must then tell the shard that the partition has a consumer.
    pub fn on_follower_fetch(&mut self) -> bool {
        std::mem::replace(&mut self.fetch_credit, UNFETCHED_CHANGES_MAX) == 0
    }

    fn has_consumers(&self) -> bool {
        self.feeds_count > 0 || self.fetch_credit > 0
    }

    /// Requests one `Message::Advanced` for the thread of this shard, at the next change of the offsets.
    pub fn notify_on_change(&mut self, shard: u32) {
        self.has_readers = true;
        self.waiters |= 1 << shard;
    }

    /// Publishes the offsets, and returns the bits of the threads to notify. `hot` is the shard's own list of the partition's hot
    /// batches, in log order. It includes those above the high watermark.
    fn update(&mut self, offsets: Result<ServedOffsets, ReadError>, hot: &VecDeque<HotBatch>) -> u64 {
        match (&self.offsets, &offsets) {
            (Ok(old), Ok(new)) if self.has_readers && old.has_same_bytes(new) => {
                self.copy_batches(hot, old.high_watermark..new.high_watermark);
            }
            _ => self.batches = VecDeque::new(),
        }
        if self.offsets == offsets {
            return 0;
        }
        self.offsets = offsets;
        std::mem::take(&mut self.waiters)
    }

    /// Adds the batches of `hot` that the high watermark has just `passed`, and drops those that are no longer hot.
    fn copy_batches(&mut self, hot: &VecDeque<HotBatch>, passed: Range<Offset>) {
        let Some(oldest) = hot.front() else {
            self.batches = VecDeque::new();
            return;
        };
        self.batches.drain(..self.batches.partition_point(|batch| batch.base < oldest.base));
        let new = hot.range(hot.partition_point(|batch| batch.next <= passed.start)..);
        for batch in new.take_while(|batch| batch.next <= passed.end) {
            if self.batches.len() == BATCHES_MAX {
                self.batches.pop_front();
            }
            self.batches.push_back(batch.clone());
        }
    }
}

/// The tails of one shard's partitions, by handle.
#[derive(Default)]
pub struct ShardTails(RwLock<FxHashMap<u32, Arc<PublishedTail>>>);

impl ShardTails {
    pub fn get(&self, handle: u32) -> Option<Arc<PublishedTail>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).get(&handle).cloned()
    }

    fn create(&self, handle: u32) -> Arc<PublishedTail> {
        let tail = Arc::new(PublishedTail::new());
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(handle, Arc::clone(&tail));
        tail
    }

    fn remove(&self, handle: u32) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).remove(&handle);
    }
}

/// Keeps the tails of this thread's shard current.
pub struct TailPublisher {
    shared: Arc<ShardTails>,
    /// The same tails, so that publishing does not take the shared lock.
    tails: FxHashMap<u32, Arc<PublishedTail>>,
    /// Scratch buffer, reused across calls.
    changed: Vec<u32>,
}

impl TailPublisher {
    pub fn new(shared: Arc<ShardTails>) -> Self {
        Self { shared, tails: FxHashMap::default(), changed: Vec::new() }
    }

    /// Publishes what has changed in the store. Calls `notify` with the shard of each waiting thread and the partition's handle.
    pub fn publish(&mut self, store: &mut Store, mut notify: impl FnMut(u32, u32)) {
        self.changed.extend(store.take_changed_partitions());
        let no_batches = VecDeque::new();
        for handle in self.changed.drain(..) {
            let (partition, offsets) = (store.partition(handle), store.served_offsets(handle));
            let tail = self.tails.entry(handle).or_insert_with(|| self.shared.create(handle));
            let (mut waiters, has_consumers) = {
                let mut tail = tail.lock();
                tail.fetch_credit = tail.fetch_credit.saturating_sub(1);
                (tail.update(offsets, partition.map_or(&no_batches, |partition| partition.hot())), tail.has_consumers())
            };
            while waiters != 0 {
                notify(waiters.trailing_zeros(), handle);
                waiters &= waiters - 1;
            }
            if partition.is_none() {
                self.tails.remove(&handle);
                self.shared.remove(handle);
            }
            store.set_has_tail_readers(handle, has_consumers);
        }
    }

    pub fn has_consumers(&self, handle: u32) -> bool {
        self.tails.get(&handle).is_some_and(|tail| tail.lock().has_consumers())
    }
}
