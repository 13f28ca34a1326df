// The public names that the Node and browser entry points share.

export type { CompatibilityResult, ReadOptions, RegistryOptions } from './api.js';
export type { SchemaRegistry, SchemaSerde, SerdeOptions } from './client.js';
export type { DeserializerOptions, SchemaDeserializer } from './deserializer.js';
export { RegistryError } from './errors.js';
export { readFrame } from './framing.js';
export type {
  CompatibilityLevel,
  RegistryMode,
  Schema,
  SchemaDefinition,
  SchemaId,
  SchemaReference,
  SchemaType,
  SchemaVersion,
} from './schema.js';
export type { SchemaSerializer, SerializerOptions } from './serializer.js';
