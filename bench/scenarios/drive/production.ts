// A load that looks like production, against Apache Kafka: TLS, JSON records with keys at a fixed rate, and 100 partitions. One
// group reads the records as they arrive, and another starts when half of them are written. Each broker has a drive without a
// limit.

import { createHash, randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Server } from '../../harness/child-server.js';
import { LoopDrive } from '../../harness/loop-drive.js';
import { serverSeconds } from '../../harness/meters/usage.js';
import { guarantees } from '../../harness/node.js';
import { printMeasurement, runCountOf, sleep } from '../../harness/scenario.js';
import { interleave, ratiosPerRun } from '../../harness/statistics.js';
import { syncFilesystem } from '../../harness/sync-filesystem.js';
import type { PersistentTool } from '../../load/kafka/java.js';
import { perfConsume, perfProduce, randomKeys, startConsumer, startProducer } from '../../load/kafka/perf-tools.js';
import { createTopic, deleteTopic, storedSizeOf } from '../../load/kafka/topics.js';
import { meterUntilFlushed } from '../../load/kafka/variant.js';
import { type Identity, selfSigned } from '../../peers/certificate.js';
import { freePort, startKafkaFromJars } from '../../peers/kafka.js';
import { isAvailable, missingPeersOf } from '../../peers/outcome.js';
import { type DriveRun, numbersOf, type Setup } from './setup.js';

/** With this linger, a batch has about ten records, which gives compression something to work on. */
export const production = { partitions: 100, rate: 20_000, lingerMs: 50 };
const { partitions, rate, lingerMs } = production;
const runSeconds = 10;
const count = rate * runSeconds;
/** A node may keep the end of each segment in memory for `checkpoint-interval-ms`. */
const checkpointMs = 11_000;
const codecs: Readonly<Record<string, string>> = { 'production plain': 'none', 'production zstd': 'zstd' };

interface Variant {
  readonly server: Server;
  readonly drive: LoopDrive;
  /** The listener without TLS, for creating topics. */
  readonly adminAddress: string;
  readonly address: string;
  readonly configs: Readonly<Record<string, string>>;
  /** Time after the last acknowledgement within which the broker hands everything to the kernel. */
  readonly deferralMs: number;
  readonly runs: DriveRun[];
}

interface Clients {
  readonly producer: PersistentTool;
  readonly live: PersistentTool;
  readonly lagging: PersistentTool;
  readonly payloads: string;
  readonly configFile: string;
}

export async function measureProduction(setup: Setup, cases: readonly string[]): Promise<void> {
  const unknown = cases.find((name) => !(name in codecs));
  if (unknown !== undefined) throw new Error(`unknown case "${unknown}": expected ${Object.keys(codecs).join(' or ')}`);
  const { directory } = setup.context;
  const identity = selfSigned(directory);
  const ourDrive = await LoopDrive.mount(join(directory, 'ours'), setup);
  const kafkaDrive = await LoopDrive.mount(join(directory, 'kafka'), setup);
  if (isAvailable(identity) && isAvailable(ourDrive) && isAvailable(kafkaDrive)) {
    const ours = await startOurs(setup, ourDrive.value, identity.value);
    const kafka = await startKafka(setup, kafkaDrive.value, identity.value);
    const clients = await startClients(setup, identity.value);
    for (const name of cases) await measureCase(setup, name, clients, ours, kafka);
    for (const tool of [clients.producer, clients.live, clients.lagging]) tool.stop();
    await Promise.all([ours.server.end(), kafka.server.end()]);
  } else for (const name of cases) printMeasurement('drive', name, missingPeersOf([identity, ourDrive, kafkaDrive]));
  for (const drive of [ourDrive, kafkaDrive].filter(isAvailable)) await drive.value.remove();
}

async function measureCase({ context }: Setup, name: string, clients: Clients, ours: Variant, kafka: Variant): Promise<void> {
  const run = (variant: Variant) => runOnce(variant, clients, codecs[name] ?? '');
  // Kafka gets three warm-up runs, because its JIT compiler needs about half a minute of load.
  for (const variant of context.isQuick ? [] : [kafka, kafka, kafka, ours]) await run(variant);
  await interleave([kafka, ours], runCountOf(context), async (variant) => void variant.runs.push(await run(variant)));
  const [ourRuns, kafkaRuns] = [ours.runs.splice(0), kafka.runs.splice(0)];
  printMeasurement('drive', name, {
    ack: guarantees.fsync,
    peer: `Apache Kafka: ${guarantees.buffered}`,
    runs: ourRuns.length,
    cpu_ratio: ratiosPerRun(ourRuns, kafkaRuns, serverSeconds),
    process_cpu_ratio: ratiosPerRun(ourRuns, kafkaRuns, ({ server }) => server.cpuSeconds),
    rate_ratio: ratiosPerRun(ourRuns, kafkaRuns, ({ client }) => client.recordsPerSecond),
    ...numbersOf('ours', ourRuns),
    ...numbersOf('kafka', kafkaRuns),
  });
}

async function runOnce(variant: Variant, clients: Clients, codec: string): Promise<DriveRun> {
  const { server, drive, adminAddress, address, configs } = variant;
  const { payloads, configFile } = clients;
  const topic = `orders-${randomUUID()}`;
  await createTopic(adminAddress, { name: topic, partitions, configs });
  syncFilesystem(drive.path);
  const written = drive.meter();
  const properties = { ...randomKeys, 'compression.type': codec, 'linger.ms': String(lingerMs) };
  const consume = (tool: PersistentTool) => perfConsume(tool, address, topic, count, configFile);
  const { result: client, ...spent } = await meterUntilFlushed(server.pid, drive.path, async () => {
    const [produced] = await Promise.all([
      perfProduce(clients.producer, { address, topic, count, rate, payloads, properties, configFile }),
      consume(clients.live),
      sleep((runSeconds / 2) * 1000).then(() => consume(clients.lagging)),
    ]);
    await sleep(variant.deferralMs);
    return produced;
  });
  const [device, storedSize] = [written(), await storedSizeOf(adminAddress, topic, partitions)];
  await deleteTopic(adminAddress, topic);
  return { ...spent, client, device, storedSize };
}

async function startOurs(setup: Setup, drive: LoopDrive, { certificate, key }: Identity): Promise<Variant> {
  const address = `127.0.0.1:${await freePort()}`;
  const server = await setup.startNode(
    join(drive.path, 'data'),
    ...['--kafka', `127.0.0.1:0,SSL://${address}`, '--ssl-certificate-location', certificate, '--ssl-key-location', key],
    // Neither broker delays a group's first rebalance.
    ...['--group-initial-rebalance-delay-ms', '0'],
  );
  const configs = setup.context.topicConfigs;
  return { server, drive, adminAddress: server.kafka, address, configs, deferralMs: checkpointMs, runs: [] };
}

async function startKafka({ context, jars }: Setup, drive: LoopDrive, { certificate, key }: Identity): Promise<Variant> {
  const [port, keyStore] = [await freePort(), join(context.directory, 'key-store.pem')];
  writeFileSync(keyStore, readFileSync(key, 'utf8') + readFileSync(certificate, 'utf8'));
  // The secured listener keeps its name, but asks for no login.
  const properties = `listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SSL
ssl.keystore.type=PEM
ssl.keystore.location=${keyStore}
`;
  const started = await startKafkaFromJars(jars, drive.path, properties, port);
  if (!isAvailable(started)) throw new Error(started.unavailable);
  const server = started.value;
  return { server, drive, adminAddress: server.address, address: `127.0.0.1:${port}`, configs: {}, deferralMs: 0, runs: [] };
}

async function startClients({ context: { directory }, jars }: Setup, { certificate }: Identity): Promise<Clients> {
  const [payloads, configFile] = [join(directory, 'orders.jsonl'), join(directory, 'client.properties')];
  writeFileSync(payloads, `${orders().join('\n')}\n`);
  writeFileSync(configFile, `security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=${certificate}\n`);
  const [producer, live, lagging] = await Promise.all([startProducer(jars, directory), startConsumer(jars), startConsumer(jars)]);
  return { producer, live, lagging, payloads, configFile };
}

export const orders = () => Array.from({ length: 10_000 }, (_, index) => JSON.stringify(orderOf(index)));

/** Returns a record of about 500 bytes, which is the same in every run. */
function orderOf(index: number): object {
  const random = createHash('sha512').update(String(index)).digest();
  const numberAt = (position: number, limit: number) => random.readUInt32LE(position) % limit;
  return {
    orderId: random.toString('hex', 0, 16),
    createdAt: new Date(Date.UTC(2026, 0, 1) + numberAt(16, 86_400_000)).toISOString(),
    status: ['created', 'paid', 'shipped', 'delivered'][numberAt(20, 4)],
    customer: { email: `customer${numberAt(24, 100_000)}@example.com`, country: ['DE', 'FR', 'GB', 'US'][numberAt(28, 4)] },
    items: [32, 40, 48, 56].map((position) => ({
      sku: `SKU-${numberAt(position, 50_000)}`,
      quantity: 1 + numberAt(position + 4, 3),
      unitPrice: { cents: numberAt(position + 4, 20_000), currency: 'EUR' },
    })),
  };
}
