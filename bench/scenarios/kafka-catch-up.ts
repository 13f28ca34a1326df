// A node's cost of serving segment file data to a Kafka consumer, for each fetch strategy.
// ```
// node dist/bench/scenarios/kafka-catch-up.js --directory DIR --case "page cache" --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import { meter } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { createTopic, type MillraceNode, metricOf, startMillrace } from '../harness/node.js';
import { fetchApi, produce } from '../harness/product.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { fullBatch } from '../load/batches.js';
import { KafkaConnection } from '../load/kafka/connection.js';

const topic = 'caught-up';
const batchSize = 64 << 10;
const recordSize = 100;
/** The default fetch size of consumers. */
const fetchSize = 1 << 20;

/** Kernel thread time is not measured: nothing is written, so it would belong to other processes. */
interface Measured extends ResourceUsage {
  readonly size: number;
}

async function fill(client: KafkaConnection, size: number): Promise<void> {
  const { batch: records } = fullBatch(batchSize, recordSize);
  for (let done = 0; done < size; ) {
    const requests = Array.from({ length: 16 }, () =>
      client.request(produce, 9, {
        acks: -1,
        timeoutMs: 30_000,
        topicData: [{ name: topic, partitionData: [{ index: 0, records }] }],
      }),
    );
    for (const { responses } of await Promise.all(requests)) {
      if (responses[0]?.partitionResponses[0]?.errorCode !== 0) throw new Error('a batch was rejected');
    }
    done += requests.length * records.length;
  }
}

/** Fetches from the beginning. All batches are identical, so the next offset follows from the bytes received. */
async function readAll(client: KafkaConnection, size: number): Promise<number> {
  const { batch, count } = fullBatch(batchSize, recordSize);
  let received = 0;
  while (received < size) {
    const partitions = [{ partition: 0, fetchOffset: (received / batch.length) * count, partitionMaxBytes: fetchSize }];
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: fetchSize, topics: [{ topic, partitions }] };
    const { responses } = await client.request(fetchApi, 11, { ...request, forgottenTopicsData: [], rackId: '' });
    const length = responses[0]?.partitions[0]?.records?.length ?? 0;
    if (length === 0) throw new Error(`no more data after ${received} bytes`);
    received += length;
  }
  return received;
}

async function runOnce(node: MillraceNode, size: number): Promise<Measured> {
  const client = await KafkaConnection.open(node.kafka);
  const [server, own] = [meter(node.pid), meter(process.pid)];
  const received = await readAll(client, size);
  const measured = { size: received, client: own(), server: server() };
  client.close();
  return measured;
}

const gigabytes = ({ size }: Measured) => size / 1e9;
const cpu = (run: Measured) => run.server.cpuSeconds / gigabytes(run);
const rate = ({ size, client }: Measured) => size / 1e6 / client.wallSeconds;

async function measure(context: ScenarioContext): Promise<void> {
  const size = context.isQuick ? 192 << 20 : 1 << 30;
  const variants = ['sendfile', 'buffer'] as const;
  const nodes = new Map<string, { readonly node: MillraceNode; readonly laps: Measured[] }>();
  for (const variant of variants) {
    const options = ['--shards', '1', '--memory', '128MiB', '--fetch-strategy', variant, '--page-cache', 'buffered'];
    const node = await startMillrace(join(context.directory, variant), ...options);
    await createTopic(node, topic, 'buffered');
    const client = await KafkaConnection.open(node.kafka);
    // Write extra data, because the tail of the log is still in memory and must not be part of the read.
    await fill(client, size + (96 << 20));
    client.close();
    nodes.set(variant, { node, laps: [] });
  }
  await interleave([...variants], runCountOf(context) + 1, async (variant) => {
    const known = nodes.get(variant);
    if (known !== undefined) known.laps.push(await runOnce(known.node, size));
  });
  const [ours, bare] = variants.map((variant) => nodes.get(variant)?.laps.slice(1) ?? []) as [Measured[], Measured[]];
  const sent = await metricOf(nodes.get('sendfile')?.node as MillraceNode, 'millrace_gateway_kafka_zero_copy_bytes_total');
  printMeasurement('kafka-catch-up', context.case, {
    peer: '--fetch-strategy buffer',
    laps: ours.length,
    ours_mb_per_s: perRun(ours, rate),
    bare_mb_per_s: perRun(bare, rate),
    rate_ratio: ratiosPerRun(ours, bare, rate),
    cpu_ratio: ratiosPerRun(ours, bare, cpu),
    ours_cpu_per_gb: perRun(ours, cpu),
    bare_cpu_per_gb: perRun(bare, cpu),
    ...usageNumbers('ours', ours, 'gb', gigabytes),
    ...usageNumbers('bare', bare, 'gb', gigabytes),
    from_files_share: sent / (size * (ours.length + 1)),
  });
  for (const { node } of nodes.values()) await node.end();
}

await measure(parseScenarioContext());
