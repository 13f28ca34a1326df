//! Stores the batches that other nodes have forwarded to this leader for their clients (see `forwarder.rs`). They arrive on a
//! *link*, a replication connection from the other node.
//!
//! Most are appended on the *fast path*, without JavaScript: they are copied into the *ring*, the shared buffer from which the
//! partition's store reads. TypeScript allows that in advance with a *policy* for each topic (`routing.rs`). An *import* is a
//! batch that is copied from another log and keeps its offsets.
//!
//! The sender has authorized its client, so only the topic's policy applies. A batch that the policy does not cover goes to
//! TypeScript: one of a transaction or an import, one for a leader epoch that this node is not in, or one that finds the ring
//! full.
//!
//! A link's batches for one partition must reach the store in order. While TypeScript has some, later ones are therefore held:
//!
//! ```text
//!   TypeScript has none    the policy covers it    append it here
//!   TypeScript has some    the policy covers it    hold it until TypeScript has responded
//!   either                 otherwise               hand it to TypeScript, after any that are held
//! ```
//! Without the hold, a busy partition would never return to the fast path. Transactions and imports stay outside this order,
//! because they come from other producers and always go to TypeScript.

use super::Environment;
use super::forwarder::{InFlightLimits, size_in_window};
use super::grants::Grant;
use super::mailbox::AppendResult;
use super::pending_ops::{PendingOp, PendingOps, Source};
use super::produce::{Entry, entry_of};
use super::rejection::Outcome;
use crate::protocol::kafka::TopicName;
use crate::protocol::records::masked::Masked;
use crate::replication::LinkId;
use crate::replication::frame::{Append, Appended, Frame};
use crate::storage::types::{Acks, Durability, Offset, PartitionId};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;

const OUTSIDE_WINDOW: &str = r#"{"error":"overloaded","message":"the forwarding node has exceeded its window"}"#;

/// Identifies a forwarded batch in flight. This thread assigns `number`, because the sending node may repeat its ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardedBatch {
    pub link: LinkId,
    pub number: u64,
}

/// TypeScript must call `Forwarded::respond` for each of these.
#[derive(Debug)]
pub enum ForwardedEvent {
    Append(Append),
    /// The store did not acknowledge the batch, and TypeScript words the failure.
    Rejected(Outcome),
}

struct Unanswered {
    id: u64,
    size: usize,
    received_us: u64,
    /// Set while TypeScript has the batch, if later ones of the partition must wait for it.
    blocks: Option<PartitionId>,
}

#[derive(Default)]
struct BlockedPartition {
    in_js_count: usize,
    held: VecDeque<(ForwardedBatch, Append)>,
}

/// The state of one link that has forwarded a batch.
#[derive(Default)]
struct Sender {
    unanswered: FxHashMap<u64, Unanswered>,
    size: usize,
    blocked: FxHashMap<PartitionId, BlockedPartition>,
}

pub struct Forwarded {
    /// The most that one link may have in flight. Each sender is told a limit (its *window*) that is no larger.
    window_max: InFlightLimits,
    senders: FxHashMap<LinkId, Sender>,
    pending_ops: PendingOps,
    /// The partitions whose held batches can continue in the next run.
    unblocked: Vec<(LinkId, PartitionId)>,
    js_events: Vec<(ForwardedBatch, ForwardedEvent)>,
    /// The number of batches received, which is also the last one's number, and their bytes.
    received_count: u64,
    received_size: u64,
}

impl Forwarded {
    pub(super) fn new(shard: u32, window_max: InFlightLimits) -> Self {
        Self {
            window_max,
            senders: FxHashMap::default(),
            pending_ops: PendingOps::new(shard, Source::Peer),
            unblocked: Vec::new(),
            js_events: Vec::new(),
            received_count: 0,
            received_size: 0,
        }
    }

    pub(super) fn on_append(&mut self, env: &mut Environment, link: LinkId, id: u64, append: Append) {
        let (sender, size) = (self.senders.entry(link).or_default(), size_in_window(&append));
        if !self.window_max.holds(sender.unanswered.len() + 1, sender.size + size) {
            return env.peer_frames.to_send.push((link, Frame::Appended { id, result: Err(OUTSIDE_WINDOW.to_owned()) }));
        }
        self.received_count += 1;
        self.received_size += size as u64;
        let batch = ForwardedBatch { link, number: self.received_count };
        sender.unanswered.insert(batch.number, Unanswered { id, size, received_us: env.now_us, blocks: None });
        sender.size += size;
        // Only the batches of a transaction or an import have a context.
        if !append.context.is_empty() {
            return self.js_events.push((batch, ForwardedEvent::Append(append)));
        }
        match sender.blocked.get_mut(&append.partition) {
            None => self.start_all(env, [(batch, append)]),
            Some(blocked) if entry_for(env, &append).is_some() => blocked.held.push_back((batch, append)),
            Some(blocked) => {
                let held = std::mem::take(&mut blocked.held);
                held.into_iter().chain([(batch, append)]).for_each(|(batch, append)| self.hand_to_js(batch, append));
            }
        }
    }

    /// Starts the batches that no longer have to wait for TypeScript. Must precede any newer batch.
    pub(super) fn start_unblocked(&mut self, env: &mut Environment) {
        for (link, partition) in std::mem::take(&mut self.unblocked) {
            let Some(blocked) = self.senders.get_mut(&link).and_then(|sender| sender.blocked.remove(&partition)) else {
                continue;
            };
            assert_eq!(blocked.in_js_count, 0, "no batch arrives between TypeScript's response and the next run");
            self.start_all(env, blocked.held);
        }
    }

    /// Appends batches of one partition until one cannot start here. That one and the rest go to TypeScript.
    fn start_all(&mut self, env: &mut Environment, batches: impl IntoIterator<Item = (ForwardedBatch, Append)>) {
        let mut is_blocked = false;
        for (batch, append) in batches {
            is_blocked = is_blocked || self.start(env, batch, &append).is_none();
            if is_blocked {
                self.hand_to_js(batch, append);
            }
        }
    }

    fn start(&mut self, env: &mut Environment, batch: ForwardedBatch, append: &Append) -> Option<()> {
        let entries = [entry_for(env, append)?];
        env.append_batches(&entries, [Masked::unmasked(&append.batch)].into_iter(), Acks::All, false, |entry| {
            self.pending_ops.register(PendingOp { connection: batch.link, request: batch.number, entry })
        })
    }

    fn hand_to_js(&mut self, batch: ForwardedBatch, append: Append) {
        let sender = self.senders.get_mut(&batch.link).expect("held batches end with their link");
        sender.unanswered.get_mut(&batch.number).expect("the batch has no response yet").blocks = Some(append.partition);
        sender.blocked.entry(append.partition).or_default().in_js_count += 1;
        self.js_events.push((batch, ForwardedEvent::Append(append)));
    }

    pub(super) fn on_appended(&mut self, env: &mut Environment, result: AppendResult) {
        let PendingOp { connection: link, request: number, .. } = self.pending_ops.complete(result.request_id);
        let Some(unanswered) = self.senders.get(&link).map(|sender| &sender.unanswered[&number]) else { return };
        let batch = ForwardedBatch { link, number };
        let Outcome::Stored(ack) = result.outcome else {
            return self.js_events.push((batch, ForwardedEvent::Rejected(result.outcome)));
        };
        env.observe_latency(unanswered.received_us);
        let appended = Appended {
            base: ack.base,
            next: ack.next,
            log_start: Offset(result.log_start),
            timestamp: ack.timestamp,
            leader_epoch: ack.leader_epoch,
            is_buffered: ack.durability == Durability::Buffered,
            is_duplicate: ack.is_duplicate,
        };
        self.respond(env, batch, Ok(appended));
    }

    /// Queues the response, unless the link has closed.
    pub fn respond(&mut self, env: &mut Environment, batch: ForwardedBatch, result: Result<Appended, String>) {
        let Some(sender) = self.senders.get_mut(&batch.link) else { return };
        let Some(Unanswered { id, size, blocks, .. }) = sender.unanswered.remove(&batch.number) else { return };
        sender.size -= size;
        env.peer_frames.to_send.push((batch.link, Frame::Appended { id, result }));
        let Some(partition) = blocks else { return };
        let blocked = sender.blocked.get_mut(&partition).expect("a partition is blocked while TypeScript has its batch");
        blocked.in_js_count -= 1;
        if blocked.in_js_count == 0 {
            self.unblocked.push((batch.link, partition));
        }
    }

    /// Drops the link's batches that have not started. The sender reconnects and sends newer ones, which these must not follow.
    pub(super) fn on_closed(&mut self, link: LinkId) {
        self.senders.remove(&link);
    }

    /// TypeScript checks this before it starts a batch, for the reason that `on_closed` gives.
    #[must_use]
    pub fn is_open(&self, link: LinkId) -> bool {
        self.senders.contains_key(&link)
    }

    #[must_use]
    pub fn has_unanswered(&self) -> bool {
        self.senders.values().any(|sender| !sender.unanswered.is_empty())
    }

    #[must_use]
    pub fn js_events_count(&self) -> usize {
        self.js_events.len()
    }

    pub fn take_js_events(&mut self) -> Vec<(ForwardedBatch, ForwardedEvent)> {
        std::mem::take(&mut self.js_events)
    }

    /// The number of batches received so far, and their bytes.
    #[must_use]
    pub fn totals(&self) -> (u64, u64) {
        (self.received_count, self.received_size)
    }
}

/// Returns `None` if the policy does not cover the batch.
fn entry_for(env: &Environment, Append { partition, leader_epoch, batch, .. }: &Append) -> Option<Entry> {
    let policy = env.routing.topic(&[], &TopicName::Id(partition.topic.0))?;
    let route = policy.partition(i32::try_from(partition.index).ok()?)?;
    let is_served = route.leader_epoch == *leader_epoch && env.routing.accepts_writes && !env.is_stopping;
    entry_of(
        is_served.then_some(route)?.into(),
        partition.index,
        policy.produce?,
        &Grant::WholeTopic,
        Masked::unmasked(batch),
        env.now,
    )
}
