import { isWithin, Message } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { Reader } from '@millrace/protocol/kafka/reader';
import { Writer } from '@millrace/protocol/kafka/writer';

/** A reusable buffer, large enough for most records. Its content is copied out before the next use. */
const scratch = new Uint8Array(1024);

interface Versions {
  readonly last: number;
  /** The first flexible version. If absent, no version is flexible. */
  readonly flexibleFrom?: number;
}

/** Codec for a key or value in an internal topic: an int16 version followed by the fields of that version. */
export class VersionedCodec<F extends Fields> {
  readonly #message: Message<F>;
  readonly #last: number;

  constructor(name: string, fields: F, { last, flexibleFrom = Number.POSITIVE_INFINITY }: Versions) {
    this.#message = new Message(name, fields, [0, last], flexibleFrom);
    this.#last = last;
  }

  encode(version: number, value: Encodable<F>): Uint8Array {
    const writer = new Writer(scratch);
    writer.int16(version);
    this.#message.encode(version, value, writer);
    return writer.finish().bytes.slice();
  }

  /** Byte fields in the result are views of the input. Throws a `CodecError` for malformed input or an unknown version. */
  decode(bytes: Uint8Array): Decoded<F> {
    const reader = new Reader(bytes);
    const version = reader.int16();
    if (!isWithin([0, this.#last], version)) reader.fail(`unsupported version ${version} of ${this.#message.name}`);
    return this.#message.decode(version, reader);
  }
}
