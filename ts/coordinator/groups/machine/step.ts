// The entry point of a group's state machine. `step` applies one event to one group: a client's request, a timer tick, a
// transaction marker or a change of the topics. It does no I/O. It changes the group in memory, and returns the records to append
// to `__consumer_offsets` and the responses to send once those are durable. ../serving.ts does both.
//
// The first part of the file has the timeouts, LeaveGroup and Heartbeat of classic groups. The second passes every event to its
// handler. A *modern* group is a KIP-848 consumer group or a share group, and its handlers are in ../modern and ../share.

import { failed } from '@millrace/common/result';
import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import type { GroupError } from '../../../model/groups/group-errors.js';
import type { GroupRequest, LeaveRequest, LeavingMember, MemberClaim } from '../../../model/groups/group-requests.js';
import { heartbeatAsClassic, joinAsClassic, leaveAsClassic, syncAsClassic } from '../modern/classic-members.js';
import { checkFetcher } from '../modern/commits.js';
import { describeModern } from '../modern/describe.js';
import { restoreModern, tickModern } from '../modern/expiry.js';
import { modernHeartbeat } from '../modern/heartbeat.js';
import { downgradeIfPossible, dropModernState } from '../modern/migration.js';
import { awaitChange, endChangedPolls } from '../modern/polls.js';
import { updateTarget } from '../modern/target.js';
import type { GroupRecord } from '../records/record.js';
import { forgetShareTopics, handleShareRequest } from '../share/share-state.js';
import { describeGroup, overviewOf } from './describe.js';
import { type Group, membersCountOf, type RequestId, sessionDeadlineOf, wrongType } from './group.js';
import { join } from './join.js';
import { commit, type DeletedTopic, deleteOffsets, fetchOffsets, forgetTopic } from './offsets.js';
import { completeIfAllJoined, dropMember, expireJoin, prepareRebalance, rebalanceWithout } from './rebalance.js';
import { commitProgress } from './request-progress.js';
import { type ClockJump, deleteGroup, restamp, sweep } from './retention.js';
import type { GroupSettings } from './settings.js';
import { skipRecord } from './skip.js';
import { type Effects, type Now, StepContext } from './step-context.js';
import { sync } from './sync.js';

/** Expires everything in the group whose deadline has passed, and computes the next deadline. */
function tick(context: StepContext): void {
  expirePending(context);
  expireSessions(context);
  expireJoin(context);
  expireSync(context);
  context.group.wakeAtMs = earliestDeadline(context.group);
}

/** Expires member IDs that were issued but never used to join. */
function expirePending(context: StepContext): void {
  if (context.group.pending.expire(context.now.monotonicMs)) completeIfAllJoined(context);
}

function expireSessions(context: StepContext): void {
  const { group, now } = context;
  const expired = [...group.members].filter((member) => (sessionDeadlineOf(group, member) ?? Infinity) <= now.monotonicMs);
  for (const member of expired) dropMember(context, member);
  if (expired.length > 0) rebalanceWithout(context, `session timed out: ${namesOf(expired)}`);
}

/** Removes members that joined the generation but never sent SyncGroup. Their partitions would otherwise go unconsumed. */
function expireSync(context: StepContext): void {
  const { group, now } = context;
  const { state } = group;
  if (!('unsynced' in state) || state.unsynced.size === 0 || state.syncDeadlineMs > now.monotonicMs) return;
  const late = [...group.members].filter(({ memberId }) => state.unsynced.has(memberId));
  for (const member of late) dropMember(context, member);
  prepareRebalance(context, `no SyncGroup request in time: ${namesOf(late)}`);
  completeIfAllJoined(context);
}

const namesOf = (members: readonly { readonly memberId: string }[]) => members.map(({ memberId }) => memberId).join(', ');

function earliestDeadline(group: Group): number {
  const { state } = group;
  let earliest = group.pending.earliestMs;
  for (const member of group.members) earliest = Math.min(earliest, sessionDeadlineOf(group, member) ?? Infinity);
  if (state.name === 'PreparingRebalance') earliest = Math.min(earliest, state.deadlineMs);
  if ('unsynced' in state && state.unsynced.size > 0) earliest = Math.min(earliest, state.syncDeadlineMs);
  return earliest;
}

function leave(context: StepContext, requestId: RequestId, { members }: LeaveRequest): void {
  if (context.group.state.name === 'Dead') {
    context.reject(requestId, 'coordinator-not-available');
    return;
  }
  const countBefore = context.group.members.count;
  const left = members.map((each) => ({ memberId: each.memberId, instanceId: each.instanceId, error: leaveOne(context, each) }));
  const gone = members.filter((_, index) => left[index]?.error === undefined);
  // Only pending member IDs were removed. They have no partitions to reassign, so no new rebalance is needed.
  if (context.group.members.count === countBefore) completeIfAllJoined(context);
  else {
    const names = gone.map(({ memberId, instanceId }) => (memberId === '' ? instanceId : memberId)).join(', ');
    rebalanceWithout(context, `${names} left: ${gone[0]?.reason ?? 'no reason given'}`);
  }
  context.respond('leave', requestId, { members: left });
}

function leaveOne(context: StepContext, { memberId, instanceId }: LeavingMember): GroupError | undefined {
  const { members, pending } = context.group;
  if (pending.take(memberId)) return undefined;
  const member = memberId === '' ? members.byInstanceId(instanceId) : members.validate(memberId, instanceId);
  if (typeof member === 'string') return member;
  if (member === undefined) return 'unknown-member-id';
  dropMember(context, member);
  return undefined;
}

function heartbeat(context: StepContext, requestId: RequestId, claim: MemberClaim): void {
  const { group } = context;
  if (group.state.name === 'Dead') {
    context.reject(requestId, 'coordinator-not-available');
    return;
  }
  const member = group.members.validate(claim.memberId, claim.instanceId);
  if (typeof member === 'string') context.reject(requestId, member);
  else if (claim.generationId !== group.generationId) context.reject(requestId, 'illegal-generation');
  else {
    context.renewSession(member);
    if (group.state.name === 'PreparingRebalance') context.reject(requestId, 'rebalance-in-progress');
    else context.respond('heartbeat', requestId, undefined);
  }
}

export type GroupEvent =
  | { readonly kind: 'request'; readonly requestId: RequestId; readonly request: GroupRequest; readonly freshId: string }
  | { readonly kind: 'tick' }
  /** Sent periodically to expire offsets whose retention has passed. */
  | { readonly kind: 'sweep' }
  | ({ readonly kind: 'clock-jumped' } & ClockJump)
  | ({ readonly kind: 'topic-deleted' } & DeletedTopic)
  /** The log has stored or rejected these records of a transaction. */
  | { readonly kind: 'settled'; readonly records: readonly GroupRecord[]; readonly isStored: boolean }
  | { readonly kind: 'marker'; readonly producerId: number; readonly isCommit: boolean }
  /** Topics have been created, grown or deleted, or a regular expression has been resolved. */
  | { readonly kind: 'cluster-changed' }
  /** Sent once, after a replay. */
  | { readonly kind: 'restored' };

/**
 * Applies one event to a group. Deterministic: the result depends only on the arguments. Without `hasMemory`, the group's
 * target assignment cannot grow.
 */
export function step(
  group: Group,
  event: GroupEvent,
  now: Now,
  settings: GroupSettings,
  cluster: GroupCluster,
  hasMemory = true,
): Effects {
  const context = new StepContext(group, now, settings, cluster, hasMemory);
  const membersCount = membersCountOf(group);
  if (event.kind === 'request') handleRequest(context, event.requestId, event.request, event.freshId);
  else if (event.kind === 'tick') handleTick(context);
  else if (event.kind === 'sweep') sweep(context);
  else if (event.kind === 'clock-jumped') restamp(context, event);
  else if (event.kind === 'topic-deleted') handleTopicDeleted(context, event);
  else if (event.kind === 'settled') settle(group, event.records, event.isStored);
  else if (event.kind === 'marker') group.stored.endTransaction(event.producerId, event.isCommit);
  else if (event.kind === 'restored') restore(context);
  else if (group.stored.modern !== undefined) updateTarget(context, group.stored.modern);
  if (membersCountOf(group) !== membersCount) group.activeAtMs = now.monotonicMs;
  const { modern } = group.stored;
  if (modern !== undefined && context.records.some(({ kind }) => kind === 'modern')) {
    endChangedPolls(context, modern);
    downgradeIfPossible(context, modern);
  }
  // Drop an unfinished assignment if the group has become a classic one. It would be stale if the group became modern again.
  if (group.stored.modern === undefined) group.runningAssignment = undefined;
  return context;
}

function handleTick(context: StepContext): void {
  const { modern } = context.group.stored;
  if (modern === undefined) tick(context);
  else tickModern(context, modern);
}

function handleTopicDeleted(context: StepContext, deleted: DeletedTopic): void {
  forgetTopic(context, deleted);
  forgetShareTopics(context, [deleted.topicId]);
}

function settle({ stored }: Group, records: readonly GroupRecord[], isStored: boolean): void {
  for (const record of records) if (record.kind === 'offset') stored.pending.settle(record, isStored);
}

function handleRequest(context: StepContext, requestId: RequestId, request: GroupRequest, freshId: string): void {
  const { group, cluster } = context;
  const { modern } = group.stored;
  switch (request.operation) {
    case 'join':
      if (modern === undefined) join(context, requestId, request, freshId);
      else joinAsClassic(context, modern, requestId, { request, freshId });
      break;
    case 'sync':
      if (modern === undefined) sync(context, requestId, request);
      else syncAsClassic(context, modern, requestId, request);
      break;
    case 'heartbeat':
      if (modern === undefined) heartbeat(context, requestId, request);
      else heartbeatAsClassic(context, modern, requestId, request);
      break;
    case 'leave':
      if (modern === undefined) leave(context, requestId, request);
      else leaveAsClassic(context, modern, requestId, request);
      break;
    case 'consumerHeartbeat':
      context.reply(requestId, modernHeartbeat(context, 'consumer', request, freshId));
      break;
    case 'shareHeartbeat':
      context.reply(requestId, modernHeartbeat(context, 'share', request, freshId));
      break;
    case 'openShareState':
    case 'readSharePage':
    case 'writeShareState':
    case 'describeShareOffsets':
    case 'alterShareOffsets':
    case 'deleteShareOffsets':
      context.reply(requestId, handleShareRequest(context, request));
      break;
    case 'awaitChange':
      awaitChange(context, requestId, request);
      break;
    case 'commit':
      commit(context, requestId, request);
      break;
    case 'commitProgress':
      context.reply(requestId, commitProgress(context, request));
      break;
    case 'skipRecord':
      skipRecord(context, requestId, request);
      break;
    case 'fetchOffsets': {
      const error = checkFetcher(modern, request);
      if (error === undefined) context.respond('fetchOffsets', requestId, fetchOffsets(group.stored, request));
      else context.reject(requestId, error);
      break;
    }
    case 'describeModern':
      if (modern?.type === request.type)
        context.respond('describeModern', requestId, describeModern(cluster, group.groupId, modern));
      else context.reply(requestId, failed(wrongType(group.groupId, request.type)));
      break;
    case 'overview':
      context.respond('overview', requestId, overviewOf(group, cluster));
      break;
    case 'deleteOffsets':
      deleteOffsets(context, requestId, request);
      break;
    case 'describe':
      context.respond('describe', requestId, describeGroup(context.group));
      break;
    case 'deleteGroup':
      handleDeleteGroup(context, requestId);
      break;
  }
}

function handleDeleteGroup(context: StepContext, requestId: RequestId): void {
  const error = deleteGroup(context);
  if (error === undefined) context.respond('deleteGroup', requestId, undefined);
  else context.reject(requestId, error);
}

/**
 * A classic group that exceeds a lowered size limit rebalances. Members get a chance to commit, and the first to rejoin stay.
 * See modern/migration.ts for a group that is stored as both types, or without a leader.
 */
function restore(context: StepContext): void {
  const { group, settings } = context;
  const { modern, metadata } = group.stored;
  if (modern !== undefined && metadata === undefined) restoreModern(context, modern);
  else if (modern !== undefined) dropModernState(context, modern);
  if (group.members.count > settings.membersMax) prepareRebalance(context, 'the group exceeds the maximum size');
  else if (group.members.count > 0 && group.leaderId === undefined) prepareRebalance(context, 'the group has no leader');
}
