import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, describe, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { commandsAt } from '../support/cli/command.js';
import { committedRecords, killWorkers, type RunningWorker, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { createSamples, insertSamples, largeText } from '../support/postgres/column-samples.js';
import { type TestDatabase, useDatabases } from '../support/postgres/database.js';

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
  await origin.query('ALTER TABLE notes ADD day date; UPDATE notes SET id = 2, day = now()');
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

/** Copies the table `items` from one database to another. */
async function copyItems(origin: TestDatabase, copy: TestDatabase, sourceSettings: object, sinkSettings: object): Promise<void> {
  const retry = { 'errors.retry.delay.max.ms': '200' };
  const table = { topics: `${origin.name}.public.items`, 'table.name.format': 'items' };
  await worker.put(origin.name, { 'connector.class': 'postgres-source', ...origin.sourceConfig, ...retry, ...sourceSettings });
  await worker.put(copy.name, { 'connector.class': 'postgres-sink', ...copy.config, ...table, ...retry, ...sinkSettings });
  onTestFailed(() => console.error(worker.log.slice(-10).join('\n')));
  onTestFinished(async () => {
    for (const { name } of [origin, copy]) await worker.request('DELETE', `/connectors/${name}`);
  });
}

const expectFailure = ({ name }: TestDatabase, text: string) =>
  expect.poll(() => worker.tasks(name), patiently).toMatchObject([{ state: 'FAILED', trace: expect.stringContaining(text) }]);
const expectEqualItems = async (origin: TestDatabase, copy: TestDatabase) =>
  expect.poll(() => copy.dump('items'), patiently).toEqual(await origin.dump('items'));
const unwrap = { transforms: 'unwrap', 'transforms.unwrap.type': 'ExtractNewRecordState' };

test('the copy follows a table that is dropped and recreated while the connectors run', async () => {
  const table = 'CREATE TABLE items (id integer PRIMARY KEY)';
  const [origin, copy] = [await newDatabase(`${table}; INSERT INTO items VALUES (1)`), await newDatabase(table)];
  await copyItems(origin, copy, { 'status.update.interval.ms': '100' }, {});
  await expectEqualItems(origin, copy);
  await origin.query(`DROP TABLE items; ${table}; INSERT INTO items VALUES (2)`);
  await expectEqualItems(origin, copy);
  await origin.query('INSERT INTO items VALUES (3)');
  await expectEqualItems(origin, copy);
});

test.each([
  ['the sink', {}, unwrap],
  ['the source', { ...unwrap, 'value.converter': 'avro' }, { 'value.converter': 'avro' }],
])('a truncate empties the copy when %s unwraps the events', async (_, source, sink) => {
  const table = 'CREATE TABLE items (id integer PRIMARY KEY)';
  const [origin, copy] = [await newDatabase(`${table}; INSERT INTO items VALUES (1)`), await newDatabase(table)];
  await copyItems(origin, copy, source, sink);
  await expectEqualItems(origin, copy);
  await origin.query('TRUNCATE items; INSERT INTO items VALUES (2)');
  await expectEqualItems(origin, copy);
});

describe.each(['avro', 'protobuf', 'json-schema'])('in %s', (format) => {
  const table = 'CREATE TABLE items (id integer PRIMARY KEY, n integer)';
  const converter = { 'value.converter': format };

  test('an incompatible change of a type stops the source with the command that lets it continue', async () => {
    const [origin, copy] = [await newDatabase(`${table}; INSERT INTO items VALUES (1, 1)`), await newDatabase(table)];
    await copyItems(origin, copy, converter, converter);
    await expectEqualItems(origin, copy);
    for (const database of [copy, origin]) await database.query('ALTER TABLE items ALTER n TYPE text');
    await origin.query(`INSERT INTO items VALUES (2, 'two')`);
    const command = `schema compatibility ${origin.name}.public.items-value --set NONE`;
    await expectFailure(origin, `millrace ${command}`);
    await commandsAt(gateway).out(command.split(' '));
    await expectEqualItems(origin, copy);
  });

  test.each([
    ['change events', {}],
    ['unwrapped rows', unwrap],
  ])('auto.evolve adds a column for %s only if it is null in the existing rows', async (_, transforms) => {
    const [origin, copy] = [await newDatabase(`${table}; INSERT INTO items VALUES (1, 1)`), await newDatabase(table)];
    await copyItems(origin, copy, { ...converter, ...transforms }, { ...converter, 'auto.evolve': 'true' });
    await expectEqualItems(origin, copy);
    await origin.query(`ALTER TABLE items ADD note text; INSERT INTO items VALUES (2, 2, 'two')`);
    await expectEqualItems(origin, copy);
    const migration = 'ALTER TABLE items ADD price numeric DEFAULT 1.5';
    await origin.query(`${migration}; INSERT INTO items VALUES (3)`);
    await expectFailure(copy, 'may have values for price');
    await copy.query(migration);
    await expectEqualItems(origin, copy);
  });
});

test.each([
  ['without schemas', {}],
  ['with schemas', { 'key.converter.schemas.enable': 'true', 'value.converter.schemas.enable': 'true' }],
])("a sink's transforms keep the scales and units of JSON %s", async (_, converters) => {
  const origin = await newDatabase(`
    CREATE TABLE items (id numeric(4,1) PRIMARY KEY, at timestamp, day date, price numeric(10,2), tax numeric(6,4), data bytea);
    INSERT INTO items SELECT id, '2024-02-29 12:00:00.123', '2024-02-29', 19.99, 0.19, 'ab' FROM generate_series(1, 2) id`);
  const copy = await newDatabase(
    'CREATE TABLE items (id numeric(4,1) PRIMARY KEY, at timestamp, day text, price text, rate numeric, content bytea)',
  );
  await copyItems(origin, copy, converters, {
    ...converters,
    ...unwrap,
    transforms: 'unwrap,at,day,cast,rename',
    'transforms.at.type': 'TimestampConverter$Value',
    'transforms.at.field': 'at',
    'transforms.at.target.type': 'Timestamp',
    'transforms.at.unix.precision': 'microseconds',
    'transforms.day.type': 'TimestampConverter$Value',
    'transforms.day.field': 'day',
    'transforms.day.target.type': 'string',
    'transforms.day.format': 'yyyy-MM-dd',
    'transforms.cast.type': 'Cast$Value',
    'transforms.cast.spec': 'price:string',
    'transforms.rename.type': 'ReplaceField$Value',
    'transforms.rename.renames': 'tax:rate,data:content',
  });
  await expectEqualItems(origin, copy);
  await origin.query('DELETE FROM items WHERE id = 1');
  await expectEqualItems(origin, copy);
});

test('deleting a source warns of its slot, and purging drops the slot, the offsets and a publication that is not shared', async () => {
  const database = await newDatabase('CREATE TABLE items (id integer PRIMARY KEY); INSERT INTO items VALUES (1)');
  const [first, second] = [database.name, `${database.name}_other`];
  const { run, out } = commandsAt(gateway);
  async function create(name: string, recordCount: number): Promise<void> {
    await worker.put(name, { 'connector.class': 'postgres-source', ...database.config, 'topic.prefix': name, 'slot.name': name });
    await expect.poll(() => committedRecords(client, `${name}.public.items`), patiently).toHaveLength(recordCount);
  }
  const remains = () =>
    database.dump(`(SELECT slot_name FROM pg_replication_slots WHERE database = current_database() AND NOT temporary
      UNION SELECT pubname FROM pg_publication)`);
  await create(first, 1);
  await create(second, 1);
  expect(await run(['connector', 'delete', first])).toMatchObject({
    status: 0,
    stderr: expect.stringContaining(`pg_drop_replication_slot('${first}')`),
  });
  expect(await out(['connector', 'delete', second, '--purge'])).toContain(`the replication slot ${first} may use it`);
  expect(await remains()).toEqual([`(${first})`, '(dbz_publication)']);
  await create(first, 1);
  await out(['connector', 'delete', first, '--purge']);
  expect(await remains()).toEqual([]);
  // Without offsets, a connector of the same name takes a new snapshot.
  await create(first, 2);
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
