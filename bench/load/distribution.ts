/** A latency histogram and time series, in the format that the native load generator prints. */
export interface Distribution {
  /** Buckets as [lower bound in ms, count]. Each extends to the next bound. */
  readonly histogram: readonly Bucket[];
  /** One time series per run, with a point for every quarter second that had samples. */
  readonly timeSeries: readonly (readonly TimeSeriesPoint[])[];
}

export type Bucket = readonly [ms: number, count: number];
/** The start of the interval in seconds, and its latency percentiles in milliseconds. */
export type TimeSeriesPoint = readonly [second: number, p50: number, p99: number, max: number];

/** Merges the distributions of all runs of a variant. All histograms share the same bucket bounds. */
export function mergeDistributions(runs: readonly Distribution[]): Distribution {
  const counts = new Map<number, number>();
  for (const [ms, count] of runs.flatMap(({ histogram }) => histogram)) counts.set(ms, (counts.get(ms) ?? 0) + count);
  return { histogram: [...counts].sort(([a], [b]) => a - b), timeSeries: runs.flatMap(({ timeSeries }) => timeSeries) };
}
