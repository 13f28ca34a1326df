import { heartbeatsPerSession } from '@millrace/protocol/services';
import { Alarm } from './alarm.js';
import type { Deadlines } from './deadlines.js';

/**
 * Detects a client that has sent no heartbeat for its session timeout. It counts missed intervals and does not read a clock, so a
 * stall of this thread costs the client one interval, however long it lasts.
 */
export class SilenceWatch {
  readonly #alarm: Alarm;
  readonly #intervalMs: number;
  #missedCount = 0;

  constructor(deadlines: Deadlines, timeoutMs: number, onExpired: () => void, onMissed?: () => void) {
    this.#intervalMs = timeoutMs / heartbeatsPerSession;
    this.#alarm = new Alarm(deadlines, () => {
      if (++this.#missedCount === heartbeatsPerSession) return onExpired();
      this.#alarm.set(this.#intervalMs);
      onMissed?.();
    });
    this.restart();
  }

  restart(): void {
    this.#missedCount = 0;
    this.#alarm.set(this.#intervalMs);
  }

  cancel(): void {
    this.#alarm.cancel();
  }
}
