//! The table of open files that the io_uring and thread pool implementations of `Io` share. Callers know a file only by its
//! `FileId`. The table maps that to a descriptor or an io_uring slot (`T`), and counts the file's operations in flight, so that a
//! close can wait for them.
//!
//! The low 20 bits of an id are an index into the table, and the high 12 bits count the uses of that entry. If the first file in
//! entry 5 is closed and another takes its place, the old id (use 1, entry 5) does not match the new one (use 2, entry 5).

use crate::io::{FileId, Token};

const INDEX_BITS: u32 = 20;
const INDEX_MASK: u32 = (1 << INDEX_BITS) - 1;

/// An open file of an `Io`, with its count of operations in flight.
pub(in crate::io) struct OpenFile<T> {
    target: T,
    pub is_direct: bool,
    is_directory: bool,
    in_flight: u32,
    /// Set once Close has been submitted. New operations no longer find the file, and it is closed after the last operation
    /// in flight. Otherwise an operation that the kernel has not started yet would find its file gone.
    closing: Option<Token>,
}

struct Slot<T> {
    generation: u32,
    file: Option<OpenFile<T>>,
}

/// Open files by `FileId`. The upper bits of an id hold a generation that changes whenever the slot is reused, so a stale id
/// causes an error instead of addressing a different file.
pub(in crate::io) struct FileTable<T> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
}

impl<T: Copy> FileTable<T> {
    pub fn new() -> Self {
        Self { slots: Vec::new(), free: Vec::new() }
    }

    pub fn insert(&mut self, target: T, is_direct: bool, is_directory: bool) -> FileId {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { generation: 0, file: None });
            self.slots.len() as u32 - 1
        });
        assert!(index <= INDEX_MASK, "too many open files for a FileId");
        let slot = &mut self.slots[index as usize];
        slot.generation = slot.generation.wrapping_add(1) & (u32::MAX >> INDEX_BITS);
        slot.file = Some(OpenFile { target, is_direct, is_directory, in_flight: 0, closing: None });
        FileId(slot.generation << INDEX_BITS | index)
    }

    fn get(&self, id: FileId) -> Option<&OpenFile<T>> {
        let slot = self.slots.get((id.0 & INDEX_MASK) as usize)?;
        slot.file.as_ref().filter(|_| slot.generation == id.0 >> INDEX_BITS)
    }

    fn get_mut(&mut self, id: FileId) -> Option<&mut OpenFile<T>> {
        let slot = self.slots.get_mut((id.0 & INDEX_MASK) as usize)?;
        slot.file.as_mut().filter(|_| slot.generation == id.0 >> INDEX_BITS)
    }

    /// The file, unless it was closed or is about to be.
    pub fn find(&self, id: FileId) -> Option<&OpenFile<T>> {
        self.get(id).filter(|file| file.closing.is_none())
    }

    /// The underlying descriptor or slot of an open file. Also valid while its Close is pending.
    pub fn target(&self, id: FileId) -> T {
        self.get(id).expect("the file is open").target
    }

    pub fn is_direct(&self, id: FileId) -> bool {
        self.get(id).expect("the file is open").is_direct
    }

    pub fn is_directory(&self, id: FileId) -> bool {
        self.get(id).expect("the file is open").is_directory
    }

    pub fn begin(&mut self, id: FileId) {
        self.get_mut(id).expect("the file is open").in_flight += 1;
    }

    /// Records that an operation on the file has completed. Returns the token of a pending Close that can now proceed.
    pub fn end(&mut self, id: FileId) -> Option<Token> {
        let file = self.get_mut(id).expect("a file outlives its operations");
        file.in_flight -= 1;
        file.closing.filter(|_| file.in_flight == 0)
    }

    /// Retires the id. Returns true if the file can be closed immediately; otherwise `end` reports when it can.
    pub fn begin_close(&mut self, id: FileId, token: Token) -> bool {
        let file = self.get_mut(id).expect("the file is open");
        file.closing = Some(token);
        file.in_flight == 0
    }

    pub fn remove(&mut self, id: FileId) -> T {
        let index = id.0 & INDEX_MASK;
        let file = self.slots[index as usize].file.take().expect("a file is removed only once");
        self.free.push(index);
        file.target
    }

    pub fn targets(&self) -> impl Iterator<Item = T> + '_ {
        self.slots.iter().filter_map(|slot| slot.file.as_ref().map(|file| file.target))
    }
}
