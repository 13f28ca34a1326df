//! System calls shared by the epoll and io_uring implementations.

use super::{BufferSizes, SocketId, congestion};
use crate::io::error::checked;
use crate::io::{IoError, IoResult};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

/// The listen backlog. The kernel caps it at its own limit.
const BACKLOG: libc::c_int = 4096;
const ADDRESS_SIZE: usize = size_of::<libc::sockaddr_storage>();

/// Creates a listening socket. Accepted sockets inherit its options, which saves system calls per connection.
pub(super) fn listen(address: SocketAddr, shares_port: bool) -> IoResult<(SocketId, SocketAddr)> {
    let family = if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    // SAFETY: no memory is passed.
    let fd = checked(unsafe { libc::socket(family, libc::SOCK_STREAM | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC, 0) })?;
    // SAFETY: the descriptor was just created. It is closed if anything below fails.
    let socket = unsafe { OwnedFd::from_raw_fd(fd) };
    // A restarted node may find connections from its previous run on the port. Binding still fails if another socket is
    // listening there.
    set(fd, libc::SOL_SOCKET, libc::SO_REUSEADDR)?;
    if shares_port {
        set(fd, libc::SOL_SOCKET, libc::SO_REUSEPORT)?;
    }
    if address.is_ipv6() {
        // Bind only IPv6: a dual-stack `::` would collide with a separate listener on 0.0.0.0.
        set(fd, libc::IPPROTO_IPV6, libc::IPV6_V6ONLY)?;
    }
    set(fd, libc::IPPROTO_TCP, libc::TCP_NODELAY)?;
    set(fd, libc::SOL_SOCKET, libc::SO_KEEPALIVE)?;
    congestion::configure_listener(fd);
    let (storage, size) = to_storage(address);
    // SAFETY: `storage` holds an address of `size` bytes.
    checked(unsafe { libc::bind(fd, (&raw const storage).cast(), size) })?;
    // SAFETY: no memory is passed.
    checked(unsafe { libc::listen(fd, BACKLOG) })?;
    let bound = local_address(fd)?;
    Ok((SocketId(std::os::fd::IntoRawFd::into_raw_fd(socket)), bound))
}

fn set(fd: RawFd, level: libc::c_int, option: libc::c_int) -> IoResult<()> {
    set_to(fd, level, option, 1)
}

pub(super) fn set_to(fd: RawFd, level: libc::c_int, option: libc::c_int, value: libc::c_int) -> IoResult<()> {
    // SAFETY: `value` is a readable int.
    checked(unsafe { libc::setsockopt(fd, level, option, (&raw const value).cast(), size_of::<libc::c_int>() as u32) }).map(drop)
}

/// Sets the buffer sizes, which accepted sockets inherit. The kernel caps them at net.core.rmem_max and wmem_max.
pub(super) fn set_buffers(listener: SocketId, BufferSizes { receive, send }: BufferSizes) -> IoResult<()> {
    for (option, size) in [(libc::SO_RCVBUF, receive), (libc::SO_SNDBUF, send)] {
        if let Some(size) = size {
            set_to(listener.0, libc::SOL_SOCKET, option, libc::c_int::try_from(size).unwrap_or(libc::c_int::MAX))?;
        }
    }
    Ok(())
}

/// If a full socket has no unacknowledged data in flight, the peer's receive window is closed.
pub(super) fn is_blocked_by_reader(socket: SocketId) -> bool {
    // SAFETY: tcp_info contains only integers, so all zeroes is a valid value.
    let (mut info, mut size): (libc::tcp_info, u32) = (unsafe { std::mem::zeroed() }, size_of::<libc::tcp_info>() as u32);
    // SAFETY: the buffer has `size` writable bytes. An older kernel fills fewer of them.
    let status = unsafe { libc::getsockopt(socket.0, libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut size) };
    status == 0 && info.tcpi_unacked == 0
}

pub(super) fn local_address(fd: RawFd) -> IoResult<SocketAddr> {
    // SAFETY: all zeroes is a valid address with no family.
    let (mut storage, mut size): (libc::sockaddr_storage, u32) = (unsafe { std::mem::zeroed() }, ADDRESS_SIZE as u32);
    // SAFETY: `storage` has `size` writable bytes.
    checked(unsafe { libc::getsockname(fd, (&raw mut storage).cast(), &raw mut size) })?;
    from_storage(&storage)
}

pub(super) fn accept(listener: SocketId, system_calls: &mut u64) -> IoResult<(SocketId, SocketAddr)> {
    loop {
        *system_calls += 1;
        // SAFETY: all zeroes is a valid address with no family.
        let (mut storage, mut size): (libc::sockaddr_storage, u32) = (unsafe { std::mem::zeroed() }, ADDRESS_SIZE as u32);
        let flags = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        // SAFETY: `storage` has `size` writable bytes.
        match checked(unsafe { libc::accept4(listener.0, (&raw mut storage).cast(), &raw mut size, flags) }) {
            Ok(fd) => {
                // SAFETY: the descriptor was just created and has no other owner.
                let socket = unsafe { OwnedFd::from_raw_fd(fd) };
                let peer = from_storage(&storage)?;
                congestion::configure_connection(fd, peer, system_calls);
                return Ok((SocketId(std::os::fd::IntoRawFd::into_raw_fd(socket)), peer));
            }
            // The call was interrupted, or the connection was reset while in the backlog. Try again.
            Err(IoError(libc::EINTR | libc::ECONNABORTED)) => {}
            Err(error) => return Err(error),
        }
    }
}

/// Every transfer passes MSG_DONTWAIT, so the socket's blocking mode does not matter.
pub(super) fn adopt(descriptor: OwnedFd, system_calls: &mut u64) -> IoResult<SocketId> {
    *system_calls += 2;
    set(descriptor.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_NODELAY)?;
    set(descriptor.as_raw_fd(), libc::SOL_SOCKET, libc::SO_KEEPALIVE)?;
    Ok(SocketId(std::os::fd::IntoRawFd::into_raw_fd(descriptor)))
}

pub(super) fn shutdown_write(socket: SocketId) {
    // SAFETY: no memory is passed. Errors are ignored, because they mean that the peer is already gone.
    unsafe { libc::shutdown(socket.0, libc::SHUT_WR) };
}

pub(super) fn close(socket: SocketId) {
    // SAFETY: the holder of the id closes it exactly once. The descriptor is released even if close fails.
    unsafe { libc::close(socket.0) };
}

fn to_storage(address: SocketAddr) -> (libc::sockaddr_storage, u32) {
    // SAFETY: all zeroes is a valid address with no family.
    let mut storage: libc::sockaddr_storage = unsafe { std::mem::zeroed() };
    let size = match address {
        SocketAddr::V4(address) => {
            let v4 = libc::sockaddr_in {
                sin_family: libc::AF_INET as libc::sa_family_t,
                sin_port: address.port().to_be(),
                sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes(address.ip().octets()) },
                sin_zero: [0; 8],
            };
            // SAFETY: the storage is large enough for every kind of address, and aligned for it.
            unsafe { (&raw mut storage).cast::<libc::sockaddr_in>().write(v4) };
            size_of::<libc::sockaddr_in>()
        }
        SocketAddr::V6(address) => {
            let v6 = libc::sockaddr_in6 {
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: address.port().to_be(),
                sin6_flowinfo: address.flowinfo(),
                sin6_addr: libc::in6_addr { s6_addr: address.ip().octets() },
                sin6_scope_id: address.scope_id(),
            };
            // SAFETY: as above.
            unsafe { (&raw mut storage).cast::<libc::sockaddr_in6>().write(v6) };
            size_of::<libc::sockaddr_in6>()
        }
    };
    (storage, size as u32)
}

fn from_storage(storage: &libc::sockaddr_storage) -> IoResult<SocketAddr> {
    let pointer = &raw const *storage;
    match i32::from(storage.ss_family) {
        libc::AF_INET => {
            // SAFETY: the kernel wrote an address of this family.
            let v4 = unsafe { pointer.cast::<libc::sockaddr_in>().read() };
            let ip = Ipv4Addr::from(v4.sin_addr.s_addr.to_ne_bytes());
            Ok(SocketAddrV4::new(ip, u16::from_be(v4.sin_port)).into())
        }
        libc::AF_INET6 => {
            // SAFETY: as above.
            let v6 = unsafe { pointer.cast::<libc::sockaddr_in6>().read() };
            let ip = Ipv6Addr::from(v6.sin6_addr.s6_addr);
            Ok(SocketAddrV6::new(ip, u16::from_be(v6.sin6_port), v6.sin6_flowinfo, v6.sin6_scope_id).into())
        }
        _ => Err(IoError(libc::EAFNOSUPPORT)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::os::doorbell::is_readable_within;
    use std::net::TcpStream;

    fn buffer_of(socket: SocketId, option: libc::c_int) -> libc::c_int {
        let (mut value, mut size) = (0, size_of::<libc::c_int>() as u32);
        // SAFETY: `value` is a writable int of `size` bytes.
        let status = unsafe { libc::getsockopt(socket.0, libc::SOL_SOCKET, option, (&raw mut value).cast(), &raw mut size) };
        checked(status).map(|_| value).unwrap()
    }

    #[test]
    fn a_full_socket_with_an_idle_peer_is_blocked_by_its_reader() {
        let (listener, address) = listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), false).unwrap();
        let _peer = TcpStream::connect(address).unwrap();
        is_readable_within(listener.0, 1000);
        let (socket, _) = accept(listener, &mut 0).unwrap();
        let bytes = [7_u8; 1 << 16];
        // SAFETY: the pointer and length describe `bytes`.
        while unsafe { libc::send(socket.0, bytes.as_ptr().cast(), bytes.len(), 0) } > 0 {}
        while !is_blocked_by_reader(socket) {
            std::thread::yield_now();
        }
        close(socket);
        close(listener);
    }

    #[test]
    fn a_connected_socket_is_adopted_with_no_delay_and_a_file_is_refused() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let socket = adopt(stream.try_clone().unwrap().into(), &mut 0).unwrap();
        assert!(stream.nodelay().unwrap());
        close(socket);
        assert_eq!(adopt(std::fs::File::open("/dev/null").unwrap().into(), &mut 0), Err(IoError(libc::ENOTSOCK)));
    }

    #[test]
    fn accepted_sockets_inherit_the_buffer_sizes_of_their_listener() {
        let (listener, address) = listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), false).unwrap();
        set_buffers(listener, BufferSizes { receive: Some(20_000), send: None }).unwrap();
        let _peer = TcpStream::connect(address).unwrap();
        is_readable_within(listener.0, 1000);
        let (socket, _) = accept(listener, &mut 0).unwrap();
        // The kernel doubles the requested size to allow for its bookkeeping.
        assert_eq!(buffer_of(socket, libc::SO_RCVBUF), 40_000);
        assert_ne!(buffer_of(socket, libc::SO_SNDBUF), 40_000);
        close(socket);
        close(listener);
    }
}
