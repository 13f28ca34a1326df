import { sleep } from '@millrace/common/async';
import { aNumber, checkOptions, checkRange, timerMsMax } from './arguments.js';
import { whenDisconnectedFor } from './connection/disconnect-timeout.js';
import type { Context } from './context.js';
import { closedError, connectionLost, type MillraceError, timedOut } from './errors.js';

// The graceful shutdown that request servers (`client.serve`) and queue workers (`client.queue`) share. Closing has two steps.
// `wait` lets the running handlers end, and gives up at the caller's timeout, after too long without a connection, or when the
// client closes. `finish` then allows a short time for the last commit or acknowledgements.

export interface CloseOptions {
  /** How long to wait for running handlers. Their signals then abort, and other members repeat their work. */
  readonly timeoutMs?: number;
}

const finishMsMin = 1_000;

/** Decides how long a closing server or queue waits for its handlers. */
export class Drain {
  readonly #context: Context;
  readonly #gaveUp = Promise.withResolvers<MillraceError>();
  readonly #ended = Promise.withResolvers<void>();
  #hasGivenUp = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Applies the options of one call of `close`. The earliest timeout counts. */
  limit(options: CloseOptions): void {
    checkOptions('close', options, { timeoutMs: aNumber });
    if (options.timeoutMs === undefined) return;
    const timeoutMs = checkRange('timeoutMs', options.timeoutMs, 0, timerMsMax);
    void this.#ended.promise.then(this.#context.clock.after(timeoutMs, () => this.#gaveUp.resolve(timedOut('close', timeoutMs))));
  }

  /** Waits for `work`, or resolves with the reason for giving up. */
  async wait(work: Promise<unknown>): Promise<MillraceError | undefined> {
    const { connection, clock, closeTimeoutMs } = this.#context;
    const { promise, resolve } = this.#gaveUp;
    const cancels = [
      whenDisconnectedFor(connection, clock, closeTimeoutMs, () => resolve(connectionLost(connection.lastFailure))),
      connection.listen({ onEnd: () => resolve(closedError('the client')) }),
    ];
    const reason = await Promise.race([work.then(() => undefined), promise]);
    for (const cancel of cancels) cancel();
    this.#ended.resolve();
    this.#hasGivenUp = reason !== undefined;
    return reason;
  }

  /** Waits for the last requests to the node, but not for long: without them, the group only waits for the session timeout. */
  async finish(requests: Promise<unknown>): Promise<void> {
    const { clock, closeTimeoutMs } = this.#context;
    const ended = new AbortController();
    await Promise.race([requests, sleep(clock, Math.max(finishMsMin, this.#hasGivenUp ? 0 : closeTimeoutMs), ended.signal)]);
    ended.abort();
  }
}
