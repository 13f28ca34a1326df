//! The errands of scouts (`log/scouts.rs`): a thread brings a stretch of a segment into the page cache and checks it there. A reader who has
//! caught up with its scout waits for it, where it would else have the kernel read the same bytes into small pages.
//!
//! A scout tells no errors: it stops before whatever is wrong, and its reader gets there by `read.rs`, which says what it is.

use super::examiner::BatchExaminer;
use super::read::FileRead;
use super::{Event, Finished, ReadBytes, Store};
use crate::io::{Examination, FileId, Op};
use crate::log::open_files::FileKey;
use crate::log::scouts::{ScoutId, Scouts};
use crate::log::verified::{BatchStart, Step};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// Each takes a thread of the Io.
const UNDER_WAY_MAX: usize = 2;

/// Holds a lease on its file.
pub(super) struct Errand {
    scout: ScoutId,
    file: FileId,
    from: BatchStart,
    until: u64,
    spent: Range<u64>,
}

/// What goes on when a scout is back.
pub(super) enum Follower {
    Read(FileRead),
    ReadInPlace(FileRead),
    /// Is told that nothing was read, and looks again.
    Look {
        ticket: u64,
        offset: u64,
    },
}

pub(super) struct Scouting {
    pub scouts: Scouts,
    /// One for each scout at most.
    line: VecDeque<Errand>,
    under_way_count: usize,
    /// Requests bound their number.
    followers: Vec<(ScoutId, Follower)>,
}

impl Scouting {
    pub fn new(stride: u64) -> Self {
        Self { scouts: Scouts::new(stride), line: VecDeque::new(), under_way_count: 0, followers: Vec::new() }
    }

    /// In their order: each holds a lease that a cut may be waiting for.
    fn next(&mut self) -> Option<Errand> {
        if self.under_way_count == UNDER_WAY_MAX {
            return None;
        }
        let errand = self.line.pop_front()?;
        self.under_way_count += 1;
        Some(errand)
    }
}

impl Store {
    /// These batches were found in their place.
    pub(super) fn reader_found(&mut self, key: FileKey, step: Step) {
        if let Some(scout) = self.scouting.scouts.follow(key, step, self.now.monotonic_ms) {
            self.send_scout(scout);
        }
    }

    /// These batches had to be read.
    pub(super) fn reader_read(&mut self, key: FileKey, step: Step) {
        match self.scouting.scouts.follow(key, step, self.now.monotonic_ms) {
            Some(scout) if self.scouting.scouts.lead(scout).is_some_and(|lead| self.is_mostly_gone(key, lead)) => {
                self.scouting.scouts.dismiss(scout, self.now.monotonic_ms);
            }
            Some(scout) => self.send_scout(scout),
            None => self.scouting.scouts.begin(key, step, self.now.monotonic_ms),
        }
    }

    /// For whom `look` has found nothing. True: a scout is about to bring it, and an `Event::Read` without bytes tells when to look again.
    pub fn await_scout(&mut self, partition: u32, ticket: u64, offset: u64) -> bool {
        self.follow_scout(partition, offset, Follower::Look { ticket, offset })
    }

    /// False: none is out for this offset.
    pub(super) fn follow_scout(&mut self, partition: u32, offset: u64, follower: Follower) -> bool {
        let scout = self.key_of(partition, offset).and_then(|key| self.scouting.scouts.out_for(key, offset));
        self.scouting.followers.extend(scout.map(|scout| (scout, follower)));
        scout.is_some()
    }

    fn send_scout(&mut self, scout: ScoutId) {
        if let Some(errand) = self.errand_of(scout) {
            self.scouting.line.push_back(errand);
            self.start_errands();
            // A reader who was answered at once gives the store no turn.
            self.io.flush();
        }
    }

    fn errand_of(&mut self, scout: ScoutId) -> Option<Errand> {
        let key = scout.key;
        // What changes files waits until nobody reads them.
        let size = self.written_part(key).filter(|_| !self.controls.contains_key(&key.partition))?.size;
        let is_growing = self.partition(key.partition)?.written.segment == key.base;
        loop {
            let (from, until) = self.scouting.scouts.due(scout, size, is_growing)?;
            if let Some(to) = self.known_in_memory(key, from.position, until) {
                self.scouting.scouts.skip(scout, to);
                continue;
            }
            let file = self.open_files.lease(key)?;
            // Where what is written stays in the page cache, what is read does too.
            let is_fresh = self.verified.scout(key, until) && !self.io.keeps_filled(until - from.position);
            let spent = self.scouting.scouts.set_out(scout, is_fresh);
            return Some(Errand { scout, file, from, until, spent });
        }
    }

    /// How far from there all is checked and in memory, but for holes that `mend.rs` is for: if that is half the way at least.
    fn known_in_memory(&mut self, key: FileKey, from: u64, until: u64) -> Option<BatchStart> {
        let to = self.verified.reach(key, from..until).filter(|to| to.position - from >= (until - from).div_ceil(2))?;
        (!self.is_mostly_gone(key, from..to.position)).then_some(to)
    }

    fn start_errands(&mut self) {
        while let Some(Errand { scout, file, from, until, spent }) = self.scouting.next() {
            // What was known of these bytes has left memory with them, and the device may give others.
            self.verified.doubt(scout.key, from.position..until);
            self.verified.doubt(scout.key, spent.clone());
            let epochs = self.live(scout.key.partition).epochs.clone();
            let examiner = Arc::new(Mutex::new(BatchExaminer::new(from, until, epochs)));
            let examination = Examination { range: from.position..until, spent, examiner: examiner.clone() };
            let files = self.files.clone();
            self.tasks.spawn(self.io.as_mut(), async move {
                // What it has seen before an error holds.
                let _ = files.call(Op::Examine { file, examination }).await;
                let whole = examiner.lock().expect("no examiner panics").steps();
                Finished::Scouted { scout, whole }
            });
        }
    }

    pub(super) fn scout_back(&mut self, scout: ScoutId, whole: &[Step]) {
        let key = scout.key;
        self.open_files.release(key);
        self.scouting.under_way_count -= 1;
        for step in whole {
            self.verified.note(key, step.from, step.to);
            self.counters.scouted_bytes += step.size() as u64;
        }
        self.scouting.scouts.come_back(scout, whole.last().map(|step| step.to));
        let followers: Vec<_> = self.scouting.followers.extract_if(.., |(awaited, _)| *awaited == scout).collect();
        for (_, follower) in followers {
            match follower {
                Follower::Read(read) => self.read_file(read),
                Follower::ReadInPlace(read) => self.lend_or_read(read),
                Follower::Look { ticket, offset } => {
                    self.events.push(Event::Read { partition: key.partition, ticket, result: Ok(ReadBytes::none(offset, 0)) });
                }
            }
        }
        self.send_scout(scout);
        self.start_errands();
    }
}
