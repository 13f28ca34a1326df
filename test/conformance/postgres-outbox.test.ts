import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect, type NewAcl } from '@millrace/client';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { committedRecords, killWorkers, type RunningWorker, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { type TestDatabase, useDatabases } from '../support/postgres/database.js';
import { password, startSecuredNode } from '../support/security/secured-node.js';
import { smallInternalTopics } from '../support/transactions.js';

// The outbox event router in a real worker. Every row is deleted by the transaction that inserts it.

removeDirectoriesAfterwards();

const newDatabase = useDatabases();
const patiently = { timeout: 120_000, interval: 300 };
const outboxTable = `CREATE TABLE outbox (
  id integer PRIMARY KEY, aggregatetype text, aggregateid text, payload text, at timestamptz, shard integer)`;
let gateway: string;
let worker: RunningWorker;
let client: Client;

beforeAll(async () => {
  ({ gateway } = await startNode(join(await newDirectory(), 'data'), ['--group-initial-rebalance-delay-ms', '0']));
  [worker, client] = [await startWorker(gateway), await connect(gateway)];
});
beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(worker.log.slice(-10).join('\n'))));
afterAll(async () => {
  await client?.close();
  killWorkers();
  killAll();
});

const configOf = (database: TestDatabase) => ({
  'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
  ...database.sourceConfig,
  'key.converter': 'string',
  transforms: 'outbox',
  'transforms.outbox.type': 'io.debezium.transforms.outbox.EventRouter',
  'transforms.outbox.table.expand.json.payload': 'true',
});

async function startRouter(database: TestDatabase, settings: object = {}): Promise<void> {
  await worker.put(database.name, { ...configOf(database), 'snapshot.mode': 'no_data', ...settings });
  await expect.poll(() => database.slotLsn('confirmed_flush_lsn'), patiently).toBeGreaterThan(0);
}

const emit = (database: TestDatabase, rows: string) => database.query(`INSERT INTO outbox ${rows}; DELETE FROM outbox`);
const idsIn = async (topic: string) => (await committedRecords(client, topic)).map(({ headers }) => Number(headers['id']));

test('a connector with the router must choose its snapshot mode', async () => {
  await expect(worker.put('undecided', configOf(await newDatabase(outboxTable)))).rejects.toThrow(
    'snapshot.mode: is required with the transform EventRouter. Use no_data',
  );
});

test('each row becomes one event, in order, although the worker is killed', { timeout: 400_000 }, async () => {
  const database = await newDatabase(outboxTable);
  await startRouter(database, { 'transaction.boundary.interval.ms': '20' });
  const [rowsPerTransaction, rowsCount] = [2000, 8000];
  const emitFrom = (first: number) =>
    emit(
      database,
      `SELECT n, (ARRAY['order', 'customer'])[n % 2 + 1], n % 7, format('{"n": %s, "total": 0.10}', n)
        FROM generate_series(${first}, ${first + rowsPerTransaction - 1}) n`,
    );
  const orderEnd = async () => (await client.admin.listOffsets('outbox.event.order', 'end').catch(() => []))[0]?.offset ?? 0;
  await emitFrom(0);
  await emitFrom(2000);
  await expect.poll(orderEnd, { ...patiently, interval: 10 }).toBeGreaterThan(100);
  await worker.kill('SIGKILL');
  await emitFrom(4000);
  worker = await startWorker(gateway);
  await emitFrom(6000);

  for (const [remainder, topic] of ['outbox.event.order', 'outbox.event.customer'].entries()) {
    const ids = Array.from({ length: rowsCount / 2 }, (_, index) => 2 * index + remainder);
    await expect.poll(async () => (await idsIn(topic)).at(-1), patiently).toBe(ids.at(-1));
    expect(await committedRecords(client, topic)).toEqual(
      ids.map((id) => ({ key: String(id % 7), value: `{"n": ${id}, "total": 0.10}`, headers: { id: String(id) } })),
    );
  }
  expect(await client.admin.listTopics([`${database.name}.public.outbox`])).toEqual([]);
});

test.each([
  ['a new slot', 'no_data', false],
  ['a snapshot', 'initial', false],
  ['a newly selected table', 'no_data', true],
])(
  'a connector is not RUNNING while %s waits for an open transaction, and then captures every event',
  async (_, mode, isAdded) => {
    const database = await newDatabase(`${outboxTable}; CREATE TABLE other (id integer PRIMARY KEY)`);
    const { name, server } = database;
    const status = async () => (await worker.request('GET', `/connectors/${name}/status`)).body;
    const untilRunning = () =>
      expect.poll(status, { ...patiently, interval: 10 }).toMatchObject({ connector: { state: 'RUNNING' } });
    if (isAdded) await startRouter(database, { 'table.include.list': 'public.other' }).then(untilRunning);
    const session = await server.connect(name);
    onTestFinished(() => session.end());
    await session.query('BEGIN');
    const [{ pid }] = (await session.query('SELECT pg_backend_pid() AS pid, txid_current()')).rows;
    const logStart = worker.log.length;
    await worker.put(name, { ...configOf(database), 'snapshot.mode': mode });

    const reason = expect.stringContaining(`waits for open transactions; the oldest has pid ${pid}`);
    await expect
      .poll(status, patiently)
      .toMatchObject({ connector: { state: 'STARTING' }, tasks: [{ state: 'STARTING', activity: reason }] });
    expect(worker.log.slice(logStart)).toContainEqual(reason);
    if (isAdded) {
      // The table is already published when the task starts again.
      await worker.put(name, { ...configOf(database), 'snapshot.mode': mode, 'errors.log.enable': true });
      await expect.poll(status, patiently).toMatchObject({ tasks: [{ state: 'STARTING', activity: reason }] });
    }
    expect(worker.log.slice(logStart).join()).not.toContain(`${name} task 0: running`);
    await session.query('COMMIT');
    await untilRunning();
    await emit(database, `VALUES (1, '${name}', 'k', '{}')`);
    await expect.poll(() => idsIn(`outbox.event.${name}`), patiently).toEqual([1]);
  },
);

test('a bad row fails the task, and with errors.tolerance=all every kind of bad row is dead-lettered', async () => {
  const database = await newDatabase(outboxTable);
  const settings = {
    'transforms.outbox.table.field.event.timestamp': 'at',
    'transforms.outbox.table.fields.additional.placement': 'shard:partition',
  };
  await client.admin.createTopic('outbox.event.latest', { configs: { 'cleanup.policy': 'compact' } });
  await startRouter(database, settings);
  const badRows = [
    [`'no spaces', 'k', '{}', NULL, NULL`, 'Topic name is invalid'],
    [`repeat('x', 1100000), 'k', '{}', NULL, NULL`, 'Topic name is invalid'],
    [`'line.item', 'k', '{}', NULL, NULL`, 'collides with existing topic'],
    [`NULL, 'k', '{}', NULL, NULL`, 'is null and not text'],
    [`'line_item', 'k', '{"a":', NULL, NULL`, 'is not valid JSON'],
    [`'line_item', 'k', to_json(repeat('x', 1100000))::text, NULL, NULL`, 'max.message.bytes'],
    [`'line_item', 'k', '{}', now() + '2 hours', NULL`, 'message.timestamp.after.max.ms'],
    [`'line_item', 'k', '{}', '1969-01-01', NULL`, 'is not a time since 1970'],
    [`'line_item', 'k', '{}', NULL, 1`, 'it is for partition 1'],
    [`'latest', NULL, '{}', NULL, NULL`, 'it has no key'],
  ] as const;
  const goodRow = `'line_item', 'k', '{}', now(), 0`;
  for (const [id, row] of [goodRow, ...badRows.map(([bad]) => bad), goodRow].entries())
    await emit(database, `VALUES (${id}, ${row})`);
  await expect.poll(async () => (await worker.tasks(database.name))[0]?.trace, patiently).toContain('set errors.tolerance=all');
  expect(await idsIn('outbox.event.line_item')).not.toContain(badRows.length + 1);

  await startRouter(database, { ...settings, 'errors.tolerance': 'all' });
  await expect.poll(() => idsIn('outbox.event.line_item'), patiently).toEqual([0, badRows.length + 1]);
  const letters = await committedRecords(client, `${database.name}-dead-letters`);
  expect(letters.map(({ headers }) => headers['__connect.errors.exception.message'])).toEqual(
    badRows.map(([, reason]) => expect.stringContaining(reason)),
  );
  // A row that the router rejects is dead-lettered as a change event, whose key has the ID.
  expect(letters.map(({ key, headers }) => Number(headers['id'] ?? JSON.parse(key).id))).toEqual(
    badRows.map((_, index) => index + 1),
  );
});

test("with security, a row reaches only the owner's topics, and every listed server needs a grant", async () => {
  const database = await newDatabase(outboxTable);
  const node = await startSecuredNode(smallInternalTopics);
  const admin = await connect(node.url, { auth: { username: 'admin', password } });
  onTestFinished(() => admin.destroy());
  const allow = (operation: NewAcl['operation'], resourceName: string, resourceType: NewAcl['resourceType'] = 'topic') =>
    admin.admin.createAcls([{ principal: 'User:bob', operation, resourceType, resourceName, patternType: 'prefixed' }]);
  await allow('read', 'millrace-connect-status');
  await allow('write', 'millrace-connect-control');
  await allow('describe', 'millrace-connect', 'group');
  await allow('all', 'outbox.event.order');
  const passwordFile = join(await newDirectory(), 'password');
  writeFileSync(passwordFile, password);
  const args = ['--user', 'admin', '--password-file', passwordFile, `--allow-host=${database.server.host}`];
  const secured = await startWorker(node.url, { args });
  const asBob = (method: string, path: string, body?: object) =>
    secured.request(method, `/connectors/outbox/${path}`, body, { authorization: `Basic ${btoa(`bob:${password}`)}` });
  const config = { ...configOf(database), 'snapshot.mode': 'no_data', 'errors.retry.delay.max.ms': '1000' };
  const withOtherHost = await asBob('PUT', 'config', { ...config, 'database.hostname': `${database.server.host},127.0.0.1` });
  expect(withOtherHost.body.message).toContain('--allow-host');
  expect(await asBob('PUT', 'config', config)).toMatchObject({ status: 201 });
  await expect.poll(() => database.slotLsn('confirmed_flush_lsn'), patiently).toBeGreaterThan(0);

  await emit(database, `VALUES (1, 'order', 'k', '{}'), (2, 'payroll', 'k', '{}')`);
  await expect
    .poll(async () => (await asBob('GET', 'status')).body.tasks[0]?.trace, patiently)
    .toContain('lacks the write permission on the topic outbox.event.payroll');
  expect(await admin.admin.listTopics(['outbox.event.payroll'])).toEqual([]);
  await allow('all', 'outbox.event.payroll');
  await expect.poll(() => committedRecords(admin, 'outbox.event.payroll'), patiently).toHaveLength(1);
  expect(await committedRecords(admin, 'outbox.event.order')).toHaveLength(1);
});
