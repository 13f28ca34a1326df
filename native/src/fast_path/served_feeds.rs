//! Sends a partition's new batches to other nodes that have WebSocket subscribers of it but no replica. Such a node reads the
//! partition once for all its subscribers, as a *feed* (`feeds.rs`). It asks with `Fetch` frames on a *link*, a replication
//! connection to this node. These frames are Millrace's own, and not Kafka's Fetch requests.
//!
//! A fetch waits until the partition has advanced, and gets one response. That always has the partition's offsets. It has the new
//! batches too if they are in memory and the link keeps up. Otherwise the other node reads them by offset.

use super::Environment;
use super::tail_reader::TailReader;
use super::tails::PartitionKey;
use crate::protocol::kafka::TopicName;
use crate::push::Ends;
use crate::replication::LinkId;
use crate::replication::frame::{Fetch, Fetched, Frame};
use crate::storage::types::Offset;
use std::collections::{BTreeMap, BTreeSet};

/// The most batch bytes in one response. This is less than any node's limit on the size of a frame.
const BATCHES_SIZE_MAX: usize = 256 << 10;
/// The most bytes of batches that are copied in one run.
const RUN_SIZE_MAX: usize = 4 << 20;
const WAITING_MAX: usize = 1 << 18;

/// The link, and the id that its sender has chosen.
type FetchId = (LinkId, u64);

#[derive(Default)]
pub struct ServedFeeds {
    waiting: BTreeMap<FetchId, (TailReader, Fetch)>,
    by_partition: BTreeSet<(PartitionKey, FetchId)>,
    /// The fetches that may have a response now.
    due: Vec<FetchId>,
}

impl ServedFeeds {
    /// Replaces the earlier fetch with this id. Without `fetch`, only cancels that.
    pub(super) fn on_fetch(&mut self, env: &mut Environment, id: FetchId, fetch: Option<Fetch>) {
        self.remove(id);
        let Some(fetch) = fetch else { return };
        let Some(reader) = open(env, &fetch).filter(|_| self.waiting.len() < WAITING_MAX) else { return respond(env, id, None) };
        self.by_partition.insert((reader.key, id));
        self.waiting.insert(id, (reader, fetch));
        self.due.push(id);
    }

    fn remove(&mut self, id: FetchId) {
        if let Some((reader, _)) = self.waiting.remove(&id) {
            self.by_partition.remove(&(reader.key, id));
        }
    }

    pub(super) fn on_link_closed(&mut self, link: LinkId) {
        while let Some((id, _)) = self.waiting.range((link, 0)..=(link, u64::MAX)).next() {
            self.remove(*id);
        }
    }

    pub(super) fn on_advanced(&mut self, key: PartitionKey) {
        self.due.extend(self.by_partition.range((key, (0, 0))..=(key, (LinkId::MAX, u64::MAX))).map(|(_, id)| *id));
    }

    pub(super) fn serve(&mut self, env: &mut Environment) {
        let mut size_left = RUN_SIZE_MAX;
        while let Some(id) = self.due.pop() {
            let Some((reader, fetch)) = self.waiting.get(&id) else { continue };
            let fetched = match reader.ends(Some(env.links.local_shard)) {
                Ok(ends) if ends.visible(fetch.is_committed) <= fetch.from => continue,
                ends => ends.ok().map(|ends| read(env, reader, fetch.from, ends, size_left.min(BATCHES_SIZE_MAX))),
            };
            size_left -= fetched.as_ref().map_or(0, |fetched| fetched.batches.len());
            respond(env, id, fetched);
            self.remove(id);
        }
    }
}

fn open(env: &Environment, fetch: &Fetch) -> Option<TailReader> {
    let policy = env.routing.topic(&[], &TopicName::Id(fetch.partition.topic.0))?;
    let route = policy.partition(i32::try_from(fetch.partition.index).ok()?)?;
    TailReader::open(&env.links, PartitionKey { shard: route.shard, handle: route.handle }, fetch)
}

fn read(env: &mut Environment, reader: &TailReader, from: Offset, ends: Ends, size_max: usize) -> Fetched {
    let Ends { log_start, high_watermark, last_stable } = ends;
    let found = reader.read(&mut env.links, from, size_max).filter(|payload| payload.size <= size_max);
    let (base, next, leader_epoch, batches) =
        found.map_or((from, from, 0, Vec::new()), |payload| (payload.base, payload.next, payload.leader_epoch, payload.to_vec()));
    env.links.release_leases();
    Fetched { log_start, high_watermark, last_stable, base, next, leader_epoch, batches }
}

fn respond(env: &mut Environment, (link, id): FetchId, fetched: Option<Fetched>) {
    env.peer_frames.to_send.push((link, Frame::Fetched { id, fetched }));
}
