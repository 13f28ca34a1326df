// The positions that `--from`, `--until` and similar options take, and the offsets that they stand for.

import type { Client, ConsumerStart, Isolation, StartPosition } from '@millrace/client';
import { parseCount, parseTimestamp } from '@millrace/common/quantities';
import type { Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

/** The ways to write a time, for help texts and errors. */
export const timeForms = '@MILLISECONDS or @ISO8601, a time ago such as 15m, or a local time such as 03:00';

/** Parses the value of `--from`. */
export function parseFrom(text: string): ConsumerStart {
  if (text === 'beginning' || text === 'earliest') return 'beginning';
  const last = text.startsWith('-') ? parseCount(text.slice(1)) : undefined;
  const from = last === undefined ? parsePosition('--from', text) : { last };
  if (from !== undefined) return from;
  const hint = text.includes('%') ? '; -f is short for --from, so write --format in full' : '';
  throw new UsageError(`--from must be beginning, end, an offset, -N, ${timeForms}, not "${text}"${hint}`);
}

/** Parses the position before which a range of records ends. */
export function parseEnd(option: string, text: string): Exclude<StartPosition, 'beginning'> {
  const end = parsePosition(option, text);
  if (end !== undefined) return end;
  throw new UsageError(`${option} must be end, an offset, ${timeForms}, not "${text}"`);
}

function parsePosition(option: string, text: string): Exclude<StartPosition, 'beginning'> | undefined {
  if (text === 'end' || text === 'latest') return 'end';
  const offset = parseCount(text);
  if (offset !== undefined) return { offset };
  const time = parseTimePosition(option, text);
  return time === undefined ? undefined : { time };
}

/**
 * Parses one of `timeForms`, and returns undefined for any other position. rpk's form of a time ago, `@-15m`, is accepted too.
 */
export function parseTimePosition(option: string, text: string): number | undefined {
  if (/^@(?!-)/.test(text)) return parseTime(option, text);
  // A number without an @ is an offset.
  return /^\d+$/.test(text) ? undefined : parseTimestamp(text.replace(/^@/, ''), Date.now());
}

/** Parses `@MILLISECONDS` or `@ISO8601`. The `@` is optional. */
export function parseTime(option: string, text: string): number {
  const prefix = text.startsWith('@') ? '@' : '';
  const written = text.slice(prefix.length);
  const time = parseCount(written) ?? (/^\d{4}-\d{2}/.test(written) ? Date.parse(written) : Number.NaN);
  if (Number.isSafeInteger(time) && time >= 0) return time;
  const example = new Date(1_700_000_000_000).toISOString();
  throw new UsageError(
    `invalid time in ${option} ${text}: expected a value such as ${prefix}1700000000000 or ${prefix}${example}`,
  );
}

export interface OffsetRange {
  readonly partition: number;
  readonly start: number;
  readonly end: number;
}

/** Resolves `from` in each partition, along with its current end offset. No `partitions` means all. */
export async function offsetRanges(
  client: Client,
  topic: string,
  from: StartPosition,
  partitions: readonly number[],
  isolation: Isolation,
): Promise<readonly OffsetRange[]> {
  const [starts, ends] = await Promise.all([
    client.admin.listOffsets(topic, from, partitions, { isolation }),
    client.admin.listOffsets(topic, 'end', partitions, { isolation }),
  ]);
  const startOf = new Map(starts.map(({ partition, offset }) => [partition, offset]));
  // A partition with an error is left out. The consumer reports the error when it subscribes.
  return ends
    .filter(({ error }) => error === undefined)
    .map(({ partition, offset: end }) => ({ partition, start: startOf.get(partition) ?? end, end }));
}

/**
 * Resolves `until` to the offset at which each partition's read ends, which is never beyond the partition's current end. No
 * `partitions` means all. Throws if a partition fails, because the read could not tell when it is complete. Warns if an
 * open transaction ends a partition early.
 */
export async function endOffsets(
  client: Client,
  topic: string,
  { until, partitions, isolation }: { until: StartPosition; partitions: readonly number[]; isolation: Isolation },
  terminal: Terminal,
): Promise<Map<number, number>> {
  const offset = typeof until === 'object' && 'offset' in until ? until.offset : undefined;
  const lookUp = async (level: Isolation) => {
    const found = await client.admin.listOffsets(topic, offset === undefined ? until : 'end', partitions, { isolation: level });
    for (const { error } of found) if (error !== undefined) throw error;
    return new Map(found.map((each) => [each.partition, Math.min(each.offset, offset ?? each.offset)]));
  };
  // In this order, records that are appended between the lookups cannot make the committed end the lower one.
  const written = await lookUp('read_uncommitted');
  const ends = isolation === 'read_committed' ? await lookUp(isolation) : written;
  for (const [partition, end] of ends) {
    if (end >= (written.get(partition) ?? end)) continue;
    terminal.error(
      `millrace: warning: ${topic} ${partition}: an open transaction hides the records from offset ${end} on; --isolation read_uncommitted prints them\n`,
    );
  }
  return ends;
}
