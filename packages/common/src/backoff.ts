import type { Random } from './clock.js';

export interface Backoff {
  readonly initialMs: number;
  readonly maxMs: number;
}

/**
 * Exponential backoff with jitter. The delay doubles with each attempt (counted from 0), and half of it is random so that
 * clients that were disconnected together do not retry together.
 */
export function backoffMs({ initialMs, maxMs }: Backoff, attempt: number, random: Random): number {
  const delayMs = Math.min(maxMs, initialMs * 2 ** Math.min(attempt, 30));
  return delayMs / 2 + (delayMs / 2) * random();
}
