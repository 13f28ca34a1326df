//! Creates partitions for `Store::create`. Each gets its *handle*, the number by which this store knows it, at once. A background
//! task then creates the directories, and `created` reports the result. Appends that arrive meanwhile wait for it.
//!
//! A creation may have to wait for a *tombstone*: the renamed directory of a deleted replica of the same partition, which stays
//! until no entry of the write-ahead journal refers to that replica.

use super::Context;
use crate::io::IoResult;
use crate::storage::append::responses::reject;
use crate::storage::log::config::LogConfig;
use crate::storage::log::identity::Identity;
use crate::storage::log::partition::{Lifecycle, Partition, Transition};
use crate::storage::partition_files::create_directories;
use crate::storage::types::{PartitionId, RequestId};
use crate::storage::{AppendError, Event, TaskResult, roles};

/// One request's partitions, whose directories do not exist yet.
struct Creation {
    request_id: RequestId,
    handles: Vec<u32>,
}

/// Creations that wait until the tombstone of an earlier replica is gone. Recovery drops the journal entries of a partition that
/// has a tombstone, so it would drop those of the new replica too (durability.md rule 10).
#[derive(Default)]
pub struct Creations {
    waiting: Vec<Creation>,
}

impl Creations {
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Starts to create the partitions, and returns their handles. Each later gets an `Event::Done` or an `Event::OpFailed`.
    pub fn start(&mut self, cx: &mut Context<'_>, request_id: RequestId, wanted: &[(PartitionId, LogConfig)]) -> Vec<u32> {
        let mut handles = Vec::new();
        for (id, config) in wanted {
            let partition = Partition::new(*id, *config, Lifecycle::CREATING);
            handles.push(cx.partitions.add(partition, cx.env.now.monotonic_ms));
        }
        self.waiting.push(Creation { request_id, handles: handles.clone() });
        self.advance(cx);
        handles
    }

    /// Starts the creations that no tombstone holds up any more. The others fail if the disk has failed, and otherwise keep
    /// waiting.
    pub fn advance(&mut self, cx: &mut Context<'_>) {
        for creation in std::mem::take(&mut self.waiting) {
            let has_tombstone = |handle: &u32| cx.checkpointer.has_tombstone(&cx.partitions.id_of(*handle));
            if !creation.handles.iter().any(has_tombstone) {
                create_files(cx, creation);
            } else if let Some((error, _)) = cx.env.offline {
                created(cx, creation.request_id, &creation.handles, Err(error));
            } else {
                cx.checkpointer.expedite_tombstones();
                self.waiting.push(creation);
            }
        }
    }
}

fn create_files(cx: &mut Context<'_>, Creation { request_id, handles }: Creation) {
    let mut directories = Vec::new();
    for handle in &handles {
        let state = cx.partitions.live(*handle);
        let identity = Identity { partition: state.id(), durability: state.config().durability, ownership: state.ownership() };
        directories.push((cx.env.paths.partition(&state.id()), identity.encode()));
    }
    let (topics, files) = (cx.env.paths.topics(), cx.env.files());
    cx.env.spawn(async move {
        TaskResult::Created { request_id, partitions: handles, result: create_directories(&files, directories, topics).await }
    });
}

/// Handles the result of the background task: the partitions start to serve, or are removed again.
pub fn created(cx: &mut Context<'_>, request_id: RequestId, partitions: &[u32], result: IoResult<()>) {
    for handle in partitions {
        match result {
            Ok(()) => {
                let state = cx.partitions.live(*handle);
                state.change_phase(Transition::Arrived);
                // A checkpoint must record that the partition has other replicas (durability.md rule 50). None could do so while
                // the partition was being created.
                if state.replica().is_replicated() {
                    cx.checkpointer.request();
                }
                roles::on_log_changed(cx.env, state, *handle);
                cx.appends.resume(*handle);
                cx.env.events.push(Event::Done { partition: *handle, request_id });
            }
            Err(error) => {
                let mut state = cx.partitions.take(*handle);
                roles::on_removed(cx.env, &mut state, *handle);
                for append in state.waiting() {
                    reject(cx.env, cx.rings, *handle, append, AppendError::UnknownPartition);
                }
                cx.env.events.push(Event::OpFailed { partition: *handle, request_id, error: error.into() });
            }
        }
    }
}
