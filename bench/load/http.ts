import { createHistogram } from 'node:perf_hooks';
import autocannon, { type Client, type Options } from 'autocannon';
import { meter } from '../harness/meters/processes.js';
import type { ResourceUsage } from '../harness/meters/usage.js';

export const connections = 32;

export interface HttpRequest extends Pick<Options, 'method' | 'headers' | 'body'> {
  readonly path: string;
}

export interface HttpRun extends ResourceUsage {
  readonly requests: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** Repeats one request with autocannon, in a closed loop. */
export async function runHttpLoad(
  pid: number,
  port: number,
  { path, ...request }: HttpRequest,
  seconds: number,
): Promise<HttpRun> {
  const [serverMeter, clientMeter] = [meter(pid), meter(process.pid)];
  // Keep a separate histogram, because autocannon's percentiles are whole milliseconds.
  const microseconds = createHistogram();
  const setupClient = (client: Client) =>
    void client.on('response', (_status, _size, ms) => microseconds.record(Math.ceil(ms * 1000)));
  const url = `http://127.0.0.1:${port}${path}`;
  const result = await autocannon({ url, connections, duration: seconds, setupClient, ...request });
  const { requests, errors, non2xx } = result;
  const [server, client] = [serverMeter(), clientMeter()];
  if (errors + non2xx > 0) throw new Error(`${path}: ${errors} requests got no response and ${non2xx} were rejected`);
  return {
    server,
    client,
    requests: requests.total,
    perSecond: requests.total / result.duration,
    p50Ms: microseconds.percentile(50) / 1000,
    p99Ms: microseconds.percentile(99) / 1000,
  };
}
