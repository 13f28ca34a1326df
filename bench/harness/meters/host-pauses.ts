import type { LoadRun } from '../../load/generator.js';
import type { Numbers } from '../measurement.js';
import { ticksPerSecond } from './processes.js';
import { type CpuTimes, timesNow } from './steal-time.js';

/** A stall longer than this share of a run comes close to determining its p99. */
const stallShareMax = 0.005;
/** Share of a stall that steal time must cover to explain it. It is below 1 because steal time is counted in coarse ticks. */
const explainedShare = 0.8;
const attemptsMax = 4;

type Timed = Pick<LoadRun, 'max_ms' | 'wall_s'>;

/** A run, with the number of attempts in which the host paused the VM. */
export type WithHostPauses<L> = L & { readonly pauses: number };

/**
 * Performs a latency run, and repeats it if a stall determines its p99 and steal time accounts for that stall. Some hosts
 * pause a core for 100 ms regardless of what runs on it. A run with a stall that steal time does not explain is kept, and
 * so is the last attempt.
 */
export async function retryOnHostPause<L extends Timed>(
  measure: () => Promise<L>,
  now: () => CpuTimes = timesNow,
): Promise<WithHostPauses<L>> {
  for (let pauses = 0; ; pauses++) {
    const before = now();
    const run = await measure();
    const stolenMs = ((now().stolen - before.stolen) / ticksPerSecond) * 1000;
    const wasPaused = run.max_ms > run.wall_s * 1000 * stallShareMax && stolenMs >= run.max_ms * explainedShare;
    if (!wasPaused) return { ...run, pauses };
    if (pauses + 1 === attemptsMax) return { ...run, pauses: attemptsMax };
  }
}

export function hostPauseNumbers(variant: string, runs: readonly WithHostPauses<unknown>[]): Numbers {
  return { [`${variant}_runs_paused`]: runs.reduce((sum, { pauses }) => sum + pauses, 0) };
}
