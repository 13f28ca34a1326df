import type { Clock } from '@millrace/common/clock';

const checkEveryMs = 500;
/** When the pushes of a table or a stream have stopped for this long, a ping tells a quiet topic from a stalled link. */
const pingAfterMs = 1_500;
const responseMsMax = 2_000;
/** Every node is isolated for a moment when the controller dies, so a shorter isolation is ignored. */
const isolatedMsMin = 5_000;

export interface StallPorts {
  readonly clock: Clock;
  ping(): void;
  /** Pushes may be missing since `sinceMs`, on the monotonic clock. */
  onStall(sinceMs: number): void;
}

/**
 * Detects a link that delivers nothing, or an isolated node, while the connection is still open, so that tables can become stale.
 */
export class StallWatch {
  readonly #ports: StallPorts;
  #lastMessageMs = 0;
  /** When the first ping after the last message was sent. */
  #pingMs: number | undefined;
  #needsPing = false;
  #pingAfterMs = pingAfterMs;
  /** When the first of the consecutive pongs arrived that report the node as isolated. */
  #isolatedSinceMs: number | undefined;
  isIsolated = false;
  #cancelTimer: (() => void) | undefined;

  constructor(ports: StallPorts) {
    this.#ports = ports;
  }

  get lastMessageMs(): number {
    return this.#lastMessageMs;
  }

  onMessage(): void {
    this.#lastMessageMs = this.#ports.clock.monotonicMs();
    this.#pingMs = undefined;
  }

  /** A crowded node asks for fewer pings with `paceMs`. */
  expectPushes(paceMs = 0): void {
    this.#pingAfterMs = Math.max(pingAfterMs, paceMs / 3);
    this.#needsPing = true;
    this.#schedule();
  }

  onPing(): void {
    this.#pingMs ??= this.#ports.clock.monotonicMs();
    this.#needsPing = false;
    this.#schedule();
  }

  onPong(isIsolated: boolean): void {
    const nowMs = this.#ports.clock.monotonicMs();
    const sinceMs = this.#isolatedSinceMs ?? nowMs;
    this.#isolatedSinceMs = isIsolated ? sinceMs : undefined;
    this.isIsolated = isIsolated && nowMs - sinceMs >= isolatedMsMin;
    if (this.isIsolated) this.#ports.onStall(sinceMs);
  }

  stop(): void {
    this.#isolatedSinceMs = undefined;
    this.isIsolated = false;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#pingMs = undefined;
    this.#needsPing = false;
  }

  #schedule(): void {
    if (this.#needsPing || this.#pingMs !== undefined)
      this.#cancelTimer ??= this.#ports.clock.after(checkEveryMs, () => this.#check());
  }

  #check(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    this.#cancelTimer = undefined;
    if (this.#pingMs !== undefined && nowMs - this.#pingMs >= Math.max(responseMsMax, this.#pingAfterMs)) {
      this.#pingMs = undefined;
      this.#ports.onStall(this.#lastMessageMs);
    } else if (this.#needsPing && nowMs - this.#lastMessageMs >= this.#pingAfterMs) this.#ports.ping();
    this.#schedule();
  }
}
