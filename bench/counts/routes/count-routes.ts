// Counts how often a data thread enters JavaScript on each route of routes.ts, on three nodes with two shards each at
// 1,000 records/s, without security and with that of `millrace init --secure`. It also counts the SDK's function calls.
// ```
// node dist/bench/counts/routes/count-routes.js [--only TEXT] [--seconds N]
// ```
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Client, type ConnectOptions, connect } from '@millrace/client';
import { type Cluster, ofNode } from '../../harness/cluster.js';
import { startMillraceCluster } from '../../harness/node.js';
import { sleep } from '../../harness/scenario.js';
import { columnsOf } from '../../report/table.js';
import { SecuredCluster } from '../../soak/cluster.js';
import { type Route, routes, type Traffic } from './routes.js';

const recordsPerSecond = 1000;
/** A route may enter JavaScript once in 200 records. That includes the thread's timers. */
const entriesPerSecondMax = recordsPerSecond / 200;
/** A view also has two barriers a second, however many records there are. Each takes a timer, a metadata sync and a call. */
const entriesPerSecondMaxOf = ({ name }: Route) => entriesPerSecondMax + (name.includes('table') ? 6 : 0);
const [warmUpSeconds, extraSecondsMax, idleMs, singlesCount] = [3, 20, 1000, 100];

interface Target {
  readonly cluster: Cluster;
  readonly login?: ConnectOptions;
}

const { values } = parseArgs({ options: { only: { type: 'string', default: '' }, seconds: { type: 'string', default: '3' } } });
const directory = mkdtempSync(join(tmpdir(), 'millrace-routes-'));
const inspector = new Session();

/** How often each thread of the cluster has entered JavaScript, and when its node reported that count. */
function readEntries({ pid }: Cluster): readonly { readonly time: number; readonly count: number }[] {
  return pid.flatMap((each) => {
    const { time, counts } = JSON.parse(readFileSync(join(directory, `entries-${each}`), 'utf8'));
    return (counts as number[]).map((count) => ({ time, count }));
  });
}

/** Returns a function that gives each thread's entries per second since this call. */
function startCounting(cluster: Cluster): () => readonly number[] {
  const before = readEntries(cluster);
  return () =>
    readEntries(cluster).map(
      ({ time, count }, at) => (1000 * (count - (before[at]?.count ?? 0))) / (time - (before[at]?.time ?? 0)),
    );
}

/** The calls of the SDK and its libraries since the last call of this function. Node's own are left out. */
async function takeSdkCalls(): Promise<number> {
  const { result } = await inspector.post('Profiler.takePreciseCoverage');
  const functions = result.filter(({ url }) => /\/(packages|node_modules)\//.test(url)).flatMap((script) => script.functions);
  return functions.reduce((sum, { ranges }) => sum + (ranges[0]?.count ?? 0), 0);
}

/** Sends records in an open loop, and waits until they have arrived. */
async function sendRange({ send, untilReceived }: Traffic, from: number, count: number): Promise<void> {
  const [startMs, acks] = [performance.now(), [] as Promise<unknown>[]];
  for (let index = 0; index < count; index++) {
    const earlyMs = startMs + (index / recordsPerSecond) * 1000 - performance.now();
    if (earlyMs > 0) await sleep(Math.ceil(earlyMs));
    acks.push(send(from + index));
  }
  await Promise.all([...acks, untilReceived?.(from + count - 1)]);
}

async function countRoute({ cluster, login }: Target, route: Route) {
  const clients: Client[] = [];
  const connectTo = async (nodeId: number, options?: ConnectOptions) => {
    const address = `${login ? 'wss' : 'ws'}://127.0.0.1:${ofNode(cluster.nodes, nodeId).gatewayPort}`;
    const client = await connect(address, { ...login, ...options, directConnections: false });
    clients.push(client);
    return client;
  };
  const [{ admin }, topic] = [await connectTo(1), route.name.replace(/\W+/g, '-')];
  const configs = {
    durability: route.isSynced ? 'fsync' : 'buffered',
    'cleanup.policy': route.isCompacted ? 'compact' : 'delete',
  };
  await admin.createTopic(topic, {
    partitions: route.partitions ?? 1,
    replicationFactor: route.entry === 'node without a replica' ? 1 : 3,
    configs,
  });
  const leader = (await admin.describeTopic(topic)).partitions[0]?.leaderId ?? 0;
  const entry = route.entry === undefined ? leader : (leader % 3) + 1;
  const traffic = await route.start({ topic, admin, connect: (options) => connectTo(entry, options) });

  let sentCount = 0;
  const send = async (count: number) => {
    await sendRange(traffic, sentCount, count);
    sentCount += count;
  };
  await send(warmUpSeconds * recordsPerSecond);
  const busyRates = startCounting(cluster);
  await send(Number(values.seconds) * recordsPerSecond);
  // Background work, such as a scrub, comes in bursts that dominate a few seconds. A longer period gives it its true share.
  let busy = busyRates();
  for (let seconds = 0; seconds < extraSecondsMax && Math.max(...busy) > entriesPerSecondMaxOf(route); seconds++)
    busy = await send(recordsPerSecond).then(busyRates);
  const idle = await sleep(idleMs).then(startCounting(cluster));
  // These records go one at a time, so that none shares a batch.
  await takeSdkCalls();
  for (let index = 0; index < singlesCount; index++) await send(1);
  const sdkCalls = (await takeSdkCalls()) / singlesCount;
  await Promise.all(clients.splice(1).map((client) => client.close()));
  // The scrub of this topic would count against the next route.
  await admin.deleteTopic(topic);
  await clients[0]?.close();
  return { all: Math.max(...busy), aboveIdle: Math.max(...busy.map((rate, at) => rate - (idle[at] ?? 0))), sdkCalls };
}

async function startTarget(isSecured: boolean): Promise<Target> {
  if (!isSecured) return { cluster: await startMillraceCluster(join(directory, 'open'), '--shards', '2') };
  const { processes, adminTarget } = await SecuredCluster.start(join(directory, 'secured'));
  return { cluster: processes, login: { ssl: adminTarget.ssl, auth: adminTarget.auth } as ConnectOptions };
}

function verdictOf(route: Route, all: number): string {
  // Timers always run, so no entries at all mean that the meter is broken.
  return all > 0 && all <= entriesPerSecondMaxOf(route) ? 'native' : 'FAILED';
}

async function countAll(): Promise<string[][]> {
  const rows: string[][] = [];
  for (const isSecured of [false, true]) {
    const nameOf = ({ name }: Route) => `${isSecured ? 'secured' : 'open'}: ${name}`;
    const chosen = routes.filter((route) => nameOf(route).includes(values.only) && (isSecured || !route.needsSecurity));
    if (chosen.length === 0) continue;
    const target = await startTarget(isSecured);
    try {
      for (const route of chosen) {
        console.error(`counting ${nameOf(route)}`);
        const { all, aboveIdle, sdkCalls } = await countRoute(target, route);
        rows.push([nameOf(route), all.toFixed(1), aboveIdle.toFixed(1), sdkCalls.toFixed(0), verdictOf(route, all)]);
      }
    } finally {
      await target.cluster.kill();
    }
  }
  return rows;
}

const meter = new URL('./entry-meter.js', import.meta.url);
meter.searchParams.set('directory', directory);
process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} --import=${meter.href}`;
inspector.connect();
await inspector.post('Profiler.enable');
await inspector.post('Profiler.startPreciseCoverage', { callCount: true });
const rows = await countAll().finally(() => rmSync(directory, { recursive: true, force: true }));
const failedCount = rows.filter((row) => row.at(-1) === 'FAILED').length;
console.log(columnsOf([['route', 'most entries/s of a thread', 'above idle', 'SDK calls per record', 'verdict'], ...rows]));
console.log(`${rows.length} run, ${failedCount} failed`);
process.exitCode = failedCount === 0 && rows.length > 0 ? 0 : 1;
