//! Transparent huge pages: 2 MiB instead of 4 KiB, where the kernel has them available (decision 0023).

use std::sync::LazyLock;

/// Size and alignment of a huge page, if ordinary pages have 4 KiB. With larger ones, it is just the size of our large buffers.
pub const LARGE_PAGE_SIZE: usize = 2 << 20;

/// The size of an ordinary page. It is 4 KiB on x86-64, while an arm64 kernel may use 4, 16 or 64 KiB.
pub fn page_size() -> u64 {
    static SIZE: LazyLock<u64> = LazyLock::new(|| {
        // SAFETY: no memory is passed.
        u64::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).expect("Linux reports its page size")
    });
    *SIZE
}

/// Requests huge pages wherever one fits in the range. Call it before the memory is touched, because existing pages are not
/// replaced. This is only a hint: if huge pages are disabled, the kernel rejects the call and nothing changes.
pub fn prefer_large_pages(memory: *mut u8, size: usize) {
    // The kernel rejects a range that does not start at a page.
    let page = page_size() as usize;
    let begin = (memory as usize).next_multiple_of(page);
    let end = (memory as usize + size) / page * page;
    if end >= begin + LARGE_PAGE_SIZE {
        let skipped = begin - memory as usize;
        // SAFETY: the advice changes how pages are allocated. It neither reads nor changes their contents.
        unsafe { libc::madvise(memory.wrapping_add(skipped).cast(), end - begin, libc::MADV_HUGEPAGE) };
    }
}

#[cfg(test)]
mod tests {
    use super::{LARGE_PAGE_SIZE, prefer_large_pages};
    use crate::io::AlignedBuffer;

    /// Whether huge pages were requested for the mapping at this address. The kernel may not have had any available.
    fn has_huge_page_advice(address: usize) -> bool {
        let maps = std::fs::read_to_string("/proc/self/smaps").expect("smaps is readable");
        let mut is_here = false;
        for line in maps.lines() {
            let range = line.split(' ').next().and_then(|range| range.split_once('-'));
            if let Some((Ok(begin), Ok(end))) =
                range.map(|(begin, end)| (usize::from_str_radix(begin, 16), usize::from_str_radix(end, 16)))
            {
                is_here = (begin..end).contains(&address);
            } else if is_here && line.starts_with("VmFlags") {
                return line.split(' ').any(|flag| flag == "hg");
            }
        }
        false
    }

    #[test]
    fn a_buffer_of_huge_page_size_requests_huge_pages() {
        if !std::path::Path::new("/sys/kernel/mm/transparent_hugepage").exists() {
            return;
        }
        let large = AlignedBuffer::new(LARGE_PAGE_SIZE);
        assert!(large.bytes().as_ptr().addr().is_multiple_of(LARGE_PAGE_SIZE));
        assert!(has_huge_page_advice(large.bytes().as_ptr().addr()));
        assert!(large.bytes().iter().all(|byte| *byte == 0));
    }

    /// Uses a fresh mapping, because heap memory may have belonged to a larger buffer and would still carry its advice.
    #[test]
    fn a_smaller_range_does_not_request_huge_pages() {
        let (protection, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: creates a new mapping at an address that the kernel chooses.
        let memory = unsafe { libc::mmap(std::ptr::null_mut(), LARGE_PAGE_SIZE, protection, flags, -1, 0) };
        assert_ne!(memory, libc::MAP_FAILED);
        prefer_large_pages(memory.cast(), LARGE_PAGE_SIZE / 2);
        assert!(!has_huge_page_advice(memory.addr()));
        // SAFETY: the range was mapped above and is not in use.
        unsafe { libc::munmap(memory, LARGE_PAGE_SIZE) };
    }
}
