//! Exports one shard's store to the thread that opened it. JavaScript makes one N-API call per wake-up (`tick`), per
//! partition operation and per oversize batch. It never makes one per record, nor per batch for batches in rings.
//!
//! ```text
//!   open ──► tick / wait … ──► close: drains and checkpoints; `takeEvents` returns the last events ──► release: frees memory
//!                └──────────────────── release without close: equivalent to a crash, and equally safe ──────┘
//! ```
//!
//! A *shard* is one thread's share of the node's partitions, and its *store* is their storage engine. Calls name a partition by
//! its *handle*, an integer that is valid only in this store. Batches arrive through *rings*, circular buffers in shared memory.
//! Only an *oversize* batch, which does not fit in a ring, is passed in a call.
//!
//! A *tick* is one bounded round of the store's work. A call that needs the disk takes a request id and returns at once. A later
//! tick reports its result as an event with that id (`event_abi.rs`). Other files in this folder add methods for compaction,
//! transactions, repair and so on.

use super::borrowed_array::BorrowedArray;
use super::cleaning::Passes;
use super::clocks::Clocks;
use super::data_directory::{BindingTopicConfig, Directory, log_config, take_shard};
use super::event_abi::{EVENT_WORDS, HEADER_WORDS, encode, exact};
use super::failure::{BindingFailure, FailureCode};
use super::fast_path::DriverSlot;
use super::key_index::{KeyIndexThreads, KeyIndexes};
use super::partition::{BindingEpochEnd, BindingNewPartition, BindingPartition, describe, new_partition, parse_operation};
use super::poll::Source;
use super::read_abi::{encode_read, failed_read, put_extent, put_tail};
use super::replica::{BindingIsrProposal, BindingNodeEpoch, BindingRole};
use super::replication::ReplicationSlot;
use super::shared_memory::SharedMemory;
use super::store_counters::BindingStoreCounters;
use super::usage::{BindingTopicUsage, usage_by_topic};
use super::wakeup::{BindingDoorbell, BindingWakeup};
use super::{guarded, guarded_failure, guarded_result};
use crate::fast_path::is_fast_path;
use crate::io::{SharedSlice, descriptors_max};
use crate::latency_histogram::LatencyHistogram;
use crate::ring::{RingReader, RingWriter};
use crate::storage::log::latest_offsets::KeyCondition;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::log::transactions::aborted::AbortedList;
use crate::storage::types::{Acks, Offset, RequestId};
use crate::storage::{Event, Now, ReadBytes, Store, StoreConfig, StoreError};
use napi::bindgen_prelude::{Either, Env, Function};
use napi_derive::napi;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

/// See `AppendCondition` in ts/model/ports.ts.
#[napi(object)]
pub struct AppendCondition {
    pub offset: f64,
    #[napi(ts_type = "'import' | 'unchanged-from' | 'latest-at'")]
    pub kind: String,
}

/// Numbers per producer.
const PRODUCER_WORDS: usize = 6;

/// Runs on its shard's thread. JavaScript must keep the memory of attached rings alive until `release`.
#[napi]
pub struct BindingStore {
    // Declared before `directory` so that it is dropped first: the directory lock must outlive the store's in-flight I/O.
    // `None` after `release`. Shared with this thread's event loop, which polls it between calls from JavaScript.
    pub(super) store: Rc<RefCell<Option<Store>>>,
    pub(super) clocks: Rc<Cell<Clocks>>,
    pub(super) driver: DriverSlot,
    pub(super) replication: ReplicationSlot,
    pub(super) passes: Passes,
    pub(super) key_indexes: KeyIndexes,
    pub(super) directory: Option<Arc<Directory>>,
    pub(super) shard: u32,
    events: VecDeque<Event>,
    /// Completed file reads, kept until JavaScript has copied them.
    reads: HashMap<(u32, u64), ReadBytes>,
    /// Lists of aborted transactions by request id, kept until JavaScript has taken them.
    pub(super) aborted: HashMap<u64, AbortedList>,
    /// Total bytes copied out of `reads`.
    read_copied_size: u64,
    native_calls: u64,
}

/// Takes over a shard of an open data directory. Call on the thread that will own the shard.
#[napi]
pub fn open_store(directory: u32, shard: u32, monotonic_ms: f64, wall_ms: f64) -> Either<BindingStore, BindingFailure> {
    guarded_result(|| open(directory, shard, Clocks::synced(monotonic_ms, wall_ms)))
}

fn open(directory: u32, shard: u32, clocks: Clocks) -> Result<BindingStore, BindingFailure> {
    let (directory, recovered) = take_shard(directory, shard)?;
    let io = directory.open_shard_io()?;
    // Three quarters of the file descriptors go to clients (`connection_limiter.rs`). The shards share the rest, less a small
    // reserve. A file written with direct I/O needs two descriptors. A lower limit costs a sync whenever a recently written
    // segment is closed to open another.
    let share = descriptors_max().saturating_sub(256) / 9 / directory.node_shards_count as usize;
    let open_files_max = directory.store.open_files_max.min(share.max(16));
    let config = StoreConfig { open_files_max, ..directory.store };
    let journal = recovered.journal_path.clone();
    let store = Store::open(io, config, recovered, clocks.now())
        .map_err(|error| BindingFailure::opening("open the journal", Some(&journal), error))?;
    Ok(BindingStore {
        store: Rc::new(RefCell::new(Some(store))),
        clocks: Rc::new(Cell::new(clocks)),
        driver: DriverSlot::default(),
        replication: ReplicationSlot::default(),
        passes: Passes::default(),
        key_indexes: KeyIndexes::new(&directory.key_index_threads),
        directory: Some(directory),
        shard,
        events: VecDeque::new(),
        reads: HashMap::new(),
        aborted: HashMap::new(),
        read_copied_size: 0,
        native_calls: 1,
    })
}

#[napi]
impl BindingStore {
    /// Counts an N-API call and returns the store, unless it has been released.
    pub(super) fn enter(&mut self) -> Option<RefMut<'_, Store>> {
        self.native_calls += 1;
        RefMut::filter_map(self.store.borrow_mut(), Option::as_mut).ok()
    }

    pub(super) fn entered(&mut self) -> Result<RefMut<'_, Store>, BindingFailure> {
        self.enter().ok_or_else(BindingFailure::closed)
    }

    /// Does nothing after `release`.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Store)) {
        guarded(|| self.enter().as_deref_mut().map(change));
    }

    /// Like `enter`, for a call between ticks that depends on the time.
    pub(super) fn enter_now(&mut self) -> Option<RefMut<'_, Store>> {
        let now = self.clocks.get().now();
        let mut store = self.enter()?;
        store.set_time(now);
        Some(store)
    }

    /// Attaches a ring and returns the number by which reads refer to its memory. `memory` must start at the ring's first byte.
    #[napi]
    pub fn attach_ring(&mut self, memory: SharedMemory, producers: Vec<&BindingDoorbell>) -> Either<u32, BindingFailure> {
        guarded_result(|| {
            let mut store = self.entered()?;
            // SAFETY: JavaScript keeps the memory alive until `release` and guarantees a single consumer.
            let reader = unsafe { RingReader::attach(memory.pointer(), memory.size()) }?;
            let reader = producers.iter().fold(reader, |reader, doorbell| reader.with_doorbell(doorbell.share()));
            Ok(store.attach_ring(reader))
        })
    }

    /// Like `attach_ring`, for the ring that the store writes itself.
    #[napi]
    pub fn attach_follower_ring(&mut self, memory: SharedMemory) -> Either<u32, BindingFailure> {
        guarded_result(|| {
            let mut store = self.entered()?;
            let (pointer, size) = (memory.pointer(), memory.size());
            // SAFETY: JavaScript keeps the memory alive until `release`, and attaches no other producer or consumer.
            let (writer, reader) = unsafe { (RingWriter::attach(pointer, size)?, RingReader::attach(pointer, size)?) };
            Ok(store.attach_follower_ring(writer, reader))
        })
    }

    /// Returns true if the rings are empty and the thread may sleep. Producers will then ring its doorbell.
    #[napi]
    pub fn before_sleep(&mut self) -> bool {
        guarded(|| self.enter().is_none_or(|mut store| store.before_sleep()))
    }

    /// Call after every wake-up, before the tick.
    #[napi]
    pub fn awake(&mut self) {
        self.change(|store| store.awake());
    }

    #[napi]
    pub fn partitions(&mut self) -> Vec<BindingPartition> {
        guarded(|| {
            let Some(store) = self.enter() else { return Vec::new() };
            store.handles().filter_map(|handle| describe(&store, handle)).collect()
        })
    }

    /// Disk usage by topic.
    #[napi]
    pub fn topics(&mut self) -> Vec<BindingTopicUsage> {
        guarded(|| self.enter().map_or_else(Vec::new, |store| usage_by_topic(&store)))
    }

    #[napi]
    pub fn partition(&mut self, handle: u32) -> Option<BindingPartition> {
        guarded(|| self.enter().and_then(|store| describe(&store, handle)))
    }

    /// Creates partitions and returns their handles. They can be given a role at once. Appends wait for the directories to be
    /// created, which one event per partition reports.
    #[napi]
    pub fn create_partitions(
        &mut self,
        request_id: f64,
        partitions: Vec<BindingNewPartition>,
    ) -> Either<Vec<u32>, BindingFailure> {
        guarded_result(|| {
            self.native_calls += 1;
            let wanted = partitions.iter().map(new_partition).collect::<Result<Vec<_>, _>>()?;
            let (Some(store), Some(directory)) = (&mut *self.store.borrow_mut(), &self.directory) else {
                return Err(BindingFailure::closed());
            };
            for (id, ..) in &wanted {
                // Two shards must never write to one directory.
                let owner = directory.moved().owner_of(id, directory.shards_count);
                if let Some(owner) = owner.filter(|owner| *owner != self.shard) {
                    return Err(BindingFailure::wrong_setting(format!("partition {id:?} belongs to shard {owner}")));
                }
                if owner.is_none() || store.handle(id).is_some() {
                    return Err(BindingFailure::new(FailureCode::Busy, format!("partition {id:?} already exists")));
                }
            }
            Ok(store.create(RequestId(request_id as u64), &wanted))
        })
    }

    /// Appends a batch that is too large for a ring, copying it into its own aligned buffer (durability.md rule 19).
    /// `is_coordinator` allows the batches that only a coordinator may write.
    #[napi]
    pub fn append(
        &mut self,
        partition: u32,
        request_id: f64,
        is_coordinator: bool,
        waits_for_all: bool,
        batch: &[u8],
        condition: Option<AppendCondition>,
    ) -> Option<BindingFailure> {
        guarded(|| {
            let Some(mut store) = self.enter() else { return Some(BindingFailure::closed()) };
            let origin = match condition.as_ref().map(|condition| (condition.kind.as_str(), Offset(condition.offset as u64))) {
                Some(("import", expected_end)) => AppendOrigin::Import { expected_end },
                Some(("latest-at", offset)) => AppendOrigin::Conditional(KeyCondition::LatestAt(offset)),
                Some((_, from)) => AppendOrigin::Conditional(KeyCondition::UnchangedFrom(from)),
                None if is_coordinator => AppendOrigin::Coordinator,
                None => AppendOrigin::Leader,
            };
            let acks = if waits_for_all { Acks::All } else { Acks::Leader };
            // Batches that the sender put into a ring earlier must come first, and its JavaScript may not know about them.
            store.read_all_rings();
            store.append(partition, RequestId(request_id as u64), SharedSlice::copy_of(batch), origin, acks);
            None
        })
    }

    /// Starts a partition operation: a truncation, log start change or reset to the offset `to`, a change of durability,
    /// the deletion, or the release of a replica that moves to another shard.
    #[napi]
    pub fn start_operation(
        &mut self,
        partition: u32,
        request_id: f64,
        #[napi(ts_arg_type = "'truncate' | 'log-start' | 'reset' | 'delete' | 'release' | 'fsync' | 'buffered'")]
        operation: String,
        to: f64,
    ) -> Option<BindingFailure> {
        guarded(|| {
            let Some(mut store) = self.enter() else { return Some(BindingFailure::closed()) };
            let operation = parse_operation(&operation, Offset(to as u64));
            operation.map(|op| store.partition_op(partition, RequestId(request_id as u64), op)).err()
        })
    }

    /// Applies new topic settings. Absent fields and the durability stay unchanged.
    #[napi]
    pub fn configure(&mut self, partition: u32, config: BindingTopicConfig) -> Option<BindingFailure> {
        guarded_failure(|| {
            let mut store = self.entered()?;
            let changed = log_config(&config, *store.partition(partition).ok_or(StoreError::UnknownPartition)?.config())?;
            Ok(store.configure(partition, changed)?)
        })
    }

    /// Applies a partition's committed state. `node_id` is this node.
    #[napi]
    pub fn set_role(&mut self, partition: u32, node_id: i32, role: BindingRole) -> Option<BindingFailure> {
        guarded_failure(|| Ok(self.enter_now().ok_or_else(BindingFailure::closed)?.set_role(partition, node_id, &role.into())?))
    }

    /// Says that the node rejects producers for lack of disk space, so that the store saves what is left.
    #[napi]
    pub fn set_disk_full(&mut self, is_full: bool) {
        self.change(|store| store.set_disk_full(is_full));
    }

    /// Whether a segment could not grow on the full disk since the last call, on a leader or a follower.
    #[napi]
    pub fn take_lack_of_space(&mut self) -> bool {
        guarded(|| self.enter().is_some_and(|mut store| store.take_lack_of_space()))
    }

    /// Sets the nodes that may join in-sync replica sets.
    #[napi]
    pub fn set_active_nodes(&mut self, nodes: Vec<BindingNodeEpoch>) {
        let nodes: Vec<(i32, u64)> = nodes.iter().map(|node| (node.node_id, node.broker_epoch as u64)).collect();
        self.change(|store| store.set_active_nodes(&nodes));
    }

    #[napi]
    pub fn take_isr_proposals(&mut self) -> Vec<BindingIsrProposal> {
        guarded(|| {
            self.enter().map_or_else(Vec::new, |mut store| store.take_isr_proposals().into_iter().map(Into::into).collect())
        })
    }

    /// The end offset of an epoch, for OffsetForLeaderEpoch. Null if the epoch is newer than any known or the partition does
    /// not exist.
    #[napi]
    pub fn epoch_end(&mut self, partition: u32, leader_epoch: i32) -> Option<BindingEpochEnd> {
        guarded(|| {
            let found = self.enter()?.partition(partition)?.epoch_end(leader_epoch)?;
            Some(BindingEpochEnd { leader_epoch: found.leader_epoch, end: exact(found.end_offset as u64) })
        })
    }

    /// Fills `words` with the partition's producers, most recent first, as many as fit: id, epoch, last sequence,
    /// timestamp, coordinator epoch and first offset of the open transaction (or -1) of each. Returns their count.
    #[napi]
    pub fn producers(&mut self, partition: u32, mut words: BorrowedArray) -> u32 {
        guarded(|| {
            let Some(store) = self.enter() else { return 0 };
            let Some(state) = store.partition(partition) else { return 0 };
            let targets = words.words().as_chunks_mut::<PRODUCER_WORDS>().0;
            let written = state.producers().imported().chain(state.producers().latest()).zip(targets).map(|(known, target)| {
                let start = state.producers().transactions.open_of(known.producer_id).map_or(-1.0, |open| exact(open.first.0));
                let (id, epoch, timestamp) = (known.producer_id as f64, known.producer_epoch.into(), known.timestamp as f64);
                *target = [id, epoch, known.last_sequence.into(), timestamp, known.coordinator_epoch.into(), start];
            });
            written.count() as u32
        })
    }

    /// Pauses or resumes everything that the wall clock ends: retention by age, compaction and the expiry of producers.
    #[napi]
    pub fn set_may_expire(&mut self, may_expire: bool, monotonic_ms: f64, wall_ms: f64) {
        let now = guarded(|| self.sync_clocks(monotonic_ms, wall_ms));
        self.change(|store| store.set_may_expire(may_expire, now));
    }

    /// Advances log start offsets past expired segments and returns the number of partitions affected. Scans every
    /// partition, so call it only periodically.
    #[napi]
    pub fn apply_retention(&mut self) -> u32 {
        guarded(|| self.enter().map_or(0, |mut store| store.apply_retention() as u32))
    }

    /// Sets the number of watchers for which the partition's high watermark produces events.
    #[napi]
    pub fn watch_partition(&mut self, partition: u32, watchers_count: u32) {
        self.change(|store| store.set_watchers_count(partition, watchers_count));
    }

    /// Runs one tick and fills `words` with events in the layout described in `event_abi.rs`.
    #[napi]
    pub fn tick(&mut self, monotonic_ms: f64, wall_ms: f64, mut words: BorrowedArray) {
        guarded(|| {
            let now = self.sync_clocks(monotonic_ms, wall_ms);
            let has_more = self.enter().is_some_and(|mut store| store.tick(now));
            let driver = self.driver.borrow().clone();
            if let (None, Some(store)) = (&driver, &mut *self.store.borrow_mut()) {
                self.replication.run(store, now);
            }
            let has_js_work = driver.is_some_and(|driver| driver.run_in_tick());
            self.encode_events(words.words(), has_more || has_js_work);
        });
    }

    /// Like `tick`, but if any I/O is in flight, blocks until some completes.
    #[napi]
    pub fn wait(&mut self, monotonic_ms: f64, wall_ms: f64, mut words: BorrowedArray) {
        guarded(|| {
            let now = self.sync_clocks(monotonic_ms, wall_ms);
            if let Some(mut store) = self.enter() {
                store.wait(now);
            }
            self.encode_events(words.words(), false);
        });
    }

    /// Returns the events that did not fit in the last call, or that `close` produced.
    #[napi]
    pub fn take_events(&mut self, mut words: BorrowedArray) {
        guarded(|| {
            self.native_calls += 1;
            self.encode_events(words.words(), false);
        });
    }

    fn sync_clocks(&self, monotonic_ms: f64, wall_ms: f64) -> Now {
        let clocks = Clocks::synced(monotonic_ms, wall_ms);
        self.clocks.set(clocks);
        clocks.now()
    }

    fn encode_events(&mut self, words: &mut [f64], has_more: bool) {
        let mut deadline = -1.0;
        if let Some(store) = &mut *self.store.borrow_mut() {
            self.replication.take_events(store, self.clocks.get().now());
            let events = store.take_events();
            self.events.extend(events.into_iter().filter(|event| is_for_javascript(store, event)));
            // The fast path has its own timer, so no deadline is reported while it is open.
            deadline = store.deadline_ms().filter(|_| self.driver.borrow().is_none()).map_or(-1.0, exact);
        }
        let (header, body) = words.split_at_mut(HEADER_WORDS);
        let mut count = 0;
        let reads = &mut self.reads;
        for target in body.as_chunks_mut::<EVENT_WORDS>().0 {
            let Some(event) = self.events.pop_front() else { break };
            if let Event::AbortedFound { request_id, result: Ok(list), .. } = &event {
                self.aborted.insert(request_id.0, list.clone());
            }
            encode(event, target, &mut |partition, request_id, read| drop(reads.insert((partition, request_id), read)));
            count += 1;
        }
        header[0] = f64::from(count);
        header[1] = f64::from(u8::from(has_more));
        header[2] = deadline;
        header[3] = f64::from(u8::from(!self.events.is_empty()));
    }

    /// Reads batches from `offset` up to `limit`. `words` receives the read's bounds (`read_abi.rs`), followed by the result.
    /// The return value is:
    ///
    /// - positive: the number of batches found in ring memory, encoded as in `read_abi.rs`
    /// - 0: no records yet
    /// - -1: the read is pending and completes with an event
    /// - -100 (only with `allow_file_region`): one file region, as lease, file, position, size, base offset, next offset and
    ///   leader epoch
    /// - otherwise: -1 minus an index into `STORE_CODES`, with three details in `words`
    #[napi]
    #[allow(clippy::too_many_arguments)] // Everything is passed in a single N-API call.
    pub fn read(
        &mut self,
        partition: u32,
        request_id: f64,
        offset: f64,
        limit: f64,
        size_max: u32,
        allow_file_region: bool,
        mut words: BorrowedArray,
    ) -> i32 {
        guarded(|| {
            let Some(mut store) = self.enter() else { return failed_read("unknown-partition") };
            let read = if allow_file_region { Store::read_zero_copy } else { Store::read };
            let (from, limit) = (Offset(offset as u64), Offset(limit as u64));
            let outcome = read(&mut store, partition, RequestId(request_id as u64), from, limit, size_max as usize);
            encode_read(&store, partition, outcome, words.words())
        })
    }

    /// Writes the partition's offsets and size into `words`, as `put_extent` describes. Much cheaper than `partition`. Returns
    /// false if this store does not have the partition.
    #[napi]
    pub fn extent(&mut self, partition: u32, mut words: BorrowedArray) -> bool {
        guarded(|| {
            self.enter().is_some_and(|store| store.partition(partition).map(|state| put_extent(state, words.words())).is_some())
        })
    }

    /// The offset below which every in-sync replica has deleted its records. Null unless this node leads the partition.
    #[napi]
    pub fn low_watermark(&mut self, partition: u32) -> Option<f64> {
        guarded(|| {
            let store = self.enter()?;
            let state = store.partition(partition)?;
            state.replica().low_watermark(state.log_start()).map(|offset| exact(offset.0))
        })
    }

    /// Whether this replica is the leader, or a follower that consumers may read from.
    #[napi]
    pub fn serves_consumers(&mut self, partition: u32) -> bool {
        guarded(|| {
            self.enter().is_some_and(|store| store.partition(partition).is_some_and(|log| log.replica().serves_consumers()))
        })
    }

    /// Reads the newly committed batches of watched partitions in a single N-API call. `wanted` has three words per partition:
    /// handle, start offset and maximum bytes. For each, `words` receives the log start offset (-1 if not served here), the
    /// high watermark, the last stable offset, 1 if the batches are committed, and the number of batches in ring memory,
    /// followed by the batches.
    ///
    /// Returns how many partitions fitted. The caller requests the rest again. At least one fits if `words` has space for
    /// one batch.
    #[napi]
    pub fn read_tails(&mut self, mut wanted: BorrowedArray, count: u32, mut words: BorrowedArray) -> u32 {
        guarded(|| {
            let Some(store) = self.enter() else { return 0 };
            let mut free = words.words();
            let mut done = 0;
            for [handle, from, size_max] in wanted.words().as_chunks().0.iter().take(count as usize) {
                let tail = store.tail(*handle as u32, Offset(*from as u64), *size_max as usize);
                let Some(used) = put_tail(&store, tail.as_ref(), free, done == 0) else { break };
                free = &mut free[used..];
                done += 1;
            }
            done
        })
    }

    /// Releases the lease on a file region that is no longer being sent.
    #[napi]
    pub fn release_lease(&mut self, lease: f64) {
        self.change(|store| store.release_region(lease as u64));
    }

    /// Copies the bytes announced by a read event, once, and returns their count. Returns `None` and keeps the bytes if the
    /// target is too small.
    #[napi]
    pub fn take_read(&mut self, partition: u32, request_id: f64, target: SharedMemory) -> Option<u32> {
        guarded(|| {
            self.native_calls += 1;
            let key = (partition, request_id as u64);
            let size = self.reads.get(&key)?.size;
            if size > target.size() {
                return None;
            }
            // SAFETY: the slice is used only during this call, and JavaScript has reserved its memory for the result.
            unsafe { target.slice().write(0, self.reads.remove(&key)?.bytes()) };
            self.read_copied_size += size as u64;
            Some(size as u32)
        })
    }

    /// Searches for the first record at or after a timestamp. The result arrives as an event.
    #[napi]
    pub fn find(&mut self, partition: u32, request_id: f64, timestamp: f64) -> Option<BindingFailure> {
        guarded_failure(|| self.entered().map(|mut store| store.find(partition, RequestId(request_id as u64), timestamp as i64)))
    }

    /// A descriptor that is readable when I/O completions are pending, or -1 if there is none. For callers that produce on
    /// this thread without a doorbell and so must handle every completion.
    #[napi]
    pub fn wakeup_descriptor(&mut self) -> i32 {
        guarded(|| self.enter().and_then(|store| store.io().wakeup_fd()).unwrap_or(-1))
    }

    /// Calls back when a tick has work to do. Completions that need no JavaScript are handled first, whether or not the
    /// callback follows.
    #[napi]
    pub fn watch(&mut self, env: Env, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
        guarded_result(|| {
            let descriptor = self.enter().and_then(|store| store.io().wakeup_fd());
            let source = Source::event(descriptor.ok_or("the store has no completion descriptor to watch")?)?;
            let (store, clocks, driver) = (Rc::downgrade(&self.store), Rc::clone(&self.clocks), Rc::clone(&self.driver));
            let poll_io = move || {
                let now = clocks.get().now();
                let is_needed =
                    store.upgrade().is_some_and(|store| store.borrow_mut().as_mut().is_some_and(|store| store.poll_io(now)));
                let driver = driver.borrow().clone();
                driver.map_or(is_needed, |driver| driver.run())
            };
            BindingWakeup::start(env, source, callback, Some(Box::new(poll_io)))
        })
    }

    #[napi]
    pub fn is_idle(&mut self) -> bool {
        guarded(|| self.enter().is_none_or(|store| store.is_idle()))
    }

    #[napi]
    pub fn counters(&mut self) -> Option<BindingStoreCounters> {
        guarded(|| {
            let (native_calls, read_copied_size) = (self.native_calls + 1, self.read_copied_size);
            self.enter().map(|store| BindingStoreCounters::new(&store, native_calls, read_copied_size))
        })
    }

    /// Starts recording journal write latencies in a histogram with these upper bounds, in seconds.
    #[napi]
    pub fn time_journal_writes(&mut self, bounds: Vec<f64>) {
        self.change(|store| *store.journal_write_times() = LatencyHistogram::new(bounds));
    }

    /// Journal write latencies since the last call: the count in each bucket, followed by the sum of all latencies.
    #[napi]
    pub fn take_journal_write_times(&mut self) -> Vec<f64> {
        guarded(|| self.enter().map_or_else(Vec::new, |mut store| store.journal_write_times().take()))
    }

    /// Blocks until everything is on disk and checkpointed, so that the next start has nothing to replay. The resulting
    /// events remain to be taken.
    #[napi]
    pub fn close(&mut self, monotonic_ms: f64, wall_ms: f64) -> Option<BindingFailure> {
        guarded(|| {
            let clocks = Clocks::synced(monotonic_ms, wall_ms);
            let mut store = self.enter()?;
            store.close(|| clocks.now()).err().map(BindingFailure::from)
        })
    }

    /// Frees everything, after waiting for the kernel to finish with the store's memory. Without an earlier `close`, this is
    /// equivalent to a crash.
    #[napi]
    pub fn release(&mut self) {
        guarded(|| {
            self.native_calls += 1;
            self.reads.clear();
            self.passes = Passes::default();
            self.key_indexes = KeyIndexes::new(&KeyIndexThreads::default());
            *self.driver.borrow_mut() = None;
            *self.store.borrow_mut() = None;
            self.directory = None;
        });
    }
}

/// Drops the results of requests that Rust served without JavaScript (the fast path), which get here only after the fast path has
/// closed. Also drops high watermark events for partitions that JavaScript does not watch.
fn is_for_javascript(store: &Store, event: &Event) -> bool {
    match event {
        Event::Appended { ack, .. } => !is_fast_path(ack.request_id.0),
        Event::Rejected { request_id, .. } | Event::Read { request_id, .. } | Event::AbortedFound { request_id, .. } => {
            !is_fast_path(request_id.0)
        }
        Event::HighWatermark { partition } => store.watchers_count(*partition) > 0,
        _ => true,
    }
}
