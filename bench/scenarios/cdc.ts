// Change data capture from PostgreSQL with `millrace connect` and with Debezium, into the same Millrace node.
//
// The changes are written first, and each run drains them through its own copy of one replication slot. Both workers stay up for
// all runs, and the first 100,000 changes of each run are a warm-up. The measurement ends when the last change is committed.
// ```
// node dist/bench/scenarios/cdc.js --directory DIR --case drain --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { cliMain } from '#paths';
import { startServer } from '../harness/child-server.js';
import type { Numbers } from '../harness/measurement.js';
import { meter, peakResidentMeter } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { type ConnectWorker, debeziumTuning, startDebezium } from '../peers/debezium.js';
import { isAvailable, missingPeersOf } from '../peers/outcome.js';

/** The `server` is the worker, and the `client` is this program. */
interface Run extends ResourceUsage {
  readonly millions: number;
  readonly peakKib: number;
}

interface Variant {
  readonly name: string;
  readonly worker: ConnectWorker;
  readonly tuning: Readonly<Record<string, string>>;
  readonly runs: Run[];
}

const context = parseScenarioContext();
const warmUpCount = context.isQuick ? 5000 : 100_000;
const changesCount = 11 * warmUpCount;
const waitSecondsMax = 300;
const lastNote = 'the last change';

const { TemporaryPostgres } = await import('../../tools/temporary-postgres.js');
const postgres = await TemporaryPostgres.start({ settings: { autovacuum: 'off' } }).catch((error: Error) => {
  printMeasurement('cdc', context.case, { unavailable: error.message });
  process.exit();
});
const node = await startMillrace(join(context.directory, 'data'), '--group-initial-rebalance-delay-ms', '0');
const client = await sdk.connect(node.address);

/** Each transaction has 60 inserts, 30 updates and 10 deletes. One more insert marks the end. */
async function writeChanges(): Promise<void> {
  await postgres.query(`
    CREATE TABLE orders (
      id bigint PRIMARY KEY, customer integer, status text, total numeric(12,2), paid boolean, placed timestamptz, note text);
    CREATE PUBLICATION dbz_publication FOR TABLE orders`);
  await postgres.query(`SELECT pg_create_logical_replication_slot('template', 'pgoutput')`);
  await postgres.query(`DO $$ BEGIN
    SET enable_seqscan = off;
    FOR base IN 0..${changesCount - 1} BY 100 LOOP
      INSERT INTO orders SELECT n, n % 9973, 'new', n % 50000 / 100.0, false, clock_timestamp(), md5(n::text)
        FROM generate_series(base, base + 59) n;
      UPDATE orders SET status = 'shipped', paid = true WHERE id BETWEEN base AND base + 29;
      DELETE FROM orders WHERE id BETWEEN base + 50 AND base + 59;
      COMMIT;
    END LOOP;
    INSERT INTO orders (id, note) VALUES (-1, '${lastNote}');
  END $$`);
}

async function startOurWorker(): Promise<ConnectWorker> {
  const server = await startServer({
    file: process.execPath,
    args: [cliMain, 'connect', '--bootstrap', node.address, '--listen', '127.0.0.1:0'],
    isReady: (line) => line.includes('"ready"'),
  });
  return { ...server, url: JSON.parse(server.ready).url };
}

async function request({ url }: ConnectWorker, method: string, path: string, body?: object): Promise<void> {
  const response = await fetch(url + path, {
    method,
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
  if (!response.ok) throw new Error(`${method} ${path} failed: ${await response.text()}`);
}

async function waitForOffset(topic: string, offset: number): Promise<number> {
  for (const deadline = Date.now() + waitSecondsMax * 1000; Date.now() < deadline; await sleep(25)) {
    const [end] = await client.admin.listOffsets(topic, 'end');
    if (end !== undefined && end.offset >= offset) return end.offset;
  }
  throw new Error(`${topic} did not reach offset ${offset} within ${waitSecondsMax} s`);
}

/** Counts the committed records from an offset up to and including the last change. */
async function countToLastChange(topic: string, offset: number): Promise<number> {
  const topics = [{ topic, partitions: [{ partition: 0, from: { offset } }] }];
  const consumer = client.consumer({ topics, signal: AbortSignal.timeout(waitSecondsMax * 1000) });
  let count = 0;
  for await (const batch of consumer.batches()) {
    const records = [...batch.records];
    count += records.length;
    if (Buffer.from(records.at(-1)?.value ?? []).includes(lastNote)) break;
  }
  await consumer.close();
  return count;
}

async function runOnce({ name, worker, tuning, runs }: Variant): Promise<Run> {
  const id = `${name}${runs.length}`;
  const topic = `${id}.public.orders`;
  await client.admin.createTopic(topic, { partitions: 1 });
  await postgres.query(`SELECT pg_copy_logical_replication_slot('template', '${id}')`);
  await request(worker, 'PUT', `/connectors/${id}/config`, {
    ...postgres.connectorConfig(),
    ...tuning,
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'plugin.name': 'pgoutput',
    'topic.prefix': id,
    'slot.name': id,
    'snapshot.mode': 'no_data',
    'tombstones.on.delete': 'false',
  });
  const firstOffset = await waitForOffset(topic, warmUpCount);
  const [own, reader, memory] = [meter(worker.pid), meter(process.pid), peakResidentMeter(worker.pid)];
  await waitForOffset(topic, changesCount);
  await countToLastChange(topic, changesCount);
  const run = { server: own(), client: reader(), ...memory(), millions: (changesCount - firstOffset) / 1e6 };
  await request(worker, 'DELETE', `/connectors/${id}`);
  const count = await countToLastChange(topic, 0);
  if (count !== changesCount + 1) throw new Error(`${topic} has ${count} records instead of ${changesCount + 1}`);
  await client.admin.deleteTopic(topic);
  return run;
}

const rateOf = (run: Run) => (1000 * run.millions) / run.client.wallSeconds;
const cpuOf = (run: Run) => run.server.cpuSeconds / run.millions;
const memoryOf = (run: Run) => run.peakKib / 1024;

function numbersOf({ name, runs }: Variant): Numbers {
  return {
    [`${name}_krecords_per_s`]: perRun(runs, rateOf),
    [`${name}_peak_mib`]: perRun(runs, memoryOf),
    ...usageNumbers(name, runs, 'million', (run) => run.millions),
  };
}

async function measure(): Promise<void> {
  const [debezium] = await Promise.all([startDebezium(context.cache, context.directory, node.kafka), writeChanges()]);
  const ours: Variant = { name: 'ours', worker: await startOurWorker(), tuning: {}, runs: [] };
  const peers: Variant[] = isAvailable(debezium)
    ? [{ name: 'debezium', worker: debezium.value, tuning: debeziumTuning, runs: [] }]
    : [];
  const variants = [ours, ...peers];
  await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await runOnce(variant)));
  const ratios = peers.map(({ runs }) => ({
    rate_ratio: ratiosPerRun(ours.runs, runs, rateOf),
    cpu_ratio: ratiosPerRun(ours.runs, runs, cpuOf),
    memory_ratio: ratiosPerRun(ours.runs, runs, memoryOf),
  }));
  printMeasurement('cdc', context.case, {
    peer: 'Debezium on Kafka Connect: tuned batches, at least once, a heap of at most 2 GiB',
    runs: ours.runs.length,
    ...Object.assign({}, ...variants.map(numbersOf), ...ratios),
    ...missingPeersOf([debezium]),
  });
  for (const { worker } of variants) await worker.end();
}

await measure().finally(() => postgres.remove());
await client.close();
await node.end();
