import { messageOf } from '@millrace/common/result';
import type { SchemaSource } from '@millrace/protocol/schemas/source';
import { ConnectionError, invalidArgument } from '../core/errors.js';
import type { RegistryApi } from './api.js';
import type { Format } from './formats/format.js';
import type { Schema, SchemaType } from './schema.js';

// Loads what a serializer or deserializer needs besides its schema: the code for the schema's format, and the schemas that it
// refers to. Formats are imported on first use, so that a web page downloads only those that it needs.

const referencesMax = 1_000;

const formatLoaders: Readonly<Record<SchemaType, () => Promise<Format>>> = {
  AVRO: async () => (await import('./formats/avro/avro.js')).avro,
  PROTOBUF: async () => (await import('./formats/protobuf/protobuf.js')).protobuf,
  JSON: async () => (await import('./formats/json-schema.js')).jsonSchema,
};

export async function loadFormat(type: SchemaType): Promise<Format> {
  try {
    return await formatLoaders[type]();
  } catch (error) {
    // Not retriable, because some browsers remember a failed import until the page is reloaded.
    throw new ConnectionError('connection-failed', `cannot load the code for ${type} schemas: ${messageOf(error)}`);
  }
}

/** Fetches the schemas that a schema refers to, directly or not. */
export async function loadSource(api: RegistryApi, schema: Schema, signal?: AbortSignal): Promise<SchemaSource> {
  const references = new Map<string, string>();
  const seen = new Set<string>();
  const visit = async (referrer: Schema): Promise<void> => {
    for (const { name, subject, version } of referrer.references) {
      if (seen.has(name)) continue;
      if (seen.add(name).size > referencesMax) throw invalidArgument(`the schema has more than ${referencesMax} references`);
      const referenced = await api.getVersion(subject, version, { deleted: true, signal });
      await visit(referenced);
      references.set(name, referenced.schema);
    }
  };
  await visit(schema);
  return { text: schema.schema, references };
}
