//! Direct I/O for whole blocks of a buffered file, through a second descriptor opened with O_DIRECT. Worker threads write
//! from their own bounce buffers (decision 0023).

use super::calls::c_string;
use crate::io::{FileId, SharedSlice};
use std::collections::{HashMap, HashSet};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::Path;

/// The O_DIRECT descriptors of buffered files. Used on the `Io`'s thread. A descriptor is opened on the file's first direct
/// write and stays open until the file is closed.
#[derive(Default)]
pub(in crate::io) struct DirectDescriptors {
    descriptors: HashMap<FileId, OwnedFd>,
    /// Open files that do not support direct writes.
    unsupported: HashSet<FileId>,
    bounced_size: u64,
}

impl DirectDescriptors {
    /// The descriptor that a worker thread should use to write these whole blocks. `None` if the file does not support
    /// direct writes.
    pub fn descriptor_for(&mut self, file: FileId, descriptor: RawFd, slices: &[SharedSlice]) -> Option<RawFd> {
        let descriptor = self.get_or_open(file, descriptor).filter(|_| !self.unsupported.contains(&file))?;
        self.bounced_size += slices.iter().map(|slice| slice.size() as u64).sum::<u64>();
        Some(descriptor)
    }

    /// Disables direct writes for this file. Its descriptor stays open, because other writes may still be in flight on it.
    pub fn disable(&mut self, file: FileId) {
        self.unsupported.insert(file);
    }

    /// Closes the file's O_DIRECT descriptor. No operation may be in flight on the file.
    pub fn close(&mut self, file: FileId) {
        self.descriptors.remove(&file);
        self.unsupported.remove(&file);
    }

    /// Total bytes copied into bounce buffers so far.
    pub fn bounced_size(&self) -> u64 {
        self.bounced_size
    }

    #[cfg(test)]
    pub fn open_count(&self) -> usize {
        self.descriptors.len()
    }

    /// Replaces the file's O_DIRECT descriptor.
    #[cfg(test)]
    pub fn put_descriptor(&mut self, file: FileId, descriptor: OwnedFd) {
        self.descriptors.insert(file, descriptor);
    }

    fn get_or_open(&mut self, file: FileId, descriptor: RawFd) -> Option<RawFd> {
        if let Some(known) = self.descriptors.get(&file) {
            return Some(known.as_raw_fd());
        }
        let opened = reopen_direct(descriptor)?;
        let descriptor = opened.as_raw_fd();
        self.descriptors.insert(file, opened);
        Some(descriptor)
    }
}

/// Reopens the file by descriptor instead of by name, so it is the same file even after a rename or unlink. The inode is in
/// memory, so this does not wait for the disk.
fn reopen_direct(descriptor: RawFd) -> Option<OwnedFd> {
    let path = c_string(Path::new(&format!("/proc/self/fd/{descriptor}"))).ok()?;
    // SAFETY: `path` outlives the call.
    let opened = unsafe { libc::open(path.as_ptr(), libc::O_WRONLY | libc::O_DIRECT | libc::O_CLOEXEC) };
    // SAFETY: the descriptor was just opened and has no other owner.
    (opened != -1).then(|| unsafe { OwnedFd::from_raw_fd(opened) })
}
