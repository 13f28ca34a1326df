//! Exports the steps of a *handover*, which moves a partition between two running shards of a node (storage/handover.rs). A
//! *shard* is one thread's share of the partitions. JavaScript only tells each shard when to take its next step:
//!
//! 1. The old shard *releases* the partition (`start_operation` in `store.rs`). Its state then waits in `MovedPartitions`, in
//!    native memory that the shards share.
//! 2. The new shard *adopts* it (`adopt_released`). The adoption has *settled* once that shard's checkpoint is durable.
//! 3. The old shard *forgets* it (`forget_released`), and writes a checkpoint without it.
//! 4. The new shard calls `end_handover`, after which the partition may be deleted or moved again.

use super::data_directory::{find_directory, partition_id};
use super::event_abi::exact;
use super::failure::{BindingFailure, FailureCode};
use super::store::BindingStore;
use super::{guarded, guarded_failure, guarded_result};
use crate::storage::types::{PartitionId, RequestId};
use crate::storage::{Handover, HandoverStep, shard_of};
use napi::bindgen_prelude::Either;
use napi_derive::napi;
use std::collections::HashMap;

/// The partitions that have left their default shard (`shard_of`) since the node started. The next start puts them all back.
#[derive(Default)]
pub(super) struct MovedPartitions {
    /// The shard that last adopted each partition. An entry stays after its partition is deleted. A deletion first only renames
    /// the directory, which that shard removes later, so a new replica of the partition must be created by the same shard
    /// (durability.md rule 10).
    owners: HashMap<PartitionId, u32>,
    released: HashMap<PartitionId, Box<Handover>>,
}

impl MovedPartitions {
    /// The only shard that may hold the partition, or `None` while it is between two.
    pub fn owner_of(&self, id: &PartitionId, shards_count: u32) -> Option<u32> {
        let owner = self.owners.get(id).copied().unwrap_or_else(|| shard_of(id, shards_count));
        (!self.released.contains_key(id)).then_some(owner)
    }
}

fn not_released(id: &PartitionId) -> BindingFailure {
    BindingFailure::wrong_setting(format!("partition {id:?} has not been released"))
}

/// A step that has ended. A release and a `forgetReleased` name their request, and an adoption that has settled its partition.
#[napi(object, js_name = "HandoverStep")]
pub struct BindingHandoverStep {
    pub request_id: Option<f64>,
    pub topic_id: Option<String>,
    pub partition: Option<u32>,
    /// The shard went offline first.
    pub has_failed: bool,
}

#[napi]
impl BindingStore {
    /// Returns the steps that have ended since the last call. No event announces them.
    #[napi]
    pub fn take_handover_steps(&mut self) -> Vec<BindingHandoverStep> {
        guarded(|| {
            let steps = self.enter().map(|mut store| store.take_handover_steps()).unwrap_or_default();
            let Some(directory) = &self.directory else { return Vec::new() };
            let describe = |step: HandoverStep| {
                let has_failed = matches!(step, HandoverStep::SettleFailed { .. } | HandoverStep::ForgetFailed { .. });
                let (request_id, id) = match step {
                    HandoverStep::Released { request_id, handover } => {
                        directory.moved().released.insert(handover.record.id, handover);
                        (Some(request_id), None)
                    }
                    HandoverStep::Forgotten { request_id } | HandoverStep::ForgetFailed { request_id } => {
                        (Some(request_id), None)
                    }
                    HandoverStep::Settled { id } | HandoverStep::SettleFailed { id } => (None, Some(id)),
                };
                let (topic_id, partition) = id.map(|id| (id.topic.to_string(), id.index)).unzip();
                BindingHandoverStep { request_id: request_id.map(|id| exact(id.0)), topic_id, partition, has_failed }
            };
            steps.into_iter().map(describe).collect()
        })
    }

    /// Adopts a partition that another shard has released, and returns its handle. A `done` event follows once that is durable.
    #[napi]
    pub fn adopt_released(&mut self, request_id: f64, topic: String, index: u32) -> Either<u32, BindingFailure> {
        guarded_result(|| {
            let (request_id, id) = (RequestId(request_id as u64), partition_id(&topic, index)?);
            let (directory, shard) = (self.directory.clone().ok_or_else(BindingFailure::closed)?, self.shard);
            let mut store = self.enter_now().ok_or_else(BindingFailure::closed)?;
            let mut moved = directory.moved();
            let handle = store.adopt(request_id, moved.released.get(&id).ok_or_else(|| not_released(&id))?)?;
            moved.released.remove(&id);
            moved.owners.insert(id, shard);
            Ok(handle)
        })
    }

    /// Like `adopt_released`, for a copy of the files of a partition that a shard of another data directory has released. The
    /// original stays released.
    #[napi]
    pub fn adopt_copy(&mut self, request_id: f64, topic: String, index: u32, source: u32) -> Either<u32, BindingFailure> {
        guarded_result(|| {
            let (request_id, id) = (RequestId(request_id as u64), partition_id(&topic, index)?);
            let (directory, shard) = (self.directory.clone().ok_or_else(BindingFailure::closed)?, self.shard);
            let handover = find_directory(source)?.moved().released.get(&id).cloned().ok_or_else(|| not_released(&id))?;
            let mut store = self.enter_now().ok_or_else(BindingFailure::closed)?;
            if store.handle(&id).is_some() {
                return Err(BindingFailure::new(FailureCode::Busy, format!("partition {id:?} already exists")));
            }
            let handle = store.adopt(request_id, &handover)?;
            directory.moved().owners.insert(id, shard);
            Ok(handle)
        })
    }

    /// On the previous owner, once the adoption has settled: drops the partition from this shard's checkpoints.
    #[napi]
    pub fn forget_released(&mut self, request_id: f64, topic: String, index: u32) -> Option<BindingFailure> {
        guarded_failure(|| {
            self.entered()?.forget(RequestId(request_id as u64), &partition_id(&topic, index)?);
            Ok(())
        })
    }

    /// On the new owner, once the previous one has forgotten the partition: lets it be deleted or moved again.
    #[napi]
    pub fn end_handover(&mut self, topic: String, index: u32) -> Option<BindingFailure> {
        guarded_failure(|| {
            self.entered()?.settle(&partition_id(&topic, index)?);
            Ok(())
        })
    }
}
