//! Per-connection state, and the table of connections by number. The upper bits of a number hold a generation that changes
//! whenever its slot is reused, so a stale number never refers to a different connection.
//!
//! A *frame* is one Kafka request or WebSocket frame. After it is delivered to the caller, it is *released* when its memory is no
//! longer needed, and *completed* when its response has been sent. A *flush* writes the caller's *chunks* of output to the
//! sockets. A *file region* is a chunk that is sent from a segment file with sendfile.

use super::event::{CloseReason, ConnectionNumber};
use super::frame::{FrameScan, FrameSize, Framing};
use super::pool::RecvBufferId;
use super::send_queue::SendQueue;
use super::settings::NetSettings;
use super::slow_path::SlowPathTracker;
use super::traffic::Traffic;
use super::unsent_buffer::UnsentBuffer;
use crate::io::IoError;
use crate::io::socket::{SocketId, is_reset};
use std::net::{IpAddr, SocketAddr};

const INDEX_BITS: u32 = 20;
pub const COUNT_MAX: usize = 1 << INDEX_BITS;

/// A connection's current receive buffer and its position in it.
#[derive(Clone, Copy, Debug)]
pub struct RecvCursor {
    pub buffer_id: RecvBufferId,
    /// `start..end` is the range of received bytes not yet delivered as frames.
    pub start: usize,
    pub end: usize,
    /// Positions in the buffer. When it was last empty, a receive was given the space `base..until`, sized for the bytes that the
    /// connection was expected to send. If `end` reaches `until`, that estimate is doubled, up to a limit.
    pub base: usize,
    pub until: usize,
}

impl RecvCursor {
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemoryWait {
    #[default]
    NotWaiting,
    /// Waiting in the queue for a receive buffer.
    Buffer,
    /// Memory is short, and the connection gets no further buffer until its earlier frames have been released.
    OwnFrames,
    /// The next request is larger than a pooled receive buffer. The connection waits until JavaScript either allocates a buffer
    /// of `size` bytes for it, or refuses to.
    Oversize { oversize_id: u64, size: usize },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The TLS handshake is in progress, and the caller does not know the connection yet.
    Handshaking,
    Open,
    /// Accepts no more frames. Closes when all frames are completed.
    Draining,
    /// Closes when the buffered output has been sent.
    Closing(CloseReason),
    /// All output is sent and our side is shut down. Input is discarded until the peer closes too.
    Lingering {
        until_ms: u64,
        reason: CloseReason,
    },
}

/// The limit that a connection counts against (`connection_limiter.rs`): that of pending logins, or that of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counted {
    Pending {
        ticket: u64,
    },
    Client,
    /// JavaScript counts it among the HTTP connections, or it is about to be counted as one of the above.
    Elsewhere,
}

pub struct Connection {
    /// Assigned by `Connections::insert`.
    pub number: ConnectionNumber,
    pub socket: SocketId,
    pub peer: SocketAddr,
    /// The peer's address, or the one that a trusted proxy has forwarded.
    pub client: IpAddr,
    pub counted: Counted,
    /// The index of the listener that accepted it.
    pub listener: u32,
    pub phase: Phase,
    pub last_active_ms: u64,
    pub traffic: Traffic,
    pub input: Input,
    pub frames: Frames,
    pub output: Output,
}

/// The receiving side of a connection's socket.
#[derive(Default)]
pub struct Input {
    pub cursor: Option<RecvCursor>,
    pub memory_wait: MemoryWait,
    /// Adaptive size of the next receive into an empty buffer.
    pub expected: usize,
    pub is_readable: bool,
    /// The peer has shut down or is gone. Keep reading until EOF or an error.
    pub has_ended: bool,
    /// EOF was read.
    pub is_eof: bool,
    /// The connection is in the queue of those that wait for a turn to receive bytes and deliver frames.
    pub is_queued: bool,
    /// No input is read or delivered (`Net::set_muted`).
    pub is_muted: bool,
    pub partial_since_ms: Option<u64>,
    /// Connections receive in rounds, with a byte quota for each. `round_size` is the bytes received in round number `round`.
    pub round: u64,
    pub round_size: usize,
}

/// Splits a connection's input into frames, and counts those that have been delivered.
#[derive(Default)]
pub struct Frames {
    pub has_had_frame: bool,
    /// Whether frames may be pipelined: always for Kafka, and for WebSocket once the handshake frame is completed.
    pub is_handshake_done: bool,
    /// The maximum frame size until the connection has logged in. `None` after that, and if it need not log in.
    pub login_frame_size_max: Option<u32>,
    /// The maximum frame size of a visitor (the holder of a limited token) after its login. `None` for other clients.
    pub visitor_frame_size_max: Option<u32>,
    /// The input is relayed instead of being split into frames (`Net::pass_through`).
    pub is_passthrough: bool,
    pub in_flight: u32,
    /// Frames that are delivered and not yet released.
    pub held: u32,
    pub slow_path: SlowPathTracker,
}

impl Frames {
    /// The most frames that may be delivered and not yet completed.
    pub fn in_flight_max(&self, settings: &NetSettings) -> u32 {
        if self.is_handshake_done && self.login_frame_size_max.is_none() && !self.is_passthrough {
            settings.in_flight_max
        } else {
            1
        }
    }

    /// Scans for the next frame at the start of `bytes`.
    pub fn scan(&self, settings: &NetSettings, bytes: &[u8]) -> FrameScan {
        match bytes.len() {
            0 if self.is_passthrough => return FrameScan::Partial(FrameSize::AtLeast(settings.chunk_size)),
            total if self.is_passthrough => return FrameScan::Complete { prefix: 0, total },
            _ => {}
        }
        let size_max = self.login_frame_size_max.or(self.visitor_frame_size_max).unwrap_or(settings.frame_size_max);
        settings.framing.scan(bytes, size_max, !self.has_had_frame)
    }
}

/// The output that a connection's socket has not accepted yet.
#[derive(Default)]
pub struct Output {
    pub buffered: UnsentBuffer,
    /// Queued file regions and the bytes between them. Sent after `buffered`.
    pub send_queue: SendQueue,
    /// The last flush left chunks unsent, so the next ones can be sent only after `Writable`.
    pub is_blocked: bool,
    /// The caller holds unsent chunks. Stays set after `Writable`, until the caller has flushed them.
    pub has_unflushed: bool,
    /// The connection's index in the flush in progress.
    pub flush_index: Option<u32>,
    /// A buffered send is stuck on an unreadable file region, and waits for `resume_interrupted_sendfile`.
    pub is_sendfile_interrupted: bool,
}

impl Output {
    pub fn is_idle(&self) -> bool {
        !self.is_full() && !self.has_unflushed
    }

    /// Whether the socket accepts no more bytes right now.
    pub fn is_full(&self) -> bool {
        self.is_blocked || !self.has_no_unsent()
    }

    pub fn unsent(&self) -> usize {
        self.buffered.size() + self.send_queue.left()
    }

    pub fn has_no_unsent(&self) -> bool {
        self.buffered.is_empty() && self.send_queue.is_empty()
    }

    pub fn buffered_memory(&self) -> usize {
        self.buffered.memory() + self.send_queue.memory()
    }
}

impl Connection {
    pub fn new(socket: SocketId, peer: SocketAddr, listener: u32, settings: &NetSettings, now_ms: u64) -> Self {
        Self {
            number: 0,
            socket,
            peer,
            client: peer.ip(),
            counted: Counted::Elsewhere,
            listener,
            phase: Phase::Open,
            last_active_ms: now_ms,
            traffic: Traffic::since(now_ms),
            input: Input { expected: settings.chunk_size, ..Input::default() },
            frames: Frames { is_handshake_done: settings.framing == Framing::Kafka, ..Frames::default() },
            output: Output::default(),
        }
    }

    pub fn has_no_pending_work(&self) -> bool {
        !self.frames.is_passthrough && self.frames.in_flight == 0 && self.output.is_idle()
    }

    /// The reason to report when the socket fails with this error.
    pub fn close_reason(&self, error: IoError) -> CloseReason {
        match self.phase {
            Phase::Closing(reason) | Phase::Lingering { reason, .. } => reason,
            _ if is_reset(error) => CloseReason::PeerReset,
            _ => CloseReason::Io(error),
        }
    }
}

struct Slot {
    generation: u64,
    connection: Option<Connection>,
}

#[derive(Default)]
pub struct Connections {
    slots: Vec<Slot>,
    free: Vec<u32>,
}

impl Connections {
    pub fn insert(&mut self, connection: Connection) -> ConnectionNumber {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { generation: 0, connection: None });
            self.slots.len() as u32 - 1
        });
        assert!((index as usize) < COUNT_MAX, "the connection limit keeps the count below COUNT_MAX");
        let slot = &mut self.slots[index as usize];
        slot.generation = (slot.generation + 1) & u64::from(u32::MAX);
        let number = slot.generation << INDEX_BITS | u64::from(index);
        slot.connection = Some(Connection { number, ..connection });
        number
    }

    /// A connection that the caller knows to be open. Panics otherwise.
    pub fn live(&mut self, number: ConnectionNumber) -> &mut Connection {
        self.get_mut(number).expect("a live connection")
    }

    pub fn get(&self, number: ConnectionNumber) -> Option<&Connection> {
        let slot = self.slots.get(index_of(number))?;
        slot.connection.as_ref().filter(|_| slot.generation == number >> INDEX_BITS)
    }

    pub fn get_mut(&mut self, number: ConnectionNumber) -> Option<&mut Connection> {
        let slot = self.slots.get_mut(index_of(number))?;
        slot.connection.as_mut().filter(|_| slot.generation == number >> INDEX_BITS)
    }

    pub fn remove(&mut self, number: ConnectionNumber) -> Option<Connection> {
        self.get(number)?;
        let index = index_of(number);
        self.free.push(index as u32);
        self.slots[index].connection.take()
    }

    pub fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = (ConnectionNumber, &Connection)> {
        self.slots.iter().filter_map(|slot| slot.connection.as_ref()).map(|connection| (connection.number, connection))
    }

    pub fn numbers(&self) -> Vec<ConnectionNumber> {
        self.iter().map(|(number, _)| number).collect()
    }
}

fn index_of(number: ConnectionNumber) -> usize {
    (number & (COUNT_MAX as u64 - 1)) as usize
}
