// The converter behind `avro`, `protobuf` and `json-schema`, which registry.ts creates. For a source, it registers each record's
// Connect schema with the schema registry, and encodes the value behind that schema's ID. For a sink, it fetches the schema that
// a record's ID names, and returns the value with the equivalent Connect schema. A `SchemaMapping` translates the schemas of one
// format.

import type { ConsumerRecord } from '@millrace/client';
import {
  type Schema as RegisteredSchema,
  RegistryError,
  readFrame,
  type SchemaDeserializer,
  type SchemaId,
  type SchemaRegistry,
  type SchemaSerializer,
  type SchemaType,
  type SerializerOptions,
} from '@millrace/client/registry';
import type { Schema, SchemaField } from '../api/records.js';
import { parseJson, plainValue, restoreTypes, stringifyJson } from '../data/json.js';
import { BoundedCache, type Data, isStruct, perSchema, type Struct, textOf } from '../data/values.js';
import { DependencyError, messageOf } from '../errors.js';
import type { Converter } from './converter.js';
import { evolveSchema, isRemoved } from './evolution.js';
import { isCollection, mapFields, type SchemaMapping } from './schema-mapping.js';

// Protobuf cannot tell a null array or map from an empty one. An optional collection NAME therefore has a second field,
// NAME__is_null, which sinks never see.

const flagOf = ({ field }: SchemaField) => `${field}__is_null`;
const needsFlag = (member: SchemaField) => member.optional === true && isCollection(member);

function withNullFlags(schema: Schema): Schema {
  return mapFields(schema, (fields) =>
    fields.flatMap((member) => (needsFlag(member) ? [member, { field: flagOf(member), type: 'boolean' }] : [member])),
  );
}

function withoutNullFlags(schema: Schema): Schema {
  return mapFields(schema, (fields) => {
    const names = new Set(fields.map(({ field }) => field));
    const flags = new Set(fields.filter(isCollection).map(flagOf));
    const kept = fields.filter(({ field }) => !flags.has(field));
    return kept.map((member) => (isCollection(member) && names.has(flagOf(member)) ? { ...member, optional: true } : member));
  });
}

/** Returns a copy of the value in which the flag of each null collection is set. */
function setNullFlags(value: unknown, schema: Schema | undefined): unknown {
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

function isFlaggedNull(struct: Struct, member: SchemaField): boolean {
  return needsFlag(member) && struct[flagOf(member)] === true;
}

interface RegistryConverterOptions {
  readonly registry: SchemaRegistry;
  readonly type: SchemaType;
  readonly mapping: SchemaMapping;
  readonly usesLatestVersion: boolean;
  readonly serializer: SerializerOptions;
  mayReadSchema(id: number): Promise<boolean>;
}

interface WriterSchema {
  readonly type: SchemaType;
  readonly schema: Schema | undefined;
}

/** The size of the prefix before each payload: a zero byte and the schema's ID. */
const prefixSize = 5;

const fieldNameAdvice = 'For the columns of a captured table, set field.name.adjustment.mode=avro';

const incompatibleAdvice = (subject: string) =>
  `If the topic's consumers can read both versions, run millrace schema compatibility ${subject} --set NONE. ` +
  'The task then continues by itself, after which you can restore the level';

/** Converts through the schema registry. It waits only the first time that it meets a schema. */
export class RegistryConverter implements Converter {
  readonly #options: RegistryConverterOptions;
  readonly #deserialize: SchemaDeserializer<unknown>;
  readonly #textOf: (schema: Schema) => string;
  /**
   * The serializers, by the schema's text and then by topic. The key `undefined` is for writing with the subject's latest
   * version.
   */
  readonly #serializers = new BoundedCache<string | undefined, BoundedCache<string, SchemaSerializer<unknown>>>();
  readonly #writerSchemas = new BoundedCache<SchemaId, WriterSchema>();

  constructor(options: RegistryConverterOptions) {
    this.#options = options;
    this.#deserialize = options.registry.deserializer({ logicalTypes: false });
    this.#textOf = perSchema((schema) => options.mapping.write(this.#storedForm(schema)));
  }

  encode(topic: string, value: unknown, schema: Schema | undefined): Uint8Array | Promise<Uint8Array> {
    const own = this.#options.usesLatestVersion ? undefined : schema;
    const serialize = this.#serializers.get(own && this.#textOf(own))?.get(topic);
    if (serialize === undefined) return this.#addSerializer(topic, own).then(() => this.encode(topic, value, schema));
    if (serialize.schema.type === 'PROTOBUF') return requireBytes(serialize(setNullFlags(plainValue(value, schema), own)));
    if (serialize.schema.type === 'AVRO') return requireBytes(serialize(plainValue(value, schema)));
    // The serializer validates the value, but would round integers beyond 2^53.
    const json = stringifyJson(value);
    return Buffer.concat([requireBytes(serialize(JSON.parse(json))).subarray(0, prefixSize), Buffer.from(json)]);
  }

  decode(bytes: Uint8Array, record: ConsumerRecord): Data | Promise<Data> {
    const frame = readFrame(bytes, record.headers, this.#part);
    if (frame === undefined) throw new Error('it has no schema ID, so it was not written by a schema registry serializer');
    const { id, payload } = frame;
    const writer = this.#writerSchemas.get(id);
    if (writer === undefined) return this.#addWriterSchema(id, record).then(() => this.decode(bytes, record));
    // In Protobuf, a leading zero selects the first message, which is the one that the mapping describes.
    const schema = writer.type === 'PROTOBUF' && payload[0] !== 0 ? undefined : writer.schema;
    if (writer.type === 'JSON') return { value: restoreTypes(parseJson(textOf(payload)), schema, true), schema };
    return { value: normalize(this.#read(record), schema), schema };
  }

  get #part(): 'key' | 'value' {
    return this.#options.serializer.isKey ? 'key' : 'value';
  }

  #read(record: ConsumerRecord): unknown {
    return this.#deserialize(record[this.#part], record.topic, record.headers, this.#part);
  }

  /** Registers or looks up a schema. A failure stops the task, because otherwise all later records would be dead-lettered too. */
  async #addSerializer(topic: string, own: Schema | undefined): Promise<void> {
    const { registry, type, serializer } = this.#options;
    const create = async () =>
      registry.serializer({ ...serializer, topic, schema: own && { type, schema: await this.#textToRegister(topic, own) } });
    const serialize = await create().catch((error: unknown) => {
      const action = own ? 'register the schema' : 'find a registered schema for the records';
      const subject = serializer.subjectNameStrategy === 'topic' ? `${topic}-${this.#part}` : 'SUBJECT';
      const nameAdvice = /must be letters|valid field name/.test(messageOf(error)) ? `. ${fieldNameAdvice}` : '';
      const advice = hasStatus(error, 409) ? `. ${incompatibleAdvice(subject)}` : nameAdvice;
      throw new DependencyError(`cannot ${action} of the topic ${topic}: ${messageOf(error)}${advice}`);
    });
    const text = own && this.#textOf(own);
    const byTopic = this.#serializers.get(text) ?? new BoundedCache<string, SchemaSerializer<unknown>>();
    this.#serializers.set(text, byTopic.set(topic, serialize));
  }

  #storedForm(schema: Schema): Schema {
    return this.#options.type === 'PROTOBUF' ? withNullFlags(schema) : schema;
  }

  /** Adapts the schema to the latest version of the topic's subject, if there is one. */
  async #textToRegister(topic: string, schema: Schema): Promise<string> {
    const { registry, mapping, serializer } = this.#options;
    if (!serializer.autoRegister || serializer.subjectNameStrategy !== 'topic') return this.#textOf(schema);
    const stored = await registry.getVersion(`${topic}-${this.#part}`).catch((error: unknown) => {
      if (!hasStatus(error, 404)) throw error;
    });
    const latest = stored ? await this.#connectSchemaOf(stored) : undefined;
    if (latest === undefined) return this.#textOf(schema);
    return mapping.write(evolveSchema(this.#storedForm(schema), latest, mapping.keepsRemovedFields));
  }

  /**
   * Fetches and caches the schema that a record was written with. If `prepare` fails, the registry is at fault and the task
   * fails. If decoding then fails, the record is a bad record.
   */
  async #addWriterSchema(id: SchemaId, record: ConsumerRecord): Promise<void> {
    const failTask = (error: unknown): never => {
      throw new DependencyError(`cannot fetch schema ${id}: ${messageOf(error)}`);
    };
    // Only numeric IDs need the permission check. A GUID is a hash of its schema, so it cannot be guessed.
    if (typeof id === 'number' && !(await this.#options.mayReadSchema(id).catch(failTask)))
      throw new Error(
        `schema ${id} does not exist, or the connector's owner may not describe the topic of any subject that has it`,
      );
    await Promise.resolve(this.#deserialize.prepare([record], this.#part)).catch(failTask);
    this.#read(record);
    const registered = await this.#options.registry.getSchema(id).catch(failTask);
    const { type } = registered;
    const stored = await this.#connectSchemaOf(registered).catch(failTask);
    const schema = stored && mapFields(stored, (fields) => fields.filter((member) => !isRemoved(member)));
    this.#writerSchemas.set(id, { type, schema: schema && type === 'PROTOBUF' ? withoutNullFlags(schema) : schema });
  }

  /**
   * Converts a registry's schema. Returns undefined if Connect cannot describe it, and its values are then passed on without a
   * schema.
   */
  async #connectSchemaOf(registered: RegisteredSchema): Promise<Schema | undefined> {
    const { registry, type, mapping } = this.#options;
    if (registered.type !== type) return undefined;
    const references = await registry.getReferences(registered);
    try {
      return mapping.read(registered.schema, references);
    } catch {
      return undefined;
    }
  }
}

function hasStatus(error: unknown, status: number): boolean {
  return error instanceof RegistryError && error.status === status;
}

function requireBytes(bytes: Uint8Array | null): Uint8Array {
  if (bytes === null) throw new Error('raw JSON cannot be null; use null itself for a tombstone');
  return bytes;
}

/** Gives a freshly decoded value Connect's form: small integers are numbers, and absent fields are null. */
function normalize(value: unknown, schema: Schema | undefined): unknown {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (Array.isArray(value)) return value.map((item) => normalize(item, schema?.items));
  if (!isStruct(value)) return value ?? null;
  if (schema?.fields === undefined) {
    for (const name of Object.keys(value)) value[name] = normalize(value[name], schema?.values);
    return value;
  }
  const read = (member: SchemaField) =>
    Object.hasOwn(value, member.field) && !isFlaggedNull(value, member) ? value[member.field] : null;
  return Object.fromEntries(schema.fields.map((member) => [member.field, normalize(read(member), member)]));
}
