import { messageOf } from '@millrace/common/result';
import { aBoolean, aCount, anObject, aString, oneOf, type Shape } from '../core/arguments.js';
import { invalidArgument } from '../core/errors.js';
import type { RegistryApi } from './api.js';
import type { Encoder } from './formats/format.js';
import { startFrame } from './framing.js';
import { loadFormat, loadSource } from './load.js';
import { type Schema, type SchemaDefinition, schemaOf } from './schema.js';

export interface SerializerOptions {
  /** The topic from which the subject's name is derived. */
  readonly topic?: string | undefined;
  readonly isKey?: boolean | undefined;
  /**
   * `topic` (the default) uses the subject TOPIC-key or TOPIC-value, `record` the record's full name, and `topic-record`
   * TOPIC-NAME.
   */
  readonly subjectNameStrategy?: 'topic' | 'record' | 'topic-record' | undefined;
  /** Names the subject directly, in place of the three options above. */
  readonly subject?: string | undefined;
  /** The schema to write with. Without it, the serializer uses a version that the subject already has. */
  readonly schema?: SchemaDefinition | undefined;
  /** If false, `schema` must be registered already. Default: true. */
  readonly autoRegister?: boolean | undefined;
  /** The version to use in place of `schema`. Default: the latest when the serializer is created. */
  readonly version?: number | undefined;
  /** The Protobuf message to write. Default: the first in the file. */
  readonly messageName?: string | undefined;
  /** Takes values in their JSON form, with strings for bytes (in base64), large longs, NaN and infinities. */
  readonly json?: boolean | undefined;
}

export const serializerShape: Shape<SerializerOptions> = {
  topic: aString,
  isKey: aBoolean,
  subjectNameStrategy: oneOf('topic', 'record', 'topic-record'),
  subject: aString,
  schema: anObject,
  autoRegister: aBoolean,
  version: aCount,
  messageName: aString,
  json: aBoolean,
};

/**
 * Writes values with one registered schema. Null stays null, a tombstone. A value that does not fit throws an
 * `InvalidArgumentError`.
 */
export interface SchemaSerializer<T> {
  (value: T): Uint8Array | null;
  readonly subject: string;
  readonly id: number;
  readonly schema: Schema;
}

export async function createSerializer<T>(api: RegistryApi, options: SerializerOptions): Promise<SchemaSerializer<T>> {
  if (options.schema === undefined) {
    const stored = await api.getVersion(subjectOf(options, undefined), options.version);
    return serializerOf(await encoderOf(api, stored, options), stored.subject, stored.id, stored);
  }
  if (options.version !== undefined) throw invalidArgument('serializer: pass either schema or version, not both');
  const schema = schemaOf(options.schema);
  const encoder = await encoderOf(api, schema, options);
  const subject = subjectOf(options, encoder.recordName);
  const id = options.autoRegister === false ? (await api.lookup(subject, schema)).id : await api.register(subject, schema);
  if (schema.type !== 'PROTOBUF') return serializerOf(encoder, subject, id, schema);
  // Readers look message indexes up in the registry's text, which may also declare the entries of maps.
  return serializerOf(await encoderOf(api, await api.getSchema(id), options), subject, id, schema);
}

async function encoderOf(api: RegistryApi, schema: Schema, options: SerializerOptions): Promise<Encoder> {
  const [format, source] = await Promise.all([loadFormat(schema.type), loadSource(api, schema)]);
  try {
    return format.encoder(source, options);
  } catch (error) {
    throw invalidArgument(`cannot use the ${schema.type} schema: ${messageOf(error)}`);
  }
}

function subjectOf(options: SerializerOptions, recordName: string | undefined): string {
  const { subject, topic, isKey, subjectNameStrategy: strategy = 'topic' } = options;
  if (subject !== undefined) return subject;
  if (topic === undefined && strategy !== 'record') throw invalidArgument('serializer: pass a topic or a subject');
  if (strategy === 'topic') return `${topic}-${isKey ? 'key' : 'value'}`;
  if (recordName === undefined)
    throw invalidArgument(`serializer: the strategy '${strategy}' needs a schema with a name or title; pass one, or a subject`);
  return strategy === 'record' ? recordName : `${topic}-${recordName}`;
}

function serializerOf<T>(encoder: Encoder, subject: string, id: number, schema: Schema): SchemaSerializer<T> {
  const writer = startFrame(id);
  const prefixSize = writer.size;
  const serialize = (value: T) => {
    if (value === null || value === undefined) return null;
    try {
      writer.size = prefixSize;
      encoder.encode(writer, value);
      return writer.copy();
    } catch (error) {
      throw invalidArgument(`the value does not match schema ${id} of subject '${subject}': ${messageOf(error)}`);
    }
  };
  return Object.assign(serialize, { subject, id, schema });
}
