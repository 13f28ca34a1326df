use super::centrifugo;
use super::millrace;
use super::nats;
use super::options::{Options, Protocol};
use super::socket::Socket;
use super::websocket::{self, BINARY, PONG, put_header};

/// A received message, independent of the protocol.
pub enum Incoming<'bytes> {
    /// Consecutive records, each with its timestamp at an offset known from the publication.
    Records(&'bytes [u8]),
    Response,
}

/// The subscription id on which a NATS publisher receives its acknowledgements.
const ACKNOWLEDGEMENTS: u32 = 2;

pub struct Connection {
    pub socket: Socket,
    protocol: Protocol,
    is_upgraded: bool,
    pub responses: u64,
    /// Batch bytes received since credit was last returned.
    pub consumed: u64,
}

impl Connection {
    /// # Errors
    /// Returns a message if connecting or sending the upgrade request fails.
    pub fn open(options: &Options, protocol: Protocol) -> Result<Self, String> {
        let is_upgraded = !is_websocket(protocol);
        let socket = Socket::open(options.port)?;
        let mut connection = Self { socket, protocol, is_upgraded, responses: 0, consumed: 0 };
        if !is_upgraded {
            connection.socket.send(&websocket::upgrade(options.port, &options.path, options.subprotocol.as_deref(), ""), &[])?;
        }
        Ok(connection)
    }

    #[must_use]
    pub fn is_upgraded(&self) -> bool {
        self.is_upgraded
    }

    /// # Errors
    /// Returns a message if the write fails.
    pub fn send_message(&mut self, message: &[u8]) -> Result<(), String> {
        let mut head = Vec::new();
        if is_websocket(self.protocol) {
            put_header(BINARY, message.len(), &mut head);
        }
        self.socket.send(&head, message)
    }

    /// Reads once into the buffer that all connections share, and passes each complete message to the callback.
    ///
    /// # Errors
    /// Returns a message if the connection closed or the server sent something that aborts the measurement.
    pub fn receive(&mut self, scratch: &mut Vec<u8>, on_incoming: &mut impl FnMut(Incoming)) -> Result<(), String> {
        let count = self.socket.receive(scratch)?;
        let input = &scratch[..count];
        let mut at = 0;
        while let Some(used) = self.parse_next(&input[at..], on_incoming)? {
            at += used;
        }
        self.socket.keep_partial(&input[at..]);
        Ok(())
    }

    fn parse_next(&mut self, input: &[u8], on_incoming: &mut impl FnMut(Incoming)) -> Result<Option<usize>, String> {
        if !self.is_upgraded {
            let size = websocket::upgraded(input)?;
            self.is_upgraded = size.is_some();
            return Ok(size);
        }
        match self.protocol {
            Protocol::Nats => self.parse_nats(input, on_incoming),
            Protocol::CentrifugoApi => Ok(self.complete_response(centrifugo::split_response(input)?, on_incoming)),
            Protocol::Millrace | Protocol::Centrifugo => self.parse_frame(input, on_incoming),
        }
    }

    fn parse_frame(&mut self, input: &[u8], on_incoming: &mut impl FnMut(Incoming)) -> Result<Option<usize>, String> {
        let Some((frame, used)) = websocket::split(input)? else { return Ok(None) };
        match frame {
            websocket::Frame::Message(message) if self.protocol == Protocol::Millrace => {
                self.parse_millrace(message, on_incoming)?
            }
            websocket::Frame::Message(message) => {
                centrifugo::read(message, |reply| match reply {
                    centrifugo::Reply::Record(record) => on_incoming(Incoming::Records(record)),
                    centrifugo::Reply::Response => self.count_response(on_incoming),
                })?;
            }
            websocket::Frame::Ping(payload) => {
                let mut head = Vec::new();
                put_header(PONG, payload.len(), &mut head);
                self.socket.send(&head, payload)?;
            }
            websocket::Frame::Pong => {}
            websocket::Frame::Close(code) => return Err(format!("the server closed the connection with code {code}")),
        }
        Ok(Some(used))
    }

    fn parse_millrace(&mut self, message: &[u8], on_incoming: &mut impl FnMut(Incoming)) -> Result<(), String> {
        match millrace::read(message)? {
            millrace::Message::Push(batches) => {
                self.consumed += batches.len() as u64;
                on_incoming(Incoming::Records(batches));
            }
            millrace::Message::Response => self.count_response(on_incoming),
        }
        Ok(())
    }

    fn parse_nats(&mut self, input: &[u8], on_incoming: &mut impl FnMut(Incoming)) -> Result<Option<usize>, String> {
        let Some((frame, used)) = nats::split(input)? else { return Ok(None) };
        match frame {
            nats::Frame::Message(ACKNOWLEDGEMENTS, _) | nats::Frame::Pong => self.count_response(on_incoming),
            nats::Frame::Message(_, record) => on_incoming(Incoming::Records(record)),
            nats::Frame::Ping => self.socket.send(b"PONG\r\n", &[])?,
            nats::Frame::Other => {}
        }
        Ok(Some(used))
    }

    /// Counts a response if `size` shows that it is complete, and returns `size`.
    fn complete_response(&mut self, size: Option<usize>, on_incoming: &mut impl FnMut(Incoming)) -> Option<usize> {
        if size.is_some() {
            self.count_response(on_incoming);
        }
        size
    }

    fn count_response(&mut self, on_incoming: &mut impl FnMut(Incoming)) {
        self.responses += 1;
        on_incoming(Incoming::Response);
    }
}

fn is_websocket(protocol: Protocol) -> bool {
    matches!(protocol, Protocol::Millrace | Protocol::Centrifugo)
}
