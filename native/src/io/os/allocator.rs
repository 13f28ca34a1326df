/// Allocations above this size are mmapped, so freeing them returns the memory to the OS immediately.
#[cfg(target_env = "gnu")]
const MMAP_THRESHOLD: libc::c_int = 256 << 10;

/// Fixes glibc's mmap threshold. By default, glibc raises the threshold when the first large buffer is freed and keeps such
/// memory from then on. A broker that once handled large batches would hold that memory forever, outside its budgets, in
/// every thread's arena.
pub fn set_mmap_threshold() {
    // SAFETY: sets an allocator parameter, which is allowed at any time.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD);
    }
}
