import { checkOptions } from '../core/arguments.js';
import { RegistryApi } from './api.js';
import { Decoders } from './decoders.js';
import { createDeserializer, type DeserializerOptions, deserializerShape, type SchemaDeserializer } from './deserializer.js';
import { loadSource } from './load.js';
import { type Schema, schemaOf } from './schema.js';
import { createSerializer, type SchemaSerializer, type SerializerOptions, serializerShape } from './serializer.js';

export type SerdeOptions = SerializerOptions & Pick<DeserializerOptions, 'longs' | 'logicalTypes'>;

export interface SchemaSerde<T> {
  readonly serialize: SchemaSerializer<T>;
  readonly deserialize: SchemaDeserializer<T>;
}

/** A client of the schema registry. It holds nothing that needs closing. Type arguments declare types and do not check them. */
export class SchemaRegistry extends RegistryApi {
  /**
   * Returns the texts of the schemas that a schema refers to, directly or not, by name. Each comes after those that it refers to.
   */
  async getReferences(schema: Schema): Promise<ReadonlyMap<string, string>> {
    return (await loadSource(this, schema)).references;
  }

  /** Registers or looks up a schema, and returns a serializer that needs the registry no more. */
  async serializer<T = unknown>(options: SerializerOptions): Promise<SchemaSerializer<T>> {
    checkOptions('serializer', options, serializerShape);
    return createSerializer(this, options);
  }

  /** Returns a deserializer for all three formats, which fetches each schema when a record first needs it. */
  deserializer<T = unknown>(options: DeserializerOptions = {}): SchemaDeserializer<T> {
    checkOptions('deserializer', options, deserializerShape);
    return createDeserializer(this, new Decoders(this, options, options.readerSchema && schemaOf(options.readerSchema)));
  }

  /**
   * Returns a serializer, and a deserializer with the same schema as its reader schema, as Streams needs them. All versions of
   * the subject are fetched now, because a state store on disk may hold any of them.
   */
  async serde<T = unknown>(options: SerdeOptions): Promise<SchemaSerde<T>> {
    const { longs, logicalTypes } = deserializerShape;
    checkOptions('serde', options, { ...serializerShape, longs, logicalTypes });
    const serialize = await createSerializer<T>(this, options);
    const decoders = new Decoders(this, options, serialize.schema);
    for (const version of await this.listVersions(serialize.subject, { deleted: true })) {
      const stored = await this.getVersion(serialize.subject, version, { deleted: true });
      await decoders.add(stored.id, stored);
    }
    return { serialize, deserialize: createDeserializer(this, decoders) };
  }
}
