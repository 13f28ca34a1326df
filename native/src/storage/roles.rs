//! Connects each partition's `Replica` state machine to the store: passes it what happens to the log, and turns its decisions
//! into events, ISR proposals and the lists of partitions that need attention.
//!
//! The `Replica` decides the role, the high watermark and when to acknowledge, but does no I/O and knows no other partition. The
//! rest of the store calls the `on_*` functions here after each change. A *held* acknowledgement is that of an `acks=all` batch
//! which is durable on the leader and waits for the followers. A *proposal* asks the controller to change the in-sync replicas
//! (ISR). What depends only on time, such as a follower's lag, is handled by the periodic `sweep`.

use super::append::responses::reject_waiting;
use super::environment::Environment;
use super::handle_set::HandleSet;
use super::log::partition::Partition;
use super::partitions::Partitions;
use super::replica::{AckFailure, AckResult, IsrProposal, NO_NODE, NodeId, Peers, Replica, ReplicaStatus, Role, RoleAssignment};
use super::rings::Rings;
use super::types::{Ack, Acks, Offset};
use super::{AppendError, Event, StoreError};
use std::collections::BTreeMap;

/// The interval at which leaders with held acknowledgements, lagging followers or a pending proposal are visited.
const SWEEP_INTERVAL_MS: u64 = 100;
/// A sweep that is this late follows a stall of this thread. It is postponed, so that the followers' reports are read first.
const SWEEP_LATE_MS: u64 = 1000;

/// The state that the replicas of one shard share.
#[derive(Default)]
pub struct SharedReplicaState {
    pub peers: Peers,
    /// Partitions that serve consumers, and whose high watermark moved since events were last taken.
    pub advanced: HandleSet,
    /// Replicated partitions whose `ReplicaStatus` changed since replication last asked.
    pub changed: HandleSet,
    /// Followers that may advance their log start.
    pub log_starts_due: HandleSet,
    /// Leaders to visit at `sweep_ms`.
    timed: HandleSet,
    sweep_ms: u64,
    is_sweep_postponed: bool,
    /// The latest proposal of each partition that the store's owner has not taken yet.
    pub proposals: BTreeMap<u32, IsrProposal>,
    pub held_acks_count: usize,
}

/// The time at which `sweep` or a follower's log start is due.
pub fn deadline_ms(env: &Environment) -> Option<u64> {
    let shared = &env.replicas;
    let sweep = (!shared.timed.is_empty()).then_some(shared.sweep_ms).into_iter().chain(shared.peers.stalls.deadline_ms()).min();
    (!shared.log_starts_due.is_empty()).then_some(env.now.monotonic_ms).or(sweep)
}

/// See `Store::replica_status`.
pub fn status(env: &Environment, state: &Partition, has_operation: bool) -> ReplicaStatus {
    let is_unusable = env.offline.is_some() || !state.lifecycle().is_readable();
    // Followers must not compare their logs with one that is about to be cut.
    let is_end_unknown = state.replica().is_leader() && state.replica().is_truncating();
    ReplicaStatus {
        role: if is_unusable || is_end_unknown { Role::None } else { state.replica().role() },
        leader_epoch: state.leader_epoch(),
        offsets: state.offsets(),
        recoverable_end: state.recoverable_end(),
        held_by_all: state.compaction().config.as_ref().map_or(Offset(0), |_| state.replica().held_by_all()),
        is_settled: !has_operation && !state.must_queue() && state.recoverable_end() == state.end(),
    }
}

/// See `Store::set_role`.
pub fn assign(
    env: &mut Environment,
    partitions: &mut Partitions,
    rings: &mut Rings,
    handle: u32,
    node: NodeId,
    assignment: &RoleAssignment,
) -> Result<(), StoreError> {
    let state = partitions.get_mut(handle).ok_or(StoreError::UnknownPartition)?;
    if state.replica().is_stale(assignment) {
        return Ok(());
    }
    let is_new_role = state.replica().is_new_role(node, assignment);
    let used = state.leader_epoch_used();
    if is_new_role && assignment.leader == node && assignment.leader_epoch <= used {
        assign(env, partitions, rings, handle, node, &RoleAssignment { leader: NO_NODE, ..assignment.clone() })?;
        return Err(StoreError::LeaderEpochUsed { used, given: assignment.leader_epoch });
    }
    let (now_ms, isr_before) = (env.now.monotonic_ms, state.replica().isr_count());
    // Report the change if the partition was replicated before this assignment. If it has just lost its other replicas, nothing
    // below reports it, and the replication code would never stop copying it.
    if state.replica().is_replicated() {
        env.replicas.changed.insert(handle);
    }
    let is_dropped = |node| state.replica().waits_for(node) && !assignment.isr.contains(&node);
    let is_for_stall = assignment.replicas.iter().any(|&node| is_dropped(node) && env.replicas.peers.stalls.is_kept_out(node));
    state.replica_mut().lag_max_ms = env.config.replica_lag_max_ms;
    releasing(env, state, handle, |state, release| state.assign(node, assignment, now_ms, release));
    if let (false, Some(before), Some(after)) = (is_new_role, isr_before, state.replica().isr_count()) {
        env.counters.isr_shrinks += u64::from(after < before);
        env.counters.isr_stall_shrinks += u64::from(after < before && is_for_stall);
        env.counters.isr_expands += u64::from(after > before);
    }
    if is_new_role {
        env.replicas.peers.stalls.on_role_ended(handle, now_ms);
        let duplicates = state.take_duplicates(Offset::MAX).into_iter();
        env.events.extend(duplicates.map(|ack| event_of(handle, ack, Err(AckFailure::LeaderChanged))));
        reject_waiting(env, partitions, rings, handle, &AppendError::NotLeader);
    }
    on_log_changed(env, partitions.live(handle), handle);
    Ok(())
}

/// See `Store::set_active_nodes`.
pub fn set_active_nodes(env: &mut Environment, partitions: &mut Partitions, nodes: &[(NodeId, u64)]) {
    if env.replicas.peers.active != nodes {
        env.replicas.peers.active = nodes.to_vec();
        partitions.iter_mut().for_each(|(handle, state)| propose(env, state, handle, false));
    }
}

/// Call this after a batch was appended.
pub fn on_append(env: &mut Environment, replica: &mut Replica, handle: u32, log_end: Offset) {
    if replica.is_replicated() {
        replica.on_append(log_end, env.now.monotonic_ms);
        env.replicas.changed.insert(handle);
        start_timer(env, replica, handle);
    }
}

/// Takes the acknowledgement of a batch that is durable here, and sends it as soon as its guarantee is met.
pub fn on_durable(env: &mut Environment, state: &mut Partition, handle: u32, ack: Ack) {
    let now_ms = env.now.monotonic_ms;
    assert!(ack.next <= state.local_durable_offset(), "{ack:?} is for a batch that is not durable");
    let must_wait = ack.acks == Acks::All && state.replica().is_replicated() && ack.next > state.high_watermark();
    if env.offline.is_some() {
        // The append was rejected as unconfirmed when the store went offline.
    } else if must_wait && env.replicas.held_acks_count >= env.config.held_acks_max {
        env.events.push(event_of(handle, ack, Err(AckFailure::TimedOut)));
    } else {
        releasing(env, state, handle, |state, release| state.replica_mut().on_durable(ack, now_ms, release));
    }
    on_log_changed(env, state, handle);
}

/// Call this after a partition operation has ended.
pub fn on_operation_ended(env: &mut Environment, state: &mut Partition, handle: u32) {
    // A reader may be waiting for the high watermark to reach a log end that has just moved back.
    if state.replica().is_truncating() && state.replica().is_leader() {
        env.replicas.advanced.insert(handle);
    }
    let log_end = state.end();
    state.replica_mut().end_truncation(log_end, env.now.monotonic_ms);
    on_log_changed(env, state, handle);
}

/// Call this when the partition has left the shard.
pub fn on_removed(env: &mut Environment, state: &mut Partition, handle: u32) {
    env.replicas.peers.stalls.on_role_ended(handle, env.now.monotonic_ms);
    releasing(env, state, handle, |state, release| state.replica_mut().resign(release));
    on_log_changed(env, state, handle);
}

/// Fails every held acknowledgement, because an offline store acknowledges nothing.
pub fn on_offline(env: &mut Environment, partitions: &mut Partitions) {
    for (handle, state) in partitions.iter_mut() {
        releasing(env, state, handle, |state, release| state.replica_mut().fail_held_acks(AckFailure::Offline, release));
        on_log_changed(env, state, handle);
    }
}

/// Call this after any change to the partition's `ReplicaStatus`.
pub fn on_log_changed(env: &mut Environment, state: &mut Partition, handle: u32) {
    if state.replica().is_replicated() {
        env.replicas.changed.insert(handle);
    }
    advance(env, state, handle);
}

/// Call this after a follower's end has changed or become unknown.
pub fn on_follower_changed(env: &mut Environment, state: &mut Partition, handle: u32) {
    // Only a compacted topic's status depends on each follower's end: it includes the offset that all replicas hold, below which
    // tombstones may be removed.
    if state.compaction().config.is_some() {
        env.replicas.changed.insert(handle);
    }
    advance(env, state, handle);
}

/// Advances the high watermark, sends the acknowledgements that it releases, and proposes a change of the ISR if one is due.
pub fn advance(env: &mut Environment, state: &mut Partition, handle: u32) {
    let has_moved = releasing(env, state, handle, |state, release| state.advance_high_watermark(release));
    if has_moved && state.replica().serves_consumers() {
        env.replicas.advanced.insert(handle);
    }
    if !state.replica().is_replicated() {
        return;
    }
    if has_moved {
        env.replicas.changed.insert(handle);
    }
    if state.replica().log_start_to_follow() > Some(state.log_start()) {
        env.replicas.log_starts_due.insert(handle);
    }
    propose(env, state, handle, false);
}

/// Times out held acknowledgements, proposes to remove lagging or stalled followers and repeats pending proposals, if due.
pub fn sweep(env: &mut Environment, partitions: &mut Partitions) {
    let now_ms = env.now.monotonic_ms;
    let trails = |node, handle| {
        partitions.get(handle).is_some_and(|state| state.replica().trailing(state.log_ends()).any(|other| other == node))
    };
    if env.replicas.peers.stalls.check(now_ms, env.config.replica_stall_max_ms, trails) {
        partitions.iter_mut().for_each(|(handle, state)| propose(env, state, handle, false));
    }
    if env.replicas.timed.is_empty() || now_ms < env.replicas.sweep_ms {
        return;
    }
    let is_late = now_ms >= env.replicas.sweep_ms + SWEEP_LATE_MS;
    env.replicas.sweep_ms = now_ms + SWEEP_INTERVAL_MS;
    // Only one sweep in a row is postponed, so that a thread that is always slow still times out its requests.
    let was_postponed = std::mem::replace(&mut env.replicas.is_sweep_postponed, false);
    if is_late && !was_postponed {
        env.replicas.is_sweep_postponed = true;
        return;
    }
    for handle in env.replicas.timed.drain().collect::<Vec<u32>>() {
        let Some(state) = partitions.get_mut(handle) else { continue };
        let log = state.log_ends();
        releasing(env, state, handle, |state, release| state.replica_mut().sweep(log, now_ms, release));
        propose(env, state, handle, true);
    }
}

fn propose(env: &mut Environment, state: &mut Partition, handle: u32, may_remove: bool) {
    // A leader that cannot serve its followers must not remove them, because one of them has to take over.
    if env.offline.is_some() || !state.lifecycle().is_readable() {
        return;
    }
    if let Some(proposal) = state.replica_mut().propose(handle, &env.replicas.peers, may_remove, env.now.monotonic_ms) {
        if env.replicas.proposals.is_empty() {
            env.events.push(Event::IsrProposed);
        }
        env.replicas.proposals.insert(handle, proposal);
    }
    if env.config.replica_stall_max_ms > 0 {
        let due_ms = env.now.monotonic_ms + env.config.replica_stall_max_ms;
        state.replica().trailing(state.log_ends()).for_each(|node| env.replicas.peers.stalls.on_trailing(node, handle, due_ms));
    }
    start_timer(env, state.replica(), handle);
}

fn start_timer(env: &mut Environment, replica: &Replica, handle: u32) {
    if replica.needs_timer() {
        if env.replicas.timed.is_empty() {
            env.replicas.sweep_ms = env.now.monotonic_ms + SWEEP_INTERVAL_MS;
        }
        env.replicas.timed.insert(handle);
    }
}

/// Runs `call` with a function that turns released acknowledgements into events, and counts those that the replica holds.
#[inline]
fn releasing<T>(
    env: &mut Environment,
    state: &mut Partition,
    handle: u32,
    call: impl FnOnce(&mut Partition, &mut dyn FnMut(Ack, AckResult)) -> T,
) -> T {
    env.replicas.held_acks_count -= state.replica().held_acks_count();
    let result = call(state, &mut |ack, result| env.events.push(event_of(handle, ack, result)));
    env.replicas.held_acks_count += state.replica().held_acks_count();
    result
}

fn event_of(partition: u32, ack: Ack, result: AckResult) -> Event {
    let error = match result {
        Ok(()) => return Event::Appended { partition, ack },
        Err(AckFailure::LeaderChanged) => AppendError::LeaderChanged,
        Err(AckFailure::NotEnoughReplicas) => AppendError::NotEnoughReplicasAfterAppend,
        Err(AckFailure::TimedOut) => AppendError::ReplicationTimedOut,
        Err(AckFailure::Offline) => AppendError::Unconfirmed,
    };
    Event::Rejected { partition, request_id: ack.request_id, error }
}
