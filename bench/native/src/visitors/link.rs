//! A browser's WebSocket: TCP, TLS and the upgrade, without blocking.

use crate::clients::poll::Poll;
use crate::clients::websocket::{self, BINARY, CLOSE, Frame, PONG, put_header};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, HandshakeKind};
use std::io::{ErrorKind, Read, Result, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd};
use std::sync::Arc;

pub enum Event {
    Opened,
    Message(Vec<u8>),
    /// The link has ended for this reason, and must be dropped.
    Closed(String),
}

pub struct Link {
    stream: TcpStream,
    tls: ClientConnection,
    /// Decrypted bytes that are not yet an event.
    input: Vec<u8>,
    is_upgraded: bool,
    awaits_writable: bool,
    failure: Option<String>,
}

/// The headers that Chromium sends besides those of the protocol.
const BROWSER_HEADERS: &str = "Pragma: no-cache\r\nCache-Control: no-cache\r\n\
    User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/156.0.0.0 Safari/537.36\r\n\
    Accept-Encoding: gzip, deflate, br, zstd\r\nAccept-Language: en-US,en;q=0.9\r\n\
    Sec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n";

impl Link {
    /// Starts to connect to a local port. The first `flush` sends the ClientHello.
    ///
    /// # Errors
    /// Returns the error of a system call, such as the lack of descriptors. A refused connection is an `Event::Closed`.
    pub fn dial(config: &Arc<ClientConfig>, source: Ipv4Addr, port: u16, path: &str, protocols: &str) -> Result<Self> {
        let name = ServerName::try_from("localhost").expect("a valid name");
        let mut tls = ClientConnection::new(Arc::clone(config), name).map_err(std::io::Error::other)?;
        let headers = format!("Origin: https://127.0.0.1:{port}\r\n{BROWSER_HEADERS}");
        tls.writer().write_all(&websocket::upgrade(port, path, Some(protocols), &headers))?;
        let stream = start_connecting(source, port)?;
        Ok(Self { stream, tls, input: Vec::new(), is_upgraded: false, awaits_writable: false, failure: None })
    }

    /// # Errors
    /// Returns the error of `epoll_ctl`.
    pub fn register(&self, poll: &Poll, token: usize) -> Result<()> {
        poll.add(self.stream.as_raw_fd(), token)
    }

    /// Describes the key exchange that the server chose.
    #[must_use]
    pub fn key_exchange(&self) -> &'static str {
        if self.tls.handshake_kind() == Some(HandshakeKind::FullWithHelloRetryRequest) {
            return "HelloRetryRequest";
        }
        self.tls.negotiated_key_exchange_group().and_then(|group| group.name().as_str()).unwrap_or("none")
    }

    /// Sends a message in a TLS record and a write of its own, as Chromium does.
    pub fn send(&mut self, message: &[u8]) {
        self.send_frame(BINARY, message);
    }

    /// Closes with the code 1000.
    pub fn close(mut self) {
        if self.is_upgraded {
            self.send_frame(CLOSE, &1000u16.to_be_bytes());
        }
    }

    fn send_frame(&mut self, kind: u8, payload: &[u8]) {
        let mut frame = Vec::with_capacity(payload.len() + 8);
        put_header(kind, payload.len(), &mut frame);
        frame.extend(payload);
        if let Err(error) = self.tls.writer().write_all(&frame) {
            self.failure.get_or_insert(error.to_string());
        }
        self.write();
    }

    fn write(&mut self) {
        while self.tls.wants_write() && self.failure.is_none() {
            match self.tls.write_tls(&mut self.stream) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // The socket is then readable, so the failure is reported.
                Err(error) => self.failure = Some(error.to_string()),
            }
        }
    }

    /// Writes what is pending, and watches the socket for writability if some of it remains.
    ///
    /// # Errors
    /// Returns the error of `epoll_ctl`.
    pub fn flush(&mut self, poll: &Poll, token: usize) -> Result<()> {
        self.write();
        if self.tls.wants_write() == self.awaits_writable {
            return Ok(());
        }
        self.awaits_writable = !self.awaits_writable;
        poll.set_writable(self.stream.as_raw_fd(), token, self.awaits_writable)
    }

    /// Reads from the socket once. `next_event` then returns what has arrived.
    pub fn receive(&mut self) {
        if let Err(error) = self.decrypt()
            && error.kind() != ErrorKind::WouldBlock
        {
            self.failure.get_or_insert(error.to_string());
        }
    }

    fn decrypt(&mut self) -> Result<()> {
        if self.tls.read_tls(&mut self.stream)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let size = self.tls.process_new_packets().map_err(std::io::Error::other)?.plaintext_bytes_to_read();
        let kept = self.input.len();
        self.input.resize(kept + size, 0);
        self.tls.reader().read_exact(&mut self.input[kept..])
    }

    pub fn next_event(&mut self) -> Option<Event> {
        match self.parse() {
            Ok(None) => self.failure.clone().map(Event::Closed),
            Ok(event) => event,
            Err(reason) => Some(Event::Closed(reason)),
        }
    }

    fn parse(&mut self) -> std::result::Result<Option<Event>, String> {
        if !self.is_upgraded {
            let Some(size) = websocket::upgraded(&self.input)? else { return Ok(None) };
            self.input.drain(..size);
            self.is_upgraded = true;
            return Ok(Some(Event::Opened));
        }
        while let Some((frame, size)) = websocket::split(&self.input)? {
            let (message, ping) = match frame {
                Frame::Message(message) => (Some(message.to_vec()), None),
                Frame::Ping(payload) => (None, Some(payload.to_vec())),
                Frame::Pong => (None, None),
                Frame::Close(code) => {
                    self.send_frame(CLOSE, &code.to_be_bytes());
                    return Err(format!("close code {code}"));
                }
            };
            self.input.drain(..size);
            if let Some(payload) = ping {
                self.send_frame(PONG, &payload);
            }
            if message.is_some() {
                return Ok(message.map(Event::Message));
            }
        }
        Ok(None)
    }
}

/// The standard library can neither choose the source address nor connect without blocking.
#[allow(unsafe_code)]
fn start_connecting(source: Ipv4Addr, port: u16) -> Result<TcpStream> {
    let address_of = |address: Ipv4Addr, port: u16| libc::sockaddr_in {
        sin_family: libc::AF_INET as u16,
        sin_port: port.to_be(),
        sin_addr: libc::in_addr { s_addr: address.to_bits().to_be() },
        sin_zero: [0; 8],
    };
    let (from, to, size) = (address_of(source, 0), address_of(Ipv4Addr::LOCALHOST, port), size_of::<libc::sockaddr_in>() as u32);
    let checked = |outcome: i32| if outcome < 0 { Err(std::io::Error::last_os_error()) } else { Ok(outcome) };
    let on = 1i32;
    // SAFETY: the descriptor is new, so only the stream owns it. The option and the addresses outlive their calls.
    unsafe {
        let descriptor = checked(libc::socket(libc::AF_INET, libc::SOCK_STREAM | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC, 0))?;
        let stream = TcpStream::from_raw_fd(descriptor);
        stream.set_nodelay(true)?;
        // Otherwise `bind` reserves a port that no connection from any address may use.
        checked(libc::setsockopt(descriptor, libc::IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT, (&raw const on).cast(), 4))?;
        checked(libc::bind(descriptor, (&raw const from).cast(), size))?;
        match checked(libc::connect(descriptor, (&raw const to).cast(), size)) {
            Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => Err(error),
            _ => Ok(stream),
        }
    }
}
