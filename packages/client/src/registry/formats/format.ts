import type { SchemaSource } from '@millrace/protocol/schemas/source';
import type { ByteWriter } from './binary.js';
import type { ValueOptions } from './values.js';

// What Avro, Protobuf and JSON Schema each provide. Schemas come from other people and pages may forbid `eval`, so no format
// generates code. Formats do no I/O, and throw plain errors to which the caller adds the subject or ID.

export interface Encoder {
  /** The name that the record-based subject name strategies use. */
  readonly recordName: string | undefined;
  encode(writer: ByteWriter, value: unknown): void;
}

export type Decode = (payload: Uint8Array) => unknown;

export interface Format {
  encoder(source: SchemaSource, options: ValueOptions & { readonly messageName?: string | undefined }): Encoder;
  decoder(writer: SchemaSource, reader: SchemaSource | undefined, options: ValueOptions): Decode;
}
