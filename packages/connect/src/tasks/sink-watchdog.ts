import { setTimeout as delay } from 'node:timers/promises';
import { systemClock } from '@millrace/common/clock';
import { StuckHandlers } from '@millrace/common/stuck-handlers';
import type { SinkConfig } from '../config/connector-config.js';
import type { Attempt } from './context.js';

const setting = 'consumer.override.max.poll.interval.ms';

/**
 * Fails a task when one call of its sink makes no progress for `max.poll.interval.ms`. The failure closes the task's consumer, so
 * its partitions move. `close` is not watched: it runs after the consumer has closed, and the supervisor limits the wait for it.
 */
export class SinkWatchdog {
  readonly #calls: StuckHandlers<string>;
  readonly #signal: AbortSignal;
  /** The sink's method that is running. They run one at a time. */
  #method: string | undefined;
  #backOffCount = 0;

  constructor({ config, context, fail }: Attempt<SinkConfig>) {
    const maxPollIntervalMs = config.sink[setting];
    const problem = `made no progress within ${setting} (${maxPollIntervalMs} ms); give slow calls a timeout, or raise that setting`;
    this.#signal = context.signal;
    this.#calls = new StuckHandlers<string>({
      clock: systemClock,
      maxPollIntervalMs,
      errorOf: (method) => new Error(`the sink's ${method} ${problem}`),
      isPaused: () => this.#backOffCount > 0,
      onStuck: fail,
      onUnstuck: () => undefined,
    });
  }

  async watch<T>(method: 'open' | 'assign' | 'write' | 'preCommit' | 'revoke', call: () => T): Promise<Awaited<T>> {
    this.#method = method;
    this.#calls.start(method);
    try {
      const result = await call();
      // An overdue call may have returned only because its signal aborted, so it must move no offset. A late task must still be
      // closed.
      if (this.#calls.error !== undefined && method !== 'open') throw this.#calls.error;
      return result;
    } finally {
      this.#method = undefined;
      this.#calls.end(method);
    }
  }

  /** Gives the running call the whole limit again. */
  renew(): void {
    if (this.#method !== undefined) this.#calls.start(this.#method);
  }

  async backOff(delayMs: number): Promise<void> {
    this.#backOffCount++;
    await delay(delayMs, undefined, { signal: this.#signal }).finally(() => this.#backOffCount--);
    this.renew();
  }

  close(): void {
    this.#calls.close();
  }
}
