import { SchemaBudget } from '@millrace/protocol/schemas/source';
import { Ajv } from 'ajv';
import { expect, test } from 'vitest';
import { jsonSchema } from '../../../ts/services/registry/json-schema/json-schema.js';
import { type Choose, similarPair } from '../../support/registry/choices.js';
import { brokenRules, canonical, sourceWith } from '../../support/registry/formats.js';

const [string, integer, number] = [{ type: 'string' }, { type: 'integer' }, { type: 'number' }];
const open = (properties: object, rest: object = {}) => ({ type: 'object', properties, ...rest });
const closed = (properties: object, rest: object = {}) => open(properties, { additionalProperties: false, ...rest });
const requiringA = { required: ['a'] };

test.each([
  [integer, number, ''],
  [number, integer, 'TYPE_NARROWED'],
  [open({ a: { items: string } }), open({ a: { items: integer } }), 'TYPE_CHANGED a[]'],
  [string, { oneOf: [{ type: 'null' }, string] }, ''],
  [{ type: ['string', 'null', 'array'] }, { type: ['null', 'string'] }, 'SUM_TYPE_NARROWED'],
  [string, { type: ['null', 'string'], maxLength: 3 }, 'MAX_LENGTH_ADDED'],
  [{ minimum: 1 }, { minimum: 2 }, 'MINIMUM_INCREASED'],
  [{ maximum: 1 }, { maximum: 1, exclusiveMaximum: true }, 'EXCLUSIVE_MAXIMUM_ADDED'],
  [{ multipleOf: 0.3 }, { multipleOf: 0.1 }, ''],
  [{ pattern: 'a' }, { pattern: 'b' }, 'PATTERN_CHANGED'],
  [{ const: 1 }, { enum: [2, 1] }, ''],
  [{ enum: [1, 2] }, { enum: [1] }, 'ENUM_ARRAY_NARROWED'],
  [{ items: [string] }, { prefixItems: [integer] }, 'TYPE_CHANGED [0]'],
  [{ not: integer }, { not: number }, 'NOT_TYPE_EXTENDED'],
  [closed({}), closed({ a: string }), ''],
  [open({ a: string }), open({}), ''],
  [open({}), open({ a: string }), 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL a'],
  [closed({ a: string }), closed({}), 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL a'],
  [open({}), closed({}), 'ADDITIONAL_PROPERTIES_REMOVED *'],
  [closed({}), closed({ a: string }, requiringA), 'REQUIRED_ATTRIBUTE_ADDED a'],
  [closed({}), closed({ a: { ...string, default: '' } }, requiringA), ''],
  [closed({ x1: string }), closed({}, { patternProperties: { '^x\\d$': string } }), ''],
  [open({}), open({}, { dependentRequired: { a: ['b'] } }), 'DEPENDENCY_ADDED (with a).b'],
  [open({ next: { $ref: '#' }, a: string }), open({ next: { $ref: '#' }, a: integer }), 'TYPE_CHANGED a'],
])('reading %j as %j breaks the rules "%s"', (writer, reader, rules) => {
  expect(brokenRules(jsonSchema, reader, writer)).toBe(rules);
});

test.each([
  [open({}), open({ a: string }), ''],
  [closed({ a: string }), closed({}), ''],
  [open({}), open({ a: string }, requiringA), 'REQUIRED_ATTRIBUTE_ADDED a'],
  [open({ a: string }), open({ a: integer }), 'TYPE_CHANGED a'],
])('under the lenient policy, reading %j as %j breaks the rules "%s"', (writer, reader, rules) => {
  expect(brokenRules(jsonSchema, reader, writer, true)).toBe(rules);
});

test.each(['types.json#/$defs/a~1b', 'https://example.com/t#anchor', 't#anchor'])(
  'the $ref %s reaches a referenced schema',
  ($ref) => {
    const types = { $id: 'https://example.com/t', $defs: { 'a/b': { ...string, $anchor: 'anchor' } } };
    const reader = sourceWith({ $id: 'https://example.com/main', $ref }, { 'types.json': types });
    expect(jsonSchema.compare(reader, sourceWith(integer), new SchemaBudget())).toMatchObject([
      { description: 'integer cannot be read as string' },
    ]);
  },
);

test('a recursive type that is first met in an alternative that fails is still checked where it is used directly', () => {
  const [node, list] = [{ $ref: '#/$defs/node' }, { $ref: '#/$defs/list' }];
  const withValue = (value: object) =>
    open({ a: { anyOf: [node, true] }, b: list }, { $defs: { node: open({ list, value }), list: { items: node } } });
  expect(brokenRules(jsonSchema, withValue(string), withValue(integer))).toContain('TYPE_CHANGED');
});

test('an invalid keyword is rejected with its place', () => {
  expect(() => canonical(jsonSchema, open({ a: { type: 'text' } }))).toThrow('#/properties/a/type must be one of');
});

function randomSchema(choose: Choose, place = ''): object {
  const inner = (name: string) => randomSchema(choose, place + name);
  const some = (what: string) => ['a', 'b'].filter((name) => choose(`${place} ${what} ${name}`, [true, false]));
  const leaves = [string, integer, number, {}, { type: ['string', 'null'] }, { enum: [1, 'text'] }, { ...number, maximum: 1 }];
  const kind = choose(
    place,
    place.length < 2 ? ['leaf', 'object', 'object', 'object', 'items', 'not', 'anyOf', 'allOf'] : ['leaf'],
  );
  if (kind === 'leaf') return choose(`${place} leaf`, leaves);
  if (kind !== 'object') return { [kind]: kind.endsWith('Of') ? [inner('a'), inner('b')] : inner('a') };
  return open(Object.fromEntries(some('has').map((name) => [name, inner(name)])), {
    required: some('requires'),
    additionalProperties: choose(`${place} additional`, [true, true, false, string]),
    patternProperties: choose(`${place} patterns`, [{}, {}, {}, { '^a': integer }, { '[ac]': number }]),
  });
}

function valuesAround(inner: readonly unknown[]): unknown[] {
  return inner.flatMap((a) => [a, [a], { a }, { b: a }, { c: a }, { a, b: a }, { a, b: 1 }, { a: 'text', b: a }]);
}

test('on random pairs, a validator finds no value that disproves a compatible verdict, and confirms every example', () => {
  const ajv = new Ajv({ strict: false, validateSchema: false, code: { optimize: false } });
  const values = valuesAround(valuesAround([1, 2, 1.5, 'text', 'other', null, {}]));
  const counts = { compatible: 0, examples: 0 };
  for (let seed = 0; seed < 1500; seed++) {
    const [reader, writer] = similarPair(seed, randomSchema);
    const label = JSON.stringify({ reader, writer });
    const breaks = (value: unknown) => ajv.validate(writer, value) && !ajv.validate(reader, value);
    const found = jsonSchema.compare(sourceWith(reader), sourceWith(writer), new SchemaBudget());
    const examples = found.flatMap(({ example }) => example ?? []);
    if (found.length === 0) expect(values.find(breaks), label).toBeUndefined();
    expect(
      examples.filter((example) => !breaks(JSON.parse(example))),
      label,
    ).toEqual([]);
    expect(brokenRules(jsonSchema, reader, reader), label).toBe('');
    counts.compatible += Number(found.length === 0);
    counts.examples += examples.length;
  }
  expect(Math.min(counts.compatible, counts.examples)).toBeGreaterThan(50);
});
