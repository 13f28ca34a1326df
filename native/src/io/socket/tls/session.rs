//! The TLS state of one connection, as a server or as a client.
//!
//! **Receiving.** Records are read into a buffer that all sessions of the thread share, and decrypted into the caller's
//! memory. A session reads about as much as the caller asked for, so it keeps only a few records between calls.
//!
//! **Sending.** Bytes are encrypted in bursts, and each burst is written at once. If the socket fills up, the rest of the
//! burst stays here, and all its bytes but the last are reported as accepted. The *withheld* byte keeps the caller waiting
//! for a writable event, so it never closes a connection whose output is still in this process. Its next send starts with
//! that byte, as the `Sockets` trait requires, and the byte then counts as accepted without being encrypted again.

use super::transport::Transport;
use crate::io::{IoError, IoResult, SharedSlice};
use rustls::{Connection, Error, InvalidMessage};
use std::io::{BufRead, ErrorKind, IoSlice, Write};

/// Maximum plaintext size of one TLS record.
pub(super) const RECORD_SIZE_MAX: usize = 16 << 10;
/// The most bytes that a peer may send before its handshake is complete. A typical client sends less than 4 KiB.
pub const HANDSHAKE_SIZE_MAX: usize = 32 << 10;
/// The smallest read from the socket.
const READ_SIZE_MIN: usize = 4 << 10;
/// A receive yields once it has processed this many more bytes of records than it has produced. Otherwise a stream of tiny
/// records or key updates could occupy the thread for seconds while staying within its quota of plaintext.
const OVERHEAD_MAX: usize = 2 * RECORD_SIZE_MAX;
/// The most reads in one call that discard the input of a failed session.
const DISCARDS_MAX: usize = 4;

const PROTOCOL_ERROR: IoError = IoError(libc::EPROTO);

/// The state of a handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// More input is needed. A readable event follows.
    Pending,
    /// The socket may already hold application data, for which no event follows.
    Complete,
    /// The peer disconnected without sending anything, as a TCP health check does.
    Abandoned,
    /// The reason, for a log line. An alert has been sent where TLS has one.
    Failed(String),
}

pub struct TlsSession {
    tls: Connection,
    /// Records that were read from the socket and that rustls has not seen yet.
    unread: Vec<u8>,
    /// Bytes processed during the handshake.
    handshake_size: usize,
    /// The result of every receive after the last byte: EOF or an error.
    end: Option<IoResult<usize>>,
    /// Why TLS failed, if it has.
    failure: Option<String>,
    withheld: Option<u8>,
    /// A send was attempted before the handshake completed.
    is_send_waiting: bool,
    shutdown: Shutdown,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shutdown {
    No,
    /// The sending side is shut down once all records have been sent.
    Pending,
    Done,
}

/// The outcome of a receive, with the readiness that the inner socket will not report.
pub(super) struct Received {
    pub result: IoResult<usize>,
    pub is_readable: bool,
    pub has_ended: bool,
}

impl TlsSession {
    pub(super) fn new(mut tls: Connection) -> Self {
        // The burst size bounds the output instead.
        tls.set_buffer_limit(None);
        Self {
            tls,
            unread: Vec::new(),
            handshake_size: 0,
            end: None,
            failure: None,
            withheld: None,
            is_send_waiting: false,
            shutdown: Shutdown::No,
        }
    }

    /// The session must be unused.
    pub(super) fn into_connection(self) -> Connection {
        self.tls
    }

    /// The peer's verified certificate in DER format. `None` until the handshake is complete.
    pub(super) fn peer_certificate(&self) -> Option<&[u8]> {
        let chain = self.tls.peer_certificates().filter(|_| !self.tls.is_handshaking())?;
        chain.first().map(AsRef::as_ref)
    }

    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Whether encrypted application data is waiting for the socket.
    pub(super) fn is_blocked(&self) -> bool {
        self.withheld.is_some()
    }

    /// Returns true once if a send that came too early can now be repeated.
    pub(super) fn take_writable(&mut self) -> bool {
        !self.tls.is_handshaking() && std::mem::take(&mut self.is_send_waiting)
    }

    // Receiving.

    /// Continues the handshake with the input that has arrived.
    pub(super) fn handshake(&mut self, transport: &mut Transport<'_>, buffer: &mut [u8]) -> Handshake {
        while self.tls.is_handshaking() && self.end.is_none() {
            let Some(size) = self.read(transport, &mut buffer[..READ_SIZE_MIN]) else { return Handshake::Pending };
            let mut records = &buffer[..size];
            while !records.is_empty() && self.tls.is_handshaking() && self.end.is_none() {
                self.handshake_size += self.process(&mut records);
            }
            self.unread.extend_from_slice(records);
            if self.tls.is_handshaking() && self.handshake_size > HANDSHAKE_SIZE_MAX {
                self.fail(format!("the handshake exceeds {} KiB", HANDSHAKE_SIZE_MAX >> 10));
            }
            // A socket error surfaces in the next read.
            let _ = self.flush(transport);
        }
        match &self.failure {
            Some(reason) => Handshake::Failed(reason.clone()),
            None if !self.tls.is_handshaking() => Handshake::Complete,
            None if self.handshake_size == 0 => Handshake::Abandoned,
            None => Handshake::Failed("the peer disconnected during the handshake".to_owned()),
        }
    }

    pub(super) fn has_answered_hello(&self) -> bool {
        self.tls.negotiated_cipher_suite().is_some()
    }

    /// Decrypts into `target`. Runs the handshake first if it is not complete.
    pub(super) fn receive(&mut self, transport: &mut Transport<'_>, buffer: &mut [u8], target: &SharedSlice) -> Received {
        if self.failure.is_some() && self.shutdown != Shutdown::No {
            return Received { result: discard(transport, buffer), is_readable: false, has_ended: false };
        }
        if self.tls.is_handshaking() && self.handshake(transport, buffer) != Handshake::Complete {
            return Received { result: self.end.unwrap_or(Err(IoError::WOULD_BLOCK)), is_readable: false, has_ended: false };
        }
        let mut size = self.unread.len();
        buffer[..size].copy_from_slice(&std::mem::take(&mut self.unread));
        let (mut at, mut count, mut processed, mut is_drained, mut has_yielded) = (0, 0, 0, false, false);
        loop {
            count += self.take_plaintext(&target.sub_slice(count, target.size() - count));
            if count == target.size() || self.end.is_some() {
                break;
            }
            if processed > count + OVERHEAD_MAX {
                has_yielded = true;
                break;
            }
            if at < size {
                let taken = self.process(&mut &buffer[at..size]);
                (at, processed) = (at + taken, processed + taken);
            } else if is_drained && count > 0 {
                // A short read has emptied the socket. With no plaintext yet, the loop reads once more instead. Otherwise it
                // would return WOULD_BLOCK although an EOF may be waiting, and the caller would not ask again.
                break;
            } else {
                let space = target.size() - count;
                let wanted = (space + space / 256).clamp(READ_SIZE_MIN, buffer.len());
                let Some(read) = self.read(transport, &mut buffer[..wanted]) else { break };
                (at, size, is_drained) = (0, read, read < wanted);
            }
        }
        self.unread = buffer[at..size].to_vec();
        if !self.is_blocked() {
            // Sends any alert. A socket error surfaces in the next read or send.
            let _ = self.flush(transport);
        }
        let result = if count > 0 { Ok(count) } else { self.end.unwrap_or(Err(IoError::WOULD_BLOCK)) };
        let has_ended = count > 0 && self.end.is_some();
        Received { result, is_readable: has_yielded || has_ended, has_ended }
    }

    /// Reads records from the socket. Returns `None` if it has none now, and 0 after setting `end`.
    fn read(&mut self, transport: &mut Transport<'_>, buffer: &mut [u8]) -> Option<usize> {
        match transport.receive(buffer) {
            Err(IoError::WOULD_BLOCK) => None,
            Ok(size @ 1..) => Some(size),
            // EOF without close_notify counts as EOF, because every protocol above this layer detects a truncated message.
            end => {
                self.end = Some(end);
                Some(0)
            }
        }
    }

    /// Passes some of `records` to rustls and returns how many bytes it took. All earlier plaintext must have been taken.
    fn process(&mut self, records: &mut &[u8]) -> usize {
        let size = records.len();
        match self.tls.read_tls(records) {
            Ok(0) => self.end = Some(Ok(0)),
            Ok(_) => {
                if let Err(error) = self.tls.process_new_packets() {
                    self.fail(describe(&error));
                }
            }
            Err(error) => self.fail(error.to_string()),
        }
        size - records.len()
    }

    fn fail(&mut self, reason: String) {
        self.failure.get_or_insert(reason);
        self.end = Some(Err(PROTOCOL_ERROR));
    }

    /// Copies as many decrypted bytes as are available and fit into `target`.
    fn take_plaintext(&mut self, target: &SharedSlice) -> usize {
        let mut count = 0;
        while count < target.size() {
            let mut reader = self.tls.reader();
            let Ok(bytes) = reader.fill_buf() else { break };
            if bytes.is_empty() {
                // The peer has sent close_notify.
                self.end.get_or_insert(Ok(0));
                break;
            }
            let taken = bytes.len().min(target.size() - count);
            // SAFETY: the target of a receive belongs to that receive until it returns.
            unsafe {
                target.write(count, &bytes[..taken]);
            }
            reader.consume(taken);
            count += taken;
        }
        count
    }

    // Sending.

    /// Whether a send could accept anything now. If not, a writable event follows.
    pub(super) fn can_send(&mut self, transport: &mut Transport<'_>) -> IoResult<bool> {
        if self.failure.is_some() {
            return Err(PROTOCOL_ERROR);
        }
        if self.shutdown != Shutdown::No {
            return Err(IoError(libc::EPIPE));
        }
        self.is_send_waiting = self.tls.is_handshaking();
        Ok(!self.is_send_waiting && self.flush(transport)?)
    }

    /// Encrypts and sends `slices`, none of which is empty, `burst_size` bytes at a time. Returns the bytes accepted.
    pub(super) fn send(
        &mut self,
        transport: &mut Transport<'_>,
        mut slices: &mut [IoSlice<'_>],
        burst_size: usize,
    ) -> IoResult<usize> {
        let has_more = std::mem::take(&mut transport.has_more);
        if slices.is_empty() || !self.can_send(transport)? {
            return Ok(0);
        }
        let mut count = 0;
        if let Some(byte) = self.withheld.take() {
            // This is an error and not an assertion, because the caller may have read the byte from disk again and got another.
            if slices[0][0] != byte {
                self.fail("a send did not start with the first byte that was not accepted".to_owned());
                return Err(PROTOCOL_ERROR);
            }
            IoSlice::advance_slices(&mut slices, 1);
            count = 1;
        }
        while !slices.is_empty() {
            let size = self.encrypt(slices, burst_size)?;
            IoSlice::advance_slices(&mut slices, size - 1);
            let last = slices[0][0];
            IoSlice::advance_slices(&mut slices, 1);
            transport.has_more = has_more && slices.is_empty();
            if !self.flush(transport)? {
                self.withheld = Some(last);
                return Ok(count + size - 1);
            }
            count += size;
        }
        Ok(count)
    }

    /// Encrypts between 1 and `size_max` bytes from the start of `slices`, and returns how many.
    fn encrypt(&mut self, slices: &[IoSlice<'_>], size_max: usize) -> IoResult<usize> {
        let mut burst = [IoSlice::new(&[]); 128];
        let (mut count, mut left) = (0, size_max);
        while left > 0 && count < slices.len().min(burst.len()) {
            let size = slices[count].len().min(left);
            burst[count] = IoSlice::new(&slices[count][..size]);
            (count, left) = (count + 1, left - size);
        }
        match self.tls.writer().write_vectored(&burst[..count]) {
            Ok(size @ 1..) => Ok(size),
            // The keys of a TLS 1.2 session are used up.
            _ => Err(PROTOCOL_ERROR),
        }
    }

    /// Sends the buffered records. Returns false if the socket is full; a writable event follows.
    pub(super) fn flush(&mut self, transport: &mut Transport<'_>) -> IoResult<bool> {
        while self.tls.wants_write() {
            match self.tls.write_tls(transport) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error.into()),
            }
        }
        if self.shutdown == Shutdown::Pending {
            self.shutdown = Shutdown::Done;
            transport.inner.shutdown_write(transport.socket);
        }
        Ok(true)
    }

    /// Sends close_notify after the buffered records, and then shuts down the sending side.
    pub(super) fn shutdown_write(&mut self, transport: &mut Transport<'_>) {
        if self.shutdown == Shutdown::No {
            self.shutdown = Shutdown::Pending;
            if !self.tls.is_handshaking() {
                self.tls.send_close_notify();
            }
        }
        // An error means that the peer is already gone.
        let _ = self.flush(transport);
    }
}

/// Drops the input of a failed session until EOF. Closing with unread input would reset the connection, and the peer might
/// never see the alert that says what is wrong.
fn discard(transport: &mut Transport<'_>, buffer: &mut [u8]) -> IoResult<usize> {
    let mut results = (0..DISCARDS_MAX).map(|_| transport.receive(buffer));
    results.find(|result| !matches!(result, Ok(1..))).unwrap_or(Err(IoError::WOULD_BLOCK))
}

pub(super) fn describe(error: &Error) -> String {
    match error {
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            "the peer is not using TLS".to_owned()
        }
        Error::NoCertificatesPresented => "the peer presented no certificate, and one is required".to_owned(),
        other => other.to_string(),
    }
}
