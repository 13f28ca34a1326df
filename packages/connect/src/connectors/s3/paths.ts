// Builds the S3 key of a record's file: TOPIC/FIELD=VALUE/TIME/TOPIC+PARTITION+OFFSET.EXTENSION. The offset is that of the file's
// first record.

import type { PartitionOffset, SinkRecord } from '../../api/records.js';
import { type Data, fieldOf, isNumeric, isStruct, typeNameOf } from '../../data/values.js';
import { formatTime, parseTime } from '../../transforms/dates.js';
import { isDeletedRow } from '../../transforms/new-record-state.js';
import { timeTypeOf } from './time-types.js';
import { wrappedScalarOf } from './well-known-types.js';

interface PathSettings {
  readonly content: 'value' | 'record';
  readonly 'partition.field.name': readonly string[];
  readonly 'path.format': string;
  readonly 'timestamp.field': string | undefined;
}

/** The directory value for a null field. Query engines read it as null. */
const nullDirectory = '__HIVE_DEFAULT_PARTITION__';
/** The longest key below `topics.dir`. S3 allows 1,024 bytes, of which `topics.dir` may take 256. */
const keyLengthMax = 768;
/** The longest name between two slashes. Stores that keep each object in a file have this limit. */
const nameLengthMax = 255;
const year10000Ms = Date.UTC(10_000, 0);

/** Returns the S3 directory for a record. Throws if the record lacks a usable value for a part of the path. */
export function directoryOf(record: SinkRecord, config: PathSettings): string {
  const { 'partition.field.name': fields, 'path.format': format, 'timestamp.field': timeField } = config;
  // The topic must be checked, because a transform can set it to any text.
  if (!/^(?!\.\.?$)[\w.-]+$/.test(record.topic)) throw new Error('its topic is not a valid name for a directory');
  const names = [record.topic, ...fields.map((path) => `${encodeURIComponent(path)}=${directoryValue(record, path)}`)];
  if (format !== '') names.push(timeDirectory(timeOf(record, timeField), format));
  return names.join('/');
}

/**
 * Returns a function that throws if one of a row's columns has the name of a NAME=VALUE directory, ignoring case. Query engines
 * would show the directory's value in place of the column's. A partition field's own column is allowed, because it has the same
 * value.
 */
export function hiddenColumnCheck(config: PathSettings): (columns: readonly string[]) => void {
  const timeDirectories = timeDirectory(0, config['path.format']).split('/');
  const timeNames = timeDirectories.filter((name) => name.includes('=')).map((name) => name.slice(0, name.indexOf('=')));
  const fields = config['partition.field.name'];
  const directoryNames = new Set([...timeNames, ...fields].map((name) => name.toLowerCase()));
  const allowed = new Set(config.content === 'value' ? fields.filter((name) => !timeNames.includes(name)) : []);
  return (columns) => {
    const hidden = columns.find((column) => directoryNames.has(column.toLowerCase()) && !allowed.has(column));
    if (hidden === undefined) return;
    const advice = 'change path.format or partition.field.name, or rename the field';
    throw new Error(`query engines would show a directory's value in place of the column ${hidden}; ${advice}`);
  };
}

/**
 * Returns a file's S3 object key. Throws if S3 might reject the key, because a file that cannot be uploaded would block its
 * partition.
 */
export function objectKey(directory: string, { topic, partition, offset }: PartitionOffset, extension: string): string {
  const key = `${directory}/${topic}+${partition}+${String(offset).padStart(10, '0')}${extension}`;
  if (key.length > nameLengthMax && (key.length > keyLengthMax || key.split('/').some((name) => name.length > nameLengthMax)))
    throw new Error(`its path is longer than ${keyLengthMax} bytes, or has a name that is longer than ${nameLengthMax}`);
  return key;
}

/**
 * Formats a time with `path.format`. That setting spells the year as YYYY, as in Confluent's sink, but `formatTime` expects yyyy.
 */
export function timeDirectory(timeMs: number, format: string): string {
  if (!(timeMs >= Date.parse('0000-01-01') && timeMs < year10000Ms))
    throw new Error(`its time, ${timeMs} ms since 1970, is not in the years 0 to 9999`);
  return formatTime(timeMs, format.replaceAll('YYYY', 'yyyy'));
}

/**
 * Returns the field at a dotted path in the record's value. Its value is null if the field or one of its parents is null or
 * missing.
 */
function fieldAt(record: SinkRecord, path: string): Data {
  let { value, valueSchema: schema } = record;
  for (const name of path.split('.')) {
    if (value !== null && !isStruct(value))
      throw new Error(`it has ${typeNameOf(value)} instead of an object with the field ${path}`);
    value = value !== null && Object.hasOwn(value, name) ? (value[name] ?? null) : null;
    schema = fieldOf(schema, name);
  }
  const wrapped = value === null || schema === undefined ? undefined : wrappedScalarOf(schema);
  return wrapped === undefined ? { value, schema } : { value: wrapped.unwrap(value), schema: wrapped.schema };
}

/** Returns the VALUE of a partition field's NAME=VALUE directory, percent-encoded. */
function directoryValue(record: SinkRecord, path: string): string {
  const { value, schema } = fieldAt(record, path);
  if (value === null) return nullDirectory;
  // Encoding the first underscore keeps this text from being read as null.
  if (value === nullDirectory) return nullDirectory.replace('_', '%5F');
  const timeType = timeTypeOf(schema);
  if (timeType?.kind === 'DATE') return timeDirectory(timeType.toMs(value), 'yyyy-MM-dd');
  if ((typeof value === 'object' && !isNumeric(value)) || timeType !== undefined)
    throw new Error(`the field ${path} cannot name a directory, because it is not a string, a number, a boolean or a date`);
  return encodeURIComponent(String(value));
}

/**
 * Returns the time for `path.format` in milliseconds. A tombstone or a deleted row without that field uses the record's
 * timestamp.
 */
function timeOf(record: SinkRecord, path: string | undefined): number {
  if (path === undefined || record.value === null || (isDeletedRow(record.value) && fieldAt(record, path).value === null)) {
    if (record.timestamp === undefined) throw new Error('it has no timestamp; set timestamp.field, or an empty path.format');
    return record.timestamp;
  }
  const { value, schema } = fieldAt(record, path);
  if (typeof value === 'string') return parseTime(value);
  const timeType = timeTypeOf(schema);
  if (!isNumeric(value) || timeType?.kind === 'TIME')
    throw new Error(`the field ${path} is missing, or is not a date, a timestamp, ISO 8601 text or milliseconds since 1970`);
  return timeType?.toMs(value) ?? Number(value);
}
