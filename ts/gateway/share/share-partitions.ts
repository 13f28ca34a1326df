// The entry point for all share group calls (KIP-932) on the partitions that this thread's shard leads. A *share partition* is
// one partition as consumed by one group (share-partition.ts). This file opens them on demand, routes each call to them, and
// bounds their memory.
//
// A member's long poll consists of two calls (../operations/share-fetch.ts). `acquire` locks and returns the records that are
// available now. `wait` locks nothing, and responds once another `acquire` is worthwhile.

import { failed, ok, type Result } from '@millrace/common/result';
import { isEndOfStep, runToEnd, type Stepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { shareLimits } from '@millrace/protocol/shares';
import {
  countOf,
  type DeliveredRange,
  type FetchedShare,
  partitionKeyOf,
  type ShareCall,
  type ShareCalls,
  type SharedPartition,
  type ShareHost,
  type ShareMember,
} from '../../model/groups/share-records.js';
import type { DebugLog } from '../../model/ports.js';
import type { RoutedPartition, Routing } from '../partitions/routing.js';
import { Alarm } from '../requests/alarm.js';
import { type RequestQueue, runInSteps, runningQueue } from '../requests/queue.js';
import { SerialTasks } from '../requests/serial-tasks.js';
import { notHeld, type ShardTotals, SharePartition, type SharePartitionPorts } from './share-partition.js';

export interface SharePartitionsPorts extends SharePartitionPorts {
  readonly routing: Routing;
  /** The shard on this thread. */
  readonly shard: number;
  readonly limits: HostLimits;
  readonly log: Pick<DebugLog, 'info'>;
  /** Schedules the large calls that are not part of a request on this thread. */
  readonly stepQueue: Pick<RequestQueue, 'runWhenScheduled'>;
}

/** Beyond these limits, fetches that would add to them get no records and keep retrying. */
export interface HostLimits {
  /** In units of `costOfPartition`. This also limits the share partitions that wait to load their state. */
  readonly partitionsMax: number;
  /** Members, counted once for each share partition that they use. */
  readonly membersMax: number;
  /**
   * Waiting members, in units of `costOfWait`. A wait needs its own limit, because it is not cancelled when its fetch gets
   * records elsewhere.
   */
  readonly waitsCostMax: number;
}

type Done<T> = (result: Result<T, Failure>) => void;
type Request<V extends keyof ShareCalls> = ShareCalls[V]['request'];

/**
 * Returns the limits that keep a shard's share partitions within `sizeMax` bytes. Each takes 5 KiB, with its members and waits.
 */
export function hostLimitsWithin(sizeMax: number): HostLimits {
  const partitionsMax = Math.min(Math.floor(sizeMax / (5 << 10)), 100_000);
  return { partitionsMax, membersMax: 2.5 * partitionsMax, waitsCostMax: 5 * partitionsMax };
}

const overloaded = failed<Failure>({ error: 'overloaded' });
const shuttingDown = failed<Failure>({ error: 'leader-not-available', message: 'the leader is shutting down' });
/** The most failures in one response. The next one reports others, because every fetch starts at another partition. */
const failuresMax = 100;
/** How long a share partition that could not be opened reports why, before the next attempt. */
const reopenDelayMs = 200;
/** How many share partitions of one group load their state at a time. One fetch may open thousands. */
const loadingMax = 64;
/** A call on more partitions than this may take several iterations of the event loop. */
const immediatePartitionsMax = 64;

const renewDisabled: Failure = {
  error: 'invalid-record-state',
  message: 'locks cannot be renewed, because the group has share.renew.acknowledge.enable=false',
};

/** The share partitions of the shard on this thread. Each is opened by its first fetch. Serves the gateways of all nodes. */
export class SharePartitions implements ShareHost {
  readonly #ports: SharePartitionsPorts;

  /** By group ID and then by `partitionKeyOf`, so that a long ID is not copied into every key. */
  readonly #groups = new Map<string, Map<string, SharePartition>>();
  readonly #totals: ShardTotals = { members: { count: 0 }, errors: { length: 0 } };
  /** Ends the wait of each waiting member. */
  readonly #waits = new Map<string, Done<boolean>>();
  readonly #loads = new SerialTasks(Number.POSITIVE_INFINITY);
  #count = 0;
  #partitionsCost = 0;
  #hasLoggedLimit = false;
  #waitsCost = 0;
  #isClosed = false;

  constructor(ports: SharePartitionsPorts) {
    this.#ports = ports;
  }

  get count(): number {
    return this.#count;
  }

  send(call: ShareCall, done: Done<unknown>): void {
    if (this.#isClosed) done(shuttingDown);
    else if (call.operation === 'acquire') this.#run(call.request, this.#acquire(call.request, done));
    else if (call.operation === 'wait') this.#run(call.request, this.#wait(call.request, done));
    else if (call.operation === 'acknowledge') this.#acknowledge(call.request, done);
    else if (call.operation === 'keepAlive') done(this.#keepAlive(call.request));
    else if (call.operation === 'countLocked') done(ok(this.#find(call.request.groupId, call.request)?.lockedCount ?? 0));
    else this.#release(call.request, done);
  }

  close(): void {
    this.#isClosed = true;
    for (const group of this.#groups.values()) for (const partition of group.values()) partition.close(undefined);
  }

  #run({ partitions }: Request<'acquire' | 'wait'>, work: Stepwise): void {
    if (partitions.length <= immediatePartitionsMax) runToEnd(work);
    else (runningQueue() ?? this.#ports.stepQueue).runWhenScheduled(() => runInSteps(work));
  }

  /** Acquires from one partition after the other, until a limit is reached. */
  *#acquire(request: Request<'acquire'>, done: Done<readonly FetchedShare[]>): Stepwise {
    const { groupId, memberId, partitions, hasDeadLetterTopic, ...limits } = request;
    if (hasDeadLetterTopic === true && this.#ports.configOf(groupId).deadLetterTopic === undefined) {
      done(failed({ error: 'offset-not-available', message: "the leader does not know the group's dead-letter topic yet" }));
      return;
    }
    const fetched: FetchedShare[] = [];
    const ready: { readonly key: SharedPartition; readonly partition: SharePartition }[] = [];
    const fail = (key: SharedPartition, failure: Failure) => {
      if (fetched.length < failuresMax) fetched.push({ ...key, result: failed(failure) });
    };
    for (const key of partitions) {
      const found = this.#open({ groupId, memberId }, key);
      if (!found.ok) fail(key, found.error);
      else if (found.value.isReadyFor(memberId, limits.sessionTimeoutMs)) ready.push({ key, partition: found.value });
      if (isEndOfStep()) yield;
    }
    let { recordsMax, sizeMax } = limits;
    let index = 0;
    const next = () => {
      const each = ready[index++];
      if (each === undefined || recordsMax <= 0 || sizeMax <= 0) return done(ok(fetched));
      each.partition.acquire(memberId, { ...limits, recordsMax, sizeMax }, (result) => {
        if (!result.ok) fail(each.key, result.error);
        else if (result.value !== undefined) {
          fetched.push({ ...each.key, result: ok(result.value) });
          recordsMax -= countOf(result.value.ranges);
          sizeMax -= result.value.batches.length;
        }
        // Thousands of partitions may respond synchronously.
        queueMicrotask(next);
      });
    };
    next();
  }

  *#wait({ groupId, memberId, partitions: keys, waitMs }: Request<'wait'>, done: Done<boolean>): Stepwise {
    const waitKey = `${groupId.length} ${groupId}${memberId}`;
    this.#waits.get(waitKey)?.(ok(false));
    const cost = costOfWait(groupId, keys);
    if (this.#waitsCost + cost > this.#ports.limits.waitsCostMax) {
      done(overloaded);
      return;
    }
    const partitions: SharePartition[] = [];
    const end = (result: Result<boolean, Failure>) => {
      if (this.#waits.get(waitKey) !== end) return;
      this.#waits.delete(waitKey);
      this.#waitsCost -= cost;
      timeout.cancel();
      for (const { waiters } of partitions) waiters.remove(waiter);
      done(result);
    };
    const waiter = { memberId, wake: () => end(ok(true)) };
    const timeout = new Alarm(this.#ports.deadlines, () => end(ok(false)));
    this.#waits.set(waitKey, end);
    this.#waitsCost += cost;
    timeout.set(Math.min(waitMs, shareLimits.waitMsMax));
    // The waiter is added to each partition as soon as that has been checked, so that records that arrive during a pause wake it.
    for (const key of keys) {
      const found = this.#open({ groupId, memberId }, key);
      if (!found.ok || found.value.isReadyFor(memberId)) return end(found === overloaded ? overloaded : ok(true));
      if (this.#waits.get(waitKey) !== end) return;
      partitions.push(found.value);
      found.value.waiters.add(waiter);
      if (isEndOfStep()) yield;
    }
  }

  #acknowledge({ groupId, memberId, acknowledgements, ...key }: Request<'acknowledge'>, done: Done<undefined>): void {
    const canReclaim = acknowledgements.some(({ deliveryCount }) => deliveryCount !== undefined);
    const found = this.#findOrOpen({ groupId, memberId }, key, canReclaim);
    const renews = acknowledgements.some(({ type }) => type === 'renew');
    if (!found.ok) done(found);
    else if (renews && !this.#ports.configOf(groupId).shareRenewAcknowledgeEnable) done(failed(renewDisabled));
    else if (found.value === undefined) done(failed(notHeld(acknowledgements[0]?.first ?? 0)));
    else found.value.acknowledge(memberId, acknowledgements, done);
  }

  #keepAlive(request: Request<'keepAlive'>): Result<readonly DeliveredRange[], Failure> {
    const found = this.#findOrOpen(request, request, request.ranges.length > 0);
    return found.ok ? (found.value?.keepAlive(request) ?? ok([])) : found;
  }

  /**
   * Normally only a fetch opens a share partition. But a member may still be working on records from the previous leader, and
   * ask to keep them (`canReclaim`) before any member has fetched here. That opens it too.
   */
  #findOrOpen(member: ShareMember, key: SharedPartition, canReclaim: boolean): Result<SharePartition | undefined, Failure> {
    const partition = this.#find(member.groupId, key);
    return partition === undefined && canReclaim ? this.#open(member, key) : ok(partition);
  }

  #release({ groupId, memberId, absence, ...key }: Request<'release'>, done: Done<undefined>): void {
    const partition = this.#find(groupId, key);
    if (partition === undefined) done(ok(undefined));
    else partition.release(memberId, done, absence);
  }

  #find(groupId: string, shared: SharedPartition): SharePartition | undefined {
    return this.#groups.get(groupId)?.get(partitionKeyOf(shared));
  }

  #open({ groupId, memberId }: ShareMember, shared: SharedPartition): Result<SharePartition, Failure> {
    if (this.#isClosed) return shuttingDown;
    const existing = this.#find(groupId, shared);
    if (this.#totals.members.count >= this.#ports.limits.membersMax && existing?.knows(memberId) !== true) return this.#reject();
    if (existing !== undefined) return ok(existing);
    const { routing, shard } = this.#ports;
    const topic = routing.view.topicById(shared.topicId);
    const found = topic && routing.findInTopic(topic, shared.partition);
    // The caller may have newer metadata than this thread, so the error is one that it retries.
    if (found === undefined || (found.ok && found.value.route.shard !== shard)) return failed({ error: 'leader-not-available' });
    if (!found.ok) return found;
    if (this.#partitionsCost + costOfPartition(groupId) > this.#ports.limits.partitionsMax) return this.#reject();
    return ok(this.#add(groupId, partitionKeyOf(shared), found.value));
  }

  #reject(): typeof overloaded {
    const text =
      'a shard has no memory for more share partitions or members, so some queues get no records; raise --memory or add nodes';
    if (!this.#hasLoggedLimit) this.#ports.log.info({ shard: this.#ports.shard, ...this.#ports.limits }, text, text);
    this.#hasLoggedLimit = true;
    return overloaded;
  }

  #add(groupId: string, key: string, routed: RoutedPartition): SharePartition {
    const group = this.#groups.get(groupId) ?? new Map<string, SharePartition>();
    const remove = () => {
      this.#count -= 1;
      this.#partitionsCost -= costOfPartition(groupId);
      this.#hasLoggedLimit = false;
      group.delete(key);
      if (group.size === 0) this.#groups.delete(groupId);
    };
    const partition: SharePartition = new SharePartition(groupId, routed, this.#ports, this.#totals, () => {
      if (partition.failure === undefined || this.#isClosed) remove();
      else this.#ports.deadlines.add(reopenDelayMs, { onDeadline: remove });
    });
    this.#count += 1;
    this.#partitionsCost += costOfPartition(groupId);
    this.#groups.set(groupId, group.set(key, partition));
    // Tasks with the same key run one at a time, so `loadingMax` keys for each group allow that many loads at once.
    this.#loads.add(`${group.size % loadingMax} ${groupId}`, (next) => partition.start(next));
    return partition;
  }
}

/** Each share partition may hold its own copy of the group ID, so one with a long ID counts several times. */
function costOfPartition(groupId: string): number {
  return 1 + Math.floor(groupId.length / 1024);
}

/** One unit is about 100 bytes. */
function costOfWait(groupId: string, partitions: readonly SharedPartition[]): number {
  return 5 + Math.ceil(groupId.length / 25) + partitions.length;
}
