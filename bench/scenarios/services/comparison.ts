// Measures the cases that share one pair of freshly started systems, Millrace and a peer.
//
// 1. Each system in turn gets 20 s of the warm-up case. Its first ten seconds are reported with that case, as `fresh_` metrics.
// 2. Each case then gets one unmeasured second, followed by interleaved runs.

import type { Fields, Numbers } from '../../harness/measurement.js';
import { meter, type Pids } from '../../harness/meters/processes.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../../harness/meters/usage.js';
import { printMeasurement, runCountOf, type ScenarioContext } from '../../harness/scenario.js';
import { interleave, percentile, perRun, ratiosPerRun } from '../../harness/statistics.js';
import { meterUntilFlushed } from '../../load/kafka/variant.js';
import { startServiceClient } from '../../load/services/service-client.js';
import { isAvailable, missingPeersOf, type Peer } from '../../peers/outcome.js';

type Client = ReturnType<typeof startServiceClient>;

interface Sample {
  readonly latenciesMs: readonly number[];
  readonly sentCount: number;
}

interface Load {
  run(seconds: number): Promise<Sample>;
  /** Called after the last run. It rejects if the system's state is wrong. */
  verify?(): Promise<unknown>;
  /** Called after the clients have disconnected. */
  cleanUp?(): Promise<unknown>;
}

export interface System {
  readonly name: string;
  readonly pid: Pids;
  /** Connects the two clients for a case. Their processes serve all cases, and so stay warm. */
  prepare(caseName: string, sender: Client, receiver: Client): Promise<Load>;
  end(): Promise<unknown>;
}

interface Comparison {
  readonly scenario: string;
  readonly warmUpCase: string;
  readonly cases: readonly string[];
  readonly labels: Fields;
  readonly ours: System;
  readonly peer: Peer<System>;
}

type MeteredSample = ResourceUsage & Sample;

export async function compare(context: ScenarioContext, { scenario, warmUpCase, cases, labels, ours, peer }: Comparison) {
  const [freshSeconds, runSeconds] = context.isQuick ? [1, 1] : [10, 3];
  const systems = isAvailable(peer) ? [ours, peer.value] : [ours];
  const variants = systems.map((system) => ({ ...system, clients: [startServiceClient(), startServiceClient()] as const }));
  for (const caseName of new Set([warmUpCase, ...cases])) {
    const trials = [];
    const fresh = [];
    for (const { name, pid, clients, prepare } of variants) {
      const load = await prepare(caseName, ...clients);
      const measure = (seconds: number) => meterRun(pid, clients, context.directory, () => load.run(seconds));
      if (caseName === warmUpCase) fresh.push({ name, runs: [await measure(freshSeconds)] });
      await load.run(caseName === warmUpCase ? freshSeconds : 1);
      trials.push({ name, clients, load, measure, runs: [] as MeteredSample[] });
    }
    if (cases.includes(caseName)) {
      await interleave(trials, runCountOf(context), async ({ measure, runs }) => void runs.push(await measure(runSeconds)));
      for (const { load } of trials) await load.verify?.();
      const usage = trials.map(({ name, runs }) => usageNumbers(name, runs, 'million', millionsIn));
      const numbers = Object.assign({ runs: runCountOf(context) }, numbersOf('', trials), numbersOf('fresh_', fresh), ...usage);
      printMeasurement(scenario, caseName, { ...labels, ...missingPeersOf([peer]), ...numbers });
    }
    for (const { clients, load } of trials) {
      for (const client of clients) await client.call('close');
      await load.cleanUp?.();
    }
  }
  for (const client of variants.flatMap(({ clients }) => clients)) client.kill();
  await Promise.all(systems.map((system) => system.end()));
}

/** The client usage is that of the busier process, which is the one that can be the bottleneck. */
async function meterRun(
  pid: Pids,
  clients: readonly Client[],
  directory: string,
  work: () => Promise<Sample>,
): Promise<MeteredSample> {
  const { result, ...spent } = await meterUntilFlushed(pid, directory, async () => {
    const meters = clients.map((client) => meter(client.pid));
    const sample = await work();
    return { ...sample, client: meters.map((read) => read()).reduce((a, b) => (a.cpuSeconds > b.cpuSeconds ? a : b)) };
  });
  return { ...result, ...spent };
}

const millionsIn = ({ sentCount }: MeteredSample) => sentCount / 1e6;

const metrics = [
  ['p50', 'ms', ({ latenciesMs }: MeteredSample) => percentile(latenciesMs, 0.5)],
  ['p99', 'ms', ({ latenciesMs }: MeteredSample) => percentile(latenciesMs, 0.99)],
  ['max', 'ms', ({ latenciesMs }: MeteredSample) => percentile(latenciesMs, 1)],
  ['rate', 'per_s', ({ sentCount, client }: MeteredSample) => sentCount / client.wallSeconds],
  ['cpu', 'per_million', (run: MeteredSample) => serverSeconds(run) / millionsIn(run)],
] as const;

function numbersOf(
  phase: string,
  results: readonly { readonly name: string; readonly runs: readonly MeteredSample[] }[],
): Numbers {
  const [ours, peer] = results;
  return Object.fromEntries(
    metrics.flatMap(([metric, unit, pick]) => [
      ...(ours && peer ? [[`${phase}${metric}_ratio`, ratiosPerRun(ours.runs, peer.runs, pick)]] : []),
      ...results.map(({ name, runs }) => [`${name}_${phase}${metric}_${unit}`, perRun(runs, pick)]),
    ]),
  );
}
