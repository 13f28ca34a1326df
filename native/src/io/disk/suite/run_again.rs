//! Re-runs a test in a child process with resource limits, because limits apply to whole processes.

use crate::io::BLOCK_SIZE;
use crate::io::os::large_pages::page_size;
use std::io::{Error, Result};
use std::os::unix::process::CommandExt;
use std::process::Command;

const CHILD: &str = "MILLRACE_IO_RESTRICTED";
const CAP_IPC_LOCK: libc::c_ulong = 14;
/// Half of the usual per-user default. The kernel charges the queues of all the user's rings against it, briefly including
/// rings that are already closed.
pub const MEMLOCK_ALLOWED: libc::rlim_t = 4 << 20;
pub const BLOCKS_ALLOWED: u64 = 4;
pub const DESCRIPTORS_ALLOWED: libc::rlim_t = 40;

pub fn is_child() -> bool {
    std::env::var_os(CHILD).is_some()
}

/// Runs this binary's matching tests with a low memlock limit. Asserts that all pass and returns their count.
pub fn without_locked_memory(filter: &[&str]) -> usize {
    run(filter, || {
        // Root regains the capabilities in the bounding set at exec, so drop this one. For other users the call fails with
        // EPERM, which is harmless.
        // SAFETY: plain system call.
        unsafe { libc::prctl(libc::PR_CAPBSET_DROP, CAP_IPC_LOCK, 0, 0, 0) };
        limit(libc::RLIMIT_MEMLOCK, MEMLOCK_ALLOWED)
    })
}

/// Re-runs the test with a file size limit. Returns false in the child, where the test should continue, and true in the
/// parent once the child has passed.
pub fn with_small_files(test: &str) -> bool {
    once(test, || {
        // SAFETY: plain system call. Ignoring SIGXFSZ makes a write beyond the limit fail instead of killing the process.
        unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
        limit(libc::RLIMIT_FSIZE, BLOCKS_ALLOWED * BLOCK_SIZE as u64)
    })
}

/// Like `with_small_files`, but limits open descriptors.
pub fn with_few_descriptors(test: &str) -> bool {
    once(test, || limit(libc::RLIMIT_NOFILE, DESCRIPTORS_ALLOWED))
}

/// Like `with_small_files`, but the child sets its limit later, with `limit_new_threads`.
pub fn with_few_threads(test: &str) -> bool {
    once(test, || Ok(()))
}

/// Limits the address space so that only `count` more thread stacks fit. This works for every user, including root.
pub fn limit_new_threads(count: u64) {
    let stack_size = (2 << 20) + page_size();
    let pages = std::fs::read_to_string("/proc/self/statm").expect("statm is readable");
    let pages: u64 = pages.split(' ').next().and_then(|pages| pages.parse().ok()).expect("the first field is the size");
    limit(libc::RLIMIT_AS, pages * page_size() + count * stack_size + stack_size / 2)
        .expect("lowering a limit is always allowed");
}

fn once(test: &str, restrict: fn() -> Result<()>) -> bool {
    if is_child() {
        return false;
    }
    assert_eq!(run(&[test, "--exact"], restrict), 1, "the test name must match exactly one test");
    true
}

fn run(filter: &[&str], restrict: fn() -> Result<()>) -> usize {
    let mut command = Command::new(std::env::current_exe().expect("a test binary has a path"));
    command.args(filter).args(["--test-threads", "2"]).env(CHILD, "1");
    // SAFETY: the closure makes only system calls between fork and exec.
    unsafe { command.pre_exec(restrict) };
    let output = command.output().expect("the test binary starts");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    let passed = text.split("test result: ok. ").nth(1).and_then(|rest| rest.split(' ').next());
    passed.and_then(|count| count.parse().ok()).unwrap_or_else(|| panic!("no result in {text}"))
}

fn limit(resource: libc::__rlimit_resource_t, size: libc::rlim_t) -> Result<()> {
    let limit = libc::rlimit { rlim_cur: size, rlim_max: size };
    // SAFETY: `limit` is a readable rlimit.
    match unsafe { libc::setrlimit(resource, &limit) } {
        0 => Ok(()),
        _ => Err(Error::last_os_error()),
    }
}
