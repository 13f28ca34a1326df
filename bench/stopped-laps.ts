import type { Numbers } from './figure.js';
import type { Lap } from './load.js';
import { ticksPerSecond } from './processes.js';
import { type CpuTimes, timesNow } from './stolen.js';

/** Of a lap: a standstill that is longer comes near to being its p99. */
const stillShareMax = 0.005;
/** Of a standstill: the host's time is counted in ticks. */
const explainedShare = 0.8;
const triesMax = 4;

type Timed = Pick<Lap, 'max_ms' | 'wall_s'>;

/** So often the host stopped the machine in its place. */
export type Retaken<L> = L & { readonly stops: number };

/**
 * A lap of latencies, taken again where a standstill decides its p99 and the host of a virtual machine took as much time meanwhile: some stop
 * a core for a tenth of a second, whoever runs there. A standstill that the host does not explain stays, and so does the last try.
 */
export async function unlessStopped<L extends Timed>(
  take: () => Promise<L>,
  now: () => CpuTimes = timesNow,
): Promise<Retaken<L>> {
  for (let stops = 0; ; stops++) {
    const before = now();
    const lap = await take();
    const stolenMs = ((now().stolen - before.stolen) / ticksPerSecond) * 1000;
    const isStopped = lap.max_ms > lap.wall_s * 1000 * stillShareMax && stolenMs >= lap.max_ms * explainedShare;
    if (!isStopped) return { ...lap, stops };
    if (stops + 1 === triesMax) return { ...lap, stops: triesMax };
  }
}

export function stoppedNumbers(side: string, laps: readonly Retaken<unknown>[]): Numbers {
  return { [`${side}_laps_stopped`]: laps.reduce((sum, { stops }) => sum + stops, 0) };
}
