import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFailed, test } from 'vitest';
import { type Client, connect } from '../../ts/sdk/node/index.js';
import { commandsAt } from '../support/cli/command.js';
import { committedRecords, killWorkers, type RunningWorker, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { createSamples, insertSamples, largeText } from '../support/postgres/column-samples.js';
import { useDatabases } from '../support/postgres/database.js';

// The PostgreSQL source and sink in a real worker, with each converter that carries schemas.

removeDirectoriesAfterwards();

const newDatabase = useDatabases();
const patiently = { timeout: 60_000, interval: 300 };
let worker: RunningWorker;
let client: Client;
let gateway: string;

beforeAll(async () => {
  const node = await startNode(join(await newDirectory(), 'data'), ['--group-initial-rebalance-delay-ms', '0']);
  gateway = node.gateway;
  [worker, client] = [await startWorker(gateway), await connect(gateway)];
});
afterAll(async () => {
  await client?.close();
  killWorkers();
  killAll();
});

test.each([
  ['JSON with schemas', { 'key.converter.schemas.enable': 'true', 'value.converter.schemas.enable': 'true' }],
  ['Avro', { 'key.converter': 'avro', 'value.converter': 'avro' }],
])('%s carries every column type, a new table, a new column and TOAST values to the copy', async (_, converters) => {
  onTestFailed(() => console.error(worker.log.slice(-10).join('\n')));
  const origin = await newDatabase(`
    ${createSamples}; ${insertSamples(1)}; UPDATE samples SET a_numeric = trim_scale(a_numeric);
    CREATE TABLE notes (id serial PRIMARY KEY, price numeric(5,2), at timestamp, body text);
    INSERT INTO notes VALUES (1, 1.5, now(), ${largeText('1')})`);
  const copy = await newDatabase(createSamples);
  await worker.put(origin.name, { 'connector.class': 'postgres-source', ...origin.sourceConfig, ...converters });
  await worker.put(copy.name, {
    ...{ 'connector.class': 'postgres-sink', ...copy.config, ...converters },
    ...{ 'topics.regex': `${origin.name}\\..*`, 'table.name.format': `\${table}`, 'auto.create': 'true', 'auto.evolve': 'true' },
  });
  await expect.poll(() => copy.dump('samples'), patiently).toEqual(await origin.dump('samples'));
  await origin.query('ALTER TABLE notes ADD day date NOT NULL DEFAULT now(); UPDATE notes SET id = 2');
  await expect.poll(() => copy.dump('notes'), patiently).toEqual(await origin.dump('notes'));
  const metrics = async () => (await fetch(`${worker.url}/metrics`)).text();
  await expect.poll(metrics, patiently).toContain(`millrace_connect_task_postgres_retained_wal_bytes{connector="${origin.name}"`);
});

test('a row that the database rejects goes to the dead-letter topic with the reason', async () => {
  const database = await newDatabase('CREATE TABLE stock (id integer PRIMARY KEY CHECK (id > 0))');
  const producer = client.producer();
  for (const id of [1, -2, 3]) await producer.send({ topic: 'stock', value: JSON.stringify({ id }) });
  await worker.put('stock', {
    'connector.class': 'postgres-sink',
    ...database.config,
    topics: 'stock',
    'errors.tolerance': 'all',
  });
  await expect.poll(() => database.dump('stock'), patiently).toEqual(['(1)', '(3)']);
  const headers = { '__connect.errors.exception.message': expect.stringContaining('stock_id_check') };
  await expect
    .poll(() => committedRecords(client, 'stock-dead-letters'), patiently)
    .toMatchObject([{ value: '{"id":-2}', headers }]);
});

test('a second source with the same slot is rejected until the first is deleted', async () => {
  const database = await newDatabase('CREATE TABLE items (id integer PRIMARY KEY)');
  const config = { 'connector.class': 'postgres-source', ...database.sourceConfig };
  await worker.put('first', config);
  await worker.put('first', { ...config, 'tombstones.on.delete': 'false' });
  await expect(worker.put('second', config)).rejects.toThrow('slot.name: is already used by the connector first');
  await worker.request('DELETE', '/connectors/first');
  await worker.put('second', config);
});

test('column names are adjusted for Avro, and two that become the same fail the task', async () => {
  const origin = await newDatabase(
    `CREATE TABLE people ("1st" integer PRIMARY KEY, "full name" text); INSERT INTO people VALUES (1, 'Ann')`,
  );
  const copy = await newDatabase('CREATE TABLE people (_1st integer PRIMARY KEY, full_name text)');
  const avro = { 'key.converter': 'avro', 'value.converter': 'avro' };
  await worker.put(origin.name, {
    'connector.class': 'postgres-source',
    ...origin.sourceConfig,
    ...avro,
    'field.name.adjustment.mode': 'avro',
  });
  await worker.put(copy.name, {
    'connector.class': 'postgres-sink',
    ...copy.config,
    ...avro,
    topics: `${origin.name}.public.people`,
    'table.name.format': 'people',
  });
  await expect.poll(() => copy.dump('people'), patiently).toEqual(['(1,Ann)']);
  await origin.query('ALTER TABLE people ADD full_name text; INSERT INTO people VALUES (2)');
  await expect.poll(() => worker.log.join('\n'), patiently).toContain('would become the field full_name');
});

test('an incompatible change of a type stops an Avro source with advice, and it continues once that is followed', async () => {
  const origin = await newDatabase('CREATE TABLE items (id integer PRIMARY KEY, n integer); INSERT INTO items VALUES (1, 1)');
  const topic = `${origin.name}.public.items`;
  const config = { 'connector.class': 'postgres-source', 'value.converter': 'avro', 'errors.retry.delay.max.ms': '200' };
  await worker.put(origin.name, { ...config, ...origin.sourceConfig });
  await expect.poll(() => committedRecords(client, topic), patiently).toHaveLength(1);
  await origin.query(`ALTER TABLE items ALTER n TYPE text; INSERT INTO items VALUES (2, 'two')`);
  await expect.poll(() => worker.tasks(origin.name), patiently).toMatchObject([{ trace: expect.stringContaining('--set NONE') }]);
  await commandsAt(gateway).out(['schema', 'compatibility', `${topic}-value`, '--set', 'NONE']);
  await expect.poll(() => committedRecords(client, topic), patiently).toHaveLength(2);
});

test('a sink fails if records left its topic while it was paused, until it is told to skip them', async () => {
  const database = await newDatabase('CREATE TABLE visits (id text PRIMARY KEY)');
  await client.admin.createTopic('visits', { partitions: 1 });
  const producer = client.producer({ transactionalId: 'visits' });
  // The keys are text, as the SDK and Streams write them. Each transaction takes two offsets.
  const send = (id: string) => producer.transaction((each) => each.send({ topic: 'visits', key: id, value: '{}' }));
  const hasState = (state: string) => expect.poll(() => worker.tasks('visits'), patiently).toMatchObject([{ state }]);
  const offsets = async () => (await worker.request('GET', '/connectors/visits/offsets')).body.offsets;
  async function whilePausedAt(offset: number, ids: readonly string[], logStart: number): Promise<void> {
    await expect.poll(offsets, patiently).toMatchObject([{ offset: { kafka_offset: offset } }]);
    await worker.request('PUT', '/connectors/visits/pause');
    await hasState('PAUSED');
    for (const id of ids) await send(id);
    await client.admin.deleteRecords('visits', 0, logStart);
    await worker.request('PUT', '/connectors/visits/resume');
  }
  const config = { 'connector.class': 'postgres-sink', ...database.config, topics: 'visits', 'errors.retry.delay.max.ms': '100' };
  const failures = () => worker.log.filter((line) => line.includes('visits task 0: failed'));
  await worker.put('visits', config);

  // The sink has not written anything yet.
  await whilePausedAt(0, ['lost', 'user-1'], 2);
  await expect.poll(() => failures().length, patiently).toBeGreaterThan(1);
  await hasState('FAILED');
  expect(failures()[0]).toMatch(/offsets 0 to 1 of visits-0.*auto.offset.reset=earliest/);
  await worker.put('visits', { ...config, 'consumer.override.auto.offset.reset': 'earliest' });
  await expect.poll(() => database.dump('visits'), patiently).toEqual(['(user-1)']);
  await worker.put('visits', config);

  // Only a transaction marker follows the last record that the sink wrote, so nothing is lost.
  await send('1.50');
  await whilePausedAt(6, ['user-3'], 6);
  await whilePausedAt(8, ['lost', 'user-4'], 10);
  await expect.poll(() => failures().at(-1), patiently).toContain('offsets 8 to 9 of visits-0');
  expect(await database.dump('visits')).toEqual(['(1.50)', '(user-1)', '(user-3)']);
});
