// The time from sending a record to its arrival at a subscriber, through each system's JavaScript client over WebSocket, on three
// nodes with three replicas. The peer is JetStream with the same sync setting.
//
// Records have 100 B and are sent in an open loop. The producer and the subscriber each have a connection to the same node: the
// leader, or a follower, as a browser or a service behind a load balancer would.
// ```
// node dist/bench/scenarios/send-to-arrival.js --directory DIR --case "1000 fsync follower" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { DeliverPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream';
import type { Cluster } from '../harness/cluster.js';
import { meter } from '../harness/meters/processes.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { type Durability, startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { interleave, percentile, perRun, ratiosPerRun } from '../harness/statistics.js';
import { meterUntilFlushed } from '../load/kafka/variant.js';
import { connectToNatsWebSocket, natsVersion, startNatsCluster } from '../peers/nats.js';
import { isAvailable } from '../peers/outcome.js';
import { settle, waitFor } from './cluster/clusters.js';

const context = parseScenarioContext();
const [rateText, durability, entry] = context.case.split(' ') as [string, Durability, 'leader' | 'follower'];
const topic = 'latency';
const runSeconds = context.isQuick ? 1 : 4;

/** Connects a producer and a subscriber, and returns the producer's send function. */
type Connect = (cluster: Cluster, onValue: (value: Uint8Array) => void) => Promise<(value: Uint8Array) => Promise<unknown>>;

const addressOf = ({ nodes }: Cluster, nodeId: number) => `127.0.0.1:${nodes[nodeId - 1]?.gatewayPort}`;
const entryAddress = (cluster: Cluster, leader: number) => addressOf(cluster, entry === 'leader' ? leader : (leader % 3) + 1);

const connectToMillrace: Connect = async (cluster, onValue) => {
  const { admin } = await sdk.connect(addressOf(cluster, 1));
  await admin.createTopic(topic, { partitions: 1, replicationFactor: 3, configs: { durability } });
  await settle(cluster);
  const leader = (await admin.describeTopic(topic)).partitions[0]?.leaderId ?? 0;
  const connect = () => sdk.connect(entryAddress(cluster, leader), { directConnections: false });
  const consumer = (await connect()).consumer({ topics: [topic], from: 'end' });
  void (async () => {
    for await (const { records } of consumer.batches()) for (const { value } of records) onValue(value as Uint8Array);
  })();
  await consumer.ready();
  const producer = (await connect()).producer({ lingerMs: 0 });
  return (value) => producer.send({ topic, value });
};

/** Reads with an ordered push consumer, which needs no acknowledgements. It runs on a server of JetStream's choice. */
const connectToJetStream: Connect = async (cluster, onValue) => {
  const admin = await connectToNatsWebSocket(addressOf(cluster, 1));
  let leader = 0;
  await waitFor(async () => {
    const add = async () => (await jetstreamManager(admin)).streams.add({ name: topic, subjects: [topic], num_replicas: 3 });
    leader = Number((await add().catch(() => undefined))?.cluster?.leader ?? 0);
    return leader === 0 ? 'the stream has no leader' : undefined;
  });
  const connect = async () => jetstream(await connectToNatsWebSocket(entryAddress(cluster, leader)), { timeout: 60_000 });
  const consumer = await (await connect()).consumers.getPushConsumer(topic, { deliver_policy: DeliverPolicy.New });
  await consumer.consume({ callback: ({ data }) => onValue(data) });
  const producer = await connect();
  return (value) => producer.publish(topic, value);
};

type Run = ResourceUsage & { readonly latenciesMs: readonly number[] };

async function createVariant(name: string, cluster: Cluster, connect: Connect) {
  let latenciesMs: number[] = [];
  const send = await connect(cluster, (value) => {
    latenciesMs.push(performance.now() - new DataView(value.buffer, value.byteOffset).getFloat64(0, true));
  });
  async function sendFor(seconds: number, rate: number) {
    latenciesMs = [];
    const [startMs, client, acks] = [performance.now(), meter(process.pid), [] as Promise<unknown>[]];
    for (let index = 0; index < seconds * rate; index++) {
      const earlyMs = startMs + (index / rate) * 1000 - performance.now();
      if (earlyMs > 0) await sleep(Math.ceil(earlyMs));
      const value = Buffer.alloc(100, 'x');
      value.writeDoubleLE(performance.now());
      acks.push(send(value));
    }
    await Promise.all(acks);
    await waitFor(async () => (latenciesMs.length === acks.length ? undefined : `${name} has not delivered each record once`));
    return { latenciesMs, client: client() };
  }
  const run = async (): Promise<Run> => {
    const { result, ...spent } = await meterUntilFlushed(cluster.pid, context.directory, () =>
      sendFor(runSeconds, Number(rateText)),
    );
    return { ...result, ...spent };
  };
  // The warm-up is long enough for V8 to compile the code that a node in production would have compiled.
  await sendFor(2 * runSeconds, 1000);
  return { name, cluster, run, runs: [] as Run[] };
}

const ours = await createVariant('ours', await startMillraceCluster(join(context.directory, 'ours')), connectToMillrace);
const nats = await startNatsCluster(context.cache, join(context.directory, 'nats'), durability === 'fsync');
const peer = isAvailable(nats) ? await createVariant('jetstream', nats.value, connectToJetStream) : undefined;
const variants = peer === undefined ? [ours] : [ours, peer];
await interleave(variants, runCountOf(context), async ({ run, runs }) => void runs.push(await run()));

const p50 = ({ latenciesMs }: Run) => percentile(latenciesMs, 0.5);
const p99 = ({ latenciesMs }: Run) => percentile(latenciesMs, 0.99);
const ratio = (pick: (run: Run) => number) => ratiosPerRun(ours.runs, peer?.runs ?? [], pick);
const guarantee = `${durability === 'fsync' ? 'stable media' : 'page cache'}`;
printMeasurement('send-to-arrival', context.case, {
  ack: `${guarantee}, 3 of 3 replicas`,
  peer: `JetStream ${natsVersion}: ${guarantee}, 2 of 3 replicas`,
  runs: ours.runs.length,
  ...(isAvailable(nats) ? { p50_ratio: ratio(p50), p99_ratio: ratio(p99), cpu_ratio: ratio(serverSeconds) } : nats),
  ...Object.assign(
    {},
    ...variants.map(({ name, runs }) => ({
      ...usageNumbers(name, runs, 'million', ({ latenciesMs }) => latenciesMs.length / 1e6),
      [`${name}_p50_ms`]: perRun(runs, p50),
      [`${name}_p99_ms`]: perRun(runs, p99),
    })),
  ),
});
await Promise.all(variants.map(({ cluster }) => cluster.kill()));
// The clients would keep reconnecting.
process.exit(0);
