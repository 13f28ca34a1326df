import type { Clock } from '@millrace/common/clock';
import type { SharedTable, TableKey } from '../../rpc/ring/shared-table.js';

export interface BucketShape {
  readonly perSecond: number;
  /** A full bucket holds the tokens of this much time. */
  readonly burstMs: number;
  /** Debt beyond this much time is forgiven. */
  readonly debtMsMax: number;
}

/**
 * A token bucket that can go into debt. Its whole state is the time at which it is full again, which is kept in a table that all
 * threads share. They also share the origin of the monotonic clock.
 */
export class TokenBucket {
  readonly #table: SharedTable;
  readonly #key: TableKey;
  readonly #shape: BucketShape;
  readonly #clock: Pick<Clock, 'monotonicMs'>;

  constructor(table: SharedTable, name: string, shape: BucketShape, clock: Pick<Clock, 'monotonicMs'>) {
    this.#table = table;
    this.#key = table.keyOf(name);
    this.#shape = shape;
    this.#clock = clock;
  }

  get capacity(): number {
    return this.tokensOf(this.#shape.burstMs);
  }

  /** How long until the bucket is out of debt. */
  get debtMs(): number {
    return Math.max(0, this.#table.get(this.#key) - this.#clock.monotonicMs() - this.#shape.burstMs);
  }

  /** At least 1, because callers use it as the size of a step. At one byte a second, steps of 125 ms would never move a byte. */
  tokensOf(durationMs: number): number {
    return Math.max(1, Math.floor((durationMs * this.#shape.perSecond) / 1000));
  }

  /** Takes tokens, even if that leaves a debt. A negative amount returns them. */
  charge(amount: number): void {
    const { burstMs, debtMsMax } = this.#shape;
    const nowMs = this.#clock.monotonicMs();
    const costMs = this.#costMs(amount);
    this.#table.update(this.#key, (fullMs) => Math.min(Math.max(fullMs, nowMs) + costMs, nowMs + burstMs + debtMsMax));
  }

  /** Takes tokens only if the bucket has them, and at least the fraction `kept` of its capacity besides. */
  tryTake(amount: number, kept = 0): boolean {
    const nowMs = this.#clock.monotonicMs();
    const costMs = this.#costMs(amount);
    // The microsecond absorbs rounding.
    const fits = (fullMs: number) => Math.max(fullMs - nowMs, 0) + costMs <= this.#shape.burstMs * (1 - kept) + 0.001;
    return fits(this.#table.update(this.#key, (fullMs) => (fits(fullMs) ? Math.max(fullMs, nowMs) + costMs : fullMs)));
  }

  #costMs(amount: number): number {
    return (amount * 1000) / this.#shape.perSecond;
  }
}
