import type { RawConfig } from '@millrace/connect/internal/api/config';
import type { SinkRecord, SourceRecord } from '@millrace/connect/internal/api/records';
import { postgresSink } from '@millrace/connect/internal/connectors/postgres/sink/connector';
import { postgresSource } from '@millrace/connect/internal/connectors/postgres/source/connector';
import { parseJson, stringifyJson } from '@millrace/connect/internal/data/json';
import { parseSettings, TaskObservations, testContext } from '@millrace/connect/internal/testing/context';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createSamples, insertSamples, largeText } from '../support/postgres/column-samples.js';
import { type TestDatabase, useDatabases } from '../support/postgres/database.js';
import { SteppedSource } from '../support/postgres/stepped-source.js';

// The PostgreSQL sink against a real server, with batches that the test chooses.

const newDatabase = useDatabases();

async function openSink(
  database: TestDatabase,
  config: RawConfig = {},
  { topic = 'items', topicId = 'first', partitionCount = 1 } = {},
) {
  const settings = await parseSettings(postgresSink.config, { ...database.config, 'table.name.format': `\${table}`, ...config });
  const context = testContext(settings, {}, new AbortController().signal, new TaskObservations());
  const rejected: Record<number, string> = {};
  const reject = async ({ origin }: SinkRecord, reason: unknown) => {
    rejected[origin.offset] = String(reason);
  };
  const task = await postgresSink.open({ ...context, backOff: async () => undefined, reject });
  onTestFinished(() => task.close?.());
  const partition = { topic, partition: 0 };
  const startOffset = (await task.assign?.([{ ...partition, topicId }]))?.[0]?.offset;
  let nextOffset = startOffset ?? 0;
  const write = (...given: readonly Partial<SourceRecord>[]) => {
    const records = given.map((record) => ({
      topic,
      key: null,
      value: null,
      ...record,
      origin: { ...partition, offset: nextOffset++ },
    }));
    return task.write({ ...partition, topicId, partitionCount, records, nextOffset });
  };
  return { write, rejected, startOffset, close: () => task.close?.() };
}

/** Runs each of `steps` in a new database, lets the source catch up after each, and returns the change events. */
async function capture(tables: string, ...steps: readonly string[]) {
  const origin = await newDatabase(tables);
  const source = new SteppedSource(origin);
  await source.drain();
  for (const step of steps) {
    await origin.query(step);
    await source.drain();
  }
  const { records } = source;
  const asJson = (data: unknown) => parseJson(stringifyJson(data));
  const schemaless = records.map((record) => ({
    topic: record.topic,
    key: asJson(record.key),
    value: asJson(record.value),
    headers: [record.headers ?? [], postgresSource.schemaHeader?.(record) ?? []].flat(),
  }));
  return { origin, records, schemaless };
}

describe('change events', () => {
  test('reproduce every column type without a schema', async () => {
    // Debezium's encoding drops the trailing zeros of a numeric without a scale.
    const { origin, schemaless } = await capture(
      createSamples,
      `${insertSamples(1)}; UPDATE samples SET a_numeric = trim_scale(a_numeric)`,
    );
    const copy = await newDatabase(createSamples);
    const sink = await openSink(copy);
    await sink.write(...schemaless);
    expect(sink.rejected).toEqual({});
    expect(await copy.dump('samples')).toEqual(await origin.dump('samples'));
  });

  /** The old and the new type, a value of the old type, and a value that only the new type holds. */
  const widenings = [
    ['numeric(10,2)', 'numeric(12,4)', '19.99', '0.1234'],
    ['numeric(6,1)[]', 'numeric[]', '{1.5}', '{1.25}'],
    ['money', 'numeric(12,4)', '19.99', '0.1234'],
    ['timestamp(3)', 'timestamp(6)', '2024-02-29 12:00:00.123', '2024-02-29 12:00:00.123456'],
    ['timestamptz(0)', 'timestamptz', '2024-02-29 12:00:00Z', '2024-02-29 12:00:00.5Z'],
    ['date', 'timestamp', '2024-02-29', '2024-02-29 12:00:00'],
    ['time(0)', 'time', '12:00:01', '12:00:01.5'],
    ['interval(0)', 'interval', '1 mon', '0.5 seconds'],
    ['real', 'double precision', '0.1', '0.1'],
    ['varchar(2)', 'text', 'ab', 'ab '],
    ['integer', 'text', '7', '007'],
  ];

  test('keep their values if the copy is widened first, and wait for it if the source is', async () => {
    const each = (sql: (table: string, ...widening: string[]) => string) =>
      widenings.map((widening, index) => sql(`t${index}`, ...widening)).join(';');
    const tables = each((table, type) => `CREATE TABLE ${table} (id integer PRIMARY KEY, v ${type})`);
    const widen = each((table, _, type) => `ALTER TABLE ${table} ALTER v TYPE ${type}`);
    const { origin, records, schemaless } = await capture(
      tables,
      `${each((table, ...row) => `INSERT INTO ${table} VALUES (1, '${row[2]}')`)}; ${widen};
       ${each((table, ...row) => `INSERT INTO ${table} VALUES (2, '${row[3]}')`)}`,
    );
    for (const events of [records, schemaless]) {
      const copy = await newDatabase(tables);
      const sink = await openSink(copy);
      for (const event of events.slice(widenings.length))
        await expect.soft(sink.write(event), event.topic).rejects.toThrow('Widen the column');
      await copy.query(widen);
      await sink.write(...events);
      expect(sink.rejected).toEqual({});
      const all = `(${each((table) => `SELECT '${table}', id, v::text FROM ${table}`).replaceAll(';', ' UNION ')})`;
      expect(await copy.dump(all)).toEqual(await origin.dump(all));
    }
  });

  test('that do not say the scale or unit of a value fail the task', async () => {
    const sink = await openSink(await newDatabase('CREATE TABLE items (price numeric(10,2), at timestamp, spans interval[])'));
    for (const after of [{ price: 'B88=' }, { at: 1_709_208_000_000 }, { spans: [5] }])
      await expect(sink.write({ value: { op: 'c', source: {}, after } })).rejects.toThrow('scale or unit');
  });

  test('of a renamed column fail the task, because auto.evolve would leave the existing rows without its values', async () => {
    const { records } = await capture(
      `CREATE TABLE items (id integer PRIMARY KEY, old text); INSERT INTO items VALUES (1, 'a')`,
      `ALTER TABLE items RENAME old TO new; INSERT INTO items VALUES (2, 'b')`,
    );
    const sink = await openSink(await newDatabase(), { 'auto.create': 'true', 'auto.evolve': 'true' });
    await expect(sink.write(...records)).rejects.toThrow('If a column was renamed');
  });

  test.each([
    ['a default', 'ADD n integer DEFAULT 7'],
    ['a default that is dropped again', 'ADD n integer DEFAULT 7; ALTER TABLE items ALTER n DROP DEFAULT'],
    ['a default that rewrites the table', 'ADD n integer DEFAULT 7 + 0 * random(); ALTER TABLE items ALTER n DROP DEFAULT'],
    ['an identity', 'ADD n integer GENERATED BY DEFAULT AS IDENTITY (START 7)'],
  ])('of a new column with %s fail the task, because auto.evolve would leave the existing rows null', async (_, migration) => {
    const { origin, records } = await capture(
      'CREATE TABLE items (id integer PRIMARY KEY); INSERT INTO items VALUES (1)',
      `ALTER TABLE items ${migration}; INSERT INTO items VALUES (2, 8)`,
    );
    const copy = await newDatabase();
    const sink = await openSink(copy, { 'auto.create': 'true', 'auto.evolve': 'true' });
    await expect(sink.write(...records)).rejects.toThrow('Add the missing columns by hand');
    await copy.query(`ALTER TABLE items ${migration}`);
    await sink.write(...records.slice(1));
    expect(await copy.dump('items')).toEqual(await origin.dump('items'));
  });

  test('of a column that was excluded fail the task, because auto.evolve would leave the existing rows null', async () => {
    const origin = await newDatabase('CREATE TABLE items (id integer PRIMARY KEY, a text); INSERT INTO items VALUES (1, 1)');
    const source = new SteppedSource(origin, { 'column.exclude.list': '.*\\.[ab]' });
    await source.drain();
    await origin.query('ALTER TABLE items ADD b text; UPDATE items SET b = 1');
    await source.drain();
    await source.stop();
    source.reconfigure({ 'column.exclude.list': '' });
    await origin.query('INSERT INTO items VALUES (2, 2, 2)');
    await source.drain();
    const sink = await openSink(await newDatabase(), { 'auto.create': 'true', 'auto.evolve': 'true' });
    await expect(sink.write(...source.records)).rejects.toThrow('may have values for a, b');
  });

  test('delete the right row after a transform has changed the unit of their key', async () => {
    const table = `CREATE TABLE items (at timestamp PRIMARY KEY); INSERT INTO items VALUES ('2024-02-29')`;
    const { schemaless } = await capture(table, 'DELETE FROM items');
    const copy = await newDatabase(table);
    await (await openSink(copy)).write({ ...schemaless[1], key: { at: Date.UTC(2024, 1, 29) } });
    expect(await copy.dump('items')).toEqual([]);
  });

  test('of a table with a foreign key to itself are applied although a row comes before its parent', async () => {
    const table = 'CREATE TABLE items (id integer PRIMARY KEY, parent integer REFERENCES items)';
    const { origin, schemaless } = await capture(
      `${table}; INSERT INTO items VALUES (1, 2), (2, 3), (3, NULL)`,
      'INSERT INTO items VALUES (4, 5), (5, 4), (6, 1); DELETE FROM items WHERE id IN (4, 5)',
    );
    const copy = await newDatabase(`${table}; CREATE USER loader PASSWORD 'secret';
      GRANT ALL ON items TO loader; GRANT CREATE ON SCHEMA public TO loader`);
    const login = { 'database.user': 'loader', 'database.password': 'secret' };
    const unprivileged = await openSink(copy, login);
    const grant = 'GRANT SET ON PARAMETER session_replication_role';
    await expect(unprivileged.write(...schemaless.slice(0, 1))).rejects.toThrow(grant);
    await unprivileged.close();
    await copy.query(`${grant} TO loader`);
    const sink = await openSink(copy, login);
    for (const event of schemaless) await sink.write(event);
    expect(sink.rejected).toEqual({});
    expect(await copy.dump('items')).toEqual(await origin.dump('items'));
  });

  test('with TOAST values, key changes, truncates and new columns give the same tables in any batches', async () => {
    const { origin, records } = await capture(
      `CREATE TABLE items (id bigint, day date, n integer, body text, tree jsonb, data bytea, PRIMARY KEY (id, day));
       CREATE TABLE keyless (n numeric(4,1), tree jsonb); ALTER TABLE keyless REPLICA IDENTITY FULL`,
      `INSERT INTO items VALUES (9, now()); TRUNCATE items`,
      `INSERT INTO items SELECT i, now(), 0, t, to_jsonb(t), t::bytea FROM generate_series(1, 3) i, LATERAL ${largeText('i')} large(t);
       UPDATE items SET n = 1; UPDATE items SET id = 9007199254740993, n = 2 WHERE id = 1; UPDATE items SET id = 1 WHERE id = 2;
       DELETE FROM items WHERE id = 3; INSERT INTO items VALUES (3, now());
       ALTER TABLE items ADD "odd ""name""" timestamp; UPDATE items SET "odd ""name""" = now() WHERE id = 1;
       INSERT INTO keyless VALUES (1, '{}'), (1, '{}'), (2, NULL);
       DELETE FROM keyless WHERE ctid = '(0,1)'; UPDATE keyless SET n = 3 WHERE n = 2`,
    );
    for (const size of [1, records.length]) {
      const copy = await newDatabase();
      const sink = await openSink(copy, { 'auto.create': 'true', 'auto.evolve': 'true' });
      for (let start = 0; start < records.length; start += size) await sink.write(...records.slice(start, start + size));
      expect(sink.rejected).toEqual({});
      for (const table of ['items', 'keyless']) expect(await copy.dump(table)).toEqual(await origin.dump(table));
    }
  });

  test('keep leading zero bits, months, time zones and negative zero', async () => {
    const table = 'CREATE TABLE items (id integer PRIMARY KEY, bits varbit, span interval, zoned timetz, n float8)';
    const { origin, schemaless } = await capture(
      table,
      `INSERT INTO items VALUES (1, '0010', '1 year 2 mons -3 days', '01:00:00.5+05:30', '-0'),
         (2, '', '36 hours -0.000001 seconds', '24:00:00-08', 0)`,
    );
    const copy = await newDatabase(table);
    await (await openSink(copy)).write(...schemaless);
    expect(await copy.dump('items')).toEqual(await origin.dump('items'));
  });

  test('that swap unique values or delete by a decimal key are applied', async () => {
    const table = 'CREATE TABLE items (id numeric(5,2) PRIMARY KEY, name text UNIQUE)';
    const { origin, schemaless } = await capture(
      `${table}; INSERT INTO items VALUES (1, 'a'), (2, 'b'), (3, 'c')`,
      `DELETE FROM items WHERE id = 3; UPDATE items SET name = 'c' WHERE id = 1;
       UPDATE items SET name = 'a' WHERE id = 2; UPDATE items SET name = 'b' WHERE id = 1`,
    );
    const copy = await newDatabase(table);
    const sink = await openSink(copy);
    await sink.write(...schemaless.slice(0, 3));
    await sink.write(...schemaless.slice(3));
    expect(sink.rejected).toEqual({});
    expect(await copy.dump('items')).toEqual(await origin.dump('items'));
  });

  test('that cannot be applied correctly fail the task with advice', async () => {
    const database = await newDatabase('CREATE TABLE items (id integer PRIMARY KEY)');
    const sink = await openSink(database, { 'auto.create': 'true' }, { partitionCount: 2 });
    const create = (after: object) => ({ op: 'c', source: {}, after });
    await expect(sink.write({ value: { op: 't', source: {} } })).rejects.toThrow('Use a topic with one partition');
    await expect(sink.write({ value: create({ id: 1, extra: 1 }) })).rejects.toThrow('set auto.evolve');
    await expect(sink.write({ key: { other: 1 }, value: create({ id: 1 }) })).rejects.toThrow('the same primary key');
    await expect(sink.write({ topic: 'new', value: create({ id: 1 }) })).rejects.toThrow('have no schema');
  });
});

test('bad records are rejected with their reasons, and the others are written', async () => {
  const database = await newDatabase('CREATE TABLE items (id integer PRIMARY KEY CHECK (id > 0), name varchar(3))');
  const sink = await openSink(database);
  const values = [
    { id: 1 },
    { id: 'one' },
    { id: -1 },
    { id: 2, name: 'long' },
    'text',
    { id: 3, extra: 1 },
    { id: 4, name: '\0' },
    { id: 5, name: '__debezium_unavailable_value' },
    { id: 6, name: 'six' },
  ];
  await sink.write(...values.map((value) => ({ value })));
  expect(await database.dump('items')).toEqual(['(1,)', '(6,six)']);
  const reasons = ['invalid input syntax', 'check constraint', 'too long', 'not an object', 'no column extra', '0x00', 'TOAST'];
  expect(sink.rejected).toEqual(Object.fromEntries(reasons.map((reason, index) => [index + 1, expect.stringContaining(reason)])));
});

test('plain records create a table with hostile names, and tombstones delete from it', async () => {
  const database = await newDatabase();
  const sink = await openSink(database, { 'auto.create': 'true', 'auto.evolve': 'true', 'primary.key.fields': 'id' });
  const name = `a" text); DROP TABLE items; --$1'`;
  await sink.write(
    { key: 'a', value: { [name]: name, tags: [1] } },
    { key: 'b', value: { ok: true } },
    { key: 'c', value: { ['x'.repeat(64)]: 1 } },
  );
  await sink.write({ key: 'b', value: null });
  expect(await database.query('TABLE items')).toEqual([{ id: 'a', [name]: name, tags: [1], ok: null }]);
  expect(sink.rejected).toEqual({ 2: expect.stringContaining('63 bytes') });
});

test('a JSON number with more digits than a double has is stored exactly', async () => {
  const database = await newDatabase();
  const sink = await openSink(database, { 'auto.create': 'true' });
  const wide = '12345678901234567890.123456789';
  await sink.write({ value: parseJson(`{"amount":${wide},"tree":[${wide}]}`) });
  expect(await database.query('SELECT (amount + 0)::text AS amount, tree::text FROM items')).toEqual([
    { amount: wide, tree: `[${wide}]` },
  ]);
});

test('a column whose type is changed in the target takes values of the new type', async () => {
  const database = await newDatabase('CREATE TABLE items (n real)');
  const sink = await openSink(database);
  await sink.write({ value: { n: 1 } });
  await database.query('ALTER TABLE items ALTER n TYPE double precision');
  await sink.write({ value: { n: 0.123456789012 } });
  expect(await database.dump('items')).toEqual(['(0.123456789012)', '(1)']);
});

test('a new task resumes at the stored offset and fences the old one, and a failed batch stores nothing', async () => {
  const database = await newDatabase('CREATE TABLE items (n integer); CREATE VIEW unwritable AS SELECT 1 AS n');
  const zombie = await openSink(database);
  await zombie.write({ value: { n: 0 } });
  const successor = await openSink(database);
  await expect(zombie.write({ value: { n: 1 } })).rejects.toThrow('fenced');
  await successor.write({ value: { n: 1 } });
  await expect(successor.write({ value: { n: 2 } }, { topic: 'unwritable', value: { n: 3 } })).rejects.toThrow('view');
  await successor.close();
  expect([zombie, successor, await openSink(database)].map((sink) => sink.startOffset)).toEqual([undefined, 1, 2]);
  expect(await database.dump('items')).toEqual(['(0)', '(1)']);
});

test('a delete does not cascade to a row that an earlier record in its batch detached', async () => {
  const database = await newDatabase(`
    CREATE TABLE items (id integer PRIMARY KEY, parent integer REFERENCES items ON DELETE CASCADE);
    INSERT INTO items VALUES (1, NULL), (2, 1), (3, 2)`);
  await (await openSink(database)).write({ value: { id: 2, parent: null } }, { key: 1, value: null });
  expect(await database.dump('items')).toEqual(['(2,)', '(3,2)']);
});

test('a truncate of a table that two topics share fails the task', async () => {
  const database = await newDatabase('CREATE TABLE items (n integer)');
  await (await openSink(database, {}, { topic: 'east.items' })).write({ value: { n: 1 } });
  const west = await openSink(database, {}, { topic: 'west.items' });
  await expect(west.write({ value: { op: 't', source: {} } })).rejects.toThrow('rows from east.items');
});

test('a recreated topic fails the task instead of resuming at the old offset', async () => {
  const database = await newDatabase('CREATE TABLE items (n integer)');
  await (await openSink(database)).write({ value: { n: 1 } });
  await expect(openSink(database, {}, { topicId: 'second' })).rejects.toThrow('items was recreated');
});
