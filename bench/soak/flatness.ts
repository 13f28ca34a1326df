import { median } from '../harness/statistics.js';

/** A node's resource usage at one point in a soak test. */
export interface Sample {
  readonly seconds: number;
  readonly residentMib: number;
  readonly descriptors: number;
}

export interface Flatness {
  readonly isFlat: boolean;
  /** One line for each resource that was checked. */
  readonly findings: readonly string[];
}

/** The initial share of the samples is ignored, because rings, caches and the heap are still filling. */
const warmUpShare = 0.25;
const growthShareMax = 0.1;
const growthMibMax = 8;
const descriptorsGrowthMax = 16;
const samplesMin = 8;

/**
 * Decides whether resource usage is flat. After the first quarter, a least-squares line through the memory samples may rise
 * by at most 10% of their median or 8 MiB, whichever is more. The median descriptor count of the last quarter may exceed that
 * of the second quarter by at most 16. Single samples are dozens higher while clients reconnect or files are replaced.
 */
export function flatnessOf(samples: readonly Sample[]): Flatness {
  const settled = samples.slice(Math.floor(samples.length * warmUpShare));
  if (settled.length < samplesMin) return { isFlat: false, findings: [`${settled.length} samples are too few to show a trend`] };
  const resident = median(settled.map(({ residentMib }) => residentMib));
  const growth = growthOf(settled);
  const allowed = Math.max(growthMibMax, resident * growthShareMax);
  const isMemoryFlat = growth <= allowed;
  const quarter = Math.floor(samples.length / 4);
  const medianOf = (some: readonly Sample[]) => median(some.map(({ descriptors }) => descriptors));
  const [second, last] = [medianOf(samples.slice(quarter, quarter * 2)), medianOf(samples.slice(-quarter))];
  const areDescriptorsFlat = last - second <= descriptorsGrowthMax;
  return {
    isFlat: isMemoryFlat && areDescriptorsFlat,
    findings: [
      `memory ${isMemoryFlat ? 'is flat' : 'GROWS'}: median ${resident.toFixed(0)} MiB, trend ${growth.toFixed(1)} MiB, ${allowed.toFixed(1)} allowed`,
      `descriptors ${areDescriptorsFlat ? 'are flat' : 'GROW'}: median ${second} in the second quarter, ${last} in the last`,
    ],
  };
}

/** Returns the rise of the least-squares line from the first sample to the last. */
function growthOf(samples: readonly Sample[]): number {
  const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length;
  const [seconds, mib] = [samples.map((sample) => sample.seconds), samples.map(({ residentMib }) => residentMib)];
  const [meanSeconds, meanMib] = [mean(seconds), mean(mib)];
  const covariance = mean(samples.map((sample) => (sample.seconds - meanSeconds) * (sample.residentMib - meanMib)));
  const variance = mean(seconds.map((second) => (second - meanSeconds) ** 2));
  return variance === 0 ? 0 : (covariance / variance) * (Math.max(...seconds) - Math.min(...seconds));
}
