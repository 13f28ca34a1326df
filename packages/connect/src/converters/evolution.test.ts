import { expect, test } from 'vitest';
import type { SchemaField } from '../api/records.js';
import { mapping as avro } from './avro-mapping.js';
import { evolveSchema, isRemoved } from './evolution.js';
import { mapping as jsonSchema } from './json-schema-mapping.js';
import { mapping as protobuf } from './protobuf-mapping.js';
import type { SchemaMapping } from './schema-mapping.js';

const id: SchemaField = { field: 'id', type: 'int32' };
const tags: SchemaField = { field: 'tags', type: 'array', items: { type: 'string' } };
const note: SchemaField = { field: 'note', type: 'string' };
const added: SchemaField = { field: 'added', type: 'string' };

/** Returns the text that is registered for the last of the versions. */
function lastVersion({ write, read, keepsRemovedFields }: SchemaMapping, ...versions: SchemaField[][]): string {
  return versions.reduce((latest, fields) => {
    const schema = { type: 'struct', name: 'shop.Item', fields } as const;
    return write(latest === '' ? schema : evolveSchema(schema, read(latest), keepsRemovedFields));
  }, '');
}

test('in Avro, a new field is optional and an optional field stays so', () => {
  const { fields } = avro.read(lastVersion(avro, [id, tags, { ...note, optional: true }], [id, note, added]));
  expect(fields).toEqual([id, { ...note, optional: true }, { ...added, optional: true }]);
});

test('in Protobuf, fields keep their numbers when an earlier one is removed', () => {
  const text = lastVersion(protobuf, [id, tags, note], [id, note], [id, note, added]);
  expect(text).toMatch(/id = 1;.*tags = 2.*note = 3;.*added = 4;/s);
  expect(protobuf.read(text).fields?.map(isRemoved)).toEqual([false, true, false, false]);
});

test.each([avro, protobuf, jsonSchema])('an unchanged schema keeps its text, so a restart registers no version', (mapping) => {
  const versions = [
    [id, tags, note],
    [id, added],
  ];
  expect(lastVersion(mapping, [id, tags], [id, tags])).toBe(lastVersion(mapping, [id, tags]));
  expect(lastVersion(mapping, ...versions, [id, added])).toBe(lastVersion(mapping, ...versions));
});
