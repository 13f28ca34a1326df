import type { ClockJump } from '../groups/machine/retention.js';
import type { Now } from '../groups/machine/step-context.js';

/**
 * Detects forward corrections of the wall clock. A machine may boot with its clock years behind until it syncs with a time
 * server, and anything stamped before the correction would then look old enough to expire.
 */
export class ClockJumpDetector {
  /** Wall-clock time minus monotonic time. */
  #aheadMs: number;
  #fromMs: number;

  constructor({ monotonicMs, wallMs }: Now) {
    this.#aheadMs = wallMs - monotonicMs;
    this.#fromMs = wallMs;
  }

  /** Whether `detect` would now report a jump. */
  isPending({ monotonicMs, wallMs }: Now, intervalMs: number): boolean {
    return wallMs - Math.floor(monotonicMs + this.#aheadMs) > intervalMs;
  }

  /**
   * Returns the forward jump since the last check, which was `intervalMs` ago. Smaller jumps are ignored, because
   * timestamps from before and after them cannot be told apart.
   */
  detect({ monotonicMs, wallMs }: Now, intervalMs: number): ClockJump | undefined {
    const toMs = Math.floor(monotonicMs + this.#aheadMs);
    const byMs = wallMs - toMs;
    const fromMs = this.#fromMs;
    this.#aheadMs = wallMs - monotonicMs;
    if (Math.abs(byMs) <= intervalMs) return undefined;
    this.#fromMs = wallMs;
    return byMs < 0 ? undefined : { fromMs, toMs, byMs };
  }
}
