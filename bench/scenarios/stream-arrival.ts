// What it costs three nodes to open a stream of the newest 50 records, against a table of 50 rows. Each topic has 5,000 records. A run
// opens and closes 4,000 readers, 50 at a time, on one connection. The case names the partitions of each topic.
// ```
// node dist/bench/scenarios/stream-arrival.js --directory DIR --case "3 partitions" [--quick]
// ```
import { connect } from '@millrace/client';
import { StreamSource } from '@millrace/client/internal/react/stream';
import { ofNode } from '../harness/cluster.js';
import { meter } from '../harness/meters/processes.js';
import { startMillraceCluster } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { interleave, ratiosPerRun } from '../harness/statistics.js';

const context = parseScenarioContext();
const cluster = await startMillraceCluster(context.directory);
const client = await connect(`127.0.0.1:${ofNode(cluster.nodes, 1).gatewayPort}`);
const producer = client.producer();
for (const [topic, keysCount] of [['events', 5000] as const, ['rows', 50] as const]) {
  await client.admin.createTopic(topic, { kind: 'state', partitions: Number.parseInt(context.case, 10) });
  const send = (_: unknown, index: number) =>
    producer.send({ topic, key: `${index % keysCount}`, value: `${index}`.padEnd(100) });
  await Promise.all(Array.from({ length: 5000 }, send));
}

async function openStream(): Promise<number> {
  const stream = await new Promise<StreamSource<unknown, unknown>>((resolve) => {
    const check = () => source.read().status === 'live' && resolve(source);
    const source = new StreamSource<unknown, unknown>(client, 'events', { from: { last: 50 }, limit: 50 }, () =>
      setImmediate(check),
    );
  });
  const { length } = stream.read().records;
  stream.close();
  return length;
}

async function openTable(): Promise<number> {
  const table = client.table('rows');
  await new Promise((resolve) => table.on('status', (status) => status === 'live' && resolve(status)));
  const { size } = table;
  await table.close();
  return size;
}

/** Returns the microseconds of CPU for each reader. */
async function run(open: () => Promise<number>): Promise<number> {
  const [used, count] = [meter(cluster.pid), context.isQuick ? 100 : 4000];
  const openMany = async () => {
    for (let index = 0; index < count / 50; index++) if ((await open()) !== 50) throw new Error('a reader lacks records');
  };
  await Promise.all(Array.from({ length: 50 }, openMany));
  return (used().cpuSeconds * 1e6) / count;
}

const variants = [openStream, openTable].map((open) => ({ open, runs: [] as number[] }));
for (const { open } of variants) await run(open);
await interleave(variants, runCountOf(context), async ({ open, runs }) => void runs.push(await run(open)));
const [ours = [], table = []] = variants.map(({ runs }) => runs);
printMeasurement('stream-arrival', context.case, {
  ack: 'stable media, 3 replicas',
  peer: 'a table of 50 rows',
  runs: runCountOf(context),
  ours_cpu_us: ours,
  table_cpu_us: table,
  cpu_ratio: ratiosPerRun(ours, table, (value) => value),
});
client.destroy();
await cluster.kill();
