import { isOffset } from '@millrace/protocol/offset';
import type { StartAt } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { aNumber, checkArgument, isPlainObject } from '../arguments.js';
import { invalidArgument } from '../errors.js';

/** Where to start reading. `time` selects the first record whose timestamp is at or after that time. */
export type StartPosition = 'beginning' | 'end' | { readonly offset: number } | { readonly time: Date | number };

export function startAt(from: StartPosition): Draft<StartAt> {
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
