//! What the io_uring and thread pool implementations of `Io` both need for `Op::DirectWrite` (decision 0023): a second descriptor
//! of the file, opened with O_DIRECT, and a copy of the bytes in aligned memory. That memory is a *bounce buffer*. O_DIRECT needs
//! the address and the file position both to be block-aligned, and a batch arrives in shared memory at an address that is
//! unrelated to its position in the segment.

use super::calls::c_string;
use crate::io::os::large_pages::page_size;
use crate::io::{FileId, LARGE_PAGE_SIZE, SharedSlice};
use std::collections::{HashMap, VecDeque};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::Path;

/// Size of a bounce buffer. A huge page is a single range of memory for the device.
pub const BOUNCE_BUFFER_SIZE: usize = LARGE_PAGE_SIZE;

/// The O_DIRECT descriptors of buffered files. Used on the `Io`'s thread. A descriptor is opened on the file's first direct
/// write and stays open until the file is closed.
#[derive(Default)]
pub(in crate::io) struct DirectDescriptors(HashMap<FileId, OwnedFd>);

impl DirectDescriptors {
    /// The descriptor for a direct write. If none can be opened, as when the process is out of descriptors, this returns
    /// `buffered`, and the write goes through the page cache.
    ///
    /// So does a write that starts inside a page, which is possible where pages are larger than a block, as on some arm64
    /// kernels. Say pages have 64 KiB, and a file of 4 KiB is extended with direct I/O. Older versions of ext4, as in Linux 5.15,
    /// drop the cached page first and raise the file's size second. A read of the first 4 KiB between the two steps caches the
    /// page again, with zeroes after the old size. Later reads then get those zeroes in place of the new bytes.
    pub fn descriptor_for(&mut self, file: FileId, buffered: RawFd, position: u64) -> RawFd {
        if !position.is_multiple_of(page_size()) {
            return buffered;
        }
        if let Some(known) = self.0.get(&file) {
            return known.as_raw_fd();
        }
        reopen_direct(buffered).map_or(buffered, |opened| self.0.entry(file).or_insert(opened).as_raw_fd())
    }

    /// Closes the file's O_DIRECT descriptor. No operation may be in flight on the file.
    pub fn close(&mut self, file: FileId) {
        self.0.remove(&file);
    }
}

/// Reopens the file by descriptor instead of by name, so it is the same file even after a rename or unlink. The inode is in
/// memory, so this does not wait for the disk.
fn reopen_direct(descriptor: RawFd) -> Option<OwnedFd> {
    let path = c_string(Path::new(&format!("/proc/self/fd/{descriptor}"))).ok()?;
    // SAFETY: the descriptor is open, and the call takes no memory.
    let access = unsafe { libc::fcntl(descriptor, libc::F_GETFL) } & libc::O_ACCMODE;
    // SAFETY: `path` outlives the call.
    let opened = unsafe { libc::open(path.as_ptr(), access | libc::O_DIRECT | libc::O_CLOEXEC) };
    // SAFETY: the descriptor was just opened and has no other owner.
    (opened != -1).then(|| unsafe { OwnedFd::from_raw_fd(opened) })
}

/// Removes up to `size` bytes from the front of `slices`, and returns them.
pub fn take_front(slices: &mut VecDeque<SharedSlice>, size: usize) -> Vec<SharedSlice> {
    let (mut taken, mut left) = (Vec::new(), size);
    while left > 0 {
        let Some(slice) = slices.pop_front() else { break };
        let part = slice.size().min(left);
        if part < slice.size() {
            slices.push_front(slice.sub_slice(part, slice.size() - part));
        }
        taken.push(slice.into_sub_slice(0, part));
        left -= part;
    }
    taken
}

/// Concatenates the slices into `target`, which is part of a bounce buffer. Returns the number of bytes copied.
///
/// # Safety
/// Nothing else may access `target` meanwhile.
pub(in crate::io) unsafe fn copy_to(target: &SharedSlice, slices: &[SharedSlice]) -> usize {
    let mut size = 0;
    for slice in slices {
        // SAFETY: guaranteed by the caller.
        unsafe { target.write(size, slice.bytes()) };
        size += slice.size();
    }
    size
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::AlignedBuffer;
    use crate::io::disk::suite::patterned;
    use proptest::prelude::*;

    impl DirectDescriptors {
        pub fn open_count(&self) -> usize {
            self.0.len()
        }
    }

    proptest! {
        #[test]
        fn all_bytes_are_copied_in_order_whatever_the_size_of_the_parts(
            ranges in prop::collection::vec((0usize..50_000, 1usize..50_000), 1..12),
            part_size in 1000usize..80_000,
        ) {
            let (memory, bounce) = (patterned(128 << 10, 3), AlignedBuffer::new(part_size));
            let mut slices: VecDeque<SharedSlice> = ranges.iter().map(|(at, size)| memory.io_slice(*at, *size)).collect();
            let expected = slices.iter().map(SharedSlice::bytes).collect::<Vec<_>>().concat();
            let mut copied = Vec::new();
            while !slices.is_empty() {
                // SAFETY: only this test uses the buffer.
                let size = unsafe { copy_to(&bounce.io_slice(0, part_size), &take_front(&mut slices, part_size)) };
                prop_assert!(size == part_size || slices.is_empty());
                copied.extend_from_slice(&bounce.bytes()[..size]);
            }
            prop_assert!(copied == expected);
        }
    }
}
