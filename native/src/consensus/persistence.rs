//! Tracks what the journal lacks of the log in memory, and holds back the messages that must wait for it (durability.md
//! rule 12).
//!
//! One write runs at a time, and takes everything that has changed since the last one began. There is no queue of writes:
//! while the disk hangs, only the log in memory grows. A message is sent when a crash can no longer make it untrue:
//!
//! | Message | Waits for |
//! |---|---|
//! | a heartbeat response, a rejected append | nothing, so a slow disk does not look like a dead node |
//! | a leader's heartbeat, append or snapshot | its term, so that no term has two leaders. The entries are written in parallel |
//! | an acknowledgement, any vote or request for one | every write that is due, so a node with a hung disk joins no election |

use super::record::{EngineRecord, LogEntry};
use super::stored::StoredLog;
use crate::io::disk::task::{block_on, Files};
use crate::io::{Io, IoResult};
use crate::storage::journal::metadata::{MetadataJournal, Record};
use raft::eraftpb::{Message, MessageType};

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
    /// `None` while a write has it.
    journal: Option<MetadataJournal>,
    journal_size: u64,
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
    journal: MetadataJournal,
    /// The records of a whole new journal.
    rewrite: Option<Vec<Record>>,
    /// The records that the present journal lacks, unless it must be replaced. Without any, the commit marker is written.
    append: Option<Vec<Record>>,
}

pub struct FinishedWrite {
    journal: MetadataJournal,
    result: IoResult<()>,
}

impl JournalWrite {
    pub async fn run(mut self, files: Files) -> FinishedWrite {
        let result = self.write(&files).await;
        FinishedWrite { journal: self.journal, result }
    }

    async fn write(&mut self, files: &Files) -> IoResult<()> {
        if let Some(records) = &self.rewrite {
            let result = self.journal.rewrite(files, records).await;
            // A full disk leaves the old journal usable, and only postpones a compaction.
            if result.is_ok() || self.journal.failure().is_some() || self.append.is_none() {
                return result;
            }
        }
        match self.append.as_deref() {
            None | Some([]) => self.journal.write_commit_marker(files).await,
            Some(records) => self.journal.append(files, records).await,
        }
    }
}

impl Persistence {
    /// `stored` is the log that the journal holds.
    pub fn new(journal: MetadataJournal, stored: &StoredLog) -> Self {
        Self {
            journal_size: journal.size(),
            journal: Some(journal),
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
        if is_safe || (!needs_write && self.journal.is_some()) {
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
        let journal = self.journal.take().expect("only one journal write runs at a time");
        let rewrite = compacted.or(self.needs_rewrite.then_some(stored)).map(StoredLog::encode);
        let append = (!self.needs_rewrite).then(|| self.missing_records(stored));
        self.begun = Progress::of(stored);
        (self.needs_rewrite, self.unwritten_size) = (false, 0);
        self.held_for_this_write = std::mem::take(&mut self.held_for_next_write);
        JournalWrite { journal, rewrite, append }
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
    pub fn end_write(&mut self, FinishedWrite { journal, result }: FinishedWrite) -> IoResult<Vec<Message>> {
        self.journal_size = journal.size();
        self.journal = Some(journal);
        result?;
        self.durable = self.begun;
        Ok(std::mem::take(&mut self.held_for_this_write))
    }

    /// Closes the file. The next write opens it again.
    pub fn close_file(&mut self, io: &mut dyn Io) -> IoResult<()> {
        let mut journal = self.journal.take().expect("no journal write is running");
        let (journal, result) = block_on(io, |files| async move {
            let result = journal.close(&files).await;
            (journal, result)
        });
        self.journal = Some(journal);
        result
    }
}

impl Progress {
    fn of(stored: &StoredLog) -> Self {
        Self { index: stored.last_index(), term: stored.hard_state.term, vote: stored.hard_state.vote }
    }
}
