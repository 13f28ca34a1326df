import type { ByteWriter } from '../binary.js';
import { expectArray, expectFields, expectObject, getField, inField, mismatch, type ValueOptions } from '../values.js';
import { type ProtoField, type ProtoMessage, type Scalar, wireTypes } from './scalars.js';

/** Writes a message as protoc's code would, so that equal keys from other clients go to the same partition. */
export class MessageWriter {
  readonly #out: ByteWriter;
  readonly #options: ValueOptions;

  constructor(out: ByteWriter, options: ValueOptions) {
    this.#out = out;
    this.#options = options;
  }

  write(message: ProtoMessage, value: unknown): void {
    const fields = expectFields(value, message.name, message.fields);
    const oneofs: string[] = [];
    for (const field of message.fields.values()) {
      const item = getField(fields, field.name);
      if ((item === undefined || item === null) && field.label !== 'required') continue;
      if (field.oneof !== undefined) {
        if (oneofs.includes(field.oneof)) throw new Error(`more than one field of the oneof '${field.oneof}' is set`);
        oneofs.push(field.oneof);
      }
      try {
        this.#field(field, item);
      } catch (error) {
        throw inField(field.name, error);
      }
    }
  }

  #field(field: ProtoField, value: unknown): void {
    const { label, type, isPacked } = field;
    if (label === 'map') {
      for (const [key, item] of Object.entries(expectObject(value)))
        this.#single(field, { key: mapKeyOf(key, type as ProtoMessage), value: item ?? mismatch(`a value for '${key}'`, item) });
    } else if (label !== 'repeated') this.#single(field, value);
    else if (isPacked && type.kind !== 'message' && type.wireType !== wireTypes.sized)
      this.#packed(field, type, expectArray(value));
    else for (const item of expectArray(value)) this.#single(field, item);
  }

  #single(field: ProtoField, value: unknown): void {
    const { type } = field;
    if (type.kind !== 'message') this.#scalar(field, type, value);
    else {
      const start = this.#tag(field, field.isGroup ? wireTypes.groupStart : wireTypes.sized);
      this.write(type, value);
      if (field.isGroup) this.#tag(field, wireTypes.groupEnd);
      else this.#out.insertSize(start, 'varint');
    }
  }

  #scalar(field: ProtoField, type: Scalar, value: unknown): void {
    const tagStart = this.#out.size;
    const start = this.#tag(field, type.wireType);
    type.write(this.#out, value, this.#options);
    // Exactly the zero value of each type is encoded as zero bytes.
    if (field.label === 'implicit' && this.#out.isZeroFrom(start)) this.#out.size = tagStart;
  }

  #packed(field: ProtoField, type: Scalar, items: readonly unknown[]): void {
    if (items.length === 0) return;
    const start = this.#tag(field, wireTypes.sized);
    for (const item of items) type.write(this.#out, item, this.#options);
    this.#out.insertSize(start, 'varint');
  }

  /** Returns the position after the tag. */
  #tag({ number }: ProtoField, wireType: number): number {
    this.#out.varint(number * 8 + wireType);
    return this.#out.size;
  }
}

/** Converts a property name to the map's key type. A name that does not convert is left for the encoder to reject. */
function mapKeyOf(key: string, entry: ProtoMessage): unknown {
  if (entry.fields.get('key')?.type.kind === 'string') return key;
  if (key === 'true' || key === 'false') return key === 'true';
  return /^-?\d{1,20}$/.test(key) ? BigInt(key) : key;
}
