//! Answers *lookups*. A connection may fetch from a partition of any *shard*, that is, of any thread's share of the partitions.
//! In a lookup, the connection's thread asks the shard where some batches are, and then sends them itself.
//!
//! The newest batches need no lookup. They are still in the *ring*, the shared memory through which they were appended, and the
//! shard lists them in the partition's published *tail* (`tails.rs`). Lookups are for older batches, and for lists of aborted
//! transactions.
//!
//! ```text
//!   Lookup ─► list aborted transactions ─► locate ─┬─► in ring memory, or verified in the page cache ─► Found
//!             (committed reads only)         ▲     ├─► read-ahead is loading them ─► wait ─┐
//!                                            └─────│───────────────────────────────────────┘
//!                                                  └─► NeedsRead: the requester reserves memory, and repeats with `must_read`
//! ```
//! Every lookup gets exactly one result. A thread sends lookups to its own shard in the same way.

use crate::io::{AlignedBuffer, FileSpan};
use crate::protocol::kafka::AbortedTransaction;
use crate::storage::log::transactions::aborted::AbortedList;
use crate::storage::types::{Generation, Offset, RequestId};
use crate::storage::{HotBatch, ReadBytes, ReadError, ReadOutcome, Store, TryRead};
use rustc_hash::FxHashMap;
use std::ops::Range;
use std::sync::Arc;

/// Default size of one read. A larger batch is read whole.
pub const READ_SIZE: usize = 1 << 20;

#[derive(Debug)]
pub struct Lookup {
    pub handle: u32,
    /// Ends at or below the published high watermark.
    pub range: Range<Offset>,
    pub size_max: usize,
    /// The lookup fails if the log has been truncated since.
    pub truncation_count: u32,
    /// The version of the log's files to read, which compaction raises. It is set for a response that is partly sent, because the
    /// rest must come from the same bytes.
    pub generation: Option<Generation>,
    pub lists_aborted: bool,
    /// The requester has reserved `size_max` bytes, and wants the batches read into memory instead of a file region.
    pub must_read: bool,
}

#[derive(Debug)]
pub enum LookupResult {
    /// The batches, and the aborted transactions that overlap them.
    Found(Batches, Vec<AbortedTransaction>),
    /// Compaction has left nothing in the range.
    Empty,
    /// The batches must be read from disk. `size_min` is the size of the first if it exceeds the requested size, and otherwise 0.
    NeedsRead {
        size_min: usize,
    },
    Failed(ReadError),
}

/// One or more consecutive whole batches.
#[derive(Debug)]
pub struct Batches {
    pub location: Location,
    pub size: usize,
    /// The offset after the last batch.
    pub next: Offset,
    pub generation: Generation,
}

#[derive(Debug)]
pub enum Location {
    /// The reader must first take a *lease* on each batch's ring, which keeps it from being overwritten (durability.md rule 17).
    Ring(Vec<HotBatch>),
    /// Sending fails once the shard has closed the file, which it does before the file changes (rule 18).
    File(FileSpan),
    Buffer(Arc<AlignedBuffer>),
}

impl Batches {
    /// Returns `None` if there are no slices.
    pub fn in_ring(slices: Vec<HotBatch>, generation: Generation) -> Option<Self> {
        let (next, size) = (slices.last()?.next, slices.iter().map(|slice| slice.slice.size()).sum());
        Some(Self { location: Location::Ring(slices), size, next, generation })
    }
}

struct Job {
    lookup: Lookup,
    aborted: Vec<AbortedTransaction>,
}

impl Job {
    fn found(mut self, batches: Option<Batches>) -> LookupResult {
        let Some(batches) = batches else { return LookupResult::Empty };
        self.aborted.retain(|transaction| transaction.first_offset < batches.next.signed());
        self.aborted.shrink_to_fit();
        LookupResult::Found(batches, self.aborted)
    }
}

/// Serves the lookups for this thread's shard. Each method returns `None` if the lookup waits for a store event.
#[derive(Default)]
pub struct LookupServer {
    /// By request id. The requesters bound their number.
    waiting: FxHashMap<RequestId, Job>,
}

impl LookupServer {
    pub fn start(&mut self, store: &mut Store, id: RequestId, lookup: Lookup) -> Option<LookupResult> {
        let (handle, from) = (lookup.handle, lookup.range.start);
        let job = Job { lookup, aborted: Vec::new() };
        if !job.lookup.lists_aborted {
            return self.locate(store, id, job);
        }
        self.waiting.insert(id, job);
        let listed = store.find_aborted(handle, id, from)?;
        self.on_aborted_found(store, id, listed)
    }

    pub fn on_aborted_found(
        &mut self,
        store: &mut Store,
        id: RequestId,
        listed: Result<AbortedList, ReadError>,
    ) -> Option<LookupResult> {
        let mut job = self.resume(id);
        let AbortedList { transactions, until } = match listed {
            Ok(list) => list,
            Err(error) => return Some(LookupResult::Failed(error)),
        };
        job.lookup.range.end = job.lookup.range.end.min(until);
        for entry in transactions {
            job.aborted.push(AbortedTransaction { producer_id: entry.producer_id, first_offset: entry.first.signed() });
        }
        self.locate(store, id, job)
    }

    pub fn on_read(&mut self, store: &mut Store, id: RequestId, read: Result<ReadBytes, ReadError>) -> Option<LookupResult> {
        let job = self.resume(id);
        if !job.lookup.must_read {
            // This lookup has read nothing itself. It was waiting for the store's read-ahead to load the batches, and now looks
            // again.
            return self.locate(store, id, job);
        }
        // The log may have been truncated while the read waited.
        Some(match current_generation(store, &job.lookup).and(read) {
            Err(error) => LookupResult::Failed(error),
            Ok(read) if read.required_size > 0 => LookupResult::NeedsRead { size_min: read.required_size },
            Ok(ReadBytes { buffer, size, next, generation, .. }) => {
                job.found((size > 0).then_some(Batches { location: Location::Buffer(buffer), size, next, generation }))
            }
        })
    }

    fn locate(&mut self, store: &mut Store, id: RequestId, job: Job) -> Option<LookupResult> {
        let Lookup { handle, ref range, size_max, .. } = job.lookup;
        let generation = match current_generation(store, &job.lookup) {
            Ok(current) => job.lookup.generation.unwrap_or(current),
            Err(error) => return Some(LookupResult::Failed(error)),
        };
        if job.lookup.must_read {
            return self.read(store, id, job, generation);
        }
        Some(match store.try_read(handle, generation, range.clone(), size_max) {
            TryRead::Hot(slices) => job.found(Batches::in_ring(slices, generation)),
            TryRead::InFile { span, next } => {
                job.found(Some(Batches { location: Location::File(span), size: span.size, next, generation }))
            }
            TryRead::NeedsIo if store.await_read_ahead(handle, id, range.start) => return self.wait(id, job),
            TryRead::NeedsIo => LookupResult::NeedsRead { size_min: 0 },
            TryRead::Empty => LookupResult::Empty,
            TryRead::Failed(error) => LookupResult::Failed(error),
        })
    }

    fn read(&mut self, store: &mut Store, id: RequestId, job: Job, generation: Generation) -> Option<LookupResult> {
        let Lookup { handle, ref range, size_max, .. } = job.lookup;
        let outcome = match job.lookup.generation {
            Some(generation) => store.reread(handle, id, generation, range.clone(), size_max),
            None => store.read(handle, id, range.start, range.end, size_max),
        };
        match outcome {
            ReadOutcome::Pending => self.wait(id, job),
            ReadOutcome::Hot(slices) => Some(job.found(Batches::in_ring(slices, generation))),
            ReadOutcome::Empty => Some(LookupResult::Empty),
            ReadOutcome::Failed(error) => Some(LookupResult::Failed(error)),
            ReadOutcome::FileRegion(_) => unreachable!("a copying read returns no file region"),
        }
    }

    fn wait(&mut self, id: RequestId, job: Job) -> Option<LookupResult> {
        self.waiting.insert(id, job);
        None
    }

    fn resume(&mut self, id: RequestId) -> Job {
        self.waiting.remove(&id).expect("the store completes each request once")
    }
}

/// Fails if the log is no longer the one that the requester saw.
fn current_generation(store: &Store, lookup: &Lookup) -> Result<Generation, ReadError> {
    let offsets = store.served_offsets(lookup.handle)?;
    (offsets.truncation_count == lookup.truncation_count).then_some(offsets.generation).ok_or(ReadError::NotLeader)
}
