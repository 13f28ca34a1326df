import type { Numbers } from '../../harness/measurement.js';
import { perRun } from '../../harness/statistics.js';
import type { ReadResult } from '../generator.js';

/** CPU time has a resolution of 10 ms, so a read shorter than ten such ticks may appear to cost nothing. */
const meteredSecondsMin = 0.1;

/** True if the read lasted long enough to measure its CPU time. */
export const isMetered = ({ seconds }: ReadResult) => seconds >= meteredSecondsMin;

/** Returns the per-run metrics of reading the data back. */
export function readNumbers(name: string, runs: readonly (ReadResult | undefined)[]): Numbers {
  const reads = runs.filter((read) => read !== undefined);
  if (reads.length === 0) return {};
  const rates = { [`${name}_mb_per_s`]: perRun(reads, ({ megabytesPerSecond }) => megabytesPerSecond) };
  if (!reads.every(isMetered)) return rates;
  return {
    ...rates,
    [`${name}_cpu_per_gb`]: perRun(reads, ({ serverPerGigabyte }) => serverPerGigabyte),
    [`${name}_client_per_gb`]: perRun(reads, ({ clientPerGigabyte }) => clientPerGigabyte),
    [`${name}_client_share_of_a_core`]: perRun(reads, ({ clientShare }) => clientShare),
  };
}
