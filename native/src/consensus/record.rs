//! The records that the Raft engine stores in the metadata journal.
//!
//! ```text
//! 256 snapshot    index u64 · term u64 · voters u32, u64 each · learners u32, u64 each · content u32 + bytes
//! 257 hard state  term u64 · vote u64 · commit u64
//! 258 entry       index u64 · term u64 · content u32 + bytes
//! 259 member change  index u64 · term u64 · kind u32 · member u64
//! 260 own member id  member u64
//! ```
//! Kinds below 256 are cluster metadata records, which are opaque to the engine. They appear only inside `content`.

use super::members::{MemberChange, MemberChangeKind};
use crate::storage::journal::metadata::Record;
use crate::storage::types::fields::{FieldReader, FieldWriter};

const SNAPSHOT: u16 = 256;
const HARD_STATE: u16 = 257;
const ENTRY: u16 = 258;
const MEMBER_CHANGE: u16 = 259;
const OWN_MEMBER: u16 = 260;

/// The state up to `index`, as records that reproduce the same metadata image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    pub index: u64,
    pub term: u64,
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
    pub content: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: u64,
    pub vote: u64,
    pub commit: u64,
}

/// One Raft log entry. The first entry of a new leader and a member change have empty content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEntry {
    pub index: u64,
    pub term: u64,
    pub content: Vec<u8>,
    pub change: Option<MemberChange>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineRecord {
    Snapshot(Snapshot),
    HardState(HardState),
    Entry(LogEntry),
    /// The member id under which this node joined. The founder's journal has none.
    OwnMember(u64),
}

impl EngineRecord {
    #[must_use]
    pub fn encode(&self) -> Record {
        let mut fields = FieldWriter::default();
        let kind = match self {
            Self::Snapshot(snapshot) => {
                fields.u64(snapshot.index);
                fields.u64(snapshot.term);
                write_ids(&snapshot.voters, &mut fields);
                write_ids(&snapshot.learners, &mut fields);
                fields.sized(&snapshot.content);
                SNAPSHOT
            }
            Self::HardState(HardState { term, vote, commit }) => {
                [*term, *vote, *commit].iter().for_each(|value| fields.u64(*value));
                HARD_STATE
            }
            Self::Entry(LogEntry { index, term, change: Some(change), .. }) => {
                fields.u64(*index);
                fields.u64(*term);
                fields.u32(change.kind as u32);
                fields.u64(change.member);
                MEMBER_CHANGE
            }
            Self::OwnMember(member) => {
                fields.u64(*member);
                OWN_MEMBER
            }
            Self::Entry(LogEntry { index, term, content, change: None }) => {
                fields.u64(*index);
                fields.u64(*term);
                fields.sized(content);
                ENTRY
            }
        };
        Record { kind, bytes: fields.bytes }
    }

    /// Returns `None` if the kind is unknown or the record is malformed.
    #[must_use]
    pub fn decode(record: &Record) -> Option<Self> {
        let mut fields = FieldReader::new(&record.bytes);
        let decoded = match record.kind {
            SNAPSHOT => Self::Snapshot(Snapshot {
                index: fields.u64()?,
                term: fields.u64()?,
                voters: read_ids(&mut fields)?,
                learners: read_ids(&mut fields)?,
                content: fields.sized()?.to_vec(),
            }),
            HARD_STATE => Self::HardState(HardState { term: fields.u64()?, vote: fields.u64()?, commit: fields.u64()? }),
            ENTRY => Self::Entry(LogEntry {
                index: fields.u64()?,
                term: fields.u64()?,
                content: fields.sized()?.to_vec(),
                change: None,
            }),
            MEMBER_CHANGE => Self::Entry(LogEntry {
                index: fields.u64()?,
                term: fields.u64()?,
                content: Vec::new(),
                change: Some(MemberChange { kind: MemberChangeKind::from_code(fields.u32()?)?, member: fields.u64()? }),
            }),
            OWN_MEMBER => Self::OwnMember(fields.u64()?),
            _ => return None,
        };
        (fields.left() == 0).then_some(decoded)
    }
}

fn write_ids(ids: &[u64], fields: &mut FieldWriter) {
    fields.u32(ids.len() as u32);
    ids.iter().for_each(|id| fields.u64(*id));
}

fn read_ids(fields: &mut FieldReader<'_>) -> Option<Vec<u64>> {
    let count = fields.u32()?;
    // Read the ids one at a time, so that a corrupt count runs out of input before it causes a large allocation.
    (0..count).map(|_| fields.u64()).collect()
}
