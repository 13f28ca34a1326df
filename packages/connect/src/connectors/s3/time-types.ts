// The date, time and timestamp types of Kafka Connect, Debezium and Avro. Each value is an integer count of days or of fractions
// of a second.

import type { Schema } from '../../api/records.js';
import { avroOnlyTypes } from '../../converters/avro-mapping.js';
import { logical } from '../postgres/types/names.js';
import { days, microseconds, milliseconds, type Unit as PostgresUnit } from '../postgres/types/temporal.js';

type Unit = 'MILLIS' | 'MICROS' | 'NANOS';

export interface TimeType {
  readonly kind: 'DATE' | 'TIME' | 'TIMESTAMP';
  readonly type: 'int32' | 'int64';
  /** The unit of a time or timestamp. A date has none. */
  readonly unit?: Unit;
  /** Parquet's flag for an instant in UTC. It is false for a local date or time, which has no time zone. */
  readonly isAdjustedToUTC: boolean;
  /** The counts that stand for PostgreSQL's `infinity` and `-infinity`. Only Debezium's types have them. */
  readonly infinities?: PostgresUnit;
  /** Converts a count to whole milliseconds, rounding down. */
  toMs(value: unknown): number;
}

const unitsPerMs = { MILLIS: 1n, MICROS: 1_000n, NANOS: 1_000_000n };

const dayMs = 86_400_000;
const int32Max = 2 ** 31 - 1;
const int64Max = 2n ** 63n - 1n;

function counting(kind: 'TIME' | 'TIMESTAMP', unit: Unit, isAdjustedToUTC = false): TimeType {
  const toMs = (value: unknown) => {
    const count = BigInt(value as number | bigint);
    // Division rounds toward zero, which would move a time just before 1970 into the next day.
    return Number(count / unitsPerMs[unit]) - Number(count % unitsPerMs[unit] < 0n);
  };
  return { kind, type: kind === 'TIME' && unit === 'MILLIS' ? 'int32' : 'int64', unit, isAdjustedToUTC, toMs };
}

const date: TimeType = { kind: 'DATE', type: 'int32', isAdjustedToUTC: false, toMs: (count) => Number(count) * dayMs };

const timeTypes = new Map<string | undefined, TimeType>([
  [logical.connectDate, date],
  [logical.connectTime, counting('TIME', 'MILLIS')],
  [logical.connectTimestamp, counting('TIMESTAMP', 'MILLIS', true)],
  [logical.date, { ...date, infinities: days }],
  [logical.time, counting('TIME', 'MILLIS')],
  [logical.microTime, counting('TIME', 'MICROS')],
  [logical.timestamp, { ...counting('TIMESTAMP', 'MILLIS'), infinities: milliseconds }],
  [logical.microTimestamp, { ...counting('TIMESTAMP', 'MICROS'), infinities: microseconds }],
  ['io.debezium.time.NanoTimestamp', counting('TIMESTAMP', 'NANOS')],
  [avroOnlyTypes['time-micros'], counting('TIME', 'MICROS')],
  [avroOnlyTypes['timestamp-micros'], counting('TIMESTAMP', 'MICROS', true)],
  [avroOnlyTypes['timestamp-nanos'], counting('TIMESTAMP', 'NANOS', true)],
  [avroOnlyTypes['local-timestamp-millis'], counting('TIMESTAMP', 'MILLIS')],
  [avroOnlyTypes['local-timestamp-micros'], counting('TIMESTAMP', 'MICROS')],
  [avroOnlyTypes['local-timestamp-nanos'], counting('TIMESTAMP', 'NANOS')],
]);

/** Returns undefined if the schema is not a date, time or timestamp. */
export function timeTypeOf(schema: Schema | undefined): TimeType | undefined {
  const timeType = timeTypes.get(schema?.name);
  return timeType?.type === schema?.type ? timeType : undefined;
}

/**
 * Returns the count to store in a Parquet column. Throws if it is out of range, because DuckDB fails every query of a column that
 * holds such a count. PostgreSQL's infinities become the largest integer and its negative, which DuckDB reads as infinite.
 */
export function storedCount(count: number | bigint, timeType: TimeType): number | bigint {
  const { kind, type, unit = 'MILLIS', infinities } = timeType;
  const infinity = type === 'int32' ? int32Max : int64Max;
  if (String(count) === infinities?.infinity) return infinity;
  if (String(count) === infinities?.minusInfinity) return -infinity;
  if (kind === 'TIME' && (count < 0 || count > BigInt(dayMs) * unitsPerMs[unit]))
    throw new Error(`the time ${count} is not within a day; its unit is ${unit}`);
  // Query engines convert milliseconds to 64-bit microseconds.
  const max = unit === 'MILLIS' ? int64Max / unitsPerMs.MICROS : int64Max;
  if (count > max || count < -max) throw new Error(`the timestamp ${count} is out of range for its unit, which is ${unit}`);
  return count;
}

/**
 * Converts Debezium's ZonedTimestamp, which is ISO 8601 text, to the count of microseconds to store. Throws if that would change
 * it.
 */
export function zonedTimestampToMicros(text: string): bigint {
  if (text === 'infinity' || text === '-infinity') return text === 'infinity' ? int64Max : -int64Max;
  const [, sign, year = '', rest, fraction = '', zone] =
    /^([+-]?)(\d{4,6})(-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,6})0{0,3})?(Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const timeMs = rest === undefined ? Number.NaN : Date.parse(`${sign || '+'}${year.padStart(6, '0')}${rest}${zone}`);
  if (Number.isNaN(timeMs))
    throw new Error('expected a time in ISO 8601 with a zone, in whole microseconds and before the year 275760');
  return BigInt(timeMs) * unitsPerMs.MICROS + BigInt(fraction.padEnd(6, '0'));
}
