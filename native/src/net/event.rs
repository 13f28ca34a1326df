//! The events that a `Net`, one thread's connection layer, reports to its caller. The native fast path handles some of them, and
//! JavaScript gets the rest. The methods that the comments name belong to `Net`.
//!
//! A *frame* is one Kafka request or one WebSocket frame. Frames are received into a fixed pool of memory that JavaScript can
//! read. A frame that is too large for the pool needs an *oversize* buffer, which JavaScript allocates on request.

use super::frame::FrameError;
use super::pool::RecvBufferId;
use crate::io::IoError;
use crate::protocol::records::masked::Mask;

/// Identifies a connection in both Rust and JavaScript. Never reused.
pub type ConnectionNumber = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetEvent {
    /// `listener` is the listener's index, in the order of the `listen` calls. On a TLS listener, the handshake is complete.
    Accepted { connection: ConnectionNumber, listener: u32 },
    /// A complete frame without its prefix: `size` bytes at `position`, in the pool (`memory` 0) or in an oversize buffer.
    /// The bytes stay valid until `release`, and the frame counts as in flight until `complete_frame`. For WebSocket, `head` is
    /// the frame's first byte or the handshake marker; for Kafka it is 0. `mask` is the WebSocket mask still applied to the
    /// bytes, until `Net::unmasked`.
    Frame {
        connection: ConnectionNumber,
        buffer_id: RecvBufferId,
        memory: u64,
        position: usize,
        size: usize,
        head: u16,
        mask: Mask,
    },
    /// The input violates RFC 6455, and nothing more is read. The connection closes when the caller completes this event
    /// like a frame.
    ProtocolViolation { connection: ConnectionNumber, broken: FrameError },
    /// The next frame, including its prefix, is too large for the pool. Call `grant_oversize` or `reject_oversize`, now or later.
    OversizeRequested { connection: ConnectionNumber, oversize_id: u64, size: usize },
    /// A granted oversize buffer is no longer in use.
    OversizeReturned { oversize_id: u64 },
    /// No output is buffered any more. Resume with what the last flush left unsent.
    Writable { connection: ConnectionNumber },
    /// The socket accepted some of the output that `send_buffered` had buffered. `unsent` bytes remain.
    Drained { connection: ConnectionNumber, unsent: usize },
    /// A buffered send has `left` bytes remaining in a file that can no longer be sent from. Nothing is sent until
    /// `resume_interrupted_sendfile` supplies those bytes.
    SendfileInterrupted { connection: ConnectionNumber, left: usize },
    /// The peer sent EOF while it has frames in flight. Responses still reach it if it only shut down its own side.
    PeerShutdown { connection: ConnectionNumber },
    /// The final event for a connection.
    Closed { connection: ConnectionNumber, reason: CloseReason, partial: Option<PartialFrame> },
    /// An incoming connection was rejected, or could not be accepted.
    Rejected { listener: u32, reason: RejectReason },
}

/// How much of an incomplete frame had arrived when its connection closed, including the prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartialFrame {
    pub received: usize,
    /// The frame's total size, if its prefix had arrived.
    pub total: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// The peer closed the connection, and all its frames were completed.
    PeerClosed,
    /// The peer closed the connection in the middle of a frame.
    TruncatedFrame,
    PeerReset,
    Io(IoError),
    Malformed(FrameError),
    /// The idle timeout expired.
    Idle,
    /// A frame arrived too slowly while other connections waited for its memory.
    SlowFrame,
    OversizeRejected,
    /// Closed on request, either gracefully or by an abort.
    Requested,
    /// Closed by `drain`, which stops reading and closes each connection once its frames are completed.
    Drained,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectReason {
    TooManyConnections,
    TooManyFromAddress,
    /// A pending login was closed to make room for a newer one.
    Evicted,
    /// The TLS handshake failed. `Net::take_handshake_failure` says why.
    TlsHandshake,
    /// The TLS handshake took too long.
    TlsTimeout,
    /// Includes running out of descriptors. Accepting resumes after a short pause.
    Io(IoError),
}
