//! Encodes and decodes the *frames*, or messages, of the replication protocol (docs/internals/replication.md). A leader and a
//! follower exchange them over a *link*, a TCP connection. A *session* copies one partition over a link in one leader epoch.
//! *Credit* is the total of batch bytes that the leader may send on the link. *Held by all* is the offset below which every
//! replica is known to have the log. All integers are little-endian.
//!
//! ```text
//!  every frame   0 size u32, of the whole frame │ 4 version u8 │ 5 kind u8 │ 6 flags u16 │ 8 body
//!
//!  kind          sender    body
//!  1 Open        follower  session u64 │ topic id [16] │ partition u32 │ leader epoch i32 │ log start u64 │ log end u64 │
//!                          largest batch u32 │ up to 256 × (leader epoch i32 │ start offset u64), ascending
//!  2 Ack         follower  session u64 │ durable end u64 │ log start u64
//!  3 Credit      follower  limit u64
//!  4 Close       either    session u64
//!  5 Truncate    leader    session u64 │ offset u64
//!  6 Batches     leader    session u64 │ base u64 │ high watermark u64 │ log start u64 │ held by all u64 │
//!                          record batches as stored, or none
//!  7 Heartbeat   either    empty
//!  8 Append      follower  id u64 │ topic id [16] │ partition u32 │ leader epoch i32 │ context size u32 │ context │ batch
//!  9 Appended    leader    id u64 │ base u64 │ next u64 │ log start u64 │ timestamp i64 │ leader epoch i32
//! 10 NotAppended leader    id u64 │ failure
//! 11 Fetch       follower  id u64 │ topic id [16] │ partition u32 │ leader epoch i32 │ offset u64
//! 12 Fetched     leader    id u64 │ log start u64 │ high watermark u64 │ last stable u64 │ base u64 │ next u64 │
//!                          leader epoch i32 │ record batches as stored, or none
//! 13 Ping        either    empty
//! ```
//! The flags are `RESET` and `REBUILD` on `Batches`, and `BUFFERED`, `PAUSED` and `PREDATES_UNCLEAN` on `Open`. An `Ack` may
//! have `HAS_CONSUMERS`. Frames have no checksum, because every record batch has its own.
//!
//! Kinds 8 to 10 forward a client's batch (`fast_path/forwarder.rs`). Their "follower" is the node that dialled, which need not
//! have a replica. `Appended` may have the flags `BUFFERED` and `DUPLICATE`.
//!
//! Kinds 11 and 12 bring new batches to the subscribers of a node without a replica (`fast_path/served_feeds.rs`). A `Fetch` may
//! have the flag `COMMITTED`. A `Fetch` that has only an id cancels the earlier one with that id. A `Fetched` that has only an id
//! means that the leader refuses the request.

use crate::protocol::records::batch::OFFSET_MAX;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::types::fields::FieldReader;
use crate::storage::types::{Offset, PartitionId, TopicId};
use std::fmt;

const VERSION: u8 = 1;
pub(super) const HEADER_SIZE: usize = 8;
/// Size of a `Batches` frame without its record batches.
pub const BATCHES_HEADER_SIZE: usize = HEADER_SIZE + 40;
/// Every frame without batches or text fits in this size.
pub const CONTROL_SIZE_MAX: usize = 4096;
/// Holds the longest transactional ID, even if JSON escapes every character.
pub const CONTEXT_SIZE_MAX: usize = 256 << 10;
/// An `Open` carries the follower's latest epochs, up to this many.
const EPOCHS_MAX: usize = 256;

const OPEN: u8 = 1;
const ACK: u8 = 2;
const CREDIT: u8 = 3;
const CLOSE: u8 = 4;
const TRUNCATE: u8 = 5;
const BATCHES: u8 = 6;
const HEARTBEAT: u8 = 7;
const APPEND: u8 = 8;
const APPENDED: u8 = 9;
const NOT_APPENDED: u8 = 10;
const FETCH: u8 = 11;
const FETCHED: u8 = 12;
const PING: u8 = 13;

const RESET: u16 = 1;
const BUFFERED: u16 = 2;
const PAUSED: u16 = 4;
const PREDATES_UNCLEAN: u16 = 8;
const REBUILD: u16 = 16;
const HAS_CONSUMERS: u16 = 32;
const DUPLICATE: u16 = 64;
const COMMITTED: u16 = 128;

/// Identifies one attempt to follow one partition. The follower chooses it, and the ids on a link ascend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// A follower's request to be sent a partition's batches, with a description of its own log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Open {
    pub session: SessionId,
    pub partition: PartitionId,
    /// The epoch in which the follower expects the receiver to lead.
    pub leader_epoch: i32,
    pub log_start: Offset,
    /// The follower's log is durable up to its end.
    pub log_end: Offset,
    pub epochs: LeaderEpochs,
    /// The log may not have been compared with any leader's since the last unclean election.
    pub predates_unclean_election: bool,
    pub terms: FollowerTerms,
}

/// What a follower can accept and promise during one session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerTerms {
    pub batch_size_max: u32,
    /// The follower acknowledges from the page cache.
    pub is_buffered: bool,
    /// The follower's disk is full or stalled. It wants the leader's offsets but no batches, and must not join the ISR.
    pub is_paused: bool,
}

/// The offsets that a leader passes on to its followers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderOffsets {
    pub high_watermark: Offset,
    pub log_start: Offset,
    /// The offset below which every replica, in sync or not, is known to have the log. Compaction removes tombstones only below
    /// it.
    pub held_by_all: Offset,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchesHeader {
    pub session: SessionId,
    /// Where the follower's log must end before these batches.
    pub base: Offset,
    /// The follower's log must be empty and start at `base`. If it is not, the follower resets it and opens a new session.
    pub is_reset: bool,
    /// The reset is needed because the follower may have missed tombstones, and so it may drop committed records.
    pub is_rebuild: bool,
    pub offsets: LeaderOffsets,
}

/// A client's batch on its way to the partition's leader, which stores it with acks=all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    pub partition: PartitionId,
    /// The receiver stores the batch only if it leads in this epoch.
    pub leader_epoch: i32,
    /// The transaction or import that the batch belongs to, as JSON for the leader's TypeScript. Usually empty.
    pub context: String,
    pub batch: Vec<u8>,
}

/// Where a forwarded batch has been committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    pub base: Offset,
    pub next: Offset,
    pub log_start: Offset,
    pub timestamp: i64,
    pub leader_epoch: i32,
    pub is_buffered: bool,
    pub is_duplicate: bool,
}

/// Asks for what consumers may read from an offset on, as soon as there is any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetch {
    pub partition: PartitionId,
    pub leader_epoch: i32,
    pub is_committed: bool,
    pub from: Offset,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub last_stable: Offset,
    /// The offsets of the batches and the leader epoch of the last, if there are any.
    pub base: Offset,
    pub next: Offset,
    pub leader_epoch: i32,
    pub batches: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    Open(Open),
    Ack {
        session: SessionId,
        durable_end: Offset,
        log_start: Offset,
        /// Consumers are waiting on the follower, so the leader should send each new high watermark at once.
        has_consumers: bool,
    },
    /// The leader may start a `Batches` frame while the batch bytes it has sent on this link total less than `limit`.
    Credit {
        limit: u64,
    },
    Close {
        session: SessionId,
    },
    /// The follower's log diverges from the leader's at `to`. This ends the session.
    Truncate {
        session: SessionId,
        to: Offset,
    },
    /// `size` bytes of record batches follow the header. They are neither encoded nor decoded here.
    Batches {
        header: BatchesHeader,
        size: usize,
    },
    /// Confirms that bytes have arrived. It is the only frame that needs no such confirmation itself.
    Heartbeat,
    /// Tests an idle link.
    Ping,
    /// The sender chooses the id, and the response repeats it.
    Append {
        id: u64,
        append: Append,
    },
    /// A failure is JSON that the leader's TypeScript has worded. It may say that the outcome is unknown.
    Appended {
        id: u64,
        result: Result<Appended, String>,
    },
    Fetch {
        id: u64,
        fetch: Option<Fetch>,
    },
    Fetched {
        id: u64,
        fetched: Option<Fetched>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    Size { size: usize, max: usize },
    Version(u8),
    Malformed { kind: u8 },
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Size { size, max } => write!(f, "a frame has {size} bytes, and {HEADER_SIZE} to {max} are allowed"),
            Self::Version(version) => write!(f, "a frame has version {version}, and only {VERSION} is supported"),
            Self::Malformed { kind } => write!(f, "a frame of kind {kind} is malformed"),
        }
    }
}

/// The size of the frame that starts `bytes`, or `None` if its header is incomplete.
///
/// # Errors
/// Fails if the version is unknown or the size is out of range.
pub fn frame_size(bytes: &[u8], size_max: usize) -> Result<Option<usize>, FrameError> {
    let Some(header) = bytes.first_chunk::<HEADER_SIZE>() else { return Ok(None) };
    let size = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
    if header[4] != VERSION {
        return Err(FrameError::Version(header[4]));
    }
    if !(HEADER_SIZE..=size_max).contains(&size) {
        return Err(FrameError::Size { size, max: size_max });
    }
    Ok(Some(size))
}

impl Frame {
    /// Decodes the frame that starts `bytes`, and returns it with its size.
    ///
    /// # Errors
    /// Fails on any input that `encode` could not have produced, including an incomplete frame.
    pub fn decode(bytes: &[u8]) -> Result<(Self, usize), FrameError> {
        let size = frame_size(bytes, bytes.len())?.ok_or(FrameError::Malformed { kind: 0 })?;
        let (kind, flags) = (bytes[5], u16::from_le_bytes([bytes[6], bytes[7]]));
        let mut body = FieldReader::new(&bytes[HEADER_SIZE..size]);
        match decode_body(kind, flags, &mut body) {
            Some(frame) if frame.flags() == flags && body.left() == 0 => Ok((frame, size)),
            _ => Err(FrameError::Malformed { kind }),
        }
    }

    /// Appends the frame to `out`. The caller appends the record batches of a `Batches` frame.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&[0; HEADER_SIZE]);
        let kind = self.encode_body(out);
        let batches_size = if let Self::Batches { size, .. } = self { *size } else { 0 };
        let size = (out.len() - start + batches_size) as u32;
        out[start..start + 4].copy_from_slice(&size.to_le_bytes());
        out[start + 4..start + 6].copy_from_slice(&[VERSION, kind]);
        out[start + 6..start + 8].copy_from_slice(&self.flags().to_le_bytes());
    }

    fn flags(&self) -> u16 {
        match self {
            Self::Open(Open { terms, predates_unclean_election, .. }) => {
                u16::from(terms.is_buffered) * BUFFERED
                    + u16::from(terms.is_paused) * PAUSED
                    + u16::from(*predates_unclean_election) * PREDATES_UNCLEAN
            }
            Self::Batches { header, .. } => u16::from(header.is_reset) * RESET + u16::from(header.is_rebuild) * REBUILD,
            Self::Ack { has_consumers, .. } => u16::from(*has_consumers) * HAS_CONSUMERS,
            Self::Appended { result: Ok(stored), .. } => {
                u16::from(stored.is_buffered) * BUFFERED + u16::from(stored.is_duplicate) * DUPLICATE
            }
            Self::Fetch { fetch: Some(fetch), .. } => u16::from(fetch.is_committed) * COMMITTED,
            _ => 0,
        }
    }

    /// Appends the body and returns the frame's kind.
    fn encode_body(&self, out: &mut Vec<u8>) -> u8 {
        let (kind, numbers): (u8, &[u64]) = match self {
            Self::Open(open) => {
                encode_open(open, out);
                return OPEN;
            }
            Self::Ack { session, durable_end, log_start, .. } => (ACK, &[session.0, durable_end.0, log_start.0]),
            Self::Credit { limit } => (CREDIT, &[*limit]),
            Self::Close { session } => (CLOSE, &[session.0]),
            Self::Truncate { session, to } => (TRUNCATE, &[session.0, to.0]),
            Self::Batches { header: BatchesHeader { session, base, offsets, .. }, .. } => {
                (BATCHES, &[session.0, base.0, offsets.high_watermark.0, offsets.log_start.0, offsets.held_by_all.0])
            }
            Self::Heartbeat => (HEARTBEAT, &[]),
            Self::Ping => (PING, &[]),
            Self::Append { id, append } => return encode_append(*id, append, out),
            Self::Appended { id, result } => return encode_appended(*id, result, out),
            Self::Fetch { id, fetch: None } => (FETCH, &[*id]),
            Self::Fetch { id, fetch: Some(fetch) } => {
                put_partition(out, *id, fetch.partition, fetch.leader_epoch);
                (FETCH, &[fetch.from.0])
            }
            Self::Fetched { id, fetched: None } => (FETCHED, &[*id]),
            Self::Fetched { id, fetched: Some(fetched) } => return encode_fetched(*id, fetched, out),
        };
        put(out, numbers);
        kind
    }
}

fn put(out: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| out.extend_from_slice(&number.to_le_bytes()));
}

fn put_partition(out: &mut Vec<u8>, id: u64, partition: PartitionId, leader_epoch: i32) {
    put(out, &[id]);
    out.extend_from_slice(&partition.topic.0);
    out.extend_from_slice(&partition.index.to_le_bytes());
    out.extend_from_slice(&leader_epoch.to_le_bytes());
}

fn encode_open(open: &Open, out: &mut Vec<u8>) {
    put_partition(out, open.session.0, open.partition, open.leader_epoch);
    put(out, &[open.log_start.0, open.log_end.0]);
    out.extend_from_slice(&open.terms.batch_size_max.to_le_bytes());
    let entries = open.epochs.entries();
    for entry in &entries[entries.len().saturating_sub(EPOCHS_MAX)..] {
        out.extend_from_slice(&entry.leader_epoch.to_le_bytes());
        out.extend_from_slice(&entry.start_offset.to_le_bytes());
    }
}

fn encode_append(id: u64, append: &Append, out: &mut Vec<u8>) -> u8 {
    put_partition(out, id, append.partition, append.leader_epoch);
    out.extend_from_slice(&(append.context.len() as u32).to_le_bytes());
    out.extend_from_slice(append.context.as_bytes());
    out.extend_from_slice(&append.batch);
    APPEND
}

fn encode_appended(id: u64, result: &Result<Appended, String>, out: &mut Vec<u8>) -> u8 {
    put(out, &[id]);
    match result {
        Ok(stored) => {
            put(out, &[stored.base.0, stored.next.0, stored.log_start.0, stored.timestamp.cast_unsigned()]);
            out.extend_from_slice(&stored.leader_epoch.to_le_bytes());
            APPENDED
        }
        Err(failure) => {
            out.extend_from_slice(failure.as_bytes());
            NOT_APPENDED
        }
    }
}

fn encode_fetched(id: u64, fetched: &Fetched, out: &mut Vec<u8>) -> u8 {
    put(out, &[id, fetched.log_start.0, fetched.high_watermark.0, fetched.last_stable.0, fetched.base.0, fetched.next.0]);
    out.extend_from_slice(&fetched.leader_epoch.to_le_bytes());
    out.extend_from_slice(&fetched.batches);
    FETCHED
}

fn decode_body(kind: u8, flags: u16, body: &mut FieldReader<'_>) -> Option<Frame> {
    Some(match kind {
        OPEN => Frame::Open(decode_open(flags, body)?),
        ACK => Frame::Ack {
            session: SessionId(body.u64()?),
            durable_end: offset(body)?,
            log_start: offset(body)?,
            has_consumers: flags & HAS_CONSUMERS != 0,
        },
        CREDIT => Frame::Credit { limit: body.u64()? },
        CLOSE => Frame::Close { session: SessionId(body.u64()?) },
        TRUNCATE => Frame::Truncate { session: SessionId(body.u64()?), to: offset(body)? },
        BATCHES => {
            let (session, base) = (SessionId(body.u64()?), offset(body)?);
            let offsets = LeaderOffsets { high_watermark: offset(body)?, log_start: offset(body)?, held_by_all: offset(body)? };
            let header =
                BatchesHeader { session, base, is_reset: flags & RESET != 0, is_rebuild: flags == RESET + REBUILD, offsets };
            Frame::Batches { header, size: body.raw(body.left())?.len() }
        }
        HEARTBEAT => Frame::Heartbeat,
        PING => Frame::Ping,
        APPEND => Frame::Append { id: body.u64()?, append: decode_append(body)? },
        APPENDED => Frame::Appended { id: body.u64()?, result: Ok(decode_appended(flags, body)?) },
        NOT_APPENDED => Frame::Appended { id: body.u64()?, result: Err(text(body.raw(body.left())?)?) },
        FETCH => Frame::Fetch { id: body.u64()?, fetch: if body.left() == 0 { None } else { Some(decode_fetch(flags, body)?) } },
        FETCHED => Frame::Fetched { id: body.u64()?, fetched: if body.left() == 0 { None } else { Some(decode_fetched(body)?) } },
        _ => return None,
    })
}

fn decode_open(flags: u16, body: &mut FieldReader<'_>) -> Option<Open> {
    let session = SessionId(body.u64()?);
    let partition = PartitionId { topic: TopicId(body.array()?), index: body.u32()? };
    let (leader_epoch, log_start, log_end) = (epoch(body)?, offset(body)?, offset(body)?);
    let terms = FollowerTerms { batch_size_max: body.u32()?, is_buffered: flags & BUFFERED != 0, is_paused: flags & PAUSED != 0 };
    let mut epochs = LeaderEpochs::new();
    while body.left() > 0 {
        let (count, epoch, start) = (epochs.entries().len(), epoch(body)?, offset(body)?);
        epochs.assign(epoch, start.signed()).ok()?;
        // `assign` ignores a repeated epoch, and replaces an entry that has the same offset. So if the count is unchanged, the
        // entries did not ascend strictly.
        if epochs.entries().len() == count || count == EPOCHS_MAX || start > log_end {
            return None;
        }
    }
    let predates_unclean_election = flags & PREDATES_UNCLEAN != 0;
    (log_start <= log_end).then_some(Open {
        session,
        partition,
        leader_epoch,
        log_start,
        log_end,
        epochs,
        predates_unclean_election,
        terms,
    })
}

fn decode_append(body: &mut FieldReader<'_>) -> Option<Append> {
    Some(Append {
        partition: PartitionId { topic: TopicId(body.array()?), index: body.u32()? },
        leader_epoch: epoch(body)?,
        context: text(body.sized()?)?,
        batch: body.raw(body.left())?.to_vec(),
    })
}

fn decode_appended(flags: u16, body: &mut FieldReader<'_>) -> Option<Appended> {
    Some(Appended {
        base: offset(body)?,
        next: offset(body)?,
        log_start: offset(body)?,
        timestamp: body.u64()?.cast_signed(),
        // The epoch is -1 for a duplicate of a batch that precedes the epoch history.
        leader_epoch: body.u32()?.cast_signed(),
        is_buffered: flags & BUFFERED != 0,
        is_duplicate: flags & DUPLICATE != 0,
    })
}

fn decode_fetch(flags: u16, body: &mut FieldReader<'_>) -> Option<Fetch> {
    let partition = PartitionId { topic: TopicId(body.array()?), index: body.u32()? };
    Some(Fetch { partition, leader_epoch: epoch(body)?, is_committed: flags & COMMITTED != 0, from: offset(body)? })
}

fn decode_fetched(body: &mut FieldReader<'_>) -> Option<Fetched> {
    Some(Fetched {
        log_start: offset(body)?,
        high_watermark: offset(body)?,
        last_stable: offset(body)?,
        base: offset(body)?,
        next: offset(body)?,
        leader_epoch: body.u32()?.cast_signed(),
        batches: body.raw(body.left())?.to_vec(),
    })
}

fn text(bytes: &[u8]) -> Option<String> {
    std::str::from_utf8(bytes).ok().map(str::to_owned)
}

fn offset(body: &mut FieldReader<'_>) -> Option<Offset> {
    body.u64().filter(|offset| *offset <= OFFSET_MAX as u64).map(Offset)
}

fn epoch(body: &mut FieldReader<'_>) -> Option<i32> {
    i32::try_from(body.u32()?).ok()
}
