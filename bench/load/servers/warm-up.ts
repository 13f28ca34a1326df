import type { ScenarioContext } from '../../harness/scenario.js';
import type { LoadRun } from '../generator.js';
import type { ServerUnderTest } from './servers.js';

/** Under load, JIT compilation takes half a minute for Java and a few seconds for JavaScript. */
const warmUpSecondsOf = (name: ServerUnderTest['name']) => (name === 'kafka' ? 30 : 5);

/** Equal to the kernel's periodic writeback interval, so that every run includes one writeback. */
const runSeconds = 5;
const quickRunSeconds = 1;
/** Limit on the bytes sent to a variant over all runs, because it stores them until the end. */
const storedSizeMax = 6 * 2 ** 30;

/** The measured runs that follow the warm-up. */
interface PlannedRuns {
  readonly count: number;
  readonly batchSize: number;
}

/** Repeats short runs until JIT compilation has settled, and returns the last one. */
export async function untilCompiled<Small>(
  { isQuick }: ScenarioContext,
  name: ServerUnderTest['name'],
  shortRun: () => Promise<Small>,
): Promise<Small> {
  const until = performance.now() + (isQuick ? 0 : warmUpSecondsOf(name) * 1000);
  let last = await shortRun();
  while (performance.now() < until) last = await shortRun();
  return last;
}

/** Warms up, then returns the number of batches for each measured run, based on the rate of the last warm-up run. */
export async function warmUp(
  context: ScenarioContext,
  name: ServerUnderTest['name'],
  runs: PlannedRuns,
  shortRun: () => Promise<Pick<LoadRun, 'delivered' | 'wall_s'>>,
): Promise<number> {
  const last = await untilCompiled(context, name, shortRun);
  const count = (last.delivered / last.wall_s) * (context.isQuick ? quickRunSeconds : runSeconds);
  return Math.ceil(Math.min(count, storedSizeMax / runs.count / runs.batchSize));
}
