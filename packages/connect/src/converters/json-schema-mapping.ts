// Translates between Connect schemas and JSON Schema, for the `json-schema` converter (registry-converter.ts). What JSON Schema
// cannot express, such as the width of an integer, is kept in `connect.*` keywords.

import type { Schema, SchemaType } from '../api/records.js';
import {
  type Annotations,
  annotated,
  annotationsOf,
  elementOf,
  mapOf,
  noEquivalent,
  type References,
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
  readonly anyOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
  readonly $ref?: string;
  readonly $id?: string;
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
  read: (text, references = new Map()) => new DocumentReader(text, references, new Map()).read(''),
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

/** Converts the parts of one JSON Schema document. */
class DocumentReader {
  readonly #root: JsonSchema;
  readonly #references: References;
  /** The readers of the referenced documents, by their text. All readers of a schema share this map. */
  readonly #readers: Map<string, DocumentReader>;
  /** The converted parts, by JSON pointer. A part that is still being converted is undefined, which reveals recursion. */
  readonly #parts = new Map<string, Schema | undefined>();

  constructor(text: string, references: References, readers: Map<string, DocumentReader>) {
    this.#root = JSON.parse(text);
    this.#references = references;
    this.#readers = readers.set(text, this);
  }

  read(pointer: string): Schema {
    if (!this.#parts.has(pointer)) {
      this.#parts.set(pointer, undefined);
      const [anchor, ...path] = pointer
        .split('/')
        .map((name) => decodeURIComponent(name).replaceAll('~1', '/').replaceAll('~0', '~'));
      if (anchor === '') this.#parts.set(pointer, this.#convert(path.reduce((part, name) => Object(part)[name], this.#root)));
    }
    return this.#parts.get(pointer) ?? noEquivalent();
  }

  #follow(ref: string): Schema {
    const [name = '', pointer = ''] = ref.split('#');
    if (name === '' || name === this.#root.$id) return this.read(pointer);
    const text = this.#references.get(name) ?? this.#references.get(new URL(name, this.#root.$id).href) ?? noEquivalent();
    return (this.#readers.get(text) ?? new DocumentReader(text, this.#references, this.#readers)).read(pointer);
  }

  #convert(json: JsonSchema): Schema {
    // Beside `properties`, these keywords usually only add constraints.
    const { $ref, anyOf, allOf }: JsonSchema = json.properties === undefined ? json : {};
    if ($ref !== undefined) return this.#follow($ref);
    const types = Array.isArray(json.type) ? json.type.map((type) => ({ ...json, type })) : undefined;
    const branches = json.oneOf ?? (json.type === undefined ? (anyOf ?? allOf) : types);
    if (branches === undefined) return annotated(this.#structureOf(json), { ...json, 'connect.type': undefined });
    const [only = noEquivalent(), other] = branches.filter(({ type }) => type !== 'null');
    return other === undefined ? { ...this.#convert(only), ...(branches.length > 1 && { optional: true }) } : noEquivalent();
  }

  #structureOf({ type, 'connect.type': label, properties, additionalProperties, items }: JsonSchema): Schema {
    if (items) return { type: 'array', items: this.#convert(items) };
    if (properties)
      return {
        type: 'struct',
        fields: Object.entries(properties).map(([field, member]) => ({ ...this.#convert(member), field })),
      };
    if (additionalProperties) return mapOf(this.#convert(additionalProperties));
    const scalar = scalars.find((each) => each.json === type && (label === undefined || each.label === label));
    return { type: scalar?.connect ?? noEquivalent() };
  }
}
