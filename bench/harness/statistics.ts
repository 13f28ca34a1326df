/**
 * Returns the median, which for an even count is the mean of the middle two. Returns NaN if the list is empty or contains
 * NaN.
 */
export function median(values: readonly number[]): number {
  if (values.some(Number.isNaN)) return Number.NaN;
  const sorted = values.toSorted((a, b) => a - b);
  const [low, high] = [sorted[Math.floor((sorted.length - 1) / 2)], sorted[Math.floor(sorted.length / 2)]];
  return low === undefined || high === undefined ? Number.NaN : (low + high) / 2;
}

/** Returns the smallest value that at least this share of the values does not exceed, or NaN if the list is empty. */
export function percentile(values: readonly number[], share: number): number {
  return Float64Array.from(values).sort()[Math.ceil(values.length * share) - 1] ?? Number.NaN;
}

/** Returns the largest deviation from the median as a share of it, or `undefined` for fewer than two values. */
export function spreadOf(values: readonly number[]): number | undefined {
  if (values.length < 2) return undefined;
  const middle = median(values);
  return middle === 0 ? 0 : Math.max(...values.map((value) => Math.abs(value / middle - 1)));
}

/** Formats the spread of the runs as a suffix for their median. */
export function formatSpread(runs: readonly number[] = []): string {
  return spreadSuffix(spreadOf(runs));
}

export function spreadSuffix(spread: number | undefined): string {
  return spread === undefined ? '' : ` ±${(spread * 100).toFixed(0)}%`;
}

/** Extracts one value per run. A measurement shows the median and stores all values: see measurement.ts. */
export function perRun<Run>(runs: readonly Run[], pick: (run: Run) => number): readonly number[] {
  return runs.map(pick);
}

/** Returns the ratio within each pair of adjacent runs, so that other load on the machine affects both variants alike. */
export function ratiosPerRun<Run>(ours: readonly Run[], peer: readonly Run[], pick: (run: Run) => number): readonly number[] {
  return ours.flatMap((run, index) => (peer[index] === undefined ? [] : [pick(run) / pick(peer[index])]));
}

/** Interleaves the runs of the variants, and reverses their order in every other round. */
export async function interleave<Variant>(
  variants: readonly Variant[],
  runs: number,
  run: (variant: Variant) => Promise<void>,
): Promise<void> {
  for (let index = 0; index < runs; index++) {
    for (const variant of index % 2 === 0 ? variants : variants.toReversed()) await run(variant);
  }
}
