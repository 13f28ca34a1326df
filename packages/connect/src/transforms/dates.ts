// Formats and parses times for the transforms and for the paths of the S3 sink. Formats use a subset of Java's SimpleDateFormat,
// as Kafka Connect's settings do.

import { logical } from '../connectors/postgres/types/names.js';

/** The unit of each logical type that counts the time since 1970, in microseconds. */
export const microsPerUnit: ReadonlyMap<string | undefined, number> = new Map([
  [logical.date, 86_400_000_000],
  [logical.connectDate, 86_400_000_000],
  [logical.timestamp, 1000],
  [logical.connectTimestamp, 1000],
  [logical.microTimestamp, 1],
]);

/** Where each pattern of Java's SimpleDateFormat is in an ISO 8601 time. */
const isoRanges: Readonly<Record<string, readonly [number, number]>> = {
  yyyy: [0, 4],
  yy: [2, 4],
  MM: [5, 7],
  dd: [8, 10],
  HH: [11, 13],
  mm: [14, 16],
  ss: [17, 19],
  SSS: [20, 23],
  X: [23, 24],
};
const quoteOrPattern = /'([^']*)'|y+|M+|d+|H+|m+|s+|S+|X+|[a-zA-Z]+/g;

/** Formats a time in UTC. Throws if the format has an unsupported pattern. */
export function formatTime(timeMs: number, format: string): string {
  const iso = new Date(timeMs).toISOString();
  return format.replace(quoteOrPattern, (pattern, quoted: string | undefined) => {
    if (quoted !== undefined) return quoted;
    // Every length of the zone pattern gives Z in UTC.
    const range = isoRanges[pattern.replace(/X+/, 'X')];
    if (range === undefined) throw new Error(`has the unsupported pattern ${pattern}; use ${Object.keys(isoRanges).join(', ')}`);
    return iso.slice(...range);
  });
}

export function checkTimeFormat(format: string): undefined {
  formatTime(0, format);
}

/** Parses ISO 8601. A time without a zone is in UTC, and not in the worker's zone. */
export function parseTime(text: string): number {
  const iso = text.replace(' ', 'T');
  const timeMs = /^\d{4}-\d\d-\d\d/.test(iso) ? Date.parse(/T[\d:.]+$/.test(iso) ? `${iso}Z` : iso) : Number.NaN;
  if (Number.isNaN(timeMs)) throw new Error('the text is not a time in ISO 8601');
  return timeMs;
}
