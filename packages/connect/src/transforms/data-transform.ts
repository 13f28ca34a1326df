// Kafka's transforms of a record's data come in pairs, NAME$Key and NAME$Value.

import { type ConfigOf, type Field, type Fields, field } from '../api/config.js';
import type { Schema, SchemaField } from '../api/records.js';
import { defineTransform, type TransformPlugin, type TransformRecord } from '../api/transform.js';
import { perSchema } from '../data/values.js';

export interface DataChange {
  /** Returns the changed key or value. It is never called with null: tombstones and missing keys pass through. */
  value(value: unknown, record: TransformRecord, schema: Schema | undefined): unknown;
  /** Returns the changed schema. It is called once for each schema. By default the schema stays as it is. */
  schema?(schema: Schema): Schema | undefined;
}

export const timestampSchema: Schema = {
  type: 'int64',
  optional: true,
  name: 'org.apache.kafka.connect.data.Timestamp',
  version: 1,
};

export function kafkaNames(name: string): { readonly name: string; readonly aliases: readonly string[] } {
  return { name, aliases: [`org.apache.kafka.connect.transforms.${name}`] };
}

export function keyAndValueTransforms<Declared extends Fields>(
  name: string,
  config: Declared,
  createChange: (config: ConfigOf<Declared>) => DataChange,
): readonly TransformPlugin[] {
  const variant = (suffix: string, part: 'key' | 'value') =>
    defineTransform({
      ...kafkaNames(name + suffix),
      config,
      create(settings) {
        const change = createChange(settings);
        const changeSchema = perSchema(change.schema ?? ((schema) => schema));
        const schemaPart = `${part}Schema` as const;
        return (record) => {
          const { [part]: value = null, [schemaPart]: schema } = record;
          if (value === null) return record;
          return { ...record, [part]: change.value(value, record, schema), [schemaPart]: schema && changeSchema(schema) };
        };
      },
    });
  return [variant('$Key', 'key'), variant('$Value', 'value')];
}

/** Returns a struct's schema with other fields. The result of changing a map has no schema. */
export function withFields(
  schema: Schema,
  change: (fields: readonly SchemaField[]) => readonly SchemaField[],
): Schema | undefined {
  return schema.fields && { ...schema, fields: change(schema.fields) };
}

/** Returns a struct's schema with more fields. They replace any fields of the same name. */
export function withAddedFields(schema: Schema, added: readonly SchemaField[]): Schema | undefined {
  const names = added.map((member) => member.field);
  return withFields(schema, (fields) => [...fields.filter((member) => !names.includes(member.field)), ...added]);
}

/** Declares a setting that is a list of pairs, such as `a:b,c:d`. */
export function pairsField(description: string): Field<readonly string[]> {
  const check = (items: readonly string[]) =>
    items.every((item) => /^[^:]+:[^:]+$/.test(item)) ? undefined : 'must be a list such as a:b,c:d';
  return field.list(description, { default: [], check });
}
