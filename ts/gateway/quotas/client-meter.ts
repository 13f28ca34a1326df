import type { QuotaName } from '@millrace/protocol/security/quotas';
import type { TokenBucket } from './token-bucket.js';

export const rateQuotas = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage'] as const;
export type RateQuota = (typeof rateQuotas)[number];
export type ByteQuota = Exclude<RateQuota, 'request_percentage'>;

export interface QuotaCounts {
  throttled(quota: RateQuota, delayMs: number): void;
  rejected(quota: QuotaName): void;
}

export interface Throttle {
  /** The quota with the largest debt. */
  readonly quota: RateQuota;
  readonly delayMs: number;
}

/** A longer debt is served in several throttles. */
const delayMsMax = 300_000;

/** The rate quotas of one user and client id, in any protocol. Other clients and threads may use the same buckets. */
export class ClientMeter {
  /** Bytes, or for `request_percentage` milliseconds on a data thread. */
  readonly buckets: Readonly<Partial<Record<RateQuota, TokenBucket>>>;

  constructor(buckets: ClientMeter['buckets']) {
    this.buckets = buckets;
  }

  /** Returns how long the client must wait before another request, which moves the bytes of `bytes` if that is given. */
  throttle(bytes?: ByteQuota): Throttle | undefined {
    const requestMs = this.buckets.request_percentage?.debtMs ?? 0;
    const bytesMs = (bytes && this.buckets[bytes]?.debtMs) ?? 0;
    const delayMs = Math.min(Math.ceil(Math.max(requestMs, bytesMs)), delayMsMax);
    if (delayMs === 0) return undefined;
    return { quota: bytes !== undefined && bytesMs > requestMs ? bytes : 'request_percentage', delayMs };
  }
}
