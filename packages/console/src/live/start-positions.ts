import type { Admin } from '@millrace/client';
import { count } from '../format/numbers.js';
import type { From } from '../tail/jump.js';
import type { PartitionRange } from '../tail/reading.js';

export interface StartPositions {
  /** The start position to pass to the consumer. */
  readonly from: From;
  /** Per-partition start positions. Present only if they differ. */
  readonly partitions?: readonly { readonly partition: number; readonly from: From }[];
  readonly places: readonly PartitionRange[];
  /** Notices about the start position to show to the user. */
  readonly notes: readonly { readonly partition: number; readonly why: string }[];
}

/** Resolves a jump target to a start offset in each partition, along with the partition's current end. */
export async function resolveStartPositions(
  admin: Admin,
  topic: string,
  from: From,
  partition: number | undefined,
): Promise<StartPositions> {
  if (from === 'end') return { from, places: [], notes: [] };
  const partitions = partition === undefined ? [] : [partition];
  const begin = typeof from === 'object' && 'offset' in from ? 'beginning' : from;
  const [starts, ends] = await Promise.all([
    admin.listOffsets(topic, begin, partitions),
    admin.listOffsets(topic, 'end', partitions),
  ]);
  const endOf = new Map(ends.flatMap((each) => (each.error === undefined ? [[each.partition, each.offset] as const] : [])));
  // A partition whose offsets are unavailable is left out, so it is treated as live from wherever it starts.
  const places = starts.flatMap(({ partition: number, offset, error }) => {
    const end = endOf.get(number);
    return error === undefined && end !== undefined ? [{ partition: number, offset, end }] : [];
  });
  return typeof from === 'object' && 'offset' in from ? atOffset(from.offset, places) : { from, places, notes: [] };
}

/** Starts every partition at `offset`. A partition that has not reached that offset starts at its end instead. */
export function atOffset(offset: number, places: readonly PartitionRange[]): StartPositions {
  const isAhead = ({ end }: PartitionRange) => offset > end;
  const notes = places.filter(isAhead).map(({ partition, end }) => ({
    partition,
    why: `Offset ${count(offset)} does not exist yet: partition ${partition} ends at ${count(end)}. Waiting there for new records.`,
  }));
  if (notes.length === places.length) return { from: 'end', places: [], notes };
  const from = { offset };
  const clamped = places.map((place) => ({ ...place, offset: Math.max(Math.min(offset, place.end), place.offset) }));
  if (notes.length === 0) return { from, places: clamped, notes };
  const partitions = places.map((place) => ({ partition: place.partition, from: isAhead(place) ? ('end' as const) : from }));
  return { from, partitions, places: clamped, notes };
}
