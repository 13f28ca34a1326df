import { messageOf } from '@millrace/common/result';
import { aBoolean, anObject, oneOf, type Shape } from '../core/arguments.js';
import { CorruptDataError } from '../core/errors.js';
import type { ConsumerHeader, Prepare, RecordPart } from '../core/index.js';
import type { SerializedRecord } from '../core/serde.js';
import type { RegistryApi } from './api.js';
import type { Decoders } from './decoders.js';
import { isNotFound, RegistryError } from './errors.js';
import type { ValueOptions } from './formats/values.js';
import { readFrame } from './framing.js';
import type { SchemaDefinition, SchemaId } from './schema.js';

// The deserializer for records in Confluent's wire format, in which each key or value names the ID of its schema in the registry.
// Deserializers are synchronous, but fetching a schema is not. So a consumer first awaits `prepare` with a whole batch, which
// fetches the schemas that are new to it, and then deserializes each record from that cache (decoders.ts).

export interface DeserializerOptions extends ValueOptions {
  /**
   * The schema that the application was written for. Avro and Protobuf values are converted to it, and JSON values are validated
   * against it. Without it, each value has the shape of the schema that it was written with.
   */
  readonly readerSchema?: SchemaDefinition | undefined;
}

export const deserializerShape: Shape<DeserializerOptions> = {
  readerSchema: anObject,
  longs: oneOf('bigint', 'number'),
  json: aBoolean,
  logicalTypes: aBoolean,
};

/** Reads values of any registered schema. Null stays null. A value that cannot be read throws a `CorruptDataError`. */
export interface SchemaDeserializer<T> {
  (bytes: Uint8Array | null, topic?: string, headers?: readonly ConsumerHeader[], part?: RecordPart): T;
  /** Fetches the schemas that the records need. The SDK calls it; call it yourself only for bytes from elsewhere. */
  readonly prepare: Prepare;
}

export function createDeserializer<T>(api: RegistryApi, decoders: Decoders): SchemaDeserializer<T> {
  const deserialize = (
    bytes: Uint8Array | null,
    topic = '',
    headers: readonly ConsumerHeader[] = [],
    part: RecordPart = 'value',
  ) => {
    try {
      return (bytes && decode(decoders, bytes, headers, part)) as T;
    } catch (error) {
      throw new CorruptDataError('corrupt-data', `cannot read a ${part}${topic && ` of topic '${topic}'`}: ${messageOf(error)}`);
    }
  };
  return Object.assign(deserialize, { prepare: createPrepare(api, decoders) });
}

function decode(decoders: Decoders, bytes: Uint8Array, headers: readonly ConsumerHeader[], part: RecordPart): unknown {
  const frame = readFrame(bytes, headers, part);
  if (frame === undefined) throw new Error('it has no schema ID, so it was not written by a schema registry serializer');
  const decoder = decoders.get(frame.id);
  if (decoder === undefined)
    throw new Error(
      `schema ${frame.id} is not in the registry, belongs to a subject that this client may not read, or was not prepared`,
    );
  try {
    return decoder.decode(frame.payload);
  } catch (error) {
    throw new Error(`schema ${frame.id}: ${messageOf(error)}`);
  }
}

/** After this many unknown IDs in a batch, the others are checked against a list of all IDs and not one by one. */
const missesMax = 100;

/** Loads the decoders for a batch. Any producer can write any ID, so a bad one must fail only its own record. */
function createPrepare(api: RegistryApi, decoders: Decoders): Prepare {
  return async (records, part, signal) => {
    let misses = 0;
    let existing: ReadonlySet<SchemaId> | undefined;
    for (const [id, topic] of missingIds(decoders, records, part)) {
      if (existing?.has(id) === false) continue;
      try {
        await decoders.load(id, signal);
      } catch (error) {
        // A denial has two causes. If the topic's own subject is readable, the record names a schema of another subject, and only
        // that record should fail. Otherwise this client lacks an ACL, and the error is thrown.
        const isDenied = error instanceof RegistryError && error.status === 403;
        if (!isDenied || !(await hasSubject(api, `${topic}-${part}`, signal))) throw error;
      }
      if (decoders.get(id) === undefined && ++misses === missesMax) existing = await api.listIds({ signal });
    }
  };
}

/** The IDs in the records for which there is no decoder yet, each with a topic that has it. */
function missingIds(decoders: Decoders, records: Iterable<SerializedRecord>, part: RecordPart): Map<SchemaId, string> {
  const missing = new Map<SchemaId, string>();
  for (const record of records) {
    const bytes = record[part];
    const frame = bytes && readFrame(bytes, record.headers, part);
    if (frame && decoders.get(frame.id) === undefined) missing.set(frame.id, record.topic);
  }
  return missing;
}

async function hasSubject(api: RegistryApi, subject: string, signal: AbortSignal | undefined): Promise<boolean> {
  try {
    await api.listVersions(subject, { deleted: true, signal });
    return true;
  } catch (error) {
    if (isNotFound(error)) return false;
    throw error;
  }
}
