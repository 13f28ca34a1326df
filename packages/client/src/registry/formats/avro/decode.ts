import {
  type AvroEnum,
  type AvroField,
  type AvroRecord,
  type AvroType,
  type AvroUnion,
  isPromotable,
  nameOf,
} from '@millrace/protocol/schemas/avro';
import { ByteReader } from '../binary.js';
import { type Fields, inField, presentBytes, presentFloat, presentLong, setField, type ValueOptions } from '../values.js';
import { encodedDefault, isWrapped } from './encode.js';
import { logicalOf } from './logical.js';

// Avro's binary decoding and schema resolution. The parts of a schema are resolved when data first reaches them. That handles
// recursive types, and a union branch that the reader lacks fails only the values that use it, as the specification requires.

type Read = (input: ByteReader) => unknown;

const shortName = (name: string) => name.slice(name.lastIndexOf('.') + 1);

function isSameType(writer: AvroType, reader: AvroType): boolean {
  if (writer.kind !== reader.kind || ('size' in writer && 'size' in reader && writer.size !== reader.size)) return false;
  return !('name' in reader) || [reader.name, ...reader.aliases].map(shortName).includes(shortName(nameOf(writer)));
}

/** Builds the functions that read data of a writer's type as values of a reader's type. */
export class Resolver {
  readonly #options: ValueOptions;
  readonly #records = new Map<AvroRecord, Map<AvroRecord, Read>>();
  /** Reads the fields that are dropped, in which a long may have any size. */
  #skipper: Resolver | undefined;

  constructor(options: ValueOptions) {
    this.#options = options;
  }

  resolve(writer: AvroType, reader: AvroType): Read {
    let read: Read | undefined;
    return (input) => {
      read ??= this.#build(writer, reader);
      return read(input);
    };
  }

  #build(writer: AvroType, reader: AvroType): Read {
    if (writer.kind === 'union') {
      const branches = writer.branches.map((branch) => this.resolve(branch, reader));
      return (input) => pick(branches, input, 'union branch')(input);
    }
    if (reader.kind === 'union') return this.#intoUnion(writer, reader);
    if (!isSameType(writer, reader) && !isPromotable(writer, reader))
      throw new Error(`${nameOf(writer)} cannot be read as ${nameOf(reader)}`);
    const options = this.#options;
    const readLogical = options.logicalTypes === false ? undefined : logicalReader(writer, reader);
    if (readLogical !== undefined) return readLogical;
    switch (reader.kind) {
      case 'null':
        return () => null;
      case 'boolean':
        return readBoolean;
      case 'int':
        return readInt;
      case 'long':
        return (input) => presentLong(input.zigzag(), options);
      case 'float':
        return (input) => presentFloat(Math.fround(readNumber(input, writer)), options);
      case 'double':
        return (input) => presentFloat(readNumber(input, writer), options);
      case 'string':
        return (input) => input.text(input.zigzag());
      case 'bytes':
        return (input) => presentBytes(input.bytes(input.zigzag()), options);
      case 'fixed':
        return (input) => presentBytes(input.bytes(reader.size), options);
      case 'enum':
        return enumReader(writer as AvroEnum, reader);
      case 'array':
        return arrayReader(this.resolve((writer as typeof reader).element, reader.element));
      case 'map':
        return mapReader(this.resolve((writer as typeof reader).element, reader.element));
      case 'record':
        return this.#cachedRecord(writer as AvroRecord, reader);
    }
  }

  #intoUnion(writer: AvroType, union: AvroUnion): Read {
    const { branches } = union;
    const branch =
      branches.find((each) => nameOf(each) === nameOf(writer)) ??
      branches.find((each) => isSameType(writer, each)) ??
      branches.find((each) => isPromotable(writer, each));
    if (branch === undefined) throw new Error(`${nameOf(writer)} cannot be read as ${branches.map(nameOf).join(' or ')}`);
    const name = nameOf(branch);
    const read = this.#build(writer, branch);
    return isWrapped(union) && branch.kind !== 'null' ? (input) => ({ [name]: read(input) }) : read;
  }

  #cachedRecord(writer: AvroRecord, reader: AvroRecord): Read {
    const byReader = this.#records.get(writer) ?? new Map<AvroRecord, Read>();
    const read = byReader.get(reader) ?? recordReader(this.#fieldSteps(writer, reader));
    this.#records.set(writer, byReader.set(reader, read));
    return read;
  }

  #fieldSteps(writer: AvroRecord, reader: AvroRecord): FieldStep[] {
    const unwritten = new Set([...reader.fields.values()].filter(({ name }) => !writer.fields.has(name)));
    const steps = [...writer.fields.values()].map(({ name, type }) => {
      const target = reader.fields.get(name) ?? [...unwritten].find(({ aliases }) => aliases.includes(name));
      if (target === undefined) {
        this.#skipper ??= new Resolver({ logicalTypes: false });
        return { name, read: this.#skipper.resolve(type, type), isKept: false };
      }
      unwritten.delete(target);
      return { name: target.name, read: this.resolve(type, target.type), isKept: true };
    });
    return [...steps, ...[...unwritten].map((field) => this.#defaultStep(field))];
  }

  /** Decodes the default anew for each record, so that records share no objects. */
  #defaultStep(field: AvroField): FieldStep {
    const { name, type } = field;
    if (!field.attributes.has('default')) throw new Error(`the reader's field '${name}' was not written and has no default`);
    const bytes = encodedDefault(field);
    const read = this.resolve(type, type);
    return { name, read: (input) => read(new ByteReader(bytes, input)), isKept: true };
  }
}

interface FieldStep {
  readonly name: string;
  readonly read: Read;
  readonly isKept: boolean;
}

function recordReader(steps: readonly FieldStep[]): Read {
  return (input) => {
    const fields: Fields = {};
    input.enter(steps.length);
    for (const { name, read, isKept } of steps) {
      try {
        const value = read(input);
        if (isKept) setField(fields, name, value);
      } catch (error) {
        throw inField(name, error);
      }
    }
    input.leave();
    return fields;
  };
}

/** Uses the writer's scale or unit, so that a reader with another one gets the same amount or time. */
function logicalReader(writer: AvroType, reader: AvroType): Read | undefined {
  const wanted = logicalOf(reader);
  if (wanted === undefined) return undefined;
  const { family, present } = logicalOf(writer) ?? wanted;
  if (family !== wanted.family) throw new Error(`a ${family} cannot be read as a ${wanted.family}`);
  const readUnderlying = (input: ByteReader) => {
    if (writer.kind === 'int') return readInt(input);
    return writer.kind === 'long' ? input.zigzag() : input.bytes('size' in writer ? writer.size : input.zigzag());
  };
  return (input) => {
    const text = present(readUnderlying(input) as never);
    // With a large scale, one byte becomes thousands of digits.
    input.countValues(text.length >> 6);
    return text;
  };
}

function pick<T>(choices: readonly T[], input: ByteReader, what: string): T {
  const index = Number(input.zigzag());
  const choice = choices[index];
  if (choice === undefined) throw new Error(`there is no ${what} ${index}`);
  return choice;
}

function readBoolean(input: ByteReader): boolean {
  const byte = input.byte();
  if (byte > 1) throw new Error(`${byte} is not a boolean`);
  return byte === 1;
}

function readInt(input: ByteReader): number {
  const value = Number(input.zigzag());
  if (value !== (value | 0)) throw new Error(`${value} is too large for an int`);
  return value;
}

function readNumber(input: ByteReader, { kind }: AvroType): number {
  if (kind === 'float') return input.fixed(4).getFloat32(0, true);
  return kind === 'double' ? input.fixed(8).getFloat64(0, true) : Number(input.zigzag());
}

function enumReader(writer: AvroEnum, reader: AvroEnum): Read {
  return (input) => {
    const symbol = pick(writer.symbols, input, 'enum symbol');
    if (writer === reader || reader.indexes.has(symbol)) return symbol;
    const fallback = reader.attributes.get('default');
    if (typeof fallback !== 'string')
      throw new Error(`the reader's enum ${reader.fullName} has no symbol ${symbol} and no default`);
    return fallback;
  };
}

function arrayReader(readItem: Read): Read {
  return (input) => {
    const items: unknown[] = [];
    readBlocks(input, () => items.push(readItem(input)));
    return items;
  };
}

function mapReader(readValue: Read): Read {
  return (input) => {
    const entries: Fields = {};
    readBlocks(input, () => setField(entries, input.text(input.zigzag()), readValue(input)));
    return entries;
  };
}

function readBlocks(input: ByteReader, readItem: () => void): void {
  for (let count = Number(input.zigzag()); count !== 0; count = Number(input.zigzag())) {
    // A negative count is followed by the block's size in bytes.
    if (count < 0) input.zigzag();
    input.countValues(Math.abs(count));
    for (let left = Math.abs(count); left > 0; left--) readItem();
  }
}
