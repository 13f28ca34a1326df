import { messageOf } from '@millrace/common/result';
import type { SchemaSource } from '@millrace/protocol/schemas/source';
import { invalidArgument, LimitExceededError } from '../core/errors.js';
import type { RegistryApi } from './api.js';
import { isNotFound } from './errors.js';
import type { Decode } from './formats/format.js';
import type { ValueOptions } from './formats/values.js';
import { loadFormat, loadSource } from './load.js';
import type { Schema, SchemaId, SchemaType } from './schema.js';

export interface Decoder {
  readonly type: SchemaType;
  readonly decode: Decode;
}

const decodersMax = 20_000;

/**
 * The decoders of the schemas that a reader has met, by ID.
 *
 * - A decoder is never evicted, because a record may be deserialized any time after its batch was prepared.
 * - An unknown ID is not remembered, because it may be assigned a moment later.
 * - A schema that cannot be used gets a decoder that throws, so that only its own records fail.
 */
export class Decoders {
  readonly #api: RegistryApi;
  readonly #options: ValueOptions;
  readonly #reader: Schema | undefined;
  #readerSource: SchemaSource | undefined;
  readonly #byId = new Map<SchemaId, Decoder>();

  constructor(api: RegistryApi, options: ValueOptions, reader?: Schema) {
    this.#api = api;
    this.#options = options;
    this.#reader = reader;
  }

  get(id: SchemaId): Decoder | undefined {
    return this.#byId.get(id);
  }

  /** Resolves once the decoder is there, or the registry has said that it has no such schema. */
  async load(id: SchemaId, signal?: AbortSignal): Promise<void> {
    const schema = await this.#api.getSchema(id, { signal }).catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
    });
    if (schema) await this.add(id, schema, signal);
  }

  async add(id: SchemaId, schema: Schema, signal?: AbortSignal): Promise<void> {
    if (this.#byId.size >= decodersMax)
      throw new LimitExceededError('limit-exceeded', `the deserializer holds ${decodersMax} schemas`, false, 'create a new one');
    const { type } = schema;
    this.#readerSource ??= this.#reader && (await this.#loadReader(this.#reader, signal));
    const [format, source] = await Promise.all([loadFormat(type), loadSource(this.#api, schema, signal)]);
    try {
      if (this.#reader && this.#reader.type !== type)
        throw new Error(`it is ${type}, but the reader schema is ${this.#reader.type}`);
      this.#byId.set(id, { type, decode: format.decoder(source, this.#readerSource, this.#options) });
    } catch (error) {
      this.#byId.set(id, { type, decode: failingWith(error) });
    }
  }

  /** An invalid reader schema is the application's mistake. It must stop the consumer, and not fail one record after another. */
  async #loadReader(reader: Schema, signal: AbortSignal | undefined): Promise<SchemaSource> {
    const [format, source] = await Promise.all([loadFormat(reader.type), loadSource(this.#api, reader, signal)]);
    try {
      format.decoder(source, source, this.#options);
      return source;
    } catch (error) {
      throw invalidArgument(`cannot use the reader schema: ${messageOf(error)}`);
    }
  }
}

function failingWith(error: unknown): Decode {
  return () => {
    throw error;
  };
}
