use crate::io::error::checked;
use crate::io::{IoError, IoResult};
use std::mem;

/// Pins the calling thread to one core. Threads that it spawns afterwards inherit the affinity.
///
/// # Errors
/// Fails if the core does not exist or this process may not use it.
pub fn pin_thread_to_core(core: usize) -> IoResult<()> {
    if core >= libc::CPU_SETSIZE as usize {
        return Err(IoError::INVALID);
    }
    // SAFETY: cpu_set_t is a plain bit set and `core` is within its bounds. The call affects only this thread.
    let status = unsafe {
        let mut set: libc::cpu_set_t = mem::zeroed();
        libc::CPU_SET(core, &mut set);
        libc::sched_setaffinity(0, mem::size_of::<libc::cpu_set_t>(), &raw const set)
    };
    checked(status).map(drop)
}

/// Resets the calling thread's affinity to that of the process. Otherwise a thread spawned by a pinned thread would compete
/// with it for the same core.
pub fn unpin_from_core() {
    // SAFETY: cpu_set_t is a plain bit set, and the second call affects only this thread. The process's main thread is never
    // pinned.
    unsafe {
        let mut set: libc::cpu_set_t = mem::zeroed();
        let size = mem::size_of::<libc::cpu_set_t>();
        if libc::sched_getaffinity(libc::getpid(), size, &raw mut set) == 0 {
            libc::sched_setaffinity(0, size, &raw const set);
        }
    }
}

/// For how long in all this thread has been ready to run without getting a core. 0 if the kernel does not say.
pub fn run_delay_ms() -> u64 {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    statistics.split(' ').nth(1).and_then(|delay_ns| delay_ns.parse::<u64>().ok()).unwrap_or(0) / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn pinning_is_inherited_by_spawned_threads_and_does_not_affect_others() {
        let allowed = || {
            let status = fs::read_to_string("/proc/thread-self/status").unwrap();
            let line = status.lines().find(|line| line.starts_with("Cpus_allowed_list:")).unwrap();
            line.split_whitespace().nth(1).unwrap().to_owned()
        };
        let before = allowed();
        let first: usize = before.split([',', '-']).next().unwrap().parse().unwrap();
        let pinned = std::thread::spawn(move || {
            pin_thread_to_core(first).unwrap();
            let helper = move || {
                let inherited = allowed();
                unpin_from_core();
                (inherited, allowed())
            };
            (allowed(), std::thread::spawn(helper).join().unwrap())
        });
        let first = first.to_string();
        assert_eq!(pinned.join().unwrap(), (first.clone(), (first, before.clone())));
        assert_eq!(allowed(), before);
    }

    #[test]
    fn pinning_to_a_missing_core_fails() {
        assert!(pin_thread_to_core(libc::CPU_SETSIZE as usize - 1).is_err());
        assert!(pin_thread_to_core(usize::MAX).is_err());
    }
}
