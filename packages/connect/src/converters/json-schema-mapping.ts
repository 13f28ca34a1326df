import type { Schema, SchemaType } from '../api/records.js';
import {
  type Annotations,
  annotated,
  annotationsOf,
  elementOf,
  mapOf,
  noEquivalent,
  type SchemaMapping,
} from './schema-mapping.js';

interface JsonSchema extends Omit<Annotations, 'connect.type'> {
  readonly type?: string | readonly string[];
  readonly title?: string | undefined;
  readonly 'connect.type'?: string | undefined;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | false;
  readonly items?: JsonSchema;
  readonly oneOf?: readonly JsonSchema[];
}

/** The first row of each JSON type applies to a schema without `connect.type`. */
const scalars: readonly { readonly connect: SchemaType; readonly json: string; readonly label?: string }[] = [
  { connect: 'boolean', json: 'boolean' },
  { connect: 'string', json: 'string' },
  { connect: 'bytes', json: 'string', label: 'bytes' },
  { connect: 'int64', json: 'integer', label: 'int64' },
  { connect: 'int32', json: 'integer', label: 'int32' },
  { connect: 'int16', json: 'integer', label: 'int16' },
  { connect: 'int8', json: 'integer', label: 'int8' },
  { connect: 'double', json: 'number', label: 'float64' },
  { connect: 'float', json: 'number', label: 'float32' },
];

export const mapping: SchemaMapping = {
  write: (schema) => JSON.stringify({ title: schema.name, ...toJsonSchema({ ...schema, optional: false }) }),
  read: (text) => fromJsonSchema(JSON.parse(text)),
  keepsRemovedFields: true,
};

function toJsonSchema(schema: Schema): JsonSchema {
  const required = { ...annotationsOf(schema), ...structureOf(schema) };
  return schema.optional ? { oneOf: [{ type: 'null' }, required] } : required;
}

function structureOf(schema: Schema): JsonSchema {
  const scalar = scalars.find(({ connect }) => connect === schema.type);
  if (scalar !== undefined) return { type: scalar.json, 'connect.type': scalar.label };
  if (schema.type === 'array') return { type: 'array', items: toJsonSchema(elementOf(schema)) };
  if (schema.type === 'map')
    return { type: 'object', 'connect.type': 'map', additionalProperties: toJsonSchema(elementOf(schema)) };
  const properties = Object.fromEntries((schema.fields ?? []).map((member) => [member.field, toJsonSchema(member)]));
  // Adding a property is backward compatible only if others were forbidden before.
  return { type: 'object', properties, additionalProperties: false };
}

function fromJsonSchema(json: JsonSchema): Schema {
  const branches = json.oneOf ?? (Array.isArray(json.type) ? json.type.map((type) => ({ ...json, type })) : undefined);
  if (branches === undefined) return annotated(fromStructure(json), { ...json, 'connect.type': undefined });
  const [only = noEquivalent(), other] = branches.filter(({ type }) => type !== 'null');
  return other === undefined ? { ...fromJsonSchema(only), optional: branches.length > 1 } : noEquivalent();
}

function fromStructure({ type, 'connect.type': label, properties, additionalProperties, items }: JsonSchema): Schema {
  if (items) return { type: 'array', items: fromJsonSchema(items) };
  if (properties)
    return {
      type: 'struct',
      fields: Object.entries(properties).map(([field, member]) => ({ ...fromJsonSchema(member), field })),
    };
  if (additionalProperties) return mapOf(fromJsonSchema(additionalProperties));
  const scalar = scalars.find((each) => each.json === type && (label === undefined || each.label === label));
  return { type: scalar?.connect ?? noEquivalent() };
}
