//! Chooses the TCP congestion control: Reno for local peers, the system default for remote ones (decision 0015). If the default
//! is BBR, its pacing timers more than double the CPU cost of sending over loopback.
//!
//! The listener is set to Reno, which accepted sockets inherit, and remote peers are then switched back to the system
//! default. The reverse would leave local connections paced, because once BBR has enabled pacing on a socket, the kernel
//! keeps it after the algorithm changes.

use super::calls::local_address;
use crate::io::error::{IoResult, checked};
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::LazyLock;

/// Reno is available in every kernel and needs no privileges.
const LOCAL: Name = *b"reno\0\0\0\0\0\0\0\0\0\0\0\0";

type Name = [u8; 16];

/// The system's default algorithm. `None` if we could not switch back to it, in which case nothing is changed.
static SYSTEM: LazyLock<Option<Name>> = LazyLock::new(|| {
    // SAFETY: no memory is passed.
    let fd = checked(unsafe { libc::socket(libc::AF_INET, libc::SOCK_STREAM | libc::SOCK_CLOEXEC, 0) }).ok()?;
    // SAFETY: the descriptor was just created and has no other owner.
    let socket = unsafe { OwnedFd::from_raw_fd(fd) };
    let name = algorithm_of(socket.as_raw_fd()).ok()?;
    let round_trip = set_algorithm(fd, &LOCAL).and_then(|()| set_algorithm(fd, &name));
    round_trip.ok().map(|()| name)
});

pub(super) fn configure_listener(listener: RawFd) {
    if SYSTEM.is_some() {
        // If this fails, the listener keeps the default.
        let _ = set_algorithm(listener, &LOCAL);
    }
}

/// Switches a newly accepted connection back to the system default if its peer is remote.
pub(super) fn configure_connection(socket: RawFd, peer: SocketAddr, system_calls: &mut u64) {
    let Some(system) = SYSTEM.as_ref().filter(|_| !peer.ip().is_loopback()) else { return };
    *system_calls += 1;
    if local_address(socket).is_ok_and(|own| is_remote(own, peer)) {
        *system_calls += 1;
        // This switch succeeded when `SYSTEM` was initialised.
        let _ = set_algorithm(socket, system);
    }
}

/// A peer is local if it uses a loopback address or the same address that it connected to.
fn is_remote(own: SocketAddr, peer: SocketAddr) -> bool {
    !peer.ip().is_loopback() && own.ip() != peer.ip()
}

fn set_algorithm(socket: RawFd, name: &Name) -> IoResult<()> {
    let size = name.iter().position(|byte| *byte == 0).unwrap_or(name.len()) as u32;
    // SAFETY: `name` has at least `size` readable bytes.
    checked(unsafe { libc::setsockopt(socket, libc::IPPROTO_TCP, libc::TCP_CONGESTION, name.as_ptr().cast(), size) }).map(drop)
}

fn algorithm_of(socket: RawFd) -> IoResult<Name> {
    let (mut name, mut size) = (Name::default(), size_of::<Name>() as u32);
    let pointer = name.as_mut_ptr().cast();
    // SAFETY: `name` has `size` writable bytes.
    checked(unsafe { libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_CONGESTION, pointer, &raw mut size) })?;
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn only_peers_on_this_machine_are_local() {
        let is_remote = |own: &str, peer: &str| is_remote(own.parse().unwrap(), peer.parse().unwrap());
        assert!(!is_remote("127.0.0.1:9092", "127.0.0.1:40000"));
        assert!(!is_remote("[::1]:9092", "[::1]:40000"));
        assert!(!is_remote("10.0.0.5:9092", "10.0.0.5:40000"), "a local peer using the machine's network address");
        assert!(is_remote("10.0.0.5:9092", "10.0.0.6:40000"));
        assert!(is_remote("[fd00::5]:9092", "[fd00::6]:40000"));
    }

    /// Holds for any system default: it is never active on a local connection, and remote connections get it.
    #[test]
    fn local_peers_inherit_reno_and_remote_peers_get_the_system_default() {
        let plain = TcpListener::bind("127.0.0.1:0").unwrap();
        let system = algorithm_of(plain.as_raw_fd()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        configure_listener(listener.as_raw_fd());
        assert_eq!(algorithm_of(listener.as_raw_fd()), Ok(LOCAL));
        let _peer = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, peer) = listener.accept().unwrap();
        let mut calls = 0;
        configure_connection(socket.as_raw_fd(), peer, &mut calls);
        assert_eq!((algorithm_of(socket.as_raw_fd()), calls), (Ok(LOCAL), 0));
        configure_connection(socket.as_raw_fd(), "10.0.0.6:40000".parse().unwrap(), &mut calls);
        assert_eq!((algorithm_of(socket.as_raw_fd()), calls), (Ok(system), 2));
    }
}
