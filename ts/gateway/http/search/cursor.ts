// A search keeps no state on the node: its client holds the cursor. A cursor has only offsets and times, and every request is
// authorized anew, so a forged one can do no more than a request that names those offsets.

import { tryParseJson } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicRoute } from '../../../model/ports.js';

/** The part of one partition that is still to be searched. */
export interface Remainder {
  readonly partition: number;
  start: number;
  /** Exclusive. */
  end: number;
  /**
   * The *merge time* that the search has reached in this partition: the largest timestamp up to its position. It is `undefined`
   * until a record has been read.
   */
  time: number | undefined;
  /**
   * The time at which the client asked the search to start, if the partition's time index could not find it, because of a
   * timestamp far in the future. Each record's timestamp is compared with it instead.
   */
  readonly atMs?: number | undefined;
}

export interface SearchState {
  readonly remainders: readonly Remainder[];
  /** The number of offsets in the remainders when the search began. */
  readonly total: number;
  readonly hasGaps: boolean;
}

/** Stands for a time that is not known yet, in a row that has a further field. */
const noTime = -2;

/** A cursor takes up to 100 bytes for each partition, and must fit in a request. */
export const partitionsMax = 10_000;

export function encodeCursor({ topicId }: TopicRoute, isBackward: boolean, { remainders, total, hasGaps }: SearchState): string {
  const rows = remainders.map(({ partition, start, end, time, atMs }) => [
    ...[partition, start, end],
    ...(atMs !== undefined ? [time ?? noTime, atMs] : time !== undefined ? [time] : []),
  ]);
  return Buffer.from(JSON.stringify([topicId, isBackward, hasGaps, total, rows])).toString('base64url');
}

const invalid = (message: string) => failed<Failure>({ error: 'invalid-request', message: `${message}; start the search again` });
/** Checked before parsing, because a request's limits on JSON do not look inside a string. */
const cursorPattern = /^\["[\w-]+",(?:true|false),(?:true|false),\d+,\[[\d,[\]-]*\]\]$/;

export function decodeCursor(topic: TopicRoute, isBackward: boolean, cursor: string): Result<SearchState, Failure> {
  const text = Buffer.from(cursor, 'base64url').toString();
  const isSmall = text.length <= 100 + 100 * Math.min(topic.partitions.length, partitionsMax);
  const fields = isSmall && cursorPattern.test(text) ? tryParseJson(text) : undefined;
  const [topicId, wasBackward, hasGaps, total, rows] = (fields ?? []) as [string, boolean, boolean, number, unknown[]?];
  if (rows !== undefined && topicId !== topic.topicId)
    return invalid('the cursor belongs to another topic, or to one that was deleted');
  if (rows === undefined || wasBackward !== isBackward || !rows.every(isRow))
    return invalid('the cursor is not from this search');
  const remainders = rows.map(([partition, start, end, time, atMs]) => ({
    partition,
    start,
    end,
    time: time === noTime ? undefined : time,
    atMs,
  }));
  if (new Set(rows.map(([partition]) => partition)).size < rows.length) return invalid('the cursor is not from this search');
  return ok({ remainders, total, hasGaps });
}

function isRow(row: unknown): row is [number, number, number, number?, number?] {
  return (
    Array.isArray(row) && row.length >= 3 && row.every(Number.isSafeInteger) && row[0] >= 0 && row[1] >= 0 && row[1] <= row[2]
  );
}
