// Protobuf cannot tell a null array or map from an empty one. An optional collection NAME therefore has a second field,
// NAME__is_null, which sinks never see.

import type { Schema, SchemaField } from '../api/records.js';
import { isStruct, type Struct } from '../data/values.js';
import { isCollection, mapFields } from './schema-mapping.js';

const flagOf = ({ field }: SchemaField) => `${field}__is_null`;
const needsFlag = (member: SchemaField) => member.optional === true && isCollection(member);

export function withNullFlags(schema: Schema): Schema {
  return mapFields(schema, (fields) =>
    fields.flatMap((member) => (needsFlag(member) ? [member, { field: flagOf(member), type: 'boolean' }] : [member])),
  );
}

export function withoutNullFlags(schema: Schema): Schema {
  return mapFields(schema, (fields) => {
    const names = new Set(fields.map(({ field }) => field));
    const flags = new Set(fields.filter(isCollection).map(flagOf));
    const kept = fields.filter(({ field }) => !flags.has(field));
    return kept.map((member) => (isCollection(member) && names.has(flagOf(member)) ? { ...member, optional: true } : member));
  });
}

/** Returns a copy of the value in which the flag of each null collection is set. */
export function setNullFlags(value: unknown, schema: Schema | undefined): unknown {
  if (Array.isArray(value)) return value.map((item) => setNullFlags(item, schema?.items));
  if (!isStruct(value) || schema === undefined) return value;
  if (schema.fields === undefined)
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, setNullFlags(item, schema.values)]));
  const copy = { ...value };
  for (const member of schema.fields) {
    const item = Object.hasOwn(value, member.field) ? (value[member.field] ?? null) : null;
    if (item !== null) copy[member.field] = setNullFlags(item, member);
    else if (needsFlag(member)) copy[flagOf(member)] = true;
  }
  return copy;
}

export function isFlaggedNull(struct: Struct, member: SchemaField): boolean {
  return needsFlag(member) && struct[flagOf(member)] === true;
}
