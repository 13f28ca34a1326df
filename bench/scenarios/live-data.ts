// Tables and filtered consumers, against NATS key-value watches, JetStream's filtered consumers and Centrifugo's channels.
//
// Values have 100 B. The subscribers run on this program's main thread, and each run ends when all of them hold the latest value
// of each of their keys. A wrong, repeated or missing value fails the case.
// ```
// node dist/bench/scenarios/live-data.js --directory DIR --case "first table" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import type { Server } from '../harness/child-server.js';
import type { Fields, Numbers } from '../harness/measurement.js';
import { meter, type Pids } from '../harness/meters/processes.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { type Durability, guarantees, startMillrace, startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { interleave, median, percentile, perRun, ratiosPerRun } from '../harness/statistics.js';
import { meterUntilFlushed } from '../load/kafka/variant.js';
import { type ClientName, topic } from '../load/live/clients.js';
import { LiveLoad } from '../load/live/live-load.js';
import { countKeys, type Keys, nowMs } from '../load/live/updates.js';
import { startSlowLink } from '../load/slow-link.js';
import { centrifugoVersion, startCentrifugo } from '../peers/centrifugo.js';
import { natsVersion, startNats } from '../peers/nats.js';
import { isAvailable, missingPeersOf, type Peer } from '../peers/outcome.js';
import { settle, waitFor } from './cluster/clusters.js';

const context = parseScenarioContext();
const { cache, directory, isQuick } = context;
const runsCount = runCountOf(context);
/** A quick run has a tenth of the subscribers, updates and rates. */
const scaled = (count: number) => (isQuick ? count / 10 : count);

type LiveServer = Server & { readonly port: number };

interface System {
  /** The prefix of its metric names. */
  readonly name: string;
  readonly client: ClientName;
  /** Starts the server, always on the same directory. */
  start(): Promise<Peer<LiveServer>>;
}

interface Variant<Run> extends System {
  server: LiveServer;
  readonly load: LiveLoad;
  readonly runs: Run[];
}

const addressOf = ({ port }: { readonly port: number }) => `127.0.0.1:${port}`;

function millrace(client: ClientName, durability: Durability, keyIndex = 'auto'): System {
  const name = keyIndex === 'off' ? 'plain' : 'ours';
  let hasTopic = false;
  const start = async () => {
    const node = await startMillrace(join(directory, name));
    const creator = await sdk.connect(node.address);
    if (!hasTopic) await creator.admin.createTopic(topic, { partitions: 1, configs: { durability, 'key.index': keyIndex } });
    hasTopic = true;
    await creator.close();
    return { value: node };
  };
  return { name, client, start };
}

const nats: System = { name: 'nats', client: 'watch', start: () => startNats(cache, join(directory, 'nats')) };
const jetstream: System = { ...nats, name: 'jetstream', client: 'filteredConsumer' };
const centrifugo: System = {
  name: 'centrifugo',
  client: 'channel',
  start: () => startCentrifugo(cache, join(directory, 'centrifugo')),
};
const natsWatches = `NATS ${natsVersion} key-value watches over its own protocol: page cache`;

interface Comparison<Run> {
  /** Millrace comes first. */
  readonly systems: readonly System[];
  readonly keys: Keys;
  prepare(variant: Variant<Run>): Promise<unknown>;
  run(variant: Variant<Run>): Promise<Run>;
  /** The metrics to report for each system. For example, `p50_ms` is reported as `ours_p50_ms` and `nats_p50_ms`. */
  readonly metrics: Readonly<Record<string, (run: Run) => number>>;
  /** The ratios of Millrace to each peer. `cpu` is reported as `cpu_ratio`, and for a second peer as `centrifugo_cpu_ratio`. */
  readonly ratios: Readonly<Record<string, (run: Run) => number>>;
}

/** `count` is the number of updates written, or of tables loaded. */
type MeteredRun = ResourceUsage & { readonly count: number };

async function compare<Run extends MeteredRun>(unit: 'million' | 'start', comparison: Comparison<Run>): Promise<Fields> {
  const { systems, keys, prepare, run, metrics, ratios } = comparison;
  const [started, variants] = [[] as Peer<LiveServer>[], [] as Variant<Run>[]];
  for (const system of systems) {
    const server = await system.start();
    started.push(server);
    if (!isAvailable(server)) continue;
    const load = new LiveLoad(system.client, addressOf(server.value), keys);
    const variant = { ...system, server: server.value, load, runs: [] };
    variants.push(variant);
    await prepare(variant);
  }
  await interleave(variants, runsCount, async (variant) => void variant.runs.push(await run(variant)));
  for (const { load, server } of variants) await load.close().then(() => server.end('SIGKILL'));
  const numbers = variants.flatMap(({ name, runs }): readonly Numbers[] => [
    usageNumbers(name, runs, unit, ({ count }) => (unit === 'million' ? count / 1e6 : count)),
    ...Object.entries(metrics).map(([metric, pick]) => ({ [`${name}_${metric}`]: perRun(runs, pick) })),
    ...Object.entries(name === 'ours' ? {} : ratios).map(([metric, pick]) => ({
      [`${name === systems[1]?.name ? '' : `${name}_`}${metric}_ratio`]: ratiosPerRun(variants[0]?.runs ?? [], runs, pick),
    })),
  ]);
  return Object.assign({ runs: runsCount, ...missingPeersOf(started) }, ...numbers);
}

/** Also returns how busy the subscribers' thread was, from 0 to 1. */
async function meterWork<Result>(pid: Pids, work: () => Promise<Result>) {
  const { result, ...spent } = await meterUntilFlushed(pid, directory, async () => {
    const [client, loop] = [meter(process.pid), performance.eventLoopUtilization()];
    return { ...(await work()), client: client(), busyShare: performance.eventLoopUtilization(loop).utilization };
  });
  return { ...result, ...spent };
}

const cpuPerUnit = (run: MeteredRun) => serverSeconds(run) / run.count;

/**
 * The time from subscribing on an open connection until all keys have arrived. A first table follows a restart of its
 * server. A history has all records of one key. Bytes are counted in a separate load through a proxy, and include the handshake.
 */
async function measureLoading(kind: 'first' | 'later' | 'history'): Promise<Fields> {
  const [isFirst, historyCount] = [kind === 'first', kind === 'history' ? scaled(600) : undefined];
  const count = isFirst ? 1 : scaled(50);
  const loadOnce = async (load: LiveLoad, address: string) => {
    const ms = await load.subscribe({ address, historyCount });
    await load.verify(0);
    await load.unsubscribe();
    return ms;
  };
  const restart = async (variant: Variant<unknown>) => {
    await variant.server.end();
    const server = await variant.start();
    if (!isAvailable(server)) throw new Error(server.unavailable);
    variant.server = server.value;
    // Keeps the rest of the server's start out of the measurement.
    await sleep(1500);
  };
  const fields = await compare<MeteredRun & { readonly ms: number; readonly size: number }>('start', {
    systems: historyCount ? [millrace('consumer', 'fsync'), jetstream] : [millrace('table', 'fsync'), nats],
    keys: historyCount ? { groupsCount: 1000, keysPerGroup: 1 } : { groupsCount: 1, keysPerGroup: 1000 },
    async prepare({ load, server }) {
      await load.write(1000 * (historyCount ?? scaled(500)));
      for (let index = 0; index < scaled(20); index++) await loadOnce(load, addressOf(server));
    },
    async run(variant) {
      if (isFirst) await restart(variant);
      const measured = await meterWork(variant.server.pid, async () => {
        const timesMs: number[] = [];
        while (timesMs.length < count) timesMs.push(await loadOnce(variant.load, addressOf(variant.server)));
        return { ms: median(timesMs) };
      });
      if (isFirst) await restart(variant);
      const link = await startSlowLink(addressOf(variant.server));
      await loadOnce(variant.load, link.address);
      link.close();
      return { ...measured, count, size: link.deliveredSize };
    },
    metrics: { p50_ms: ({ ms }) => ms, kib: ({ size }) => size / 1024, cpu_us: (run) => cpuPerUnit(run) * 1e6 },
    ratios: { time: ({ ms }) => ms, bytes: ({ size }) => size },
  });
  return {
    ack: guarantees.fsync,
    peer: historyCount ? `NATS JetStream ${natsVersion} over its own protocol: page cache` : natsWatches,
    ...fields,
  };
}

/** Server CPU for writing in bulk, and for the seconds after that in which the index catches up and is merged. */
async function measureIndexing(): Promise<Fields> {
  const count = scaled(1_000_000);
  const fields = await compare<MeteredRun>('million', {
    systems: ['on', 'off'].map((keyIndex) => millrace('table', 'fsync', keyIndex)),
    keys: { groupsCount: 10_000, keysPerGroup: 10 },
    prepare: ({ load }) => load.write(count / 10),
    run: ({ load, server }) =>
      meterWork(server.pid, () =>
        load
          .write(count)
          .then(() => sleep(scaled(9000)))
          .then(() => ({ count })),
      ),
    metrics: { cpu_per_million: (run) => cpuPerUnit(run) * 1e6 },
    ratios: { cpu: cpuPerUnit },
  });
  return { ack: guarantees.fsync, peer: `Millrace with key.index=off: ${guarantees.fsync}`, ...fields };
}

interface SteadyRun extends MeteredRun {
  readonly deliveredCount: number;
  readonly p99Ms: number;
  readonly sendDelayMs: number;
  readonly busyShare: number;
}

interface SteadyLoad extends Keys {
  readonly subscribersCount: number;
  readonly rate: number;
  readonly seconds: number;
}

/** Server CPU for writing updates at a fixed rate and delivering them. */
function measureSteady(systems: readonly System[], { subscribersCount, rate, seconds, ...keys }: SteadyLoad): Promise<Fields> {
  const count = rate * (isQuick ? 1 : seconds);
  const hasTables = systems[0]?.client === 'table';
  const deliver = async (load: LiveLoad) => {
    [load.deliveredCount, load.latenciesMs] = [0, []];
    const sendDelayMs = percentile(await load.write(count, rate), 0.99);
    await load.verify();
    return { count, deliveredCount: load.deliveredCount, p99Ms: percentile(load.latenciesMs, 0.99), sendDelayMs };
  };
  return compare<SteadyRun>('million', {
    systems,
    keys,
    async prepare({ name, load }) {
      await load.write(hasTables ? countKeys(keys) : 0);
      await load.subscribe({ count: subscribersCount, intervalMs: 100 });
      // V8 is still compiling the node's code after one warm-up. The peers are compiled ahead of time.
      for (let left = name === 'ours' ? runsCount : 1; left > 0; left--) await deliver(load);
    },
    run: ({ load, server }) => meterWork(server.pid, () => deliver(load)),
    metrics: {
      cpu_per_million: (run) => cpuPerUnit(run) * 1e6,
      krecords_per_s: ({ deliveredCount, client }) => deliveredCount / 1000 / client.wallSeconds,
      p99_ms: ({ p99Ms }) => p99Ms,
      send_delay_p99_ms: ({ sendDelayMs }) => sendDelayMs,
      busiest_client_thread: ({ busyShare }) => busyShare,
    },
    ratios: { cpu: cpuPerUnit },
  });
}

async function measureKeySubscribers(): Promise<Fields> {
  const [systems, count] = [[millrace('consumer', 'buffered'), jetstream, centrifugo], scaled(5000)];
  return {
    ack: guarantees.buffered,
    peer: `NATS JetStream ${natsVersion} over its own protocol: page cache; Centrifugo ${centrifugoVersion} over WebSocket: history in memory`,
    ...(await measureSteady(systems, { groupsCount: count, keysPerGroup: 1, subscribersCount: count, rate: count, seconds: 5 })),
  };
}

async function measureTables(shape: Omit<SteadyLoad, 'keysPerGroup' | 'rate'>): Promise<Fields> {
  const systems = [millrace('table', 'buffered'), nats];
  const fields = await measureSteady(systems, { ...shape, keysPerGroup: 100, rate: scaled(10_000) });
  return { ack: guarantees.buffered, peer: natsWatches, ...fields };
}

/**
 * The time from `kill -9` of a node until all of its tables are live on the other two. The node also leads one of the topic's
 * three partitions. The writer continues meanwhile.
 */
async function measureReconnect(): Promise<Fields> {
  const cluster = await startMillraceCluster(directory);
  const addresses = cluster.nodes.map(({ gatewayPort }) => addressOf({ port: gatewayPort }));
  const client = await sdk.connect(addresses);
  await client.admin.createTopic(topic, { partitions: 3, replicationFactor: 3 });
  await client.close();
  const [count, rate, keys] = [scaled(2000), 200, { groupsCount: 200, keysPerGroup: 10 }];
  const load = new LiveLoad('table', addresses.join(), keys);
  await load.write(countKeys(keys));
  const runs = [];
  for (const { nodeId } of cluster.nodes.slice(0, runsCount)) {
    await settle(cluster);
    // The time at which each table last became live, once it is on another node.
    const [liveTimesMs, startedHere] = [new Map<unknown, number>(), new Set<unknown>()];
    const onStatus = (table: unknown, status: string, connectedTo: number | undefined) => {
      if (status !== 'live') liveTimesMs.delete(table);
      else if (connectedTo === nodeId) startedHere.add(table);
      else liveTimesMs.set(table, nowMs());
    };
    await load.subscribe({
      count,
      address: [...addresses.slice(nodeId - 1), ...addresses.slice(0, nodeId - 1)].join(),
      onStatus,
    });
    if (startedHere.size !== count) throw new Error(`only ${startedHere.size} of ${count} tables started on node ${nodeId}`);
    const survivors = cluster.pid.filter((pid) => pid !== cluster.server(nodeId).pid);
    const writing = load.write(rate * 5, rate);
    await sleep(1000);
    const measured = await meterWork(survivors, async () => {
      const killedMs = nowMs();
      await cluster.server(nodeId).end('SIGKILL');
      await waitFor(() => (liveTimesMs.size === count ? undefined : `${liveTimesMs.size} of ${count} tables are live`));
      return { timesMs: [...liveTimesMs.values()].map((liveMs) => liveMs - killedMs) };
    });
    runs.push(measured);
    await writing;
    await load.verify();
    await load.unsubscribe();
    await cluster.restart(nodeId);
  }
  await Promise.all([load.close(), cluster.kill()]);
  return {
    ack: 'stable media, 3 replicas',
    runs: runsCount,
    ours_resume_ms: perRun(runs, ({ timesMs }) => percentile(timesMs, 1)),
    ours_p50_ms: perRun(runs, ({ timesMs }) => median(timesMs)),
    ours_cpu_us: perRun(runs, (run) => (serverSeconds(run) / count) * 1e6),
    ours_busiest_client_thread: perRun(runs, ({ busyShare }) => busyShare),
    ...usageNumbers('ours', runs, 'start', () => 1),
  };
}

const cases: Readonly<Record<string, () => Promise<Fields>>> = {
  'first table': () => measureLoading('first'),
  'later tables': () => measureLoading('later'),
  'history of one key': () => measureLoading('history'),
  indexing: measureIndexing,
  'one key each': measureKeySubscribers,
  '1000 tables': () => measureTables({ groupsCount: scaled(1000), subscribersCount: scaled(1000), seconds: 3 }),
  reconnect: measureReconnect,
};

const measure = cases[context.case];
if (measure === undefined) throw new Error(`unknown case "${context.case}": expected one of ${Object.keys(cases).join(', ')}`);
printMeasurement('live-data', context.case, await measure());
