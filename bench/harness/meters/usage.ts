import type { HeadlineMetrics } from '../../scenarios/definition.js';
import type { Measurement, Numbers } from '../measurement.js';
import { perRun } from '../statistics.js';
import { isVariant } from '../variants.js';
import type { ProcessUsage } from './processes.js';

/** The resources that the server and the client used during one run. */
export interface ResourceUsage {
  /** Usage of the server process. */
  readonly server: Omit<ProcessUsage, 'wallSeconds'>;
  /** CPU time of the kernel's storage threads. Measured only in runs that write. */
  readonly kernelSeconds?: number;
  readonly client: Pick<ProcessUsage, 'cpuSeconds' | 'wallSeconds'>;
}

/** The unit of work by which usage is normalized. */
export type Unit = 'gb' | 'million' | 'start';

/** Total CPU time caused by the server: its process plus the kernel's storage threads. */
export function serverSeconds({ server, kernelSeconds = 0 }: ResourceUsage): number {
  return server.cpuSeconds + kernelSeconds;
}

/**
 * Returns the usage metrics that every server comparison must report for each variant, per unit of work. `unitsIn` returns
 * the number of units that a run completed.
 */
export function usageNumbers<Run extends ResourceUsage>(
  variant: string,
  runs: readonly Run[],
  unit: Unit,
  unitsIn: (run: Run) => number,
): Numbers {
  const per = (spent: (run: Run) => number) => perRun(runs, (run) => spent(run) / unitsIn(run));
  const hasKernel = runs.some(({ kernelSeconds }) => kernelSeconds !== undefined);
  return {
    [`${variant}_process_per_${unit}`]: per(({ server }) => server.cpuSeconds),
    ...(hasKernel ? { [`${variant}_kernel_per_${unit}`]: per(({ kernelSeconds = 0 }) => kernelSeconds) } : {}),
    [`${variant}_switches_per_${unit}`]: per(({ server }) => server.switches),
    [`${variant}_resident_mib`]: perRun(runs, ({ server }) => server.residentKib / 1024),
    [`${variant}_client_per_${unit}`]: per(({ client }) => client.cpuSeconds),
    // client-bound.ts uses this to detect that the client was the bottleneck.
    [`${variant}_client_share_of_a_core`]: perRun(runs, ({ client }) => client.cpuSeconds / client.wallSeconds),
  };
}

/**
 * Returns the compared variants that lack server usage metrics, which means that their scenario forgot to call
 * `usageNumbers`.
 */
export function unmeteredVariants({ ours, peer }: HeadlineMetrics, numbers: Measurement['numbers']): readonly string[] {
  if (peer === undefined || numbers[peer] === undefined || peer.endsWith('_cpu_us')) return [];
  const variants = [ours, peer].map((metric) => metric.split('_')[0] ?? '').filter(isVariant);
  return variants.filter((variant) => !Object.keys(numbers).some((metric) => metric.startsWith(`${variant}_switches_per_`)));
}
