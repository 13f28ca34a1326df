// Crash recovery time: a broker is killed under load, and the time from the next exec to the first durable acknowledgement
// is measured for several data sizes.
// ```
// node dist/bench/scenarios/crash-start.js --directory DIR --case "2 GB" --native PROGRAM --cache DIR [--quick]
// ```
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Numbers } from '../harness/measurement.js';
import { meter, usageSinceStart } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { guarantees } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext, sleep } from '../harness/scenario.js';
import { fullBatch } from '../load/batches.js';
import { startToAck } from '../load/first-ack.js';
import { LoadGenerator } from '../load/generator.js';
import { secondsToAck } from '../load/kafka/first-ack.js';
import { createTopic } from '../load/kafka/topics.js';
import { synced } from '../load/kafka/variant.js';
import { kafkaProduceWire, type LoadSpec, millraceProduceWire } from '../load/wires.js';
import { type KafkaBroker, startKafka } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

const topic = 'before';
const partitions = 8;
const { batch } = fullBatch(64 << 10, 1 << 10);
const window = 64;
/** Data is written in portions, because each load generator command has a time limit. */
const portionSize = 1e9;
/** Bytes written before each further crash, so that the journal is never empty. */
const additionalSize = 200e6;
/** Kill the broker while requests are in flight. */
const killedAfterMs = 300;

/** One broker process and its startup times. */
interface BrokerProcess {
  readonly pid: number;
  readonly readySeconds: number;
  readonly ackSeconds: number;
  /** The address at which topics are created. */
  readonly admin: string;
  readonly wire: LoadSpec;
  end(signal?: NodeJS.Signals): Promise<void>;
  /** Starts the next process on the same data directory. */
  next(): Promise<BrokerProcess>;
}

async function startMillraceProcess(context: ScenarioContext): Promise<BrokerProcess> {
  const { node, ackSeconds } = await startToAck(join(context.directory, 'data'));
  return {
    pid: node.pid,
    readySeconds: node.readyMs / 1000,
    ackSeconds,
    admin: node.kafka,
    wire: millraceProduceWire(targetOf(context, node.port), batch),
    end: node.end,
    next: () => startMillraceProcess(context),
  };
}

async function kafkaProcessOf(context: ScenarioContext, broker: KafkaBroker, isNew: boolean): Promise<BrokerProcess> {
  const ackSeconds = await secondsToAck(broker, isNew);
  return {
    pid: broker.pid,
    readySeconds: broker.readyMs / 1000,
    ackSeconds,
    admin: broker.address,
    wire: kafkaProduceWire(targetOf(context, Number(broker.address.split(':')[1])), batch),
    end: broker.end,
    next: async () => kafkaProcessOf(context, await broker.restart(), false),
  };
}

function targetOf({ directory }: ScenarioContext, port: number) {
  return { directory: join(directory, 'wires'), port, topic, partitions };
}

/** Writes `size` bytes, then kills the broker while more is being sent. */
async function fillAndKill({ native }: ScenarioContext, { wire, end }: BrokerProcess, size: number): Promise<void> {
  const load = await LoadGenerator.start(native, wire.args);
  const count = Math.ceil(Math.min(size, portionSize) / batch.length);
  for (let remaining = Math.ceil(size / batch.length); remaining > 0; remaining -= count) {
    const { delivered } = await load.produce(Math.min(count, remaining), window);
    if (delivered !== Math.min(count, remaining)) throw new Error(`only ${delivered} batches were acknowledged`);
  }
  const cutOff = load.produce(count, window).catch(() => undefined);
  await sleep(killedAfterMs);
  await end('SIGKILL');
  await cutOff;
  await load.end();
}

/** Crashes and restarts the broker once per run. All the data is written before the first crash. */
async function crash(
  context: ScenarioContext,
  first: BrokerProcess,
  size: number,
): Promise<readonly (BrokerProcess & ResourceUsage)[]> {
  const restarts: (BrokerProcess & ResourceUsage)[] = [];
  let current = first;
  for (let runIndex = 0; runIndex < runCountOf(context); runIndex++) {
    await fillAndKill(context, current, runIndex === 0 ? size : additionalSize);
    const client = meter(process.pid);
    current = await current.next();
    restarts.push({ ...current, server: usageSinceStart(current.pid), client: client() });
  }
  // The data is no longer needed, so skip the clean shutdown.
  await current.end('SIGKILL');
  return restarts;
}

function numbersOf(name: 'ours' | 'kafka', restarts: readonly (BrokerProcess & ResourceUsage)[]): Numbers {
  const first = restarts.map(({ ackSeconds }) => ackSeconds);
  return {
    [`${name}_ready_s`]: restarts.map(({ readySeconds }) => readySeconds),
    [`${name}_first_ack_s`]: first,
    [`${name}_first_ack_max_s`]: Math.max(...first),
    ...usageNumbers(name, restarts, 'start', () => 1),
  };
}

const context = parseScenarioContext();
const gigabytes = Number(/^(\d+) GB$/.exec(context.case)?.[1]);
if (!(gigabytes > 0)) throw new Error(`unknown case "${context.case}": expected a number of GB`);
const size = (gigabytes * 1e9) / (context.isQuick ? 4 : 1);
const ours = await startMillraceProcess(context);
await createTopic(ours.admin, { name: topic, partitions, configs: synced });
const millraceRestarts = await crash(context, ours, size);
// Measure the brokers one after the other, because together they would need twice the disk space.
rmSync(join(context.directory, 'data'), { recursive: true });
const kafka = await startKafka(context.cache, join(context.directory, 'kafka'));
const kafkaRestarts: (BrokerProcess & ResourceUsage)[] = [];
if (isAvailable(kafka)) {
  const kafkaProcess = await kafkaProcessOf(context, kafka.value, true);
  await createTopic(kafkaProcess.admin, { name: topic, partitions, configs: {} });
  kafkaRestarts.push(...(await crash(context, kafkaProcess, size)));
}
printMeasurement('crash-start', context.case, {
  ack: guarantees.fsync,
  peer: 'Apache Kafka: data written with default settings, the first record synced',
  runs: millraceRestarts.length,
  ...numbersOf('ours', millraceRestarts),
  ...(isAvailable(kafka) ? numbersOf('kafka', kafkaRestarts) : { unavailable: kafka.unavailable }),
});
