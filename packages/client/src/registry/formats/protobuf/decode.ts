import { ByteReader } from '../binary.js';
import { type Fields, getField, inField, setField, type ValueOptions } from '../values.js';
import { type ProtoField, type ProtoMessage, wireTypes } from './scalars.js';

// Decodes Protobuf by interpreting a parsed schema, without generated code. protobuf.ts calls it for each record. A field with
// the label `implicit` is a proto3 field without `optional`: it is left out of the data when it has its zero value, so it starts
// as that.

const zeros = new Uint8Array(8);
const unknownGroup: ProtoMessage = { kind: 'message', name: 'a group', fields: new Map(), byNumber: new Map() };

/** Reads one message in Protobuf's binary encoding. Unknown fields are dropped. */
export class MessageReader {
  readonly #input: ByteReader;
  readonly #options: ValueOptions;

  constructor(input: ByteReader, options: ValueOptions) {
    this.#input = input;
    this.#options = options;
  }

  /** A message that occurs twice is merged into its earlier `fields`. A group ends at an end tag with its field's number. */
  read(message: ProtoMessage, fields = this.#emptyOf(message), groupNumber?: number): Fields {
    const input = this.#input;
    let chosen: Map<string | undefined, string> | undefined;
    input.enter(message.fields.size);
    while (groupNumber !== undefined || input.position < input.end) {
      const tag = Number(input.varint());
      const number = Math.floor(tag / 8);
      const wireType = tag % 8;
      if (number === 0) throw new Error('a field has the number 0');
      if (number === groupNumber && wireType === wireTypes.groupEnd) break;
      const field = message.byNumber.get(number);
      try {
        if (field === undefined) this.#skip(number, wireType);
        else this.#field(field, wireType, fields);
      } catch (error) {
        throw inField(field?.name ?? number, error);
      }
      if (field?.oneof !== undefined) chosen = (chosen ?? new Map()).set(field.oneof, field.name);
    }
    for (const { name, label, oneof } of message.fields.values()) {
      // Of the fields of a oneof, the last in the data counts.
      if (chosen?.has(oneof) && chosen.get(oneof) !== name) delete fields[name];
      if (label === 'required' && !Object.hasOwn(fields, name)) throw new Error(`the required field '${name}' is missing`);
    }
    input.leave();
    return fields;
  }

  #emptyOf(message: ProtoMessage): Fields {
    const fields: Fields = {};
    for (const field of message.fields.values()) {
      if (field.label === 'repeated') setField(fields, field.name, []);
      else if (field.label === 'map') setField(fields, field.name, {});
      else if (field.label === 'implicit') setField(fields, field.name, this.#zeroOf(field));
    }
    return fields;
  }

  #zeroOf({ type }: ProtoField): unknown {
    if (type.kind === 'string') return '';
    if (type.kind === 'number') return 0;
    if (type.kind !== 'message') return type.read(new ByteReader(zeros), this.#options);
    this.#input.countValues(type.fields.size);
    return this.#emptyOf(type);
  }

  #field(field: ProtoField, wireType: number, fields: Fields): void {
    const { name, label, type } = field;
    const earlier = getField(fields, name);
    if (label === 'map') this.#addEntry(type as ProtoMessage, this.#value(field, wireType) as Fields, earlier as Fields);
    else if (label !== 'repeated') setField(fields, name, this.#value(field, wireType, earlier));
    else if (wireType === wireTypes.sized && type.kind !== 'message' && type.wireType !== wireType) {
      this.#sized(() => {
        while (this.#input.position < this.#input.end) (earlier as unknown[]).push(type.read(this.#input, this.#options));
      });
    } else (earlier as unknown[]).push(this.#value(field, wireType));
  }

  #value({ type, number }: ProtoField, wireType: number, earlier?: unknown): unknown {
    if (type.kind !== 'message') {
      if (wireType === type.wireType) return type.read(this.#input, this.#options);
    } else if (wireType === wireTypes.sized) return this.#sized(() => this.read(type, earlier as Fields | undefined));
    else if (wireType === wireTypes.groupStart) return this.read(type, earlier as Fields | undefined, number);
    throw new Error(`wire type ${wireType} does not match the field's type`);
  }

  #addEntry(type: ProtoMessage, entry: Fields, map: Fields): void {
    const [key, value] = [...type.fields.values()].map((field) => entry[field.name] ?? this.#zeroOf(field));
    setField(map, String(key), value);
  }

  #sized<T>(read: () => T): T {
    const input = this.#input;
    const outerEnd = input.end;
    input.end = input.positionAfter(input.varint());
    const value = read();
    input.end = outerEnd;
    return value;
  }

  #skip(number: number, wireType: number): void {
    const input = this.#input;
    if (wireType === wireTypes.varint) input.varint();
    else if (wireType === wireTypes.fixed32) input.bytes(4);
    else if (wireType === wireTypes.fixed64) input.bytes(8);
    else if (wireType === wireTypes.sized) input.bytes(input.varint());
    else if (wireType === wireTypes.groupStart) this.read(unknownGroup, {}, number);
    else throw new Error(`unexpected wire type ${wireType}`);
  }
}
