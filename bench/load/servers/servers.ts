import { join } from 'node:path';
import type { Numbers } from '../../harness/measurement.js';
import { copiedAt, guarantees, type MillraceNode, metricOf, startBuild, startMillrace } from '../../harness/node.js';
import { type ScenarioContext, sleep } from '../../harness/scenario.js';
import { startKafka } from '../../peers/kafka.js';
import { isAvailable, type Peer } from '../../peers/outcome.js';
import { startUws } from '../../peers/uws.js';
import { producedNumbers, readWorkCounters } from '../kafka/copies.js';
import { createTopic, recordCounts } from '../kafka/topics.js';
import { synced, unsynced } from '../kafka/variant.js';
import { kafkaProduceWire, kafkaReadWire, type LoadSpec, millraceProduceWire, millraceReadWire, sinkWire } from '../wires.js';
import type { Shape } from './shapes.js';

/** A server under test that accepts batches over one of its protocols. */
export interface ServerUnderTest {
  /** The prefix of its metric names. */
  readonly name: 'ours' | 'other' | 'bare' | 'kafka';
  readonly pid: number;
  /** Creates a topic and returns the load generator arguments for producing to it. */
  open(topic: string, batch: Uint8Array): Promise<LoadSpec>;
  /** Present if the server stores what it receives. */
  readonly stored?: {
    /** Returns the load generator arguments for reading all partitions from the beginning. */
    reading(topic: string): LoadSpec;
    /** Returns the number of records in all partitions. */
    count(topic: string): Promise<number>;
  };
  /** Returns work counters (not timings) for all batches that the server has received. */
  work?(batches: number, size: number): Promise<Numbers>;
  end(): Promise<void>;
}

/** Millrace and the server that it is compared with. */
export interface ServerPair {
  readonly ours: ServerUnderTest;
  readonly other: Peer<ServerUnderTest>;
  readonly peer: string;
}

/** Starts the servers of each scenario. Millrace runs with one shard, so that responses arrive in request order. */
export const serverStarters: ReadonlyMap<string, (context: ScenarioContext, shape: Shape) => Promise<ServerPair>> = new Map([
  ['websocket-produce', startWebSocket],
  ['websocket-shapes', startWebSocket],
  ['kafka-shapes', startKafkaServers],
  ['builds', startBuilds],
]);

const websocket = { produce: millraceProduceWire, read: millraceReadWire };
const kafka = { produce: kafkaProduceWire, read: kafkaReadWire };

/** Starts this build with the extra topic configs, and the build of another checkout (by default this one again) without them. */
async function startBuilds(context: ScenarioContext, shape: Shape): Promise<ServerPair> {
  const { against, topicConfigs } = context;
  // Every build understands Kafka's name for the durability.
  const durability = shape.durability === 'fsync' ? synced : { 'flush.messages': '9223372036854775807' };
  const serverOf = async (name: 'ours' | 'other', checkout: string | undefined, configs: Configs) => {
    const { pid, kafka: admin, end } = await startBuild(checkout, join(context.directory, `data-${name}`), '--shards', '1');
    return {
      ...logServer(context, shape, { name, port: Number(admin.split(':')[1]), admin, protocol: kafka, configs }),
      pid,
      end,
    };
  };
  const overrides = Object.entries(topicConfigs).map(([key, value]) => `, without ${key}=${value}`);
  return {
    ours: await serverOf('ours', undefined, { ...durability, ...topicConfigs }),
    other: { value: await serverOf('other', against, durability) },
    peer: `${against === undefined ? 'this build' : `the build in ${against}`}${overrides.join('')}`,
  };
}

async function startWebSocket(context: ScenarioContext, shape: Shape): Promise<ServerPair> {
  const ours = await webSocketServer(context, shape);
  const sink = await startUws('sink', context.directory);
  const { pid, port, end } = sink;
  const open = async (topic: string, batch: Uint8Array) => sinkWire(loadOptionsOf(context, shape, 'bare', port, topic), batch);
  return {
    ours,
    other: { value: { name: 'bare', pid, open, end } },
    peer: 'uWebSockets.js, CRC and write, page cache',
  };
}

export async function webSocketServer(context: ScenarioContext, shape: Shape) {
  const node = await startMillrace(join(context.directory, 'data'), '--shards', '1');
  const { pid, port, kafka: admin, end } = node;
  return {
    ...logServer(context, shape, { name: 'ours', port, admin, protocol: websocket, configs: configsOf(shape) }),
    pid,
    end,
    work: (batches: number, size: number) => webSocketWork(node, batches, size),
  };
}

export async function startKafkaServers(context: ScenarioContext, shape: Shape): Promise<ServerPair> {
  const node = await startMillrace(join(context.directory, 'data'), '--shards', '1');
  const broker = await startKafka(context.cache, join(context.directory, 'kafka'));
  const serverOf = (
    name: 'ours' | 'kafka',
    { pid, end }: Pick<ServerUnderTest, 'pid' | 'end'>,
    admin: string,
    configs: Configs,
  ): ServerUnderTest => ({
    ...logServer(context, shape, { name, port: Number(admin.split(':')[1]), admin, protocol: kafka, configs }),
    pid,
    end,
  });
  // Kafka keeps its defaults, unless a Millrace acknowledgement would then guarantee more than Kafka's.
  const kafkaConfigs = shape.durability === 'fsync' ? synced : {};
  return {
    ours: {
      ...serverOf('ours', node, node.kafka, configsOf(shape)),
      work: async () => producedNumbers(await readWorkCounters(node)),
    },
    other: isAvailable(broker) ? { value: serverOf('kafka', broker.value, broker.value.address, kafkaConfigs) } : broker,
    peer: `Apache Kafka: ${guarantees[shape.durability]}`,
  };
}

type Configs = Readonly<Record<string, string>>;

function configsOf({ durability }: Shape): Configs {
  return durability === 'fsync' ? synced : unsynced;
}

interface LogServerOptions {
  readonly name: ServerUnderTest['name'];
  readonly port: number;
  /** The address at which topics are created, always with the Kafka protocol. */
  readonly admin: string;
  readonly protocol: typeof websocket | typeof kafka;
  readonly configs: Configs;
}

/** A 1 MiB record plus its batch overhead exceeds the default limit of both brokers. */
const batchSizeMax = { 'max.message.bytes': String(4 << 20) } as const;

function logServer(context: ScenarioContext, shape: Shape, { name, port, admin, protocol, configs }: LogServerOptions) {
  const { partitions } = shape;
  return {
    name,
    async open(topic: string, batch: Uint8Array): Promise<LoadSpec> {
      await createTopic(admin, { name: topic, partitions, configs: { ...configs, ...batchSizeMax } });
      return protocol.produce(loadOptionsOf(context, shape, name, port, topic), batch);
    },
    stored: {
      reading: (topic: string) => protocol.read(loadOptionsOf(context, shape, name, port, topic)),
      count: async (topic: string) => (await recordCounts(admin, topic, partitions)).reduce((sum, count) => sum + count, 0),
    },
  };
}

function loadOptionsOf({ directory }: ScenarioContext, shape: Shape, name: ServerUnderTest['name'], port: number, topic: string) {
  const { partitions, producers, acks } = shape;
  return { directory: join(directory, 'wires', name), port, topic, partitions, publishers: producers, acks };
}

/**
 * Returns the gateway's copies per byte, the calls from JavaScript into the log per batch, and the mean size of segment
 * writes.
 */
async function webSocketWork(node: MillraceNode, batches: number, size: number): Promise<Numbers> {
  // Shards publish their counters only every few seconds.
  for (let tries = 0; tries < 40 && (await metricOf(node, 'millrace_shard_appended_batches_total')) < batches; tries++)
    await sleep(500);
  const [toShard, waiting] = [await copiedAt(node, 'shard'), await copiedAt(node, 'waiting')];
  const sumOf = (name: string) => metricOf(node, `millrace_shard_${name}_total`);
  return {
    copies_per_byte: (toShard + waiting) / size,
    crossings_per_batch: (await sumOf('native_calls')) / batches,
    // The write size determines the size of the page cache's folios.
    segment_write_kib: (await sumOf('segment_written_bytes')) / (await sumOf('segment_writes')) / 1024,
  };
}
