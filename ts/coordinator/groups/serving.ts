// Runs the groups of one loaded partition of `__consumer_offsets`. The state machine (machine/step.ts) does no I/O and has no
// timers, so this file supplies both. runtime.ts passes it each request. It *steps* the group with that request, appends the
// resulting records, and sends the responses once those are durable.
//
// It also enforces the memory limits, and creates the events that no client sends: a *tick* when one of a group's deadlines has
// passed, a periodic *sweep* that expires offsets, and a notice when the topics have changed. Sweeps and assignments run in
// slices of 2 ms, because the same thread serves produce and fetch requests.

import { expiryTimeOf } from '@millrace/common/clock';
import { failed, ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { GroupCluster } from '../../model/groups/group-cluster.js';
import type { LogMarker } from '../../model/groups/group-ports.js';
import type { GroupOperation, GroupRequest, GroupResponse, ListedGroup, ListRequest } from '../../model/groups/group-requests.js';
import { Appender, type AppendNumber } from '../log/appender.js';
import { ClockJumpDetector } from '../log/clock-jumps.js';
import type { GuardedPorts } from '../log/loader.js';
import { PacedTask, sliceMs } from './cluster/paced-task.js';
import { currentOffsets, type GroupCommits, uncommittedTopicsMax } from './group-commits.js';
import { filterOf, toListedGroup } from './machine/describe.js';
import {
  canDiscard,
  type Group,
  hasMembers,
  membersCountOf,
  newGroup,
  type RequestId,
  restoreGroup,
  typeOf,
} from './machine/group.js';
import { addsToGroup, sizeOf } from './machine/memory.js';
import { responseForMissingGroup } from './machine/missing.js';
import type { DeletedTopic } from './machine/offsets.js';
import { type GroupEvent, step } from './machine/step.js';
import type { Effects, Now } from './machine/step-context.js';
import { isActiveIn, readsTopic, subscribedTopics } from './machine/subscription.js';
import type { CoordinatorCounters, GroupCounts } from './metrics.js';
import { matchesOf, subscriptionsOf } from './modern/subscriptions.js';
import { encodeRecord, type GroupRecord, noOpRecord } from './records/record.js';
import type { Replay } from './replay.js';
import type { GroupTopic } from './series-selector.js';
import type { CoordinatorSettings } from './settings.js';

/**
 * Returns the response to send while the log is loading. Kafka clients fail if they get a load error where they do not
 * expect one. A heartbeat therefore succeeds without validation, and a sync tells the member to rejoin.
 */
export function responseWhileLoading<V extends GroupOperation>(operation: V): GroupResponse<V> {
  if (operation === 'heartbeat') return ok(undefined) as GroupResponse<V>;
  return failed({ error: operation === 'sync' ? 'rebalance-in-progress' : 'coordinator-load-in-progress' });
}

export interface ServingOptions extends GuardedPorts {
  /** Whether the partition has other replicas, one of which may have taken over unnoticed. */
  readonly isReplicated: boolean;
  readonly cluster: GroupCluster;
  readonly settings: CoordinatorSettings;
  readonly counters: CoordinatorCounters;
  /** Sends a response. Everything that it reflects is durable. */
  readonly onReply: (requestId: RequestId, response: GroupResponse) => void;
  /** Receives debug-level notes about a group. */
  readonly onNote: (groupId: string, note: string) => void;
  /** Called when an append fails. This instance cannot serve any more. */
  readonly onFailure: (failure: Failure) => void;
}

/** A group's committed offsets for one topic. Only some topics are reported, so the offsets are read on demand. */
export interface CommittedTopic extends GroupTopic {
  read(): Omit<GroupCommits, keyof GroupTopic>;
}

interface Entry {
  readonly group: Group;
  /** The latest append that affects this group. */
  appended: AppendNumber;
}

/** Minimum timer delay. Deadlines closer together than this share one check. */
const checkDelayMsMin = 20;
/**
 * A check this late means that the thread stalled. Timers run before sockets are read, so heartbeats sent during the stall
 * must be processed before any member is expired.
 */
const lateMsMax = 1000;
const stallGraceMs = 200;

/**
 * The operations with which a client can write large records repeatedly. SyncGroup is not one, because it writes only once after
 * each join.
 */
const repeatableWrites: ReadonlySet<GroupOperation> = new Set([
  'join',
  'commit',
  'commitProgress',
  'skipRecord',
  'consumerHeartbeat',
  'shareHeartbeat',
  'openShareState',
  'writeShareState',
  'alterShareOffsets',
]);

/**
 * Serves the groups of one partition, from one load of its log until the next. Groups change immediately, as if every
 * append had succeeded, so requests need not wait for each other. But no response is sent before the state that it depends
 * on is durable: it waits for every earlier record of its group. That covers a commit's own records as well as the offsets
 * that a fetch returns.
 */
export class Serving {
  readonly #options: ServingOptions;
  readonly #appender: Appender<GroupRecord>;
  readonly #groups = new Map<string, Entry>();
  /** The groups that have pending offsets. */
  readonly #inTransactions = new Set<Entry>();
  /** The groups that have not seen the latest change of the cluster. */
  readonly #outdated = new Set<Entry>();
  /** The groups that the current sweep has not reached. */
  readonly #unswept = new Set<Entry>();
  /** The groups whose tick is due and may compute part of an assignment. */
  readonly #assigning = new Set<Entry>();
  readonly #assignment: PacedTask;
  readonly #reassignment: PacedTask;
  readonly #sweep: PacedTask;
  /** Total memory used by all groups. */
  #size = 0;
  #nextCheckMs = Number.POSITIVE_INFINITY;
  #cancelCheck: (() => void) | undefined;
  /** No member expires before this time, so that the thread can read what arrived during a stall. */
  #graceUntilMs = Number.NEGATIVE_INFINITY;
  #cancelSweep: (() => void) | undefined;
  readonly #jumps: ClockJumpDetector;
  readonly #stopWatching: () => void;

  constructor(options: ServingOptions, replay: Replay) {
    const { log, settings, clock } = options;
    this.#options = options;
    this.#jumps = new ClockJumpDetector(this.#now());
    this.#assignment = new PacedTask(clock, () => this.#stepSome(this.#assigning, { kind: 'tick' }, this.#assignment));
    this.#reassignment = new PacedTask(clock, () => this.#reassign());
    this.#sweep = new PacedTask(clock, () => this.#sweepSome());
    this.#appender = new Appender(log, encodeRecord, settings.appendSizeMax, options.onFailure);
    for (const stored of replay.groups) {
      const group = restoreGroup(stored, clock.monotonicMs());
      this.#groups.set(stored.groupId, { group, appended: 0 });
      this.#size += sizeOf(group);
    }
    for (const entry of this.#groups.values()) this.#step(entry, { kind: 'restored' });
    this.#sweepLater();
    this.#stopWatching = options.cluster.onChange(() => options.guard(() => this.#onClusterChange()));
  }

  /** Adds this partition's groups and members to the counts. */
  addTo(counts: GroupCounts): void {
    counts.size += this.#size;
    for (const { group } of this.#groups.values()) {
      const ofType = counts[typeOf(group)];
      ofType.groups += 1;
      ofType.members += membersCountOf(group);
    }
  }

  /**
   * Yields the committed offsets of all groups, including empty ones, because a group whose members have all died also
   * accumulates lag. A share group has the offsets from which its lag counts. A subscribed topic may have no offsets.
   */
  *commits(): Generator<CommittedTopic> {
    const { cluster, clock } = this.#options;
    for (const { group } of this.#groups.values()) {
      const { groupId, stored } = group;
      const subscribed = hasMembers(group) ? subscribedTopics(group, cluster) : new Set<string>();
      const entry = (topic: string, read: CommittedTopic['read']): CommittedTopic => {
        return { group: groupId, topic, isIdle: subscribed?.has(topic) === false, read };
      };
      for (const [topic, offsets] of stored.offsets) yield entry(topic, () => currentOffsets(offsets));
      for (const [topicId, { pairs, dues }] of stored.shares.lagOffsets(clock.wallMs())) {
        const topic = cluster.topicById(topicId)?.name;
        if (topic === undefined) continue;
        yield entry(topic, () => ({ topicId, offsets: new Float64Array(pairs), dueOffsets: new Float64Array(dues) }));
      }
      const uncommitted = typeOf(group) === 'share' ? [] : [...(subscribed ?? [])].filter((topic) => !stored.offsets.has(topic));
      for (const topic of uncommitted.slice(0, uncommittedTopicsMax)) yield entry(topic, () => currentOffsets([]));
    }
  }

  request(requestId: RequestId, request: GroupRequest, freshId: string): void {
    const existing = this.#groups.get(request.groupId);
    const isFull = this.#size > this.#sizeMaxFor(request) && addsToGroup(request, existing?.group);
    if (isFull || (repeatableWrites.has(request.operation) && this.#appender.isBacklogged(existing?.appended ?? 0))) {
      this.#options.onReply(requestId, failed({ error: isFull ? 'policy-violation' : 'coordinator-load-in-progress' }));
      return;
    }
    if (request.operation === 'fetchOffsets' && request.requiresStable === true) this.#confirmLeadership(existing);
    const entry = existing ?? this.#entryFor(requestId, request);
    if (entry !== undefined) this.#step(entry, { kind: 'request', requestId, request, freshId });
  }

  /**
   * Makes the next response wait for a new append, which succeeds only if this node still leads the partition. A coordinator
   * that was replaced while frozen or cut off would otherwise return old offsets, and a consumer would process records twice.
   */
  #confirmLeadership(entry: Entry | undefined): void {
    if (!this.#options.isReplicated) return;
    const appended = this.#appender.append([noOpRecord], this.#options.clock.wallMs());
    if (entry !== undefined) entry.appended = appended;
  }

  /**
   * Returns the memory limit for a request. New groups get the lowest limit, commits to existing groups a higher one, and joins
   * to groups with committed offsets the highest. A restarted service can therefore resume consuming, however much memory other
   * groups use. Syncs and rejoins of existing members get a limit above all of these, so that a rebalance can finish.
   */
  #sizeMaxFor(request: GroupRequest): number {
    const { operation, groupId } = request;
    const { sizeMax } = this.#options.settings;
    const group = this.#groups.get(groupId)?.group;
    if (group === undefined) return sizeMax;
    if (operation === 'commit') return 2 * sizeMax;
    if (operation === 'sync' || (operation === 'join' && group.members.get(request.memberId) !== undefined)) return 4 * sizeMax;
    return group.stored.offsetsCount + group.stored.shares.count > 0 ? 3 * sizeMax : sizeMax;
  }

  /** Calls back once the listed state is durable. */
  list(request: ListRequest, done: (groups: readonly ListedGroup[]) => void): void {
    const { topic, isActive } = request;
    const matches = isActive ? isActiveIn : readsTopic;
    const nowMs = this.#options.clock.monotonicMs();
    const groups = Array.from(this.#groups.values(), ({ group }) => group)
      .filter((group) => topic === undefined || matches(group, this.#options.cluster, topic, nowMs))
      .map(toListedGroup)
      .filter(filterOf(request));
    this.#appender.after(this.#appender.appended, () => done(groups));
  }

  /** Removes a deleted topic's offsets and calls back once the removal is durable. */
  forgetTopic(deleted: DeletedTopic, done: () => void): void {
    for (const entry of this.#groups.values())
      if (entry.group.stored.offsets.has(deleted.topic) || entry.group.stored.shares.count > 0 || this.#inTransactions.has(entry))
        this.#step(entry, { kind: 'topic-deleted', ...deleted });
    this.#appender.after(this.#appender.appended, done);
  }

  /** Commits or drops a transaction's pending offsets. The marker is already durable. */
  applyMarker({ producerId, isCommit }: LogMarker): void {
    for (const entry of this.#inTransactions)
      if (entry.group.stored.pending.hasProducer(producerId)) this.#step(entry, { kind: 'marker', producerId, isCommit });
  }

  close(): void {
    this.#stopWatching();
    this.#assignment.cancel();
    this.#assigning.clear();
    this.#reassignment.cancel();
    this.#outdated.clear();
    this.#sweep.cancel();
    this.#unswept.clear();
    this.#appender.close();
    this.#cancelCheck?.();
    this.#cancelSweep?.();
    this.#groups.clear();
    this.#inTransactions.clear();
  }

  /**
   * Marks the consumer groups and share groups for a new assignment. It also calls `matchesOf` for every subscription and ignores
   * the result, because `cluster` evicts the cached matches of any regular expression that is not used during this callback.
   */
  #onClusterChange(): void {
    const { cluster } = this.#options;
    for (const entry of this.#groups.values()) {
      const { modern } = entry.group.stored;
      if (modern === undefined || modern.members.size === 0) continue;
      for (const subscription of subscriptionsOf(cluster, modern)) matchesOf(cluster, subscription);
      this.#outdated.add(entry);
    }
    this.#reassignment.runSoonest();
  }

  /** Whether memory use is above the highest limit. */
  get #isExhausted(): boolean {
    return this.#size > 4 * this.#options.settings.sizeMax;
  }

  /** Updates groups for one slice of time. Far above the memory limit, the rest wait for the next sweep. */
  #reassign(): void {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + sliceMs;
    for (const entry of this.#outdated) {
      if (this.#isExhausted) return;
      this.#outdated.delete(entry);
      this.#step(entry, { kind: 'cluster-changed' });
      if (clock.monotonicMs() >= endMs) break;
    }
    if (this.#outdated.size > 0) this.#reassignment.request();
  }

  /**
   * Creates the group if the request requires it. Otherwise responds and returns `undefined`. The response waits for
   * pending appends, because the group may have just been deleted and that is not yet durable.
   */
  #entryFor(requestId: RequestId, request: GroupRequest): Entry | undefined {
    const isFull = this.#groups.size >= this.#options.settings.groupsMax;
    const response = responseForMissingGroup(request) ?? (isFull ? failed({ error: 'policy-violation' as const }) : undefined);
    const { appended } = this.#appender;
    if (response !== undefined) {
      this.#appender.after(appended, () => this.#options.onReply(requestId, response));
      return undefined;
    }
    const entry = { group: newGroup(request.groupId), appended };
    this.#groups.set(request.groupId, entry);
    this.#size += sizeOf(entry.group);
    return entry;
  }

  #step(entry: Entry, event: GroupEvent): void {
    const { group } = entry;
    const now = this.#now();
    const sizeBefore = sizeOf(group);
    const epochBefore = epochOf(group);
    const effects = step(group, event, now, this.#options.settings.group, this.#options.cluster, !this.#isExhausted);
    if (this.#isExhausted && group.stored.modern !== undefined) this.#outdated.add(entry);
    const { records, producer, notes } = effects;
    this.#size += sizeOf(group) - sizeBefore;
    this.#count(records, Math.max(epochOf(group) - epochBefore, 0));
    for (const note of notes) this.#options.onNote(group.groupId, note);
    if (producer === undefined) this.#append(entry, effects, now);
    else this.#appendInTransaction(entry, effects, producer, now);
    if (group.stored.pending.count > 0) this.#inTransactions.add(entry);
    else this.#inTransactions.delete(entry);
    if (canDiscard(group)) this.#forget(entry);
    else this.#scheduleCheck(group.wakeAtMs);
  }

  #append(entry: Entry, { records, replies }: Effects, now: Now): void {
    if (records.length > 0) entry.appended = this.#appender.append(records, now.wallMs);
    for (const { requestId, response, isHint } of replies)
      this.#appender.after(isHint === true ? 0 : entry.appended, () => this.#options.onReply(requestId, response));
  }

  /** The log rejects the records if a marker has ended the transaction since the gateway verified it. */
  #appendInTransaction(entry: Entry, { records, replies }: Effects, producer: ProducerIdentity, now: Now): void {
    let rejected: GroupResponse | undefined;
    entry.appended = this.#appender.appendInTransaction(records, now.wallMs, producer, (settled, error) => {
      if (error !== undefined) rejected ??= failed({ error });
      // A group that has lost all its pending offsets meanwhile may also have been deleted.
      if (this.#inTransactions.has(entry))
        this.#step(entry, { kind: 'settled', records: settled, isStored: error === undefined });
    });
    for (const { requestId, response } of replies)
      this.#appender.after(entry.appended, () => this.#options.onReply(requestId, rejected ?? response));
  }

  #forget(entry: Entry): void {
    const { group } = entry;
    this.#assigning.delete(entry);
    this.#outdated.delete(entry);
    this.#unswept.delete(entry);
    this.#groups.delete(group.groupId);
    this.#size -= sizeOf(group);
  }

  #count(records: readonly GroupRecord[], generations: number): void {
    const { counters } = this.#options;
    counters.rebalances.add(generations);
    for (const record of records) if (record.kind === 'offset' && record.committed !== undefined) counters.commits.add();
  }

  #scheduleCheck(deadlineMs: number): void {
    const atMs = Math.max(deadlineMs, this.#graceUntilMs);
    if (atMs >= this.#nextCheckMs) return;
    this.#cancelCheck?.();
    this.#nextCheckMs = atMs;
    const { clock } = this.#options;
    this.#cancelCheck = clock.after(Math.max(atMs - clock.monotonicMs(), checkDelayMsMin), () => this.#checkDeadlines());
  }

  /** Ticks every group whose deadline has passed, and schedules the next check. */
  #checkDeadlines(): void {
    const nowMs = this.#options.clock.monotonicMs();
    const lateMs = nowMs - this.#nextCheckMs;
    this.#nextCheckMs = Number.POSITIVE_INFINITY;
    this.#cancelCheck = undefined;
    if (lateMs > lateMsMax) {
      this.#graceUntilMs = nowMs + stallGraceMs;
      this.#scheduleCheck(this.#graceUntilMs);
      return;
    }
    for (const entry of this.#groups.values()) {
      if (entry.group.wakeAtMs > nowMs) this.#scheduleCheck(entry.group.wakeAtMs);
      else if (entry.group.assignmentPause.hasDeferred) this.#assigning.add(entry);
      else this.#step(entry, { kind: 'tick' });
    }
    if (this.#assigning.size > 0) this.#assignment.runSoonest();
  }

  /** Steps groups for one slice of time, and leaves the rest to the next run of `task`. */
  #stepSome(entries: Set<Entry>, event: GroupEvent, task: PacedTask): void {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + sliceMs;
    for (const entry of entries) {
      entries.delete(entry);
      this.#step(entry, event);
      if (clock.monotonicMs() >= endMs) break;
    }
    if (entries.size > 0) task.request();
  }

  #sweepLater(): void {
    const { clock, settings } = this.#options;
    const { sweepIntervalMs } = settings;
    this.#cancelSweep = clock.after(sweepIntervalMs, () => {
      const jump = this.#jumps.detect(this.#now(), sweepIntervalMs);
      for (const entry of this.#groups.values()) {
        this.#unswept.add(entry);
        if (jump !== undefined) this.#step(entry, { kind: 'clock-jumped', ...jump });
      }
      this.#sweep.runSoonest();
      this.#reassignment.runSoonest();
      this.#sweepLater();
    });
  }

  /**
   * Expires offsets for one slice of time. A sweep is abandoned if the wall clock is unconfirmed or has jumped, and the next
   * sweep starts from the beginning.
   */
  #sweepSome(): void {
    const { clock, settings } = this.#options;
    if (!Number.isFinite(expiryTimeOf(clock)) || this.#jumps.isPending(this.#now(), settings.sweepIntervalMs))
      this.#unswept.clear();
    this.#stepSome(this.#unswept, { kind: 'sweep' }, this.#sweep);
  }

  #now(): Now {
    const { clock } = this.#options;
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }
}

function epochOf({ stored, generationId }: Group): number {
  return stored.modern?.epoch ?? generationId;
}
