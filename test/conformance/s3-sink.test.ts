// The S3 sink's task against a real S3 server, without a cluster. DuckDB reads what it has written.

import { type RawConfig, type Schema, SinkTestDriver, validateSettings } from '@millrace/connect';
import { decimalToBytes } from '@millrace/connect/internal/connectors/postgres/types/numbers';
import { days, microseconds, milliseconds } from '@millrace/connect/internal/connectors/postgres/types/temporal';
import { s3Sink } from '@millrace/connect/internal/connectors/s3/connector';
import { mapping as avro } from '@millrace/connect/internal/converters/avro-mapping';
import { mapping as protobuf } from '@millrace/connect/internal/converters/protobuf-mapping';
import { AccessPolicy } from '@millrace/connect/internal/security/access';
import { parseSettings, TaskObservations, testContext } from '@millrace/connect/internal/testing/context';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { startCredentialServer } from '../support/s3/credential-server.js';
import { dataKeysOf, installedDuckDb, queryBucket } from '../support/s3/duckdb.js';
import { noFaults, transientFaults } from '../support/s3/fault-proxy.js';
import { startS3, type TestS3 } from '../support/s3/server.js';

removeDirectoriesAfterwards();
let s3: TestS3;
beforeAll(async () => {
  await installedDuckDb();
  s3 = await startS3();
});
afterEach(() => {
  s3.proxy.rule = noFaults;
});
afterAll(() => s3.stop());

const timestamp = Date.UTC(2026, 0, 31, 23, 59);
const parquet = "read_parquet('**/*.parquet', union_by_name = true)";
const avroRecord = (fields: Record<string, unknown>): Schema =>
  avro.read(
    JSON.stringify({ type: 'record', name: 'Row', fields: Object.entries(fields).map(([name, type]) => ({ name, type })) }),
  );
const decimal = (precision: number, scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision, scale });
const idSchema = avroRecord({ id: 'int' });
const range = (start: number, end: number) => Array.from({ length: end - start }, (_, index) => start + index);
const numbered = (start: number, end: number) =>
  range(start, end).map((id) => ({ value: { id }, valueSchema: idSchema, timestamp: timestamp + (id % 2) * 60_000 }));
const query = (directory: string, sql: string) => queryBucket(s3.clientOf(directory), sql);
const idsIn = async (directory: string) => (await query(directory, `SELECT id FROM ${parquet} ORDER BY id`)).map(({ id }) => id);
const keysIn = (directory: string) => dataKeysOf(s3.clientOf(directory));

const settingsOf = (directory: string, settings: RawConfig = {}): RawConfig => ({
  'store.url': s3.proxy.endpoint,
  's3.bucket.name': s3.bucket,
  'aws.access.key.id': s3.env.AWS_ACCESS_KEY_ID,
  'aws.secret.access.key': s3.env.AWS_SECRET_ACCESS_KEY,
  'topics.dir': directory,
  'rotate.schedule.interval.ms': '0',
  ...settings,
});

/** By default, `commit` writes the files. */
function sinkOf(directory: string, settings: RawConfig = {}, name = 'test'): SinkTestDriver {
  const sink = new SinkTestDriver(s3Sink, settingsOf(directory, settings), { name });
  onTestFinished(() => sink.stop());
  return sink;
}

async function written(directory: string, records: Parameters<SinkTestDriver['write']>[0], settings: RawConfig = {}) {
  const sink = sinkOf(directory, settings);
  await sink.write(records.map((record) => ({ timestamp, ...record })));
  await sink.commit();
  return sink;
}

/** Opens a task without the test driver, for batches that the driver cannot make. */
async function openTask(directory: string) {
  const config = await parseSettings(s3Sink.config, settingsOf(directory));
  const observed = new TaskObservations();
  const context = testContext(config, {}, new AbortController().signal, observed);
  const task = await s3Sink.open({ ...context, backOff: async () => undefined, reject: () => Promise.resolve() });
  onTestFinished(() => task.close?.());
  return { task, observed };
}

const reasonsOf = ({ rejected }: SinkTestDriver) => rejected.map(({ reason }) => reason);
const containing = (...parts: string[]) => parts.map((part) => expect.stringContaining(part));

test.each(['snappy', 'gzip', 'none'])(
  'Avro types become Parquet columns with exact values, compressed with %s',
  async (codec) => {
    const timed = (type: string, logicalType: string) => ({ type, logicalType });
    const line = {
      type: 'record',
      name: 'Line',
      fields: [{ name: 'tags', type: ['null', { type: 'array', items: ['null', 'string'] }] }],
    };
    const columns: Record<string, readonly [type: unknown, value: unknown, sqlType: string, text: string]> = {
      flag: ['boolean', true, 'BOOLEAN', 'true'],
      big: ['long', 9007199254740993n, 'BIGINT', '9007199254740993'],
      ratio: ['float', 0.5, 'FLOAT', '0.5'],
      real: ['double', Number.NaN, 'DOUBLE', 'nan'],
      text: ['string', 'é😀', 'VARCHAR', 'é😀'],
      blob: ['bytes', Buffer.from([0, 255]), 'BLOB', '\\x00\\xFF'],
      price: [decimal(10, 2), decimalToBytes('-0.05', 2), 'DECIMAL(10,2)', '-0.05'],
      wide: [
        decimal(64, 4),
        decimalToBytes('-12345678901234567890123.4567', 4),
        'DECIMAL(38,4)',
        '-12345678901234567890123.4567',
      ],
      day: [timed('int', 'date'), 20_000, 'DATE', '2024-10-04'],
      clock: [timed('int', 'time-millis'), 1_500, 'TIME', '00:00:01.5'],
      millis: [timed('long', 'timestamp-millis'), 1_001, 'TIMESTAMP WITH TIME ZONE', '1970-01-01 00:00:01.001+00'],
      micros: [timed('long', 'timestamp-micros'), 1_001, 'TIMESTAMP WITH TIME ZONE', '1970-01-01 00:00:00.001001+00'],
      local: [timed('long', 'local-timestamp-micros'), -1, 'TIMESTAMP', '1969-12-31 23:59:59.999999'],
      sizes: [{ type: 'map', values: ['null', 'int'] }, { a: 1, b: null }, 'MAP(VARCHAR, INTEGER)', '{a=1, b=NULL}'],
      lines: [
        { type: 'array', items: ['null', line] },
        [{ tags: ['a', null] }, { tags: [] }, { tags: null }, null],
        'STRUCT(tags VARCHAR[])[]',
        "[{'tags': [a, NULL]}, {'tags': []}, {'tags': NULL}, NULL]",
      ],
      constructor: ['int', 7, 'INTEGER', '7'] as const,
    };
    const pick = (index: number) => Object.fromEntries(Object.entries(columns).map(([name, column]) => [name, column[index]]));
    const valueSchema = avroRecord(pick(0));
    await written(
      codec,
      [pick(1), {}].map((value) => ({ value, valueSchema })),
      { 'parquet.codec': codec, 'path.format': '' },
    );

    expect(await query(codec, `SELECT typeof(COLUMNS(*)) AS "\\0" FROM ${parquet} LIMIT 1`)).toEqual([pick(2)]);
    const nulls = Object.fromEntries(Object.keys(columns).map((name) => [name, null]));
    expect(await query(codec, `SELECT COLUMNS(*)::VARCHAR AS "\\0" FROM ${parquet}`)).toEqual([pick(3), nulls]);
    expect(await query(codec, `SELECT big::VARCHAR AS big FROM ${parquet} WHERE price < 0 AND wide < 0`)).toHaveLength(1);
  },
);

test("Protobuf's timestamps, wrappers and unsigned integers become scalar columns, and can name directories", async () => {
  const valueSchema = protobuf.read(`syntax = "proto3";
    import "google/protobuf/any.proto";
    import "google/protobuf/timestamp.proto";
    import "google/protobuf/wrappers.proto";
    package shop;
    message Order {
      google.protobuf.Timestamp created = 1;
      google.protobuf.StringValue region = 2;
      repeated google.protobuf.UInt64Value counts = 3;
      fixed64 hash = 4;
      google.protobuf.Any extra = 5;
    }`);
  const order = {
    created: { seconds: -1, nanos: 999_999_999 },
    region: { value: 'eu' },
    counts: [{ value: 0 }, { value: 2n ** 63n }],
    hash: 2n ** 64n - 1n,
    extra: { type_url: 'url', value: Buffer.from('a') },
  };
  const values = [order, { created: { seconds: 0, nanos: 0 } }, { created: { seconds: -62_135_596_800, nanos: 0 } }];
  const sink = await written(
    'protobuf',
    values.map((value) => ({ value, valueSchema })),
    { 'partition.field.name': 'region', 'timestamp.field': 'created' },
  );
  const row = "concat_ws(' ', dt, epoch_ns(created), region, counts::VARCHAR, hash, extra.type_url)";
  expect(await query('protobuf', `SELECT ${row} AS row FROM ${parquet} ORDER BY created`)).toEqual([
    { row: '1969-12-31 -1 eu [0, 9223372036854775808] 18446744073709551615 url' },
    { row: '1970-01-01 0' },
  ]);
  expect(reasonsOf(sink)).toEqual(containing('created: the timestamp -62135596800000000000 is out of range'));
});

test("a time that would make its column unreadable is rejected, and PostgreSQL's infinities stay infinite", async () => {
  const valueSchema: Schema = {
    type: 'struct',
    fields: [
      { field: 'day', type: 'int32', name: 'io.debezium.time.Date' },
      { field: 'millis', type: 'int64', name: 'io.debezium.time.Timestamp' },
      { field: 'micros', type: 'int64', name: 'io.debezium.time.MicroTimestamp' },
      { field: 'clock', type: 'int32', name: 'io.debezium.time.Time' },
    ],
  };
  const infinite = (['infinity', 'minusInfinity'] as const).map((end) => ({
    day: Number(days[end]),
    millis: BigInt(milliseconds[end]),
    micros: BigInt(microseconds[end]),
    clock: 86_400_000,
  }));
  const nanoseconds = BigInt(timestamp) * 1_000_000n;
  const values = [...infinite, { millis: nanoseconds }, { clock: 86_400_001 }, { clock: -1 }];
  const sink = await written(
    'times',
    values.map((value) => ({ value, valueSchema })),
  );
  expect(await query('times', `SELECT concat_ws(' ', day, millis, micros, clock) AS row FROM ${parquet}`)).toEqual([
    { row: 'infinity infinity infinity 24:00:00' },
    { row: '-infinity -infinity -infinity 24:00:00' },
  ]);
  expect(reasonsOf(sink)).toEqual(containing(`millis: the timestamp ${nanoseconds}`, 'the time 86400001', 'the time -1'));
});

test.each([
  ['parquet', { DT: 'mine' }, {}, 'DT'],
  ['json', { dt: 'mine' }, { 'format.class': 'json' }, 'dt'],
  ['misspelled', { region: 'eu' }, { 'partition.field.name': 'Region' }, 'region'],
  ['record', { key: 'a' }, { 'partition.field.name': 'key', content: 'record' }, 'key'],
])('a record is rejected if a directory would hide one of its columns: %s', async (name, value, settings, column) => {
  const valueSchema = avroRecord(Object.fromEntries(Object.keys(value).map((field) => [field, 'string'])));
  const sink = await written(`hidden-${name}`, [{ key: 'k', value, valueSchema }], settings);
  expect(reasonsOf(sink)).toEqual(containing(`in place of the column ${column};`));
});

test('each schema gets its own files, and DuckDB combines added columns and widened decimals', async () => {
  const before = avroRecord({ id: 'int', price: decimal(10, 2) });
  const after = avroRecord({ id: 'long', price: decimal(12, 4), note: 'string' });
  await written('evolving', [
    { value: { id: 0, price: decimalToBytes('19.99', 2) }, valueSchema: before },
    { value: { id: 1, price: decimalToBytes('0.1999', 4), note: 'new' }, valueSchema: after },
    { value: { id: 2, price: decimalToBytes('1', 2) }, valueSchema: { ...before } },
  ]);
  expect(await keysIn('evolving')).toEqual([0, 1].map((offset) => `test/dt=2026-01-31/test+0+000000000${offset}.snappy.parquet`));
  expect(await query('evolving', `SELECT price::VARCHAR AS price, note FROM ${parquet} ORDER BY id`)).toEqual([
    { price: '19.9900', note: null },
    { price: '0.1999', note: 'new' },
    { price: '1.0000', note: null },
  ]);
});

test('values without a schema go to one column as JSON, with a warning', async () => {
  const sink = await written('schemaless', [{ value: { id: 9007199254740993n } }, { value: { id: 'text' } }]);
  expect(await query('schemaless', `SELECT typeof(value) AS type, value->>'id' AS id FROM ${parquet}`)).toEqual([
    { type: 'VARCHAR', id: '9007199254740993' },
    { type: 'VARCHAR', id: 'text' },
  ]);
  expect(sink.observed.log).toEqual(containing('written as JSON'));
});

test('each topic with values without a schema gets one warning', async () => {
  const { task, observed } = await openTask('warnings');
  for (const [partition, topic] of ['a', 'a', 'b'].entries()) {
    const record = { topic, key: null, value: 1, timestamp, origin: { topic, partition, offset: 0 } };
    await task.assign?.([{ topic, partition, topicId: topic }]);
    await task.write({ topic, partition, partitionCount: 3, topicId: topic, records: [record], nextOffset: 1 });
  }
  expect(observed.log).toEqual(containing('values of a ', 'values of b '));
});

test('JSON lines have decimals as numbers', async () => {
  const valueSchema = avroRecord({ prices: { type: 'array', items: decimal(30, 2) } });
  const value = { prices: [decimalToBytes('12345678901234567890.10', 2)] };
  await written('lines', [{ value, valueSchema }, { value: 'a\nb' }], { 'format.class': 'json', 'path.format': '' });
  expect(String(await s3.clientOf('lines').get('test/test+0+0000000000.json'))).toBe(
    '{"prices":[12345678901234567890.10]}\n"a\\nb"\n',
  );
});

test.each(['parquet', 'json'])('a %s file that is encoded in several parts has every record', async (format) => {
  const valueSchema = avroRecord({ id: 'int', text: 'string' });
  const records = range(0, 2_000).map((id) => ({ value: { id, text: `${id}`.padEnd(10_000) }, valueSchema }));
  await written(`large-${format}`, records, { 'format.class': format, 's3.compression.type': 'gzip' });
  expect(await keysIn(`large-${format}`)).toHaveLength(1);
  const sql = `SELECT count(*) AS rows, count(DISTINCT text) AS texts FROM read_${format}('**/*.*')`;
  expect(await query(`large-${format}`, sql)).toEqual([{ rows: 2_000, texts: 2_000 }]);
});

test('directories come from fields and from a time field, and any text survives in their names', async () => {
  const place = { type: 'record', name: 'Place', fields: [{ name: 'city', type: ['null', 'string'] }] };
  const valueSchema = avroRecord({ region: ['null', 'string'], place, at: { type: 'long', logicalType: 'timestamp-micros' } });
  const values = [
    { region: '../a b=%+ü', place: { city: 'Oslo' }, at: timestamp * 1000 },
    { region: null, place: null, at: -1 },
    { region: '__HIVE_DEFAULT_PARTITION__', at: 0 },
    { region: 'x'.repeat(300), at: 0 },
    { region: 'late', at: 2n ** 62n },
    { region: 'timeless' },
  ];
  const settings = {
    'partition.field.name': 'region,place.city',
    'timestamp.field': 'at',
    'path.format': "'year'=YYYY/'hour'=HH",
  };
  const sink = await written(
    'placed',
    values.map((value) => ({ value, valueSchema })),
    settings,
  );
  expect(
    await query('placed', `SELECT region, "place.city" AS city, year, hour::INT AS hour FROM ${parquet} ORDER BY year`),
  ).toEqual([
    { region: null, city: null, year: 1969, hour: 23 },
    { region: '__HIVE_DEFAULT_PARTITION__', city: null, year: 1970, hour: 0 },
    { region: '../a b=%+ü', city: 'Oslo', year: 2026, hour: 23 },
  ]);
  expect(reasonsOf(sink)).toEqual(containing('its path is longer', 'years 0 to 9999', 'the field at is missing'));
});

test('a value that its column cannot hold is rejected, and the other records are written', async () => {
  const valueSchema = avroRecord({ id: 'int', big: 'long', price: decimal(3, 2), text: 'string' });
  const bad = [
    { id: 2 ** 31 },
    { big: 2n ** 63n },
    { price: decimalToBytes('10', 2) },
    { text: '\ud800' },
    { extra: 1 },
    [],
    null,
  ];
  let huge: Schema = { type: 'int32' };
  for (let depth = 0; depth < 60; depth++) huge = { type: 'struct', fields: ['a', 'b'].map((field) => ({ ...huge, field })) };
  const records = [{ id: 0 }, ...bad, { id: 1 }].map((value) => ({ value, valueSchema }));
  const sink = await written('bad', [...records, { value: {}, valueSchema: huge }]);
  expect(reasonsOf(sink)).toEqual(
    containing(
      'id: expected',
      '64 bits',
      '1 digits before the point',
      'surrogate',
      'extra is not in',
      'got array',
      'tombstone',
      '4000 columns',
    ),
  );
  expect(await idsIn('bad')).toEqual([0, 1]);
  expect(sink.committedOffset).toBe(10);
});

test('a number that is too large for a float is rejected, and does not become infinite', async () => {
  const valueSchema = avroRecord({ ratio: 'float' });
  const sink = await written(
    'floats',
    [1e300, Number.POSITIVE_INFINITY].map((ratio) => ({ value: { ratio }, valueSchema })),
  );
  expect(reasonsOf(sink)).toEqual(containing('ratio: 1e+300 is too large'));
});

test('a small record that would need a huge amount of memory or stack is rejected', async () => {
  const wide: Schema = { type: 'struct', fields: range(0, 3_000).map((index) => ({ field: `f${index}`, type: 'int32' })) };
  const deep = range(0, 200).reduce<Schema>((items) => ({ type: 'array', items }), { type: 'int32' });
  const sink = await written('hostile', [
    { value: Array(100_000).fill(null), valueSchema: { type: 'array', items: wide } },
    { value: [], valueSchema: deep },
    { value: range(0, 100_000).reduce<unknown>((inner) => [inner], 0) },
  ]);
  expect(reasonsOf(sink)).toEqual(containing('2000000 values', '100 levels', 'call stack'));
});

test('a tombstone can be skipped, or written with its key', async () => {
  const records = [{ value: { id: 0 }, valueSchema: idSchema }, { value: null }].map((record) => ({
    ...record,
    key: 'k',
    keySchema: { type: 'string' } as const,
    headers: [{ key: 'h', value: Buffer.from('v') }],
  }));
  const skipping = await written('skipped', records, { 'behavior.on.null.values': 'ignore' });
  expect([await idsIn('skipped'), skipping.committedOffset, skipping.rejected]).toEqual([[0], 2, []]);
  await written('whole', records, { content: 'record' });
  expect(await keysIn('whole')).toHaveLength(1);
  const sql = `SELECT "offset", key, value.id, headers['h'] AS h, epoch_ms(timestamp) AS ms FROM ${parquet}`;
  expect(await query('whole', sql)).toEqual([0, null].map((id, offset) => ({ offset, key: 'k', id, h: 'v', ms: timestamp })));
});

test('records stay buffered and uncommitted until a limit is reached, and a rebalance discards them', async () => {
  const sink = sinkOf('counted', { 'rotate.schedule.interval.ms': '3600000', 'flush.size': '5', 'path.format': '' });
  for (const id of range(0, 12)) await sink.write(numbered(id, id + 1));
  await sink.commit();
  expect([sink.committedOffset, sink.observed.gauges.get('s3_buffered_records')]).toEqual([10, 2]);
  await sink.rebalance();
  await sink.commit();
  expect(sink.observed.gauges.get('s3_buffered_bytes')).toBe(0);
  await sink.write(numbered(12, 16));
  expect(await keysIn('counted')).toHaveLength(3);
  expect(await idsIn('counted')).toEqual(range(0, 15));
});

test.each(['flush.bytes', 'buffer.bytes'])('%s limits memory when every record opens a file', async (limit) => {
  const sink = sinkOf(limit, { 'rotate.schedule.interval.ms': '3600000', 'partition.field.name': 'id', [limit]: '100000' });
  await sink.write(numbered(0, 40));
  await sink.commit();
  expect(sink.observed.gauges.get('s3_buffered_bytes')).toBeLessThan(100_000);
  expect(sink.committedOffset).toBeGreaterThan(30);
  expect(await idsIn(limit)).toEqual(range(0, sink.committedOffset));
});

/** A commit of two files has four PUT requests: the commit object, the files, and the commit object again. */
const steps = [0, 1, 2, 3];

/** Holds one PUT request. Resolves, once that has arrived, to a function that lets it pass. */
function holdPut(step: number): Promise<() => void> {
  let count = 0;
  return new Promise((onHeld) => {
    s3.proxy.rule = ({ method }) =>
      method === 'PUT' && count++ === step ? new Promise((release) => onHeld(() => release(undefined))) : undefined;
  });
}

test.each(steps)(
  'after a crash in step %i of a commit, a task with other settings and boundaries writes each record once',
  async (step) => {
    const directory = `crash-${step}`;
    const first = sinkOf(directory);
    await first.write(numbered(0, 10));
    const held = holdPut(step);
    const committing = first.commit().catch(() => undefined);
    await held;
    await first.stop();
    await committing;
    await written(directory, numbered(0, 20), { 'flush.size': '3', 'path.format': 'HH' });
    const rows = await query(directory, "SELECT id FROM read_parquet('**/*.parquet', hive_partitioning = false) ORDER BY id");
    expect(rows.map(({ id }) => id)).toEqual(range(0, 20));
  },
);

test.each(steps)('a task that was frozen in step %i of a commit is fenced, and adds no record', async (step) => {
  const directory = `zombie-${step}`;
  const zombie = sinkOf(directory);
  await zombie.write(numbered(0, 10));
  const held = holdPut(step);
  const committing = zombie.commit();
  const release = await held;
  await written(directory, numbered(0, 20), { 'flush.size': '3' });
  release();
  await expect(committing).rejects.toThrow('this task is fenced');
  expect(await idsIn(directory)).toEqual(range(0, 20));
});

test('lost responses and refused requests neither fail the task nor repeat a record', async () => {
  s3.proxy.rule = transientFaults(3, 0);
  await written('flaky', numbered(0, 20), { 'flush.size': '4' });
  expect(await idsIn('flaky')).toEqual(range(0, 20));
});

test("a file that exists is not overwritten, and another connector's directory is refused", async () => {
  const [bucket, key] = [s3.clientOf('taken'), 'test/dt=2026-01-31/test+0+0000000000.snappy.parquet'];
  await bucket.put(key, Buffer.from('older'));
  await expect(written('taken', numbered(0, 1))).rejects.toThrow('already exists with other contents');
  expect(String(await bucket.get(key))).toBe('older');
  await bucket.delete(key);
  await written('taken', []);
  expect(await idsIn('taken')).toEqual([0]);
  await expect(sinkOf('taken', {}, 'other').write([])).rejects.toThrow('belongs to the connector test');
});

test('a recreated topic, or one that goes back, fails the task', async () => {
  await written('recreated', numbered(0, 2));
  const { task } = await openTask('recreated');
  const batch = { topic: 'test', partition: 0, partitionCount: 1, records: [] };
  await expect(task.assign?.([{ ...batch, topicId: 'new' }])).rejects.toThrow('was recreated');
  await task.assign?.([{ ...batch, topicId: 'test' }]);
  await expect(task.write({ ...batch, topicId: 'new', nextOffset: 5 })).rejects.toThrow('was recreated');
  await expect(task.write({ ...batch, topicId: 'test', nextOffset: 1 })).rejects.toThrow('went back');
});

test('a store that ignores conditions is refused', async () => {
  s3.proxy.rule = ({ method }) => (method === 'PUT' ? 'ignore-conditions' : undefined);
  await expect(written('careless', numbered(0, 1))).rejects.toThrow('ignores If-Match');
});

test('validation names the setting that is wrong', async () => {
  const problems = async (settings: RawConfig) => Object.keys(await validateSettings(s3Sink, settingsOf('valid', settings)));
  expect(await problems({})).toEqual([]);
  expect(await problems({ 'aws.secret.access.key': 'wrong' })).toEqual(['aws.access.key.id']);
  const wrong = {
    's3.bucket.name': 'missing',
    'store.url': 'http://127.0.0.1:1',
    'path.format': "'..'/YYYY",
    'topics.dir': 'a/../b',
  };
  for (const [name, value] of Object.entries(wrong)) expect(await problems({ [name]: value })).toEqual([name]);
});

test("without keys the sink uses the worker's role, but only for the worker's own endpoint and a granted bucket", async () => {
  const role = await startCredentialServer(s3);
  for (const [name, value] of Object.entries({ ...role.env, AWS_ENDPOINT_URL: s3.endpoint })) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  const open = async (buckets: readonly string[], settings: RawConfig = {}) => {
    const config = await parseSettings(s3Sink.config, { 's3.bucket.name': s3.bucket, 'topics.dir': 'role', ...settings });
    const access = new AccessPolicy({ buckets, hosts: ['127.0.0.0/8'] }, { connector: 'lake', owner: 'User:ann' });
    const context = testContext(config, {}, new AbortController().signal, new TaskObservations());
    await (await s3Sink.open({ ...context, access, backOff: async () => undefined, reject: () => Promise.resolve() })).close?.();
  };
  await open([`User:ann=${s3.bucket}`]);
  await expect(open([`User:bob=${s3.bucket}`])).rejects.toThrow('--allow-bucket');
  await expect(open([s3.bucket], { 'store.url': s3.proxy.endpoint })).rejects.toThrow('has not named that endpoint');
});
