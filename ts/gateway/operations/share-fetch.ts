import type { Clock } from '@millrace/common/clock';
import { failed, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import {
  type FetchedShare,
  partitionKeyOf,
  type ShareCall,
  type SharedPartition,
  type ShareFetchRequest,
  type ShareHost,
} from '../../model/groups/share-records.js';
import { isLeaderFailure } from '../partitions/leader-waits.js';
import { Alarm } from '../requests/alarm.js';
import type { Deadlines } from '../requests/deadlines.js';
import { runningQueue } from '../requests/queue.js';

/** The partitions of a share group's fetch that one *shard*, a storage thread of this or another node, leads. */
export interface HostedPartitions {
  readonly host: ShareHost;
  readonly partitions: readonly SharedPartition[];
}

export interface ShareFetchPorts {
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  /** Whether a partition without a reachable leader is waited for. Otherwise the client is told at once. */
  readonly followsLeaders: boolean;
  /** Groups partitions by their current leader, and calls `onFailure` for those without one. */
  hostsOf(
    partitions: readonly SharedPartition[],
    onFailure: (partition: SharedPartition, failure: Failure) => void,
  ): readonly HostedPartitions[];
}

type FetchCall = Extract<ShareCall, { operation: 'acquire' | 'wait' }>;

/**
 * A call with more partitions than this goes through the request scheduler, which shares the thread among clients and charges
 * the time to this one.
 */
const immediatePartitionsMax = 1000;
const retryDelayMs = { min: 5, max: 200 };
const transientErrors: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'coordinator-not-available',
  'offset-not-available',
  'overloaded',
  'remote-read-pending',
  'remote-storage-failed',
]);

/**
 * One member's long poll for records. It asks one shard after the other and ends with the first that has any. If none has, it
 * waits at all of them, and asks the one that wakes it. Records are therefore never locked for a fetch that has ended.
 *
 * After a failure, a new round finds the leaders again. Waits of earlier rounds are ignored.
 */
export class ShareFetch {
  readonly #request: ShareFetchRequest;
  readonly #ports: ShareFetchPorts;
  readonly #done: (fetched: readonly FetchedShare[]) => void;
  readonly #timeout: Alarm;
  readonly #endMs: number;
  readonly #requests = runningQueue();
  /** The records, and the failures of this round. */
  #fetched: FetchedShare[] = [];
  /** The shards to ask, and those that had nothing and have no wait yet. */
  #toAsk: HostedPartitions[] = [];
  #toAwait: HostedPartitions[] = [];
  #round = 0;
  #retryDelayMs = retryDelayMs.min;
  #cancelRetry: (() => void) | undefined;
  #isRetryDue = false;
  #isAcquiring = false;
  #mayWait: boolean;
  #isDone = false;

  constructor(request: ShareFetchRequest, ports: ShareFetchPorts, done: (fetched: readonly FetchedShare[]) => void) {
    this.#request = request;
    this.#ports = ports;
    this.#done = done;
    this.#timeout = new Alarm(ports.deadlines, () => this.stopWaiting());
    this.#endMs = ports.clock.monotonicMs() + request.waitMs;
    this.#mayWait = request.waitMs > 0;
  }

  start(): void {
    if (this.#mayWait) this.#timeout.set(this.#request.waitMs);
    this.#startRound();
  }

  /** Ends the fetch, as soon as an acquisition in flight has responded. */
  stopWaiting(): void {
    this.#mayWait = false;
    this.#toAsk = [];
    this.#isRetryDue = false;
    this.#continue();
  }

  #startRound(): void {
    this.#round += 1;
    this.#isRetryDue = false;
    this.#fetched = [];
    this.#toAwait = [];
    this.#toAsk = [...this.#ports.hostsOf(this.#request.partitions, (partition, failure) => this.#onFailure(partition, failure))];
    this.#continue();
  }

  #continue(): void {
    if (this.#isAcquiring || this.#isDone) return;
    const next = this.#fetched.some(({ result }) => result.ok) ? undefined : this.#toAsk.shift();
    if (next !== undefined) this.#acquire(next);
    else if (!this.#mayWait) this.#finish();
    else if (this.#isRetryDue) this.#startRound();
    else for (const hosted of this.#toAwait.splice(0)) this.#wait(hosted);
  }

  #acquire({ host, partitions }: HostedPartitions): void {
    const { waitMs: _waitMs, ...request } = this.#request;
    this.#isAcquiring = true;
    this.#send<readonly FetchedShare[]>(host, { operation: 'acquire', request: { ...request, partitions } }, (response) => {
      this.#isAcquiring = false;
      const fetched = response.ok ? response.value : partitions.map((partition) => ({ ...partition, result: response }));
      for (const each of fetched) {
        if (each.result.ok) this.#fetched.push(each);
        else this.#onFailure(each, each.result.error);
        if (each.result.ok) this.#mayWait = false;
      }
      // The fetch waits only for the partitions that did not fail, because a failed one would end the wait at once.
      const failedKeys = new Set(fetched.map(partitionKeyOf));
      const healthy = failedKeys.size === 0 ? partitions : partitions.filter((each) => !failedKeys.has(partitionKeyOf(each)));
      if (healthy.length > 0) this.#toAwait.push({ host, partitions: healthy });
      this.#continue();
    });
  }

  #wait(hosted: HostedPartitions): void {
    const { groupId, memberId } = this.#request;
    const waitMs = Math.max(0, Math.ceil(this.#endMs - this.#ports.clock.monotonicMs()));
    const round = this.#round;
    const request = { groupId, memberId, partitions: hosted.partitions, waitMs };
    this.#send<boolean>(hosted.host, { operation: 'wait', request }, (isReady) => {
      if (round !== this.#round || !this.#mayWait) return;
      if (isReady.ok && isReady.value) this.#toAsk.push(hosted);
      else this.#retryLater();
      this.#continue();
    });
  }

  #onFailure({ topicId, partition }: SharedPartition, failure: Failure): void {
    const { followsLeaders } = this.#ports;
    this.#retryLater();
    if (transientErrors.has(failure.error) || (followsLeaders && isLeaderFailure(failure))) return;
    this.#fetched.push({ topicId, partition, result: failed(failure) });
    // A Kafka client gets the failure at once, so that it can refresh its metadata. A missing group is reported only when the
    // wait is over, because a refresh cannot help and the client would fetch in a tight loop.
    if (!followsLeaders && failure.error !== 'group-id-not-found') this.#mayWait = false;
  }

  #retryLater(): void {
    if (this.#cancelRetry !== undefined) return;
    this.#cancelRetry = this.#ports.clock.after(this.#retryDelayMs, () => {
      this.#cancelRetry = undefined;
      this.#isRetryDue = true;
      this.#continue();
    });
    this.#retryDelayMs = Math.min(2 * this.#retryDelayMs, retryDelayMs.max);
  }

  #finish(): void {
    this.#isDone = true;
    this.#timeout.cancel();
    this.#cancelRetry?.();
    this.#done(this.#fetched);
  }

  /** Responds asynchronously, so that a fetch never runs inside the share partition that woke it. */
  #send<T>(host: ShareHost, call: FetchCall, done: (response: Result<T, Failure>) => void): void {
    const send = () => host.send(call, (response) => queueMicrotask(() => done(response as Result<T, Failure>)));
    if (this.#requests === undefined || call.request.partitions.length <= immediatePartitionsMax) send();
    else this.#requests.runWhenScheduled(send);
  }
}
