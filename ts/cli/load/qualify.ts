// Measures the workloads that `millrace tune` predicts, for `millrace qualify`, `load qualify` and `tune --verify`.

import { openDriver } from '../../load/generator.js';
import { type LoadResult, msText, percentText } from '../../load/result.js';
import { Threads } from '../../load/run.js';
import { problemsOf, type Table, warningsOf } from '../../load/summary.js';
import { countText, defaultWorkload, type Workload } from '../../load/workload.js';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import type { ExitReason } from '../../model/exit-codes.js';
import type { Terminal } from '../command.js';
import type { FoundProfile } from '../hardware-profiles.js';
import type { Measurements } from '../tune/measurements.js';
import { type Prediction, predict } from '../tune/predict.js';
import { ingest, steady, type WorkloadName } from '../tune/workloads.js';
import { UsageError } from '../usage-error.js';
import type { Cluster } from './options.js';
import { interruption, runWithProgress, tableText, verdictOf } from './output.js';

/**
 * The predictions are for one client thread, one replica and no consumer. Reading the records afterwards is the catch-up
 * workload.
 */
const common = { ...defaultWorkload, replicationFactor: 1, durability: 'fsync', subscriptions: 0, warmupSeconds: 1 } as const;
const predictedWorkloads: readonly Workload[] = [
  { ...common, name: 'steady', rate: steady.ratePerSecond, recordSize: steady.valueSize, partitions: 1 },
  {
    ...common,
    name: 'ingest',
    rate: 0,
    recordSize: ingest.recordSize,
    partitions: ingest.partitions,
    sizeMax: 2 * ingest.sizeMax,
  },
];

/** A workload, by default with one client thread and the cluster's own protocol. */
export interface Load {
  readonly workload: Workload;
  readonly threadsCount?: number;
  readonly target?: Cluster['target'];
}

export const predictedLoads: readonly Load[] = predictedWorkloads.map((workload) => ({ workload }));

/** One predicted figure, beside its measured value. */
interface Figure {
  readonly workload: WorkloadName;
  readonly figure: 'rate' | 'p50Ms' | 'p99Ms';
  readonly predicted: number;
  readonly measured: number;
}

export function predictionsOf({ file, profile }: FoundProfile): readonly Prediction[] {
  try {
    return predict(profile.measured as unknown as Measurements);
  } catch {
    throw new UsageError(`${file} lacks the measurements of this release's millrace tune; stop the node and run millrace tune`);
  }
}

/** What a hardware profile stores under `measured.qualification`. */
export interface Qualification {
  readonly date: string | undefined;
  readonly figures: readonly Figure[];
  readonly warnings: readonly string[];
}

/** Runs each workload for `seconds`. If one fails, this prints why, and returns the exit reason. */
export async function qualify(
  cluster: Cluster,
  predictions: readonly Prediction[],
  seconds: number,
  terminal: Terminal,
  loads = predictedLoads,
): Promise<{ readonly qualification: Qualification; readonly results: readonly LoadResult[] } | ExitReason> {
  const driver = openDriver(cluster.target, { onFailure: () => undefined, onNote: () => undefined });
  const { nodesCount } = await driver.describeCluster().finally(() => driver.close());
  if (nodesCount > 1)
    throw new UsageError(`the predictions are for a single node on this machine, but the cluster has ${nodesCount}`);
  const signal = interruption(terminal);
  const results: LoadResult[] = [];
  for (const { workload, threadsCount = 1, target = cluster.target } of loads) {
    const test = {
      workload: { ...workload, durationSeconds: seconds },
      label: workload.name,
      threads: new Threads(threadsCount),
      target,
      signal,
    };
    const result = await runWithProgress({ ...cluster, ...test }, terminal);
    if (result === undefined) return 'failed';
    if (problemsOf(result).length > 0) return verdictOf(result, terminal);
    results.push(result);
  }
  const figures = predictions.flatMap((prediction) => figuresOf(prediction, results));
  const warnings = results.flatMap((result) => warningsOf(result).map((warning) => `${result.label}: ${warning}`));
  return { qualification: { date: results[0]?.startedAt, figures, warnings }, results };
}

export function withQualification(profile: HardwareProfile, qualification: Qualification): HardwareProfile {
  return { ...profile, measured: { ...profile.measured, qualification } };
}

function figuresOf(prediction: Prediction, results: readonly LoadResult[]): readonly Figure[] {
  const { workload } = prediction;
  const result = results.find(({ label }) => label === (workload === 'catch-up' ? 'ingest' : workload));
  const values: Partial<Record<Figure['figure'], number | undefined>> =
    workload === 'catch-up' ? { rate: result?.backlog?.rate } : { rate: result?.rate, ...result?.latency.acknowledgement };
  return (['rate', 'p50Ms', 'p99Ms'] as const).flatMap((figure) => {
    const measured = values[figure];
    return measured === undefined ? [] : { workload, figure, predicted: prediction[figure], measured };
  });
}

export function figuresTable({ figures }: Qualification): Table {
  const rows = figures.map(({ workload, figure, predicted, measured }) => [
    workload,
    { rate: 'records/s', p50Ms: 'p50', p99Ms: 'p99' }[figure],
    ...[predicted, measured].map(figure === 'rate' ? countText : msText),
    percentText(measured / predicted),
  ]);
  return [['workload', 'figure', 'predicted', 'measured', 'measured / predicted'], ...rows];
}

export function qualificationText(qualification: Qualification): string {
  return `${tableText(figuresTable(qualification))}${qualification.warnings.map((line) => `${line}\n`).join('')}`;
}
