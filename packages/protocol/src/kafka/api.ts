// Turns the definition of a Kafka API into its codecs. Each file in schema/ calls `api` with the fields of a request and a
// response (field.ts), and gets an object that decodes and encodes both in every supported version. A *flexible* version is one
// with compact lengths and tagged fields (KIP-482).

import { assert } from '@millrace/common/assert';
import { CodecError } from './codec-error.js';
import { structCodec, type VersionContext, writeInSteps } from './compile.js';
import type { Decoded, Encodable, Fields } from './field.js';
import type { Reader } from './reader.js';
import type { FieldCodec } from './scalars.js';
import type { Writer } from './writer.js';

/** An inclusive range of versions. */
export type Versions = readonly [number, number];

export function isWithin([first, last]: Versions, version: number): boolean {
  return first <= version && version <= last;
}

/** The request or response of an API, in all its versions. Each version's codec is compiled on first use. */
export class Message<F extends Fields> {
  readonly name: string;
  readonly fields: F;
  readonly #versions: Versions;
  readonly #flexibleFrom: number;
  readonly #codecs: (FieldCodec | undefined)[] = [];

  constructor(name: string, fields: F, versions: Versions, flexibleFrom: number) {
    this.name = name;
    this.fields = fields;
    this.#versions = versions;
    this.#flexibleFrom = flexibleFrom;
  }

  /**
   * Decodes a message at the reader's position. Trailing bytes are ignored, as in Kafka. Bytes and records fields are views
   * on the frame. Throws a `CodecError` for malformed input.
   */
  decode(version: number, reader: Reader): Decoded<F> {
    const codec = this.#codecFor(version);
    try {
      return codec.read(reader) as Decoded<F>;
    } catch (error) {
      throw this.#withMessageName(error, version);
    }
  }

  /** Throws a `CodecError` if the version cannot represent the value. Bytes written before the error remain in the writer. */
  encode(version: number, value: Encodable<F>, writer: Writer): void {
    const codec = this.#codecFor(version);
    try {
      codec.write(writer, value as never);
    } catch (error) {
      throw this.#withMessageName(error, version);
    }
  }

  /** Like `encode`, but pauses every few rows of a large value. */
  *encodeInSteps(version: number, value: Encodable<F>, writer: Writer): Generator<void, void> {
    try {
      yield* writeInSteps(this.#codecFor(version), writer, value);
    } catch (error) {
      throw this.#withMessageName(error, version);
    }
  }

  #codecFor(version: number): FieldCodec {
    assert(isWithin(this.#versions, version), `${this.name} does not support version ${version}`);
    const context: VersionContext = { version, isFlexible: version >= this.#flexibleFrom };
    this.#codecs[version] ??= structCodec(this.fields, context);
    return this.#codecs[version];
  }

  #withMessageName(error: unknown, version: number): unknown {
    if (error instanceof CodecError) error.messageName = `${this.name} v${version}`;
    return error;
  }
}

/** One Kafka API, as defined by a file in schema/. */
export interface Api<Key extends number = number, Request extends Fields = Fields, Response extends Fields = Fields> {
  readonly key: Key;
  readonly name: string;
  /** The versions that the broker supports. */
  readonly served: Versions;
  /**
   * The versions listed in ApiVersions. This can be wider than `served` when clients use the range only for feature
   * detection.
   */
  readonly advertised: Versions;
  readonly flexibleFrom: number;
  readonly request: Message<Request>;
  readonly response: Message<Response>;
}

interface ApiDefinition<Key extends number, Request extends Fields, Response extends Fields> {
  readonly key: Key;
  readonly name: string;
  readonly served: Versions;
  /** Defaults to `served`. */
  readonly advertised?: Versions;
  /** The first version with compact lengths and tagged fields. Omit it if no version is flexible. */
  readonly flexibleFrom?: number;
  readonly request: Request;
  readonly response: Response;
}

export function api<const Key extends number, Request extends Fields, Response extends Fields>(
  definition: ApiDefinition<Key, Request, Response>,
): Api<Key, Request, Response> {
  const { key, name, served, advertised = served, flexibleFrom = Number.POSITIVE_INFINITY } = definition;
  const request = new Message(`${name} request`, definition.request, served, flexibleFrom);
  const response = new Message(`${name} response`, definition.response, served, flexibleFrom);
  return { key, name, served, advertised, flexibleFrom, request, response };
}
