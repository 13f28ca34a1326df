// The codecs of the kinds in records.proto. protobufjs reads and writes the bytes. Its messages inherit their defaults and hold
// numbers for enums, so each is converted to and from the plain value that generated/schema.ts declares.
//
// Protobuf readers normally skip what they do not know. Every node must build the same image, so here an unknown field or enum
// value is an error.

import { assert } from '@millrace/common/assert';
import { messageOf } from '@millrace/common/result';
import { topicIdBytes } from '@millrace/protocol/ids';
import protobuf from 'protobufjs/light.js';
import { BadField, checkedText, type Kind, toTopicId, UnknownField } from './fields.js';
import { descriptor, kindNumbers, type ProtobufRecord } from './generated/schema.js';

/** The schema decides the types of both sides. */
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
  bytes: { toMessage: topicIdBytes, toPlain: toTopicId },
};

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

/** protobufjs would silently wrap or round a number outside this range. */
function integer(min: number, max: number): Converter {
  const checked = (value: number) =>
    Number.isInteger(value) && value >= min && value <= max ? value : reject(`${value} is not an integer from ${min} to ${max}`);
  return {
    toMessage: checked,
    toPlain: (value: number | { toNumber(): number }) => checked(typeof value === 'number' ? value : value.toNumber()),
  };
}

/** Also sorts the keys, so that equal maps have equal bytes. */
function mapValues(map: Fields, convert: (value: unknown) => unknown): Fields {
  const keys = Object.keys(map).sort();
  return Object.fromEntries(keys.map((key) => [checkedText(key), convert(map[key])]));
}

function reject(problem: string): never {
  throw new BadField(problem);
}
