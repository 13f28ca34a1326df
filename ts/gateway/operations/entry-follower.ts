import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { PartitionOffsets, Tail } from '../../model/ports.js';
import { offsetsOf, visibleEndOf } from '../partitions/isolation.js';
import type { TailFollower } from '../partitions/tails.js';

/**
 * Reports that `size` bytes arrived for the fetch's partition at `index`. An infinite size makes the fetch read its
 * partitions again.
 */
export type OnArrived = (index: number, size: number, ends: PartitionOffsets | undefined, batches: Tail['batches']) => void;

/** Watches one partition (an entry) of a delayed fetch, and notifies the fetch when its offsets move. */
export class EntryFollower implements TailFollower {
  readonly index: number;
  /** The fetch knows of everything that it may read below this offset. */
  #seen: Offset;
  readonly #isolation: Isolation | undefined;
  readonly #onArrived: OnArrived;

  constructor(index: number, seen: Offset, isolation: Isolation | undefined, onArrived: OnArrived) {
    this.index = index;
    this.#seen = seen;
    this.#isolation = isolation;
    this.#onArrived = onArrived;
  }

  onOpened(ends: Result<PartitionOffsets, Failure>): void {
    // Make the fetch read again, to pick up data that arrived before the watch began, or to report the failure.
    if (!ends.ok) this.#onArrived(this.index, Number.POSITIVE_INFINITY, undefined, undefined);
    else if (visibleEndOf(ends.value, this.#isolation) > this.#seen)
      this.#onArrived(this.index, Number.POSITIVE_INFINITY, ends.value, undefined);
  }

  onTail(tail: Tail): void {
    const end = visibleEndOf(tail, this.#isolation);
    // A truncation must also wake the fetch.
    const isTruncated = tail.highWatermark < this.#seen;
    if (end <= this.#seen && !isTruncated) {
      this.#onArrived(this.index, 0, offsetsOf(tail), undefined);
      return;
    }
    const size = isTruncated ? undefined : this.#sizeOf(tail);
    this.#seen = end;
    this.#onArrived(this.index, size ?? Number.POSITIVE_INFINITY, offsetsOf(tail), size === undefined ? undefined : tail.batches);
  }

  /** The size of what became readable, if that is exactly the tail's batches. A marker also reveals earlier batches. */
  #sizeOf({ batches, isCommitted }: Tail): number | undefined {
    if (batches === undefined || this.#isolation !== 'read_committed') return batches?.size;
    return isCommitted === true && batches.base <= this.#seen ? batches.size : undefined;
  }
}
