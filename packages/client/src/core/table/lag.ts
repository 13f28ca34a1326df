import type { Clock } from '@millrace/common/clock';

/** A table becomes stale above the first lag, and live again below the second. The gap keeps its status from flapping. */
const staleAboveMs = 2_000;
const liveBelowMs = 1_000;

/** Estimates how far a table is behind its topic, from the pushes that it reads. A quiet topic sends none, and has no lag. */
export class Lag {
  readonly #clock: Clock;
  /**
   * The partitions whose records are not a consistent state yet, because a push is being read or the last one stopped short
   * of the end. Each has the time at which the first such push was sent. The oldest comes first.
   */
  readonly #incompleteSince = new Map<number, number>();
  #last = { delayMs: 0, readAtMs: Number.NEGATIVE_INFINITY };
  #isBehind = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get ms(): number {
    const nowMs = this.#clock.monotonicMs();
    const { delayMs, readAtMs } = this.#last;
    const [since = nowMs] = this.#incompleteSince.values();
    const sinceReadMs = nowMs - readAtMs;
    const lastMs = this.#isBehind ? delayMs + sinceReadMs : sinceReadMs < staleAboveMs ? delayMs : 0;
    return Math.max(lastMs, nowMs - since);
  }

  /** Once set, this stays set until `handleCaughtUp` finds the lag to be small. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  isComplete(partition: number): boolean {
    return !this.#incompleteSince.has(partition);
  }

  handlePushStart(partition: number, delayMs: number): void {
    const readAtMs = this.#clock.monotonicMs();
    this.#last = { delayMs, readAtMs };
    if (this.isComplete(partition)) this.#incompleteSince.set(partition, readAtMs - delayMs);
    this.#isBehind ||= this.ms > staleAboveMs;
  }

  /** Pushes may be missing since `sinceMs`, because the link, the node or a partition has failed. */
  handleStall(sinceMs: number): void {
    if (!this.#isBehind) this.#last = { delayMs: 0, readAtMs: sinceMs };
    this.#isBehind = true;
  }

  handlePartitionComplete(partition: number): void {
    this.#incompleteSince.delete(partition);
  }

  /** The table has everything that was readable at `startedMs`. If no push has been read since then, the topic is quiet. */
  handleCaughtUp(startedMs: number): void {
    if (this.#last.readAtMs <= startedMs) this.#last = { delayMs: 0, readAtMs: this.#clock.monotonicMs() };
    this.#isBehind &&= this.ms >= liveBelowMs;
  }
}
