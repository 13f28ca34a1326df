import type { Numbers } from '../figure.js';
import type { Reading } from '../load.js';
import { byLap } from '../statistics.js';

/** CPU time is told in hundredths of a second: what is read in less than ten of them may seem to cost nothing. */
const meteredSecondsMin = 0.1;

/** Of what was read back, lap by lap. */
export function readNumbers(name: string, laps: readonly (Reading | undefined)[]): Numbers {
  const reads = laps.filter((read) => read !== undefined);
  if (reads.length === 0) return {};
  const rates = { [`${name}_mb_per_s`]: byLap(reads, ({ megabytesPerSecond }) => megabytesPerSecond) };
  if (reads.some(({ seconds }) => seconds < meteredSecondsMin)) return rates;
  return {
    ...rates,
    [`${name}_cpu_per_gb`]: byLap(reads, ({ serverPerGigabyte }) => serverPerGigabyte),
    [`${name}_client_per_gb`]: byLap(reads, ({ clientPerGigabyte }) => clientPerGigabyte),
    [`${name}_client_share_of_a_core`]: byLap(reads, ({ clientShare }) => clientShare),
  };
}
