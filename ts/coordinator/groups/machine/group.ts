// The in-memory state of one group on its coordinator. `stored` is the part that is written to `__consumer_offsets`. The rest,
// such as deadlines and waiting requests, is rebuilt when a coordinator *replays* that log after a start or a failover. step.ts
// applies events to a group, and rebalance.ts has the diagram of the classic states.
//
// A *modern* group is a KIP-848 consumer group or a share group, as opposed to a classic group.

import type { ModernGroupType } from '../../../model/groups/group-members.js';
import type { GroupRejection } from '../../../model/groups/group-requests.js';
import type { RunningAssignment, Session } from '../modern/state.js';
import { type Member, Members, metadataOf } from './members.js';
import { PendingIds } from './pending-ids.js';
import { StoredGroup } from './stored-group.js';

/** Identifies a request that is waiting for its response. */
export type RequestId = number;

/** State of the initial rebalance delay, in which a formerly empty group waits for more members. */
export interface InitialDelay {
  /** Length of the current delay. */
  readonly delayMs: number;
  /** How much longer the group may wait after the current delay. */
  readonly leftMs: number;
  hasGrown: boolean;
}

/** Members that have joined the generation but not yet sent SyncGroup, and their deadline for doing so. */
interface Unsynced {
  readonly unsynced: Set<string>;
  readonly syncDeadlineMs: number;
}

export type GroupState =
  | { readonly name: 'Empty' }
  | {
      readonly name: 'PreparingRebalance';
      readonly joining: Map<string, RequestId>;
      deadlineMs: number;
      initial: InitialDelay | undefined;
    }
  | ({ readonly name: 'CompletingRebalance'; readonly syncing: Map<string, RequestId> } & Unsynced)
  | ({ readonly name: 'Stable' } & Unsynced)
  | { readonly name: 'Dead' };

/**
 * A group of any type. Most fields belong to Kafka's classic protocol: members join, one becomes leader and computes the
 * assignment, and the coordinator ensures that all of them agree on the generation. A consumer group or a share group has its
 * members in `stored.modern` and `sessions` instead, and its classic state stays `Empty`.
 *
 * Lives on the thread of the shard that leads its partition and is owned by the runtime. Only `step` may modify it.
 */
export interface Group {
  readonly groupId: string;
  readonly stored: StoredGroup;
  readonly members: Members;
  readonly pending: PendingIds;
  readonly sessions: Map<string, Session>;
  /**
   * Only for Millrace's request/reply feature, in which the members are *servers* and the records are requests. For each server,
   * the monotonic time at which the requests that it runs count as abandoned. The entries are in the order of the servers' last
   * commits. See request-progress.ts.
   */
  readonly servers: Map<string, number>;
  /** Monotonic time of the replay that restored the group. */
  loadedAtMs: number;
  /** Monotonic time at which the members last changed, or a former member last committed its progress. */
  activeAtMs: number;
  /** No target assignment is computed before `endMs`. `hasDeferred` says that one is due then. */
  readonly assignmentPause: { endMs: number; hasDeferred: boolean };
  /** The target assignment that continues after the pause, if it was too large for one step. */
  runningAssignment: RunningAssignment | undefined;
  state: GroupState;
  /** `undefined` if no member has ever joined. */
  protocolType: string | undefined;
  protocolName: string | undefined;
  generationId: number;
  leaderId: string | undefined;
  /** Wall-clock time of the last state change. */
  changedAtMs: number | undefined;
  /** A lower bound on all of the group's deadlines. The group needs a tick then, which may find nothing to do. */
  wakeAtMs: number;
}

export function newGroup(groupId: string, stored: StoredGroup = new StoredGroup(groupId)): Group {
  return {
    groupId,
    stored,
    members: new Members(),
    pending: new PendingIds(),
    sessions: new Map(),
    servers: new Map(),
    loadedAtMs: Number.NEGATIVE_INFINITY,
    activeAtMs: Number.NEGATIVE_INFINITY,
    assignmentPause: { endMs: Number.NEGATIVE_INFINITY, hasDeferred: false },
    runningAssignment: undefined,
    state: { name: 'Empty' },
    protocolType: undefined,
    protocolName: undefined,
    generationId: 0,
    leaderId: undefined,
    changedAtMs: undefined,
    wakeAtMs: Number.POSITIVE_INFINITY,
  };
}

export function typeOf({ stored }: Group): ModernGroupType | 'classic' {
  return stored.modern?.type ?? 'classic';
}

export function wrongType(groupId: string, type: ModernGroupType): GroupRejection {
  return { error: 'group-id-not-found', message: `Group ${groupId} is not a ${type} group.` };
}

export function membersCountOf({ stored, members }: Group): number {
  return stored.modern?.members.size ?? members.count;
}

export function hasMembers(group: Group): boolean {
  return membersCountOf(group) > 0;
}

/** Whether the group is deleted or holds no state, so that its owner can drop it. */
export function canDiscard(group: Group): boolean {
  if (group.state.name === 'Dead') return true;
  return group.state.name === 'Empty' && group.pending.count === 0 && group.stored.isEmpty;
}

/** Rebuilds a group after replay. The generation continues, and every member gets a full session timeout. */
export function restoreGroup(stored: StoredGroup, monotonicMs: number): Group {
  const group = newGroup(stored.groupId, stored);
  const { metadata } = stored;
  group.loadedAtMs = monotonicMs;
  if (metadata === undefined) return group;
  group.protocolType = metadata.protocolType === '' ? undefined : metadata.protocolType;
  group.protocolName = metadata.protocolName;
  group.generationId = metadata.generationId;
  group.leaderId = metadata.leaderId;
  group.changedAtMs = metadata.changedAtMs;
  for (const { subscription, ...member } of metadata.members) {
    const sessionDeadlineMs = monotonicMs + member.sessionTimeoutMs;
    const protocols = [{ name: metadata.protocolName ?? '', metadata: subscription }];
    group.members.add({ ...member, protocols, sessionDeadlineMs, isNew: false });
    group.wakeAtMs = Math.min(group.wakeAtMs, sessionDeadlineMs);
  }
  if (group.members.count > 0) group.state = { name: 'Stable', unsynced: new Set(), syncDeadlineMs: Number.POSITIVE_INFINITY };
  return group;
}

/**
 * Returns the member's session deadline, or `undefined` while it is waiting for a response and is not expected to
 * heartbeat.
 */
export function sessionDeadlineOf({ state }: Group, member: Member): number | undefined {
  if (member.isNew) return member.sessionDeadlineMs;
  if (state.name === 'PreparingRebalance' && state.joining.has(member.memberId)) return undefined;
  if (state.name === 'CompletingRebalance' && state.syncing.has(member.memberId)) return undefined;
  return member.sessionDeadlineMs;
}

/** Returns the metadata to persist so that a replay restores the group's current state. */
export function metadataFor(group: Group): NonNullable<StoredGroup['metadata']> {
  const { protocolType = '', generationId, protocolName, leaderId, changedAtMs } = group;
  const members = Array.from(group.members, (member) => ({
    memberId: member.memberId,
    instanceId: member.instanceId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    rebalanceTimeoutMs: member.rebalanceTimeoutMs,
    sessionTimeoutMs: member.sessionTimeoutMs,
    subscription: metadataOf(member, protocolName),
    assignment: member.assignment,
  }));
  return { protocolType, generationId, protocolName, leaderId, changedAtMs, members };
}
