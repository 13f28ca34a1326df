import type { ResetTarget } from '@millrace/protocol/admin/group-status';
import { parseJump } from '../tail/jump.js';

export type ResetKind = 'earliest' | 'latest' | 'offset' | 'time' | 'shift';

export type ParsedTarget =
  { readonly isValid: true; readonly to: ResetTarget } | { readonly isValid: false; readonly why: string };

/** Parses the reset form. Offsets and times have the same formats as in the jump form. */
export function parseResetTarget(kind: ResetKind, text: string, now: number): ParsedTarget {
  if (kind === 'earliest' || kind === 'latest') return { isValid: true, to: kind };
  if (kind === 'shift') {
    const digits = text.replaceAll(/[,_\s]/g, '');
    return /^[+-]?\d{1,15}$/.test(digits)
      ? { isValid: true, to: { shift: Number(digits) } }
      : { isValid: false, why: 'Enter a number of records, such as -100 to go back.' };
  }
  const jump = parseJump(kind, text, now);
  if (!jump.isValid) return jump;
  const from = jump.from as Exclude<typeof jump.from, string>;
  return { isValid: true, to: 'time' in from ? { timestamp: from.time } : from };
}
