// Converts the options in a Protobuf schema, such as `[deprecated = true]`, between their two forms. A .proto file has them as
// text (`options`), and a binary FileDescriptorProto as an encoded message (`encodedOptions`). The schema registry accepts both
// forms, and must print the same text for both, so that they count as one schema.
//
// The `Linker` finds the definitions of options in the file's imports. Schemas come from clients, so `budget.spend` counts the
// work, and throws if there is too much.

import {
  type Declaration,
  type Enum,
  type Field,
  type File,
  kindOf,
  labels,
  type Option,
  type TypeKind,
} from '@millrace/protocol/schemas/protobuf/descriptor';
import type { Declared, Linker } from '@millrace/protocol/schemas/protobuf/linker';
import { floatLiteral, floatOf, integerOf, quote, unquote } from '@millrace/protocol/schemas/protobuf/literals';
import { InvalidSchemaError, invalidSchema, type SchemaBudget } from '@millrace/protocol/schemas/source';
import protobuf from 'protobufjs/light.js';
import { descriptorFileName } from './built-in.js';

export type ScalarKind = Exclude<TypeKind, 'message' | 'group'>;

const lengthDelimited = 2;

function wireTypeOf(kind: ScalarKind): number {
  return protobuf.types.basic[kind === 'enum' ? 'int32' : kind];
}

/** Returns `undefined` if the literal is not of the type. */
function writeScalar(
  writer: protobuf.Writer,
  kind: ScalarKind,
  literal: string,
  values: Enum['value'],
): protobuf.Writer | undefined {
  const integer = integerOf(literal);
  switch (kind) {
    case 'string':
    case 'bytes':
      return literal.startsWith('"') ? writer.bytes(unquote(literal)) : undefined;
    case 'bool':
      return literal === 'true' || literal === 'false' ? writer.bool(literal === 'true') : undefined;
    case 'enum': {
      const number = values.find(({ name }) => name === literal)?.number ?? integer;
      return number === undefined ? undefined : writer.int32(Number(number));
    }
    case 'float':
    case 'double': {
      const float = floatOf(literal);
      return float === undefined ? undefined : writer[kind](float);
    }
    case 'int64':
    case 'uint64':
    case 'sint64':
    case 'fixed64':
    case 'sfixed64':
      return integer === undefined ? undefined : writer[kind](String(integer));
    default:
      return integer === undefined ? undefined : writer[kind](Number(integer));
  }
}

function readScalar(reader: protobuf.Reader, kind: ScalarKind, values: Enum['value']): string {
  if (kind === 'string' || kind === 'bytes') return quote(reader.bytes());
  if (kind === 'float' || kind === 'double') return floatLiteral(reader[kind]());
  if (kind !== 'enum') return String(reader[kind]());
  const number = reader.int32();
  return values.find((each) => each.number === number)?.name ?? String(number);
}

/**
 * Gives every declaration both forms of its options. Text is encoded and decoded again, so that it ends up spelled as it would be
 * from a descriptor. An option that no import defines stays in the text, and is left out of the descriptor.
 */
export function interpretOptions(file: File, declarations: readonly Declared[], linker: Linker, budget: SchemaBudget): void {
  const codec = new OptionCodec(linker, budget);
  codec.interpret(file, 'File', file.package ?? '');
  for (const { node, kind, scope } of declarations) codec.interpret(node, kind, scope);
}

/** What has been read for one field of an options message. */
interface Occurrences {
  readonly name: string;
  readonly field: Field;
  readonly literals: string[];
  readonly messages: Uint8Array[];
}

class OptionCodec {
  readonly #linker: Linker;
  readonly #budget: SchemaBudget;

  constructor(linker: Linker, budget: SchemaBudget) {
    this.#linker = linker;
    this.#budget = budget;
  }

  interpret(node: Declaration, kind: string, scope: string): void {
    const { options = [] } = node;
    if (options.length === 0 && node.encodedOptions === undefined) return;
    const typeName = `.google.protobuf.${kind}Options`;
    if (this.#linker.message(typeName) === undefined) this.#linker.load(descriptorFileName);
    const encoded = options.map((option) => this.#encode(option, typeName, scope));
    node.encodedOptions ??= Buffer.concat(encoded.filter((bytes) => bytes !== undefined));
    try {
      node.options = [...this.#decode(node.encodedOptions, typeName), ...options.filter((_, index) => !encoded[index])];
    } catch (error) {
      throw error instanceof InvalidSchemaError ? error : invalidSchema(`the options of ${node.name} cannot be decoded`);
    }
  }

  #encode({ name, value }: Option, typeName: string, scope: string): Uint8Array | undefined {
    const field = this.#fieldNamed(name, typeName, scope);
    if (field === undefined) return undefined;
    const kind = kindOf(field);
    const tagged = (wireType: number) => protobuf.Writer.create().uint32(field.number * 8 + wireType);
    if (kind !== 'message' && kind !== 'group') {
      if (typeof value !== 'string') return undefined;
      return writeScalar(tagged(wireTypeOf(kind)), kind, value, this.#enumValues(field))?.finish();
    }
    if (typeof value === 'string') return undefined;
    const parts = value.map((option) => this.#encode(option, field.typeName ?? '', scope));
    return parts.every((part) => part !== undefined) ? tagged(lengthDelimited).bytes(this.#joined(parts)).finish() : undefined;
  }

  #decode(bytes: Uint8Array, typeName: string): Option[] {
    const reader = protobuf.Reader.create(bytes);
    const byNumber = new Map<number, Occurrences>();
    while (reader.pos < reader.len) {
      const tag = reader.uint32();
      const number = tag >>> 3;
      const wireType = tag & 7;
      const occurrences = byNumber.get(number) ?? this.#fieldNumbered(number, typeName);
      if (occurrences === undefined) {
        reader.skipType(wireType);
        continue;
      }
      byNumber.set(number, occurrences);
      this.#read(reader, wireType, occurrences);
    }
    const sorted = [...byNumber.values()].sort((left, right) => left.field.number - right.field.number);
    return sorted.flatMap((occurrences) => this.#optionsOf(occurrences));
  }

  #read(reader: protobuf.Reader, wireType: number, { field, literals, messages }: Occurrences): void {
    const kind = kindOf(field);
    if (kind === 'message' || kind === 'group') messages.push(reader.bytes());
    else if (wireType === wireTypeOf(kind)) literals.push(readScalar(reader, kind, this.#enumValues(field)));
    else {
      const packed = protobuf.Reader.create(reader.bytes());
      while (packed.pos < packed.len) literals.push(readScalar(packed, kind, this.#enumValues(field)));
    }
  }

  /** If a field is not repeated, its last scalar counts and its messages merge. */
  #optionsOf({ name, field, literals, messages }: Occurrences): Option[] {
    const isRepeated = field.label === labels.repeated;
    const merged = isRepeated || messages.length <= 1 ? messages : [this.#joined(messages)];
    const decoded = merged.map((bytes) => this.#budget.nested(() => this.#decode(bytes, field.typeName ?? '')));
    return [...(isRepeated ? literals : literals.slice(-1)), ...decoded].map((value) => {
      this.#budget.spend(name.length + value.length);
      return { name, value };
    });
  }

  #fieldNamed(name: string, typeName: string, scope: string): Field | undefined {
    if (!name.startsWith('(')) return this.#fields(typeName).find((field) => field.name === name);
    const found = this.#linker.find(name.slice(1, -1), scope, ({ kind, node }) => kind === 'Field' && node.extendee === typeName);
    return found?.kind === 'Field' ? found.node : undefined;
  }

  #fieldNumbered(number: number, typeName: string): Occurrences | undefined {
    const field = this.#fields(typeName).find((each) => each.number === number);
    if (field !== undefined) return { name: field.name, field, literals: [], messages: [] };
    const found = this.#linker.extension(typeName, number);
    return found?.kind === 'Field' ? { name: `(${found.fullName})`, field: found.node, literals: [], messages: [] } : undefined;
  }

  #fields(typeName: string): readonly Field[] {
    const fields = this.#linker.message(typeName)?.field ?? [];
    this.#budget.spend(10 + ((fields.length + typeName.length) >> 2));
    return fields;
  }

  #enumValues({ typeName = '' }: Field): Enum['value'] {
    const values = this.#linker.enum(typeName)?.value ?? [];
    this.#budget.spend(4 + ((values.length + typeName.length) >> 2));
    return values;
  }

  #joined(parts: readonly Uint8Array[]): Uint8Array {
    const joined = Buffer.concat(parts);
    this.#budget.spend(joined.length >> 4);
    return joined;
  }
}
