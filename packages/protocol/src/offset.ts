import { assert } from '@millrace/common/assert';

/** A record's position in its partition. A JavaScript number is enough, because no log grows beyond the safe integer range. */
export type Offset = number & { readonly brand: 'offset' };

export const offsetMax = Number.MAX_SAFE_INTEGER as Offset;

export function isOffset(value: number): value is Offset {
  return Number.isSafeInteger(value) && value >= 0;
}

/** Converts a trusted number to an offset. Validate external input with `isOffset` first. */
export function offset(value: number): Offset {
  assert(isOffset(value), () => `${value} is not a valid offset`);
  return value;
}

/** A committed read ends at the last stable offset, and an uncommitted one at the high watermark. */
export type Isolation = 'read_uncommitted' | 'read_committed';
