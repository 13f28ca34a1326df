// A source describes its data as it is now, but the registry accepts only a schema that can also read the subject's earlier
// records. This file adapts a schema to the subject's latest version, so that fields can be added, removed and made required.

import type { Schema, SchemaField } from '../api/records.js';

/** Marks a field that only holds the place of a removed one. */
const removedParameter = 'connect.removed';

/**
 * Returns `schema` with every field optional that `latest` lacks or has as optional. With `keepsRemovedFields`, the fields of
 * `latest` also keep their positions, and those that `schema` lacks remain as placeholders.
 */
export function evolveSchema(schema: Schema, latest: Schema, keepsRemovedFields: boolean): Schema {
  const evolve = (part: Schema, earlier: Schema) => evolveSchema(part, earlier, keepsRemovedFields);
  const evolved = {
    ...schema,
    ...(latest.optional && { optional: true }),
    ...(schema.items && latest.items && { items: evolve(schema.items, latest.items) }),
    ...(schema.values && latest.values && { values: evolve(schema.values, latest.values) }),
  };
  if (schema.fields === undefined || latest.fields === undefined) return evolved;
  const earlier = new Map(latest.fields.map((member) => [member.field, member]));
  // A Map keeps the position of a key that is set again.
  const fields = new Map<string, SchemaField>();
  if (keepsRemovedFields)
    for (const [field, member] of earlier) fields.set(field, { ...asRemoved(member), field, optional: true });
  for (const member of schema.fields) {
    const before = earlier.get(member.field);
    fields.set(member.field, { ...member, ...(before === undefined ? { optional: true } : evolve(member, before)) });
  }
  return { ...evolved, fields: [...fields.values()] };
}

/**
 * Marks a schema as a removed field's placeholder. A collection is marked on its elements, because Protobuf annotates only those.
 */
function asRemoved(schema: Schema): Schema {
  if (schema.items) return { ...schema, items: asRemoved(schema.items) };
  if (schema.values) return { ...schema, values: asRemoved(schema.values) };
  return { ...schema, parameters: { ...schema.parameters, [removedParameter]: 'true' } };
}

export function isRemoved(schema: Schema): boolean {
  const element = schema.items ?? schema.values;
  return element === undefined ? schema.parameters?.[removedParameter] !== undefined : isRemoved(element);
}
