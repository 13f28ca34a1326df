//! Incremental fetch sessions (KIP-227), for the fetches that native code serves and those that TypeScript serves (the *slow
//! path*). A session remembers a client's partitions and the offsets last reported for each, so that requests and responses carry
//! only changes. A request's session epoch gives its kind:
//!
//! ```text
//!    0        Full request. It opens a session if there is capacity and it names enough partitions.
//!   -1        Full request without a session. It closes the session that it names.
//!    1, 2, …  Incremental request. Rejected unless the session is at this epoch; the client then restarts with 0.
//! ```
//! Each request passes through `expand`, `accept` and `record_response`. The code between those steps sees only full requests.
//!
//! A connection has at most one session, which ends with it. No other client can use a session, and none is left to evict.

use super::budget::{MemoryBudget, Reservation};
use crate::net::ConnectionNumber;
use crate::protocol::kafka::{FetchPartition, FetchRequest};
use rustc_hash::FxHashMap;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

/// With fewer partitions, a session costs more than it saves.
const PARTITIONS_MIN: usize = 33;
/// Bounds the work that one small incremental request can cause.
const PARTITIONS_MAX: usize = 20_000;
const INITIAL_EPOCH: i32 = 0;
const FINAL_EPOCH: i32 = -1;

/// The values are Kafka's error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionError {
    NotFound = 70,
    InvalidEpoch = 71,
    TopicIdMismatch = 106,
}

/// Links an accepted request to its session.
#[derive(Clone, Copy, Debug, Default)]
pub struct SessionRequest {
    /// 0 if the request has no session.
    pub id: i32,
    /// See `Session::revision`.
    pub revision: u32,
}

/// What a response says about one partition.
#[derive(Clone, Copy, Debug)]
pub struct PartitionReport {
    pub high_watermark: i64,
    pub log_start: i64,
    /// It has records, an error, a diverging epoch or a preferred read replica.
    pub has_content: bool,
}

struct SessionPartition {
    /// The topic's name or id.
    topic: Rc<[u8]>,
    request: FetchPartition,
    last_report: Option<PartitionReport>,
}

struct Session {
    id: i32,
    /// The epoch that the next request must carry.
    epoch: i32,
    has_topic_ids: bool,
    /// In fetch order. A partition with content moves to the end, so that a few busy partitions cannot starve the others.
    partitions: Vec<SessionPartition>,
    /// Changes with every request. A response can be matched to `partitions` only if no later request has been pipelined.
    revision: u32,
}

impl Session {
    /// Removes, updates and adds the partitions that the request names. Applying a request twice changes nothing further.
    fn apply(&mut self, request: &FetchRequest, frame: &[u8]) {
        self.revision = self.revision.wrapping_add(1);
        let forgotten: HashSet<(&[u8], i32)> = request.forgotten(frame).collect();
        self.partitions.retain(|known| !forgotten.contains(&(&known.topic, known.request.index)));
        let mut changes = HashMap::new();
        for topic in &request.topics {
            let name: Rc<[u8]> = topic.name.bytes(frame).into();
            changes.extend(topic.partitions.clone().map(|at| ((Rc::clone(&name), request.partitions[at].index), at)));
        }
        for known in &mut self.partitions {
            if let Some(at) = changes.remove(&(Rc::clone(&known.topic), known.request.index)) {
                known.request = request.partitions[at];
            }
        }
        let mut added: Vec<_> = changes.into_iter().collect();
        added.sort_unstable_by_key(|(_, at)| *at);
        for ((topic, _), at) in added {
            self.partitions.push(SessionPartition { topic, request: request.partitions[at], last_report: None });
        }
    }

    /// An upper estimate, because partitions usually share their topic's name.
    fn size(&self) -> usize {
        let names_size: usize = self.partitions.iter().map(|partition| partition.topic.len() + 2 * size_of::<usize>()).sum();
        self.partitions.capacity() * size_of::<SessionPartition>() + names_size
    }
}

pub struct FetchSessions {
    by_connection: FxHashMap<ConnectionNumber, (Session, Reservation)>,
    count_max: usize,
    memory: MemoryBudget,
    last_id: i32,
}

impl FetchSessions {
    #[must_use]
    pub fn new(count_max: usize, size_max: usize) -> Self {
        Self { by_connection: FxHashMap::default(), count_max, memory: MemoryBudget::new(size_max), last_id: 0 }
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.by_connection.len()
    }

    #[must_use]
    pub fn size(&self) -> usize {
        self.memory.used()
    }

    /// Applies an incremental request to its session, which is closed if it outgrows its limits. Returns the frame of the
    /// equivalent full request, and decodes it into `request`. The epoch stays, so the slow path can still take the request over.
    pub fn expand(
        &mut self,
        connection: ConnectionNumber,
        request: &mut FetchRequest,
        frame: &[u8],
    ) -> Result<Vec<u8>, SessionError> {
        if matches!(request.session_epoch, INITIAL_EPOCH | FINAL_EPOCH) {
            return Ok(frame.to_vec());
        }
        let session = self.find(connection, request.session_id).ok_or(SessionError::NotFound)?;
        if session.epoch != request.session_epoch {
            return Err(SessionError::InvalidEpoch);
        }
        if session.has_topic_ids != request.has_topic_ids() {
            return Err(SessionError::TopicIdMismatch);
        }
        let session = self.take(connection).expect("the session was just found");
        let session = self.store(connection, session, request, frame).ok_or(SessionError::NotFound)?;
        let partitions: Vec<_> = session.partitions.iter().map(|partition| (&*partition.topic, partition.request)).collect();
        let full = request.encode_with(frame, &partitions);
        // The decoder declines a request with more than 65,536 array elements.
        request.read(&full).then_some(full).ok_or(SessionError::NotFound)
    }

    /// Opens, advances or closes the session for an expanded request that will be served.
    pub fn accept(&mut self, connection: ConnectionNumber, request: &FetchRequest, frame: &[u8]) -> SessionRequest {
        if request.session_epoch == INITIAL_EPOCH {
            return self.open(connection, request, frame).unwrap_or_default();
        }
        let Some(session) = self.find(connection, request.session_id) else { return SessionRequest::default() };
        if request.session_epoch == FINAL_EPOCH || session.partitions.is_empty() {
            self.close(connection);
            return SessionRequest::default();
        }
        session.epoch = next_positive(session.epoch);
        SessionRequest { id: session.id, revision: session.revision }
    }

    /// Takes one report for each partition of the expanded request. Returns the indexes of those that the response must leave
    /// out, because the client knows them.
    pub fn record_response(
        &mut self,
        connection: ConnectionNumber,
        request: SessionRequest,
        reports: impl Iterator<Item = PartitionReport>,
    ) -> Vec<usize> {
        let mut unchanged = Vec::new();
        let Some(session) = self.find(connection, request.id) else { return unchanged };
        // A later request has changed the list of partitions, so the reports cannot be matched to it. This response and the next
        // leave nothing out.
        if session.revision != request.revision {
            session.partitions.iter_mut().for_each(|partition| partition.last_report = None);
            return unchanged;
        }
        let offsets = |report: PartitionReport| (report.high_watermark, report.log_start);
        for (index, (partition, report)) in session.partitions.iter_mut().zip(reports).enumerate() {
            let is_known = partition.last_report.replace(report).map(offsets) == Some(offsets(report));
            if is_known && !report.has_content {
                unchanged.push(index);
            }
        }
        session.partitions.sort_by_key(|partition| partition.last_report.is_some_and(|report| report.has_content));
        unchanged
    }

    pub fn close(&mut self, connection: ConnectionNumber) {
        self.take(connection);
    }

    fn open(&mut self, connection: ConnectionNumber, request: &FetchRequest, frame: &[u8]) -> Option<SessionRequest> {
        self.close(connection);
        if request.partitions.len() < PARTITIONS_MIN || self.count() >= self.count_max {
            return None;
        }
        self.last_id = next_positive(self.last_id);
        let empty =
            Session { id: self.last_id, epoch: 1, has_topic_ids: request.has_topic_ids(), partitions: Vec::new(), revision: 0 };
        let session = self.store(connection, empty, request, frame)?;
        if session.partitions.len() == request.partitions.len() {
            return Some(SessionRequest { id: session.id, revision: session.revision });
        }
        // The request names a partition twice, so its response would not match the session.
        self.close(connection);
        None
    }

    /// Applies the request to the session, and keeps the session if it still fits.
    fn store(
        &mut self,
        connection: ConnectionNumber,
        mut session: Session,
        request: &FetchRequest,
        frame: &[u8],
    ) -> Option<&Session> {
        if request.partitions.len().max(request.forgotten_partitions.len()) > PARTITIONS_MAX || request.has_overlong_name() {
            return None;
        }
        session.apply(request, frame);
        let memory = self.memory.reserve_strictly(session.size()).filter(|_| session.partitions.len() <= PARTITIONS_MAX)?;
        Some(&self.by_connection.entry(connection).or_insert((session, memory)).0)
    }

    fn find(&mut self, connection: ConnectionNumber, id: i32) -> Option<&mut Session> {
        self.by_connection.get_mut(&connection).map(|(session, _)| session).filter(|session| session.id == id)
    }

    fn take(&mut self, connection: ConnectionNumber) -> Option<Session> {
        self.by_connection.remove(&connection).map(|(session, _)| session)
    }
}

fn next_positive(number: i32) -> i32 {
    number.checked_add(1).unwrap_or(1)
}
