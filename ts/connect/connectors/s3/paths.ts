// Names a record's file: TOPIC/FIELD=VALUE/TIME/TOPIC+PARTITION+OFFSET.EXTENSION, where the offset is that of the file's first record.

import type { PartitionOffset, SinkRecord } from '../../api/records.js';
import { type Data, fieldOf, isStruct, typeNameOf } from '../../data/values.js';
import { formatTime, parseTime } from '../../transforms/dates.js';
import { timeTypeOf } from './time-types.js';

interface PathSettings {
  readonly 'partition.field.name': readonly string[];
  readonly 'path.format': string;
  readonly 'timestamp.field': string | undefined;
}

/** Query engines read this directory name as null. */
const nullDirectory = '__HIVE_DEFAULT_PARTITION__';
/** S3 allows keys of 1,024 bytes, which includes `topics.dir`. Stores that keep objects in files limit each name in the path. */
const keyLengthMax = 768;
const nameLengthMax = 255;
const year10000Ms = Date.UTC(10_000, 0);

/** Returns the S3 directory for a record. Throws if the record lacks a usable value for a part of the path. */
export function directoryOf(record: SinkRecord, config: PathSettings): string {
  const { 'partition.field.name': fields, 'path.format': format, 'timestamp.field': timeField } = config;
  // A transform can set any topic.
  if (!/^(?!\.\.?$)[\w.-]+$/.test(record.topic)) throw new Error('its topic is not a valid name for a directory');
  const names = [record.topic, ...fields.map((path) => `${encodeURIComponent(path)}=${directoryValue(record, path)}`)];
  if (format !== '') names.push(timeDirectory(timeOf(record, timeField), format));
  return names.join('/');
}

/** Throws if a store could refuse the key, because a committed file that cannot be published would block its partition. */
export function objectKey(directory: string, { topic, partition, offset }: PartitionOffset, extension: string): string {
  const key = `${directory}/${topic}+${partition}+${String(offset).padStart(10, '0')}${extension}`;
  if (key.length > nameLengthMax && (key.length > keyLengthMax || key.split('/').some((name) => name.length > nameLengthMax)))
    throw new Error(`its path is longer than ${keyLengthMax} bytes, or has a name that is longer than ${nameLengthMax}`);
  return key;
}

/** Confluent's `path.format` writes the year as YYYY. */
export function timeDirectory(timeMs: number, format: string): string {
  if (!(timeMs >= Date.parse('0000-01-01') && timeMs < year10000Ms))
    throw new Error(`its time, ${timeMs} ms since 1970, is not in the years 0 to 9999`);
  return formatTime(timeMs, format.replaceAll('YYYY', 'yyyy'));
}

/** The value is null if the field, or an object on the way to it, is null or missing. */
function fieldAt(record: SinkRecord, path: string): Data {
  let { value, valueSchema: schema } = record;
  for (const name of path.split('.')) {
    if (value !== null && !isStruct(value))
      throw new Error(`it has ${typeNameOf(value)} instead of an object with the field ${path}`);
    value = value !== null && Object.hasOwn(value, name) ? (value[name] ?? null) : null;
    schema = fieldOf(schema, name);
  }
  return { value, schema };
}

function directoryValue(record: SinkRecord, path: string): string {
  const { value, schema } = fieldAt(record, path);
  if (value === null) return nullDirectory;
  const timeType = timeTypeOf(schema);
  if (timeType?.kind === 'DATE') return timeDirectory(timeType.toMs(value), 'yyyy-MM-dd');
  if (typeof value === 'object' || timeType !== undefined)
    throw new Error(`the field ${path} cannot name a directory, because it is not a string, a number, a boolean or a date`);
  return encodeURIComponent(String(value));
}

/** A tombstone has no fields, so it is placed by its own timestamp. */
function timeOf(record: SinkRecord, path: string | undefined): number {
  if (path === undefined || record.value === null) {
    if (record.timestamp === undefined) throw new Error('it has no timestamp; set timestamp.field, or an empty path.format');
    return record.timestamp;
  }
  const { value, schema } = fieldAt(record, path);
  if (typeof value === 'string') return parseTime(value);
  const timeType = timeTypeOf(schema);
  if ((typeof value !== 'number' && typeof value !== 'bigint') || timeType?.kind === 'TIME')
    throw new Error(`the field ${path} is missing, or is not a date, a timestamp, ISO 8601 text or milliseconds since 1970`);
  return timeType?.toMs(value) ?? Number(value);
}
