import type { Clock } from '../../model/ports.js';
import type { Crc32c } from '../../wire/records/crc32c.js';
import { type Backoff, backoffMs } from './backoff.js';
import type { Random } from './clock.js';
import type { Codecs } from './compression/codec.js';
import type { Connection } from './connection/connection.js';
import { MillraceError } from './errors.js';
import type { Observer } from './observer.js';
import type { RecentTopics } from './recent-topics.js';

/** Dependencies shared by a client's producers, consumers and admin client. */
export interface Context {
  readonly connection: Connection;
  readonly clock: Clock;
  readonly random: Random;
  readonly codecs: Codecs;
  readonly recentTopics: RecentTopics;
  readonly crc32c: Crc32c;
  readonly observe: Observer;
  readonly retryBackoff: Backoff;
  /** How long `close` waits for a lost connection to come back. */
  readonly closeTimeoutMs: number;
}

export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.after(delayMs, resolve));
}

/** Runs `attempt`, retrying with backoff until it succeeds, throws a non-retriable error or `timeoutMs` expires. */
export async function withRetries<T>(
  context: Context,
  timeoutMs: number,
  attempt: (remainingMs: number) => Promise<T>,
): Promise<T> {
  const { clock, random, retryBackoff } = context;
  const deadline = clock.monotonicMs() + timeoutMs;
  for (let attempts = 0; ; attempts++) {
    try {
      return await attempt(Math.max(1, deadline - clock.monotonicMs()));
    } catch (error) {
      if (!(error instanceof MillraceError) || !error.retriable) throw error;
      const delay = Math.max(error.retryAfterMs, backoffMs(retryBackoff, attempts, random));
      if (clock.monotonicMs() + delay >= deadline) throw error;
      await sleep(clock, delay);
    }
  }
}
