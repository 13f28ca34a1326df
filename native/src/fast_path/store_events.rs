//! Turns the events of this thread's store into messages for the threads that wait for them, and handles the messages that this
//! thread receives.

use super::client::Request;
use super::lookups::LookupResult;
use super::mailbox::{AppendResult, Message};
use super::pending_ops::{is_fast_path, origin_shard_of};
use super::rejection::Outcome;
use super::tails::PartitionKey;
use super::FastPath;
use crate::storage::types::RequestId;
use crate::storage::{Event, Store};

impl FastPath {
    pub(super) fn publish_tails(&mut self, store: &mut Store) {
        let shard = self.links.local_shard;
        self.publisher
            .publish(store, |waiter, handle| self.links.send(waiter, Message::Advanced(PartitionKey { shard, handle })));
    }

    /// Consumes the store events that belong to fast-path requests, from this thread or any other, and puts the rest back.
    pub(super) fn handle_store_events(&mut self, store: &mut Store) {
        // This must precede the acknowledgements. See the invariants in `tails.rs`.
        self.publish_tails(store);
        let others = store.take_events().into_iter().filter_map(|event| self.handle_store_event(store, event)).collect();
        store.put_back_events(others);
    }

    fn handle_store_event(&mut self, store: &mut Store, event: Event) -> Option<Event> {
        match event {
            Event::Appended { partition, ack } if is_fast_path(ack.request_id.0) => {
                self.send_append_result(store, partition, ack.request_id.0, Outcome::Stored(ack));
            }
            Event::Rejected { partition, request_id, error } if is_fast_path(request_id.0) => {
                self.send_append_result(store, partition, request_id.0, Outcome::Rejected(error));
            }
            Event::Read { request_id, result, .. } if is_fast_path(request_id.0) => {
                let result = self.lookup_server.on_read(store, request_id, result);
                self.send_lookup_result(request_id.0, result);
            }
            Event::AbortedFound { request_id, result, .. } if is_fast_path(request_id.0) => {
                let result = self.lookup_server.on_aborted_found(store, request_id, result);
                self.send_lookup_result(request_id.0, result);
            }
            Event::HighWatermark { partition } => match store.watchers_count(partition) {
                0 => {}
                // A gateway is one watcher, and delegates a feed only while nothing else uses its watch.
                count if count <= self.publisher.feeds_count(partition) => {
                    self.quiet_advances.insert(partition);
                }
                _ => return Some(event),
            },
            other => return Some(other),
        }
        None
    }

    fn send_append_result(&mut self, store: &Store, partition: u32, request_id: u64, outcome: Outcome) {
        let log_start = store.partition(partition).map_or(0, |state| state.earliest_offset().0);
        self.links.send(origin_shard_of(request_id), Message::Appended(AppendResult { request_id, outcome, log_start }));
    }

    /// Without a result, the lookup has queued I/O and waits for it.
    fn send_lookup_result(&mut self, request_id: u64, result: Option<LookupResult>) {
        match result {
            Some(result) => self.links.send(origin_shard_of(request_id), Message::LookedUp { request_id, result }),
            None => self.has_unsubmitted_reads = true,
        }
    }

    pub(super) fn handle_inbox(&mut self, store: &mut Store) {
        let mut inbox = std::mem::take(&mut self.inbox);
        while self.links.take_messages(&mut inbox) {
            inbox.drain(..).for_each(|message| self.handle_message(store, message));
        }
        self.inbox = inbox;
    }

    fn handle_message(&mut self, store: &mut Store, message: Message) {
        match message {
            Message::Appended(result) => self.on_appended(result),
            Message::Advanced(key) => self.on_partition_advanced(key),
            Message::Lookup { request_id, lookup } => {
                let result = self.lookup_server.start(store, RequestId(request_id), lookup);
                self.send_lookup_result(request_id, result);
            }
            Message::LookedUp { request_id, result } => self.on_lookup_result(request_id, result),
        }
    }

    fn on_lookup_result(&mut self, request_id: u64, result: LookupResult) {
        let (op, memory) = self.lookups.complete(request_id);
        let Some(client) = self.clients.get_mut(&op.connection) else { return };
        let is_blocked = client.is_blocked;
        match client.request(op.request) {
            Some(Request::Fetch(fetch)) => fetch.collector.on_lookup_result(op.entry, result, memory),
            Some(Request::Response(response)) => {
                let range = response.next_range().expect("a lookup for a response belongs to its next record range");
                range.on_lookup_result(result, memory);
                if is_blocked {
                    range.release_memory();
                }
            }
            Some(Request::Produce(_)) | None => {}
        }
        self.schedule(op.connection);
    }
}
