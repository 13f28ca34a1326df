// The recipe of docs/connect/s3.md, from PostgreSQL through a real worker to Parquet. The settings and the query are read from
// that page.

import { readFileSync } from 'node:fs';
import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { committedRecords, killWorkers, type RunningWorker, startWorker } from '../support/connect.js';
import { SeededRandom } from '../support/control-plane/scheduler.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { createSamples, insertSamples, largeText } from '../support/postgres/column-samples.js';
import { type TestDatabase, useDatabases } from '../support/postgres/database.js';
import { testSeed as seed } from '../support/random-runs.js';
import { installedDuckDb, queryBucket } from '../support/s3/duckdb.js';
import { startS3, type TestS3 } from '../support/s3/server.js';
import { smallInternalTopics } from '../support/transactions.js';

const guide = readFileSync(new URL('../../docs/connect/s3.md', import.meta.url), 'utf8').split('## From PostgreSQL')[1] ?? '';
const blockOf = (language: string) => guide.split(`\`\`\`${language}\n`)[1]?.split('```')[0] ?? '';
const recipe = Object.fromEntries([...blockOf('sh').matchAll(/-c (\S+?)=(\S+)/g)].map(([, name, value]) => [name, value]));
const currentRows = `(${blockOf('sql').replace('s3://my-lake/topics/shop.public.orders/', '').replace(';', '')})`;

const newDatabase = useDatabases();
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 90_000, interval: 1_000 });
let s3: TestS3;
let gateway: string;
let client: Client;
let worker: RunningWorker;

removeDirectoriesAfterwards();
beforeAll(async () => {
  await installedDuckDb();
  s3 = await startS3();
  ({ gateway } = await startNode(await newDirectory(), smallInternalTopics));
  [client, worker] = [await connect(gateway), await startWorker(gateway, { env: s3.env })];
});
beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(worker.log.slice(-10).join('\n'))));
afterAll(async () => {
  await client.destroy();
  killWorkers();
  killAll();
  await s3.stop();
});

async function copyToLake({ name, sourceConfig }: TestDatabase, table: string, source = {}, sink = {}): Promise<void> {
  const common = { 'key.converter': 'avro', 'value.converter': 'avro', 'errors.retry.delay.max.ms': 1_000 };
  onTestFinished(async () => {
    for (const connector of [name, `${name}-lake`]) await worker.request('DELETE', `/connectors/${connector}`);
  });
  await worker.put(name, { 'connector.class': 'postgres-source', ...sourceConfig, ...common, ...source });
  await worker.put(`${name}-lake`, {
    'connector.class': 's3-sink',
    ...recipe,
    topics: `${name}.public.${table}`,
    'topics.dir': name,
    'store.url': s3.proxy.endpoint,
    's3.bucket.name': s3.bucket,
    'aws.access.key.id': `\${env:AWS_ACCESS_KEY_ID}`,
    'aws.secret.access.key': `\${env:AWS_SECRET_ACCESS_KEY}`,
    'rotate.schedule.interval.ms': 300,
    ...sink,
  });
}

const untilRunning = ({ name }: TestDatabase) => eventually(() => worker.tasks(name)).toMatchObject([{ state: 'RUNNING' }]);
const queryLake = ({ name }: TestDatabase, sql: string) => queryBucket(s3.clientOf(name), sql);

/** Evaluates the same expressions on the table and on the result of the guide's query, until they agree. */
async function expectCopy(database: TestDatabase, expressions: string): Promise<void> {
  const sql = (table: string) => `SELECT ${expressions} FROM ${table} ORDER BY id`;
  const expected = await database.query(`SET TimeZone = UTC; ${sql('orders')}`);
  await eventually(() => queryLake(database, sql(currentRows))).toEqual(expected);
}

async function typesIn(database: TestDatabase): Promise<Record<string, unknown>> {
  const columns = await queryLake(database, `DESCRIBE FROM ${currentRows}`);
  return Object.fromEntries(columns.map(({ column_name, column_type }) => [column_name, column_type]));
}

test("the guide's query gives the table's values and types after random changes, truncates and kills", {
  timeout: 600_000,
}, async () => {
  const row = (seed: string) => `${seed}, ${seed} / 7.0, ${seed} / 4.0, clock_timestamp(), gen_random_uuid(), ${largeText(seed)},
    (SELECT array_agg(hashtext(n || '-' || ${seed})) FROM generate_series(1, 800) n)`;
  const database = await newDatabase(`
    CREATE TABLE orders (id integer PRIMARY KEY, version smallint NOT NULL, ratio numeric, price numeric(10,2) NOT NULL,
      placed timestamptz NOT NULL, token uuid NOT NULL, body text, parts integer[]);
    INSERT INTO orders SELECT id, ${row('id')} FROM generate_series(0, 19) id`);
  const random = new SeededRandom(seed);
  const changeOf = (step: number) => {
    const [id, other] = [random.below(30), random.below(30)];
    const changes = [
      `INSERT INTO orders VALUES (${id}, ${row(String(step))}) ON CONFLICT DO NOTHING`,
      `INSERT INTO orders VALUES (${other}, ${row(String(step))}) ON CONFLICT DO NOTHING`,
      `UPDATE orders SET version = ${step}, placed = clock_timestamp() WHERE id % 5 = ${id % 5}`,
      `UPDATE orders SET body = ${other < 10 ? 'NULL' : largeText(String(step))}, ratio = -ratio WHERE id = ${id}`,
      `UPDATE orders SET id = ${other} WHERE id = (SELECT max(id) FROM orders WHERE id <= ${id}) AND ${other} NOT IN (SELECT id FROM orders)`,
      `DELETE FROM orders WHERE id = ${id}`,
    ];
    return changes[random.below(changes.length)] ?? '';
  };
  await copyToLake(database, 'orders', {}, { 'flush.size': 97 });
  for (let round = 0; round < 4; round++) {
    const [killAt, truncateAt] = [random.below(60), round % 2 === 1 ? random.below(40) : -1];
    for (let step = 0; step < 60; step++) {
      const version = 100 * round + step;
      await database.query(
        [changeOf(version), step === truncateAt ? 'TRUNCATE orders' : changeOf(version), changeOf(version)].join(';'),
      );
      if (step !== killAt) continue;
      await worker.kill('SIGKILL');
      worker = await startWorker(gateway, { env: s3.env });
    }
    await expectCopy(
      database,
      `id, version, ratio::numeric(38,20)::text AS ratio, price::text AS price, placed::text AS placed, token::text AS token,
        md5(body) AS body, md5(array_to_string(parts, ',')) AS parts`,
    );
  }
  expect(await typesIn(database)).toEqual({
    id: 'INTEGER',
    version: 'SMALLINT',
    ratio: 'DECIMAL(38,20)',
    price: 'DECIMAL(10,2)',
    placed: 'TIMESTAMP WITH TIME ZONE',
    token: 'UUID',
    body: 'VARCHAR',
    parts: 'INTEGER[]',
  });
  const history = `SELECT count(*) FILTER (__op = 't') AS truncates, count(*) FILTER (body LIKE '%debezium%') AS placeholders,
    bool_or(__op = 'c' AND 'body' IN __unchanged) AS moved FROM read_parquet('**/*.parquet', union_by_name = true)`;
  expect(await queryLake(database, history)).toEqual([{ truncates: 2, placeholders: 0, moved: true }]);
});

test('every type of column reaches the files, also with extreme values', async () => {
  const database = await newDatabase(`${createSamples}; ${insertSamples(1)};
    ALTER TABLE samples DROP a_numeric_40_0_, ADD rounded numeric(5,-2) DEFAULT 1200, ADD old timestamptz DEFAULT '0044-03-15 12:00:00.5Z BC'`);
  await copyToLake(database, 'samples');
  const sql = `SELECT concat_ws(' ', a_numeric::DOUBLE, a_timestamptz) AS row FROM ${currentRows} ORDER BY id`;
  await eventually(async () => (await queryLake(database, sql)).map(({ row }) => row)).toEqual([
    '3.14159 2024-02-29 10:34:56.789012+00',
    '-0.001 2000-01-01 00:00:00+00',
    '100.0 2000-01-01 00:00:00.12+00',
    '0.0 infinity',
    '-infinity',
    '',
  ]);
  expect(await queryLake(database, `SELECT DISTINCT concat_ws(' ', rounded, old) AS row FROM ${currentRows}`)).toEqual([
    { row: '1200 0044-03-15 (BC) 12:00:00.5+00' },
  ]);
  expect(await typesIn(database)).toMatchObject({
    a_timestamptz_0_: 'TIMESTAMP WITH TIME ZONE',
    a_timestamptz_array: 'TIMESTAMP WITH TIME ZONE[]',
    a_uuid_array: 'UUID[]',
    rounded: 'DECIMAL(7,0)',
  });
});

test.each(['protobuf', 'json-schema'])('the recipe also works in %s', async (format) => {
  const database = await newDatabase(`CREATE TABLE orders (id integer PRIMARY KEY, n numeric, placed timestamptz, body text);
    INSERT INTO orders VALUES (1)`);
  const converters = { 'key.converter': format, 'value.converter': format };
  await copyToLake(database, 'orders', converters, converters);
  await untilRunning(database);
  await database.query(`TRUNCATE orders; INSERT INTO orders VALUES (2, 1.5, now(), ${largeText('1')}); UPDATE orders SET id = 3`);
  await expectCopy(database, 'id, (n * 2)::integer AS n, placed::text AS placed, body');
});

test('with errors.tolerance=all, a value that no schema can express is dead-lettered, and its row can be repaired', async () => {
  const database = await newDatabase(`
    CREATE TABLE orders (id numeric(4,0) PRIMARY KEY, n numeric, parts integer[]); ALTER TABLE orders REPLICA IDENTITY FULL;
    INSERT INTO orders VALUES (0, 0), (1, 'NaN'), (2, 2)`);
  await copyToLake(database, 'orders', { 'errors.tolerance': 'all' });
  await untilRunning(database);
  await database.query(`
    UPDATE orders SET parts = '{{1},{2}}' WHERE id = 2; INSERT INTO orders VALUES ('NaN'), (3);
    UPDATE orders SET n = 1 WHERE id = 1; DELETE FROM orders WHERE id IN (2, 'NaN'); INSERT INTO orders VALUES (4)`);
  await expectCopy(database, 'id::integer AS id, n::integer AS n');
  const letters = await committedRecords(client, `${database.name}-dead-letters`);
  expect(letters.map(({ headers }) => JSON.parse(headers['__millrace.unconverted'] ?? ''))).toEqual([
    { n: 'NaN' },
    { parts: '{{1},{2}}' },
    { id: 'NaN' },
    { id: 'NaN' },
  ]);
});

const json = { 'key.converter': 'json', 'value.converter': 'json' };

test.each([
  [
    'an update without a key',
    {},
    {},
    'ALTER TABLE orders DROP CONSTRAINT orders_pkey, REPLICA IDENTITY FULL; UPDATE orders SET id = 2',
    'has no key',
  ],
  [
    'a column that it would overwrite',
    {},
    {},
    'ALTER TABLE orders ADD __offset text; UPDATE orders SET n = 1',
    'already has a field __offset',
  ],
  ['rows without a schema', json, json, '', 'Capture the table with key.converter=avro'],
  ['a truncate in several partitions', { 'topic.creation.default.partitions': 2 }, {}, 'TRUNCATE orders', 'cannot be ordered'],
  [
    'a decimal that would be rounded',
    {},
    {},
    'UPDATE orders SET n = 1e-21',
    'n: the decimal has more than 18 digits before the point or 20 after',
  ],
])('the sink fails with the reason at %s', async (_, source, sink, sql, reason) => {
  const database = await newDatabase('CREATE TABLE orders (id integer PRIMARY KEY, n numeric); INSERT INTO orders VALUES (1)');
  await copyToLake(database, 'orders', source, sink);
  await untilRunning(database);
  await database.query(sql);
  await eventually(async () => (await worker.tasks(`${database.name}-lake`))[0]?.trace).toContain(reason);
});

test("the guide's query fails while the bucket lacks the large value of a renamed column", async () => {
  const database = await newDatabase(
    `CREATE TABLE orders (id integer PRIMARY KEY, body text); INSERT INTO orders VALUES (1, ${largeText('1')})`,
  );
  await copyToLake(database, 'orders');
  await untilRunning(database);
  await database.query('ALTER TABLE orders RENAME body TO __note; UPDATE orders SET id = id');
  await eventually(() => queryLake(database, `FROM ${currentRows}`).catch(String)).toContain('lacks a large value of the row (1');
  await database.query(`UPDATE orders SET __note = __note || ''`);
  await expectCopy(database, 'id, __note');
});
