import { expect, test } from 'vitest';
import { useDatabases } from '../support/postgres/database.js';
import { canonicalRows } from '../support/postgres/rebuilt-table.js';
import { postgres18Programs } from '../support/postgres/server.js';
import { SteppedSource, validateSource } from '../support/postgres/stepped-source.js';

// PostgreSQL 18 rejects UPDATE and DELETE on a published table whose replica identity has a generated column that is not published.

const newDatabase = useDatabases({ programs: postgres18Programs() });
const patiently = { timeout: 30_000 };

const table = (name: string, kind: string) => `
  CREATE TABLE ${name} (id integer PRIMARY KEY, n integer, twice integer GENERATED ALWAYS AS (n * 2) ${kind});
  INSERT INTO ${name} VALUES (1, 1), (2, 2)`;
const fullTable = (name: string, kind: string) => `${table(name, kind)}; ALTER TABLE ${name} REPLICA IDENTITY FULL`;
const plainTable = 'CREATE TABLE items (id integer PRIMARY KEY, n integer); INSERT INTO items VALUES (1, 1), (2, 2)';
const change = (name: string) => `UPDATE ${name} SET n = 5 WHERE id = 1; DELETE FROM ${name} WHERE id = 2`;

test('tables with generated columns stay writable, and the stored columns are captured', async () => {
  const database = await newDatabase(`${fullTable('items', 'STORED')}; ${table('computed', 'VIRTUAL')};
    CREATE TABLE keyed (id integer, n integer, key integer GENERATED ALWAYS AS (id + n) STORED PRIMARY KEY);
    INSERT INTO keyed VALUES (1, 1), (2, 2), (3, 9)`);
  const source = new SteppedSource(database);
  await source.drain();
  await database.query(['items', 'keyed', 'computed'].map(change).join(';'));
  await source.drain();
  for (const name of ['items', 'keyed'])
    expect(source.rebuilt(name)).toEqual(canonicalRows(await database.query(`TABLE ${name}`)));
  expect(source.rebuilt('computed')).toEqual(canonicalRows([{ id: 1, n: 5 }]));
});

test.each([
  ['a virtual column', fullTable('items', 'VIRTUAL'), 'virtual generated column'],
  ['an existing publication', `${fullTable('items', 'STORED')}; CREATE PUBLICATION dbz_publication`, 'publish_generated_columns'],
])('a table is not published if %s would make its updates fail', async (_, sql, advice) => {
  const database = await newDatabase(sql);
  expect(await validateSource(database.sourceConfig)).toEqual({ 'table.include.list': expect.stringContaining(advice) });
  await expect(new SteppedSource(database).read()).rejects.toThrow(advice);
  await database.query(change('items'));
});

test('a restart leaves out a new table that publishing would break, and warns of a published one that a migration broke', async () => {
  const database = await newDatabase(table('items', 'VIRTUAL'));
  const source = new SteppedSource(database);
  await source.drain();
  await source.stop();
  await database.query(`${fullTable('later', 'VIRTUAL')}; ALTER TABLE items REPLICA IDENTITY FULL`);
  await source.drain();
  await database.query(change('later'));
  await expect
    .poll(() => source.observed.log, patiently)
    .toEqual([
      expect.stringContaining('public.later is not captured'),
      expect.stringContaining('UPDATE and DELETE fail on public.items'),
    ]);
});

test.each([
  ['drops the primary key', 'DROP CONSTRAINT items_pkey', 'no replica identity', 'REPLICA IDENTITY FULL'],
  ['adds a virtual column', 'REPLICA IDENTITY FULL, ADD twice integer GENERATED ALWAYS AS (n * 2)', 'virtual', 'DROP twice'],
])('a running task reports a migration that %s, until it is repaired', async (_, migration, reason, repair) => {
  const database = await newDatabase(plainTable);
  const source = new SteppedSource(database);
  const unwritableCount = () => expect.poll(() => source.gauges['postgres_unwritable_tables'], patiently);
  await source.drain();
  await database.query(`ALTER TABLE items ${migration}`);
  await expect(database.query(change('items'))).rejects.toThrow('cannot update table');
  await unwritableCount().toBe(1);
  expect(source.observed.log).toEqual([expect.stringMatching(`UPDATE and DELETE fail on public.items.*${reason}`)]);
  await database.query(`ALTER TABLE items ${repair}; ${change('items')}`);
  await unwritableCount().toBe(0);
});

test('a publication without generated columns, as after an upgrade, gets them before a migration needs them', async () => {
  const database = await newDatabase(`${plainTable}; ALTER TABLE items REPLICA IDENTITY FULL`);
  const source = new SteppedSource(database);
  await source.drain();
  await source.stop();
  await database.query('ALTER PUBLICATION dbz_publication SET (publish_generated_columns = none)');
  await source.drain();
  await database.query(`ALTER TABLE items ADD twice integer GENERATED ALWAYS AS (n * 2) STORED; ${change('items')}`);
  await source.drain();
  expect(source.events.at(2)).toMatchObject({ value: { after: { id: 1, n: 5, twice: 10 } } });
});
