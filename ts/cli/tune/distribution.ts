import type { Distribution } from './measurements.js';

const bucketCount = 100;

/** Summarizes samples as the midpoints of 100 equal-sized buckets. */
export function toDistribution(samples: readonly number[]): Distribution {
  const sorted = [...samples].sort((one, other) => one - other);
  const midpoints = Array.from(
    { length: bucketCount },
    (_, part) => sorted[Math.floor(((2 * part + 1) * sorted.length) / bucketCount / 2)],
  );
  return midpoints.filter((midpoint) => midpoint !== undefined);
}

/** The sorted distribution of the sum of two independent latencies. */
export function convolve(one: Distribution, other: Distribution): readonly number[] {
  return one.flatMap((first) => other.map((second) => first + second)).sort((less, more) => less - more);
}

export function quantileOf(sorted: readonly number[], fraction: number): number {
  return sorted[Math.floor((sorted.length - 1) * fraction)] ?? 0;
}
