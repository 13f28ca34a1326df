// Builds the body of a /metrics response. It reads the values that each thread keeps in shared memory (buffer.ts), where a *word*
// is one double, and adds those that are computed at scrape time (registry.ts).

import type { MetricsBuffer } from './buffer.js';
import { fullName, layoutOf, type Metric, wordsPerSeries } from './definitions.js';
import type { MetricsRegistry } from './registry.js';

export const expositionType = 'text/plain; version=0.0.4; charset=utf-8';

type Labels = Readonly<Record<string, string>>;

/**
 * Renders all metrics in the Prometheus text format. Each metric appears once, with its HELP and TYPE lines followed by its
 * series from all buffers.
 */
export function exposition(registry: MetricsRegistry): string {
  const families = new Map<string, string[]>();
  for (const { metric, labels, words } of registry.buffers.flatMap(storedSeries)) {
    const lines = family(families, metric);
    if (metric.kind === 'histogram') lines.push(...histogramLines(metric, labels, words));
    else lines.push(line(fullName(metric), labels, words[0] ?? 0));
  }
  for (const { metric, samples } of registry.collected()) {
    const lines = family(families, metric);
    for (const { labels, value } of samples) lines.push(line(fullName(metric), labels, value));
  }
  return `${[...families.values()].flat().join('\n')}\n`;
}

function family(families: Map<string, string[]>, metric: Metric): string[] {
  const name = fullName(metric);
  return families.getOrInsertComputed(name, () => [
    `# HELP ${name} ${metric.help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')}`,
    `# TYPE ${name} ${metric.kind}`,
  ]);
}

export interface StoredSeries {
  readonly metric: Metric;
  readonly labels: Labels;
  /** A live view of the shared memory. */
  readonly words: Float64Array;
}

export function storedSeries({ definitions, memory, labels, labelsByMetric }: MetricsBuffer): readonly StoredSeries[] {
  const { starts } = layoutOf(definitions);
  return Object.entries(definitions).flatMap(([key, metric]) =>
    metric.series.map((series, index) => ({
      metric,
      labels: { ...labels, ...labelsByMetric?.[key], ...series },
      words: new Float64Array(memory, 8 * ((starts[key] ?? 0) + index * wordsPerSeries(metric)), wordsPerSeries(metric)),
    })),
  );
}

function histogramLines(metric: Metric, labels: Labels, words: Float64Array): readonly string[] {
  const name = fullName(metric);
  let count = 0;
  const buckets = [...metric.bounds, Number.POSITIVE_INFINITY].map((bound, index) => {
    count += words[index] ?? 0;
    return line(`${name}_bucket`, { ...labels, le: number(bound) }, count);
  });
  return [...buckets, line(`${name}_sum`, labels, words.at(-1) ?? 0), line(`${name}_count`, labels, count)];
}

function line(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text)}"`);
  return `${name}${pairs.length > 0 ? `{${pairs.join(',')}}` : ''} ${number(value)}`;
}

function number(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf';
  if (value === Number.NEGATIVE_INFINITY) return '-Inf';
  return String(value);
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n');
}
