//! Connects this thread's *store*, the storage engine of its share of the partitions (its *shard*), to the connections of all
//! threads. The *fast path*, the native code that serves routine requests, may use a partition from any thread. For that,
//! `LocalShard` does three things:
//!
//! - It publishes each partition's *tail*, its offsets and newest batches, where every thread can read them (`tails.rs`).
//! - It answers *lookups*, in which a thread asks where older batches are (`lookups.rs`).
//! - It sends the result of each append to the thread that made it, which the request id names.

use super::links::Links;
use super::lookups::{Lookup, LookupResult, LookupServer};
use super::mailbox::{AppendResult, Message};
use super::pending_ops::{is_fast_path, origin_shard_of};
use super::rejection::Outcome;
use super::tails::{PartitionKey, TailPublisher};
use crate::storage::types::RequestId;
use crate::storage::{Event, Store};
use std::sync::Arc;

pub struct LocalShard {
    publisher: TailPublisher,
    lookup_server: LookupServer,
    /// Reads were queued but not yet submitted to the kernel.
    has_unsubmitted_reads: bool,
}

impl LocalShard {
    pub(super) fn new(links: &Links) -> Self {
        let publisher = TailPublisher::new(Arc::clone(links.tails(links.local_shard)));
        Self { publisher, lookup_server: LookupServer::default(), has_unsubmitted_reads: false }
    }

    pub(super) fn on_readers_changed(&self, store: &mut Store, handle: u32) {
        store.set_has_tail_readers(handle, self.publisher.has_consumers(handle));
    }

    pub(super) fn start_lookup(&mut self, links: &mut Links, store: &mut Store, request_id: u64, lookup: Lookup) {
        let result = self.lookup_server.start(store, RequestId(request_id), lookup);
        self.send_lookup_result(links, request_id, result);
    }

    /// Submits the reads that lookups have queued. Returns false if there were none.
    pub(super) fn submit_reads(&mut self, store: &mut Store) -> bool {
        std::mem::take(&mut self.has_unsubmitted_reads).then(|| store.submit()).is_some()
    }

    pub(super) fn publish_tails(&mut self, links: &mut Links, store: &mut Store) {
        let shard = links.local_shard;
        self.publisher.publish(store, |waiter, handle| links.send(waiter, Message::Advanced(PartitionKey { shard, handle })));
    }

    /// Consumes the store events that belong to fast-path requests, from this thread or any other, and puts the rest back.
    pub(super) fn handle_events(&mut self, links: &mut Links, store: &mut Store) {
        // Tails are published before appends are acknowledged, so that a client can read its own write through any thread.
        self.publish_tails(links, store);
        let others = store.take_events().into_iter().filter_map(|event| self.handle_event(links, store, event)).collect();
        store.put_back_events(others);
    }

    fn handle_event(&mut self, links: &mut Links, store: &mut Store, event: Event) -> Option<Event> {
        match event {
            Event::Appended { partition, ack } if is_fast_path(ack.request_id.0) => {
                Self::send_append_result(links, store, partition, ack.request_id.0, Outcome::Stored(ack));
            }
            Event::Rejected { partition, request_id, error } if is_fast_path(request_id.0) => {
                Self::send_append_result(links, store, partition, request_id.0, Outcome::Rejected(error));
            }
            Event::Read { request_id, result, .. } if is_fast_path(request_id.0) => {
                let result = self.lookup_server.on_read(store, request_id, result);
                self.send_lookup_result(links, request_id.0, result);
            }
            Event::AbortedFound { request_id, result, .. } if is_fast_path(request_id.0) => {
                let result = self.lookup_server.on_aborted_found(store, request_id, result);
                self.send_lookup_result(links, request_id.0, result);
            }
            // The fast path learns of a new high watermark from the tail, so the event is dropped unless another reader waits for
            // it.
            Event::HighWatermark { partition } if store.watchers_count(partition) == 0 => {}
            other => return Some(other),
        }
        None
    }

    fn send_append_result(links: &mut Links, store: &Store, partition: u32, request_id: u64, outcome: Outcome) {
        let log_start = store.partition(partition).map_or(0, |state| state.positions().earliest_offset().0);
        links.send(origin_shard_of(request_id), Message::Appended(AppendResult { request_id, outcome, log_start }));
    }

    /// Without a result, the lookup has queued I/O and waits for it.
    fn send_lookup_result(&mut self, links: &mut Links, request_id: u64, result: Option<LookupResult>) {
        match result {
            Some(result) => links.send(origin_shard_of(request_id), Message::LookedUp { request_id, result }),
            None => self.has_unsubmitted_reads = true,
        }
    }
}
