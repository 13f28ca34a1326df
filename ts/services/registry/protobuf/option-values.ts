// Converts the scalar values of options between literals and the wire format.

import protobuf from 'protobufjs/light.js';
import type { Enum, TypeKind } from './descriptor.js';
import { floatLiteral, floatOf, integerOf, quote, unquote } from './literals.js';

export type ScalarKind = Exclude<TypeKind, 'message' | 'group'>;

export const lengthDelimited = 2;

export function wireTypeOf(kind: ScalarKind): number {
  return protobuf.types.basic[kind === 'enum' ? 'int32' : kind];
}

/** Returns `undefined` if the literal is not of the type. */
export function writeScalar(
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

export function readScalar(reader: protobuf.Reader, kind: ScalarKind, values: Enum['value']): string {
  if (kind === 'string' || kind === 'bytes') return quote(reader.bytes());
  if (kind === 'float' || kind === 'double') return floatLiteral(reader[kind]());
  if (kind !== 'enum') return String(reader[kind]());
  const number = reader.int32();
  return values.find((each) => each.number === number)?.name ?? String(number);
}
