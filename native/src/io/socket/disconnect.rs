//! Ends client connections from outside the thread that owns them, which may be blocked in a system call.
//!
//! The sockets are found in /proc/self/fd, so this covers Node's HTTP server too and costs the owners nothing. No descriptor
//! is closed. A connection is shut down, which the client sees at once and the owner when it runs again.

use super::{SocketId, calls};
use crate::io::duplicate_descriptor;
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd, RawFd};

/// The most connections taken from one listener's backlog in one call.
const ACCEPTS_MAX: usize = 4096;

/// Closes the connections that wait in the backlog of this process's listeners on these ports. With `includes_accepted`, also
/// shuts down those that were accepted. The listeners must be non-blocking.
pub fn disconnect_clients(ports: &[u16], includes_accepted: bool) {
    let is_wanted = |descriptor| calls::local_address(descriptor).is_ok_and(|address| ports.contains(&address.port()));
    let entries = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    let descriptors = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<RawFd>().ok());
    for descriptor in descriptors.filter(|descriptor| is_wanted(*descriptor)) {
        // The owner may close the descriptor at any time, and its number be reused. A duplicate stays the same socket.
        let Ok(duplicate) = duplicate_descriptor(descriptor) else { continue };
        // SAFETY: the descriptor was just created and has no other owner.
        let socket = unsafe { TcpStream::from_raw_fd(duplicate) };
        if !is_wanted(socket.as_raw_fd()) {
            continue;
        }
        // A socket without a peer is a listener, or a connection that has already ended.
        if socket.peer_addr().is_err() {
            close_backlog(SocketId(duplicate));
        } else if includes_accepted {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }
}

/// Does nothing for a socket that is not listening.
fn close_backlog(listener: SocketId) {
    for _ in 0..ACCEPTS_MAX {
        let Ok((SocketId(accepted), _)) = calls::accept(listener, &mut 0) else { return };
        // SAFETY: the descriptor was just accepted and has no other owner.
        drop(unsafe { TcpStream::from_raw_fd(accepted) });
    }
}
