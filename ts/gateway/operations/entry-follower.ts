import type { Offset } from '../../model/offset.js';
import type { Failure, PartitionOffsets, Tail } from '../../model/ports.js';
import type { Result } from '../../model/result.js';
import type { TailFollower } from '../tails.js';

/**
 * Reports that `size` bytes arrived for the fetch's partition at `index`. An infinite size makes the fetch read its
 * partitions again.
 */
export type OnArrived = (index: number, size: number, ends: PartitionOffsets | undefined, held: Tail['held']) => void;

/** Watches one partition (an entry) of a delayed fetch, and notifies the fetch when its high watermark moves. */
export class EntryFollower implements TailFollower {
  readonly index: number;
  #seen: Offset;
  readonly #onArrived: OnArrived;

  constructor(index: number, seen: Offset, onArrived: OnArrived) {
    this.index = index;
    this.#seen = seen;
    this.#onArrived = onArrived;
  }

  onOpened(ends: Result<PartitionOffsets, Failure>): void {
    // Make the fetch read again, to pick up data that arrived before the watch began, or to report the failure.
    if (!ends.ok) this.#onArrived(this.index, Number.POSITIVE_INFINITY, undefined, undefined);
    else if (ends.value.highWatermark > this.#seen) this.#onArrived(this.index, Number.POSITIVE_INFINITY, ends.value, undefined);
  }

  onTail({ logStart, highWatermark, batches, held }: Tail): void {
    // A truncation must also wake the fetch.
    const size = highWatermark < this.#seen ? Number.POSITIVE_INFINITY : (batches?.size ?? Number.POSITIVE_INFINITY);
    this.#seen = highWatermark;
    this.#onArrived(this.index, size, { logStart, highWatermark }, batches === undefined ? undefined : held);
  }
}
