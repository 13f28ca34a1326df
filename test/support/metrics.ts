import { once } from 'node:events';
import { get } from 'node:http';
import { get as getWithTls } from 'node:https';
import { text } from 'node:stream/consumers';

/** Metric values, keyed by the series name as printed by /metrics. */
export type Metrics = ReadonlyMap<string, number>;

export async function metricsOf(url: string, headers: Readonly<Record<string, string>> = {}): Promise<Metrics> {
  return parse(await (await fetch(`${url}/metrics`, { headers })).text());
}

/** Scrapes a node over TLS, with the login of a client. */
export async function secureMetricsOf(
  address: string,
  { ssl, auth }: { ssl: { ca: string }; auth: { username: string; password: string } },
): Promise<Metrics> {
  const request = getWithTls(`https://${address}/metrics`, { ...ssl, auth: `${auth.username}:${auth.password}`, agent: false });
  const [response] = await once(request, 'response');
  return parse(await text(response));
}

/**
 * Returns metrics that include everything that any gateway did before this call. A gateway publishes its counters
 * periodically and when it serves /metrics, so one request is current only for the thread that the kernel gave it to. This
 * opens new connections until every gateway has served one. `auth` is `user:password`.
 */
export async function currentMetricsOf(url: string, auth?: string): Promise<Metrics> {
  const request = async () => {
    const [response] = await once(get(`${url}/metrics`, { agent: false, auth }), 'response');
    return parse(await text(response));
  };
  const served = (metrics: Metrics, gateway: string) => totalOf('millrace_gateway_http_requests_total', metrics, gateway);
  const first = await request();
  const gateways = [...new Set([...first.keys()].flatMap((series) => series.match(/gateway="\d+"/) ?? []))];
  let metrics = first;
  // One increase could belong to an earlier request that was counted late.
  while (gateways.some((gateway) => served(metrics, gateway) < served(first, gateway) + 2)) metrics = await request();
  return metrics;
}

function parse(exposition: string): Metrics {
  const lines = exposition.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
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

/** Sums the series of a metric over all threads, optionally only those with `label`. Throws if there is no such series. */
export function totalOf(name: string, metrics: Metrics, label = ''): number {
  const found = [...metrics].filter(([series]) => series.split('{')[0] === name && series.includes(label));
  if (found.length === 0) throw new Error(`the node reports no metric ${name} ${label}`);
  return found.reduce((sum, [, value]) => sum + value, 0);
}
