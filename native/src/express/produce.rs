//! Batches that need no second look, from their frame into the ring, and what their request is answered.

use super::answer::Answer;
use super::asked::{is_of_message, Question};
use super::budget::Share;
use super::client::{Client, Request};
use super::links::Links;
use super::mailbox::Told;
use super::orders::{PartitionOrder, ProduceOrder};
use super::refusal::{Outcome, Refusal};
use super::steps::Sent;
use super::Express;
use crate::codec::masked::Masked;
use crate::kafka::{write_produce_answer, ProduceRequest, Stored};
use crate::log::partition::Ack;
use crate::net::ConnectionNumber;
use crate::ring::Claim;
use crate::store::Now;
use rustc_hash::{FxBuildHasher, FxHashSet};
use std::ops::Range;

/// Older ones may have consumers that do not know zstd, which is looked at.
const VERSION_MIN: i16 = 7;
/// Of one request. Beyond it TypeScript's bookkeeping costs less than ours would.
const PARTITIONS_MAX: usize = 4096;

pub struct Produce {
    /// The request without its records: what its answer repeats.
    outline: Vec<u8>,
    entries: Vec<Entry>,
    wants_answer: bool,
    /// Batches of which nothing is known yet.
    missing: usize,
    began_us: u64,
    pub due_ms: u64,
    /// JavaScript was asked for words.
    is_told: bool,
}

/// One batch of a request.
#[derive(Clone)]
pub struct Entry {
    shard: u32,
    handle: u32,
    is_log_append_time: bool,
    pub outcome: Option<Outcome>,
    pub log_start: u64,
    sent: Sent,
}

impl Entry {
    /// False: its time was over before.
    pub(super) fn hear(&mut self, links: &mut Links, Told { outcome, log_start, end_position, .. }: Told) -> bool {
        if let Some(position) = end_position {
            links.to(self.shard).steps.ended(self.handle, self.sent, position);
        }
        let is_news = self.outcome.is_none();
        if is_news {
            (self.outcome, self.log_start) = (Some(outcome), log_start);
        }
        is_news
    }

    /// For TypeScript: what became of it, and the log start there.
    pub fn told(&self) -> (Outcome, u64) {
        let mut outcome = self.outcome.clone().expect("all are known");
        if let Outcome::Stored(ack) = &mut outcome {
            ack.timestamp = self.told_time(ack);
        }
        (outcome, self.log_start)
    }

    /// A producer's own times are not told back.
    pub fn told_time(&self, ack: &Ack) -> i64 {
        if self.is_log_append_time {
            ack.timestamp
        } else {
            -1
        }
    }
}

impl Produce {
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.missing == 0
    }

    pub fn time_out(&mut self) {
        for entry in &mut self.entries {
            entry.outcome.get_or_insert(Outcome::TimedOut);
        }
        self.missing = 0;
    }

    fn is_stored(&self) -> bool {
        self.entries.iter().all(|entry| matches!(entry.outcome, Some(Outcome::Stored(_))))
    }
}

impl Express {
    /// None: somebody has to look at it, and nothing was begun.
    pub(super) fn begin_produce(
        &mut self,
        number: ConnectionNumber,
        request_number: u64,
        frame: &[u8],
    ) -> Option<(Request, Share)> {
        let mut request = std::mem::take(&mut self.produce);
        let begun = if request.read(frame) { self.append_all(number, request_number, frame, &request) } else { None };
        self.produce = request;
        begun.map(|(produce, share)| (Request::Produce(produce), share))
    }

    /// It would be begun here, if there is room.
    pub(super) fn is_plain_produce(&mut self, frame: &[u8]) -> bool {
        let mut request = std::mem::take(&mut self.produce);
        let is_plain = request.read(frame) && self.entries_of(frame, &request).is_some();
        self.produce = request;
        is_plain
    }

    fn append_all(
        &mut self,
        number: ConnectionNumber,
        request_number: u64,
        frame: &[u8],
        request: &ProduceRequest,
    ) -> Option<(Produce, Share)> {
        let mut entries = self.entries_of(frame, request)?;
        let records_size: usize = request.partitions.iter().filter_map(|one| one.records.as_ref().map(Range::len)).sum();
        let outline_size = frame.len() - records_size;
        let share = self.memory.take(outline_size + entries.len() * size_of::<Entry>())?;
        let batches =
            request.partitions.iter().map(|partition| Masked::clear(&frame[partition.records.clone().expect("looked at")]));
        let question = |entry| Question { connection: number, request: request_number, entry };
        self.append_batches(&mut entries, batches, |express, entry| express.asked.ask(question(entry)))?;
        let mut outline = Vec::with_capacity(outline_size);
        request.write_outline(frame, &mut outline);
        let produce = Produce {
            outline,
            wants_answer: request.acks != 0,
            missing: entries.len(),
            entries,
            began_us: self.now_us,
            due_ms: self.now.monotonic_ms + (request.timeout_ms.max(0) as u64).max(self.settings.produce_timeout_min_ms),
            is_told: false,
        };
        Some((produce, share))
    }

    /// None: it, or one of its batches, needs a second look.
    fn entries_of(&self, frame: &[u8], request: &ProduceRequest) -> Option<Vec<Entry>> {
        let is_plain = request.version >= VERSION_MIN && !request.is_transactional && matches!(request.acks, -1..=1);
        if !is_plain || !self.orders.takes_writes || request.partitions.is_empty() || request.partitions.len() > PARTITIONS_MAX {
            return None;
        }
        let mut entries = Vec::with_capacity(request.partitions.len());
        for topic in &request.topics {
            let order = self.orders.topic(frame, &topic.name)?;
            let rules = order.produce?;
            for partition in &request.partitions[topic.partitions.clone()] {
                let place = order.partition(partition.index)?;
                entries.push(entry_of(place, rules, Masked::clear(&frame[partition.records.clone()?]), self.now)?);
            }
        }
        are_distinct(&entries).then_some(entries)
    }

    /// All batches on their way to their logs, or none: then there is no room.
    pub(super) fn append_batches<'frame>(
        &mut self,
        entries: &mut [Entry],
        batches: impl Iterator<Item = Masked<'frame>> + Clone,
        ask: impl Fn(&mut Self, usize) -> u64,
    ) -> Option<()> {
        let claims = self.claim_all(entries, batches.clone().map(Masked::size))?;
        for (index, ((batch, claim), entry)) in batches.zip(claims).zip(entries).enumerate() {
            let ticket = ask(self, index);
            entry.sent = self.links.to(entry.shard).publish(claim, batch, entry.handle, ticket);
            self.has_appended |= entry.shard == self.links.own;
            self.counters.copied_size += batch.size() as u64;
        }
        Some(())
    }

    /// Room for all batches, or for none.
    fn claim_all(&mut self, entries: &[Entry], sizes: impl Iterator<Item = usize>) -> Option<Vec<Claim>> {
        let mut claims = Vec::with_capacity(entries.len());
        for (entry, size) in entries.iter().zip(sizes) {
            let Some(claim) = self.links.to(entry.shard).claim(entry.handle, size) else {
                entries.iter().zip(claims).for_each(|(entry, claim)| self.links.to(entry.shard).abort(claim));
                return None;
            };
            claims.push(claim);
        }
        Some(claims)
    }

    /// What became of a batch. Its request may have been answered, as its time was over.
    pub(super) fn appended(&mut self, told: Told) {
        if is_of_message(told.ticket) {
            return self.message_appended(told);
        }
        let Question { connection, request, entry } = self.asked.answered(told.ticket);
        let Some(client) = self.clients.get_mut(&connection) else { return };
        let Some(Request::Produce(produce)) = client.request(request) else { return };
        produce.missing -= usize::from(produce.entries[entry].hear(&mut self.links, told));
        if produce.missing == 0 {
            self.stir(connection);
        }
    }

    /// Answers of those that are done; of what was refused TypeScript is asked for them.
    pub(super) fn answer_produces(&mut self, number: ConnectionNumber, client: &mut Client) {
        let first = client.first;
        for (request, at) in client.requests.iter_mut().zip(first..) {
            let Request::Produce(produce) = request else { continue };
            if !produce.is_done() || produce.is_told {
                continue;
            }
            self.observe_produce(&produce.entries, produce.began_us);
            if produce.is_stored() {
                let bytes = if produce.wants_answer { self.stored(produce) } else { Vec::new() };
                *request = Request::Answer(Answer::new(bytes));
            } else {
                produce.is_told = true;
                self.refusals.push_back(refusal_of(number, at, produce));
            }
        }
    }

    /// How long it took, unless all of it was refused: that takes no time, and would make those look quick that wait for the log.
    pub(super) fn observe_produce(&mut self, entries: &[Entry], began_us: u64) {
        if entries.iter().any(|entry| !matches!(entry.outcome, Some(Outcome::Refused(_)))) {
            self.times.observe(self.now_us.saturating_sub(began_us) as f64 / 1e6);
        }
    }

    fn stored(&mut self, produce: &Produce) -> Vec<u8> {
        let told = produce.entries.iter().map(|entry| {
            let Some(Outcome::Stored(ack)) = &entry.outcome else { unreachable!("all were stored") };
            Stored {
                error_code: 0,
                base_offset: ack.base as i64,
                log_append_time_ms: entry.told_time(ack),
                log_start: entry.log_start as i64,
            }
        });
        let told: Vec<Stored> = told.collect();
        let is_read = self.produce.read(&produce.outline);
        assert!(is_read, "an outline is read as its request was");
        let mut bytes = Vec::with_capacity(produce.outline.len() + told.len() * 64);
        write_produce_answer(&self.produce, &produce.outline, &told, &mut bytes);
        bytes
    }

    /// JavaScript has written the answer to a request that was refused: nothing, if nobody wants one.
    pub fn tell(&mut self, number: ConnectionNumber, request: u64, answer: Vec<u8>) {
        let told = self.clients.get_mut(&number).and_then(|client| client.request(request));
        if let Some(request) = told {
            *request = Request::Answer(Answer::new(answer));
            self.stir(number);
        }
    }

    pub fn take_refusal(&mut self) -> Option<Refusal> {
        self.refusals.pop_front()
    }
}

/// None: the batch needs a second look.
pub(super) fn entry_of(place: PartitionOrder, rules: ProduceOrder, batch: Masked, now: Now) -> Option<Entry> {
    let entry = Entry {
        shard: place.shard,
        handle: place.handle,
        is_log_append_time: rules.is_log_append_time,
        outcome: None,
        log_start: 0,
        sent: Sent::default(),
    };
    rules.takes(batch, now).then_some(entry)
}

/// One batch of each partition for one request: most have one batch, or few.
pub(super) fn are_distinct(entries: &[Entry]) -> bool {
    if entries.len() < 2 {
        return true;
    }
    let mut places = FxHashSet::with_capacity_and_hasher(entries.len(), FxBuildHasher);
    entries.iter().all(|entry| places.insert((entry.shard, entry.handle)))
}

fn refusal_of(connection: ConnectionNumber, request: u64, produce: &Produce) -> Refusal {
    let outcomes = produce.entries.iter().map(Entry::told).collect();
    Refusal { connection, request, outline: produce.outline.clone(), outcomes }
}
