use super::disk::aligned::{AlignedBuffer, Allocation};
use std::sync::Arc;

/// A range of memory that I/O reads or fills: part of an `AlignedBuffer`, of a ring, or of a buffer provided by JavaScript.
///
/// A slice is always valid and in bounds. Memory that Rust allocated is reference-counted, and is freed with its last slice:
///
/// ```
/// # use millrace_native::io::AlignedBuffer;
/// let buffer = AlignedBuffer::new(4096);
/// let slice = buffer.io_slice(0, 4096);
/// drop(buffer);
/// assert_eq!(slice.bytes()[4000], 0);
/// ```
///
/// Other memory, which includes the rings and receive buffers of a running node, has no reference count. Only unsafe code can
/// make a slice of it, and safe code cannot make a slice longer:
///
/// ```compile_fail,E0133
/// # use millrace_native::io::SharedSlice;
/// SharedSlice::from_raw(std::ptr::dangling_mut(), 4096).bytes()[4000];
/// ```
/// ```compile_fail,E0599
/// # use millrace_native::io::SharedSlice;
/// SharedSlice::EMPTY.extended(4096).bytes()[4000];
/// ```
///
/// The bytes cannot be borrowed for longer than their slice exists:
///
/// ```compile_fail,E0716
/// # use millrace_native::io::AlignedBuffer;
/// let bytes = AlignedBuffer::new(4096).io_slice(0, 4096).bytes();
/// bytes[4000];
/// ```
///
/// Slices overlap, so changing the bytes through one is unsafe:
///
/// ```compile_fail,E0133
/// # use millrace_native::io::AlignedBuffer;
/// let slice = AlignedBuffer::new(4096).io_slice(0, 4096);
/// let borrowed = slice.bytes();
/// slice.write(0, &[1]);
/// ```
///
/// The type does not make access exclusive, because the kernel and JavaScript share the memory. Other rules keep bytes from being
/// overwritten while they are in use: for example, a ring, which is a queue in shared memory, frees no slot that its consumer or
/// a reader still holds (durability.md rules 7, 17 and 21).
#[derive(Clone, Debug)]
pub struct SharedSlice {
    /// The start of the memory that this slice was cut from. All bytes from there to the end of the slice are valid.
    base: *mut u8,
    from: u32,
    size: u32,
    /// `None` for a slice from `from_raw`.
    owner: Option<Arc<Allocation>>,
}

// SAFETY: the owner's count is atomic, and the contract of `from_raw` covers every thread that holds a slice.
unsafe impl Send for SharedSlice {}

impl SharedSlice {
    pub const EMPTY: Self = Self { base: std::ptr::dangling_mut(), from: 0, size: 0, owner: None };

    /// A copy of `bytes` at the start of a new `AlignedBuffer`.
    #[must_use]
    pub fn copy_of(bytes: &[u8]) -> Self {
        let mut buffer = AlignedBuffer::new(bytes.len());
        buffer.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
        buffer.io_slice(0, bytes.len())
    }

    /// # Safety
    /// `pointer..pointer+size` must stay valid for as long as this slice, or any slice derived from it, is used.
    #[must_use]
    pub const unsafe fn from_raw(pointer: *mut u8, size: u32) -> Self {
        Self { base: pointer, from: 0, size, owner: None }
    }

    /// A slice of the whole allocation, which must be smaller than 4 GiB.
    pub(super) fn owning(owner: Arc<Allocation>) -> Self {
        let size = u32::try_from(owner.size()).expect("a buffer for I/O must be smaller than 4 GiB");
        Self { base: owner.pointer(), from: 0, size, owner: Some(owner) }
    }

    #[must_use]
    pub fn pointer(&self) -> *mut u8 {
        self.base.wrapping_add(self.from as usize)
    }

    #[must_use]
    pub fn address(&self) -> usize {
        self.pointer() as usize
    }

    #[must_use]
    pub fn size(&self) -> usize {
        self.size as usize
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// A part of this slice. Panics if the range is out of bounds, which is a bug in the caller.
    #[must_use]
    pub fn sub_slice(&self, from: usize, size: usize) -> Self {
        self.clone().into_sub_slice(from, size)
    }

    pub(super) fn into_sub_slice(self, from: usize, size: usize) -> Self {
        self.assert_contains(from, size);
        Self { from: self.from + from as u32, size: size as u32, ..self }
    }

    /// Whether both slices were cut from the same buffer or ring.
    #[must_use]
    pub fn is_same_memory(&self, other: &Self) -> bool {
        self.base == other.base && self.owner.is_some() == other.owner.is_some()
    }

    /// Grows the slice up to the end of a later slice of the same memory, including any bytes between the two.
    pub fn extend_over(&mut self, later: &Self) {
        assert!(self.is_same_memory(later) && self.from <= later.from, "{self:?} cannot be extended over {later:?}");
        self.size = later.from + later.size - self.from;
    }

    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the range is in bounds, and either `owner` or the caller of `from_raw` keeps it valid.
        unsafe { std::slice::from_raw_parts(self.pointer(), self.size()) }
    }

    /// Overwrites bytes in place, for example to set a batch's base offset and leader epoch or to store the result of a read.
    ///
    /// # Safety
    /// No reference to the overwritten bytes may exist, through any slice or buffer, and no other thread may use them.
    pub unsafe fn write(&self, at: usize, bytes: &[u8]) {
        self.assert_contains(at, bytes.len());
        // SAFETY: the range is valid as in `bytes`, and the caller guarantees exclusive access.
        unsafe { std::ptr::copy(bytes.as_ptr(), self.pointer().add(at), bytes.len()) }
    }

    /// Passes the bytes to a closure that modifies them in place.
    ///
    /// # Safety
    /// As for `write`, until the closure returns.
    pub unsafe fn modify(&self, modify: impl FnOnce(&mut [u8])) {
        // SAFETY: as in `write`. The reference does not escape this call.
        modify(unsafe { std::slice::from_raw_parts_mut(self.pointer(), self.size()) });
    }

    fn assert_contains(&self, from: usize, size: usize) {
        let is_within = from.checked_add(size).is_some_and(|end| end <= self.size());
        assert!(is_within, "the range {from}+{size} is out of bounds for a slice of {} bytes", self.size);
    }
}

#[cfg(all(test, not(feature = "loom")))]
mod tests {
    use crate::io::AlignedBuffer;

    #[test]
    #[should_panic(expected = "out of bounds")]
    fn a_range_whose_end_overflows_is_out_of_bounds() {
        let _ = AlignedBuffer::new(1).io_slice(usize::MAX, 2);
    }

    #[test]
    #[should_panic(expected = "cannot be extended")]
    fn a_slice_cannot_be_extended_into_another_buffer() {
        AlignedBuffer::new(1).io_slice(0, 1).extend_over(&AlignedBuffer::new(1).io_slice(1, 1));
    }
}

/// The total size of the slices, in bytes.
#[must_use]
pub fn size_of_slices(slices: &[SharedSlice]) -> usize {
    slices.iter().map(SharedSlice::size).sum()
}
