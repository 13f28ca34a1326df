use crate::io::strips::StripedWrite;
use crate::io::{FileId, Token};
use std::ffi::CString;

/// What the kernel reads while an operation is under way, kept where it is until the completion.
#[derive(Default)]
pub(super) struct Kept {
    pub iovecs: Vec<libc::iovec>,
    /// Held, never read: the kernel does.
    pub _strings: [Option<CString>; 2],
}

pub(super) enum Stage {
    /// One entry, one completion; the result is the kernel's.
    Plain,
    Syncing,
    /// Into this slot of the ring's file table; None is an ordinary descriptor.
    Opening {
        slot: Option<u32>,
        is_direct: bool,
        is_directory: bool,
    },
    Closing {
        slot: Option<u32>,
    },
    /// An entry per strip, all of the same number.
    Striped(StripedWrite),
}

pub(super) struct InFlight {
    pub token: Token,
    pub file: Option<FileId>,
    pub stage: Stage,
    pub kept: Kept,
}

/// Operations by the number that the kernel hands back. Numbers are reused.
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
        self.slots[index as usize].as_mut().expect("the kernel completes what is in flight")
    }

    pub fn remove(&mut self, index: u32) -> InFlight {
        self.free.push(index);
        self.slots[index as usize].take().expect("the kernel completes what is in flight")
    }
}
