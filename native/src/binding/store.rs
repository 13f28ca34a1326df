//! Exports one shard's store to the thread that opened it. JavaScript makes one N-API call per wake-up (`tick`), per
//! partition operation and per oversize batch. It never makes one per record, nor per batch for batches in rings.
//!
//! ```text
//!   open ──► tick / wait … ──► close: drains and checkpoints; `takeEvents` returns the last events ──► release: frees memory
//!                └──────────────────── release without close: equivalent to a crash, and equally safe ──────┘
//! ```

use super::borrowed_array::BorrowedArray;
use super::clocks::Clocks;
use super::data_directory::{
    durability, durability_name, log_config, open_traced, partition_id, take_shard, BindingTopicConfig, Directory,
};
use super::event_abi::{
    encode, encode_file_region, exact, index_of, read_failure, EVENT_WORDS, FILE_REGION_WORDS, HEADER_WORDS, STORE_CODES,
};
use super::failure::BindingFailure;
use super::fast_path::DriverSlot;
use super::guarded;
use super::shared_memory::SharedMemory;
use super::usage::{usage_by_topic, BindingTopicUsage};
use super::wakeup::{BindingDoorbell, BindingWakeup};
use crate::fast_path::is_fast_path;
use crate::io::{descriptors_max, AlignedBuffer, RawSlice};
use crate::latency_histogram::LatencyHistogram;
use crate::ring::RingReader;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::types::{Offset, PartitionId, RequestId};
use crate::storage::{shard_of, Event, HotSlice, Now, PartitionOp, ReadBytes, ReadOutcome, Store, StoreConfig, StoreError, Tail};
use napi::bindgen_prelude::{Either, Env, Function};
use napi_derive::napi;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

/// Numbers per batch that a read finds in ring memory: ring, high and low half of the slot position (which can exceed a
/// double's exact range), byte offset in the ring's data area, size, base offset, next offset.
const SLICE_WORDS: usize = 7;
/// Returned by `read` when the result is a zero-copy file region. Lower than every failure code.
const FILE_REGION_RESULT: i32 = -100;
/// Numbers per producer.
const PRODUCER_WORDS: usize = 4;
/// Numbers that precede the slices of a tail.
const TAIL_WORDS: usize = 3;

#[napi(object)]
pub struct BindingNewPartition {
    /// The topic id as 32 hexadecimal digits.
    pub topic: String,
    pub index: u32,
    pub leader_epoch: i32,
    pub config: BindingTopicConfig,
}

#[napi(object)]
pub struct BindingPartition {
    pub handle: u32,
    pub topic: String,
    pub index: u32,
    /// The epoch under which this node leads the partition. Before `lead`, the largest epoch that may have written to it, or
    /// -1 if none.
    pub leader_epoch: i32,
    pub log_start: f64,
    pub end: f64,
    /// Readers may be served below this offset.
    pub local_durable_offset: f64,
    pub durability: String,
    pub is_damaged: bool,
    /// Total size of the segments, in bytes.
    pub size: f64,
    pub segments_count: u32,
}

/// The end offset of a leader epoch. `leader_epoch` is the largest known epoch that does not exceed the requested one.
#[napi(object)]
pub struct BindingEpochEnd {
    pub leader_epoch: i32,
    pub end: f64,
}

#[napi(object)]
pub struct BindingStoreCounters {
    /// Number of N-API calls into this store.
    pub crossings: f64,
    pub system_calls: f64,
    pub turns: f64,
    pub appended_batches: f64,
    pub appended_size: f64,
    pub segment_writes: f64,
    pub segment_size: f64,
    pub staged_size: f64,
    pub checkpoints: f64,
    pub file_syncs: f64,
    pub read_ahead_size: f64,
    pub commits: f64,
    /// Seconds during which at least one journal write was in flight.
    pub commit_time: f64,
    pub journal_entries: f64,
    pub journal_size: f64,
    /// Fraction of the journal currently in use. 1 means that a write is waiting for space.
    pub journal_used: f64,
    /// Bytes read from files and copied out to JavaScript for sending.
    pub taken_size: f64,
}

/// Runs on its shard's thread. JavaScript must keep the memory of attached rings alive until `release`.
#[napi]
pub struct BindingStore {
    // Declared before `directory` so that it is dropped first: the directory lock must outlive the store's in-flight I/O.
    // `None` after `release`. Shared with this thread's event loop, which polls it between calls from JavaScript.
    pub(super) store: Rc<RefCell<Option<Store>>>,
    pub(super) clocks: Rc<Cell<Clocks>>,
    pub(super) driver: DriverSlot,
    directory: Option<Arc<Directory>>,
    shard: u32,
    events: VecDeque<Event>,
    /// Completed file reads, kept until JavaScript has copied them.
    reads: HashMap<(u32, u64), ReadBytes>,
    /// Total bytes copied out of `reads`.
    taken_size: u64,
    crossings: u64,
}

/// Takes over a shard of an open data directory. Call on the thread that will own the shard.
#[napi]
pub fn open_store(directory: u32, shard: u32, monotonic_ms: f64, wall_ms: f64) -> Either<BindingStore, BindingFailure> {
    guarded(|| match open(directory, shard, Clocks::synced(monotonic_ms, wall_ms)) {
        Ok(store) => Either::A(store),
        Err(failure) => Either::B(failure),
    })
}

fn open(directory: u32, shard: u32, clocks: Clocks) -> Result<BindingStore, BindingFailure> {
    let (directory, recovered) = take_shard(directory, shard)?;
    let (io, _) = open_traced(directory.choice, directory.page_cache, directory.trace.as_ref())?;
    // Three quarters of the file descriptors go to clients (`connection_limiter.rs`). The shards share the rest, less a small reserve. A
    // file written with direct I/O needs two descriptors. A lower limit costs a sync whenever a recently written segment is
    // closed to open another.
    let share = descriptors_max().saturating_sub(256) / 9 / directory.shards_count as usize;
    let open_files_max = directory.store.open_files_max.min(share.max(16));
    let config = StoreConfig { open_files_max, ..directory.store };
    let journal = recovered.journal_path.clone();
    let store = Store::open(io, config, recovered, clocks.now())
        .map_err(|error| BindingFailure::opening("open the journal", Some(&journal), error))?;
    Ok(BindingStore {
        store: Rc::new(RefCell::new(Some(store))),
        clocks: Rc::new(Cell::new(clocks)),
        driver: DriverSlot::default(),
        directory: Some(directory),
        shard,
        events: VecDeque::new(),
        reads: HashMap::new(),
        taken_size: 0,
        crossings: 1,
    })
}

#[napi]
impl BindingStore {
    /// Counts an N-API call and returns the store, unless it has been released.
    fn enter(&mut self) -> Option<RefMut<'_, Store>> {
        self.crossings += 1;
        RefMut::filter_map(self.store.borrow_mut(), Option::as_mut).ok()
    }

    /// Attaches a ring and returns the number by which reads refer to its memory. `memory` must start at the ring's first byte.
    #[napi]
    pub fn attach_ring(&mut self, memory: SharedMemory, producer: Option<&BindingDoorbell>) -> Either<u32, BindingFailure> {
        guarded(|| {
            let Some(mut store) = self.enter() else { return Either::B(BindingFailure::closed()) };
            // SAFETY: JavaScript keeps the memory alive until `release` and guarantees a single consumer.
            let reader = match unsafe { RingReader::attach(memory.pointer(), memory.size()) } {
                Ok(reader) => reader,
                Err(error) => return Either::B(BindingFailure::new("wrong-setting", error.to_string())),
            };
            let reader = match producer {
                Some(doorbell) => reader.with_doorbell(doorbell.share()),
                None => reader,
            };
            Either::A(store.attach_ring(reader))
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
        guarded(|| {
            if let Some(mut store) = self.enter() {
                store.awake();
            }
        });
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
        guarded(|| {
            let Some(store) = self.enter() else { return Vec::new() };
            usage_by_topic(&store)
        })
    }

    #[napi]
    pub fn partition(&mut self, handle: u32) -> Option<BindingPartition> {
        guarded(|| self.enter().and_then(|store| describe(&store, handle)))
    }

    /// Creates partitions and returns their handles. Appends are accepted immediately and wait for the directories to be
    /// created, which one event per partition reports.
    #[napi]
    pub fn create_partitions(
        &mut self,
        request_id: f64,
        partitions: Vec<BindingNewPartition>,
    ) -> Either<Vec<u32>, BindingFailure> {
        guarded(|| {
            self.crossings += 1;
            match self.create(request_id as u64, &partitions) {
                Ok(handles) => Either::A(handles),
                Err(failure) => Either::B(failure),
            }
        })
    }

    fn create(&mut self, request_id: u64, partitions: &[BindingNewPartition]) -> Result<Vec<u32>, BindingFailure> {
        let wanted = partitions.iter().map(new_partition).collect::<Result<Vec<_>, _>>()?;
        let (Some(store), Some(directory)) = (&mut *self.store.borrow_mut(), &self.directory) else {
            return Err(BindingFailure::closed());
        };
        for (id, ..) in &wanted {
            // The next start would assign the partition to its home shard, which knows nothing of what this shard wrote.
            let home = shard_of(id, directory.shards_count);
            if home != self.shard {
                return Err(BindingFailure::new("wrong-setting", format!("partition {id:?} belongs to shard {home}")));
            }
            if store.handle(id).is_some() {
                return Err(BindingFailure::new("busy", format!("partition {id:?} already exists")));
            }
        }
        Ok(store.create(RequestId(request_id), &wanted))
    }

    /// Appends a batch that is too large for a ring, copying it into its own aligned buffer (DURABILITY.md rule 19).
    /// `origin` is 0 for a leader, 1 for a coordinator and 2 for a follower.
    #[napi]
    pub fn append(&mut self, partition: u32, request_id: f64, origin: u32, batch: &[u8]) -> Option<BindingFailure> {
        guarded(|| {
            let Some(mut store) = self.enter() else { return Some(BindingFailure::closed()) };
            let origin = match origin {
                0 => AppendOrigin::Leader,
                1 => AppendOrigin::Coordinator,
                2 => AppendOrigin::Follower,
                other => return Some(BindingFailure::new("wrong-setting", format!("unknown append origin {other}"))),
            };
            let mut buffer = AlignedBuffer::new(batch.len());
            buffer.bytes_mut()[..batch.len()].copy_from_slice(batch);
            // Batches that the sender put into a ring earlier must come first, and its JavaScript may not know about them.
            store.read_all_rings();
            store.append(partition, RequestId(request_id as u64), Rc::new(buffer), batch.len(), origin);
            None
        })
    }

    /// Starts a partition operation: "truncate", "log-start" or "reset" to the offset `to`, a change of durability to
    /// "fsync" or "buffered", or "delete".
    #[napi]
    pub fn control(&mut self, partition: u32, request_id: f64, operation: String, to: f64) -> Option<BindingFailure> {
        guarded(|| {
            let Some(mut store) = self.enter() else { return Some(BindingFailure::closed()) };
            let to = to as u64;
            let control = match operation.as_str() {
                "truncate" => PartitionOp::Truncate { to: Offset(to) },
                "log-start" => PartitionOp::LogStart { to: Offset(to) },
                "reset" => PartitionOp::Reset { to: Offset(to) },
                "delete" => PartitionOp::Delete,
                name => match durability(name) {
                    Ok(durability) => PartitionOp::Durability(durability),
                    Err(_) => return Some(BindingFailure::new("wrong-setting", format!("unknown partition operation {name}"))),
                },
            };
            store.partition_op(partition, RequestId(request_id as u64), control);
            None
        })
    }

    /// Applies new topic settings. Absent fields and the durability stay unchanged.
    #[napi]
    pub fn configure(&mut self, partition: u32, config: BindingTopicConfig) -> Option<BindingFailure> {
        guarded(|| {
            let Some(mut store) = self.enter() else { return Some(BindingFailure::closed()) };
            let Some(state) = store.partition(partition) else { return Some(StoreError::UnknownPartition.into()) };
            let changed = match log_config(&config, state.config) {
                Ok(changed) => changed,
                Err(failure) => return Some(failure),
            };
            store.configure(partition, changed).err().map(BindingFailure::from)
        })
    }

    /// Makes this node the partition's leader under `leader_epoch`.
    #[napi]
    pub fn lead(&mut self, partition: u32, leader_epoch: i32) -> Option<BindingFailure> {
        guarded(|| match self.enter() {
            Some(mut store) => store.become_leader(partition, leader_epoch).err().map(BindingFailure::from),
            None => Some(BindingFailure::closed()),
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

    /// Fills `words` with the partition's producers, most recent first, as many as fit: id, epoch, last sequence and
    /// timestamp of each. Returns their count.
    #[napi]
    pub fn producers(&mut self, partition: u32, mut words: BorrowedArray) -> u32 {
        guarded(|| {
            let Some(store) = self.enter() else { return 0 };
            let Some(state) = store.partition(partition) else { return 0 };
            let targets = words.words().as_chunks_mut::<PRODUCER_WORDS>().0;
            let written = state.producers.latest().zip(targets).map(|(known, target)| {
                *target =
                    [known.producer_id as f64, known.producer_epoch.into(), known.last_sequence.into(), known.timestamp as f64];
            });
            written.count() as u32
        })
    }

    /// Advances log start offsets past expired segments and returns the number of partitions affected. Scans every
    /// partition, so call it only periodically.
    #[napi]
    pub fn apply_retention(&mut self) -> u32 {
        guarded(|| self.enter().map_or(0, |mut store| store.apply_retention() as u32))
    }

    /// Fills `words` with the handle and end offset of partitions advanced by the fast path, as many as fit. Returns their
    /// count.
    #[napi]
    pub fn take_advances(&mut self, mut words: BorrowedArray) -> u32 {
        guarded(|| {
            self.crossings += 1;
            let Some(driver) = self.driver.borrow().clone() else { return 0 };
            let targets = words.words().as_chunks_mut::<2>().0;
            let advances = driver.fast_path.borrow_mut().take_advances(targets.len());
            advances.iter().zip(targets).for_each(|((handle, end), target)| *target = [f64::from(*handle), exact(*end)]);
            advances.len() as u32
        })
    }

    /// Runs one tick and fills `words` with events in the layout described in `event_abi.rs`.
    #[napi]
    pub fn tick(&mut self, monotonic_ms: f64, wall_ms: f64, mut words: BorrowedArray) {
        guarded(|| {
            let now = self.sync_clocks(monotonic_ms, wall_ms);
            let has_more = self.enter().is_some_and(|mut store| store.tick(now));
            let driver = self.driver.borrow().clone();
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
            self.crossings += 1;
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
            // Drop the events of fast-path requests. They only get here after the fast path has closed.
            self.events.extend(store.take_events().into_iter().filter(|event| !is_fast_path_event(event)));
            // The fast path has its own timer, so no deadline is reported while it is open.
            deadline = store.deadline_ms().filter(|_| self.driver.borrow().is_none()).map_or(-1.0, exact);
        }
        let (header, body) = words.split_at_mut(HEADER_WORDS);
        let mut count = 0;
        let reads = &mut self.reads;
        for target in body.chunks_exact_mut(EVENT_WORDS) {
            let Some(event) = self.events.pop_front() else { break };
            encode(event, target, &mut |partition, request_id, read| drop(reads.insert((partition, request_id), read)));
            count += 1;
        }
        header[0] = f64::from(count);
        header[1] = f64::from(u8::from(has_more));
        header[2] = deadline;
        header[3] = f64::from(u8::from(!self.events.is_empty()));
    }

    /// Reads batches from `offset` up to `limit`. `words` receives the log start offset, followed by the result. The return
    /// value is:
    ///
    /// - positive: the number of batches found in ring memory, `SLICE_WORDS` words each
    /// - 0: no records yet
    /// - -1: the read is pending and completes with an event
    /// - -100 (only with `allow_file_region`): one file region, as lease, file, position, size, base offset and next offset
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
            let Some(mut store) = self.enter() else { return -1 - index_of(&STORE_CODES, "unknown-partition") as i32 };
            let log_start = store.partition(partition).map_or(0, |partition| partition.log_start.0);
            let read = if allow_file_region { Store::read_zero_copy } else { Store::read };
            let outcome = read(
                &mut store,
                partition,
                RequestId(request_id as u64),
                Offset(offset as u64),
                Offset(limit as u64),
                size_max as usize,
            );
            let (head, rest) = words.words().split_at_mut(1);
            head[0] = exact(log_start);
            match outcome {
                ReadOutcome::FileRegion(slice) => {
                    rest[..FILE_REGION_WORDS].copy_from_slice(&encode_file_region(&slice));
                    FILE_REGION_RESULT
                }
                ReadOutcome::Hot(slices) => {
                    let targets = rest.chunks_exact_mut(SLICE_WORDS);
                    slices.iter().zip(targets).map(|(slice, target)| put_slice(&store, slice, target)).count() as i32
                }
                ReadOutcome::Empty => 0,
                ReadOutcome::Pending => -1,
                ReadOutcome::Failed(error) => {
                    let (code, details) = read_failure(&error);
                    rest[..3].copy_from_slice(&details);
                    -1 - index_of(&STORE_CODES, code) as i32
                }
            }
        })
    }

    /// Writes the log start offset, size, segment count and durable offset into `words`. Much cheaper than `partition`.
    /// Returns false if this store does not serve the partition.
    #[napi]
    pub fn extent(&mut self, partition: u32, mut words: BorrowedArray) -> bool {
        guarded(|| {
            let Some(store) = self.enter() else { return false };
            let Some(partition) = store.partition(partition) else { return false };
            let segments_count = partition.segments.len() as f64;
            let values = [
                exact(partition.log_start.0),
                exact(partition.size()),
                segments_count,
                exact(partition.local_durable_offset().0),
            ];
            words.words()[..values.len()].copy_from_slice(&values);
            true
        })
    }

    /// Reads the newly durable batches of watched partitions in a single N-API call. `wanted` has three words per partition:
    /// handle, start offset and maximum bytes. For each, `words` receives the log start offset (-1 if not served here), the
    /// durable offset and the number of batches in ring memory, followed by `SLICE_WORDS` words per batch.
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
        guarded(|| {
            if let Some(mut store) = self.enter() {
                store.release_region(lease as u64);
            }
        });
    }

    /// Copies the bytes announced by a read event, once, and returns their count. Returns `None` and keeps the bytes if the
    /// target is too small.
    #[napi]
    pub fn take_read(&mut self, partition: u32, request_id: f64, target: SharedMemory) -> Option<u32> {
        guarded(|| {
            self.crossings += 1;
            let key = (partition, request_id as u64);
            let size = self.reads.get(&key)?.size;
            if size > target.size() {
                return None;
            }
            // SAFETY: the caller's memory is at least `size` bytes, and stays alive with no other user during the call.
            let target = unsafe { RawSlice::from_raw(target.pointer(), size as u32) };
            target.write(0, self.reads.remove(&key)?.bytes());
            self.taken_size += size as u64;
            Some(size as u32)
        })
    }

    /// Searches for the first record at or after a timestamp. The result arrives as an event.
    #[napi]
    pub fn find(&mut self, partition: u32, request_id: f64, timestamp: f64) -> Option<BindingFailure> {
        guarded(|| match self.enter() {
            Some(mut store) => {
                store.find(partition, RequestId(request_id as u64), timestamp as i64);
                None
            }
            None => Some(BindingFailure::closed()),
        })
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
        guarded(|| {
            let Some(descriptor) = self.enter().and_then(|store| store.io().wakeup_fd()) else {
                return Either::B("the store has no completion descriptor to watch".to_owned());
            };
            let (store, clocks, driver) = (Rc::downgrade(&self.store), Rc::clone(&self.clocks), Rc::clone(&self.driver));
            let poll_io = move || {
                let now = clocks.get().now();
                let is_needed =
                    store.upgrade().is_some_and(|store| store.borrow_mut().as_mut().is_some_and(|store| store.poll_io(now)));
                let driver = driver.borrow().clone();
                driver.map_or(is_needed, |driver| driver.run())
            };
            BindingWakeup::on_event(env, descriptor, callback, Box::new(poll_io))
        })
    }

    #[napi]
    pub fn is_idle(&mut self) -> bool {
        guarded(|| self.enter().is_none_or(|store| store.is_idle()))
    }

    #[napi]
    pub fn counters(&mut self) -> Option<BindingStoreCounters> {
        guarded(|| {
            let (crossings, taken_size) = (self.crossings + 1, self.taken_size);
            let store = self.enter()?;
            let (counters, journal) = (store.counters(), store.journal_counters());
            Some(BindingStoreCounters {
                crossings: exact(crossings),
                system_calls: exact(store.io().system_calls()),
                turns: exact(counters.ticks),
                appended_batches: exact(counters.appended_batches),
                appended_size: exact(counters.appended_bytes),
                segment_writes: exact(counters.segment_writes),
                segment_size: exact(counters.segment_bytes),
                staged_size: exact(store.io().bounced_size()),
                checkpoints: exact(counters.checkpoints),
                file_syncs: exact(counters.file_syncs),
                read_ahead_size: exact(counters.read_ahead_bytes),
                commits: exact(journal.writes),
                commit_time: store.io().sync_busy_time().as_secs_f64(),
                journal_entries: exact(journal.entries),
                journal_size: exact(journal.bytes),
                journal_used: store.journal_used_share(),
                taken_size: exact(taken_size),
            })
        })
    }

    /// Starts recording journal write latencies in a histogram with these upper bounds, in seconds.
    #[napi]
    pub fn time_journal_writes(&mut self, bounds: Vec<f64>) {
        guarded(|| {
            if let Some(mut store) = self.enter() {
                *store.journal_write_times() = LatencyHistogram::new(bounds);
            }
        });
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
            self.crossings += 1;
            self.reads.clear();
            *self.driver.borrow_mut() = None;
            *self.store.borrow_mut() = None;
            self.directory = None;
        });
    }
}

fn is_fast_path_event(event: &Event) -> bool {
    match event {
        Event::Appended { ack, .. } => is_fast_path(ack.request_id.0),
        Event::Rejected { request_id, .. } | Event::Read { request_id, .. } => is_fast_path(request_id.0),
        _ => false,
    }
}

fn describe(store: &Store, handle: u32) -> Option<BindingPartition> {
    let partition = store.partition(handle)?;
    Some(BindingPartition {
        handle,
        topic: partition.id.topic.to_string(),
        index: partition.id.index,
        leader_epoch: if partition.has_assigned_epoch { partition.leader_epoch } else { partition.leader_epoch_used() },
        log_start: exact(partition.log_start.0),
        end: exact(partition.end.0),
        local_durable_offset: exact(partition.local_durable_offset().0),
        durability: durability_name(partition.durability).to_owned(),
        is_damaged: partition.is_quarantined(),
        size: exact(partition.size()),
        segments_count: partition.segments.len() as u32,
    })
}

fn new_partition(wanted: &BindingNewPartition) -> Result<(PartitionId, LogConfig, i32), BindingFailure> {
    Ok((partition_id(&wanted.topic, wanted.index)?, log_config(&wanted.config, LogConfig::default())?, wanted.leader_epoch))
}

/// Encodes one tail and returns the number of words used, or `None` if it does not fit. The first tail is truncated to fit.
fn put_tail(store: &Store, tail: Option<&Tail>, words: &mut [f64], is_first: bool) -> Option<usize> {
    let slices = tail.map_or(&[] as &[HotSlice], |tail| &tail.slices);
    let capacity = words.len().checked_sub(TAIL_WORDS)? / SLICE_WORDS;
    if slices.len() > capacity && !is_first {
        return None;
    }
    let count = slices.len().min(capacity);
    words[0] = tail.map_or(-1.0, |tail| exact(tail.log_start.0));
    words[1] = tail.map_or(-1.0, |tail| exact(tail.local_durable_offset.0));
    words[2] = count as f64;
    let targets = words[TAIL_WORDS..].chunks_exact_mut(SLICE_WORDS);
    slices.iter().zip(targets).for_each(|(slice, target)| put_slice(store, slice, target));
    Some(TAIL_WORDS + count * SLICE_WORDS)
}

fn put_slice(store: &Store, slice: &HotSlice, words: &mut [f64]) {
    let data = store.ring(slice.ring).data();
    let at = (slice.slice.address() - data.address()) as f64;
    let (high, low) = ((slice.ring_position >> 32) as u32, slice.ring_position as u32);
    let position = [f64::from(high), f64::from(low)];
    let [high, low] = position;
    words.copy_from_slice(&[
        f64::from(slice.ring),
        high,
        low,
        at,
        slice.slice.size() as f64,
        exact(slice.base.0),
        exact(slice.next.0),
    ]);
}
