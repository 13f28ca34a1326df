//! What has to be read before it is sent: from files, into memory that is bounded, checked by the store. Who finds no memory waits in line.

use super::answer::Source;
use super::asked::Question;
use super::client::Request;
use super::fetch::Found;
use super::Express;
use crate::store::{Look, ReadBytes, ReadError, ReadOutcome, Store};

/// At a time. A larger batch is read whole.
pub const READ_SIZE: usize = 1 << 20;

#[derive(Clone, Copy)]
pub struct Wanted {
    pub handle: u32,
    pub from: u64,
    pub until: u64,
    pub size: usize,
    /// It is answered now, with or without: a turn that comes later finds nobody.
    pub is_hurried: bool,
}

/// What becomes of a wish to read.
pub enum Reading {
    Begun,
    /// It is in ring memory by now.
    Found(Look),
    /// Whoever asked stands in line, unless it was in a hurry.
    NoRoom,
    Failed(ReadError),
}

impl Express {
    pub(super) fn read_first(&mut self, store: &mut Store, question: Question, wanted: Wanted) -> Reading {
        let share = match wanted.is_hurried {
            true => self.line.pass(&self.budget, question.connection, wanted.size),
            false => self.line.take(&self.budget, question.connection, wanted.size),
        };
        let Some(share) = share else { return Reading::NoRoom };
        let ticket = self.asked.ask(question);
        let found = match store.read(wanted.handle, ticket, wanted.from, wanted.until, wanted.size) {
            ReadOutcome::Pending => {
                self.reads.insert(ticket, share);
                self.has_asked = true;
                return Reading::Begun;
            }
            ReadOutcome::Hot(slices) => Reading::Found(Look::Hot(slices)),
            ReadOutcome::Failed(error) => Reading::Failed(error),
            // It was cut meanwhile.
            ReadOutcome::Empty | ReadOutcome::Lent(_) => Reading::Failed(ReadError::UnknownPartition),
        };
        self.asked.answered(ticket);
        found
    }

    /// True: it is on its way into the page cache, from where it can be sent without any memory of ours. Ends as a read that found nothing.
    pub(super) fn await_scout(&mut self, store: &mut Store, question: Question, handle: u32, offset: u64) -> bool {
        let ticket = self.asked.ask(question);
        let is_coming = self.settings.sends_files && store.await_scout(handle, ticket, offset);
        if !is_coming {
            self.asked.answered(ticket);
        }
        is_coming
    }

    pub(super) fn read_done(&mut self, ticket: u64, result: Result<ReadBytes, ReadError>) {
        let question = self.asked.answered(ticket);
        let share = self.reads.remove(&ticket);
        let share = || share.expect("memory that was read into");
        let Some(client) = self.clients.get_mut(&question.connection) else { return };
        let is_blocked = client.is_blocked;
        match client.request(question.request) {
            Some(Request::Fetch(fetch)) => {
                let entry = &mut fetch.entries[question.entry];
                fetch.reads_count -= 1;
                entry.found = match result {
                    Ok(read) if read.room_wanted > 0 => {
                        entry.read_size = read.room_wanted;
                        Found::Nothing
                    }
                    Ok(read) if read.size == 0 => Found::Nothing,
                    Ok(read) => Found::Read(read, share()),
                    Err(error) => Found::Failed(self.settings.read_codes.of(&error)),
                };
            }
            Some(Request::Answer(answer)) => {
                let run = answer.run().expect("what is read for an answer is its next run");
                run.source = match result {
                    Ok(read) if read.room_wanted > 0 => {
                        run.read_size = read.room_wanted;
                        Source::Away
                    }
                    // Whoever is slow holds no memory: by now it is in the page cache.
                    Ok(_) if is_blocked => Source::Log,
                    Ok(read) => Source::Read(read, share()),
                    Err(_) => Source::Lost,
                };
            }
            Some(Request::Produce(_)) | None => {}
        }
        self.stir(question.connection);
    }

    /// There may be memory for those who wait for it.
    pub(super) fn call_in_line(&mut self) {
        while let Some(number) = self.line.call(&self.budget) {
            self.stir(number);
        }
    }
}
