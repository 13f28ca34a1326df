// JSON without a schema does not show the scale of a decimal or the unit of a time, and a migration can change either. The source
// therefore names them in a header of each such record: {"price":"decimal:2","created":"microTimestamp","days":"date[]"}.

import type { Header, Schema, SourceRecord } from '../../../api/records.js';
import { fieldOf, perSchema, textOf } from '../../../data/values.js';
import { logical, nullColumnsParameter } from './names.js';

export const encodingsHeader = '__millrace.encodings';

/** The field name that the encodings header uses for a record key that is a single value instead of a struct. */
export const wholeKey = '';

interface Encoding extends Pick<Schema, 'type' | 'name'> {
  /** The schema parameter, such as a decimal's scale, whose value the header writes after the encoding's name and a colon. */
  readonly parameter?: string;
}

const encodings = new Map<string, Encoding>([
  ['decimal', { type: 'bytes', name: logical.decimal, parameter: 'scale' }],
  ['bits', { type: 'bytes', name: logical.bits, parameter: 'length' }],
  ['variableDecimal', { type: 'struct', name: logical.variableDecimal }],
  ['date', { type: 'int32', name: logical.date }],
  ['time', { type: 'int32', name: logical.time }],
  ['microTime', { type: 'int64', name: logical.microTime }],
  ['timestamp', { type: 'int64', name: logical.timestamp }],
  ['microTimestamp', { type: 'int64', name: logical.microTimestamp }],
  ['zonedTimestamp', { type: 'string', name: logical.zonedTimestamp }],
  ['microDuration', { type: 'int64', name: logical.microDuration }],
  ['connectDate', { type: 'int32', name: logical.connectDate }],
  ['connectTime', { type: 'int32', name: logical.connectTime }],
  ['connectTimestamp', { type: 'int64', name: logical.connectTimestamp }],
  ['bytes', { type: 'bytes' }],
  ['float', { type: 'float' }],
]);

/** Returns one column's entry in the header, such as `decimal:2`, or undefined if its JSON value needs no explanation. */
function formatEncoding(schema: Schema): string | undefined {
  if (schema.items !== undefined) return formatEncoding(schema.items)?.concat('[]');
  const [label, encoding] = [...encodings].find(([, { type, name }]) => type === schema.type && name === schema.name) ?? [];
  return encoding?.parameter === undefined ? label : `${label}:${schema.parameters?.[encoding.parameter]}`;
}

function parseEncoding(text: string): Schema {
  if (text.endsWith('[]')) return { type: 'array', items: parseEncoding(text.slice(0, -2)) };
  const [label = '', argument = ''] = text.split(':');
  const encoding = encodings.get(label);
  if (encoding === undefined) throw new Error(`the encoding ${label} is unknown`);
  const { parameter, ...schema } = encoding;
  return parameter === undefined ? schema : { ...schema, parameters: { [parameter]: argument } };
}

const noFields: Schema = { type: 'struct' };

const headerBySchemas = perSchema((value) =>
  perSchema((key): Header => {
    const keyFields = key.type === 'struct' ? (key.fields ?? []) : [{ ...key, field: wholeKey }];
    // A transform may have replaced the envelope with its row. That row can have columns named `after` and `before`.
    const isEnvelope = fieldOf(value, 'op') !== undefined && fieldOf(value, 'source') !== undefined;
    const rowInEnvelope = fieldOf(value, 'after')?.fields ?? fieldOf(value, 'before')?.fields;
    const row = (isEnvelope ? rowInEnvelope : undefined) ?? value.fields ?? [];
    const entries = [...keyFields, ...row].map((column) => [column.field, formatEncoding(column)]);
    return { key: encodingsHeader, value: JSON.stringify(Object.fromEntries(entries)) };
  }),
);

export function encodingsHeaderOf({ keySchema = noFields, valueSchema = noFields }: SourceRecord): Header {
  return headerBySchemas(valueSchema)(keySchema);
}

/**
 * Returns the header for a record of the source. An empty header tells a sink that the record is a captured row. It is therefore
 * left out if a transform has replaced the row with something else, such as an outbox event.
 */
export function sourceHeaderOf(record: SourceRecord): Header | undefined {
  const { value, valueSchema } = record;
  const header = encodingsHeaderOf(record);
  const isRow = (schema: Schema | undefined) => schema?.parameters?.[nullColumnsParameter] !== undefined;
  return header.value !== '{}' || value === null || isRow(valueSchema) || isRow(fieldOf(valueSchema, 'after'))
    ? header
    : undefined;
}

/** Caches the last parsed encodings header, because consecutive records nearly always have the same one. */
let lastParsed: { readonly text: string; readonly schemas: ReadonlyMap<string, Schema> } | undefined;

/** Parses the `__millrace.encodings` header into the schemas of the columns that it lists. Throws if the header is invalid. */
export function parseEncodings(header: string | Uint8Array): ReadonlyMap<string, Schema> {
  const text = textOf(header);
  if (lastParsed?.text === text) return lastParsed.schemas;
  const entries = Object.entries(JSON.parse(text));
  lastParsed = { text, schemas: new Map(entries.map(([column, encoding]) => [column, parseEncoding(String(encoding))])) };
  return lastParsed.schemas;
}
