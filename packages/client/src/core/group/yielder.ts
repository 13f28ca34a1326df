import { sleep } from '@millrace/common/async';
import type { Context } from '../context.js';

const intervalMs = 100;

/**
 * Lets the event loop run now and then. Buffered records are delivered in microtasks, so an application that never waits for I/O
 * would keep heartbeats and revocations from being received.
 */
export class Yielder {
  readonly #context: Context;
  #yieldedAt = 0;
  #yielding: Promise<void> | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** The event loop has just run, so the next records need not wait for it. */
  noteYield(): void {
    this.#yieldedAt = this.#context.clock.monotonicMs();
  }

  yieldIfDue(): Promise<void> | undefined {
    const { clock, connection } = this.#context;
    if (clock.monotonicMs() - Math.max(this.#yieldedAt, connection.lastMessageMs) < intervalMs) return undefined;
    // A hidden tab delays timers, but not the response to a ping.
    this.#yielding ??= Promise.race([connection.request({ ping: {} }, 'pong').catch(() => undefined), sleep(clock, 0)]).then(
      () => {
        this.noteYield();
        this.#yielding = undefined;
      },
    );
    return this.#yielding;
  }
}
