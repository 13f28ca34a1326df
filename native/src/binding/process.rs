//! Process-level functions: exit, supervisor notification, allocator settings, CPU affinity and descriptors.

use super::connection_limiter::LIMITERS;
use super::guarded;
use crate::io::{exit_immediately, notify_supervisor, pin_thread_to_core};
use napi_derive::napi;

/// Exits immediately, without flushing or waiting for threads. Acknowledged data is safe at any moment.
#[napi]
pub fn end_process(code: i32) {
    exit_immediately(code);
}

/// Sends a message of systemd's readiness protocol. Returns an error message on failure.
#[napi]
pub fn notify_systemd(socket: String, message: String) -> Option<String> {
    guarded(|| notify_supervisor(&socket, &message).err().map(|error| error.to_string()))
}

/// Makes the allocator return freed large buffers to the operating system. Applies to the whole process.
#[napi]
pub fn return_large_memory() {
    crate::io::set_mmap_threshold();
}

/// Pins the calling thread to one core. Returns an error message on failure.
#[napi]
pub fn pin_to_core(core: u32) -> Option<String> {
    guarded(|| pin_thread_to_core(core as usize).err().map(|error| error.to_string()))
}

/// Duplicates a file descriptor. Returns `None` if the process has run out of them.
#[napi]
pub fn duplicate_descriptor(descriptor: i32) -> Option<i32> {
    crate::io::duplicate_descriptor(descriptor).ok()
}

/// Closes the connections that wait to be accepted on these ports and, with `includes_accepted`, shuts down all others.
#[napi]
pub fn disconnect_clients(ports: Vec<u16>, includes_accepted: bool) {
    guarded(|| {
        for limiter in LIMITERS.all() {
            limiter.close_passed_connections(&ports);
        }
        crate::io::socket::disconnect_clients(&ports, includes_accepted);
    });
}
