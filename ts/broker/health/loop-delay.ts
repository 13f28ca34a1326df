import { type Histogram, monitorEventLoopDelay } from 'node:perf_hooks';

const intervalMs = 100;
/** Reset the histogram after one minute, so that old samples do not hide the thread's current state. */
const ticksMax = 60_000 / intervalMs;

const ticks = monitorEventLoopDelay({ resolution: intervalMs });

/** Returns this thread's p99 event loop delay in seconds, over at most the last minute. Sampling starts with the first call. */
export function loopDelay(): number {
  ticks.enable();
  return loopDelayOf(ticks);
}

/** Computes the delay from the intervals between timer ticks, which is what Node records. */
export function loopDelayOf(times: Pick<Histogram, 'percentile' | 'count' | 'reset'>): number {
  const delay = Math.max(0, times.percentile(99) / 1e9 - intervalMs / 1000);
  if (times.count >= ticksMax) times.reset();
  return delay;
}
