//! Whole blocks of a buffered file, written around the page cache: a second descriptor with O_DIRECT. Threads write by it, from
//! memory of theirs (docs/decisions/0023-whole-blocks-go-around-the-page-cache.md) or, what lies in step, from where it is (0042).

use super::calls::c_string;
use super::{FileId, Piece, BLOCK_SIZE};
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::Path;

/// Less is copied: each piece more costs the kernel and the device.
const IN_PLACE_SIZE_MIN: usize = 16 << 10;

/// The blocks of a piece that the device can read where they lie, if it is written so far behind the start of a block. Empty at its end: none.
pub(super) fn in_place(piece: Piece, at: usize) -> Range<usize> {
    let from = at.next_multiple_of(BLOCK_SIZE) - at;
    let size = piece.size().saturating_sub(from) / BLOCK_SIZE * BLOCK_SIZE;
    if piece.address() % BLOCK_SIZE == at % BLOCK_SIZE && size >= IN_PLACE_SIZE_MIN {
        from..from + size
    } else {
        piece.size()..piece.size()
    }
}

/// Lives on: the Io's thread. A file's second descriptor is open from its first such write until the file closes.
#[derive(Default)]
pub(super) struct Around {
    descriptors: HashMap<FileId, OwnedFd>,
    /// Open files that cannot be written so.
    refused: HashSet<FileId>,
    staged_size: u64,
}

impl Around {
    /// By which a thread is to write these whole blocks. None if the file cannot be written so.
    pub fn descriptor_for(&mut self, file: FileId, descriptor: RawFd, pieces: &[Piece]) -> Option<RawFd> {
        let descriptor = self.descriptor_of(file, descriptor).filter(|_| !self.refused.contains(&file))?;
        let mut at = 0;
        for piece in pieces {
            self.staged_size += (piece.size() - in_place(*piece, at).len()) as u64;
            at += piece.size();
        }
        Some(descriptor)
    }

    /// No more of this file's. Others may be on their way by its descriptor, which stays open.
    pub fn refuse(&mut self, file: FileId) {
        self.refused.insert(file);
    }

    /// Nothing is under way on the file.
    pub fn close(&mut self, file: FileId) {
        self.descriptors.remove(&file);
        self.refused.remove(&file);
    }

    /// So far.
    pub fn staged_size(&self) -> u64 {
        self.staged_size
    }

    #[cfg(test)]
    pub fn open_count(&self) -> usize {
        self.descriptors.len()
    }

    /// In place of the file's own.
    #[cfg(test)]
    pub fn put_descriptor(&mut self, file: FileId, descriptor: OwnedFd) {
        self.descriptors.insert(file, descriptor);
    }

    fn descriptor_of(&mut self, file: FileId, descriptor: RawFd) -> Option<RawFd> {
        if let Some(known) = self.descriptors.get(&file) {
            return Some(known.as_raw_fd());
        }
        let opened = reopen_direct(descriptor)?;
        let descriptor = opened.as_raw_fd();
        self.descriptors.insert(file, opened);
        Some(descriptor)
    }
}

/// By its descriptor, not its name: whatever became of that, it is the same file. It is in memory, so nothing here waits for a disk.
fn reopen_direct(descriptor: RawFd) -> Option<OwnedFd> {
    let path = c_string(Path::new(&format!("/proc/self/fd/{descriptor}"))).ok()?;
    // SAFETY: the string lives during the call.
    let opened = unsafe { libc::open(path.as_ptr(), libc::O_WRONLY | libc::O_DIRECT | libc::O_CLOEXEC) };
    // SAFETY: fresh, and nobody else's.
    (opened != -1).then(|| unsafe { OwnedFd::from_raw_fd(opened) })
}
