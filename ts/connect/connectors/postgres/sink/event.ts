// Reads change events, plain records and tombstones into one form.

import type { Schema, SinkRecord } from '../../../api/records.js';
import { parseJson } from '../../../data/json.js';
import { isStruct, perSchema, type Struct } from '../../../data/values.js';
import { keyHeaders } from '../types/names.js';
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
  /** Set on the delete event that starts a key change. */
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
const headerOf = (record: SinkRecord, name: string) => record.headers?.find((header) => header.key === name)?.value ?? undefined;

const fieldsOf = perSchema((struct) => new Map(struct.fields?.map((field) => [field.field, field])));

export function fieldOf(struct: Schema | undefined, name: string): Schema | undefined {
  return struct && fieldsOf(struct).get(name);
}

export function eventOf(record: SinkRecord): SinkEvent {
  const { value } = record;
  if (value === null) return { record, kind: 'tombstone', isEnvelope: false, mayHavePlaceholders: false };
  if (!isStruct(value)) throw new BadRecordError('the value is not an object with one field for each column');
  const kind = isStruct(value['source']) ? kindsByOp.get(value['op']) : undefined;
  if (kind === undefined)
    return { record, kind: 'write', isEnvelope: false, mayHavePlaceholders: true, after: value, rowSchema: record.valueSchema };
  const after = structOf(value['after']);
  if (kind === 'write' && after === undefined) throw new BadRecordError('the change event has no "after"');
  return {
    record,
    kind,
    isEnvelope: true,
    mayHavePlaceholders: value['op'] === 'u' || headerOf(record, keyHeaders.oldKey) !== undefined,
    before: structOf(value['before']),
    after,
    rowSchema: fieldOf(record.valueSchema, 'after'),
    newKey: newKeyOf(record),
  };
}

function newKeyOf(record: SinkRecord): Struct | undefined {
  const header = headerOf(record, keyHeaders.newKey);
  try {
    return header === undefined ? undefined : structOf(parseJson(Buffer.from(header).toString()));
  } catch {
    throw new BadRecordError(`the header ${keyHeaders.newKey} is not JSON`);
  }
}
