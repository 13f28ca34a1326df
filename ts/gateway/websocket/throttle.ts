// Makes a WebSocket client wait while it is over a quota. connection.ts asks `admit` about each request, and subscriptions ask
// `mayPush` before they send.
//
// A request that must wait is *held*: it is copied, and started later by a timer. Held requests wait in one *lane* for each byte
// quota, and one for requests without any. Say a client with a `producer_byte_rate` of 1 MB/s is 2 MB over it. Its next produce
// request is held for 2 s, and later ones queue behind it, while its fetches go on. A request that would wait for more than 10 s
// fails instead.
//
// A *visitor* is the holder of a limited token, typically a web page.

import type { Clock } from '@millrace/common/clock';
import { isStepwise, runToEnd, type Stepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import type { ByteQuota, QuotaCounts, QuotaDelay } from '../quotas/client-meter.js';
import type { ConnectionQuota } from '../quotas/connection-quota.js';
import { runInSteps, watchRequest } from '../requests/queue.js';
import type { PushQuota } from '../subscriptions/backpressure.js';
import type { RequestName } from './messages/access-rules.js';

export interface MessageThrottlePorts {
  readonly clock: Clock;
  readonly count: QuotaCounts;
  /** Reserves memory for a held message, and returns the function that releases it. */
  reserve(size: number): (() => void) | undefined;
  /** See `RequestQueue.run`. */
  run(work: () => void): void;
  /** Starts a request that was held, and returns its handler's return value. */
  start(bytes: Uint8Array): unknown;
  /** Called when subscriptions may push again. */
  onWritable(): void;
}

/** Well below the 30 s after which the SDK gives up on a request. */
const holdMsMax = 10_000;
/** One connection may hold a message of any size, but no further ones beyond this. */
const heldSizeMax = 4 << 20;
/** A queue's heartbeat of up to this size, or about 170 partitions, is never held. */
const heartbeatSizeMax = 8 << 10;
const messageOverhead = 256;
/** The time for matching about a thousand small records. */
const filteringStepMs = 0.25;

/**
 * One push to a visitor has at most the bytes that its quota allows in this time, so that little is buffered if it stops
 * reading.
 */
const visitorPushMs = 125;

const byteQuotas: Readonly<Partial<Record<RequestName, ByteQuota>>> = {
  produce: 'producer_byte_rate',
  writeRecord: 'producer_byte_rate',
  fetch: 'consumer_byte_rate',
  acquire: 'consumer_byte_rate',
};

/** These keep a connection and its memberships alive. Those that reach TypeScript are charged, but never held. */
const neverHeld: ReadonlySet<RequestName> = new Set<RequestName>(['ping', 'credit', 'groupHeartbeat', 'refreshLogin']);

interface HeldMessage {
  readonly requestId: number;
  readonly bytes: Uint8Array;
  readonly dueMs: number;
  release(): void;
}

/** The held requests that wait for the same quotas. They start in order. */
interface Lane {
  readonly messages: HeldMessage[];
  cancel: (() => void) | undefined;
  /** The most recent run of `#startDue`, which may be paused in the middle of a request. */
  starting?: Stepwise;
}

/**
 * Applies quotas to one WebSocket connection as back-pressure. A request that is over its quota starts late, so it stays in
 * flight and counts against the client's limit on requests in flight. Subscriptions pause. The socket is still read, because
 * pings and credit share it.
 */
export class MessageThrottle implements PushQuota {
  readonly quota: ConnectionQuota;
  readonly #ports: MessageThrottlePorts;
  readonly #lanes = new Map<ByteQuota | undefined, Lane>();
  #heldSize = 0;
  #cancelPause: (() => void) | undefined;

  constructor(quota: ConnectionQuota, ports: MessageThrottlePorts) {
    this.quota = quota;
    this.#ports = ports;
  }

  /**
   * Decides whether a request starts now, is held, or fails. A produce is charged when it is accepted, which reserves its turn
   * among all connections that share the quota.
   */
  admit(
    request: RequestName,
    requestId: number,
    bytes: Uint8Array,
    byteQuota = byteQuotas[request],
  ): 'start' | 'exempt' | 'held' | Failure {
    if (neverHeld.has(request) || (request === 'queueHeartbeat' && bytes.length <= heartbeatSizeMax)) return 'exempt';
    const throttle = this.quota.meter?.throttle(byteQuota);
    const mustWait = throttle !== undefined || this.#lanes.has(byteQuota);
    const release = mustWait ? this.#reserve(bytes.length + messageOverhead, throttle, byteQuota) : undefined;
    if (typeof release === 'object') return release;
    if (byteQuota === 'producer_byte_rate' || request === 'importBatches') this.quota.charge('producer_byte_rate', bytes.length);
    if (release === undefined) return 'start';
    if (throttle !== undefined) this.#ports.count.throttled(throttle.quota, throttle.delayMs);
    const lane = this.#lanes.getOrInsertComputed(byteQuota, () => ({ messages: [], cancel: undefined }));
    lane.messages.push({
      requestId,
      release,
      bytes: new Uint8Array(bytes),
      dueMs: this.#ports.clock.monotonicMs() + (throttle?.delayMs ?? 0),
    });
    if (lane.cancel === undefined) this.#arm(byteQuota, lane);
    return 'held';
  }

  #reserve(size: number, throttle: QuotaDelay | undefined, byteQuota: ByteQuota | undefined): Failure | (() => void) {
    const fits = (throttle?.delayMs ?? 0) <= holdMsMax && (this.#heldSize === 0 || this.#heldSize + size <= heldSizeMax);
    const release = fits ? this.#ports.reserve(size) : undefined;
    if (release !== undefined) {
      this.#heldSize += size;
      return release;
    }
    const quota = throttle?.quota ?? byteQuota ?? 'request_percentage';
    this.#ports.count.rejected(quota);
    return { error: 'quota-exceeded', message: `the client is over its ${quota} quota; the request was not started` };
  }

  #arm(key: ByteQuota | undefined, lane: Lane): void {
    const { clock, run } = this.#ports;
    const delayMs = this.#delayMsOf(lane);
    if (delayMs === undefined) this.#lanes.delete(key);
    else {
      const starting = this.#startDue(key, lane);
      lane.cancel = clock.after(delayMs, () => {
        lane.starting = starting;
        run(() => runInSteps(starting));
      });
    }
  }

  /**
   * Returns the delay before the lane's first message may start. It is computed again for each message, because the previous one
   * may have exceeded the client's `request_percentage`.
   */
  #delayMsOf({ messages: [first] }: Lane): number | undefined {
    const debtMs = this.quota.meter?.throttle()?.delayMs ?? 0;
    return first && Math.max(debtMs, first.dueMs - this.#ports.clock.monotonicMs());
  }

  *#startDue(key: ByteQuota | undefined, lane: Lane): Stepwise {
    do {
      for (const { bytes } of this.#take(lane, 1)) yield* this.#start(bytes);
      yield;
    } while (this.#delayMsOf(lane) === 0);
    if (this.#lanes.get(key) === lane) this.#arm(key, lane);
  }

  *#start(bytes: Uint8Array): Stepwise {
    const result = this.#ports.start(bytes);
    watchRequest(isStepwise(result) ? yield* result : result);
  }

  #take(lane: Lane, count: number): readonly HeldMessage[] {
    const messages = lane.messages.splice(0, count);
    const size = messages.reduce((sum, { bytes }) => sum + bytes.length + messageOverhead, 0);
    this.#heldSize -= size;
    for (const { release } of messages) release();
    return messages;
  }

  /** Removes and returns all held requests. */
  takeHeld(): readonly HeldMessage[] {
    const lanes = [...this.#lanes.values()];
    this.#lanes.clear();
    for (const { cancel } of lanes) cancel?.();
    return lanes.flatMap((lane) => this.#take(lane, lane.messages.length));
  }

  get pushSizeMax(): number {
    const { meter } = this.quota;
    const bucket = meter?.buckets.consumer_byte_rate;
    return (meter?.visitor ? bucket?.tokensOf(visitorPushMs) : bucket?.capacity) ?? Number.POSITIVE_INFINITY;
  }

  mayPush(isFiltered = false): boolean {
    if (this.#cancelPause !== undefined) return false;
    const buckets = this.quota.meter?.buckets;
    const quota = isFiltered && (buckets?.request_percentage?.debtMs ?? 0) > 0 ? 'request_percentage' : 'consumer_byte_rate';
    const delayMs = buckets?.[quota]?.debtMs ?? 0;
    if (delayMs === 0) return true;
    this.#ports.count.throttled(quota, delayMs);
    this.#cancelPause = this.#ports.clock.after(delayMs, () => this.#resume());
    return false;
  }

  get filteringStepMs(): number | undefined {
    return this.quota.meter?.buckets.request_percentage && filteringStepMs;
  }

  prepay(sizeMax: number): number {
    return this.quota.prepay('consumer_byte_rate', sizeMax);
  }

  /**
   * `scannedSize` is what a filter has read to find the `size` bytes that were sent, and a client is charged the larger. A
   * visitor is charged only `size`, and pays for filtering with its time quota. At its low byte rate, it might otherwise never
   * reach the end of a busy topic.
   */
  chargeSent(size: number, scannedSize = size): void {
    const { meter } = this.quota;
    meter?.buckets.consumer_byte_rate?.charge(meter.visitor ? size : Math.max(size, scannedSize));
  }

  chargeFiltering(durationMs: number): void {
    this.quota.meter?.chargeTime(durationMs);
  }

  #resume(): void {
    this.#cancelPause?.();
    this.#cancelPause = undefined;
    this.#ports.onWritable();
  }

  /** A changed quota forgets what the client has used, so all held requests start now. */
  onQuotasChanged(): void {
    if (!this.quota.refresh()) return;
    const started = [...this.#lanes.values()].flatMap(({ starting }) => starting ?? []);
    const held = this.takeHeld().map(({ bytes }) => this.#start(bytes));
    for (const work of [...started, ...held]) this.#ports.run(() => runToEnd(work));
    this.#resume();
  }

  close(): void {
    this.takeHeld();
    this.#cancelPause?.();
    this.quota.close();
  }
}
