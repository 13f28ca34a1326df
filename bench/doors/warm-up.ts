import type { Lap } from '../load.js';
import type { ScenarioRun } from '../scenario.js';
import type { Door } from './doors.js';

/** Under load Java compiles for half a minute, JavaScript for some seconds. */
const secondsOf = (name: Door['name']) => (name === 'kafka' ? 30 : 5);

/** As long as the kernel waits between two looks for what it has to write back: so every lap has one. */
const lapSeconds = 5;
const quickLapSeconds = 1;
/** Each side keeps until the end what it is sent: so many bytes in all laps. */
const keptSizeMax = 6 * 2 ** 30;

/** What is to come. */
interface Laps {
  readonly count: number;
  readonly batchSize: number;
}

/** Does small laps until nothing is left to compile, and answers the last. */
export async function untilCompiled<Small>(
  { isQuick }: ScenarioRun,
  name: Door['name'],
  smallLap: () => Promise<Small>,
): Promise<Small> {
  const until = performance.now() + (isQuick ? 0 : secondsOf(name) * 1000);
  let last = await smallLap();
  while (performance.now() < until) last = await smallLap();
  return last;
}

/** The same; answers how many batches each of the laps to come has, by the rate of the last. */
export async function warmUp(
  run: ScenarioRun,
  name: Door['name'],
  laps: Laps,
  smallLap: () => Promise<Pick<Lap, 'delivered' | 'wall_s'>>,
): Promise<number> {
  const last = await untilCompiled(run, name, smallLap);
  const count = (last.delivered / last.wall_s) * (run.isQuick ? quickLapSeconds : lapSeconds);
  return Math.ceil(Math.min(count, keptSizeMax / laps.count / laps.batchSize));
}
