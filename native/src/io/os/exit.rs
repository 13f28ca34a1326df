/// Terminates the process immediately. `exit` would run Node's destructors while its other threads are still running.
pub fn exit_immediately(code: i32) -> ! {
    // SAFETY: takes an integer and does not return.
    unsafe { libc::_exit(code) }
}
