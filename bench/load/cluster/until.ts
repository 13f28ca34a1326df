import { setTimeout as sleep } from 'node:timers/promises';

const pollIntervalMs = 100;

/**
 * Polls `obstacle` until it returns `undefined`. A rejection counts as an obstacle.
 * Returns the last obstacle if the time runs out first.
 */
export async function until(
  secondsMax: number,
  obstacle: () => Promise<string | undefined> | string | undefined,
): Promise<string | undefined> {
  const endMs = performance.now() + secondsMax * 1000;
  for (;;) {
    const found = await (async () => obstacle())().catch(String);
    if (found === undefined || performance.now() >= endMs) return found;
    await sleep(pollIntervalMs);
  }
}
