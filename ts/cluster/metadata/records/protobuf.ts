// Encodes and decodes the records of the cluster's metadata log that records.proto defines. record.ts uses `protobufKinds`, which
// has a type number and a codec for each kind of record.
//
// protobufjs reads and writes the bytes. Its message objects are awkward to use: they inherit default values from a prototype,
// and hold numbers for enums. So a `Converter` translates between such a message and the plain object that generated/schema.ts
// declares, in which an enum is its name in lower case. The converters are built once, from the schema.
//
// Protobuf readers normally skip what they do not know. Every node must derive the same metadata from the log, so here an unknown
// field or enum value is an error.

import { assert } from '@millrace/common/assert';
import { messageOf } from '@millrace/common/result';
import { topicIdBytes } from '@millrace/protocol/ids';
import protobuf from 'protobufjs/light.js';
import { BadField, checkedText, type Kind, toTopicId, UnknownField } from './fields.js';
import { descriptor, kindNumbers, type ProtobufRecord } from './generated/schema.js';

/** Converts one value between its plain form and its protobufjs form. Their types depend on the schema, so they are `unknown`. */
interface Converter {
  toMessage(value: unknown): unknown;
  toPlain(value: unknown): unknown;
}

type Fields = Record<string, unknown>;

/** Most lists are empty, and share this array. */
const emptyList: readonly unknown[] = [];

const unchanged: Converter = { toMessage: (value) => value, toPlain: (value) => value };

const scalars: Readonly<Record<string, Converter>> = {
  bool: unchanged,
  string: { ...unchanged, toMessage: checkedText },
  sint32: integer(-(2 ** 31), 2 ** 31 - 1),
  uint32: integer(0, 2 ** 32 - 1),
  uint64: integer(0, Number.MAX_SAFE_INTEGER),
  // Every `bytes` field of the schema is a topic ID.
  bytes: { toMessage: topicIdBytes, toPlain: toTopicId },
};

// The message `Kinds` is a directory: it has a field for each kind of record, whose field number is the kind's number.
const { fieldsById } = protobuf.Root.fromJSON(descriptor).resolveAll().lookupType('Kinds');

export const protobufKinds: readonly Kind<ProtobufRecord>[] = Object.entries(kindNumbers).map(([type, kind]) => {
  const message = fieldsById[kind]?.resolvedType;
  assert(message instanceof protobuf.Type, 'every kind has a message');
  const { toMessage, toPlain } = messageConverter(message);
  return {
    type: type as ProtobufRecord['type'],
    kind,
    encode: (record, fields) => fields.raw(message.encode(toMessage(record) as Fields).finish()),
    decode: (fields) => ({ type, ...(toPlain(decode(message, fields.raw(fields.remaining))) as Fields) }) as ProtobufRecord,
  };
});

function decode(message: protobuf.Type, bytes: Uint8Array): protobuf.Message {
  const reader = new protobuf.Reader(bytes);
  reader.discardUnknown = false;
  try {
    return message.decode(reader);
  } catch (error) {
    return reject(`${message.name} is malformed: ${messageOf(error)}`);
  }
}

function messageConverter(type: protobuf.Type): Converter {
  const fields = type.fieldsArray.map((field) => ({
    name: field.name,
    isOptional: field.options?.['proto3_optional'] === true,
    converter: fieldConverter(field),
  }));
  return {
    toMessage(plain: Fields) {
      const message: Fields = {};
      for (const { name, isOptional, converter } of fields) {
        const value = plain[name];
        if (!isOptional || value !== undefined) message[name] = converter.toMessage(value);
      }
      return message;
    },
    toPlain(message: Fields | null) {
      if (message === null) return reject(`${type.name} is missing`);
      if (message['$unknowns'] !== undefined) throw new UnknownField(`field in ${type.name}`);
      const plain: Fields = {};
      for (const { name, isOptional, converter } of fields)
        if (!isOptional || Object.hasOwn(message, name)) plain[name] = converter.toPlain(message[name]);
      return plain;
    },
  };
}

function fieldConverter(field: protobuf.Field): Converter {
  const item = itemConverter(field);
  if (field.map)
    return {
      toMessage: (map: Fields) => mapValues(map, item.toMessage),
      toPlain: (map: Fields) => mapValues(map, item.toPlain),
    };
  if (!field.repeated) return item;
  return {
    toMessage: (list: readonly unknown[]) => (list.length === 0 ? emptyList : list.map(item.toMessage)),
    toPlain: (list: readonly unknown[]) => (list.length === 0 ? emptyList : list.map(item.toPlain)),
  };
}

function itemConverter({ resolvedType, type }: protobuf.Field): Converter {
  if (resolvedType instanceof protobuf.Type) return messageConverter(resolvedType);
  if (resolvedType instanceof protobuf.Enum) return enumConverter(resolvedType);
  const scalar = scalars[type];
  assert(scalar !== undefined, `metadata records do not support the type ${type}`);
  return scalar;
}

function enumConverter({ name, values, valuesById }: protobuf.Enum): Converter {
  return {
    toMessage(value: string) {
      const number = values[value.toUpperCase()];
      assert(number !== undefined, () => `${value} is not a ${name}`);
      return number;
    },
    toPlain(number: number) {
      const value = valuesById[number];
      if (value === undefined) throw new UnknownField(`value ${number} of ${name}`);
      return value.toLowerCase();
    },
  };
}

/** A converter that rejects anything but an integer from `min` to `max`, which protobufjs would silently wrap or round. */
function integer(min: number, max: number): Converter {
  const checked = (value: number) =>
    Number.isInteger(value) && value >= min && value <= max ? value : reject(`${value} is not an integer from ${min} to ${max}`);
  return {
    toMessage: checked,
    toPlain: (value: number | { toNumber(): number }) => checked(typeof value === 'number' ? value : value.toNumber()),
  };
}

/** Converts each value of a map. It also sorts the keys, so that equal maps are encoded as equal bytes. */
function mapValues(map: Fields, convert: (value: unknown) => unknown): Fields {
  const keys = Object.keys(map).sort();
  return Object.fromEntries(keys.map((key) => [checkedText(key), convert(map[key])]));
}

function reject(problem: string): never {
  throw new BadField(problem);
}
