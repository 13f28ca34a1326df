import { expect, test } from 'vitest';
import { useDatabases } from '../support/postgres/database.js';
import { canonicalRows } from '../support/postgres/rebuilt-table.js';
import { postgres18Programs } from '../support/postgres/server.js';
import { SteppedSource, validateSource } from '../support/postgres/stepped-source.js';

// PostgreSQL 18 rejects UPDATE and DELETE on a published table whose replica identity has a generated column that is not published.

const newDatabase = useDatabases({ programs: postgres18Programs() });

const table = (name: string, kind: string) => `
  CREATE TABLE ${name} (id integer PRIMARY KEY, n integer, twice integer GENERATED ALWAYS AS (n * 2) ${kind});
  INSERT INTO ${name} VALUES (1, 1), (2, 2)`;
const fullTable = (name: string, kind: string) => `${table(name, kind)}; ALTER TABLE ${name} REPLICA IDENTITY FULL`;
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
  expect(source.observed.log).toEqual([
    expect.stringContaining('UPDATE and DELETE fail on public.items'),
    expect.stringContaining('public.later is not captured'),
  ]);
});
