//! Connects the subscriptions of this thread's WebSocket clients (`push/`) to the logs that they follow, and to their sockets. A
//! *cursor* is one subscription's position in one partition. A *feed* reads a partition's new batches once for all cursors that
//! have caught up, which are called *live*. A *push* is a message with records for one subscriber.
//!
//! If this node has a replica, the feed reads its *tail*: the offsets and newest batches that the replica's thread publishes
//! (`tails.rs`). Otherwise the feed keeps one `Fetch` in flight on the replication connection to the leader's node, where
//! `served_feeds.rs` answers it when the partition advances.

use super::Environment;
use super::links::Links;
use super::mailbox::Message;
use super::tail_reader::TailReader;
use super::tails::PartitionKey;
use super::websocket_output::Outgoing;
use crate::net::{ConnectionNumber, Net};
use crate::push::{Broken, Cursors, Ends, FeedId, Host, Payload, Settings, SocketPush};
use crate::replication::LinkId;
use crate::replication::frame::{Fetch, Fetched, Frame};
use crate::storage::ServedOffsets;
use crate::storage::types::Offset;
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// TCP_NOTSENT_LOWAT for a connection that carries both live and catch-up traffic. It limits how much old data a live push
/// waits behind in the socket's send buffer.
const SHARED_UNSENT_SIZE_MAX: u32 = 128 << 10;

enum Source {
    Local(TailReader),
    Remote { link: LinkId, fetch: Fetch, is_in_flight: bool },
}

pub struct Feeds {
    pub cursors: Cursors,
    sources: FxHashMap<FeedId, Source>,
    /// The feeds of each partition. It may have one for each isolation level, with and without filters, and one for its topic's
    /// *view*, the copy in memory from which tables are served.
    by_partition: FxHashMap<PartitionKey, Vec<FeedId>>,
    /// The most bytes that the thread's sockets may leave unsent.
    unsent_size_max: usize,
    /// Scratch buffer, reused across runs.
    pushes: Vec<SocketPush>,
}

impl Feeds {
    #[must_use]
    pub fn new(env: &Environment, settings: Settings, unsent_size_max: usize) -> Self {
        let cursors = Cursors::new(settings, env.links.hub(), Some(Arc::clone(env.links.local_mailbox().doorbell())));
        Self { cursors, sources: FxHashMap::default(), by_partition: FxHashMap::default(), unsent_size_max, pushes: Vec::new() }
    }

    /// Makes the feed follow this node's replica. Returns false unless that serves consumers in the leader epoch of `fetch`, and
    /// its high watermark has reached `fetch.from`.
    pub fn watch_local(&mut self, env: &mut Environment, id: FeedId, key: PartitionKey, fetch: Fetch) -> bool {
        let Some(reader) = TailReader::open(&env.links, key, &fetch) else { return false };
        count_feed(&mut env.links, &reader, 1);
        self.unwatch(env, id);
        self.cursors.raise_epoch(id, fetch.leader_epoch);
        self.by_partition.entry(key).or_default().push(id);
        self.add_source(id, Source::Local(reader));
        true
    }

    pub fn watch_remote(&mut self, id: FeedId, link: LinkId, fetch: Fetch) {
        self.add_source(id, Source::Remote { link, fetch, is_in_flight: false });
    }

    fn add_source(&mut self, id: FeedId, source: Source) {
        assert!(self.sources.insert(id, source).is_none(), "a feed has one source");
        self.cursors.wake_feed(id);
    }

    pub fn unwatch(&mut self, env: &mut Environment, id: FeedId) {
        match self.sources.remove(&id) {
            Some(Source::Local(reader)) => {
                count_feed(&mut env.links, &reader, -1);
                let mut others = self.by_partition.remove(&reader.key).unwrap_or_default();
                others.retain(|other| *other != id);
                self.by_partition.extend((!others.is_empty()).then_some((reader.key, others)));
            }
            Some(Source::Remote { link, .. }) => env.peer_frames.to_send.push((link, Frame::Fetch { id: id.0, fetch: None })),
            None => {}
        }
    }

    /// A local partition's offsets at this moment, which include every acknowledged write.
    #[must_use]
    pub fn published_ends(&self, id: FeedId) -> Option<Ends> {
        let Source::Local(reader) = self.sources.get(&id)? else { return None };
        reader.ends(None).ok()
    }

    pub(super) fn on_advanced(&mut self, key: PartitionKey) {
        self.by_partition.get(&key).into_iter().flatten().for_each(|id| self.cursors.wake_feed(*id));
    }

    pub(super) fn on_fetched(&mut self, from_link: LinkId, id: FeedId, fetched: Option<Fetched>) {
        let Some(Source::Remote { link, fetch, is_in_flight }) = self.sources.get_mut(&id) else { return };
        if *link != from_link || !std::mem::take(is_in_flight) {
            return;
        }
        let Some(Fetched { log_start, high_watermark, last_stable, base, next, leader_epoch, batches }) = fetched else {
            self.sources.remove(&id);
            return self.cursors.on_unwatched(id);
        };
        let batches = (!batches.is_empty()).then(|| (fetch.from, Payload::owned(base, next, leader_epoch, batches)));
        self.cursors.on_tail(id, Ends { log_start, high_watermark, last_stable }, batches);
    }

    pub(super) fn on_link_closed(&mut self, closed: LinkId) {
        let ended = self.sources.extract_if(|_, source| matches!(source, Source::Remote { link, .. } if *link == closed));
        ended.for_each(|(id, _)| self.cursors.on_unwatched(id));
    }

    /// Queues pushes. Their batches may lie in shared ring memory, which is leased so that it is not reused. The caller must send
    /// the pushes and then release the leases.
    pub(super) fn push(&mut self, env: &mut Environment, net: &mut Net, out: &mut Outgoing) {
        let (now, room) = (env.now, self.unsent_size_max.saturating_sub(net.buffered_memory()));
        if self.cursors.run(&mut ThreadHost { sources: &mut self.sources, env, net }, now, room, &mut self.pushes) {
            env.links.wake_local();
        }
        self.pushes.drain(..).for_each(|push| out.push(&push));
    }
}

/// The offsets of a partition that this node leads, which include every write that it has acknowledged.
#[must_use]
pub fn leader_offsets(env: &Environment, key: PartitionKey) -> Option<ServedOffsets> {
    env.links.tail(key)?.lock().offsets.clone().ok().filter(|offsets| offsets.is_leader && offsets.is_high_watermark_known)
}

/// Tells the replica's thread that a feed has started (1) or stopped (-1) reading it. A follower keeps new batches in memory, and
/// gets each new high watermark from the leader at once, only while it has readers.
fn count_feed(links: &mut Links, reader: &TailReader, change: i32) {
    reader.count_feed(change);
    links.send(reader.key.shard, Message::ReadersChanged { handle: reader.key.handle });
}

struct ThreadHost<'run> {
    sources: &'run mut FxHashMap<FeedId, Source>,
    env: &'run mut Environment,
    net: &'run mut Net,
}

impl Host for ThreadHost<'_> {
    fn watch(&mut self, id: FeedId, end: Offset) -> Result<Option<Ends>, Broken> {
        match self.sources.get_mut(&id) {
            Some(Source::Local(reader)) => return reader.ends(Some(self.env.links.local_shard)).map(Some),
            Some(Source::Remote { link, fetch, is_in_flight }) if !*is_in_flight => {
                (fetch.from, *is_in_flight) = (end, true);
                self.env.peer_frames.to_send.push((*link, Frame::Fetch { id: id.0, fetch: Some(*fetch) }));
            }
            _ => {}
        }
        Ok(None)
    }

    fn read(&mut self, id: FeedId, from: Offset, size_max: usize) -> Option<Payload> {
        let Source::Local(reader) = self.sources.get(&id)? else { return None };
        reader.read(&mut self.env.links, from, size_max)
    }

    fn is_writable(&self, socket: ConnectionNumber) -> bool {
        self.net.is_writable(socket)
    }

    fn keep_queue_short(&mut self, socket: ConnectionNumber) {
        self.net.limit_unsent(socket, SHARED_UNSENT_SIZE_MAX);
    }
}
