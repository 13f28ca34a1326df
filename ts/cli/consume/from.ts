import type { Client, Isolation, StartPosition } from '@millrace/client';
import { parseCount } from '@millrace/common/quantities';
import { UsageError } from '../usage-error.js';

const forms = 'beginning, end, an offset, -N, @MILLISECONDS or @ISO8601';

/** `last` is a number of records before the end of each partition. */
export type From = StartPosition | { readonly last: number };

/** Parses the value of `--from`. */
export function parseFrom(text: string): From {
  if (text === 'beginning' || text === 'earliest') return 'beginning';
  if (text === 'end' || text === 'latest') return 'end';
  const offset = parseCount(text);
  if (offset !== undefined) return { offset };
  const last = text.startsWith('-') ? parseCount(text.slice(1)) : undefined;
  if (last !== undefined) return { last };
  if (text.startsWith('@')) return { time: parseTime('--from', text) };
  throw new UsageError(`--from must be ${forms}, not "${text}"`);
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

export function isLast(from: From): from is { readonly last: number } {
  return typeof from === 'object' && 'last' in from;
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
  from: From,
  partitions: readonly number[],
  isolation: Isolation,
): Promise<readonly OffsetRange[]> {
  const [starts, ends] = await Promise.all([
    client.admin.listOffsets(topic, isLast(from) ? 'beginning' : from, partitions, { isolation }),
    client.admin.listOffsets(topic, 'end', partitions, { isolation }),
  ]);
  const startOf = new Map(starts.map(({ partition, offset }) => [partition, offset]));
  // A partition with an error is left out. The consumer reports the error when it subscribes.
  return ends
    .filter(({ error }) => error === undefined)
    .map(({ partition, offset: end }) => {
      const first = startOf.get(partition) ?? end;
      return { partition, start: isLast(from) ? Math.max(first, end - from.last) : first, end };
    });
}
