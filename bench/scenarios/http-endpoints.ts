// Throughput of a node's HTTP endpoints, measured with autocannon in a closed loop.
// ```
// node dist/bench/scenarios/http-endpoints.js --directory DIR --case "produce a record" [--quick]
// ```
import { join } from 'node:path';
import { usageNumbers } from '../harness/meters/usage.js';
import { createTopic, guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { connections, type HttpRequest, type HttpRun, runHttpLoad } from '../load/http.js';
import { startBareServer } from '../peers/bare.js';

const topic = 'asked';
const records = `/api/v1/topics/${topic}/records`;
const produced = {
  path: `${records}?partition=0`,
  method: 'POST',
  headers: { 'content-type': 'application/octet-stream' },
  body: 'a'.repeat(100),
} as const;

const endpoints = new Map<string, HttpRequest>([
  ['produce a record', produced],
  ['read 100 records', { path: `/api/v1/topics/${topic}/partitions/0/records?from=0&limit=100` }],
]);

interface Variant {
  readonly name: string;
  readonly pid: number;
  readonly port: number;
  readonly endpoint: HttpRequest;
  readonly runs: HttpRun[];
}

async function measure(context: ScenarioContext, endpoint: HttpRequest): Promise<void> {
  const seconds = context.isQuick ? 1 : 5;
  const node = await startMillrace(join(context.directory, 'data'));
  await createTopic(node, topic, 'buffered');
  const bareServer = await startBareServer();
  const ours: Variant = { name: 'ours', pid: node.pid, port: node.port, endpoint, runs: [] };
  const bare: Variant = { name: 'bare', pid: bareServer.pid, port: bareServer.port, endpoint: { path: '/' }, runs: [] };
  // Produce first, so that there are records to read.
  await runHttpLoad(ours.pid, ours.port, produced, 1);
  await interleave([ours, bare], runCountOf(context) + 1, async (variant) => {
    variant.runs.push(await runHttpLoad(variant.pid, variant.port, variant.endpoint, seconds));
  });
  // Discard each variant's first run, which was JIT warm-up.
  for (const { runs } of [ours, bare]) runs.shift();
  const numbers = [ours, bare].map(({ name, runs }) => ({
    [`${name}_requests_per_s`]: perRun(runs, ({ perSecond }) => perSecond),
    [`${name}_p50_ms`]: perRun(runs, ({ p50Ms }) => p50Ms),
    [`${name}_p99_ms`]: perRun(runs, ({ p99Ms }) => p99Ms),
    [`${name}_cpu_us`]: perRun(runs, ({ server, requests }) => (server.cpuSeconds / requests) * 1e6),
    ...usageNumbers(name, runs, 'million', ({ requests }) => requests / 1e6),
  }));
  printMeasurement('http-endpoints', context.case, {
    ...(endpoint === produced ? { ack: guarantees.buffered } : {}),
    peer: 'node:http, a five-byte response',
    runs: ours.runs.length,
    connections,
    ...Object.assign({}, ...numbers),
    rate_ratio: ratiosPerRun(ours.runs, bare.runs, ({ perSecond }) => perSecond),
  });
  await Promise.all([node.end(), bareServer.end()]);
}

const context = parseScenarioContext();
const endpoint = endpoints.get(context.case);
if (endpoint === undefined)
  throw new Error(`unknown case "${context.case}": expected one of ${[...endpoints.keys()].join(', ')}`);
await measure(context, endpoint);
