import type { Clock } from '../../../model/ports.js';

const checkEveryMs = 500;
/** When pushes of latest values have stopped for this long, a ping tells a quiet topic from a stalled link. */
const pingAfterMs = 1_500;
const responseMsMax = 2_000;

export interface SilencePorts {
  readonly clock: Clock;
  ping(): void;
  /** A ping has gone unanswered. Nothing has arrived since `sinceMs`, on the monotonic clock. */
  onSilence(sinceMs: number): void;
}

/** Notices a link that delivers nothing, long before the connection is given up, so that tables can report it. */
export class SilenceWatch {
  readonly #ports: SilencePorts;
  #lastMessageMs = 0;
  /** When the first ping after the last message was sent. */
  #pingMs: number | undefined;
  #needsPing = false;
  #cancelTimer: (() => void) | undefined;

  constructor(ports: SilencePorts) {
    this.#ports = ports;
  }

  onMessage(isLatestValues: boolean): void {
    this.#lastMessageMs = this.#ports.clock.monotonicMs();
    this.#pingMs = undefined;
    this.#needsPing ||= isLatestValues;
    this.#schedule();
  }

  onPing(): void {
    this.#pingMs ??= this.#ports.clock.monotonicMs();
    this.#needsPing = false;
    this.#schedule();
  }

  stop(): void {
    this.#cancelTimer?.();
    [this.#cancelTimer, this.#pingMs, this.#needsPing] = [undefined, undefined, false];
  }

  #schedule(): void {
    if (this.#needsPing || this.#pingMs !== undefined)
      this.#cancelTimer ??= this.#ports.clock.after(checkEveryMs, () => this.#check());
  }

  #check(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    this.#cancelTimer = undefined;
    if (this.#pingMs !== undefined && nowMs - this.#pingMs >= responseMsMax) {
      this.#pingMs = undefined;
      this.#ports.onSilence(this.#lastMessageMs);
    } else if (this.#needsPing && nowMs - this.#lastMessageMs >= pingAfterMs) this.#ports.ping();
    this.#schedule();
  }
}
