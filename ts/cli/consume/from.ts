import { parseCount } from '../../model/quantities.js';
import type { StartPosition } from '../../sdk/node/index.js';
import { UsageError } from '../usage-error.js';

const forms = 'beginning, end, an offset, @MILLISECONDS or @ISO8601';

/** Parses the value of `--from`. */
export function parseFrom(text: string): StartPosition {
  if (text === 'beginning' || text === 'end') return text;
  const offset = parseCount(text);
  if (offset !== undefined) return { offset };
  if (text.startsWith('@')) return { time: parseTime(text) };
  throw new UsageError(`--from must be ${forms}, not "${text}"`);
}

function parseTime(text: string): number {
  const written = text.slice(1);
  const time = parseCount(written) ?? (/^\d{4}-\d{2}/.test(written) ? Date.parse(written) : Number.NaN);
  if (Number.isSafeInteger(time) && time >= 0) return time;
  const example = new Date(1_700_000_000_000).toISOString();
  throw new UsageError(`invalid time in --from ${text}: expected a value such as @1700000000000 or @${example}`);
}
