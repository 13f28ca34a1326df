import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterEach, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { TemporaryPostgres } from '../../tools/temporary-postgres.js';
import { committedRecords, killWorkers, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { TestDatabase, useDatabases } from '../support/postgres/database.js';
import { postgres18Programs } from '../support/postgres/server.js';
import { SteppedSource, validateSource } from '../support/postgres/stepped-source.js';

// The PostgreSQL source across a failover from a primary to its standby, both on version 18.

removeDirectoriesAfterwards();
afterEach(killWorkers);
afterEach(killAll);

const newDatabase = useDatabases();
const patiently = { timeout: 120_000, interval: 200 };
const slow = { timeout: 400_000 };
const tables = 'CREATE TABLE items (id integer PRIMARY KEY, version integer NOT NULL DEFAULT 0)';

async function startPair({ syncsSlots = true } = {}) {
  const start = async (options: Parameters<typeof TemporaryPostgres.start>[0]) => {
    const server = await TemporaryPostgres.start({ programs: postgres18Programs(), ...options });
    onTestFinished(() => server.kill().then(() => server.remove()));
    return server;
  };
  const primary = await TestDatabase.create(await start({}), `${tables}; INSERT INTO items VALUES (0)`);
  const settings = { hot_standby_feedback: 'on', sync_replication_slots: String(syncsSlots) };
  const standby = primary.on(await start({ settings, standbyOf: { primary: primary.server, slot: 'standby' } }));
  const hosts = `${standby.server.host}:${standby.server.port}, ${primary.server.host}`;
  return { primary, standby, config: { 'database.hostname': hosts, 'slot.failover': 'true' } };
}

type Pair = Awaited<ReturnType<typeof startPair>>;

async function awaitStandbySlots(database: TestDatabase, slots: string): Promise<void> {
  await database.query(`ALTER SYSTEM SET synchronized_standby_slots = '${slots}'`);
  await database.query('SELECT pg_reload_conf()');
}

/** Waits until the standby has a durable copy of the slot. `read` must let the connector advance. */
async function synchronize({ primary, standby }: Pair, read: () => unknown = () => undefined): Promise<void> {
  const isSynchronized = async () => {
    await primary.query('SELECT pg_log_standby_snapshot()');
    await read();
    // This wakes the standby's synchronization, which otherwise sleeps for up to 30 s.
    await standby.query('SELECT pg_reload_conf()');
    return standby.number('SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary');
  };
  await expect.poll(isSynchronized, patiently).toBe(1);
}

const promote = (standby: TestDatabase) => standby.query('SELECT pg_promote(true, 120)');
const operationsOf = (source: SteppedSource) => source.events.map(({ key, value }) => `${value?.op} ${key}`);

/** Reads until the task fails. */
async function failureOf(source: SteppedSource): Promise<string> {
  const error = await source.take(1).then(() => 'the task delivered a record', String);
  await source.stop();
  return error;
}

async function readUntilLogged(source: SteppedSource, text: string): Promise<void> {
  const log = async () => {
    await source.drain();
    return source.observed.log.at(-1);
  };
  await expect.poll(log, patiently).toContain(text);
}

test('under load, a killed primary fails over with each change copied once and no new snapshot', slow, async () => {
  const pair = await startPair();
  const { primary, standby } = pair;
  await awaitStandbySlots(primary, 'standby');
  const node = await startNode(join(await newDirectory(), 'data'), ['--group-initial-rebalance-delay-ms', '0']);
  const [worker, client, copy] = [await startWorker(node.gateway), await connect(node.gateway), await newDatabase(tables)];
  onTestFinished(() => client.close());
  onTestFailed(() => console.error(worker.log.slice(-20).join('\n')));
  const topic = `${primary.name}.public.items`;
  const common = { 'errors.retry.delay.max.ms': '1000' };
  await worker.put('source', { ...common, 'connector.class': 'postgres-source', ...primary.sourceConfig, ...pair.config });
  await worker.put('sink', {
    ...common,
    'connector.class': 'postgres-sink',
    ...copy.config,
    topics: topic,
    'table.name.format': 'items',
  });
  await expect.poll(() => copy.number('SELECT count(*) FROM items'), patiently).toBe(1);
  await synchronize(pair);

  // Each transaction adds 20 rows and counts itself in row 0.
  const load = (database: TestDatabase, count: number) =>
    database.query(`DO $$ BEGIN FOR i IN 1..${count} LOOP
      INSERT INTO items SELECT (SELECT max(id) FROM items) + n FROM generate_series(1, 20) n;
      UPDATE items SET version = version + 1 WHERE id = 0;
      COMMIT; PERFORM pg_sleep(0.02);
    END LOOP; END $$`);
  const loading = load(primary, 6000).then(
    () => 'finished',
    () => 'interrupted',
  );
  await expect.poll(() => copy.number('SELECT count(*) FROM items'), patiently).toBeGreaterThan(500);
  await primary.server.kill();
  expect(await loading).toBe('interrupted');
  await expect.poll(async () => (await worker.tasks('source'))[0]?.trace, patiently).toContain('is a standby');
  await promote(standby);
  await load(standby, 20);

  const transactionsCount = await standby.number('SELECT version FROM items WHERE id = 0');
  await expect.poll(() => copy.dump('items'), patiently).toEqual(await standby.dump('items'));
  const events = (await committedRecords(client, topic)).map(({ value }) => JSON.parse(value));
  const expected = Array.from({ length: transactionsCount }, (_, index) => [
    ...Array.from({ length: 20 }, (_, row) => `c ${20 * index + row + 1} 0`),
    `u 0 ${index + 1}`,
  ]);
  expect(events.map(({ op, after }) => `${op} ${after.id} ${after.version}`)).toEqual(['r 0 0', ...expected.flat()]);
  const status = async () => JSON.stringify(await worker.tasks('source'));
  await expect.poll(status, patiently).toContain('Set synchronized_standby_slots');
});

test('an existing slot becomes a failover slot, and the task leaves a primary that stops responding', slow, async () => {
  const pair = await startPair();
  const { primary, standby } = pair;
  await primary.query(`CREATE PUBLICATION dbz_publication FOR TABLE items`);
  await primary.query(`SELECT pg_create_logical_replication_slot('${primary.name}', 'pgoutput')`);
  await awaitStandbySlots(primary, 'standby');
  const source = new SteppedSource(primary, pair.config);
  await synchronize(pair, () => source.drain());
  await expect.poll(() => source.gauges['postgres_failover_ready'], patiently).toBe(1);

  // The standby is behind, so PostgreSQL holds back the row that the failover then loses.
  await standby.server.shutDown();
  await primary.query('INSERT INTO items VALUES (1)');
  const failure = failureOf(source);
  await expect.poll(() => source.observed.log.at(-1), patiently).toContain('no standby is connected to the slot standby');
  await primary.server.freeze();
  expect(await failure).toContain('has not responded');

  await standby.server.restart();
  await promote(standby);
  await standby.query('INSERT INTO items VALUES (2)');
  await source.take(1);
  expect(operationsOf(source)).toEqual(['r {"id":0}', 'c {"id":2}']);
});

test(
  'the task warns that it can get ahead of the standby, and fails after a failover that lost a delivered row',
  slow,
  async () => {
    const pair = await startPair();
    const { primary, standby } = pair;
    const source = new SteppedSource(primary, pair.config);
    await synchronize(pair, () => source.drain());
    await readUntilLogged(source, 'Set synchronized_standby_slots');
    expect(source.gauges['postgres_failover_ready']).toBe(0);
    await standby.server.shutDown();
    await primary.query('INSERT INTO items VALUES (1)');
    await source.drain();
    await source.stop();
    await primary.server.kill();
    await standby.server.restart();
    await promote(standby);

    // The new primary's WAL now extends beyond the connector's position, so only the timeline shows the loss.
    await standby.query('INSERT INTO items SELECT generate_series(2, 20000)');
    expect(await standby.flushedLsn()).toBeGreaterThan(source.committedLsn);
    expect(await failureOf(source)).toMatch(/the topics may hold changes that the database has lost.*To start over/);
  },
);

test('the task warns of a slot that is not synchronized, and fails with two primaries and without the slot', slow, async () => {
  const { primary, standby, config } = await startPair({ syncsSlots: false });
  await awaitStandbySlots(primary, 'standby');
  const source = new SteppedSource(primary, config);
  await readUntilLogged(source, 'is not synchronized to it yet');
  await promote(standby);
  expect(await failureOf(source)).toContain('has become a primary');
  expect(await failureOf(source)).toContain('are each a primary');
  await primary.server.kill();
  expect(await failureOf(source)).toMatch(/no longer exists \(after a failover.*To start over/);
});

test('slot.failover is rejected before PostgreSQL 17, and accepted from then on', async () => {
  const database = await newDatabase(tables);
  const isSupported = (await database.number(`current_setting('server_version_num')`)) >= 170_000;
  expect(await validateSource({ ...database.sourceConfig, 'slot.failover': 'true' })).toEqual(
    isSupported ? {} : { 'slot.failover': expect.stringContaining('needs PostgreSQL 17 or later') },
  );
});
