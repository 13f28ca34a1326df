import type { Server } from '../harness/child-server.js';
import type { Numbers } from '../harness/measurement.js';
import { serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import type { ScenarioContext } from '../harness/scenario.js';
import { perRun } from '../harness/statistics.js';
import { LoadGenerator, type MeteredRun, meterWriteRun } from './generator.js';
import type { LoadSpec } from './wires.js';

/** Performs one closed-loop run of produce requests with the native load generator. */
export async function sendRequests(
  { native, directory }: ScenarioContext,
  { pid }: Pick<Server, 'pid'>,
  wire: LoadSpec,
  { count, window }: { readonly count: number; readonly window: number },
): Promise<MeteredRun> {
  const load = await LoadGenerator.start(native, wire.args);
  const run = await meterWriteRun(pid, directory, load, () => load.produce(count, window));
  await load.end();
  if (run.delivered !== count) throw new Error(`only ${run.delivered} of ${count} requests were acknowledged`);
  return run;
}

export const cpuMicrosecondsPerRequest = (run: MeteredRun) => (serverSeconds(run) / run.delivered) * 1e6;

export function requestNumbers(variant: string, runs: readonly MeteredRun[]): Numbers {
  return {
    [`${variant}_cpu_us`]: perRun(runs, cpuMicrosecondsPerRequest),
    [`${variant}_requests_per_s`]: perRun(runs, ({ delivered, wall_s }) => delivered / wall_s),
    [`${variant}_p99_ms`]: perRun(runs, ({ p99_ms }) => p99_ms),
    ...usageNumbers(variant, runs, 'million', ({ delivered }) => delivered / 1e6),
  };
}
