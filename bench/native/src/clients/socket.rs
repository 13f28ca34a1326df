use std::io::{ErrorKind, IoSlice, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsRawFd, RawFd};

/// A non-blocking socket that buffers unsent bytes and the start of an incomplete message.
pub struct Socket {
    stream: TcpStream,
    partial: Vec<u8>,
    unsent: Vec<u8>,
    pub awaits_writable: bool,
}

impl Socket {
    /// Connects to a local port.
    ///
    /// # Errors
    /// Returns a message if connecting fails.
    pub fn open(port: u16) -> Result<Self, String> {
        let stream = TcpStream::connect(("127.0.0.1", port)).map_err(error_message)?;
        stream.set_nodelay(true).map_err(error_message)?;
        stream.set_nonblocking(true).map_err(error_message)?;
        Ok(Self { stream, partial: Vec::new(), unsent: Vec::new(), awaits_writable: false })
    }

    #[must_use]
    pub fn descriptor(&self) -> RawFd {
        self.stream.as_raw_fd()
    }

    /// Sends `head` and `body`, copying only the part that the socket does not accept.
    ///
    /// # Errors
    /// Returns a message if the write fails.
    pub fn send(&mut self, head: &[u8], body: &[u8]) -> Result<(), String> {
        let mut sent = 0;
        if self.unsent.is_empty() {
            sent = match self.stream.write_vectored(&[IoSlice::new(head), IoSlice::new(body)]) {
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                Err(error) => return Err(error_message(error)),
            };
        }
        let head_sent = sent.min(head.len());
        self.unsent.extend(&head[head_sent..]);
        self.unsent.extend(&body[sent - head_sent..]);
        Ok(())
    }

    #[must_use]
    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// # Errors
    /// Returns a message if the write fails.
    pub fn flush(&mut self) -> Result<(), String> {
        if self.unsent.is_empty() {
            return Ok(());
        }
        match self.stream.write(&self.unsent) {
            Ok(count) => drop(self.unsent.drain(..count)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error_message(error)),
        }
        Ok(())
    }

    /// Reads once into the buffer that all sockets share, after any bytes kept from the previous read. Returns the total
    /// number of bytes in the buffer.
    ///
    /// # Errors
    /// Returns a message if the connection was closed or failed.
    pub fn receive(&mut self, scratch: &mut Vec<u8>) -> Result<usize, String> {
        let kept = self.partial.len();
        if scratch.len() < kept * 2 {
            scratch.resize(kept * 2, 0);
        }
        scratch[..kept].copy_from_slice(&self.partial);
        let count = match self.stream.read(&mut scratch[kept..]) {
            Ok(0) => return Err("the server closed a connection".to_owned()),
            Ok(count) => count,
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            Err(error) => return Err(error_message(error)),
        };
        Ok(kept + count)
    }

    /// Keeps the bytes of an incomplete message for the next read.
    pub fn keep_partial(&mut self, rest: &[u8]) {
        self.partial.clear();
        self.partial.extend(rest);
    }
}

pub fn error_message(error: std::io::Error) -> String {
    error.to_string()
}
