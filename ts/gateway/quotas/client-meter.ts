// Measures one client against Kafka's rate quotas. Each quota is a token bucket that can go into *debt*: work is charged even if
// the tokens have run out, and the client then waits until its rate has paid for it. At 1 MB/s, a client that is 2 MB in debt
// waits for 2 s. quota-enforcer.ts chooses the buckets.
//
// A *visitor* is the holder of a limited token, typically a web page. Its time quota is small, so it may also draw on *spare
// time*, a bucket that all visitors of the node share.

import type { QuotaName } from '@millrace/protocol/security/quotas';
import type { TokenBucket } from './token-bucket.js';

export const rateQuotas = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage'] as const;
export type RateQuota = (typeof rateQuotas)[number];
export type ByteQuota = Exclude<RateQuota, 'request_percentage'>;

export interface QuotaCounts {
  throttled(quota: RateQuota, delayMs: number): void;
  rejected(quota: QuotaName): void;
}

export interface QuotaDelay {
  /** The quota with the largest debt. */
  readonly quota: RateQuota;
  readonly delayMs: number;
}

/** A longer debt is served in several throttles. */
const delayMsMax = 300_000;

/** The most time that one step charges to the quota of a visitor, so that a garbage collection pause does not use it up. */
const visitorStepMsMax = 2;

export interface VisitorBuckets {
  /** Time that any visitor of the node may use beyond its own, so that a large table loads quickly unless many ask for more. */
  readonly spareTime: TokenBucket | undefined;
  /** Counts the messages that no quota can delay, such as pings and rejected requests. */
  readonly messages: TokenBucket;
}

/** The rate quotas of one user and client id, in any protocol. Other clients and threads may use the same buckets. */
export class ClientMeter {
  /** Bytes, or for `request_percentage` milliseconds on a data thread. */
  readonly buckets: Readonly<Partial<Record<RateQuota, TokenBucket>>>;

  readonly visitor: VisitorBuckets | undefined;

  constructor(buckets: ClientMeter['buckets'], visitor?: VisitorBuckets) {
    this.buckets = buckets;
    this.visitor = visitor;
  }

  /**
   * Charges time to `request_percentage`. A visitor uses its own bucket while that stays half full, then the spare time, and only
   * then the rest of its own. There is no spare time while the thread `isCrowded` with waiting clients.
   */
  chargeTime(durationMs: number, isCrowded = false): void {
    const own = this.buckets.request_percentage;
    const spare = isCrowded ? undefined : this.visitor?.spareTime;
    if (spare === undefined || !(own?.tryTake(durationMs, 0.5) || spare.tryTake(durationMs))) own?.charge(durationMs);
  }

  /** Like `chargeTime`, for one step of a request, as the clock has measured it. */
  chargeStep(durationMs: number, isCrowded: boolean): void {
    this.chargeTime(this.visitor === undefined ? durationMs : Math.min(durationMs, visitorStepMsMax), isCrowded);
  }

  /** Returns how long the client must wait before another request, which moves the bytes of `bytes` if that is given. */
  throttle(bytes?: ByteQuota): QuotaDelay | undefined {
    const requestMs = this.buckets.request_percentage?.debtMs ?? 0;
    const bytesMs = (bytes && this.buckets[bytes]?.debtMs) ?? 0;
    const delayMs = Math.min(Math.ceil(Math.max(requestMs, bytesMs)), delayMsMax);
    if (delayMs === 0) return undefined;
    return { quota: bytes !== undefined && bytesMs > requestMs ? bytes : 'request_percentage', delayMs };
  }
}
