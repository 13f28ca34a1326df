//! Moves a partition between two running shards of a node (durability.md rule 11). The owner of the shards relays the
//! messages between their threads.
//!
//! ```text
//!   old shard                                             new shard
//!   release: paused ─► drained ─► checkpointed
//!     ─► fence entry durable ─► Released(handover) ─────► adopt: paused ─► adopt entry durable ─► Done; appends resume
//!   forget ◄──────────────────────────────────────────── Settled: its own checkpoint is durable
//!     ─► checkpoint without it is durable ─► Forgotten ─► settle: may now be deleted or moved again
//! ```
//! At all times some durable checkpoint contains the partition up to its last ownership change: first only the old shard's,
//! then both, then only the new shard's. Recovery trusts the highest ownership number, regardless of the order in which it
//! reads the journals, so a crash at any point leaves the partition with one of the two shards.
//!
//! A *shard* is one thread's share of the node's partitions, with its own write-ahead journal and its own *checkpoint*, the
//! stored state from which recovery replays that journal. A partition is *drained* once all its batches are durable and in their
//! segments. The *fence* entry ends the partition's entries in the old journal. The *adopt* entry starts them in the new one, and
//! raises the partition's *ownership number* by one.

use super::checkpointer::Checkpointer;
use super::environment::Environment;
use super::partitions::Partitions;
use super::recovery::replay::Replay;
use super::{Event, JournalTag, StoreError};
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::journal::writer::Journal;
use crate::storage::log::config::LogConfig;
use crate::storage::log::partition::{LogPosition, Partition, Transition};
use crate::storage::log::producer_state::ProducerState;
use crate::storage::types::partition_record::PartitionRecord;
use crate::storage::types::{PartitionId, RequestId};
use std::collections::BTreeMap;

/// The partition state that the next owner needs. The files themselves do not move, and neither does the role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    pub record: PartitionRecord,
    pub config: LogConfig,
    /// The complete state of the idempotent producers. `record` omits the idle ones, which are stored in a file of their own, and
    /// the new shard adopts the partition without reading any file.
    pub producers: ProducerState,
}

/// A message to relay to the other shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandoverStep {
    Released {
        request_id: RequestId,
        handover: Box<Handover>,
    },
    Settled {
        id: PartitionId,
    },
    Forgotten {
        request_id: RequestId,
    },
    /// This shard is offline and will not checkpoint the adopted partition in this run, so the previous owner must keep its
    /// record.
    SettleFailed {
        id: PartitionId,
    },
    /// This shard is offline, so its checkpoints list the partition until the next start. The partition cannot move again
    /// until then.
    ForgetFailed {
        request_id: RequestId,
    },
}

#[derive(Default)]
pub struct Handovers {
    /// Checkpoint records of partitions that have moved, or are moving, to another shard.
    released: BTreeMap<PartitionId, PartitionRecord>,
    /// Handle and request id of each adoption whose journal entry is not durable yet.
    arriving: Vec<(u32, RequestId)>,
    /// Adopted partitions that no durable checkpoint of this shard contains yet.
    unsettled: Vec<(u32, PartitionId)>,
    /// Requests waiting for a checkpoint that omits their partition: those made before the current checkpoint started, and
    /// those made since.
    forgetting: Vec<RequestId>,
    forgetting_next: Vec<RequestId>,
    steps: Vec<HandoverStep>,
}

impl Handovers {
    pub fn release(&mut self, record: PartitionRecord) {
        self.released.insert(record.id, PartitionRecord { is_released: true, ..record });
    }

    /// The records of released partitions, which every checkpoint includes in addition to the shard's own partitions.
    pub fn records(&self) -> impl Iterator<Item = PartitionRecord> + '_ {
        self.released.values().cloned()
    }

    /// Called when a checkpoint starts. Every entry queued so far precedes that checkpoint's replay start.
    pub fn on_checkpoint_start(&mut self) {
        self.forgetting.append(&mut self.forgetting_next);
    }

    /// Called when the store goes offline. Fails every step that waits for the journal or a checkpoint, and returns the
    /// failed adoptions.
    pub fn fail_pending(&mut self) -> Vec<(u32, RequestId)> {
        let unsettled = self.unsettled.drain(..).map(|(_, id)| HandoverStep::SettleFailed { id });
        self.steps.extend(unsettled);
        let failed = self.forgetting.drain(..).chain(self.forgetting_next.drain(..));
        self.steps.extend(failed.map(|request_id| HandoverStep::ForgetFailed { request_id }));
        std::mem::take(&mut self.arriving)
    }

    pub fn on_checkpoint_durable(&mut self, is_checkpointed: impl Fn(u32) -> bool) {
        let (settled, unsettled): (Vec<_>, Vec<_>) = self.unsettled.drain(..).partition(|(handle, _)| is_checkpointed(*handle));
        self.unsettled = unsettled;
        self.steps.extend(settled.into_iter().map(|(_, id)| HandoverStep::Settled { id }));
        self.steps.extend(self.forgetting.drain(..).map(|request_id| HandoverStep::Forgotten { request_id }));
    }

    pub fn take_steps(&mut self) -> Vec<HandoverStep> {
        std::mem::take(&mut self.steps)
    }

    /// Emits the handover of a released partition that has left this shard.
    pub fn hand_over(&mut self, state: &Partition, request_id: RequestId) {
        let record = self.released[&state.id()].clone();
        assert!(record.recovery_point == state.end(), "the record of a released partition must cover its whole log");
        let handover = Handover { record, config: *state.config(), producers: state.producers().clone() };
        self.steps.push(HandoverStep::Released { request_id, handover: Box::new(handover) });
    }

    /// See `Store::adopt`.
    pub fn adopt(
        &mut self,
        env: &mut Environment,
        partitions: &mut Partitions,
        journal: &mut Journal<JournalTag>,
        request_id: RequestId,
        handover: &Handover,
    ) -> Result<u32, StoreError> {
        if env.offline.is_some() {
            return Err(StoreError::Offline);
        }
        let replay = Replay::from_record(&handover.record, handover.producers.clone(), handover.config, &[], env.now.wall_ms);
        let mut partition = replay.map_err(|_| StoreError::Damaged)?.into_partition();
        partition.begin_adoption();
        let entry = Entry {
            ownership: partition.ownership(),
            value: partition.log_start(),
            ..Entry::control(EntryKind::Adopt, partition.id(), partition.end(), partition.end())
        };
        let after = partition.log_mut().append_control_entry(journal.sequence_next());
        let handle = partitions.add(partition, env.now.monotonic_ms);
        self.arriving.push((handle, request_id));
        journal.stage(entry, None, JournalTag::Adopted { partition: handle, request_id, after });
        Ok(handle)
    }

    /// Completes an adoption whose journal entry is durable.
    pub fn adopted(
        &mut self,
        env: &mut Environment,
        partitions: &mut Partitions,
        checkpointer: &mut Checkpointer,
        handle: u32,
        request_id: RequestId,
        after: LogPosition,
    ) {
        self.arriving.retain(|(arriving, _)| *arriving != handle);
        let state = partitions.live(handle);
        state.on_move_durable(Transition::Arrived, after.sequence);
        // The partition may be returning to the shard that released it. Its old record had to stay until now, because checkpoints
        // omit a partition whose adoption is not durable, and some checkpoint must always contain it.
        self.released.remove(&state.id());
        self.unsettled.push((handle, state.id()));
        checkpointer.note_change();
        checkpointer.request();
        env.events.push(Event::Done { partition: handle, request_id });
    }

    /// See `Store::forget`.
    pub fn forget(&mut self, env: &Environment, checkpointer: &mut Checkpointer, request_id: RequestId, id: &PartitionId) {
        if env.offline.is_some() {
            return self.steps.push(HandoverStep::ForgetFailed { request_id });
        }
        self.released.remove(id);
        self.forgetting_next.push(request_id);
        checkpointer.note_change();
        checkpointer.request();
    }
}
