import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { parseJson } from '@millrace/connect/internal/data/json';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { committedRecords, killWorkers, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { useDatabases } from '../support/postgres/database.js';
import { Worker } from './connect-worker.js';
import { afterSnapshot, beforeSnapshot } from './debezium/changes.js';
import { installedJars } from './java.js';
import { killFrameworks } from './kafka-frameworks.js';

// Debezium on Kafka Connect and our source capture the same database with the same settings. Their topics, keys, values, schemas
// and headers must be equal, except for what `comparable` removes.

removeDirectoriesAfterwards();
beforeAll(async () => void (await installedJars('debezium')));
afterAll(killAll);
afterAll(killWorkers);
afterAll(killFrameworks);

const newDatabase = useDatabases();
const patiently = { timeout: 150_000, interval: 500 };

type Members = Record<string, unknown>;

function comparable(text: string, prefix: string): unknown {
  // Debezium declares the elements of enum arrays as required, although they can be null.
  const relaxed = text.replace(/("items":\{"type":"string","optional":)false/g, '$1true');
  // Only our row schemas tell a sink which columns it may add by itself.
  const common = relaxed.replace(/,"parameters":\{"millrace\.initially\.null\.columns":"\[.*?\]"\}/g, '');
  const parsed = parseJson(common.replaceAll(`"${prefix}`, '"PREFIX') || 'null') as { payload: Members } | null;
  const source = parsed?.payload['source'] as Members | undefined;
  if (parsed === null || source === undefined) return parsed;
  const times = ['ts_ms', 'ts_us', 'ts_ns'];
  // Each connector has its own clock, version and snapshot, and so its own position before the first transaction.
  const ofSnapshot = parsed.payload['op'] === 'r' ? [...times, 'txId', 'lsn', 'sequence'] : [];
  source['sequence'] = JSON.parse(String(source['sequence']))[1];
  for (const name of times) parsed.payload[name] = typeof parsed.payload[name];
  for (const name of ['version', ...ofSnapshot]) source[name] = name in source;
  return parsed;
}

async function eventsByTable(client: Client, prefix: string): Promise<Map<string, unknown[]>> {
  const topics = (await client.admin.listTopics()).map(({ name }) => name).filter((name) => name.startsWith(`${prefix}.`));
  const tables = new Map<string, unknown[]>();
  for (const topic of topics.sort()) {
    const events = (await committedRecords(client, topic)).map(({ key, value, headers }) => ({
      key: comparable(key, prefix),
      value: comparable(value, prefix),
      // These headers name the Debezium process.
      headers: Object.entries(headers).filter(([name]) => !name.startsWith('__debezium.context.')),
    }));
    tables.set(topic.slice(prefix.length), events);
  }
  return tables;
}

test("our change events equal Debezium's", { timeout: 400_000 }, async () => {
  const database = await newDatabase(`${beforeSnapshot}; CREATE PUBLICATION dbz_publication FOR ALL TABLES`);
  const node = await startNode(join(await newDirectory(), 'data'), ['--group-initial-rebalance-delay-ms', '0']);
  const client = await connect(node.gateway);
  onTestFinished(() => client.close());
  const json = 'org.apache.kafka.connect.json.JsonConverter';
  const configOf = (name: string) => ({
    ...database.config,
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'plugin.name': 'pgoutput',
    'topic.prefix': name,
    'slot.name': name,
    'skipped.operations': 'none',
    // These are Debezium's defaults, but not ours.
    'interval.handling.mode': 'numeric',
    'event.converting.failure.handling.mode': 'warn',
    // Debezium drops the leading zeros of a varbit, so we write it as a string.
    'column.exclude.list': '.*\\.a_varbit_20_',
    'key.converter': json,
    'key.converter.schemas.enable': 'true',
    'value.converter': json,
    'value.converter.schemas.enable': 'true',
    'topic.creation.default.partitions': '1',
    'topic.creation.default.replication.factor': '1',
  });
  const waitFor = async (table: string) => {
    for (const prefix of ['ours', 'theirs'])
      await expect.poll(() => committedRecords(client, `${prefix}.public.${table}`), patiently).not.toEqual([]);
  };

  await (await startWorker(node.gateway, { args: ['--group', 'own-workers'] })).put('ours', configOf('ours'));
  const debezium = await Worker.start(node.kafka, {}, 1, 'debezium');
  await expect.poll(() => debezium.connect('theirs', configOf('theirs')), patiently).toBeOneOf([200, 201]);
  await waitFor('samples');
  for (const transaction of afterSnapshot) await database.query(transaction);
  await waitFor('done');

  // Records in other topics may become visible after the one in `done`.
  const countsOf = async (prefix: string) => [...(await eventsByTable(client, prefix)).values()].flat().length;
  await expect.poll(async () => (await countsOf('ours')) - (await countsOf('theirs')), patiently).toBe(0);
  const [ours, theirs] = [await eventsByTable(client, 'ours'), await eventsByTable(client, 'theirs')];
  expect([...ours.keys()]).toEqual([...theirs.keys()]);
  expect(theirs.size).toBe(9);
  for (const [table, events] of theirs) expect.soft(ours.get(table), table).toEqual(events);
});
