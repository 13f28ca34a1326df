import { Semaphore } from '@millrace/common/semaphore';
import type { Net } from '../../native/net.js';

/**
 * Allocates buffers for frames that are too large for the receive pool. Requests are served in FIFO order from a fixed
 * memory budget.
 */
export class OversizeBuffers {
  readonly #net: Net;
  readonly #wake: () => void;
  readonly #budget: Semaphore;
  /** Ids of the buffers that are waiting for memory or currently hold it. */
  readonly #active = new Set<number>();

  /** `wake` schedules a tick, for socket work that no event would otherwise trigger. */
  constructor(net: Net, sizeMax: number, wake: () => void) {
    this.#net = net;
    this.#wake = wake;
    this.#budget = new Semaphore(sizeMax);
  }

  onRequested(bufferId: number, size: number): void {
    this.#active.add(bufferId);
    this.#budget.reserve(size, () => {
      if (!this.#net.grantOversizeBuffer(bufferId, new Uint8Array(size))) this.onReturned(bufferId, size);
      else this.#wake();
    });
  }

  onReturned(bufferId: number, size: number): void {
    if (this.#active.delete(bufferId)) this.#budget.release(size);
  }
}
