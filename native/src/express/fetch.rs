//! Reads for Kafka clients: what there is at once, else they wait for it. A fetch is looked at when all before it on its connection have left.
//!
//! ```text
//!   begun ─► gather ─┬─► enough, or its time is over ─► answer
//!              ▲     ├─► something has to be read first ─► read ─┐
//!              │     └─► too little ─► waits ─► a partition moved ┤
//!              └────────────────────────────────────────────────┘
//! ```

use super::answer::{Answer, Run, Source};
use super::asked::Question;
use super::budget::Share;
use super::client::{Client, Request};
use super::reading::{Reading, Wanted, READ_SIZE};
use super::Express;
use crate::kafka::{write_fetch_answer, FetchPartition, FetchRequest, Fetched};
use crate::net::ConnectionNumber;
use crate::store::{Look, ReadBytes, Store};
use std::collections::VecDeque;

/// Older ones may not know zstd, which is looked at.
const VERSION_MIN: i16 = 10;
/// Who wants more has a session, in which only what changed is named: TypeScript keeps those.
pub const PARTITIONS_MAX: usize = 32;
const WAIT_MS_MAX: u64 = 300_000;
/// Of an answer: what is left below it is offered to nobody, as hardly a batch would fit.
const WORTHWHILE_SHARE: usize = 16;

pub struct Fetch {
    /// The request: its answer repeats the names in it.
    frame: Vec<u8>,
    pub entries: Vec<Entry>,
    size_min: usize,
    size_max: usize,
    pub reads_count: usize,
    pub due_ms: u64,
    /// It is answered with what there is.
    pub is_last: bool,
}

pub struct Entry {
    handle: u32,
    offset: u64,
    size_max: usize,
    /// Of its next batch, once that was found to be larger than what was asked for, or than what is read at a time.
    pub read_size: usize,
    pub found: Found,
}

pub enum Found {
    Nothing,
    /// For this moment.
    Now(Look),
    Reading,
    Read(ReadBytes, Share),
    /// It has to be read, and others have the memory.
    NoRoom,
    Failed(i16),
}

/// Of all partitions of a fetch.
struct Gathered {
    size: usize,
    /// To wait would bring nothing: there is more than the answer may hold, or something has failed.
    is_enough: bool,
    /// Something waits for memory.
    is_in_line: bool,
}

impl Found {
    fn size(&self) -> usize {
        match self {
            Self::Now(Look::Hot(slices)) => slices.iter().map(|slice| slice.piece.size()).sum(),
            Self::Now(Look::InFile { span, .. }) => span.size,
            Self::Read(read, _) => read.size,
            _ => 0,
        }
    }

    /// The offset behind it.
    fn next(&self) -> Option<u64> {
        match self {
            Self::Now(Look::Hot(slices)) => slices.last().map(|slice| slice.next),
            Self::Now(Look::InFile { next, .. }) => Some(*next),
            Self::Read(read, _) => Some(read.next),
            _ => None,
        }
    }
}

impl Express {
    /// None: somebody has to look at it.
    pub(super) fn begin_fetch(&mut self, store: &Store, frame: &[u8]) -> Option<(Request, Share)> {
        let mut request = std::mem::take(&mut self.fetch);
        let begun = if request.read(frame) { self.fetch_of(store, frame, &request) } else { None };
        self.fetch = request;
        let share = begun.as_ref().and_then(|fetch| self.memory.take(frame.len() + fetch.entries.len() * size_of::<Entry>()));
        begun.map(Request::Fetch).zip(share)
    }

    fn fetch_of(&self, store: &Store, frame: &[u8], request: &FetchRequest) -> Option<Fetch> {
        let has_session = request.session_id != 0 || request.session_epoch > 0 || request.forgets;
        let is_plain = request.version >= VERSION_MIN && request.replica_id < 0 && !has_session;
        if !is_plain || request.partitions.is_empty() || request.partitions.len() > PARTITIONS_MAX {
            return None;
        }
        let mut entries = Vec::with_capacity(request.partitions.len());
        for topic in &request.topics {
            let order = self.orders.topic(frame, &topic.name)?;
            for wanted in &request.partitions[topic.partitions.clone()] {
                let place = order.partition(wanted.index).filter(|place| place.shard == self.links.own)?;
                let is_known = wanted.current_leader_epoch < 0 || wanted.current_leader_epoch == place.leader_epoch;
                if !is_known || !agrees(store, place.handle, wanted) {
                    return None;
                }
                let size_max = wanted.size_max.max(1) as usize;
                entries.push(Entry {
                    handle: place.handle,
                    offset: wanted.offset as u64,
                    size_max,
                    read_size: 0,
                    found: Found::Nothing,
                });
            }
        }
        Some(Fetch {
            frame: frame.to_vec(),
            entries,
            size_min: request.min_bytes.max(0) as usize,
            size_max: (request.max_bytes.max(1) as usize).min(self.settings.answer_size_max),
            reads_count: 0,
            due_ms: self.now.monotonic_ms + (request.max_wait_ms.max(0) as u64).min(WAIT_MS_MAX),
            is_last: self.is_stopping || request.max_wait_ms <= 0,
        })
    }

    /// Of the first request of a client: its answer, if there is one now.
    pub(super) fn answer_fetch(&mut self, store: &mut Store, number: ConnectionNumber, client: &mut Client) -> Option<Answer> {
        let question = Question { connection: number, request: client.first, entry: 0 };
        let Some(Request::Fetch(fetch)) = client.requests.front_mut() else { return None };
        if fetch.reads_count > 0 {
            return None;
        }
        let gathered = self.gather(store, question, fetch);
        if fetch.reads_count > 0 {
            return None;
        }
        if gathered.is_enough || gathered.size >= fetch.size_min.min(fetch.size_max) || fetch.is_last {
            return Some(self.fetched(store, fetch));
        }
        if !gathered.is_in_line {
            self.wait(number, client);
        }
        None
    }

    /// Looks at every partition again: only what was read holds for longer than this moment.
    fn gather(&mut self, store: &mut Store, question: Question, fetch: &mut Fetch) -> Gathered {
        let mut all = Gathered { size: 0, is_enough: false, is_in_line: false };
        for (index, entry) in fetch.entries.iter_mut().enumerate() {
            if !matches!(entry.found, Found::Read(..) | Found::Failed(_)) {
                entry.found = Found::Nothing;
                let left = fetch.size_max.saturating_sub(all.size);
                if all.size > 0 && left <= fetch.size_max / WORTHWHILE_SHARE {
                    all.is_enough |= entry.offset < end_of(store, entry.handle);
                    continue;
                }
                let question = Question { entry: index, ..question };
                entry.found = self.find(store, question, entry, entry.size_max.min(left), fetch.is_last);
            }
            match entry.found {
                Found::Reading => fetch.reads_count += 1,
                Found::NoRoom => all.is_in_line = true,
                Found::Failed(_) => all.is_enough = true,
                // In ring memory a first batch may be larger than what was asked for.
                Found::Now(_) if all.size > 0 && all.size + entry.found.size() > fetch.size_max => {
                    entry.found = Found::Nothing;
                    all.is_enough = true;
                }
                _ => {
                    all.size += entry.found.size();
                    // Less than its reader may have, and not for want of records: a file ended there, or what is read at a time.
                    all.is_enough |= entry.found.next().is_some_and(|next| next < end_of(store, entry.handle));
                }
            }
        }
        // What had no memory may have it in the next fetch.
        all.is_enough |= all.size > 0 && all.is_in_line;
        all
    }

    fn find(&mut self, store: &mut Store, question: Question, entry: &Entry, size_max: usize, is_hurried: bool) -> Found {
        let codes = self.settings.read_codes;
        // A first batch that is known to be larger comes all the same, and from its place like any other.
        match store.look(entry.handle, entry.offset, u64::MAX, size_max.max(entry.read_size), self.settings.sends_files) {
            Look::Empty => Found::Nothing,
            Look::Failed(error) => Found::Failed(codes.of(&error)),
            Look::Away if self.await_scout(store, question, entry.handle, entry.offset) => Found::Reading,
            Look::Away => {
                let size = entry.read_size.max(size_max.min(READ_SIZE));
                let wanted = Wanted { handle: entry.handle, from: entry.offset, until: u64::MAX, size, is_hurried };
                match self.read_first(store, question, wanted) {
                    Reading::Begun => Found::Reading,
                    Reading::Found(look) => Found::Now(look),
                    Reading::NoRoom => Found::NoRoom,
                    Reading::Failed(error) => Found::Failed(codes.of(&error)),
                }
            }
            look => Found::Now(look),
        }
    }

    /// For as long as its client likes, so it holds no memory: what was read is read again.
    fn wait(&mut self, number: ConnectionNumber, client: &mut Client) {
        let Some(Request::Fetch(fetch)) = client.requests.front_mut() else { return };
        for entry in &mut fetch.entries {
            entry.found = Found::Nothing;
            if !client.awaited.contains(&entry.handle) {
                client.awaited.push(entry.handle);
                self.waiting.entry(entry.handle).or_default().push(number);
            }
        }
    }

    fn fetched(&mut self, store: &Store, fetch: &mut Fetch) -> Answer {
        // Only the first that is there may be larger than the answer. The next fetch begins with what is left out.
        let mut size = 0;
        for entry in &mut fetch.entries {
            if size > 0 && size + entry.found.size() > fetch.size_max {
                entry.found = Found::Nothing;
            }
            size += entry.found.size();
        }
        let told: Vec<Fetched> = fetch.entries.iter().map(|entry| told(store, entry)).collect();
        let is_read = self.fetch.read(&fetch.frame);
        assert!(is_read, "a frame reads as it did");
        let (mut bytes, mut places) = (Vec::with_capacity(fetch.frame.len() + told.len() * 64), Vec::new());
        write_fetch_answer(&self.fetch, &fetch.frame, 0, &told, &mut bytes, &mut places);
        let filled = fetch.entries.drain(..).filter(|entry| entry.found.size() > 0);
        let runs: VecDeque<Run> = filled.zip(places).map(|(entry, place)| run_of(entry, place)).collect();
        Answer::with_runs(bytes, runs)
    }

    /// A partition's end has moved: who waits for it looks again.
    pub(super) fn moved(&mut self, handle: u32) {
        self.messages.feeds.moved(handle);
        for number in self.waiting.remove(&handle).unwrap_or_default() {
            if let Some(client) = self.clients.get_mut(&number) {
                client.awaited.retain(|awaited| *awaited != handle);
                self.stir(number);
            }
        }
    }
}

fn end_of(store: &Store, handle: u32) -> u64 {
    store.partition(handle).map_or(0, |state| state.stable_end())
}

/// What its reader has read last is what the log has there, and what it wants next may be had.
fn agrees(store: &Store, handle: u32, wanted: &FetchPartition) -> bool {
    let Some(state) = store.partition(handle).filter(|_| wanted.offset >= 0) else { return false };
    let offset = wanted.offset as u64;
    if state.is_leaving || state.is_damaged() || offset < state.log_start || offset > state.stable_end() {
        return false;
    }
    let is_of_leader = wanted.last_fetched_epoch < 0 || wanted.last_fetched_epoch == state.leader_epoch;
    is_of_leader
        || state
            .epoch_end(wanted.last_fetched_epoch)
            .is_some_and(|end| end.leader_epoch >= wanted.last_fetched_epoch && end.end_offset >= wanted.offset)
}

fn told(store: &Store, entry: &Entry) -> Fetched {
    if let Found::Failed(error_code) = entry.found {
        return Fetched { error_code, high_watermark: -1, last_stable: -1, log_start: -1, records_size: 0 };
    }
    let ends = store.partition(entry.handle).map_or((0, 0), |state| (state.log_start, state.stable_end()));
    let (log_start, stable_end) = (ends.0 as i64, ends.1 as i64);
    // Without transactions everything below the high watermark is decided.
    Fetched { error_code: 0, high_watermark: stable_end, last_stable: stable_end, log_start, records_size: entry.found.size() }
}

fn run_of(entry: Entry, place: usize) -> Run {
    let left = entry.found.size();
    let (from, until) = match &entry.found {
        Found::Now(Look::Hot(slices)) => (slices[0].base, slices[slices.len() - 1].next),
        Found::Now(Look::InFile { base, next, .. }) => (*base, *next),
        Found::Read(read, _) => (entry.offset, read.next),
        _ => unreachable!("nothing has no place"),
    };
    let source = match entry.found {
        Found::Now(look) => Source::Found(look),
        Found::Read(read, share) => Source::Read(read, share),
        _ => unreachable!("nothing has no place"),
    };
    Run { place, handle: entry.handle, from, until, sent: 0, left, source, read_size: 0 }
}
