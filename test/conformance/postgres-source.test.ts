import { setTimeout } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { largeText } from '../support/postgres/column-samples.js';
import { TestDatabase, useDatabases } from '../support/postgres/database.js';
import { canonicalRows } from '../support/postgres/rebuilt-table.js';
import { startServer } from '../support/postgres/server.js';
import { SteppedSource, validateSource } from '../support/postgres/stepped-source.js';

// The PostgreSQL source against a real server, with crashes at exact points. postgres-kills.test.ts kills real processes.

const newDatabase = useDatabases();
const patiently = { timeout: 60_000 };

const items = 'CREATE TABLE items (id integer PRIMARY KEY, version integer, body text)';
const fill = (count: number) => `INSERT INTO items SELECT n, 0, repeat('x', 200) FROM generate_series(1, ${count}) n`;

async function expectRebuilt(source: SteppedSource, database: TestDatabase, table = 'items'): Promise<void> {
  await source.drain();
  expect(source.rebuilt(table)).toEqual(canonicalRows(await database.query(`TABLE ${table}`)));
}

describe('a snapshot', () => {
  test('resumes in mid-table, although rows with TOAST values moved between its two parts', async () => {
    const database = await newDatabase(
      `${items}; ${fill(3000)}; UPDATE items SET body = ${largeText('id')} WHERE id < 6 OR id > 2990`,
    );
    const source = new SteppedSource(database);
    await source.take(100);
    expect(source.gauges).toMatchObject({
      postgres_snapshot_tables_remaining: 1,
      postgres_snapshot_table_rows_read: source.records.length,
    });
    await source.read();
    await source.stop();
    const moves = [
      [3000, -1],
      [1, 4000],
      [2, -2],
      [2999, 4001],
      [2998, -3],
      [-3, -4],
      [3, 4002],
      [4002, -5],
      [2997, -6],
    ];
    await database.query(moves.map(([from, to]) => `UPDATE items SET id = ${to} WHERE id = ${from}`).join(';'));
    await database.query(
      'DELETE FROM items WHERE id IN (-6, 4, 2996); INSERT INTO items VALUES (0), (5000); UPDATE items SET version = 1',
    );
    // The second crash interrupts the catch-up.
    await source.take(1);
    await source.stop();
    await database.query('UPDATE items SET id = -7 WHERE id = -1; UPDATE items SET id = -1 WHERE id = 2995');
    await source.take(1200);
    expect(source.gauges).toMatchObject({ postgres_snapshot_tables_remaining: 1 });
    await database.query('UPDATE items SET version = 2; UPDATE items SET id = -8 WHERE id = 2994');
    await expectRebuilt(source, database);
    expect(source.events.filter((event) => event.value?.op === 't')).toEqual([]);
  });

  test('resumes in the order of a composite key with a collation', async () => {
    const database = await newDatabase(`
      CREATE TABLE items (n integer, name text COLLATE "en-x-icu", body text, PRIMARY KEY (name, n));
      INSERT INTO items SELECT n, name, repeat('x', 200) FROM generate_series(1, 600) n, unnest(ARRAY['a''\\', 'B', 'c']) name`);
    const source = new SteppedSource(database);
    await source.take(1);
    await source.stop();
    await database.query(`UPDATE items SET body = 'new'`);
    await expectRebuilt(source, database);
  });

  test('of a table without a key starts over after a truncate event', async () => {
    const database = await newDatabase(
      `${items.replace('PRIMARY KEY', '')}; ALTER TABLE items REPLICA IDENTITY FULL; ${fill(2000)}`,
    );
    const source = new SteppedSource(database);
    await source.take(1);
    await source.stop();
    await database.query('DELETE FROM items WHERE id = 1');
    await expectRebuilt(source, database);
    expect(source.observed.log).toEqual([expect.stringContaining('public.items starts over')]);
  });

  test('is taken of a new table at the next start, and a table without a replica identity stays writable', async () => {
    const database = await newDatabase(`${items}; ${fill(2)}`);
    const source = new SteppedSource(database);
    await source.drain();
    await source.stop();
    await database.query(`
      CREATE TABLE parts (id integer PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (9);
      INSERT INTO parts VALUES (1), (2); CREATE TABLE keyless AS SELECT 1 AS n; UPDATE items SET version = 1`);
    await source.drain();
    await database.query(
      'CREATE TABLE high PARTITION OF parts DEFAULT; UPDATE parts SET id = 10 WHERE id = 1; UPDATE keyless SET n = 2',
    );
    await expectRebuilt(source, database, 'parts');
    await expectRebuilt(source, database);
    expect(source.observed.log).toEqual([expect.stringContaining('public.keyless is not captured')]);
  });

  test('has the same rows and columns as the stream of a publication with filters', async () => {
    const database = await newDatabase(
      `${items}; ${fill(2)}; CREATE PUBLICATION dbz_publication FOR TABLE items (id, version) WHERE (id > 1)`,
    );
    const source = new SteppedSource(database, { 'column.exclude.list': '.*\\.version' });
    await source.drain();
    await database.query('INSERT INTO items VALUES (0), (3)');
    await source.drain();
    expect(source.events.map((event) => event.value?.after)).toEqual([{ id: 2 }, { id: 3 }]);
  });
});

describe('a table that appears while the task runs', () => {
  const create = (name: string, id: number) => `${items.replace('items', name)}; INSERT INTO ${name} VALUES (${id})`;
  const allTables = { 'publication.autocreate.mode': 'all_tables' };
  const recreate = `DROP TABLE items; ${create('items', 7)}`;

  async function afterMigration(migration: string, config: Record<string, string> = {}) {
    const database = await newDatabase(`${create('items', 1)}; ${create('items_next', 2)}; ${create('other', 3)}`);
    const source = new SteppedSource(database, { 'table.include.list': 'public.items.*', ...config });
    await source.drain();
    await database.query(migration);
    return { database, source };
  }

  /** Drains the source until a check of the tables, which runs on a timer, has had its effect. */
  const eventually = <Result>(source: SteppedSource, read: () => Result) =>
    expect.poll(() => source.drain().then(read), { timeout: 20_000 });

  test.each([
    ['created', 'items_new', create('items_new', 7), {}],
    ['created, with snapshot.mode=no_data', 'items_new', create('items_new', 7), { 'snapshot.mode': 'no_data' }],
    ['dropped and recreated', 'items', recreate, {}],
    ['dropped and recreated in a publication of all tables', 'items', recreate, allTables],
    ['renamed to a selected name', 'items_new', 'ALTER TABLE other RENAME TO items_new', {}],
    ['renamed to the name of another', 'items', 'ALTER TABLE items RENAME TO old; ALTER TABLE items_next RENAME TO items', {}],
    [
      'renamed, changed and renamed back',
      'items',
      'ALTER TABLE items RENAME TO x; DELETE FROM x; ALTER TABLE x RENAME TO items',
      {},
    ],
    ['filled under another name', 'items_new', `${create('x', 7)}; ALTER TABLE x RENAME TO items_new`, allTables],
  ])('is captured completely if it was %s', async (_, table, migration, config) => {
    const { database, source } = await afterMigration(`${migration}; INSERT INTO ${table} VALUES (8)`, config);
    await eventually(source, () => source.rebuilt(table)).toEqual(canonicalRows(await database.query(`TABLE ${table}`)));
    await database.query(`UPDATE ${table} SET version = 1`);
    await expectRebuilt(source, database, table);
  });

  test('needs no snapshot if it was created in a publication of all tables', async () => {
    const { database, source } = await afterMigration(create('items_new', 7), allTables);
    await eventually(source, () => JSON.stringify(source.committedOffsets)).toContain('items_new');
    await database.query('DELETE FROM items_new');
    await source.drain();
    expect(source.events.slice(2).map(({ value }) => value?.op)).toEqual(['c', 'd', undefined]);
  });

  test('fails the task if it replaces a captured table and cannot be published, until that is repaired', async () => {
    const { database, source } = await afterMigration('DROP TABLE items; CREATE TABLE items AS SELECT 7 AS id');
    const failure = () => source.drain().catch(String);
    await expect.poll(failure, { timeout: 20_000 }).toMatch(/public.items is not captured.*Add a primary key/);
    await source.stop();
    await database.query('ALTER TABLE items ADD PRIMARY KEY (id)');
    await expectRebuilt(source, database);
  });

  test('is reported if the connector may not publish it, and is captured once it is published', async () => {
    const { database, source } = await afterMigration(create('items_new', 7));
    await source.stop();
    source.reconfigure({ 'publication.autocreate.mode': 'disabled' });
    await eventually(source, () => source.observed.log).toEqual([expect.stringMatching(/items_new is not captured.*ADD TABLE/)]);
    await database.query('ALTER PUBLICATION dbz_publication ADD TABLE items_new');
    await eventually(source, () => source.rebuilt('items_new')).toEqual(canonicalRows([{ id: 7 }]));
  });
});

describe('the stream', () => {
  test('resumes within a transaction whose rows share LSNs, and delivers each row once', async () => {
    const database = await newDatabase(items);
    const source = new SteppedSource(database);
    await source.drain();
    // This transaction starts earlier and commits later.
    const slow = await database.server.connect(database.name);
    await slow.query('BEGIN; INSERT INTO items VALUES (0)');
    await database.query(`COPY items (id) FROM PROGRAM 'seq 10000'`);
    await slow.query('COMMIT').finally(() => slow.end());
    for (let crashes = 0; crashes < 2; crashes++) {
      await source.take(1);
      await expect.poll(() => database.slotLsn('confirmed_flush_lsn'), patiently).toBe(source.committedLsn);
      await source.read();
      await source.stop();
    }
    expect(source.records.length).toBeLessThan(10_000);
    await expectRebuilt(source, database);
  });

  test('reads the catalog only once a migration is visible, although its commit is in the WAL before that', async () => {
    // A commit that asks for it waits for this standby, which never connects.
    const server = await startServer({ settings: { synchronous_standby_names: 'absent', synchronous_commit: 'local' } });
    onTestFinished(() => server.remove());
    const database = await TestDatabase.create(server, items);
    const source = new SteppedSource(database);
    await source.drain();
    const migrating = database.query(`SET synchronous_commit = on; ALTER TABLE items ADD note text; ${fill(1)}`);
    const committing = `FROM pg_stat_activity WHERE wait_event = 'SyncRep'`;
    await expect.poll(() => database.number(`SELECT count(*) ${committing}`), patiently).toBe(1);
    const taking = source.take(1);
    // This gives a source that does not wait the time to go wrong.
    await Promise.race([taking, setTimeout(1_000)]);
    await Promise.all([database.query(`SELECT pg_cancel_backend(pid) ${committing}`), migrating, taking]);
    expect(source.records[0]?.valueSchema?.fields?.[1]?.parameters).toEqual({ 'millrace.initially.null.columns': '["note"]' });
  });

  test('confirms a position only after it is committed', async () => {
    const database = await newDatabase(items);
    const source = new SteppedSource(database);
    await source.drain();
    await database.query(fill(1));
    await source.read();
    const readAt = await database.number('extract(epoch FROM now())');
    const repliedAt = () => database.number('SELECT extract(epoch FROM max(reply_time)) FROM pg_stat_replication');
    await expect.poll(repliedAt, patiently).toBeGreaterThan(readAt);
    const confirmed = await database.slotLsn('confirmed_flush_lsn');
    expect(confirmed).toBe(source.committedLsn);
    source.commit();
    await expect.poll(() => database.slotLsn('confirmed_flush_lsn'), patiently).toBeGreaterThan(confirmed);
  });

  test('releases the WAL that other tables and databases write', async () => {
    const database = await newDatabase(`${items}; CREATE TABLE other (n integer)`);
    const source = new SteppedSource(database, { 'table.include.list': 'public.items' });
    await source.drain();
    await database.query('INSERT INTO other SELECT generate_series(1, 20000)');
    await database.server.query(`${items}; ${fill(5000)}`);
    const retained = () => source.gauges['postgres_retained_wal_bytes'];
    await expect.poll(retained, patiently).toBeGreaterThan(2_000_000);
    const end = await database.flushedLsn();
    // A slot restarts at a record of running transactions, which the server writes every 15 seconds and at checkpoints.
    for (let rounds = 0; rounds < 1000 && (await database.slotLsn('restart_lsn')) < end; rounds++) {
      await database.server.query('CHECKPOINT');
      await source.step();
    }
    expect(await database.slotLsn('restart_lsn')).toBeGreaterThanOrEqual(end);
    await expect.poll(retained, patiently).toBeLessThan(2_000_000);
    expect(source.records).toEqual([]);
  });

  test('keeps a null that is older than a NOT NULL constraint, and the changes of a dropped table', async () => {
    const database = await newDatabase(`${items}; CREATE TABLE gone (id integer PRIMARY KEY)`);
    const source = new SteppedSource(database);
    await source.drain();
    await database.query(`
      INSERT INTO items VALUES (1); UPDATE items SET version = 5; ALTER TABLE items ALTER version SET NOT NULL;
      INSERT INTO gone VALUES (2); DROP TABLE gone`);
    await source.drain();
    expect(source.events).toMatchObject([
      { value: { after: { version: null } } },
      { value: { after: { version: 5 } } },
      { key: '{"id":2}' },
    ]);
  });

  test('reports a value that its schema cannot express, and leaves out skipped operations', async () => {
    const database = await newDatabase(
      `CREATE TABLE items (id integer PRIMARY KEY, n numeric); INSERT INTO items VALUES (1, 'NaN')`,
    );
    const strict = new SteppedSource(database);
    await expect(strict.drain()).rejects.toThrow('public.items.n holds NaN');
    const source = new SteppedSource(database, {
      'event.converting.failure.handling.mode': 'warn',
      'skipped.operations': 'u,t',
      'tombstones.on.delete': 'false',
    });
    await source.drain();
    await database.query('UPDATE items SET n = 1; DELETE FROM items; TRUNCATE items');
    await source.drain();
    expect(source.events).toMatchObject([{ value: { after: { n: null } } }, { value: { op: 'd' } }]);
    expect(source.observed.log).toEqual([expect.stringContaining('written as null')]);
  });

  test.each(['[0:1]={1,2}', '{{1},{2}}'])('fails at the array %s, which a list cannot express', async (array) => {
    const database = await newDatabase(`CREATE TABLE items (id integer PRIMARY KEY, a integer[] DEFAULT '${array}');
      INSERT INTO items VALUES (1)`);
    await expect(new SteppedSource(database).drain()).rejects.toThrow(/public.items.a holds an array.*mode=warn/);
  });

  test('warns if the key of a table with REPLICA IDENTITY FULL was renamed after a change', async () => {
    const database = await newDatabase(`${items}; ALTER TABLE items REPLICA IDENTITY FULL`);
    const source = new SteppedSource(database);
    await source.drain();
    await database.query(`${fill(1)}; ALTER TABLE items RENAME id TO item_id`);
    await source.drain();
    expect(source.observed.log).toEqual([expect.stringContaining('changes of public.items have no key')]);
  });

  test.each([
    ['advanced', `SELECT pg_replication_slot_advance(current_database(), pg_current_wal_lsn())`, 'was advanced to'],
    ['dropped', 'SELECT pg_drop_replication_slot(current_database())', 'no longer exists'],
  ])('fails if its slot was %s', async (_, sql, message) => {
    const database = await newDatabase(items);
    const source = new SteppedSource(database);
    await source.drain();
    await source.stop();
    await database.query(fill(1));
    await expect.poll(() => database.query('SELECT FROM pg_replication_slots WHERE active'), patiently).toEqual([]);
    await database.query(sql);
    await expect(source.read()).rejects.toThrow(message);
  });
});

test('validation names each problem, until a role with the fewest privileges can capture', async () => {
  const database = await newDatabase(
    `${items}; ${fill(1)}; CREATE TABLE keyless (n integer); CREATE USER reader PASSWORD 'secret'`,
  );
  const config = { ...database.sourceConfig, 'database.user': 'reader', 'database.password': 'secret' };
  for (const name of ['database.password', 'database.dbname'])
    expect(await validateSource({ ...config, [name]: 'wrong' })).toEqual({ [name]: expect.stringContaining('cannot connect') });
  expect(await validateSource(config)).toEqual({
    'database.user': expect.stringContaining('ALTER ROLE "reader" REPLICATION'),
    'publication.name': expect.stringContaining('may not create'),
    'table.include.list': expect.stringContaining('publishing public.keyless would make UPDATE and DELETE fail'),
  });
  await expect(new SteppedSource(database).read()).rejects.toThrow('public.keyless');
  expect(await database.query('TABLE pg_publication')).toEqual([]);

  await database.query('ALTER ROLE reader REPLICATION; CREATE PUBLICATION dbz_publication FOR TABLE items');
  const managed = { ...config, 'publication.autocreate.mode': 'disabled' };
  expect(await validateSource(managed)).toEqual({ 'database.user': expect.stringContaining('Grant SELECT') });
  await database.query('GRANT SELECT ON items TO reader');
  await expectRebuilt(new SteppedSource(database, managed), database);
});

test('validation rejects a publication that leaves out operations, unless they are skipped', async () => {
  const { sourceConfig } = await newDatabase(
    `${items}; CREATE PUBLICATION dbz_publication FOR TABLE items WITH (publish = 'insert, update')`,
  );
  expect(await validateSource(sourceConfig)).toEqual({ 'publication.name': expect.stringContaining('skipped.operations=d,t') });
  expect(await validateSource({ ...sourceConfig, 'skipped.operations': 'd,t' })).toEqual({});
});
