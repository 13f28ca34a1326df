import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { Numbers } from '../harness/measurement.js';
import { serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import type { ScenarioContext } from '../harness/scenario.js';
import { perRun } from '../harness/statistics.js';
import { LoadGenerator, type MeteredRun, meterWriteRun } from '../load/generator.js';
import { type LoadOptions, type LoadSpec, natsWire, redisWire } from '../load/wires.js';
import { natsVersion, startNats, stream } from './nats.js';
import { isAvailable, type Peer } from './outcome.js';
import { startRedis } from './redis.js';

/** Maximum unacknowledged messages. */
const window = 1024;
const warmUpCount = 2000;
const runSeconds = 5;
const quickRunSeconds = 2;

interface Server {
  readonly pid: number;
  readonly port: number;
  readonly version: string;
  end(): Promise<void>;
}

interface LogServer {
  /** The prefix of its metric names. */
  readonly name: string;
  readonly description: string;
  /** Describes its sync setting when it syncs after acknowledging, and when it syncs before. */
  readonly sync: { readonly later: string; readonly before: string };
  start(context: ScenarioContext, directory: string, isSynced: boolean): Promise<Peer<Server>>;
  wire(options: LoadOptions): LoadSpec;
}

/** Other servers that store each message in a file-backed log. Each is measured with one log and one publisher. */
const servers: readonly LogServer[] = [
  {
    name: 'jetstream',
    description: 'NATS JetStream',
    sync: { later: 'synced every two minutes', before: 'sync_interval always' },
    start: async ({ cache }, directory, isSynced) => {
      const nats = await startNats(cache, directory, isSynced);
      return isAvailable(nats) ? { value: { ...nats.value, version: natsVersion } } : nats;
    },
    wire: (options) => natsWire({ ...options, topic: stream.subject }, stream.delivered, 'acknowledged'),
  },
  {
    name: 'redis',
    description: 'Redis',
    sync: { later: 'appendfsync everysec', before: 'appendfsync always' },
    start: ({ cache }, directory, isSynced) => startRedis(cache, directory, isSynced ? 'always' : 'everysec'),
    wire: redisWire,
  },
];

interface Variant {
  readonly log: LogServer;
  readonly server: Server;
  readonly load: LoadGenerator;
  readonly count: number;
  readonly runs: MeteredRun[];
}

interface LogOptions {
  readonly recordSize: number;
  /** Whether data is synced before it is acknowledged. */
  readonly isSynced: boolean;
}

/** Other log servers (JetStream, Redis), measured message by message alongside the main variants. */
export interface OtherLogs {
  /** One function per available server that performs a run. They join the rotation of the other variants. */
  readonly steps: readonly (() => Promise<void>)[];
  /** For each server, its version and sync setting, or why it is unavailable. */
  readonly descriptions: readonly string[];
  numbers(): Numbers;
  end(): Promise<void>;
}

export const noOtherLogs: OtherLogs = { steps: [], descriptions: [], numbers: () => ({}), end: async () => undefined };

/** Starts fresh, empty servers and warms them up. */
export async function startOtherLogs(context: ScenarioContext, { recordSize, isSynced }: LogOptions): Promise<OtherLogs> {
  const variants: Variant[] = [];
  const descriptions: string[] = [];
  const directory = mkdtempSync(join(context.directory, 'logs-'));
  for (const log of servers) {
    const server = await log.start(context, join(directory, log.name), isSynced);
    descriptions.push(
      isAvailable(server)
        ? `${log.description} ${server.value.version}, ${isSynced ? log.sync.before : log.sync.later}`
        : server.unavailable,
    );
    if (isAvailable(server)) variants.push(await createVariant(context, log, server.value, recordSize));
  }
  return {
    steps: variants.map((variant) => () => runOnce(context, variant)),
    descriptions,
    numbers: () => Object.assign({}, ...variants.map(numbersOf)),
    async end() {
      for (const { load, server } of variants) await load.end().then(() => server.end());
    },
  };
}

async function createVariant(context: ScenarioContext, log: LogServer, server: Server, recordSize: number): Promise<Variant> {
  const options = { directory: context.directory, port: server.port, subscribers: 0, topic: 'stream', recordSize };
  const load = await LoadGenerator.start(context.native, log.wire(options).args);
  await load.produce(warmUpCount, window);
  const { wall_s } = await load.produce(warmUpCount, window);
  const count = Math.ceil((warmUpCount / wall_s) * (context.isQuick ? quickRunSeconds : runSeconds));
  return { log, server, load, count, runs: [] };
}

async function runOnce({ directory }: ScenarioContext, { server, load, count, runs }: Variant): Promise<void> {
  const result = await meterWriteRun(server.pid, directory, load, () => load.produce(count, window));
  if (result.delivered !== count) throw new Error(`only ${result.delivered} of ${count} messages were acknowledged`);
  runs.push(result);
}

const millions = ({ delivered }: MeteredRun) => delivered / 1e6;

function numbersOf({ log: { name }, runs }: Variant): Numbers {
  return {
    [`${name}_krecords_per_s`]: perRun(runs, ({ delivered, wall_s }) => delivered / wall_s / 1000),
    [`${name}_cpu_per_million`]: perRun(runs, (run) => serverSeconds(run) / millions(run)),
    ...usageNumbers(name, runs, 'million', millions),
  };
}
