//! Raft works on the metadata log in memory, and a file, the *journal*, is brought up to date in the background. This module
//! tracks what the journal still lacks, and holds back the Raft messages that must wait for it (durability.md rule 12).
//!
//! One write runs at a time, and takes everything that has changed since the last one began. There is no queue of writes:
//! while the disk hangs, only the log in memory grows. A message is sent when a crash can no longer make it untrue:
//!
//! | Message | Waits for |
//! |---|---|
//! | a heartbeat response, a rejected append | nothing, so a slow disk does not look like a dead node |
//! | a leader's heartbeat, append or snapshot | its term, so that no term has two leaders. The entries are written in parallel |
//! | an acknowledgement, any vote or request for one | every write that is due, so a node with a hung disk joins no election |
//!
//! A node with several drives keeps a copy of the journal on each (rule 54). A write goes to one copy after the other, and a copy
//! that fails is dropped unless it was the last. Each write adds a *frame* with the next *sequence* number, which is the same in
//! all copies. So the copy with the highest sequence is the newest.

use super::record::{EngineRecord, LogEntry};
use super::stored::StoredLog;
use crate::io::disk::task::{Files, block_on};
use crate::io::{Io, IoResult};
use crate::storage::journal::metadata::{MetadataJournal, Record};
use raft::eraftpb::{Message, MessageType};
use std::path::PathBuf;

/// Once entries of this size wait for a write to begin, the node takes no more.
const UNWRITTEN_SIZE_MAX: usize = 64 << 20;

/// How far one write brings the journal.
#[derive(Clone, Copy, PartialEq)]
struct Progress {
    /// The journal's log equals the one in memory up to this index.
    index: u64,
    term: u64,
    vote: u64,
}

pub struct Persistence {
    /// The copies of the journal. `None` while a write has them.
    copies: Option<Vec<MetadataJournal>>,
    /// The directories of the copies, and their size and last sequence, as of the last finished write.
    directories: Vec<PathBuf>,
    journal_size: u64,
    last_sequence: u64,
    durable: Progress,
    /// Includes the write in flight.
    begun: Progress,
    /// The log in memory does not continue the journal's, which must be replaced.
    needs_rewrite: bool,
    unwritten_size: usize,
    /// Both lists keep only the latest message of each kind for each member. Raft tolerates the loss of the others.
    held_for_this_write: Vec<Message>,
    held_for_next_write: Vec<Message>,
}

/// One write to the journal. It owns all that it needs, so Raft keeps running meanwhile.
pub struct JournalWrite {
    copies: Vec<MetadataJournal>,
    /// The records of a whole new journal.
    rewrite: Option<Vec<Record>>,
    /// The records that the present journal lacks, unless it must be replaced. If the list is empty, a commit marker is written:
    /// an empty frame that records the previous one as durable.
    append: Option<Vec<Record>>,
}

pub struct FinishedWrite {
    copies: Vec<(MetadataJournal, IoResult<()>)>,
}

impl JournalWrite {
    pub async fn run(mut self, files: Files) -> FinishedWrite {
        let mut copies = Vec::new();
        for mut journal in std::mem::take(&mut self.copies) {
            let result = self.write(&mut journal, &files).await;
            if result.is_err() {
                // An open file would keep the operator from unmounting the drive.
                let _ = journal.close(&files).await;
            }
            copies.push((journal, result));
        }
        FinishedWrite { copies }
    }

    async fn write(&self, journal: &mut MetadataJournal, files: &Files) -> IoResult<()> {
        if let Some(records) = &self.rewrite {
            let result = journal.rewrite(files, records).await;
            // A full disk leaves the old journal usable, and only postpones a compaction.
            if result.is_ok() || journal.failure().is_some() || self.append.is_none() {
                return result;
            }
        }
        match self.append.as_deref() {
            None | Some([]) => journal.write_commit_marker(files).await,
            Some(records) => journal.append(files, records).await,
        }
    }
}

impl Persistence {
    /// `stored` is the log that the journal holds.
    pub fn new(journal: MetadataJournal, stored: &StoredLog) -> Self {
        Self {
            directories: vec![journal.directory().to_owned()],
            journal_size: journal.size(),
            last_sequence: journal.last_sequence(),
            copies: Some(vec![journal]),
            durable: Progress::of(stored),
            begun: Progress::of(stored),
            needs_rewrite: false,
            unwritten_size: 0,
            held_for_this_write: Vec::new(),
            held_for_next_write: Vec::new(),
        }
    }

    pub fn journal_size(&self) -> u64 {
        self.journal_size
    }

    pub fn directories(&self) -> &[PathBuf] {
        &self.directories
    }

    /// Replaces the copies with new ones in these directories. If a `JournalWrite` is running, the caller must abandon it,
    /// because it still holds the old copies.
    pub fn keep_copies_in(&mut self, directories: Vec<PathBuf>) {
        assert!(!directories.is_empty(), "the metadata log needs at least one copy");
        // The running write may have added a frame to some of the old copies.
        self.last_sequence += 1;
        self.copies =
            Some(directories.iter().map(|directory| MetadataJournal::unwritten(directory, self.last_sequence)).collect());
        self.directories = directories;
        self.held_for_next_write.append(&mut self.held_for_this_write);
        self.on_replaced();
    }

    pub fn durable_index(&self) -> u64 {
        self.durable.index
    }

    pub fn is_full(&self) -> bool {
        self.unwritten_size >= UNWRITTEN_SIZE_MAX
    }

    /// A new commit index alone needs no write. It is persisted with the next one.
    pub fn needs_write(&self, stored: &StoredLog) -> bool {
        self.needs_rewrite || self.begun != Progress::of(stored)
    }

    /// Call when an entry is put into the log in memory, where it may replace others.
    pub fn on_entry(&mut self, entry: &LogEntry) {
        self.unwritten_size += size_of::<LogEntry>() + entry.content.len();
        self.begun.index = self.begun.index.min(entry.index - 1);
        self.durable.index = self.durable.index.min(entry.index - 1);
    }

    /// Call when the whole log in memory is replaced.
    pub fn on_replaced(&mut self) {
        self.needs_rewrite = true;
        (self.begun.index, self.durable.index) = (0, 0);
    }

    /// Returns the message if it may be sent now. Otherwise `end_write` returns it later.
    pub fn release_or_hold(&mut self, message: Message, stored: &StoredLog) -> Option<Message> {
        let is_safe = match message.get_msg_type() {
            MessageType::MsgHeartbeatResponse => true,
            MessageType::MsgAppendResponse => message.reject,
            MessageType::MsgHeartbeat | MessageType::MsgAppend | MessageType::MsgSnapshot | MessageType::MsgTimeoutNow => {
                message.term <= self.durable.term
            }
            _ => false,
        };
        let needs_write = self.needs_write(stored);
        if is_safe || (!needs_write && self.copies.is_some()) {
            return Some(message);
        }
        let held = if needs_write { &mut self.held_for_next_write } else { &mut self.held_for_this_write };
        held.retain(|other| (other.to, other.msg_type) != (message.to, message.msg_type));
        held.push(message);
        None
    }

    /// Drops the held messages, because the member that they speak for has been replaced.
    pub fn drop_held(&mut self) {
        self.held_for_this_write.clear();
        self.held_for_next_write.clear();
    }

    /// Begins the write that brings the journal up to `stored`. `compacted` is the same log with a later snapshot.
    pub fn begin_write(&mut self, stored: &StoredLog, compacted: Option<&StoredLog>) -> JournalWrite {
        let copies = self.copies.take().expect("only one journal write runs at a time");
        let rewrite = compacted.or(self.needs_rewrite.then_some(stored)).map(StoredLog::encode);
        let append = (!self.needs_rewrite).then(|| self.missing_records(stored));
        self.begun = Progress::of(stored);
        (self.needs_rewrite, self.unwritten_size) = (false, 0);
        self.held_for_this_write = std::mem::take(&mut self.held_for_next_write);
        JournalWrite { copies, rewrite, append }
    }

    fn missing_records(&self, stored: &StoredLog) -> Vec<Record> {
        if !self.needs_write(stored) {
            return Vec::new();
        }
        let unwritten = &stored.entries[(self.begun.index - stored.snapshot.index) as usize..];
        let entries = unwritten.iter().map(|entry| EngineRecord::Entry(entry.clone()));
        entries.chain([EngineRecord::HardState(stored.hard_state)]).map(|record| record.encode()).collect()
    }

    /// Returns the messages that have waited for the write.
    pub fn end_write(&mut self, FinishedWrite { mut copies }: FinishedWrite) -> IoResult<Vec<Message>> {
        if copies.iter().any(|(_, result)| result.is_ok()) {
            copies.retain(|(_, result)| result.is_ok());
        }
        let result = copies[0].1;
        let copies: Vec<MetadataJournal> = copies.into_iter().map(|(journal, _)| journal).collect();
        self.directories.retain(|directory| copies.iter().any(|journal| journal.directory() == directory));
        self.journal_size = copies.iter().map(MetadataJournal::size).min().unwrap_or(0);
        self.last_sequence = copies.iter().map(MetadataJournal::last_sequence).max().unwrap_or(0);
        // A copy whose drive was too full for a rewrite got an append instead, or no frame at all. If its sequence now differs
        // from the others', all copies are written anew below, so that sequences stay comparable.
        let is_out_of_step = copies.iter().any(|journal| journal.last_sequence() != self.last_sequence);
        self.copies = Some(copies);
        result?;
        self.durable = self.begun;
        let released = std::mem::take(&mut self.held_for_this_write);
        if is_out_of_step {
            self.keep_copies_in(self.directories.clone());
        }
        Ok(released)
    }

    /// Closes the files. The next write opens them again.
    pub fn close_file(&mut self, io: &mut dyn Io) -> IoResult<()> {
        let mut copies = self.copies.take().expect("no journal write is running");
        let (copies, result) = block_on(io, |files| async move {
            let mut result = Ok(());
            for journal in &mut copies {
                result = result.and(journal.close(&files).await);
            }
            (copies, result)
        });
        self.copies = Some(copies);
        result
    }
}

impl Progress {
    fn of(stored: &StoredLog) -> Self {
        Self { index: stored.last_index(), term: stored.hard_state.term, vote: stored.hard_state.vote }
    }
}
