// Declares Prometheus metrics, and computes where their values are in a thread's shared memory (buffer.ts). A *series* is a
// metric with one combination of labels, and a *word* is one double in that memory. The layout follows from the definitions
// alone, so the thread that writes the values and the one that reads them agree on it.

export type Kind = 'counter' | 'gauge' | 'histogram';

export interface Metric<K extends Kind = Kind> {
  readonly kind: K;
  /** The name, which ends in its unit. The exposition adds the prefix, and `_total` for a counter. */
  readonly name: string;
  readonly help: string;
  /** Every label combination that can occur. They are fixed in advance, so that updates allocate nothing. */
  readonly series: readonly Readonly<Record<string, string>>[];
  /** Upper bounds of a histogram's buckets, ascending. */
  readonly bounds: readonly number[];
}

const unlabelled = [{}] as const;

export function counter(name: string, help: string, series: Metric['series'] = unlabelled): Metric<'counter'> {
  return { kind: 'counter', name, help, series, bounds: [] };
}

export function gauge(name: string, help: string, series: Metric['series'] = unlabelled): Metric<'gauge'> {
  return { kind: 'gauge', name, help, series, bounds: [] };
}

export function histogram(name: string, help: string, bounds: readonly number[], series = unlabelled): Metric<'histogram'> {
  return { kind: 'histogram', name, help, series, bounds };
}

/** One series for each value of a label. */
export function valuesOf(label: string, values: readonly string[]): Metric['series'] {
  return values.map((value) => ({ [label]: value }));
}

/** From 100 µs to 10 s, with three buckets per decade. */
export const latencyBounds = [1e-4, 2e-4, 5e-4, 1e-3, 2e-3, 5e-3, 1e-2, 2e-2, 5e-2, 0.1, 0.2, 0.5, 1, 2, 5, 10] as const;

export type MetricDefinitions = Readonly<Record<string, Metric>>;

export function fullName({ kind, name }: Metric): string {
  return `millrace_${name}${kind === 'counter' ? '_total' : ''}`;
}

/** Number of words per series. */
export function wordsPerSeries(metric: Metric): number {
  return metric.kind === 'histogram' ? metric.bounds.length + 2 : 1;
}

/** The start index of each metric's words, and the total number of words. */
export function layoutOf(definitions: MetricDefinitions): {
  readonly starts: Readonly<Record<string, number>>;
  readonly words: number;
} {
  const starts: Record<string, number> = {};
  let words = 0;
  for (const [key, metric] of Object.entries(definitions)) {
    starts[key] = words;
    words += wordsPerSeries(metric) * metric.series.length;
  }
  return { starts, words };
}
