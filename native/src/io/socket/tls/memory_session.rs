//! A TLS session without a socket: its owner moves the records. Connections between nodes start this way, on Node's sockets.
//! The session can move to another thread, and continue there as it is or in `TlsSockets`.

use super::session::{HANDSHAKE_SIZE_MAX, TlsSession, describe};
use rustls::Connection;
use std::io::{BufRead, Write};

pub struct MemorySession {
    tls: Connection,
    /// Bytes received during the handshake.
    handshake_size: usize,
    /// Decrypted bytes that the owner has not taken yet.
    pub plaintext: Vec<u8>,
    /// Records that the owner must send. Both `receive` and `send` add some, even if they fail.
    pub records: Vec<u8>,
}

impl MemorySession {
    /// `session` must be unused. A client's hello is in `records` at once.
    #[must_use]
    pub fn new(session: TlsSession) -> Self {
        let mut this = Self { tls: session.into_connection(), handshake_size: 0, plaintext: Vec::new(), records: Vec::new() };
        this.collect_records();
        this
    }

    /// The peer's verified certificate in DER format. `None` until the handshake is complete.
    #[must_use]
    pub fn peer_certificate(&self) -> Option<&[u8]> {
        let chain = self.tls.peer_certificates().filter(|_| !self.tls.is_handshaking())?;
        chain.first().map(AsRef::as_ref)
    }

    /// Processes bytes from the socket. After an error, the owner must close the connection.
    pub fn receive(&mut self, records: &[u8]) -> Result<(), String> {
        let result = self.decrypt(records);
        self.collect_records();
        result
    }

    fn decrypt(&mut self, mut records: &[u8]) -> Result<(), String> {
        while !records.is_empty() {
            let size = self.tls.read_tls(&mut records).map_err(|error| error.to_string())?;
            if size == 0 {
                return Err("the peer sent data after it had closed the session".to_owned());
            }
            self.tls.process_new_packets().map_err(|error| describe(&error))?;
            if self.tls.is_handshaking() {
                self.handshake_size += size;
            }
            if self.handshake_size > HANDSHAKE_SIZE_MAX {
                return Err(format!("the handshake exceeds {} KiB", HANDSHAKE_SIZE_MAX >> 10));
            }
            let mut reader = self.tls.reader();
            while let Ok(bytes @ [_, ..]) = reader.fill_buf() {
                let taken = bytes.len();
                self.plaintext.reserve(taken + records.len());
                self.plaintext.extend_from_slice(bytes);
                reader.consume(taken);
            }
        }
        Ok(())
    }

    /// Encrypts into `records`. The handshake must be complete.
    pub fn send(&mut self, plaintext: &[u8]) -> Result<(), String> {
        assert!(!self.tls.is_handshaking(), "nothing is sent to a peer that has not been verified");
        let result = self.tls.writer().write_all(plaintext).map_err(|error| error.to_string());
        self.collect_records();
        result
    }

    fn collect_records(&mut self) {
        while self.tls.wants_write() {
            self.tls.write_tls(&mut self.records).expect("a vector accepts every write");
        }
    }

    /// For `TlsSockets::start`. `None` if the handshake is incomplete or bytes would be lost.
    #[must_use]
    pub fn into_socket_session(self) -> Option<TlsSession> {
        let is_settled = !self.tls.is_handshaking() && self.plaintext.is_empty() && self.records.is_empty();
        is_settled.then(|| TlsSession::new(self.tls))
    }
}
