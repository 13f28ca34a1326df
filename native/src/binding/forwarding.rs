//! Exports the forwarding of produced batches to a leader on another node, which lets a WebSocket client connect to only one
//! node. Batches travel over a *link*, a TCP connection to one thread of the other node that replication also uses. A link's
//! *window* limits the number and the size of the batches that have no response yet.
//!
//! - The sending node (`fast_path/forwarder.rs`) calls `open_forwarding` and `forward`, and gets the results from
//!   `take_forwarder_events`. A *route* lets native code forward a partition's later batches without JavaScript.
//! - On the leader (`fast_path/forwarded.rs`), `take_forwarded_events` returns the batches that native code did not accept by
//!   itself. JavaScript responds to each with `respond_to_forwarded`.
//!
//! The calls only queue their frames, which the thread's next tick sends.

use super::data_directory::durability_name;
use super::event_abi::exact;
use super::fast_path::{BindingFastPath, BindingOutcome, export_outcome};
use super::guarded;
use super::replication::BindingPeerShard;
use crate::fast_path::forwarded::{ForwardedBatch, ForwardedEvent};
use crate::fast_path::forwarder::{ForwarderEvent, InFlightLimits, RemoteRoute};
use crate::replication::frame::{Append, Appended};
use crate::storage::log::partition::Ack;
use crate::storage::types::{Durability, Offset, PartitionId, TopicId};
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;

#[napi(object, js_name = "AppendWindow")]
#[derive(Clone, Copy)]
pub struct BindingWindow {
    pub count_max: f64,
    pub size_max: f64,
}

impl From<BindingWindow> for InFlightLimits {
    fn from(window: BindingWindow) -> Self {
        Self { count_max: window.count_max as usize, size_max: window.size_max as usize }
    }
}

/// A partition in one leader epoch.
#[napi(object, js_name = "AppendTarget")]
pub struct BindingTarget {
    pub topic_id: String,
    pub partition: u32,
    pub leader_epoch: i32,
}

impl BindingTarget {
    fn route_on(&self, link: f64) -> RemoteRoute {
        let topic = TopicId::from_hex(&self.topic_id).expect("the topic id comes from the metadata");
        RemoteRoute {
            link: link as u64,
            partition: PartitionId { topic, index: self.partition },
            leader_epoch: self.leader_epoch,
        }
    }
}

/// See `Appended` in ts/model/ports.ts.
#[napi(object, js_name = "Appended")]
pub struct BindingAppended {
    pub base: f64,
    pub next: f64,
    pub log_start: f64,
    pub timestamp_ms: f64,
    pub leader_epoch: i32,
    #[napi(ts_type = "'fsync' | 'buffered'")]
    pub durability: String,
    pub is_duplicate: bool,
}

impl BindingAppended {
    pub(super) fn of(ack: &Ack, log_start: u64) -> Self {
        Self {
            base: exact(ack.base.0),
            next: exact(ack.next.0),
            log_start: exact(log_start),
            timestamp_ms: ack.timestamp as f64,
            leader_epoch: ack.leader_epoch,
            durability: durability_name(ack.durability).to_owned(),
            is_duplicate: ack.is_duplicate,
        }
    }
}

impl From<BindingAppended> for Appended {
    fn from(stored: BindingAppended) -> Self {
        Self {
            base: Offset(stored.base as u64),
            next: Offset(stored.next as u64),
            log_start: Offset(stored.log_start as u64),
            timestamp: stored.timestamp_ms as i64,
            leader_epoch: stored.leader_epoch,
            is_buffered: stored.durability != durability_name(Durability::Fsync),
            is_duplicate: stored.is_duplicate,
        }
    }
}

#[napi(object, js_name = "ForwarderEvent")]
pub struct BindingForwarderEvent {
    pub link: f64,
    /// A link that is `lost` has closed with batches in flight.
    #[napi(ts_type = "'result' | 'space' | 'closed' | 'lost'")]
    pub kind: String,
    /// The request id and the outcome are set only if `kind` is `result`.
    pub request_id: f64,
    pub outcome: BindingOutcome,
}

#[napi(object, js_name = "ForwardedAppend")]
pub struct BindingAppend {
    pub target: BindingTarget,
    pub context: String,
    pub batch: Uint8Array,
}

/// A batch from another node, for which JavaScript must call `respond_to_forwarded`.
#[napi(object, js_name = "ForwardedEvent")]
pub struct BindingForwardedEvent {
    pub link: f64,
    pub number: f64,
    /// Absent if the store has rejected the batch. The outcome then says why.
    pub append: Option<BindingAppend>,
    pub outcome: BindingOutcome,
}

#[napi]
impl BindingFastPath {
    /// Allows batches on this thread's link to a shard of another node. Returns the link, or null if there is none.
    #[napi]
    pub fn open_forwarding(&self, leader: BindingPeerShard, window: BindingWindow, batch_size_max: f64) -> Option<f64> {
        guarded(|| {
            let link = self.driver.replication.link_for_appends(leader.node_id, leader.shard)?;
            self.driver.fast_path.borrow_mut().env.forwarder.open(link, window.into(), batch_size_max as usize);
            Some(exact(link))
        })
    }

    /// Forwards a batch, and lets the fast path forward the target's later ones. Returns false if the batch must wait for an
    /// event.
    #[napi]
    pub fn forward(&self, link: f64, request_id: f64, target: BindingTarget, context: String, batch: &[u8]) -> bool {
        guarded(|| {
            let RemoteRoute { link, partition, leader_epoch } = target.route_on(link);
            let append = Append { partition, leader_epoch, context, batch: batch.to_vec() };
            let env = &mut self.driver.fast_path.borrow_mut().env;
            env.forwarder.send_for_js(&mut env.peer_frames, link, request_id as u64, append)
        })
    }

    /// Keeps the fast path from forwarding more batches to these targets.
    #[napi]
    pub fn remove_remote_routes(&self, link: f64, targets: Vec<BindingTarget>) {
        let routes = targets.iter().map(|target| target.route_on(link));
        guarded(|| self.driver.fast_path.borrow_mut().env.forwarder.remove_routes(&routes.collect()));
    }

    /// Fails the batches in flight to these targets, with an unknown outcome.
    #[napi]
    pub fn abandon_forwarded(&self, link: f64, targets: Vec<BindingTarget>) {
        let routes = targets.iter().map(|target| target.route_on(link));
        guarded(|| self.driver.fast_path.borrow_mut().env.forwarder.abandon(link as u64, &routes.collect()));
    }

    #[napi]
    pub fn take_forwarder_events(&self) -> Vec<BindingForwarderEvent> {
        let export = |(link, event)| {
            let none = BindingOutcome::default();
            let (kind, request_id, outcome) = match event {
                ForwarderEvent::Result(result) => {
                    ("result", result.request_id, export_outcome((result.outcome, result.log_start)))
                }
                ForwarderEvent::Space => ("space", 0, none),
                ForwarderEvent::Closed { had_batches } => (if had_batches { "lost" } else { "closed" }, 0, none),
            };
            BindingForwarderEvent { link: exact(link), kind: kind.to_owned(), request_id: exact(request_id), outcome }
        };
        guarded(|| self.driver.fast_path.borrow_mut().env.forwarder.take_js_events().into_iter().map(export).collect())
    }

    #[napi]
    pub fn take_forwarded_events(&self) -> Vec<BindingForwardedEvent> {
        let export = |(ForwardedBatch { link, number }, event)| {
            let (append, outcome) = match event {
                ForwardedEvent::Append(Append { partition, leader_epoch, context, batch }) => {
                    let target =
                        BindingTarget { topic_id: partition.topic.to_string(), partition: partition.index, leader_epoch };
                    (Some(BindingAppend { target, context, batch: batch.into() }), BindingOutcome::default())
                }
                ForwardedEvent::Rejected(outcome) => (None, export_outcome((outcome, 0))),
            };
            BindingForwardedEvent { link: exact(link), number: exact(number), append, outcome }
        };
        guarded(|| self.driver.fast_path.borrow_mut().forwarded.take_js_events().into_iter().map(export).collect())
    }

    /// A failure is given as JSON.
    #[napi]
    pub fn respond_to_forwarded(&self, link: f64, number: f64, result: Either<String, BindingAppended>) {
        guarded(|| {
            let result = match result {
                Either::A(failure) => Err(failure),
                Either::B(stored) => Ok(stored.into()),
            };
            let fast_path = &mut *self.driver.fast_path.borrow_mut();
            fast_path.forwarded.respond(&mut fast_path.env, ForwardedBatch { link: link as u64, number: number as u64 }, result);
        });
    }

    /// Whether the link on which a batch arrived is still open.
    #[napi]
    pub fn is_link_open(&self, link: f64) -> bool {
        guarded(|| self.driver.fast_path.borrow().forwarded.is_open(link as u64))
    }

    /// Whether another node waits for the response to a batch.
    #[napi]
    pub fn has_forwarded_writes(&self) -> bool {
        guarded(|| {
            let fast_path = self.driver.fast_path.borrow();
            fast_path.forwarded.has_unanswered() || !fast_path.env.peer_frames.to_send.is_empty()
        })
    }
}
