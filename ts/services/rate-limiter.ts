// Paces the uploads of backups and tiered storage. A caller waits for the bytes of the calls before it, and not for its own. At
// 1 MiB/s, three simultaneous calls for 8 MiB each resolve after 0, 8 and 16 s. A chunk of any size can therefore start at once
// on an idle limiter, and the average still keeps to the rate.

import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';

/** A caller that waits reads the rate again this often. One chunk can take hours at a low rate. */
const recheckMs = 1000;

/** Limits the bytes per second of uploads to a rate that may change at any time. Time without uploads earns no burst. */
export class RateLimiter {
  readonly #clock: Clock;
  readonly #bytesPerSecond: () => number | undefined;
  /** Bytes of all calls so far. */
  #takenSize = 0;
  /** The part of `#takenSize` that the rate has allowed by `#allowedAtMs`. */
  #allowedSize = 0;
  #allowedAtMs = 0;

  /** `bytesPerSecond` returns `undefined` while there is no limit. */
  constructor(clock: Clock, bytesPerSecond: () => number | undefined) {
    this.#clock = clock;
    this.#bytesPerSecond = bytesPerSecond;
  }

  /**
   * Resolves once the rate has allowed the bytes of all earlier calls. The caller may then send `size` bytes. Throws if `signal`
   * aborts.
   */
  async take(size: number, signal?: AbortSignal): Promise<void> {
    const earlierSize = this.#takenSize;
    let waitMs = this.#timeUntilAllowed(earlierSize);
    this.#takenSize += size;
    for (; waitMs > 0; waitMs = this.#timeUntilAllowed(earlierSize)) {
      await sleep(this.#clock, Math.min(Math.ceil(waitMs), recheckMs), signal);
      signal?.throwIfAborted();
    }
  }

  #timeUntilAllowed(size: number): number {
    const rate = this.#bytesPerSecond();
    const nowMs = this.#clock.monotonicMs();
    const earnedSize = rate === undefined ? Number.POSITIVE_INFINITY : ((nowMs - this.#allowedAtMs) * rate) / 1000;
    this.#allowedSize = Math.min(this.#takenSize, this.#allowedSize + earnedSize);
    this.#allowedAtMs = nowMs;
    return rate === undefined ? 0 : (1000 * (size - this.#allowedSize)) / rate;
  }
}
