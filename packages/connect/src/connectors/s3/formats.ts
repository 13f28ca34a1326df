// Turns records into rows, and rows into Parquet files or JSON lines in memory.

import { gzipSync } from 'node:zlib';
import { ByteWriter, ParquetWriter } from 'hyparquet-writer';
import { rawJson, type Schema, type SchemaField, type SinkRecord } from '../../api/records.js';
import { stringifyJson } from '../../data/json.js';
import { fieldOf, isStruct, perSchema, type Struct } from '../../data/values.js';
import { logical } from '../postgres/types/names.js';
import { decimalText, isDecimal } from '../postgres/types/numbers.js';
import { contentOf } from '../record-format.js';
import type { S3SinkConfig } from './config.js';
import { anyJson, hasFields, ParquetColumns } from './parquet-columns.js';

/** Returns a value as JSON in which decimals are numbers with all of their digits. Their bytes in base64 would lack the scale. */
function jsonWithDecimals(value: unknown, schema: Schema | undefined): string {
  return stringifyJson(withDecimals(value, schema));
}

function withDecimals(value: unknown, schema: Schema | undefined): unknown {
  if (schema === undefined || value === null || value === undefined) return value;
  if (isDecimal(schema)) return rawJson(decimalText(value, schema));
  if (Array.isArray(value)) return value.map((item) => withDecimals(item, schema.items));
  if (!isStruct(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, member]) => [name, withDecimals(member, schema.values ?? fieldOf(schema, name))]),
  );
}

/** A record that has been checked and converted for a file. */
export interface Row {
  readonly layout: Layout;
  /** A line of JSON, or an object with a value for each Parquet column. */
  readonly content: unknown;
  /** The names of the top-level columns that a query engine sees. */
  readonly columns: readonly string[];
}

/** The structure of a file: JSON lines, or Parquet with one particular schema. */
interface Layout {
  /** Rows can share a file if their layouts have the same ID. */
  readonly id: string;
  /** Converts a value to a row's content. Throws if the layout cannot hold the value. */
  convert(value: unknown, schema: Schema): unknown;
  columnsOf(value: unknown): readonly string[];
  open(config: S3SinkConfig): OpenFile;
}

interface Encoder {
  /** Appends rows to the file. */
  write(rows: readonly unknown[]): void;
  finish(): void;
}

/**
 * The memory that a file's rows may use before they are encoded, as one row group in Parquet. It limits how long encoding blocks
 * the thread.
 */
const pendingSizeMax = 8 * 2 ** 20;
/**
 * The bytes that each open file counts for even if it is empty, so that the limits on buffered bytes also limit the number of
 * files.
 */
const fileOverhead = 16 * 1024;
const parquetCodecs = { snappy: 'SNAPPY', gzip: 'GZIP', none: 'UNCOMPRESSED' } as const;
const parquetExtensions = { snappy: '.snappy.parquet', gzip: '.gz.parquet', none: '.parquet' };

export function extensionOf(config: S3SinkConfig): string {
  if (config['format.class'] === 'parquet') return parquetExtensions[config['parquet.codec']];
  return config['s3.compression.type'] === 'gzip' ? '.json.gz' : '.json';
}

/** A file that is being built in memory. */
export class OpenFile {
  readonly #output = new ByteWriter();
  readonly #encoder: Encoder;
  readonly #overhead: number;
  #pending: unknown[] = [];
  #pendingSize = 0;

  constructor(createEncoder: (output: ByteWriter) => Encoder, schemaSize = 0) {
    this.#encoder = createEncoder(this.#output);
    this.#overhead = fileOverhead + schemaSize;
  }

  /** An estimate of the memory that the file uses. */
  get size(): number {
    return this.#overhead + this.#output.offset + this.#pendingSize;
  }

  add(row: unknown): void {
    this.#pending.push(row);
    this.#pendingSize += memorySizeOf(row);
    if (this.#pendingSize >= pendingSizeMax) this.#encodePending();
  }

  finish(): Uint8Array {
    if (this.#pending.length > 0) this.#encodePending();
    this.#encoder.finish();
    return this.#output.getBytes();
  }

  #encodePending(): void {
    this.#encoder.write(this.#pending);
    this.#pending = [];
    this.#pendingSize = 0;
  }
}

/** Estimates the bytes that a value uses on the JavaScript heap. */
function memorySizeOf(value: unknown): number {
  if (typeof value === 'string') return 32 + value.length;
  if (value instanceof Uint8Array) return 192 + value.length;
  if (typeof value !== 'object' || value === null) return 32;
  return Object.values(value).reduce((sum: number, member) => sum + memorySizeOf(member), 96);
}

/** Converts the records of one partition to rows. */
export class RowFormatter {
  // The schemas of the previous record. A null key or value has no schema and uses these, so that a tombstone needs no file of
  // its own.
  #keySchema = absent;
  #valueSchema = absent;

  /** Returns the row for a record. Throws if the record does not fit the file format. */
  format(record: SinkRecord, { content, 'format.class': format }: S3SinkConfig): Row {
    const keySchema = record.key === null ? this.#keySchema : (record.keySchema ?? anyJson);
    const valueSchema = record.value === null ? this.#valueSchema : (record.valueSchema ?? anyJson);
    const schema = content === 'record' ? recordSchemas(keySchema)(valueSchema) : valueSchema;
    const layout = format === 'json' ? jsonLayout : parquetLayouts(schema);
    const value = contentOf(record, content);
    const row = { layout, content: layout.convert(value, schema), columns: layout.columnsOf(value) };
    this.#keySchema = keySchema;
    this.#valueSchema = valueSchema;
    return row;
  }
}

/** The schema of a key or value that has only been null so far. It gets no column, because its type is unknown. */
const absent: Schema = { type: 'struct' };

/** Returns the schema of a row with `content=record`, given the key's schema and then the value's. The results are cached. */
const recordSchemas = perSchema((key) =>
  perSchema((value): Schema => {
    const column = (field: string, schema: Schema): SchemaField[] => (schema === absent ? [] : [{ ...schema, field }]);
    const fields: SchemaField[] = [
      { field: 'topic', type: 'string' },
      { field: 'partition', type: 'int32' },
      { field: 'offset', type: 'int64' },
      { field: 'timestamp', type: 'int64', name: logical.connectTimestamp },
      ...column('key', key),
      ...column('value', value),
      { field: 'headers', type: 'map', keys: { type: 'string' }, values: { type: 'string' } },
    ];
    return { type: 'struct', fields };
  }),
);

const jsonLayout: Layout = {
  id: 'json',
  convert: jsonWithDecimals,
  columnsOf: (value) => (isStruct(value) ? Object.keys(value) : []),
  open: (config) => new OpenFile((output) => jsonEncoder(output, config['s3.compression.type'] === 'gzip')),
};

/** Encodes rows as JSON lines. Each write is compressed separately, since concatenated gzip streams form a valid gzip file. */
function jsonEncoder(output: ByteWriter, isCompressed: boolean): Encoder {
  return {
    write(lines) {
      const bytes = Buffer.from(`${lines.join('\n')}\n`);
      output.appendBytes(isCompressed ? gzipSync(bytes) : bytes);
    },
    finish: () => undefined,
  };
}

/** Returns the Parquet layout for a record schema: one column per field of a struct, or else a single column named `value`. */
const parquetLayouts = perSchema((schema): Layout => {
  const isRow = hasFields(schema);
  const columns = new ParquetColumns(isRow ? (schema.fields ?? []) : [{ ...schema, field: 'value' }]);
  const id = JSON.stringify(columns.elements);
  return {
    id,
    convert: (value) => columns.convert(isRow ? value : { value }),
    columnsOf: () => columns.names,
    open: (config) => new OpenFile((output) => parquetEncoder(output, columns, config['parquet.codec']), id.length),
  };
});

function parquetEncoder(writer: ByteWriter, { elements, names }: ParquetColumns, codec: S3SinkConfig['parquet.codec']): Encoder {
  const parquet = new ParquetWriter({ writer, schema: elements, codec: parquetCodecs[codec], compressors: { GZIP: gzipSync } });
  // These methods return a promise only if the writer is asynchronous, which ByteWriter is not.
  return {
    write(rows) {
      const columnData = names.map((name) => ({ name, data: rows.map((row) => (row as Struct)[name]) }));
      void parquet.write({ columnData, rowGroupSize: rows.length });
    },
    finish: () => void parquet.finish(),
  };
}
