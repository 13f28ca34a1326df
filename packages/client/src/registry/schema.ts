import { checkArgument, oneOf, rule } from '../core/arguments.js';

export const schemaTypes = ['AVRO', 'PROTOBUF', 'JSON'] as const;
export type SchemaType = (typeof schemaTypes)[number];

export const compatibilityLevels = [
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
  'NONE',
] as const;
export type CompatibilityLevel = (typeof compatibilityLevels)[number];

export const registryModes = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'] as const;
export type RegistryMode = (typeof registryModes)[number];

export interface SchemaReference {
  /** What the referring schema calls it: an Avro type's full name, a Protobuf import path, or the URL in a `$ref`. */
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

export interface SchemaDefinition {
  readonly type: SchemaType;
  /** The schema's text. Avro and JSON Schema may also be given as objects. */
  readonly schema: string | object;
  readonly references?: readonly SchemaReference[] | undefined;
}

export interface Schema extends SchemaDefinition {
  readonly schema: string;
  readonly references: readonly SchemaReference[];
}

export interface SchemaVersion extends Schema {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
}

/** A schema's ID, or its GUID. */
export type SchemaId = number | string;

const aSchemaText = rule('a string or an object', (value) => typeof value === 'string' || typeof value === 'object');

export function schemaOf({ type, schema, references = [] }: SchemaDefinition): Schema {
  checkArgument('a schema definition', 'type', type, oneOf(...schemaTypes));
  checkArgument('a schema definition', 'schema', schema, aSchemaText);
  return { type, schema: typeof schema === 'string' ? schema : JSON.stringify(schema), references };
}
