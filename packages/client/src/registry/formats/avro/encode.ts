import { latin1Bytes } from '@millrace/common/bytes';
import { type AvroField, type AvroRecord, type AvroType, type AvroUnion, nameOf } from '@millrace/protocol/schemas/avro';
import { plainJson } from '@millrace/protocol/schemas/json';
import { isPlainObject } from '../../../core/arguments.js';
import { ByteWriter } from '../binary.js';
import {
  expectArray,
  expectBoolean,
  expectBytes,
  expectFields,
  expectFloat,
  expectInteger,
  expectObject,
  expectString,
  type Fields,
  getField,
  inField,
  mismatch,
  type ValueOptions,
} from '../values.js';
import { logicalOf } from './logical.js';

// Avro's binary encoding: writes a JavaScript value by walking its parsed schema, and throws if the two do not match. avro.ts
// calls it for records, and decode.ts for the defaults of fields. A logical type, such as a decimal, is first converted to the
// underlying type that Avro stores (logical.ts).

interface EncodeOptions extends ValueOptions {
  /** The value is a default from a schema, where bytes are Latin-1 strings and unions are never wrapped. */
  readonly isDefault?: boolean;
}

const defaultSizeMax = 64 * 1024;
/** Trying the branches of nested unions in turn can take exponential time. */
const failedBranchesMax = 100_000;
const encodedDefaults = new WeakMap<AvroField, Uint8Array | Error>();

/** Each default is encoded once, even if that fails or the default contains itself. */
export function encodedDefault(field: AvroField): Uint8Array {
  const known = encodedDefaults.get(field);
  if (known instanceof Error) throw known;
  if (known !== undefined) return known;
  encodedDefaults.set(field, new Error(`the default of the field '${field.name}' is invalid`));
  const writer = new ByteWriter();
  new AvroWriter(writer, { json: true, isDefault: true }).write(field.type, plainJson(field.attributes.get('default')));
  const bytes = writer.copy();
  encodedDefaults.set(field, bytes);
  return bytes;
}

/** A default is always written as the underlying type. */
export function toUnderlying(type: AvroType, value: unknown, { isDefault }: EncodeOptions): unknown {
  const logical = isDefault ? undefined : logicalOf(type);
  return logical === undefined ? value : logical.toUnderlying(value);
}

/** With several branches besides null, a value names its branch, as in `{ string: 'a' }`. */
export const isWrapped = ({ branches }: AvroUnion) =>
  branches.reduce((count, { kind }) => count + Number(kind !== 'null'), 0) > 1;

/** Writes one value in Avro's binary encoding. */
export class AvroWriter {
  readonly #out: ByteWriter;
  readonly #options: EncodeOptions;
  #failedBranches = 0;

  constructor(out: ByteWriter, options: EncodeOptions) {
    this.#out = out;
    this.#options = options;
  }

  write(type: AvroType, given: unknown): unknown {
    const out = this.#out;
    const options = this.#options;
    const value = toUnderlying(type, given, options);
    switch (type.kind) {
      case 'null':
        return value === null || value === undefined || mismatch('null', value);
      case 'boolean':
        return out.byte(Number(expectBoolean(value)));
      case 'int':
        return out.zigzag(expectInteger(value, 'int32', {}));
      case 'long':
        return out.zigzag(expectInteger(value, 'int64', options));
      case 'float':
        return out.fixed(4, (view) => view.setFloat32(0, expectFloat(value, options), true));
      case 'double':
        return out.fixed(8, (view) => view.setFloat64(0, expectFloat(value, options), true));
      case 'string':
        return this.#string(expectString(value));
      case 'bytes':
        return this.#bytes(value, undefined);
      case 'fixed':
        return this.#bytes(value, type.size);
      case 'enum':
        return out.zigzag(type.indexes.get(value) ?? mismatch(`one of ${type.symbols.join(', ')}`, value));
      case 'array':
        return this.#items(type.element, [...expectArray(value).entries()]);
      case 'map':
        return this.#items(type.element, Object.entries(expectObject(value)));
      case 'record':
        return this.#record(type, expectFields(value, type.fullName, type.fields));
      case 'union':
        return this.#union(type, value);
    }
  }

  #string(text: string): void {
    const start = this.#out.size;
    this.#out.text(text);
    this.#out.insertSize(start, 'zigzag');
  }

  #bytes(value: unknown, fixedSize: number | undefined): void {
    const bytes = this.#options.isDefault ? latin1Bytes(expectString(value)) : expectBytes(value, this.#options);
    if (fixedSize === undefined) this.#out.zigzag(bytes.length);
    else if (bytes.length !== fixedSize) mismatch(`${fixedSize} bytes`, bytes.length);
    this.#out.bytes(bytes);
  }

  /** Writes an array, whose keys are numbers, or a map as one block. */
  #items(type: AvroType, entries: readonly [number | string, unknown][]): void {
    if (entries.length > 0) this.#out.zigzag(entries.length);
    for (const [key, value] of entries) {
      if (typeof key === 'string') this.#string(key);
      this.#writeField(key, type, value);
    }
    this.#out.byte(0);
  }

  #record(type: AvroRecord, fields: Fields): void {
    for (const field of type.fields.values()) {
      const value = getField(fields, field.name);
      if (value === undefined && field.attributes.has('default')) this.#out.bytes(encodedDefault(field));
      else this.#writeField(field.name, field.type, value);
      // A default may consist of other defaults, and so double in size at each level.
      if (this.#options.isDefault && this.#out.size > defaultSizeMax)
        throw new Error(`a default is larger than ${defaultSizeMax} bytes`);
    }
  }

  #writeField(name: string | number, type: AvroType, value: unknown): void {
    try {
      this.write(type, value);
    } catch (error) {
      throw inField(name, error);
    }
  }

  #union(union: AvroUnion, value: unknown): void {
    const { branches } = union;
    const isNull = value === null || value === undefined;
    if (isNull || !isWrapped(union)) {
      this.#branch(
        union,
        branches.find(({ kind }) => (kind === 'null') === isNull),
        value,
      );
      return;
    }
    const names = isPlainObject(value) && !this.#options.isDefault ? Object.keys(value) : [];
    const named = names.length === 1 ? branches.find((branch) => nameOf(branch) === names[0]) : undefined;
    if (named === undefined) this.#firstFittingBranch(union, value);
    else this.#branch(union, named, Object.values(value)[0]);
  }

  #firstFittingBranch(union: AvroUnion, value: unknown): void {
    const start = this.#out.size;
    // In the JSON form, a string could also pass for a long or for bytes.
    const string = typeof value === 'string' && !this.#options.isDefault && union.branches.find(({ kind }) => kind === 'string');
    for (const branch of string ? [string] : union.branches) {
      try {
        this.#branch(union, branch, value);
        return;
      } catch {
        if (++this.#failedBranches > failedBranchesMax)
          throw new Error("too many unions to guess; name their branches, as in { string: 'a' }");
        this.#out.size = start;
      }
    }
    this.#branch(union, undefined, value);
  }

  #branch({ branches }: AvroUnion, branch: AvroType | undefined, value: unknown): void {
    if (branch === undefined) mismatch(branches.map(nameOf).join(' or '), value);
    this.#out.zigzag(branches.indexOf(branch));
    this.write(branch, value);
  }
}
