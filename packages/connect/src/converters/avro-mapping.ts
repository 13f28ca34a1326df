// Translates between Connect schemas and Avro schemas, for the `avro` converter (registry-converter.ts). What Avro cannot
// express, such as `int16` or a schema's parameters, is kept in `connect.*` attributes, as Confluent's converter does.

import { type AvroType, type AvroUnion, parseAvro } from '@millrace/protocol/schemas/avro';
import { plainJson } from '@millrace/protocol/schemas/json';
import type { Schema, SchemaType } from '../api/records.js';
import {
  type Annotations,
  annotated,
  annotationsOf,
  type Converted,
  convertOnce,
  elementOf,
  mapOf,
  noEquivalent,
  type SchemaMapping,
  StructNames,
} from './schema-mapping.js';

interface LogicalType {
  readonly logicalType?: string;
  readonly scale?: number;
  readonly precision?: number;
}

const avroTypes: Partial<Record<SchemaType, string>> = { int8: 'int', int16: 'int', int32: 'int', int64: 'long' };
const connectTypes = new Map<string, SchemaType>([
  ['boolean', 'boolean'],
  ['int', 'int32'],
  ['long', 'int64'],
  ['float', 'float'],
  ['double', 'double'],
  ['string', 'string'],
  ['enum', 'string'],
  ['bytes', 'bytes'],
  ['fixed', 'bytes'],
]);
/** Schema names for Avro's logical types that Kafka Connect lacks. */
export const avroOnlyTypes = {
  'time-micros': 'org.apache.avro.TimeMicros',
  'timestamp-micros': 'org.apache.avro.TimestampMicros',
  'timestamp-nanos': 'org.apache.avro.TimestampNanos',
  'local-timestamp-millis': 'org.apache.avro.LocalTimestampMillis',
  'local-timestamp-micros': 'org.apache.avro.LocalTimestampMicros',
  'local-timestamp-nanos': 'org.apache.avro.LocalTimestampNanos',
} as const;
const logicalTypes = [
  { avro: 'decimal', connect: 'org.apache.kafka.connect.data.Decimal' },
  { avro: 'date', connect: 'org.apache.kafka.connect.data.Date' },
  { avro: 'time-millis', connect: 'org.apache.kafka.connect.data.Time' },
  { avro: 'timestamp-millis', connect: 'org.apache.kafka.connect.data.Timestamp' },
  ...Object.entries(avroOnlyTypes).map(([avro, connect]) => ({ avro, connect })),
];
const defaultPrecision = 64;

export const mapping: SchemaMapping = {
  write: (schema) => JSON.stringify(toAvro({ ...schema, optional: false }, new StructNames())),
  read: (text, references = new Map()) => fromAvro(parseAvro({ text, references }, 'lenient').root, new Map()),
  keepsRemovedFields: false,
};

function toAvro(schema: Schema, names: StructNames): string | object {
  if (schema.optional) return ['null', toAvro({ ...schema, optional: false }, names)];
  if (schema.type === 'struct') return toRecord(schema, names);
  const annotations = annotationsOf(schema);
  if (schema.type === 'array') return { type: 'array', items: toAvro(elementOf(schema), names), ...annotations };
  if (schema.type === 'map') return { type: 'map', values: toAvro(elementOf(schema), names), ...annotations };
  const type = avroTypes[schema.type] ?? schema.type;
  return Object.keys(annotations).length === 0 ? type : { type, ...annotations, ...logicalTypeOf(schema) };
}

function toRecord(schema: Schema, names: StructNames): string | object {
  // Avro would look for a name without a namespace in that of the enclosing record.
  const wanted = schema.name?.includes('.') ? schema.name : `io.confluent.connect.avro.${schema.name ?? 'ConnectDefault'}`;
  const { name, isNew } = names.assign(wanted, schema.fields);
  if (!isNew) return name;
  const fields = (schema.fields ?? []).map((member) => ({
    name: member.field,
    type: toAvro(member, names),
    ...(member.optional && { default: null }),
  }));
  return { type: 'record', name, fields, ...annotationsOf(schema) };
}

function logicalTypeOf({ name, parameters = {} }: Schema): LogicalType {
  const logicalType = logicalTypes.find(({ connect }) => connect === name)?.avro;
  if (logicalType === undefined) return {};
  if (logicalType !== 'decimal') return { logicalType };
  return {
    logicalType,
    scale: Number(parameters['scale'] ?? 0),
    precision: Number(parameters['connect.decimal.precision'] ?? defaultPrecision),
  };
}

function fromAvro(type: AvroType, converted: Converted): Schema {
  if (type.kind === 'union') {
    const [only = noEquivalent(), other] = type.branches.filter(({ kind }) => kind !== 'null');
    return other === undefined ? { ...fromAvro(only, converted), optional: type.branches.length > 1 } : noEquivalent();
  }
  return convertOnce(type, converted, () => {
    const annotations = plainJson(new Map([...type.attributes].filter(([key]) => key.startsWith('connect.')))) as Annotations;
    return annotated({ ...('name' in type && { name: type.fullName }), ...fromContents(type, converted) }, annotations);
  });
}

function fromContents(type: Exclude<AvroType, AvroUnion>, converted: Converted): Schema {
  if (type.kind === 'record')
    return {
      type: 'struct',
      fields: [...type.fields].map(([field, member]) => ({ ...fromAvro(member.type, converted), field })),
    };
  if (type.kind === 'array') return { type: 'array', items: fromAvro(type.element, converted) };
  if (type.kind === 'map') return mapOf(fromAvro(type.element, converted));
  const { logicalType, scale = 0, precision } = plainJson(type.attributes) as LogicalType;
  const name = logicalTypes.find(({ avro }) => avro === logicalType)?.connect;
  const parameters = { scale: String(scale), ...(precision && { 'connect.decimal.precision': String(precision) }) };
  return {
    type: connectTypes.get(type.kind) ?? noEquivalent(),
    ...(name && { name }),
    ...(logicalType === 'decimal' && { parameters }),
  };
}
