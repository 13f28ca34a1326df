// Reads a node's metrics from shared memory for the health conditions, as Prometheus would: by name, and summed by a label.

import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import { latencyBounds } from '@millrace/common/metrics/definitions';
import { type StoredSeries, storedSeries } from '@millrace/common/metrics/exposition';

type ByLabel = ReadonlyMap<string, number>;

/** Recent increases are measured over this time, so that a problem ends soon after its cause. */
export const recentMs = 30_000;
/** A window has up to this many samples, so it is up to a sixth longer than asked for. */
const samplesPerWindow = 6;

const sumOf = (values: Iterable<number>) => [...values].reduce((sum, value) => sum + value, 0);

/**
 * Metrics are named without `millrace_` and `_total`. An increase is measured over a sliding *window*, whose samples are taken by
 * the calls that ask for it. So the caller must ask for each increase regularly.
 */
export class Readings {
  readonly #series: ReadonlyMap<string, readonly StoredSeries[]>;
  readonly #windows = new Map<string, { readonly atMs: number; readonly totals: ByLabel }[]>();
  readonly #monotonicMs: () => number;

  constructor(buffers: readonly MetricsBuffer[], monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs;
    this.#series = Map.groupBy(buffers.flatMap(storedSeries), ({ metric }) => metric.name);
  }

  #named(name: string): readonly StoredSeries[] {
    const series = this.#series.get(name);
    if (series === undefined) throw new Error(`no thread has the metric ${name}`);
    return series;
  }

  #by(name: string, label: string, valueOfWords = (words: Float64Array) => words[0] ?? 0): ByLabel {
    const sums = new Map<string, number>();
    for (const { labels, words } of this.#named(name)) {
      const value = labels[label] ?? '';
      sums.set(value, (sums.get(value) ?? 0) + valueOfWords(words));
    }
    return sums;
  }

  sum(name: string): number {
    return sumOf(this.#by(name, '').values());
  }

  max(name: string): number {
    return Math.max(...this.#named(name).map(({ words }) => words[0] ?? 0));
  }

  /** The increase of a counter, or of its series with one of these values of a label. */
  increase(name: string, windowMs = recentMs, label = '', values: readonly string[] = ['']): number {
    const increases = this.increasesBy(name, label, windowMs);
    return sumOf(values.map((value) => increases.get(value) ?? 0));
  }

  increasesBy(name: string, label: string, windowMs = recentMs): ByLabel {
    return this.increasesOf(`${name} ${label}`, this.#by(name, label), windowMs);
  }

  /** The increases of any totals that were 0 when the process started. `key` identifies them from one call to the next. */
  increasesOf(key: string, totals: ByLabel, windowMs = recentMs): ByLabel {
    const atMs = this.#monotonicMs();
    const samples = this.#windows.get(`${key} ${windowMs}`) ?? [{ atMs: -Infinity, totals: new Map() as ByLabel }];
    this.#windows.set(`${key} ${windowMs}`, samples);
    if (atMs - (samples.at(-1)?.atMs ?? 0) >= windowMs / samplesPerWindow) samples.push({ atMs, totals });
    while ((samples[1]?.atMs ?? atMs) <= atMs - windowMs) samples.shift();
    return new Map([...totals].map(([label, total]) => [label, total - (samples[0]?.totals.get(label) ?? 0)]));
  }

  /** The recent observations of a latency histogram, for each value of the label. */
  latencies(name: string, label: string, slowSeconds: (typeof latencyBounds)[number]) {
    // A histogram has a count for each bound and for the rest, and then the sum of its observations.
    const increases = (from: number, to?: number) =>
      this.increasesOf(
        `${name} ${from}`,
        this.#by(name, label, (words) => sumOf(words.subarray(from, to))),
      );
    const slow = increases(latencyBounds.indexOf(slowSeconds) + 1, -1);
    const seconds = increases(-1);
    return [...increases(0, -1)].map(([value, count]) => ({
      value,
      slowShare: (slow.get(value) ?? 0) / Math.max(1, count),
      meanMs: count === 0 ? undefined : (1000 * (seconds.get(value) ?? 0)) / count,
    }));
  }
}
