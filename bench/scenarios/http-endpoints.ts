// What the HTTP endpoints of a node bear: autocannon with connections that ask again as soon as they have their answer.
//   node dist/bench/scenarios/http-endpoints.js --directory DIR --case "produce a record" [--quick]
import { join } from 'node:path';
import { createHistogram } from 'node:perf_hooks';
import autocannon, { type Client, type Options } from 'autocannon';
import { createTopic, guarantees, startMillrace } from '../node.js';
import { startUws } from '../peers/uws.js';
import { meter } from '../processes.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { type Used, usedNumbers } from '../used.js';

const topic = 'asked';
const connections = 32;
const records = `/api/v1/topics/${topic}/records`;
const produced = {
  path: `${records}?partition=0`,
  method: 'POST',
  headers: { 'content-type': 'application/octet-stream' },
  body: 'a'.repeat(100),
} as const;

interface Asked extends Pick<Options, 'method' | 'headers' | 'body'> {
  readonly path: string;
}

const endpoints = new Map<string, Asked>([
  ['readyz', { path: '/readyz' }],
  ['metrics', { path: '/metrics' }],
  ['produce a record', produced],
  ['read 100 records', { path: `/api/v1/topics/${topic}/partitions/0/records?from=0&limit=100` }],
]);

interface Lap extends Used {
  readonly requests: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

async function lap(pid: number, port: number, { path, ...request }: Asked, seconds: number): Promise<Lap> {
  const [serverMeter, clientMeter] = [meter(pid), meter(process.pid)];
  // Its own percentiles are whole milliseconds.
  const microseconds = createHistogram();
  const setupClient = (client: Client) =>
    void client.on('response', (_status, _size, ms) => microseconds.record(Math.ceil(ms * 1000)));
  const url = `http://127.0.0.1:${port}${path}`;
  const result = await autocannon({ url, connections, duration: seconds, setupClient, ...request });
  const { requests, errors, non2xx } = result;
  const [server, client] = [serverMeter(), clientMeter()];
  if (errors + non2xx > 0) throw new Error(`${path}: ${errors} requests without an answer, ${non2xx} refused`);
  return {
    server,
    client,
    requests: requests.total,
    perSecond: requests.total / result.duration,
    p50Ms: microseconds.percentile(50) / 1000,
    p99Ms: microseconds.percentile(99) / 1000,
  };
}

interface Side {
  readonly name: string;
  readonly pid: number;
  readonly port: number;
  readonly asked: Asked;
  readonly laps: Lap[];
}

async function measure(run: ScenarioRun, asked: Asked): Promise<void> {
  const seconds = run.isQuick ? 1 : 5;
  const node = await startMillrace(join(run.directory, 'data'));
  await createTopic(node, topic, 'replicated');
  const uws = await startUws('publish', run.directory);
  const ours: Side = { name: 'ours', pid: node.pid, port: node.port, asked, laps: [] };
  const bare: Side = { name: 'bare', pid: uws.pid, port: uws.port, asked: { path: '/' }, laps: [] };
  // There is something to read.
  await lap(ours.pid, ours.port, produced, 1);
  await takeTurns([ours, bare], lapsOf(run) + 1, async (side) => {
    side.laps.push(await lap(side.pid, side.port, side.asked, seconds));
  });
  // The first lap of each compiled its code.
  for (const { laps } of [ours, bare]) laps.shift();
  const numbers = [ours, bare].map(({ name, laps }) => ({
    [`${name}_requests_per_s`]: byLap(laps, ({ perSecond }) => perSecond),
    [`${name}_p50_ms`]: byLap(laps, ({ p50Ms }) => p50Ms),
    [`${name}_p99_ms`]: byLap(laps, ({ p99Ms }) => p99Ms),
    [`${name}_cpu_us`]: byLap(laps, ({ server, requests }) => (server.cpuSeconds / requests) * 1e6),
    ...usedNumbers(name, laps, 'million', ({ requests }) => requests / 1e6),
  }));
  printFigure('http-endpoints', run.case, {
    ...(asked === produced ? { ack: guarantees.replicated } : {}),
    peer: 'uWebSockets.js, an answer of five bytes',
    laps: ours.laps.length,
    connections,
    ...Object.assign({}, ...numbers),
    rate_ratio: ratiosByLap(ours.laps, bare.laps, ({ perSecond }) => perSecond),
  });
  await Promise.all([node.end(), uws.end()]);
}

const run = scenarioRun();
const asked = endpoints.get(run.case);
if (asked === undefined) throw new Error(`no case "${run.case}": ${[...endpoints.keys()].join(', ')}`);
await measure(run, asked);
