import type { Schema, SchemaType } from '../api/records.js';
import {
  type Annotations,
  annotated,
  annotationsOf,
  elementOf,
  mapOf,
  noEquivalent,
  type SchemaMapping,
  StructNames,
} from './schema-mapping.js';

type Avro = string | Avro[] | AvroObject;

interface AvroObject extends Annotations {
  readonly type: string;
  readonly name?: string;
  readonly namespace?: string;
  readonly fields?: readonly { readonly name: string; readonly type: Avro; readonly default?: null }[];
  readonly items?: Avro;
  readonly values?: Avro;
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
  read(text, references = new Map()) {
    const named = new Map<string, Schema>();
    for (const definition of [...references.values()].flatMap((each) => JSON.parse(each))) {
      try {
        fromAvro(definition, named, '');
      } catch {
        // A type without an equivalent matters only if the schema uses it, which then throws again.
      }
    }
    return fromAvro(JSON.parse(text), named, '');
  },
  keepsRemovedFields: false,
};

function toAvro(schema: Schema, names: StructNames): Avro {
  if (schema.optional) return ['null', toAvro({ ...schema, optional: false }, names)];
  if (schema.type === 'struct') return toRecord(schema, names);
  const annotations = annotationsOf(schema);
  if (schema.type === 'array') return { type: 'array', items: toAvro(elementOf(schema), names), ...annotations };
  if (schema.type === 'map') return { type: 'map', values: toAvro(elementOf(schema), names), ...annotations };
  const type = avroTypes[schema.type] ?? schema.type;
  return Object.keys(annotations).length === 0 ? type : { type, ...annotations, ...logicalTypeOf(schema) };
}

function toRecord(schema: Schema, names: StructNames): Avro {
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

function logicalTypeOf({ name, parameters = {} }: Schema): Omit<AvroObject, 'type'> {
  const logicalType = logicalTypes.find(({ connect }) => connect === name)?.avro;
  if (logicalType === undefined) return {};
  if (logicalType !== 'decimal') return { logicalType };
  return {
    logicalType,
    scale: Number(parameters['scale'] ?? 0),
    precision: Number(parameters['connect.decimal.precision'] ?? defaultPrecision),
  };
}

function fromAvro(avro: Avro, named: Map<string, Schema>, outerNamespace: string): Schema {
  if (typeof avro === 'string')
    return named.get(fullName(avro, outerNamespace)) ?? named.get(avro) ?? { type: connectTypes.get(avro) ?? noEquivalent() };
  if (Array.isArray(avro)) {
    const [only = noEquivalent(), other] = avro.filter((branch) => branch !== 'null');
    return other === undefined ? { ...fromAvro(only, named, outerNamespace), optional: avro.length > 1 } : noEquivalent();
  }
  const name = avro.name && fullName(avro.name, avro.namespace ?? outerNamespace);
  const namespace = name ? name.split('.').slice(0, -1).join('.') : outerNamespace;
  const schema = annotated({ ...(name && { name }), ...fromObject(avro, (inner) => fromAvro(inner, named, namespace)) }, avro);
  if (name) named.set(name, schema);
  return schema;
}

function fromObject(
  { type, fields, items, values, logicalType, scale = 0, precision }: AvroObject,
  convert: (inner: Avro) => Schema,
): Schema {
  if (fields) return { type: 'struct', fields: fields.map((member) => ({ ...convert(member.type), field: member.name })) };
  if (items) return { type: 'array', items: convert(items) };
  if (values) return mapOf(convert(values));
  const name = logicalTypes.find(({ avro }) => avro === logicalType)?.connect;
  const parameters = { scale: String(scale), ...(precision && { 'connect.decimal.precision': String(precision) }) };
  return { ...convert(type), ...(name && { name }), ...(logicalType === 'decimal' && { parameters }) };
}

function fullName(name: string, namespace: string): string {
  return name.includes('.') || namespace === '' ? name : `${namespace}.${name}`;
}
