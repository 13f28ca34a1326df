//! Hints to the processor: memory that will be wanted in a moment is fetched while other things are done. They read nothing, and fail never.

use std::collections::VecDeque;

const LINE_SIZE: usize = 64;

pub fn prefetch<T: ?Sized>(value: &T) {
    prefetch_range(std::ptr::from_ref(value).cast(), size_of_val(value));
}

/// Where its next element will most likely lie.
pub fn prefetch_behind<T>(queue: &VecDeque<T>) {
    let (front, back) = queue.as_slices();
    let last = if back.is_empty() { front } else { back };
    prefetch_range(last.as_ptr_range().end.cast(), size_of::<T>());
}

fn prefetch_range(start: *const u8, size: usize) {
    let before = start.addr() % LINE_SIZE;
    (0..before + size).step_by(LINE_SIZE).for_each(|at| prefetch_line(start.wrapping_sub(before).wrapping_add(at)));
}

fn prefetch_line(line: *const u8) {
    // SAFETY: the instruction takes any address.
    #[cfg(target_arch = "x86_64")]
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(line.cast());
    }
    // Measured nowhere else.
    #[cfg(not(target_arch = "x86_64"))]
    let _ = line;
}
