import { expect, test } from 'vitest';
import type { RawConfig } from '../api/config.js';
import { rawJson, type Schema } from '../api/records.js';
import type { Transform } from '../api/transform.js';
import { ConnectorConfigParser } from '../config/connector-config.js';
import { InvalidConfigError } from '../errors.js';
import { AccessPolicy } from '../security/access.js';
import { OwnerPermissions } from '../security/permissions.js';
import { loadPlugins } from '../worker/load-plugins.js';

const environment = {
  group: 'workers',
  plugins: await loadPlugins([]),
  access: new AccessPolicy(),
  permissions: new OwnerPermissions(),
  cluster: { gateways: [] },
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
const rewritten = [
  { ...flat, __deleted: 'false' },
  { ...flat, __op: 'd', __deleted: 'true' },
];

test.each<[string, unknown[]]>([
  ['tombstone', [flat, null]],
  ['drop', [flat]],
  ['rewrite', rewritten],
  ['rewrite-with-tombstone', [...rewritten, null]],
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
    const results = events.flatMap((value) => unwrap({ topic: 't', value, valueSchema }) ?? []);
    expect(results.map(({ value }) => value)).toEqual(expected);
    expect(results[0]?.valueSchema?.fields?.map(({ field }) => field)).toEqual(Object.keys(Object(expected[0])));
  },
);
