// Fetches the tails of partitions from the store, for readers that have caught up. A tail is the batches between a reader's
// position and the high watermark. They are normally still in a ring, the queue in shared memory through which they reached the
// store, so the result only says where they are. ts/shard/tails.ts passes that on to the gateways.

import { assert } from '@millrace/common/assert';
import type { BindingStore } from './generated/addon.js';
import { decodeSlice, type HotSlice, logSliceWords } from './slices.js';

/** A live reader's request for the newest batches of one partition. */
export interface TailRequest {
  readonly handle: number;
  /** The offset after the last batch already delivered. */
  readonly from: number;
  /** Maximum bytes to return, except that at least one batch is returned. */
  readonly sizeMax: number;
}

export interface Tail {
  readonly logStart: number;
  readonly highWatermark: number;
  readonly lastStable: number;
  /** Whether everything from `from` to the high watermark is stable and overlaps no aborted transaction. */
  readonly isCommitted: boolean;
  /**
   * Whole batches below the high watermark, starting with the one that contains `from`. If this is empty although the
   * high watermark is above `from`, the batches are not in ring memory and must be read by offset. If they end before the
   * high watermark, request again from there.
   */
  readonly slices: readonly HotSlice[];
}

/** Receives one tail. It is undefined if this store does not serve the partition. */
export type TailCallback = (wanted: TailRequest, tail: Tail | undefined) => void;

const requestWords = 3;
const tailWords = 5;
const requestsMax = 256;
const wordsMax = requestsMax * tailWords + 1024 * logSliceWords;

/**
 * Reads many tails in one N-API call, once per tick, for the watched partitions that were appended to.
 *
 * Runs on the store's thread and is owned by its `LogStore`.
 */
export class TailReader {
  readonly #native: BindingStore;
  readonly #wanted = new Float64Array(requestsMax * requestWords);
  readonly #words = new Float64Array(wordsMax);

  constructor(native: BindingStore) {
    this.#native = native;
  }

  /** Calls `onTail` for each request in order. `onTail` must not read tails itself. */
  read(wanted: readonly TailRequest[], onTail: TailCallback): void {
    for (let at = 0; at < wanted.length;) {
      const group = wanted.slice(at, at + requestsMax);
      const count = this.#native.readTails(this.#encode(group), group.length, this.#words);
      if (count === 0) {
        // The store was released.
        for (const one of wanted.slice(at)) onTail(one, undefined);
        return;
      }
      this.#deliver(group.slice(0, count), onTail);
      at += count;
    }
  }

  #encode(group: readonly TailRequest[]): Float64Array {
    let at = 0;
    for (const { handle, from, sizeMax } of group) {
      assert(Number.isSafeInteger(from) && from >= 0, () => `${from} is not a valid offset`);
      this.#wanted[at++] = handle;
      this.#wanted[at++] = from;
      this.#wanted[at++] = sizeMax;
    }
    return this.#wanted;
  }

  #deliver(group: readonly TailRequest[], onTail: TailCallback): void {
    const words = this.#words;
    let at = 0;
    for (const one of group) {
      const logStart = words[at] ?? -1;
      const highWatermark = words[at + 1] ?? -1;
      const lastStable = words[at + 2] ?? -1;
      const isCommitted = words[at + 3] === 1;
      const count = words[at + 4] ?? 0;
      at += tailWords;
      const slices: HotSlice[] = [];
      for (; slices.length < count; at += logSliceWords) slices.push(decodeSlice(words, at));
      onTail(one, logStart < 0 ? undefined : { logStart, highWatermark, lastStable, isCommitted, slices });
    }
  }
}
