/** Metric values, keyed by the series name as printed by /metrics. */
export type Metrics = ReadonlyMap<string, number>;

export async function metricsOf(url: string): Promise<Metrics> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), Number(line.slice(line.lastIndexOf(' ') + 1))]));
}

/** Sums a metric over all threads, grouped by the value of `label`. Zero values are omitted. */
export function valuesBy(label: string, name: string, metrics: Metrics): Readonly<Record<string, number>> {
  const sums: Record<string, number> = {};
  for (const [series, value] of metrics) {
    const found = series.startsWith(`${name}{`) && value > 0 ? new RegExp(`[{,]${label}="([^"]*)"`).exec(series)?.[1] : undefined;
    if (found !== undefined) sums[found] = (sums[found] ?? 0) + value;
  }
  return sums;
}
