// The logical types of Kafka Connect, Debezium and Avro that count days or fractions of a second.

import type { Schema } from '../../api/records.js';
import { avroOnlyTypes } from '../../converters/avro-mapping.js';
import { logical } from '../postgres/types/names.js';

type Unit = 'MILLIS' | 'MICROS' | 'NANOS';

export interface TimeType {
  readonly kind: 'DATE' | 'TIME' | 'TIMESTAMP';
  readonly type: 'int32' | 'int64';
  /** The unit of a time or timestamp. A date has none. */
  readonly unit?: Unit;
  /** False for a time on a wall clock, without a zone. */
  readonly isAdjustedToUTC: boolean;
  toMs(value: unknown): number;
}

const unitsPerMs = { MILLIS: 1n, MICROS: 1_000n, NANOS: 1_000_000n };

function counting(kind: 'TIME' | 'TIMESTAMP', unit: Unit, isAdjustedToUTC = false): TimeType {
  const toMs = (value: unknown) => {
    const count = BigInt(value as number | bigint);
    // Division rounds toward zero, which would move a time just before 1970 into the next day.
    return Number(count / unitsPerMs[unit]) - Number(count % unitsPerMs[unit] < 0n);
  };
  return { kind, type: kind === 'TIME' && unit === 'MILLIS' ? 'int32' : 'int64', unit, isAdjustedToUTC, toMs };
}

const date: TimeType = { kind: 'DATE', type: 'int32', isAdjustedToUTC: false, toMs: (days) => Number(days) * 86_400_000 };

const timeTypes = new Map<string | undefined, TimeType>([
  [logical.connectDate, date],
  [logical.connectTime, counting('TIME', 'MILLIS')],
  [logical.connectTimestamp, counting('TIMESTAMP', 'MILLIS', true)],
  [logical.date, date],
  [logical.time, counting('TIME', 'MILLIS')],
  [logical.microTime, counting('TIME', 'MICROS')],
  [logical.timestamp, counting('TIMESTAMP', 'MILLIS')],
  [logical.microTimestamp, counting('TIMESTAMP', 'MICROS')],
  ['io.debezium.time.NanoTimestamp', counting('TIMESTAMP', 'NANOS')],
  [avroOnlyTypes['time-micros'], counting('TIME', 'MICROS')],
  [avroOnlyTypes['timestamp-micros'], counting('TIMESTAMP', 'MICROS', true)],
  [avroOnlyTypes['timestamp-nanos'], counting('TIMESTAMP', 'NANOS', true)],
  [avroOnlyTypes['local-timestamp-millis'], counting('TIMESTAMP', 'MILLIS')],
  [avroOnlyTypes['local-timestamp-micros'], counting('TIMESTAMP', 'MICROS')],
  [avroOnlyTypes['local-timestamp-nanos'], counting('TIMESTAMP', 'NANOS')],
]);

export function timeTypeOf(schema: Schema | undefined): TimeType | undefined {
  const timeType = timeTypes.get(schema?.name);
  return timeType?.type === schema?.type ? timeType : undefined;
}
