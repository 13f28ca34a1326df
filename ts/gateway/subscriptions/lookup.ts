// Looks up the latest record of one key. A lookup is a short subscription to the latest values of that key, so it uses the key
// index, and survives a change of leader as a subscription does.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import { parseFilter, type RecordFilter } from '@millrace/protocol/record-filter';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { absent } from '@millrace/protocol/records/scan';
import { type SparseRecord, sparseBatch } from '@millrace/protocol/records/sparse';
import { effectiveConfig } from '@millrace/protocol/topic-config';
import type { Batches } from '../../model/ports.js';
import type { Access } from '../authorization/access.js';
import type { RoutedPartition, Routing } from '../partitions/routing.js';
import type { Deadline } from '../requests/deadlines.js';
import { runningQueue } from '../requests/queue.js';
import { Flow, type SocketWriter } from './backpressure.js';
import { Outlet } from './outlet.js';
import type { Push, SubscriberEvent } from './ports.js';
import { ScannedRecord } from './scanner.js';
import { selectionOf } from './selection.js';
import { runSteps, type Steps } from './steps.js';
import type { Subscription, SubscriptionOwner } from './subscription.js';
import type { Subscriptions } from './subscriptions.js';

export interface FoundRecord {
  readonly partition: number;
  /** An uncompressed batch with only that record. */
  readonly batch: Uint8Array;
}

export interface LookupRequest {
  readonly topic: string;
  readonly key: Uint8Array | string;
  readonly access: Access;
  /** The connection that the reads are charged to, or a `RequestFlow`. */
  readonly flow: Flow;
  /** Whether the client has stopped waiting for the result. */
  readonly isAbandoned?: (() => boolean) | undefined;
}

type Done = (result: Result<FoundRecord | undefined, Failure>) => void;

/** Below the 30 s after which the SDK gives up. The key index is built meanwhile, so a retry has less to scan. */
const timeoutMs = 25_000;
const pollMs = 100;
const timedOut: Failure = {
  error: 'overloaded',
  message: `the key was not looked up within ${timeoutMs} ms, because the topic is large or a partition has no leader; retry`,
};
const tooManyValues: Failure = {
  error: 'overloaded',
  message: "the values of this client's lookups take too much memory; retry",
};
const logChanged: Failure = { error: 'overloaded', message: 'the topic changed while the key was looked up; retry' };

/** The result is `undefined` if the key has no record, or its latest record is a tombstone. */
export function lookUpKey(all: Subscriptions, request: LookupRequest, done: Done): void {
  const { topic, key, access } = request;
  const requested = parseFilter({ keys: { keys: [key], prefixes: [] }, headers: [] });
  const filter = requested.ok ? access.checkFiltered(topic, requested.value) : requested;
  if (!filter.ok) done(filter);
  else {
    // The ACLs may change while it runs.
    const recheck: Done = (result) => {
      const allowed = access.checkFiltered(topic, filter.value);
      done(allowed.ok ? result : allowed);
    };
    all.leaders.readCurrent(() => new Lookup(all, request, recheck).start(topic, filter.value), recheck, key.length);
  }
}

const nothing = () => undefined;
const noSocket: SocketWriter = {
  canSendFile: false,
  send: nothing,
  bufferedSize: () => 0,
  terminate: nothing,
};

/**
 * The flow of a REST request, which has no socket for pushes. It counts the bytes that the read quota is charged with afterwards.
 */
export class RequestFlow extends Flow {
  scannedSize = 0;

  constructor() {
    super(noSocket, { onWritable: nothing, onStalled: nothing });
    const chargeSent = (size: number, scannedSize = size) => {
      this.scannedSize += Math.max(size, scannedSize);
    };
    this.quota = { pushSizeMax: Number.POSITIVE_INFINITY, mayPush: () => true, chargeSent };
  }
}

interface PartitionRecord extends SparseRecord {
  readonly routed: RoutedPartition;
  readonly leaderEpoch: number;
  readonly isTombstone: boolean;
}

class Lookup implements SubscriptionOwner, Deadline {
  readonly flow: Flow;
  readonly outlet: Outlet;
  readonly ports: Subscriptions;
  readonly creditMax = Number.MAX_SAFE_INTEGER;
  readonly #isAbandoned: LookupRequest['isAbandoned'];
  #done: Done | undefined;
  #subscription: Subscription | undefined;
  readonly #queue = runningQueue();
  /** By partition: releases the memory that is reserved for its record. */
  readonly #releases = new Map<number, () => void>();
  readonly #startedMs: number;
  #tick: number;
  /** The partitions that have not been read to their end, each with that end. */
  readonly #unread = new Map<number, Offset>();
  readonly #latest = new Map<number, PartitionRecord>();
  /** Whether compaction has removed records from a part of the log that the lookup depends on. */
  #isCompacted = false;

  constructor(all: Subscriptions, { flow, isAbandoned }: LookupRequest, done: Done) {
    this.#isAbandoned = isAbandoned;
    this.ports = all;
    this.flow = flow;
    this.outlet = new Outlet(all.cursors, flow);
    this.#done = done;
    this.#startedMs = all.leaders.clock.monotonicMs();
    this.#tick = all.deadlines.add(pollMs, this);
  }

  get routing(): Routing {
    return this.ports.leaders.routing;
  }

  start(topic: string, filter: RecordFilter): void {
    const selected = selectionOf(filter, 0);
    const selection = selected.ok ? selected.value : undefined;
    const request = { id: 1, topic, partitions: [], start: { at: 'beginning' }, credit: this.creditMax } as const;
    this.ports.subscribe(
      { ...request, includesNew: false, isolation: 'read_committed', selection },
      this,
      (subscription) => {
        this.#subscription = subscription;
      },
      (result) => {
        // The client's other lookups release their memory when they end, so a retry can succeed.
        if (!result.ok && result.error.error === 'limit-exceeded')
          return this.#finish(failed({ ...result.error, error: 'overloaded' }));
        if (!result.ok) return this.#finish(result);
        // The offsets in `result` may be out of date. `startEnd` comes from the leader, so it includes every acknowledged write.
        for (const { partition, next, startEnd } of this.#subscription?.readers ?? [])
          if (next < startEnd) this.#unread.set(partition, startEnd);
        if (this.#unread.size === 0) this.#finish(ok(undefined));
      },
    );
  }

  push(_: Subscription, { routed, batches, isBehind, isCompacted = false }: Push): void {
    const { partition } = routed.route;
    // Nothing goes to the socket, so the bytes that were granted for this push are free again.
    this.ports.sendBudget.refresh(this.flow);
    if (this.#done === undefined) return;
    this.#isCompacted ||= isCompacted;
    this.#keepLast(routed, batches);
    // After a failover, the reader may have reached the end of a follower that lags.
    const isAtEnd = !isBehind && batches.next >= (this.#unread.get(partition) ?? 0);
    if (isAtEnd && this.#unread.delete(partition) && this.#unread.size === 0) this.#finishWithNewest();
    else if (!this.#reserveFor(partition)) this.#finish(failed(tooManyValues));
  }

  /** A large value is held until the other partitions have been read, or until a later record replaces it. */
  #reserveFor(partition: number): boolean {
    const size = this.#latest.get(partition)?.body.length ?? 0;
    this.#releases.get(partition)?.();
    this.#releases.delete(partition);
    if (size <= 4096 || this.#queue === undefined) return true;
    const release = this.#queue.tryReserveResult(size);
    if (release !== undefined) this.#releases.set(partition, release);
    return release !== undefined;
  }

  #finishWithNewest(): void {
    // Adding partitions moves keys, and only timestamps can compare the records of different partitions.
    const [[, record] = []] = [...this.#latest].sort(([a, first], [b, second]) => second.timestamp - first.timestamp || b - a);
    if (record === undefined || record.isTombstone) {
      this.#finish(ok(undefined));
      return;
    }
    const { feedPorts, leaders } = this.ports;
    const { topic, route } = record.routed;
    const batch = sparseBatch([record], (record.offset + 1) as Offset, record.leaderEpoch, feedPorts.records.crc32c);
    const found = ok({ partition: route.partition, batch });
    const { view } = this.routing;
    const retentionMs = Number(effectiveConfig(view.configsOf(topic.name) ?? {}, 'delete.retention.ms', view.topicDefaults));
    if (!this.#isCompacted || leaders.clock.monotonicMs() - this.#startedMs < retentionMs) this.#finish(found);
    else runSteps(this.#queue ?? feedPorts.turns, this.#finishIfStored(record, found), () => this.#finish(failed(logChanged)));
  }

  /**
   * A lookup that outlasts `delete.retention.ms` may have read a record, and then missed its tombstone. Compaction removes a
   * record no later than its tombstone, so a record that is still in the log was not deleted that way.
   */
  *#finishIfStored({ routed, offset }: PartitionRecord, found: Result<FoundRecord, Failure>): Steps {
    const { scanner } = this.ports.feedPorts;
    const read = yield* scanner.read(routed, offset, 1, 'read_committed');
    let isStored = false;
    const visit = (record: ScannedRecord) => {
      isStored = record.offset === offset;
      return 'stop' as const;
    };
    if (read.ok && read.value.chunk !== undefined) yield* scanner.scan(read.value.chunk, { from: offset, visit });
    this.#finish(isStored ? found : failed(logChanged));
  }

  #keepLast(routed: RoutedPartition, { parts: [batch = new Uint8Array(0)], leaderEpoch }: Batches): void {
    const header = BatchHeader.parse(batch);
    if (!header.ok) return;
    for (const record = new ScannedRecord(header.value, recordsOf(batch, header.value)); record.next(); ) {
      const offset = record.offset as Offset;
      const isTombstone = record.valueEnd === absent;
      const { timestamp } = record;
      this.#latest.set(routed.route.partition, {
        routed,
        offset,
        timestamp,
        body: record.slice(record.bodyFrom, record.recordEnd),
        isTombstone,
        leaderEpoch,
      });
    }
  }

  emit({ detail }: SubscriberEvent): void {
    if (detail.kind === 'failed') this.#finish(failed(detail.failure));
    else this.#finish(failed(detail.kind === 'deleted' ? { error: 'unknown-topic' } : logChanged));
  }

  onSubscriptionClosed(subscription: Subscription): void {
    this.ports.remove(subscription);
  }

  /**
   * The connection keeps no list of its lookups, so each lookup polls whether the connection has closed or has become writable.
   */
  onDeadline(): void {
    // An earlier deadline of the same tick may have finished it.
    if (this.#done === undefined) return;
    const isLate = this.ports.leaders.clock.monotonicMs() - this.#startedMs >= timeoutMs;
    this.#tick = this.ports.deadlines.add(pollMs, this);
    if (isLate || this.flow.isClosed || this.#isAbandoned?.() === true) this.#finish(failed(timedOut));
    else {
      this.outlet.resume();
      this.#subscription?.advance();
    }
  }

  #finish(result: Parameters<Done>[0]): void {
    const done = this.#done;
    const subscription = this.#subscription;
    this.#done = undefined;
    if (done === undefined) return;
    this.ports.deadlines.remove(this.#tick, this);
    for (const release of this.#releases.values()) release();
    // Closing is deferred, because this may run inside the subscription's own push or subscribe response.
    queueMicrotask(() => {
      subscription?.close();
      if (subscription !== undefined) this.ports.remove(subscription);
      this.outlet.close();
    });
    done(result);
  }
}
