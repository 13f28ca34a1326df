import { checkInteger, TopologyError } from '../errors.js';

interface Grace {
  /** How long after its end, in event time, a window accepts out-of-order records. Default: 0. */
  readonly graceMs?: number;
}

export type TimeWindows =
  | { readonly kind: 'hopping'; readonly sizeMs: number; readonly advanceMs: number; readonly graceMs: number }
  | { readonly kind: 'sliding'; readonly sizeMs: number; readonly graceMs: number };

export interface SessionWindows {
  readonly kind: 'session';
  readonly gapMs: number;
  readonly graceMs: number;
}

/** Windows of a fixed size that do not overlap, aligned to the Unix epoch. */
export function tumbling(options: Grace & { readonly sizeMs: number }): TimeWindows {
  return hopping({ ...options, advanceMs: options.sizeMs });
}

/** Windows of a fixed size, of which one starts every `advanceMs`. */
export function hopping({
  sizeMs,
  advanceMs,
  graceMs = 0,
}: Grace & { readonly sizeMs: number; readonly advanceMs: number }): TimeWindows {
  checkInteger('sizeMs', sizeMs, 1);
  checkInteger('advanceMs', advanceMs, 1);
  if (advanceMs > sizeMs) throw new TopologyError(`advanceMs (${advanceMs}) must not exceed sizeMs (${sizeMs})`);
  return { kind: 'hopping', sizeMs, advanceMs, graceMs: checkInteger('graceMs', graceMs, 0) };
}

/** One window for each distinct set of a key's records that lie at most `sizeMs` apart. */
export function sliding({ sizeMs, graceMs = 0 }: Grace & { readonly sizeMs: number }): TimeWindows {
  return { kind: 'sliding', sizeMs: checkInteger('sizeMs', sizeMs, 1), graceMs: checkInteger('graceMs', graceMs, 0) };
}

/** Periods of activity of one key, which end after more than `gapMs` without a record. */
export function session({ gapMs, graceMs = 0 }: Grace & { readonly gapMs: number }): SessionWindows {
  return { kind: 'session', gapMs: checkInteger('gapMs', gapMs, 1), graceMs: checkInteger('graceMs', graceMs, 0) };
}
