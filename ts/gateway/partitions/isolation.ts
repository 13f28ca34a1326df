import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { PartitionOffsets } from '../../model/ports.js';

/** The offset below which a reader sees records. Without an isolation level, that is the high watermark. */
export function visibleEndOf(offsets: PartitionOffsets, isolation: Isolation | undefined): Offset {
  return isolation === 'read_committed' ? offsets.lastStable : offsets.highWatermark;
}

/** Copies only the offsets, so that the batches of a read or a tail are not kept alive. */
export function offsetsOf({ logStart, highWatermark, lastStable }: PartitionOffsets): PartitionOffsets {
  return { logStart, highWatermark, lastStable };
}

/** Whether a reader of either isolation level sees more at `offsets` than at `known`. */
export function hasAdvanced(offsets: PartitionOffsets, known: PartitionOffsets): boolean {
  return offsets.highWatermark > known.highWatermark || offsets.lastStable > known.lastStable;
}
