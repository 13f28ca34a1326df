//! What `UringIo` remembers about each operation that the kernel has not completed yet. A completion carries only a number and a
//! result. That number is an index into `InFlightTable`, which has the submitter's token, the `Stage` that says what to do with
//! the result, and the memory that the kernel uses until then.

use super::direct_writes::DirectWrite;
use crate::io::{FileId, SharedSlice, Token};
use std::ffi::CString;

/// Memory that the kernel uses while an operation is in flight. It must stay at the same address until completion.
#[derive(Default)]
pub(super) struct Retained {
    pub iovecs: Vec<libc::iovec>,
    /// The source of a write, the target of a read and path strings. They are only kept alive here.
    pub _source: Vec<SharedSlice>,
    pub _target: Option<SharedSlice>,
    pub _strings: [Option<CString>; 2],
}

pub(super) enum Stage {
    /// One entry with one completion, whose result is passed through.
    Plain,
    Syncing,
    /// Opening into this slot of the ring's file table, or as an ordinary descriptor if `None`.
    Opening {
        slot: Option<u32>,
        is_direct: bool,
        is_directory: bool,
    },
    Closing {
        slot: Option<u32>,
    },
    /// The two steps of a durable write of this size.
    WritingBeforeSync {
        size: u64,
    },
    SyncingWrite {
        size: u64,
    },
    Direct(DirectWrite),
}

pub(super) struct InFlight {
    pub token: Token,
    pub file: Option<FileId>,
    pub stage: Stage,
    pub retained: Retained,
}

/// Operations in flight, indexed by the user data that the kernel returns. Indices are reused.
#[derive(Default)]
pub(super) struct InFlightTable {
    slots: Vec<Option<InFlight>>,
    free: Vec<u32>,
}

impl InFlightTable {
    pub fn insert(&mut self, operation: InFlight) -> u32 {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        self.slots[index as usize] = Some(operation);
        index
    }

    pub fn get_mut(&mut self, index: u32) -> &mut InFlight {
        self.slots[index as usize].as_mut().expect("a completion refers to an operation in flight")
    }

    pub fn remove(&mut self, index: u32) -> InFlight {
        self.free.push(index);
        self.slots[index as usize].take().expect("a completion refers to an operation in flight")
    }
}
