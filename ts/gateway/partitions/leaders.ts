// Gets a WebSocket or REST request to a partition's leader, and protects it from out-of-date metadata.
//
// The *view* is this gateway's copy of the cluster's metadata, and it can lag. A *sync* asks the controller, and completes once
// the view has every change that was committed before the sync began. Syncs are numbered, so that many requests can share one.
//
// Say a consumer has read up to offset 120 from a new leader. It reconnects to the old leader, whose log ends at 100 and whose
// view still names it as the leader. Reporting a truncation would be wrong. So the request notes `syncMark`, say 7, and gets a
// retriable error from `viewCheck` until sync 8 or a later one has succeeded. By then the view names the new leader.
//
// A *visitor* is the holder of a limited token, typically a web page.

import type { Clock } from '@millrace/common/clock';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import { noNode } from '../../model/cluster.js';
import { isIsolated } from '../../model/cluster-health.js';
import { overlapping } from '../../model/overlapping.js';
import type { PartitionRoute, TopicRoute } from '../../model/ports.js';
import type { Deadlines } from '../requests/deadlines.js';
import { inRequest, runningQueue } from '../requests/queue.js';
import { isAtFollower } from './follower-reads.js';
import { isLeaderFailure, LeaderWaits, leaderWaitMs } from './leader-waits.js';
import type { RoutedPartition, Routing } from './routing.js';

/** The `shard` in the route of a partition that is reached through another node. */
export const remoteShard = -1;

/** Resolves partitions that other nodes lead. */
export interface RemoteRouting {
  /** Fails with `leader-not-available` until there is a connection to the leader, and starts to make one. */
  find(topic: TopicRoute, route: PartitionRoute): Result<RoutedPartition, Failure>;
  /** Whether requests keep finding no working connection to a node that the controller has not fenced. */
  readonly hasUnreachableLeader: boolean;
}

export interface LeadersOptions {
  readonly routing: Routing;
  readonly remotes: RemoteRouting;
  readonly commands: Pick<ClusterCommands, 'syncMetadata'>;
  readonly deadlines: Deadlines;
  readonly clock: Clock;
  /** Memory budget for waiting writes, and the same again for other waiting requests. */
  readonly waitingSizeMax: number;
}

export interface LeaderRequest {
  readonly topic: string;
  readonly partition: number;
  /** How long the request may wait for a leader. Defaults to `leaderWaitMs`. */
  readonly waitMs?: number;
  /** For how long after the start of a shutdown the request may still wait. Defaults to 0. */
  readonly drainWaitMs?: number;
}

type Done<T> = (result: Result<T, Failure>) => void;

/**
 * Says whether the view may be behind what a client knows. A deposed leader responds until it learns of its successor, so it must
 * ask this before it tells a consumer that its position is not in the log. If so, it returns a retriable error and starts a sync.
 */
export type ViewCheck = () => Failure | undefined;

export const isViewCurrent: ViewCheck = () => undefined;

const viewMayBeBehind: Failure = {
  error: 'offset-not-available',
  message: 'the position is not in the log that this node knows, and the node may lack the latest metadata',
};
export const unconfirmed: Failure = {
  error: 'leader-not-available',
  message:
    'the node cannot confirm who leads the partition: it has no controller, is overloaded or is stopping; retry, or use another node',
};
/** How long `syncView` waits. A metadata sync normally takes one round trip. */
const syncWaitMs = 1000;
/** The pace of `inRound`. After a burst of `burstMs / intervalMs` requests, a thread starts one round per `intervalMs`. */
const round = { intervalMs: 50, burstMs: 5000 };

/**
 * Finds the leader of any partition, on this node or another, and lets requests wait while there is none. WebSocket and REST
 * clients are served through this class. Kafka clients connect to leaders themselves, so they use `Routing` alone.
 */
export class Leaders {
  readonly routing: Routing;
  /** Batches that have not been sent anywhere, by `waitKeyOf`. */
  readonly writes: LeaderWaits;
  /** All other work, by `waitKeyOf`. */
  readonly reads: LeaderWaits;
  readonly clock: Clock;
  readonly #remotes: RemoteRouting;
  #drainingSinceMs = Number.POSITIVE_INFINITY;
  /** The sequence number of the latest `syncMetadata` call. The first call is number 1. */
  #startedSync = 0;
  /** The sequence number of the latest `syncMetadata` call that has succeeded. */
  #completedSync = 0;
  /** The number of the latest sync, unless that has failed. */
  #hopefulSync = 0;
  readonly #sync: () => Promise<void>;
  /** Reads that need the next sync anyway. Starting them with it lets their messages share system calls. */
  readonly #withNextSync: (() => void)[] = [];
  /**
   * Each round of `inRound` moves this 50 ms ahead. While it is more than 5 s in the future, new requests wait for the next
   * round.
   */
  #roundsEndMs = 0;
  #nextRound: (() => void)[] | undefined;

  constructor({ routing, remotes, commands, deadlines, clock, waitingSizeMax }: LeadersOptions) {
    this.routing = routing;
    this.writes = new LeaderWaits(deadlines, waitingSizeMax);
    this.reads = new LeaderWaits(deadlines, waitingSizeMax);
    this.clock = clock;
    this.#remotes = remotes;
    this.#sync = overlapping(clock, () => this.#runSync(commands));
  }

  /** The fields of `Welcome` and `Pong` that tell a client to prefer another node. */
  get reachability(): { readonly isIsolated: boolean; readonly hasUnreachableLeader: boolean } {
    return { isIsolated: isIsolated(this.routing.view), hasUnreachableLeader: this.#remotes.hasUnreachableLeader };
  }

  get isDraining(): boolean {
    return this.#drainingSinceMs < Number.POSITIVE_INFINITY;
  }

  find(name: string, partition: number): Result<RoutedPartition, Failure> {
    const topic = this.routing.topic(name);
    return topic === undefined ? failed({ error: 'unknown-topic' }) : this.findInTopic(topic, partition);
  }

  findInTopic(topic: TopicRoute, partition: number): Result<RoutedPartition, Failure> {
    const route = topic.partitions[partition];
    if (route === undefined || route.leader === this.routing.view.nodeId) return this.routing.findInTopic(topic, partition);
    if (route.leader !== noNode) return this.#remotes.find(topic, route);
    // The partition has no leader. With several replicas one may yet be elected, so the error is retriable. With one replica,
    // `routing` gives the reason why it is offline.
    return route.replicas.length > 1 ? failed({ error: 'leader-not-available' }) : this.routing.findInTopic(topic, partition);
  }

  /** Whether the partition still has the leader and leader epoch that it was resolved with, and a follower is still in sync. */
  isCurrent(routed: RoutedPartition): boolean {
    const { topic, route } = routed;
    const now = this.routing.topic(topic.name)?.partitions[route.partition];
    if (now?.topicId !== route.topicId || now.leader !== route.leader || now.leaderEpoch !== route.leaderEpoch) return false;
    if (isAtFollower(routed)) return now.followerHandle === route.handle && now.isr.includes(this.routing.view.nodeId);
    return route.shard === remoteShard || now.handle === route.handle;
  }

  /** The number of syncs started so far. A caller notes it when a client's position arrives, and passes it to `viewCheck`. */
  get syncMark(): number {
    return this.#startedSync;
  }

  /**
   * Returns a `ViewCheck` for the current view. The check passes if a metadata sync that began after `syncMark` has succeeded.
   */
  viewCheck(syncMark: number): ViewCheck {
    if (this.#completedSync > syncMark || this.routing.view.nodes.length === 1) return isViewCurrent;
    return () => {
      if (this.#hopefulSync <= syncMark) void this.#sync();
      return viewMayBeBehind;
    };
  }

  /** Waits briefly until the view includes every change that was committed before this call. */
  syncView(done: (isCurrent: boolean) => void): void {
    if (isIsolated(this.routing.view)) done(false);
    else this.#awaitSync(syncWaitMs, done);
  }

  /**
   * Runs a read that promises every acknowledged write. A leader that is cut off does not know that it has a successor, so the
   * view is synced first.
   */
  readCurrent<T>(read: () => void, done: Done<T>, size = 0): void {
    const onSynced = inRequest((isSynced: boolean) => (isSynced ? read() : done(failed(unconfirmed))));
    this.inRound(() => this.#awaitSync(leaderWaitMs, onSynced, size));
  }

  /**
   * Like `readCurrent`, but it reads during the sync. The sync may reveal a new leader, so the caller must then check with
   * `isCurrent` that it has read from the right one.
   */
  whileSyncing<T>(read: (done: Done<T>) => void, done: Done<T>, size: number): void {
    let [result, isSynced]: [Result<T, Failure> | undefined, boolean | undefined] = [undefined, undefined];
    const finish = inRequest(
      () => result !== undefined && isSynced !== undefined && done(isSynced ? result : failed(unconfirmed)),
    );
    const onSynced = (outcome: boolean) => {
      isSynced = outcome;
      finish();
    };
    const onRead: Done<T> = (outcome) => {
      result = outcome;
      finish();
    };
    this.inRound(() => {
      this.#awaitSync(leaderWaitMs, onSynced, size);
      if (isSynced === undefined) this.#withNextSync.push(inRequest(() => read(onRead)));
      else read(onRead);
    });
  }

  /**
   * Starts a request that asks leaders for their offsets. While visitors send many, theirs are collected for 50 ms and start
   * together, as one *round*. They then share their metadata sync and their calls to other nodes.
   */
  inRound(start: () => void): void {
    if (runningQueue()?.principal.visitor === undefined) return void start();
    if (this.#nextRound !== undefined) return void this.#nextRound.push(inRequest(start));
    const nowMs = this.clock.monotonicMs();
    this.#roundsEndMs = Math.max(this.#roundsEndMs, nowMs) + round.intervalMs;
    if (this.#roundsEndMs <= nowMs + round.burstMs) return void start();
    const starts = [inRequest(start)];
    this.#nextRound = starts;
    this.clock.after(this.#roundsEndMs - nowMs - round.burstMs, () => {
      this.#nextRound = undefined;
      for (const each of starts) each();
    });
  }

  #awaitSync(waitMs: number, done: (isSynced: boolean) => void, size = 0): void {
    const { syncMark } = this;
    const resume = () => {
      if (this.viewCheck(syncMark)() !== undefined) return false;
      done(true);
      return true;
    };
    const limit = { waitMs, size, onExpired: () => done(false) };
    if (!resume() && this.reads.add('', { resume, limit }) === undefined) done(false);
  }

  async #runSync(commands: LeadersOptions['commands']): Promise<void> {
    const number = ++this.#startedSync;
    this.#hopefulSync = number;
    const syncing = commands.syncMetadata();
    for (const read of this.#withNextSync.splice(0)) read();
    if ((await syncing).ok) {
      this.#completedSync = Math.max(this.#completedSync, number);
      this.reads.wake();
    } else if (this.#hopefulSync === number) this.#hopefulSync = 0;
  }

  /**
   * Runs `attempt` against the partition's leader, and again whenever it fails with a leader failure. `done` is called
   * once, possibly before this returns.
   */
  withLeader<T>(request: LeaderRequest, attempt: (routed: RoutedPartition, done: Done<T>) => void, done: Done<T>): void {
    const { topic, partition, waitMs = leaderWaitMs, drainWaitMs = 0 } = request;
    const endMs = this.clock.monotonicMs() + waitMs;
    const run = inRequest((found: Result<RoutedPartition, Failure>) =>
      found.ok ? attempt(found.value, onResult) : onResult(found),
    );
    const resume = () => {
      const found = this.find(topic, partition);
      if (mustWait(found)) return false;
      run(found);
      return true;
    };
    const onResult: Done<T> = (result) => {
      if (!mustWait(result)) return done(result);
      const leftMs = Math.min(endMs, this.#drainingSinceMs + drainWaitMs) - this.clock.monotonicMs();
      // A shutdown ends every wait early, and this request may have some time left even then.
      const limit = { waitMs: leftMs, size: 0, onExpired: () => onResult(result) };
      if (limit.waitMs <= 0 || this.reads.add(waitKeyOf(topic, partition), { resume, limit }) === undefined) done(result);
    };
    run(this.find(topic, partition));
  }

  /** Called when the view has changed or a connection to a leader has opened. */
  wake(): void {
    this.writes.wake();
    this.reads.wake();
  }

  /** Called at shutdown. Requests other than writes stop waiting, because a fetch could wait longer than the shutdown does. */
  drain(): void {
    this.#drainingSinceMs = Math.min(this.#drainingSinceMs, this.clock.monotonicMs());
    this.reads.expireAll();
  }
}

export function mustWait(result: Result<unknown, Failure>): boolean {
  return !result.ok && isLeaderFailure(result.error);
}

export function waitKeyOf(topic: string, partition: number): string {
  return `${topic}/${partition}`;
}
