import { latin1Bytes, latin1Of } from '@millrace/common/bytes';
import { isTopicId, type TopicId, topicIdBytes } from '@millrace/protocol/ids';
import { isOffset } from '@millrace/protocol/offset';
import type { StartAt, Position as WirePosition } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { aCount, aNumber, checkArgument, checkOptions, isPlainObject, required, rule, type Shape } from '../arguments.js';
import { invalidArgument } from '../errors.js';

// The ways to name a place in a partition, with their checks and encodings. A start position, such as `'end'` or a time, is what
// the application asks for, and the node resolves it to an offset. A `Position` is exact. Its topic id and leader epoch let the
// node detect that the topic was recreated or the log truncated since. A resume token is a string with all of a consumer's
// positions, from which a later consumer can continue.

/** Where to start reading. `time` selects the first record whose timestamp is at or after that time. */
export type StartPosition = 'beginning' | 'end' | { readonly offset: number } | { readonly time: Date | number };

/** A consumer without a group can also start at the `last` records that match its filter, which are the newest by timestamp. */
export type ConsumerStart = StartPosition | { readonly last: number };

export function isLast(from: unknown): from is { readonly last: number } {
  return isPlainObject(from) && Object.keys(from as object).join() === 'last';
}

/**
 * Throws unless `from` is valid. A `{ last: N }` is copied, because `TopicReader` reads N records in total from all partitions
 * whose start is the same object. The copy keeps two calls apart even if the application passes one object to both.
 */
export function checkedStart(from: ConsumerStart): ConsumerStart {
  if (isLast(from)) checkArgument('invalid start position', 'last', from.last, aCount);
  else startAt(from);
  return isLast(from) ? { last: from.last } : from;
}

export function startAt(from: ConsumerStart): Draft<StartAt> {
  if (isLast(from)) throw invalidArgument('invalid start position: only a consumer without a group can start at { last }');
  if (from === 'beginning') return { beginning: {} };
  if (from === 'end') return { end: {} };
  if (isPlainObject(from) && Object.keys(from).length === 1) {
    if ('offset' in from) checkArgument('invalid start position', 'offset', from.offset, aNumber);
    if ('offset' in from && isOffset(from.offset)) return { offset: from.offset };
    const timestampMs = 'time' in from ? Math.floor(Number(from.time ?? Number.NaN)) : Number.NaN;
    if (isOffset(timestampMs)) return { timestampMs };
  }
  throw invalidArgument(`invalid start position ${JSON.stringify(from)}: expected 'beginning', 'end', { offset } or { time }`);
}

/** A consumer's position in a partition. `offset` is the next offset to read. */
export interface Position {
  readonly topicId: TopicId;
  readonly offset: number;
  /** Leader epoch of the last batch read, or undefined if none has been read. */
  readonly leaderEpoch: number | undefined;
}

/** All positions of a consumer, by topic and then by partition. */
export type Positions = ReadonlyMap<string, ReadonlyMap<number, Position>>;

/**
 * The contents of a resume token: for each partition, a position or a start position that was not yet resolved to an
 * offset.
 */
type ResumePositions = ReadonlyMap<string, ReadonlyMap<number, Position | ConsumerStart>>;

export function isPosition(at: Position | ConsumerStart): at is Position {
  return typeof at === 'object' && at !== null && 'topicId' in at;
}

export const positionShape: Shape<Position> = {
  topicId: required(rule('a topic id', (value) => typeof value === 'string' && isTopicId(value))),
  offset: required(aCount),
  leaderEpoch: aNumber,
};

/** Throws unless `at` is a valid position or start position. */
export function checkPosition(method: string, at: Position | StartPosition): void {
  if (isPosition(at)) checkOptions(method, at, positionShape);
  else startAt(at);
}

export function wirePosition({ topicId, offset, leaderEpoch }: Position): Draft<WirePosition> {
  return { topicId: topicIdBytes(topicId), offset, leaderEpoch };
}

// A resume token is a version prefix followed by base64url-encoded JSON, so it is safe in URLs, headers and files. It is not
// a credential and grants no access.

const version = '1.';
type Row =
  | readonly [topic: string, partition: number, topicId: string, offset: number, leaderEpoch?: number]
  | readonly [topic: string, partition: number, from: ConsumerStart];

export function encodeToken(vector: ResumePositions): string {
  const rows: Row[] = [];
  for (const [topic, partitions] of vector) {
    for (const [partition, at] of partitions) rows.push(toRow(topic, partition, at));
  }
  return version + base64url(JSON.stringify(rows));
}

function toRow(topic: string, partition: number, at: Position | ConsumerStart): Row {
  if (!isPosition(at)) return [topic, partition, typeof at === 'object' && 'time' in at ? { time: Number(at.time) } : at];
  const { topicId, offset, leaderEpoch } = at;
  return leaderEpoch === undefined ? [topic, partition, topicId, offset] : [topic, partition, topicId, offset, leaderEpoch];
}

function base64url(text: string): string {
  const binary = latin1Of(new TextEncoder().encode(text));
  return btoa(binary).replaceAll('+', '-').replaceAll('/', '_').replace(/==?$/, '');
}

export function decodeToken(token: string): ResumePositions {
  const vector = new Map<string, Map<number, Position | StartPosition>>();
  for (const row of parseRows(token)) {
    const [topic, partition, start, offset, leaderEpoch] = row;
    const partitions = vector.get(topic) ?? new Map<number, Position | StartPosition>();
    vector.set(topic, partitions);
    partitions.set(
      partition,
      offset === undefined ? (start as StartPosition) : { topicId: start as TopicId, offset, leaderEpoch },
    );
  }
  return vector;
}

function parseRows(token: string): readonly Row[] {
  try {
    if (!token.startsWith(version)) throw new Error('version');
    const binary = atob(token.slice(version.length).replaceAll('-', '+').replaceAll('_', '/'));

    const rows: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(latin1Bytes(binary)));
    if (Array.isArray(rows) && rows.every(isRow)) return rows;
  } catch {
    // Fall through to the same error as for invalid rows.
  }
  throw invalidArgument('invalid resume token');
}

function isRow(row: unknown): row is Row {
  if (!Array.isArray(row) || row.length < 3 || row.length > 5) return false;
  const [topic, partition, start, offset = 0, leaderEpoch = 0] = row as readonly unknown[];
  // `checkedStart` throws on an invalid start position, which the caller also treats as an invalid token.
  const isValidStart =
    row.length === 3 ? checkedStart(start as ConsumerStart) !== undefined : typeof start === 'string' && isTopicId(start);
  const areNumbers = [partition, offset, leaderEpoch].every((value) => typeof value === 'number' && isOffset(value));
  return typeof topic === 'string' && isValidStart && areNumbers;
}
