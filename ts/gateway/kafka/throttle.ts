import type { Clock } from '@millrace/common/clock';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { shareFetch } from '@millrace/protocol/kafka/schema/share-groups';
import type { ByteQuota, QuotaCounts } from '../quotas/client-meter.js';
import type { ConnectionQuota } from '../quotas/connection-quota.js';

export interface ThrottlePorts {
  readonly clock: Clock;
  readonly count: QuotaCounts;
  setMuted(isMuted: boolean): void;
}

const byteQuotas: ReadonlyMap<number, ByteQuota> = new Map([
  [produce.key, 'producer_byte_rate'],
  [fetch.key, 'consumer_byte_rate'],
  [shareFetch.key, 'consumer_byte_rate'],
]);

/**
 * Throttles one Kafka connection as KIP-219 describes. A response leaves at once and says how long the client must wait. The
 * connection is not read for that long, in case the client does not.
 */
export class KafkaThrottle {
  readonly quota: ConnectionQuota;
  readonly #ports: ThrottlePorts;
  #mute: { readonly untilMs: number; readonly cancel: () => void } | undefined;

  constructor(quota: ConnectionQuota, ports: ThrottlePorts) {
    this.quota = quota;
    this.#ports = ports;
  }

  /** The most bytes that a fetch may return now, apart from a first batch that is larger. 0 while the client is in debt. */
  get fetchSizeMax(): number {
    const bucket = this.quota.meter?.buckets.consumer_byte_rate;
    if (bucket === undefined) return Number.POSITIVE_INFINITY;
    return bucket.debtMs > 0 ? 0 : bucket.capacity;
  }

  /**
   * A produce is charged on arrival, and not with its response. Further requests would otherwise be read while it waits for
   * replicas, and with acks=0 there is no response.
   */
  onRequest(key: number, size: number): void {
    if (key !== produce.key || this.quota.meter === undefined) return;
    this.quota.charge('producer_byte_rate', size);
    this.throttleMs(key);
  }

  /** Returns the throttle time for a response of this API, and mutes the connection for that long. */
  throttleMs(key: number): number {
    const throttle = this.quota.meter?.throttle(byteQuotas.get(key));
    if (throttle === undefined) return 0;
    const { clock, count, setMuted } = this.#ports;
    const { quota, delayMs } = throttle;
    const nowMs = clock.monotonicMs();
    const addedMs = nowMs + delayMs - (this.#mute?.untilMs ?? nowMs);
    // Delays are rounded to milliseconds. If this one ends less than 1 ms after the current mute, it is for the same excess,
    // and is not counted again.
    if (this.#mute !== undefined && addedMs < 1) return delayMs;
    count.throttled(quota, addedMs);
    if (this.#mute === undefined) setMuted(true);
    this.#mute?.cancel();
    this.#mute = { untilMs: nowMs + delayMs, cancel: clock.after(delayMs, () => this.#unmute()) };
    return delayMs;
  }

  onQuotasChanged(): void {
    if (this.quota.refresh()) this.#unmute();
  }

  close(): void {
    this.#mute?.cancel();
    this.#mute = undefined;
    this.quota.close();
  }

  #unmute(): void {
    if (this.#mute === undefined) return;
    this.#mute.cancel();
    this.#mute = undefined;
    this.#ports.setMuted(false);
  }
}
