//! CPU prefetch hints, which load memory that will be needed soon while other work continues. They do not dereference
//! anything and never fail.

use std::collections::VecDeque;

const CACHE_LINE_SIZE: usize = 64;

pub fn prefetch<T: ?Sized>(value: &T) {
    prefetch_range(std::ptr::from_ref(value).cast(), size_of_val(value));
}

/// Prefetches the address where the queue's next element will most likely be stored.
pub fn prefetch_next_slot<T>(queue: &VecDeque<T>) {
    let (front, back) = queue.as_slices();
    let last = if back.is_empty() { front } else { back };
    prefetch_range(last.as_ptr_range().end.cast(), size_of::<T>());
}

fn prefetch_range(start: *const u8, size: usize) {
    let before = start.addr() % CACHE_LINE_SIZE;
    (0..before + size).step_by(CACHE_LINE_SIZE).for_each(|at| prefetch_line(start.wrapping_sub(before).wrapping_add(at)));
}

fn prefetch_line(line: *const u8) {
    // SAFETY: the instruction accepts any address.
    #[cfg(target_arch = "x86_64")]
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(line.cast());
    }
    // The benefit has been measured only on x86-64.
    #[cfg(not(target_arch = "x86_64"))]
    let _ = line;
}
