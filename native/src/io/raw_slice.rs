/// A range of memory that I/O reads or fills: ring memory, an aligned buffer, or a buffer provided by JavaScript.
///
/// It is deliberately a raw pointer (durability.md rule 21). The creator of a `RawSlice` guarantees that the memory stays
/// mapped until every operation that uses it has completed, and that nothing else writes the bytes in the meantime. That
/// guarantee is given once, at the unsafe constructor, so the rest of the core can use these slices from safe code.
#[derive(Clone, Copy, Debug)]
pub struct RawSlice {
    pointer: *mut u8,
    size: u32,
}

// SAFETY: the value is only an address. The constructor's contract covers access from whichever thread holds it.
unsafe impl Send for RawSlice {}

impl RawSlice {
    pub const EMPTY: Self = Self { pointer: std::ptr::NonNull::dangling().as_ptr(), size: 0 };

    /// # Safety
    /// `pointer..pointer+size` must stay valid for as long as this slice or any sub-slice is used. During that time, it may
    /// be written only through slices of the same owner.
    #[must_use]
    pub const unsafe fn from_raw(pointer: *mut u8, size: u32) -> Self {
        Self { pointer, size }
    }

    #[must_use]
    pub fn pointer(self) -> *mut u8 {
        self.pointer
    }

    #[must_use]
    pub fn address(self) -> usize {
        self.pointer as usize
    }

    #[must_use]
    pub fn size(self) -> usize {
        self.size as usize
    }

    #[must_use]
    pub fn is_empty(self) -> bool {
        self.size == 0
    }

    /// A sub-slice. Panics if the range is out of bounds, which is a bug in the caller.
    #[must_use]
    pub fn sub_slice(self, from: usize, size: usize) -> Self {
        assert!(from + size <= self.size(), "sub-slice {from}+{size} is out of bounds for a slice of {} bytes", self.size);
        // SAFETY: the range lies within the one that the constructor's contract covers.
        unsafe { Self::from_raw(self.pointer.add(from), size as u32) }
    }

    /// The bytes, for reading. Do not keep the returned slice beyond the current call.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: guaranteed by the contract of `from_raw`.
        unsafe { std::slice::from_raw_parts(self.pointer, self.size()) }
    }

    /// Overwrites bytes in place, for example to set a batch's base offset and leader epoch or to store the result of a read.
    pub fn write(self, at: usize, bytes: &[u8]) {
        assert!(
            at + bytes.len() <= self.size(),
            "write {at}+{} is out of bounds for a slice of {} bytes",
            bytes.len(),
            self.size
        );
        // SAFETY: validity is guaranteed by the contract of `from_raw`. Source and target cannot overlap, because `bytes` is
        // a live shared slice.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), self.pointer.add(at), bytes.len()) }
    }

    /// Passes the bytes to a closure that modifies them in place. The closure must not read them through any other reference.
    pub fn modify(self, modify: impl FnOnce(&mut [u8])) {
        // SAFETY: guaranteed by the contract of `from_raw`. The slice does not escape this call.
        modify(unsafe { std::slice::from_raw_parts_mut(self.pointer, self.size()) });
    }
}

impl RawSlice {
    /// A slice with the same start and a different size, used to merge adjacent slices of one ring. The caller must ensure
    /// that the contract of `from_raw` holds for the whole merged range.
    #[must_use]
    pub fn extended(self, size: usize) -> Self {
        Self { pointer: self.pointer, size: size as u32 }
    }
}
