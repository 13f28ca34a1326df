//! The ABI between the native sockets and JavaScript. Everything is encoded as numbers in `Float64Array`s that JavaScript
//! provides: one N-API call delivers all events of a tick, and one sends all its output. A word is one array element.
//!
//! ```text
//!   events    word 0   number of events
//!             word 1   1 if more work is ready immediately
//!             word 2   monotonic time in ms at which to call again even without a wake-up; -1 for never
//!             word 3   unsent bytes buffered for full sockets
//!             word 4   number of connections
//!             word 5   number of rejected fast-path requests waiting for their error response
//!             word 6   the first event; each takes NET_EVENT_WORDS words
//!
//!   event     kind, connection, then by kind:
//!     1 accepted          listener
//!     2 frame             receive buffer, memory (0 the pool, else an oversize buffer), position, size,
//!                         first byte of an RFC 6455 frame or 256 for the HTTP handshake
//!     3 buffer needed     oversize buffer id, size
//!     4 buffer returned   oversize buffer id
//!     5 writable
//!     6 ended
//!     7 closed            index into CLOSE_CODES, errno, bytes received of a partial frame, its size or 0 if unknown
//!     8 rejected          listener, index into REJECT_CODES, errno
//!    10 protocol error    index into CLOSE_CODES
//!    11 drained           bytes still unsent
//!    12 send interrupted  remaining bytes of a file region that must be supplied from elsewhere
//!
//!   command   kind, subject: 1 release (receive buffer), 2 responded, 3 close, 4 abort (connection),
//!             5 deny oversize buffer (id), 6 drain, 7 stop listening,
//!             8 to 10 (connection) JavaScript has nothing, quick work, or other work in flight
//!
//!   part      connection, source, position, size, kind (0 borrowed, 1 owned)
//!             source: 0 scratch, negative a view (-1 - index)
//!
//!   post      kind (1 part, 2 file region),
//!             connection, then source, position and size for a part;
//!             the source of a file region is its file number
//!
//!   flushed   word 0   number of connections with unsent output
//!             word 1   1 if more work is ready immediately
//!             word 2   unsent bytes buffered for full sockets
//!             word 3   the next deadline, as for events
//!             word 4   four words per connection: connection, parts accepted, bytes accepted of the next part, bytes buffered
//! ```
//! ts/native/net-abi.ts is the JavaScript side.
//!
//! Events go to JavaScript. Commands, parts and posts come from it. A *part* is a range of bytes that `BindingNet::flush` sends,
//! and a *post* is the same for `BindingNet::send_buffered`, which WebSockets use. The bytes are in *scratch*, one buffer that is
//! passed with the call, or in a *view*, one of the other arrays that are passed with it. A *file region* is a range of a segment
//! file. Both calls report their result in the *flushed* layout.

use super::event_abi::{exact, index_of};
use super::fast_path::FastPathDriver;
use super::guarded;
use crate::net::frame::FrameError;
use crate::net::{CloseReason, Net, NetEvent, RecvBufferId, RejectReason, SlowPathState, Unfinished};
use napi_derive::napi;

pub const NET_HEADER_WORDS: usize = 6;
pub const NET_EVENT_WORDS: usize = 7;
pub const COMMAND_WORDS: usize = 2;
pub const PART_WORDS: usize = 5;
pub const POST_WORDS: usize = 5;
pub const FLUSHED_HEADER_WORDS: usize = 4;
pub const FLUSHED_WORDS: usize = 4;

pub const CLOSE_CODES: [&str; 14] = [
    "peer-closed",
    "truncated-frame",
    "peer-reset",
    "io",
    "negative-size",
    "too-large",
    "http",
    "tls",
    "framing-violation",
    "idle",
    "slow-frame",
    "out-of-memory",
    "requested",
    "drained",
];

pub const REJECT_CODES: [&str; 6] =
    ["too-many-connections", "too-many-per-address", "io", "tls-handshake", "tls-timeout", "evicted"];

/// Returns both code lists as JSON, so that tests can compare them with those in ts/native.
#[napi]
pub fn describe_net_codes() -> String {
    guarded(|| format!("{{\"close\":{CLOSE_CODES:?},\"reject\":{REJECT_CODES:?}}}"))
}

pub(super) fn encode(event: NetEvent, words: &mut [f64]) {
    words[..NET_EVENT_WORDS].fill(0.0);
    let mut put = |kind: u8, connection: u64, rest: &[u64]| {
        words[0] = f64::from(kind);
        words[1] = exact(connection);
        words[2..].iter_mut().zip(rest).for_each(|(word, value)| *word = exact(*value));
    };
    match event {
        NetEvent::Accepted { connection, listener } => put(1, connection, &[u64::from(listener)]),
        NetEvent::Frame { connection, buffer_id, memory, position, size, head, .. } => {
            put(2, connection, &[buffer_id.0, memory, position as u64, size as u64, u64::from(head)]);
        }
        NetEvent::ProtocolViolation { connection, broken } => {
            put(10, connection, &[index_of(&CLOSE_CODES, malformed_code(broken)) as u64]);
        }
        NetEvent::Drained { connection, unsent } => put(11, connection, &[unsent as u64]),
        NetEvent::SendfileInterrupted { connection, left } => put(12, connection, &[left as u64]),
        NetEvent::OversizeRequested { connection, oversize_id, size } => put(3, connection, &[oversize_id, size as u64]),
        NetEvent::OversizeReturned { oversize_id } => put(4, 0, &[oversize_id]),
        NetEvent::Writable { connection } => put(5, connection, &[]),
        NetEvent::PeerShutdown { connection } => put(6, connection, &[]),
        NetEvent::Closed { connection, reason, partial } => {
            let (code, errno) = close_code(reason);
            let (received, total) = partial.map_or((0, 0), |partial| (partial.received, partial.total.unwrap_or(0)));
            put(7, connection, &[index_of(&CLOSE_CODES, code) as u64, errno, received as u64, total as u64]);
        }
        NetEvent::Rejected { listener, reason } => {
            let (code, errno) = match reason {
                RejectReason::TooManyConnections => ("too-many-connections", 0),
                RejectReason::TooManyFromAddress => ("too-many-per-address", 0),
                RejectReason::Evicted => ("evicted", 0),
                RejectReason::TlsHandshake => ("tls-handshake", 0),
                RejectReason::TlsTimeout => ("tls-timeout", 0),
                RejectReason::Io(error) => ("io", error.0.unsigned_abs().into()),
            };
            put(8, 0, &[u64::from(listener), index_of(&REJECT_CODES, code) as u64, errno]);
        }
    }
}

fn malformed_code(broken: FrameError) -> &'static str {
    match broken {
        FrameError::NegativeSize => "negative-size",
        FrameError::TooLarge => "too-large",
        FrameError::Http => "http",
        FrameError::Tls => "tls",
        FrameError::ProtocolViolation => "framing-violation",
    }
}

fn close_code(reason: CloseReason) -> (&'static str, u64) {
    let code = match reason {
        CloseReason::PeerClosed => "peer-closed",
        CloseReason::TruncatedFrame => "truncated-frame",
        CloseReason::PeerReset => "peer-reset",
        CloseReason::Io(error) => return ("io", error.0.unsigned_abs().into()),
        CloseReason::Malformed(broken) => malformed_code(broken),
        CloseReason::Idle => "idle",
        CloseReason::SlowFrame => "slow-frame",
        CloseReason::OversizeRejected => "out-of-memory",
        CloseReason::Requested => "requested",
        CloseReason::Drained => "drained",
    };
    (code, 0)
}

/// Applies JavaScript's commands in order.
pub(super) fn apply_commands(net: &mut Net, driver: Option<&FastPathDriver>, commands: &[f64]) {
    for [kind, subject] in commands.as_chunks::<COMMAND_WORDS>().0 {
        let subject = *subject as u64;
        match *kind as u8 {
            1 => net.release(RecvBufferId(subject)),
            2 => {
                net.complete_frame(subject);
                net.on_frame_processed(subject);
                if let Some(driver) = driver {
                    driver.fast_path.borrow_mut().kafka.clients.on_js_responded(subject);
                }
            }
            3 => net.close(subject),
            4 => net.abort(subject),
            5 => net.reject_oversize(subject),
            6 => net.drain(),
            7 => net.close_listeners(),
            8 => net.set_slow_path_state(subject, SlowPathState::Idle),
            9 => net.set_slow_path_state(subject, SlowPathState::Quick),
            10 => net.set_slow_path_state(subject, SlowPathState::Busy),
            other => panic!("unknown command {other}"),
        }
    }
}

/// The flush result reported after the sockets have been released.
pub(super) const NOTHING_FLUSHED: [f64; FLUSHED_HEADER_WORDS] = [0.0, 0.0, 0.0, -1.0];

/// Encodes the result of a flush. `has_js_work` requests an immediate tick even if the sockets have nothing more.
pub(super) fn encode_flushed(net: &Net, has_js_work: bool, unfinished: &[Unfinished], words: &mut [f64]) {
    let (header, body) = words.split_at_mut(FLUSHED_HEADER_WORDS);
    header[0] = unfinished.len() as f64;
    header[1] = f64::from(u8::from(has_js_work || net.has_more()));
    header[2] = exact(net.buffered_memory() as u64);
    header[3] = net.deadline_ms().map_or(-1.0, exact);
    for (one, words) in unfinished.iter().zip(body.as_chunks_mut::<FLUSHED_WORDS>().0) {
        let sizes = [one.chunks_sent as u64, one.chunk_bytes_sent as u64, one.buffered as u64].map(exact);
        words[0] = exact(one.connection);
        words[1..].copy_from_slice(&sizes);
    }
}
