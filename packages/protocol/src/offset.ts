// The type of a record's offset, and the leader epochs that a consumer remembers beside its position. After an unclean election,
// the new leader may lack the consumer's latest epoch. The earlier epochs then show where the two logs diverged.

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

/** A reader has received batches of this leader epoch, and none of them below `offset`. */
export interface ReadEpoch {
  readonly leaderEpoch: number;
  readonly offset: number;
}

export const readEpochsMax = 8;

/** Adds a read that began at `offset` and ended with a batch of `leaderEpoch` to a reader's last epochs, oldest first. */
export function withRead(epochs: readonly ReadEpoch[], offset: number, leaderEpoch: number): readonly ReadEpoch[] {
  const last = epochs.at(-1);
  if (leaderEpoch < 0 || (last?.leaderEpoch === leaderEpoch && last.offset <= offset)) return epochs;
  return [...epochs.filter((epoch) => epoch.offset < offset), { leaderEpoch, offset }].slice(-readEpochsMax);
}
