// Reads change events, plain records and tombstones into one form.

import type { Schema, SinkRecord } from '../../../api/records.js';
import { parseJson } from '../../../data/json.js';
import { fieldOf, headerOf, isStruct, type Struct, textOf } from '../../../data/values.js';
import { encodingsHeader, parseEncodings } from '../types/encodings.js';
import { keyHeaders, nullColumnsParameter, truncateHeader } from '../types/names.js';
import { BadRecordError } from './bad-record.js';

export interface SinkEvent {
  readonly record: SinkRecord;
  readonly kind: 'write' | 'delete' | 'truncate' | 'tombstone';
  /** Whether the record is in Debezium's envelope, and so has Debezium's encodings even without a schema. */
  readonly isEnvelope: boolean;
  /** Whether a placeholder in `after` stands for the value that the row already has. */
  readonly mayHavePlaceholders: boolean;
  readonly before?: Struct | undefined;
  readonly after?: Struct | undefined;
  readonly rowSchema?: Schema | undefined;
  /** The schemas of the columns that the source lists in a header, because the record has no schema. */
  readonly encodings: ReadonlyMap<string, Schema> | undefined;
  /** The row's new key. An update of a key is a delete and a create, and only that delete has this. */
  readonly newKey?: Struct | undefined;
}

const kindsByOp = new Map<unknown, SinkEvent['kind']>([
  ['c', 'write'],
  ['r', 'write'],
  ['u', 'write'],
  ['d', 'delete'],
  ['t', 'truncate'],
]);

const structOf = (value: unknown) => (isStruct(value) ? value : undefined);

export function eventOf(record: SinkRecord): SinkEvent {
  const { value } = record;
  const encodings = parseHeader(record, encodingsHeader, parseEncodings);
  if (headerOf(record, truncateHeader) !== undefined)
    return { record, encodings, kind: 'truncate', isEnvelope: false, mayHavePlaceholders: false };
  if (value === null) return { record, encodings, kind: 'tombstone', isEnvelope: false, mayHavePlaceholders: false };
  if (!isStruct(value)) throw new BadRecordError('the value is not an object with one field for each column');
  const kind = isStruct(value['source']) ? kindsByOp.get(value['op']) : undefined;
  if (kind === undefined)
    return {
      record,
      encodings,
      kind: 'write',
      isEnvelope: false,
      mayHavePlaceholders: true,
      after: value,
      rowSchema: record.valueSchema,
    };
  const after = structOf(value['after']);
  if (kind === 'write' && after === undefined) throw new BadRecordError('the change event has no "after"');
  return {
    record,
    encodings,
    kind,
    isEnvelope: true,
    mayHavePlaceholders: value['op'] === 'u' || headerOf(record, keyHeaders.oldKey) !== undefined,
    before: structOf(value['before']),
    after,
    rowSchema: fieldOf(record.valueSchema, 'after'),
    newKey: parseHeader(record, keyHeaders.newKey, (header) => structOf(parseJson(textOf(header)))),
  };
}

function parseHeader<Parsed>(
  record: SinkRecord,
  name: string,
  parse: (header: string | Uint8Array) => Parsed,
): Parsed | undefined {
  const header = headerOf(record, name);
  try {
    return header === undefined ? undefined : parse(header);
  } catch (error) {
    throw new BadRecordError(`the header ${name} is invalid: ${(error as Error).message}`);
  }
}

/** Whether the record comes from change data capture. It is in Debezium's envelope, or a transform has taken it out of one. */
export function isCaptured({ isEnvelope, encodings, rowSchema }: SinkEvent): boolean {
  return isEnvelope || encodings !== undefined || rowSchema?.parameters?.[nullColumnsParameter] !== undefined;
}

/**
 * Returns the error for a record that does not fit its table. A plain record is a bad record. A captured row fails the task
 * instead, because all later rows would have the same problem and be dead-lettered too.
 */
export function mismatchError(event: SinkEvent, message: string): Error {
  return isCaptured(event) ? new Error(message) : new BadRecordError(message);
}
