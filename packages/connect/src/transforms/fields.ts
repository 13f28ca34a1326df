// Transforms that add, remove, rename and move fields.

import { field } from '../api/config.js';
import type { Schema, SchemaField } from '../api/records.js';
import { defineTransform, type TransformRecord } from '../api/transform.js';
import { fieldOf, isStruct, perSchema, requireStruct, type Struct } from '../data/values.js';
import { kafkaNames, keyAndValueTransforms, pairsField, timestampSchema, withAddedFields, withFields } from './data-transform.js';
import { isChangeEvent } from './new-record-state.js';

const optionalName = (content: string) => field.optional(field.string(`The field that receives ${content}.`));

const insertField = keyAndValueTransforms(
  'InsertField',
  {
    'topic.field': optionalName('the topic'),
    'partition.field': optionalName('the partition'),
    'offset.field': optionalName("a sink record's offset"),
    'timestamp.field': optionalName('the timestamp'),
    'static.field': optionalName('static.value'),
    'static.value': field.optional(field.string('A constant.')),
  },
  (config) => {
    const insertion = (name: string | undefined, schema: Schema, read: (record: TransformRecord) => unknown) =>
      name === undefined
        ? []
        : [{ schema: { ...schema, field: name.replace(/[!?]$/, ''), optional: !name.endsWith('!') }, read }];
    const insertions = [
      ...insertion(config['topic.field'], { type: 'string' }, (record) => record.topic),
      ...insertion(config['partition.field'], { type: 'int32' }, (record) => record.partition),
      ...insertion(config['offset.field'], { type: 'int64' }, (record) => record.origin?.offset),
      ...insertion(config['timestamp.field'], timestampSchema, (record) => record.timestamp ?? Date.now()),
      ...insertion(config['static.field'], { type: 'string' }, () => config['static.value']),
    ];
    if (insertions.length === 0) throw new Error('needs a field to insert, such as static.field');
    if (config['static.field'] !== undefined && config['static.value'] === undefined)
      throw new Error('static.field needs static.value');
    return {
      value(value, record) {
        const result = { ...requireStruct(value) };
        for (const { schema, read } of insertions) result[schema.field] = read(record) ?? null;
        return result;
      },
      schema: (schema) =>
        withAddedFields(
          schema,
          insertions.map((each) => each.schema),
        ),
    };
  },
);

const replaceField = keyAndValueTransforms(
  'ReplaceField',
  {
    include: field.list('The fields to keep. The default is all.', { default: [] }),
    exclude: field.list('The fields to remove.', { default: [] }),
    renames: pairsField('Fields to rename, as old:new.'),
  },
  ({ include, exclude, renames }) => {
    const newNames = new Map(renames.map((pair) => pair.split(':') as [string, string]));
    const renamed = (name: string) => newNames.get(name) ?? name;
    const isKept = (name: string) => !exclude.includes(name) && (include.length === 0 || include.includes(name));
    return {
      value(value) {
        const kept = Object.entries(requireStruct(value)).filter(([name]) => isKept(name));
        return Object.fromEntries(kept.map(([name, member]) => [renamed(name), member]));
      },
      schema: (schema) =>
        withFields(schema, (fields) =>
          fields.filter((member) => isKept(member.field)).map((member) => ({ ...member, field: renamed(member.field) })),
        ),
    };
  },
);

function requireField(value: unknown, name: string): unknown {
  const struct = requireStruct(value);
  if (!Object.hasOwn(struct, name)) throw new Error(`the record has no field ${name}`);
  return struct[name];
}

const extractField = keyAndValueTransforms(
  'ExtractField',
  { field: field.string('The field that replaces the whole.') },
  (config) => ({
    value(value) {
      const extracted = requireField(value, config.field);
      if (extracted === null && isChangeEvent(value) && value['op'] === 't')
        throw new Error('a truncate event would become a record without key and value; use ExtractNewRecordState instead');
      return extracted;
    },
    schema: (schema) => fieldOf(schema, config.field),
  }),
);

const hoistField = keyAndValueTransforms(
  'HoistField',
  { field: field.string('The only field of the new object.') },
  (config) => ({
    value: (value) => ({ [config.field]: value }),
    schema: (schema) => ({ type: 'struct', optional: false, fields: [{ ...schema, field: config.field }] }),
  }),
);

const flatten = keyAndValueTransforms(
  'Flatten',
  { delimiter: field.string('Joins the names of nested fields.', { default: '.' }) },
  ({ delimiter }) => {
    const flatEntries = (struct: Struct, schema: Schema | undefined, prefix: string): [string, unknown][] => {
      const names = schema?.fields?.map((member) => member.field) ?? Object.keys(struct);
      return names.flatMap((name): [string, unknown][] => {
        const value = struct[name] ?? null;
        const member = fieldOf(schema, name);
        const isNested = member === undefined ? isStruct(value) : member.type === 'struct';
        return isNested ? flatEntries(requireStruct(value ?? {}), member, prefix + name + delimiter) : [[prefix + name, value]];
      });
    };
    const flatFields = (fields: readonly SchemaField[], prefix: string, isParentOptional: boolean): SchemaField[] =>
      fields.flatMap((member) => {
        const name = prefix + member.field;
        const optional = isParentOptional || member.optional === true;
        return member.fields ? flatFields(member.fields, name + delimiter, optional) : [{ ...member, field: name, optional }];
      });
    return {
      value: (value, _record, schema) => Object.fromEntries(flatEntries(requireStruct(value), schema, '')),
      schema: (schema) => withFields(schema, (fields) => flatFields(fields, '', false)),
    };
  },
);

const setSchemaMetadata = keyAndValueTransforms(
  'SetSchemaMetadata',
  {
    'schema.name': field.optional(field.string('The new name.')),
    'schema.version': field.optional(field.integer('The new version.')),
  },
  ({ 'schema.name': name, 'schema.version': version }) => ({
    value: (value) => value,
    schema: (schema) => ({ ...schema, ...(name !== undefined && { name }), ...(version !== undefined && { version }) }),
  }),
);

const valueToKey = defineTransform({
  ...kafkaNames('ValueToKey'),
  config: { fields: field.list('The fields of the value that form the key.') },
  create({ fields }) {
    const keySchemaOf = perSchema(
      (schema): Schema | undefined =>
        schema.fields && { type: 'struct', optional: false, fields: fields.flatMap((name) => fieldOf(schema, name) ?? []) },
    );
    return (record) => {
      const key = Object.fromEntries(fields.map((name) => [name, requireField(record.value, name)]));
      return { ...record, key, keySchema: record.valueSchema && keySchemaOf(record.valueSchema) };
    };
  },
});

export const fieldTransforms = [
  ...insertField,
  ...replaceField,
  ...extractField,
  ...hoistField,
  ...flatten,
  ...setSchemaMetadata,
  valueToKey,
];
