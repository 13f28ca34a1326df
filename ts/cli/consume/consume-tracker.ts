import { subscribe, unsubscribe } from 'node:diagnostics_channel';

const connectionOpenChannel = 'millrace:connection.open';
/**
 * How long to wait for records that exist but have not arrived (the same as the request timeout), and how often to check
 * again.
 */
const stallTimeoutMs = 30_000;
const recheckIntervalMs = 500;

/**
 * Tracks the progress of `millrace consume` and decides when it ends: after `--max` records, after the idle timeout, or on
 * request.
 */
export class ConsumeTracker {
  readonly #max: number;
  readonly #idleMs: number | undefined;
  readonly #isCaughtUp: () => Promise<boolean>;
  readonly #abort = new AbortController();
  #count = 0;
  #lastActivityAt = performance.now();
  #lastProgressAt = 0;
  #timer: NodeJS.Timeout | undefined;
  #isPaused = false;
  #isIncomplete = false;
  /** A reconnect restarts the idle timeout. */
  readonly #onConnected = () => this.addRecords(0);

  /** `isCaughtUp` reports whether all existing records have arrived. It rejects if the node does not respond in time. */
  constructor(max: number, idleMs: number | undefined, isCaughtUp: () => Promise<boolean>) {
    this.#max = max;
    this.#idleMs = idleMs;
    this.#isCaughtUp = isCaughtUp;
    subscribe(connectionOpenChannel, this.#onConnected);
  }

  /** Starts or restarts the idle timeout. */
  startIdleTimer(): void {
    this.#lastActivityAt = performance.now();
    this.#scheduleIdleCheck();
  }

  /** Whether the read ended while records may remain, because the node or its disk did not respond. */
  get isIncomplete(): boolean {
    return this.#isIncomplete;
  }

  /** Waits for stdout to drain. The idle timeout is suspended meanwhile, because no records can be consumed. */
  async pauseUntil(drained: Promise<void>): Promise<void> {
    this.#isPaused = true;
    await drained;
    this.#isPaused = false;
    this.startIdleTimer();
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get count(): number {
    return this.#count;
  }

  get remaining(): number {
    return this.#max - this.#count;
  }

  addRecords(count: number): void {
    this.#count += count;
    this.#lastActivityAt = performance.now();
  }

  /** A position has moved without a record. The read is still idle, but a long search for a match has not stalled. */
  noteProgress(): void {
    this.#lastProgressAt = performance.now();
  }

  end(): void {
    clearTimeout(this.#timer);
    unsubscribe(connectionOpenChannel, this.#onConnected);
    this.#abort.abort();
  }

  // The timer is rescheduled when it fires, rather than on every batch.
  #scheduleIdleCheck(): void {
    clearTimeout(this.#timer);
    if (this.#idleMs === undefined || this.#isPaused || this.#abort.signal.aborted) return;
    const remainingMs = this.#lastActivityAt + this.#idleMs - performance.now();
    if (remainingMs <= 0) void this.#checkCaughtUp();
    else this.#timer = setTimeout(() => this.#scheduleIdleCheck(), Math.min(remainingMs, 2 ** 31 - 1));
  }

  /**
   * Called when the idle timeout expires. Ends the read if it has caught up. Otherwise the node, the partition's shard or
   * its disk is slow, so keep waiting up to a limit.
   */
  async #checkCaughtUp(): Promise<void> {
    const lastActivityAt = this.#lastActivityAt;
    const isCaughtUp = await this.#isCaughtUp().catch(() => undefined);
    if (this.#abort.signal.aborted) return;
    if (this.#lastActivityAt !== lastActivityAt) return this.#scheduleIdleCheck();
    const waitedMs = performance.now() - Math.max(lastActivityAt + (this.#idleMs ?? 0), this.#lastProgressAt);
    if (isCaughtUp === false && waitedMs < stallTimeoutMs) {
      this.#timer = setTimeout(() => void this.#checkCaughtUp(), recheckIntervalMs);
      return;
    }
    this.#isIncomplete = isCaughtUp !== true;
    this.end();
  }
}
