import { parseCount, parseTimestamp } from '@millrace/common/quantities';

/** A start position in the form that the SDK accepts. */
export type From = 'beginning' | 'end' | { readonly offset: number } | { readonly time: number };

export type JumpKind = 'end' | 'beginning' | 'offset' | 'time';

export type Jump = { readonly isValid: true; readonly from: From } | { readonly isValid: false; readonly why: string };

const invalid = (why: string): Jump => ({ isValid: false, why });

/** Parses the jump form into a start position. Times without a zone are local. */
export function parseJump(kind: JumpKind, text: string, now: number): Jump {
  if (kind === 'end' || kind === 'beginning') return { isValid: true, from: kind };
  return kind === 'offset' ? parseOffset(text) : parseTime(text, now);
}

function parseOffset(text: string): Jump {
  const offset = parseCount(text.replaceAll(/[,_\s]/g, ''));
  return offset === undefined ? invalid('An offset must be a non-negative integer.') : { isValid: true, from: { offset } };
}

const timeFormatError = 'Enter a time such as 14:30, 2026-01-31 14:30:05, 15m (ago), or milliseconds since 1970.';

function parseTime(text: string, now: number): Jump {
  const time = parseTimestamp(text, now);
  return time === undefined ? invalid(timeFormatError) : { isValid: true, from: { time } };
}
