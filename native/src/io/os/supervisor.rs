//! systemd's readiness protocol (sd_notify): a datagram sent to the socket named in the environment.

use std::io::Result;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// `socket` is the value of NOTIFY_SOCKET: a path, or an abstract name prefixed with `@`.
///
/// # Errors
/// Fails if nothing is listening on the socket.
pub fn notify_supervisor(socket: &str, message: &str) -> Result<()> {
    let address = match socket.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address).map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifies_both_path_and_abstract_sockets() {
        let name = format!("millrace-notify-{}", std::process::id());
        let path = std::env::temp_dir().join(&name);
        let _ = std::fs::remove_file(&path);
        let by_path = UnixDatagram::bind(&path).expect("a free path");
        let by_name = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).expect("a name")).expect("a free name");
        for (socket, receiver) in [(path.display().to_string(), by_path), (format!("@{name}"), by_name)] {
            notify_supervisor(&socket, "READY=1").expect("the receiver is bound");
            let mut bytes = [0; 64];
            let size = receiver.recv(&mut bytes).expect("the message arrived");
            assert_eq!(&bytes[..size], b"READY=1");
        }
        std::fs::remove_file(&path).expect("the socket file exists");
        assert!(notify_supervisor(&path.display().to_string(), "READY=1").is_err());
    }
}
