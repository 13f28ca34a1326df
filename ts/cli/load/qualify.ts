// The standard loads of `millrace qualify`, and the overall answer that follows from their results.

import { isRateSustained, type LoadResult, msText, saturated, saturatedNode } from '../../load/result.js';
import { Threads } from '../../load/run.js';
import { megabytesText, pagesText, problemsOf } from '../../load/summary.js';
import { countText, defaultWorkload, presets } from '../../load/workload.js';
import type { ExitReason } from '../../model/exit-codes.js';
import type { Terminal } from '../command.js';
import type { Row } from '../doctor/format.js';
import type { Cluster } from './options.js';
import { interruption, runWithProgress, verdictOf } from './output.js';

const oneClient = { subscriptions: 0, warmupSeconds: 1 };
const loads = {
  steady: { ...oneClient, rate: 1000, recordSize: 100, partitions: 1 },
  ingest: { ...oneClient, rate: 0, sizeMax: 2 * 2 ** 30 },
  throughput: presets.throughput,
  services: presets.services,
  dashboard: presets.dashboard,
};

/** Runs each load for up to `seconds` and `sizeMax` bytes. If one fails, this prints why, and returns the exit reason. */
export async function runStandardLoads(
  { cluster, kafka }: { readonly cluster: Cluster; readonly kafka: string },
  { seconds, sizeMax, coresCount }: { readonly seconds: number; readonly sizeMax: number; readonly coresCount: number },
  terminal: Terminal,
): Promise<readonly LoadResult[] | ExitReason> {
  const signal = interruption(terminal);
  const results: LoadResult[] = [];
  for (const [name, load] of Object.entries(loads)) {
    const workload = {
      ...defaultWorkload,
      ...load,
      name,
      replicationFactor: 1,
      durability: 'fsync' as const,
      durationSeconds: seconds,
    };
    if (workload.rate === 0) workload.sizeMax = Math.min(workload.sizeMax || sizeMax, sizeMax);
    // The clients get up to half of the cores.
    const threads = new Threads(name in presets ? Math.min(8, Math.ceil(coresCount / 2)) : 1);
    const target: Cluster['target'] = name === 'throughput' ? { protocol: 'kafka', bootstrap: [kafka] } : cluster.target;
    const result = await runWithProgress({ ...cluster, workload, label: name, threads, target, signal }, terminal);
    if (result === undefined) return 'failed';
    if (problemsOf(result).length > 0) return verdictOf(result, terminal);
    results.push(result);
  }
  return results;
}

/** What the host sustains, what limits it, and what to change, most important first. */
export interface Answer {
  readonly sustains: string;
  readonly limit: string;
  readonly changes: readonly string[];
}

const loadFromOutside = 'run millrace load from other machines to find the limit of the node alone';

/** The limit and its remedy, for the resources of the metric `millrace_bottleneck`. */
const limits: Readonly<Record<string, readonly [limit: string, change: string]>> = {
  cores: [
    "The cores, which the node shared with the test's clients.",
    `For more throughput, add cores. First ${loadFromOutside}.`,
  ],
  'data-thread': [
    "The node's busiest data thread.",
    'For more throughput, raise --shards if cores are idle, or use faster cores.',
  ],
  disk: ['The drive.', 'For more throughput, use a faster drive, or add drives to --data.'],
  memory: ["The node's memory for requests.", 'For more throughput, raise --memory.'],
  clients: ["The test's clients, so the node can do more.", `Next, ${loadFromOutside}.`],
};
const noLimit = ['Unknown: no resource was saturated.', `Next, ${loadFromOutside}.`] as const;

/** The node's own diagnosis lags by a few seconds, so a short load may only have the generator's. */
function limitingResource(result: LoadResult): string | undefined {
  const [generator] = result.generators;
  if ((generator?.machineBusy ?? 0) >= saturated) return 'cores';
  return saturatedNode(result)?.resource ?? ((generator?.threadBusy ?? 0) >= saturated ? 'clients' : undefined);
}

/** `warnings` are the reasons why the whole run should be repeated. */
export function answerOf(results: readonly LoadResult[], checks: readonly Row[], warnings: readonly string[]): Answer {
  const resultOf = (name: keyof typeof loads) => results.find(({ label }) => label === name) as LoadResult;
  const [throughput, steady, dashboard] = [resultOf('throughput'), resultOf('steady'), resultOf('dashboard')];
  const p99Ms = steady.latency.acknowledgement?.p99Ms;
  const missed = results.filter((result) => !isRateSustained(result)).map(({ label }) => label);
  const sustains = [
    `${countText(throughput.rate)} records/s of 1 KiB (${megabytesText(throughput.rate, throughput)}), synced and consumed, on one node without replication.`,
    p99Ms !== undefined && `At ${countText(steady.workload.rate)} records/s, 99 % are acknowledged within ${msText(p99Ms)}.`,
    dashboard?.pages && `${countText(dashboard.workload.subscriptions)} pages: ${pagesText(dashboard)}.`,
    missed.length > 0 && `It did not keep up with these loads: ${missed.join(', ')}.`,
  ];
  const [limit, remedy] = limits[limitingResource(throughput) ?? ''] ?? noLimit;
  const fixes = checks.filter(({ verdict }) => verdict !== 'ok').map(({ check, advice }) => `${check}: ${advice}`);
  return { sustains: sustains.filter(Boolean).join(' '), limit, changes: [...warnings, remedy, ...fixes] };
}

/** The answer as pairs of a heading and a text. */
export function answerRows({ sustains, limit, changes }: Answer): readonly (readonly [string, string])[] {
  return [
    ['This host sustains', sustains],
    ['It is limited by', limit],
    ...changes.map((change, index) => [index === 0 ? 'What to change' : '', change] as const),
  ];
}
