// Turns each event of the PostgreSQL sink into operations on its table. An event (event.ts) is a record that has been classified
// as a write, a delete, a truncate or a tombstone. task.ts then combines the operations (grouping.ts) and runs them
// (statements.ts).
//
// A record is "captured" if it comes from change data capture, either in Debezium's envelope with `before` and `after`, or
// unwrapped by a transform. Any other record is "plain". A "placeholder" stands for a large (TOAST) value that an update left
// unchanged, and that PostgreSQL therefore did not log. "Encodings" are the scales and time units of the columns, which the
// source puts in a header if the record has no schema.

import type { Schema } from '../../../api/records.js';
import { fieldOf, isStruct, type Struct } from '../../../data/values.js';
import { isDeletedRow } from '../../../transforms/new-record-state.js';
import { wholeKey } from '../types/encodings.js';
import { logical } from '../types/names.js';
import { isPlaceholder } from '../types/placeholder.js';
import { BadRecordError } from './bad-record.js';
import type { SinkConfig } from './config.js';
import { isCaptured, mismatchError, type SinkEvent } from './event.js';
import type { Target, TargetColumn } from './target.js';
import { InexactError, toText, unknownScaleError } from './values.js';

/** Values in PostgreSQL's text format, by column name. */
export type Values = ReadonlyMap<string, string | null>;

export interface Operation {
  /**
   * - `upsert` inserts a row, or updates the row with its key.
   * - `patch` updates a row that must exist, because the event lacks some of its values.
   * - `delete` removes the row with a key.
   * - `delete-equal` removes one row with exactly these values from a table without a key.
   * - `move` changes a row's key to `newKey`.
   */
  readonly kind: 'upsert' | 'patch' | 'delete' | 'delete-equal' | 'move' | 'truncate';
  readonly target: Target;
  readonly values: Values;
  readonly newKey?: Values;
}

/**
 * Returns the operations that apply an event. `isOrdered` is true if the topic has one partition, so that events with different
 * keys arrive in their original order.
 */
export function operationsOf(event: SinkEvent, target: Target, config: SinkConfig, isOrdered: boolean): Operation[] {
  if (event.kind === 'truncate') return config['truncate.enabled'] ? [truncateOf(event, target, isOrdered)] : [];
  if (event.isEnvelope) assertSameKey(event, target);
  if (event.kind === 'write') return writesOf(event, target);
  if (!config['delete.enabled']) return [];
  if (event.kind === 'tombstone' && event.record.key === null) return [];
  const deletion = deletionOf(event, target);
  if (event.newKey === undefined || !isOrdered || !target.key.every((name) => isWritable(target, name))) return [deletion];
  // The source reports a changed key as a delete event with `newKey`, and then a create event. That may have placeholders for
  // unchanged values, so the row is moved instead of deleted, which keeps them.
  return [{ ...deletion, kind: 'move', newKey: keyValuesOf(event, event.newKey, target) }];
}

function truncateOf({ record }: SinkEvent, target: Target, isOrdered: boolean): Operation {
  if (isDeletedRow(record.value))
    throw new Error(
      `the table of ${record.topic} was truncated, but ${target.name} keeps deleted rows. Mark them yourself, and set truncate.enabled=false`,
    );
  if (isOrdered) return { kind: 'truncate', target, values: new Map() };
  const advice = 'Use a topic with one partition, or set truncate.enabled=false';
  throw new Error(`a truncate event in ${record.topic} cannot be ordered against the topic's other partitions. ${advice}`);
}

/** Throws unless the table has the same key columns as the events. Otherwise updates and deletes would affect the wrong rows. */
function assertSameKey({ record: { key, topic } }: SinkEvent, target: Target): void {
  if (!isStruct(key)) return;
  const names = Object.keys(key);
  if (names.length === target.key.length && names.every((name) => target.key.includes(name))) return;
  throw new Error(
    `the events in ${topic} have the key (${names}), but ${target.name} has (${target.key}). Give it the same primary key`,
  );
}

function writesOf(event: SinkEvent, target: Target): Operation[] {
  const { after = {}, before, record } = event;
  const names = Object.keys(after).filter((name) => isWritable(target, name));
  const known = event.mayHavePlaceholders ? names.filter((name) => !isPlaceholder(after[name])) : names;
  const values = valuesOf(event, target, after, known);
  if (!target.key.every((name) => values.has(name)) && record.key !== null)
    for (const [name, text] of keyValuesOf(event, record.key, target)) if (isWritable(target, name)) values.set(name, text);
  if (values.size === 0) throw new BadRecordError(`the record has no value for any column of ${target.name}`);
  const write: Operation = { kind: known.length < names.length ? 'patch' : 'upsert', target, values };
  if (write.kind === 'patch' && !hasKey(write)) throw new BadRecordError('the record has a TOAST placeholder but no key');
  // If the source table has no key, an update replaces the old row.
  return record.key === null && before !== undefined ? [deletionOf(event, target), write] : [write];
}

export function hasKey({ target, values }: Operation): boolean {
  return target.key.length > 0 && target.key.every((name) => typeof values.get(name) === 'string');
}

const isWritable = (target: Target, name: string) => target.columns.get(name)?.isGenerated === false;

function deletionOf(event: SinkEvent, target: Target): Operation {
  const { before = {}, record } = event;
  // The row's schema or encodings describe `before`. They may not describe the record's key, which a transform can have
  // converted.
  const isKeyInRow = isStruct(record.key) && target.key.every((name) => Object.hasOwn(before, name));
  const key = isKeyInRow ? before : (record.key ?? before);
  if (target.key.length > 0) return { kind: 'delete', target, values: keyValuesOf(event, key, target) };
  const names = Object.keys(before).filter((name) => isWritable(target, name));
  if (names.length === 0) throw new BadRecordError(`cannot delete a row of ${target.name}, which has no primary key`);
  return { kind: 'delete-equal', target, values: valuesOf(event, target, before, names) };
}

/** Returns the values of the table's key columns. A key that is not an object is the value of the only key column. */
function keyValuesOf(event: SinkEvent, key: unknown, target: Target): Values {
  const fields = isStruct(key) ? key : { [target.key[0] ?? '']: key };
  const missing = target.key.find((name) => !Object.hasOwn(fields, name));
  if (missing !== undefined) throw new BadRecordError(`the record has no value for the key column ${missing} of ${target.name}`);
  return valuesOf(event, target, fields, target.key);
}

function valuesOf(event: SinkEvent, target: Target, fields: Struct, names: readonly string[]): Map<string, string | null> {
  const values = new Map<string, string | null>();
  for (const name of names) {
    const column = target.column(name);
    try {
      values.set(name, toText(fields[name], schemaOf(event, target, column, fields[name]), column.type, isCaptured(event)));
    } catch (error) {
      const reason = (error as Error).message;
      if (error instanceof InexactError) throw mismatchError(event, `cannot write ${target.name}.${name} exactly: ${reason}`);
      throw new BadRecordError(`the value of ${name} is invalid for the type ${column.type.sql}: ${reason}`);
    }
  }
  return values;
}

/** The schema assumed for a source column whose JSON value needs no scale or unit to be interpreted. */
const literalSchema: Schema = { type: 'string' };

/**
 * Returns the schema by which a value is interpreted. It is undefined for a plain record's value, which is in PostgreSQL's
 * syntax.
 */
function schemaOf(event: SinkEvent, target: Target, { name, assumedSchema }: TargetColumn, value: unknown): Schema | undefined {
  const { record, rowSchema, encodings } = event;
  const isWholeKey = name === target.key[0] && record.key !== null && !isStruct(record.key) && value === record.key;
  const declared =
    fieldOf(rowSchema, name) ??
    encodings?.get(name) ??
    (isWholeKey ? encodings?.get(wholeKey) : undefined) ??
    (isWholeKey ? record.keySchema : fieldOf(record.keySchema, name));
  if (declared !== undefined) return declared;
  if (encodings !== undefined) return literalSchema;
  // A tombstone has only a key, and does not say whether it is captured or plain. A key such as `12.50` or `\x1f` is in
  // PostgreSQL's syntax, so it is taken as plain. A captured one would have such values in base64.
  const isPlain = event.kind === 'tombstone' ? typeof value === 'string' && /^(-?[\d.]+$|\\x)/.test(value) : !event.isEnvelope;
  if (isPlain) return undefined;
  if (!hasScaleOrUnit(assumedSchema)) return assumedSchema;
  // The source's column may have another scale or unit than the target's, so only a value that shows its own is usable.
  if (isBase64Number(value, assumedSchema)) throw unknownScaleError();
  return literalSchema;
}

const countTypes: readonly unknown[] = ['int32', 'int64'];
const binaryNumbers: readonly unknown[] = [logical.decimal, logical.variableDecimal, logical.bits];

function hasScaleOrUnit({ items, type, name }: Schema): boolean {
  return items ? hasScaleOrUnit(items) : binaryNumbers.includes(name) || (name !== undefined && countTypes.includes(type));
}

function isBase64Number(value: unknown, { items, name }: Schema): boolean {
  if (items) return Array.isArray(value) && value.some((item) => isBase64Number(item, items));
  return typeof value === 'string' && binaryNumbers.includes(name);
}
