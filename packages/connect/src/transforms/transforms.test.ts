import { beforeEach, expect, test } from 'vitest';
import type { RawConfig } from '../api/config.js';
import { rawJson, type Schema } from '../api/records.js';
import type { Transform } from '../api/transform.js';
import { ConnectorConfigParser } from '../config/connector-config.js';
import { stringifyJson } from '../data/json.js';
import { InvalidConfigError } from '../errors.js';
import { AccessPolicy } from '../security/access.js';
import { OwnerPermissions } from '../security/permissions.js';
import { loadPlugins } from '../worker/load-plugins.js';

const warnings: string[] = [];
beforeEach(() => void warnings.splice(0));

const environment = {
  group: 'workers',
  plugins: await loadPlugins([]),
  access: new AccessPolicy(),
  permissions: new OwnerPermissions(),
  cluster: { gateways: [] },
  log: { info: () => undefined, warn: (message: string) => void warnings.push(message) },
};

async function transformOf(type: string, settings: RawConfig, others: RawConfig = {}): Promise<Transform> {
  const prefixed = Object.entries({ type, ...settings }).map(([name, value]) => [`transforms.t.${name}`, value]);
  const raw = {
    'connector.class': 'file-sink',
    file: '/f',
    topics: 'a',
    transforms: 't',
    ...Object.fromEntries(prefixed),
    ...others,
  };
  const parser = new ConnectorConfigParser(raw, environment);
  const config = await parser.parse();
  if (config === undefined) throw new InvalidConfigError(parser.reader.errors);
  return config.transform;
}

const row = { id: 7, user: { name: 'ann' } };
const rowSchema: Schema = {
  type: 'struct',
  fields: [
    { field: 'id', type: 'int32' },
    { field: 'user', type: 'struct', fields: [{ field: 'name', type: 'string' }] },
  ],
};
const record = {
  topic: 'shop.orders',
  timestamp: 86_400_000,
  key: 'k',
  value: rawJson(JSON.stringify(row)),
  valueSchema: rowSchema,
  headers: [{ key: 'h', value: '1' }],
};

test.each<[string, RawConfig, object, string]>([
  [
    'InsertField',
    { 'topic.field': 't', 'static.field': 's!', 'static.value': 'x' },
    { ...row, t: 'shop.orders', s: 'x' },
    'int32 struct string string',
  ],
  ['ReplaceField', { exclude: 'user', renames: 'id:number' }, { number: 7 }, 'int32'],
  ['ExtractField', { field: 'user' }, { name: 'ann' }, 'string'],
  ['HoistField', { field: 'row' }, { row }, 'struct'],
  ['Flatten', { delimiter: '_' }, { id: 7, user_name: 'ann' }, 'int32 string'],
  ['Cast', { spec: 'id:string' }, { ...row, id: '7' }, 'string struct'],
  ['MaskField', { fields: 'id' }, { ...row, id: 0 }, 'int32 struct'],
  [
    'TimestampConverter',
    { field: 'id', 'target.type': 'string', 'unix.precision': 'seconds' },
    { ...row, id: '1970-01-01T00:00:07.000Z' },
    'string struct',
  ],
])('%s changes the value and its schema alike, and passes tombstones', async (type, settings, value, types) => {
  const transform = await transformOf(`org.apache.kafka.connect.transforms.${type}$Value`, settings);
  const fields = Object.keys(value).map((field, index) => ({ field, type: types.split(' ')[index] }));
  expect(transform(record)?.value).toEqual(value);
  expect(transform(record)?.valueSchema).toMatchObject({ fields });
  expect(transform({ ...record, valueSchema: undefined })?.value).toEqual(value);
  expect(transform({ ...record, value: null })?.value).toBeNull();
});

test.each<[string, RawConfig, string, unknown, unknown, string | undefined]>([
  ['Cast', { spec: 'n:string' }, 'decimal:2', 'B88=', '19.99', undefined],
  ['Cast', { spec: 'n:boolean' }, 'decimal:2', 'B88=', true, undefined],
  ['Cast', { spec: 'n:int64' }, 'variableDecimal', { scale: 1, value: 'AUAAAAAAAAo=' }, 9_007_199_254_740_993n, undefined],
  ['TimestampConverter', { field: 'n', 'target.type': 'Timestamp' }, 'microTimestamp', -1_500, -2, 'connectTimestamp'],
  ['TimestampConverter', { field: 'n', 'target.type': 'unix', 'unix.precision': 'seconds' }, 'date', 1, 86_400, undefined],
  ['TimestampConverter', { field: 'n', 'target.type': 'unix', 'unix.precision': 'microseconds' }, 'microTime', 7, 7, undefined],
  ['MaskField', { fields: 'n' }, 'date', 1, 0, 'date'],
])(
  '%s with %j reads the encoding %s from the header, and updates the header',
  async (type, settings, before, n, result, after) => {
    const headersOf = (encoding: string | undefined) => [{ key: '__millrace.encodings', value: JSON.stringify({ n: encoding }) }];
    const transform = await transformOf(`${type}$Value`, settings);
    const transformed = transform({ topic: 'a', value: { n }, headers: headersOf(before) });
    expect(transformed).toEqual({ topic: 'a', value: { n: result }, headers: headersOf(after) });
  },
);

test.each<[string, RawConfig, object]>([
  ['HoistField$Key', { field: 'id' }, { key: { id: 'k' } }],
  ['ValueToKey', { fields: 'id' }, { key: { id: 7 }, keySchema: { fields: [{ type: 'int32' }] } }],
  ['SetSchemaMetadata$Value', { 'schema.name': 'Order' }, { valueSchema: { name: 'Order' } }],
  ['RegexRouter', { regex: 'shop\\.(.*)', replacement: '$1-$0' }, { topic: 'orders-shop.orders' }],
  ['RegexRouter', { regex: 'shop', replacement: 'x' }, { topic: 'shop.orders' }],
  ['TimestampRouter', {}, { topic: 'shop.orders-19700102' }],
  ['InsertHeader', { header: 'i', 'value.literal': '2' }, { headers: [{ key: 'h' }, { key: 'i', value: '2' }] }],
  ['DropHeaders', { headers: 'h' }, { headers: [] }],
])('%s with %j gives %j', async (type, settings, expected) => {
  expect((await transformOf(type, settings))(record)).toMatchObject(expected);
});

test('a router leaves raw JSON unparsed', async () => {
  expect((await transformOf('TimestampRouter', {}))(record)?.value).toBe(record.value);
});

test('a cast keeps large integers exact, and fails instead of overflowing', async () => {
  const large = { topic: 't', value: '9007199254740993' };
  expect((await transformOf('Cast$Value', { spec: 'int64' }))(large)?.value).toBe(9007199254740993n);
  const narrow = await transformOf('Cast$Value', { spec: 'int32' });
  expect(() => narrow(large)).toThrow('does not fit in 32 bits');
});

test.each<[string, RawConfig, boolean]>([
  ['TopicNameMatches', { 'predicates.p.pattern': 'shop.*' }, true],
  ['HasHeaderKey', { 'predicates.p.name': 'h' }, true],
  ['RecordIsTombstone', {}, false],
])('the predicate %s decides whether a filter applies', async (type, settings, isTrue) => {
  for (const negate of [false, true]) {
    const filter = await transformOf(
      'Filter',
      { predicate: 'p', negate: String(negate) },
      { predicates: 'p', 'predicates.p.type': type, ...settings },
    );
    expect(filter(record)).toBe(isTrue === negate ? record : null);
  }
});

const flat = { ...row, __op: 'c', __table: 'orders' };
const truncated = { ...Object.fromEntries(Object.keys(row).map((name) => [name, null])), __op: 't', __table: 'orders' };
const rewritten = [
  { ...flat, __deleted: 'false' },
  { ...flat, __op: 'd', __deleted: 'true' },
];

test.each<[string, unknown[]]>([
  ['tombstone', [flat, null, truncated]],
  ['drop', [flat]],
  ['rewrite', [...rewritten, { ...truncated, __deleted: 'true' }]],
  ['rewrite-with-tombstone', [...rewritten, null, { ...truncated, __deleted: 'true' }]],
])(
  'ExtractNewRecordState in mode %s unwraps an insert, a deletion with its tombstone, and a truncation',
  async (mode, expected) => {
    const unwrap = await transformOf('io.debezium.transforms.ExtractNewRecordState', {
      'delete.tombstone.handling.mode': mode,
      'add.fields': 'op,table',
    });
    const source = { table: 'orders' };
    const events = [{ op: 'c', source, after: row }, { op: 'd', source, before: row }, null, { op: 't', source }];
    const valueSchema: Schema = { type: 'struct', fields: [{ ...rowSchema, field: 'after' }] };
    const results = events.flatMap((value) => unwrap({ topic: 't', key: { id: 1 }, value, valueSchema }) ?? []);
    expect(results.map(({ value }) => value)).toEqual(expected);
    expect(results[0]?.valueSchema?.fields?.map(({ field }) => field)).toEqual(Object.keys(Object(expected[0])));
  },
);

test('Cast writes the digits of an array of decimals', async () => {
  const items: Schema = { type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } };
  const cast = await transformOf('Cast$Value', { spec: 'string' });
  expect(cast({ topic: 't', value: [Buffer.of(5), null], valueSchema: { type: 'array', items } })?.value).toBe('[0.05,null]');
});

test('ExtractNewRecordState keeps a deletion of which compaction has left only the tombstone', async () => {
  const tombstone = { topic: 't', key: { id: 1 }, value: null };
  expect((await transformOf('ExtractNewRecordState', {}))(tombstone)).toEqual(tombstone);
  const rewrite = await transformOf('ExtractNewRecordState', { 'delete.tombstone.handling.mode': 'rewrite', 'add.fields': 'op' });
  rewrite({ topic: 't', key: { id: 2 }, value: { op: 'd', source: {} } });
  expect(rewrite(tombstone)?.value).toEqual({ id: 1, __op: 'd', __deleted: 'true' });
  expect(() => rewrite({ ...tombstone, key: Buffer.from('1') })).toThrow('set key.converter');
});

test.each(['ExtractNewRecordState', 'EventRouter'])(
  '%s discards neither an unknown event nor a row that resembles one',
  async (type) => {
    const transform = await transformOf(type, {});
    const plain = { topic: 't', value: { op: 'login', source: 'web' } };
    expect(transform(plain)).toEqual(plain);
    expect(() => transform({ topic: 't', value: { op: 'm', source: {} } })).toThrow('unknown op "m"');
  },
);

test.each([
  ['ExtractNewRecordState', {}, 'd'],
  ['ExtractField$Value', { field: 'after' }, 't'],
])('%s rejects a removal that would become a record without key and value', async (type, settings, op) => {
  const transform = await transformOf(type, settings);
  expect(() => transform({ topic: 't', key: null, value: { op, source: {}, after: null } })).toThrow(/without (a )?key/);
});

const outboxRow = { id: 'e1', aggregatetype: 'order', aggregateid: 7, payload: '{"total": 0.10}', type: 'paid', at: 5_000_999 };
const outboxSchema: Schema = {
  type: 'struct',
  fields: [
    {
      field: 'after',
      type: 'struct',
      fields: [
        { field: 'aggregateid', type: 'int32' },
        { field: 'payload', type: 'string', optional: true },
        { field: 'type', type: 'string' },
        { field: 'at', type: 'int64', name: 'io.debezium.time.MicroTimestamp' },
      ],
    },
  ],
};
const outboxChange = (op: string, columns: object = {}) => ({
  topic: 'shop.public.outbox',
  key: { id: 'e1' },
  value: { op, source: {}, ts_ms: 9000, after: { ...outboxRow, ...columns } },
  valueSchema: outboxSchema,
});
const placement = 'table.fields.additional.placement';
const expand = { 'table.expand.json.payload': 'true' };
const tombstones = { 'route.tombstone.on.empty.payload': 'true', [placement]: 'type:envelope' };
const idHeader = { key: 'id', value: 'e1' };

test.each<[RawConfig, object, object]>([
  [{}, {}, { topic: 'outbox.event.order', key: 7, value: outboxRow.payload, timestamp: 9000, headers: [idHeader] }],
  [{ 'table.field.event.timestamp': 'at', 'table.field.event.key': 'type' }, {}, { timestamp: 5000, key: 'paid' }],
  [{ 'route.by.field': 'type', 'route.topic.regex': 'p(.*)', 'route.topic.replacement': 'x.$1' }, {}, { topic: 'x.aid' }],
  [
    { [placement]: 'type:header:t,aggregateid:partition' },
    {},
    { partition: 7, headers: [idHeader, { key: 't', value: 'paid' }] },
  ],
  [
    { [placement]: 'type:envelope:t', 'table.field.event.schema.version': 'aggregateid' },
    {},
    {
      value: { payload: outboxRow.payload, t: 'paid' },
      valueSchema: { version: 7, fields: [{ field: 'payload' }, { field: 't' }] },
    },
  ],
  [tombstones, { payload: ' ' }, { key: 7, value: null }],
  [tombstones, { payload: null }, { key: 7, value: null }],
  [{ [placement]: 'type:envelope' }, { payload: null }, { value: { payload: null, type: 'paid' } }],
])('EventRouter with %j routes a row with %j', async (settings, columns, expected) => {
  const route = await transformOf('io.debezium.transforms.outbox.EventRouter', settings);
  expect(route(outboxChange('c', columns))).toMatchObject(expected);
});

test('EventRouter expands a payload without changing its numbers', async () => {
  const textWith = async (settings: RawConfig) =>
    stringifyJson((await transformOf('EventRouter', settings))(outboxChange('r'))?.value);
  expect(await textWith(expand)).toBe('{"total": 0.10}');
  expect(await textWith({ ...expand, [placement]: 'type:envelope' })).toBe('{"payload":{"total": 0.10},"type":"paid"}');
});

test('EventRouter drops deletions, tombstones and truncations, and warns of an update', async () => {
  const route = await transformOf('EventRouter', {});
  expect(
    [...['d', 't', 'u'].map((op) => outboxChange(op)), { topic: 't', value: null }].flatMap((each) => route(each) ?? []),
  ).toEqual([]);
  expect(warnings).toEqual([expect.stringContaining('the outbox row {"id":"e1"} of shop.public.outbox was updated')]);
  const strict = await transformOf('EventRouter', { 'table.op.invalid.behavior': 'fatal' });
  expect(() => strict(outboxChange('u'))).toThrow('was updated');
});

test.each<[RawConfig, object, string]>([
  [expand, { payload: '{"a":' }, 'the column payload is not valid JSON'],
  [{}, { aggregatetype: null }, 'it is null and not text'],
  [
    { 'route.topic.regex': '(?<routedByValue>(a+)+)' },
    { aggregatetype: `${'a'.repeat(100)}!` },
    'does not match route.topic.regex',
  ],
  [{ 'table.field.event.id': 'constructor' }, {}, 'the table has no column constructor'],
  [{ 'table.field.event.timestamp': 'aggregateid' }, {}, 'must be a finite timestamp'],
  [{ [placement]: 'type:partition' }, {}, 'must be an integer'],
])('EventRouter with %j rejects a bad row', async (settings, columns, message) => {
  const route = await transformOf('EventRouter', settings);
  expect(() => route(outboxChange('c', columns))).toThrow(message);
});

test.each<[RawConfig, string]>([
  [{ [placement]: 'type:body' }, 'must be a list such as'],
  [{ [placement]: 'type:envelope:payload' }, 'already has a field named payload'],
  [{ 'route.topic.regex': '.*' }, 'refers to the group routedByValue'],
])('EventRouter rejects the settings %j', async (settings, message) => {
  await expect(transformOf('EventRouter', settings)).rejects.toThrow(message);
});
