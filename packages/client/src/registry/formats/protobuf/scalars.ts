import type { Enum } from '@millrace/protocol/schemas/protobuf/descriptor';
import type { MessageField, MessageType } from '@millrace/protocol/schemas/protobuf/messages';
import type { ByteReader, ByteWriter, Long } from '../binary.js';
import {
  expectBoolean,
  expectBytes,
  expectFloat,
  expectInteger,
  expectString,
  mismatch,
  presentBytes,
  presentFloat,
  presentLong,
  type ValueOptions,
} from '../values.js';

export const wireTypes = { varint: 0, fixed64: 1, sized: 2, groupStart: 3, groupEnd: 4, fixed32: 5 } as const;

/** A Protobuf type that is not a message. */
export interface Scalar {
  readonly kind: 'number' | 'long' | 'boolean' | 'string' | 'bytes' | 'enum';
  readonly wireType: number;
  read(input: ByteReader, options: ValueOptions): unknown;
  write(out: ByteWriter, value: unknown, options: ValueOptions): void;
}

interface ProtoEnum extends Scalar {
  readonly name: string;
  readonly symbols: readonly string[];
}

export type ProtoField = MessageField<Scalar | ProtoEnum>;
export type ProtoMessage = MessageType<Scalar | ProtoEnum>;

interface IntegerEncoding {
  readonly wireType: number;
  read(input: ByteReader): Long;
  write(out: ByteWriter, value: Long): void;
}

const varint: IntegerEncoding = {
  wireType: wireTypes.varint,
  read: (input) => input.varint(),
  write: (out, value) => out.varint(value),
};
const zigzag: IntegerEncoding = {
  wireType: wireTypes.varint,
  read: (input) => input.zigzag(),
  write: (out, value) => out.zigzag(value),
};
const fixed32: IntegerEncoding = {
  wireType: wireTypes.fixed32,
  read: (input) => input.fixed(4).getUint32(0, true),
  write: (out, value) => out.fixed(4, (view) => view.setUint32(0, Number(value), true)),
};
const fixed64: IntegerEncoding = {
  wireType: wireTypes.fixed64,
  read: (input) => input.fixed(8).getBigUint64(0, true),
  write: (out, value) => out.fixed(8, (view) => view.setBigUint64(0, BigInt(value), true)),
};

const low32 = (value: Long) => (typeof value === 'number' ? value : Number(BigInt.asUintN(32, value)));

/** Truncates a decoded integer to its field's type, as Protobuf specifies. */
const casts = {
  int32: (value: Long) => low32(value) | 0,
  uint32: (value: Long) => low32(value) >>> 0,
  int64: (value: Long, options: ValueOptions) =>
    presentLong(typeof value === 'number' ? value : BigInt.asIntN(64, value), options),
  uint64: presentLong,
};

function integer(range: keyof typeof casts, { wireType, read, write }: IntegerEncoding): Scalar {
  const cast = casts[range];
  return {
    kind: range.endsWith('64') ? 'long' : 'number',
    wireType,
    read: (input, options) => cast(read(input), options),
    write: (out, value, options) => write(out, expectInteger(value, range, options)),
  };
}

const scalars: Readonly<Record<string, Scalar>> = {
  int32: integer('int32', varint),
  uint32: integer('uint32', varint),
  sint32: integer('int32', zigzag),
  fixed32: integer('uint32', fixed32),
  sfixed32: integer('int32', fixed32),
  int64: integer('int64', varint),
  uint64: integer('uint64', varint),
  sint64: integer('int64', zigzag),
  fixed64: integer('uint64', fixed64),
  sfixed64: integer('int64', fixed64),
  float: {
    kind: 'number',
    wireType: wireTypes.fixed32,
    read: (input, options) => presentFloat(input.fixed(4).getFloat32(0, true), options),
    write: (out, value, options) => out.fixed(4, (view) => view.setFloat32(0, expectFloat(value, options), true)),
  },
  double: {
    kind: 'number',
    wireType: wireTypes.fixed64,
    read: (input, options) => presentFloat(input.fixed(8).getFloat64(0, true), options),
    write: (out, value, options) => out.fixed(8, (view) => view.setFloat64(0, expectFloat(value, options), true)),
  },
  bool: {
    kind: 'boolean',
    wireType: wireTypes.varint,
    read: (input) => input.varint() > 0,
    write: (out, value) => out.byte(Number(expectBoolean(value))),
  },
  string: {
    kind: 'string',
    wireType: wireTypes.sized,
    read: (input) => input.text(input.varint()),
    write(out, value) {
      const start = out.size;
      out.text(expectString(value));
      out.insertSize(start, 'varint');
    },
  },
  bytes: {
    kind: 'bytes',
    wireType: wireTypes.sized,
    read: (input, options) => presentBytes(input.bytes(input.varint()), options),
    write(out, value, options) {
      const bytes = expectBytes(value, options);
      out.varint(bytes.length);
      out.bytes(bytes);
    },
  },
};

/** A scalar type, or with `values` an enum. An enum value is its name, or its number if the schema has no name for it. */
export function scalarOf(name: string, values?: Enum['value']): Scalar | ProtoEnum {
  if (values === undefined) return scalars[name] as Scalar;
  const numbers = new Map<unknown, number>(values.map((each) => [each.name, each.number]));
  const symbols = values.map((each) => each.name);
  // Of several names for one number, the first counts.
  const names = new Map([...numbers].reverse().map(([symbol, number]) => [number, symbol]));
  return {
    kind: 'enum',
    name,
    symbols,
    wireType: wireTypes.varint,
    read(input) {
      const number = casts.int32(input.varint());
      return names.get(number) ?? number;
    },
    write(out, value) {
      if (typeof value === 'number') out.varint(expectInteger(value, 'int32', {}));
      else out.varint(numbers.get(value) ?? mismatch(`one of ${symbols.join(', ')}`, value));
    },
  };
}
