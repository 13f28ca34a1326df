import type { Failure } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import {
  countOf,
  type FetchedShare,
  partitionKeyOf,
  type ShareCall,
  type ShareCalls,
  type SharedPartition,
  type ShareHost,
} from '../../model/share-records.js';
import type { Routing } from '../routing.js';
import { Alarm } from './alarm.js';
import { notHeld, SharePartition, type SharePartitionPorts } from './share-partition.js';

export interface SharePartitionsPorts extends SharePartitionPorts {
  readonly routing: Routing;
  /** The shard on this thread. */
  readonly shard: number;
}

type Done<T> = (result: Result<T, Failure>) => void;
type Request<V extends keyof ShareCalls> = ShareCalls[V]['request'];

const sharePartitionsMax = 100_000;
/** The most failures in one response. The next one reports others, because every fetch starts at another partition. */
const failuresMax = 100;
/** How long a share partition that could not be opened reports why, before the next attempt. */
const reopenDelayMs = 200;

const renewDisabled: Failure = {
  error: 'invalid-record-state',
  message: 'locks cannot be renewed, because the group has share.renew.acknowledge.enable=false',
};

/** The share partitions of the shard on this thread. Each is opened by its first fetch. Serves the gateways of all nodes. */
export class SharePartitions implements ShareHost {
  readonly #ports: SharePartitionsPorts;
  readonly #partitions = new Map<string, SharePartition>();
  /** Ends the wait of each waiting member. */
  readonly #waits = new Map<string, (isReady: boolean) => void>();
  #isClosed = false;

  constructor(ports: SharePartitionsPorts) {
    this.#ports = ports;
  }

  get count(): number {
    return this.#partitions.size;
  }

  send(call: ShareCall, done: Done<unknown>): void {
    if (this.#isClosed) done(failed({ error: 'leader-not-available', message: 'the leader is shutting down' }));
    else if (call.operation === 'acquire') this.#acquire(call.request, done);
    else if (call.operation === 'wait') this.#wait(call.request, done);
    else if (call.operation === 'acknowledge') this.#acknowledge(call.request, done);
    else this.#release(call.request, done);
  }

  close(): void {
    this.#isClosed = true;
    for (const partition of [...this.#partitions.values()]) partition.close(undefined);
  }

  /** Acquires from one partition after the other, until a limit is reached. */
  #acquire({ groupId, memberId, partitions, ...limits }: Request<'acquire'>, done: Done<readonly FetchedShare[]>): void {
    const fetched: FetchedShare[] = [];
    const ready: { readonly key: SharedPartition; readonly partition: SharePartition }[] = [];
    const fail = (key: SharedPartition, failure: Failure) => {
      if (fetched.length < failuresMax) fetched.push({ ...key, result: failed(failure) });
    };
    for (const key of partitions) {
      const found = this.#open(groupId, key);
      if (!found.ok) fail(key, found.error);
      else if (found.value.isReadyFor(memberId)) ready.push({ key, partition: found.value });
    }
    let { recordsMax, sizeMax } = limits;
    let index = 0;
    const next = (): void => {
      const each = ready[index++];
      if (each === undefined || recordsMax <= 0 || sizeMax <= 0) {
        done(ok(fetched));
        return;
      }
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

  #wait({ groupId, memberId, partitions: keys, waitMs }: Request<'wait'>, done: Done<boolean>): void {
    const waitKey = `${groupId.length} ${groupId}${memberId}`;
    this.#waits.get(waitKey)?.(false);
    const partitions: SharePartition[] = [];
    for (const key of keys) {
      const found = this.#open(groupId, key);
      if (!found.ok || found.value.isReadyFor(memberId)) {
        done(ok(true));
        return;
      }
      partitions.push(found.value);
    }
    const end = (isReady: boolean) => {
      if (this.#waits.get(waitKey) !== end) return;
      this.#waits.delete(waitKey);
      timeout.cancel();
      for (const { waiters } of partitions) waiters.remove(waiter);
      done(ok(isReady));
    };
    const waiter = { memberId, wake: () => end(true) };
    const timeout = new Alarm(this.#ports.deadlines, () => end(false));
    this.#waits.set(waitKey, end);
    for (const { waiters } of partitions) waiters.add(waiter);
    timeout.set(waitMs);
  }

  #acknowledge({ groupId, memberId, acknowledgements, ...key }: Request<'acknowledge'>, done: Done<undefined>): void {
    const partition = this.#partitions.get(keyOf(groupId, key));
    const renews = acknowledgements.some(({ type }) => type === 'renew');
    if (renews && !this.#ports.configOf(groupId).shareRenewAcknowledgeEnable) done(failed(renewDisabled));
    else if (partition === undefined) done(failed(notHeld(acknowledgements[0]?.first ?? 0)));
    else partition.acknowledge(memberId, acknowledgements, done);
  }

  #release({ groupId, memberId, ...key }: Request<'release'>, done: Done<undefined>): void {
    const partition = this.#partitions.get(keyOf(groupId, key));
    if (partition === undefined) done(ok(undefined));
    else partition.release(memberId, done);
  }

  #open(groupId: string, shared: SharedPartition): Result<SharePartition, Failure> {
    const key = keyOf(groupId, shared);
    const existing = this.#partitions.get(key);
    if (existing !== undefined) return ok(existing);
    const { routing, shard } = this.#ports;
    const topic = routing.view.topicById(shared.topicId);
    const found = topic && routing.findInTopic(topic, shared.partition);
    // The caller's view may be ahead of this thread's.
    if (found === undefined || (found.ok && found.value.route.shard !== shard)) return failed({ error: 'leader-not-available' });
    if (!found.ok) return found;
    if (this.#partitions.size >= sharePartitionsMax) return failed({ error: 'overloaded' });
    const partition: SharePartition = new SharePartition(groupId, found.value, this.#ports, () => this.#remove(key, partition));
    this.#partitions.set(key, partition);
    partition.start();
    return ok(partition);
  }

  #remove(key: string, { failure }: SharePartition): void {
    if (failure === undefined || this.#isClosed) this.#partitions.delete(key);
    else this.#ports.deadlines.add(reopenDelayMs, { onDeadline: () => void this.#partitions.delete(key) });
  }
}

function keyOf(groupId: string, partition: SharedPartition): string {
  return `${partitionKeyOf(partition)} ${groupId}`;
}
