import type { SchemaType } from '../../../ts/model/schema-registry.js';
import type { Given } from './formats.js';

export interface HostileCase {
  readonly name: string;
  readonly type: SchemaType;
  readonly schema: Given;
  /** The schema that it is compared with. By default that is the schema itself. */
  readonly earlier: Given;
  /** Part of the rejection, or "accepted". */
  readonly outcome: string;
}

const times = <T>(length: number, item: (index: number) => T) => Array.from({ length }, (_, index) => item(index));
const lines = (length: number, line: (index: number) => string) => times(length, line).join(' ');
const record = (name: string, ...types: readonly unknown[]) => ({
  type: 'record',
  name,
  fields: types.map((type, index) => ({ name: `f${index}`, type })),
});

const casesOf =
  (type: SchemaType) =>
  (name: string, outcome: string, schema: Given, earlier = schema): HostileCase => ({ name, type, outcome, schema, earlier });
const [avro, json, proto] = [casesOf('AVRO'), casesOf('JSON'), casesOf('PROTOBUF')];

/** Each record uses the one before it twice, and so does its default. */
const doublingRecords = times(60, (level) => ({
  ...record(`R${level}`),
  fields: level === 0 ? [] : ['a', 'b'].map((name) => ({ name, type: `R${level - 1}`, default: {} })),
}));
const withField = (field: object) => ({ ...record('Top'), fields: [{ name: 'all', type: doublingRecords }, field] });

function chain(length: number, link: (next: object) => object, last: object) {
  const links = times(length, (level) => link({ $ref: `#/$defs/${level + 1}` }));
  return { $ref: '#/$defs/0', $defs: { ...[...links, last] } };
}
const doubling = (type: string) => chain(60, (next) => ({ oneOf: [next, next] }), { type });
const constants = (from: number) => ({ oneOf: times(5000, (index) => ({ const: from + index })) });
const matching = (pattern: string) => ({ patternProperties: { [pattern]: true } });
const named = (name: string) => ({ properties: { [name]: { type: 'string' } } });
const extension = 'import "google/protobuf/descriptor.proto"; extend google.protobuf.FileOptions';

export const hostileCases: readonly HostileCase[] = [
  avro('10,000 fields', 'accepted', record('R', ...times(10_000, () => 'int'))),
  avro('deep nesting', 'levels deep', '['.repeat(400_000)),
  avro('a string of escapes without an end', 'not valid JSON', `"${'\\"'.repeat(200_000)}`),
  avro('recursion', 'accepted', record('R', ['null', 'R'], { type: 'map', values: 'R' })),
  avro('2^60 paths', 'accepted', doublingRecords),
  avro(
    'a default of 2^60 values',
    'too complex',
    withField({ name: 'x', type: 'R59', default: {} }),
    withField({ name: 'y', type: 'int' }),
  ),
  avro(
    'a default that contains itself',
    'levels deep',
    { ...record('R'), fields: [{ name: 'a', type: 'R', default: {} }] },
    record('R'),
  ),
  avro(
    'a union of records with one name',
    'too complex',
    times(5000, (index) => record(`n${index}.R`)),
  ),
  avro('a long namespace used often', 'too complex', {
    ...record(`${'n'.repeat(1000)}.R`),
    aliases: times(30_000, (index) => `a${index}`),
  }),
  avro('names from Object.prototype', 'accepted', record('__proto__', record('constructor'), ['null', '__proto__'])),

  json('deep nesting', 'levels deep', '{"not":'.repeat(50_000)),
  json('150,000 subschemas', 'too complex', { allOf: times(150_000, () => ({})) }),
  json('a $ref to itself', 'loop of references', { $ref: '#' }),
  json(
    'a long chain of properties',
    'levels deep',
    chain(2000, (a) => ({ properties: { a } }), {}),
  ),
  json('2^60 alternatives', 'SUM_TYPE_NARROWED', doubling('string'), doubling('null')),
  json('5,000 alternatives that all differ', 'too complex', constants(0), constants(5000)),
  json('a backtracking pattern', 'accepted', matching('^(a+)+$'), named(`${'a'.repeat(5000)}!`)),
  json('a pattern that expands', 'too complex', matching('a{1000}'.repeat(1000)), named('a')),
  json('a large pattern and a long name', 'too complex', matching('a.{999}b'), named('a'.repeat(100_000))),
  json('a backreference', 'cannot be checked', matching('(a*)*\\1'), named('a')),
  json('a remote $ref', 'is not fetched', { $ref: 'http://127.0.0.1:1/schema' }),
  json('a $ref to a file', 'is not fetched', { $ref: 'file:///etc/passwd' }),
  json('a $ref into Object.prototype', 'points to nothing', { $ref: '#/constructor/prototype' }),
  json('a property named __proto__', 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL', named('__proto__'), {}),

  proto('10,000 fields', 'accepted', `message M { ${lines(10_000, (index) => `M f${index} = ${index + 1};`)} }`),
  proto('deep nesting', 'levels deep', 'message M {'.repeat(40_000)),
  proto('a deep option', 'levels deep', `option a${'.a'.repeat(100_000)} = 1;`),
  proto('comments without an end', 'expected a declaration', '/* '.repeat(150_000)),
  proto('a string without an end', 'expected a string', `import "${'a'.repeat(500_000)}`),
  proto('a deep package searched often', 'too complex', `package p${'.p'.repeat(400)}; ${'option (x) = 1;'.repeat(5000)}`),
  proto(
    'a long option with many values',
    'too complex',
    `option (a) = { ${'n'.repeat(100_000)}: [${times(100_000, () => 1)}] };`,
  ),
  proto(
    'an enum searched often',
    'too complex',
    `${extension} { repeated E e = 1000; } enum E { ${lines(9000, (index) => `V${index} = ${index};`)} } ${'option (e) = V8999;'.repeat(9000)}`,
  ),
  proto('a descriptor of 150,000 messages', 'not a valid name', Buffer.from('\x22\x00'.repeat(150_000)).toString('base64')),
  proto(
    'names from Object.prototype',
    'accepted',
    'option (__proto__).polluted = 1; message __proto__ { __proto__ constructor = 1; }',
  ),
];
