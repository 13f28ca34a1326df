// Serves reads and timestamp searches from one chunk that reader.ts has downloaded from tiered storage. A chunk is about 8 MiB of
// whole record batches of one partition, exactly as the log stores them.

import { firstIndex } from '@millrace/common/collections';
import { batchesOf, type StoredBatch } from '@millrace/protocol/records/batches';
import { recordsOf } from '@millrace/protocol/records/header';
import { iterateRecords } from '@millrace/protocol/records/iterate';
import type { AbortedTransaction, FoundOffset, LargerBatch } from '../../model/ports.js';
import type { StableBatches } from '../../model/tiering.js';

/** Returns the uncompressed records of a batch, or `undefined` if they cannot be decoded. */
export type Decompress = (batch: Uint8Array) => Uint8Array | undefined;

/** A downloaded and verified chunk, indexed by offset. */
export class LoadedChunk {
  readsCount = 0;
  readonly #bytes: Uint8Array;
  /** For each batch its base offset, the offset after it, and the position after it. */
  readonly #bases: number[] = [];
  readonly #nexts: number[] = [];
  readonly #ends: number[] = [];
  /** `marker` is the offset of the abort marker, or infinite if that is in a later chunk. */
  readonly #aborted: readonly { readonly transaction: AbortedTransaction; readonly marker: number }[];

  constructor(bytes: Uint8Array, aborted: readonly AbortedTransaction[]) {
    this.#bytes = bytes;
    const markers = new Map(aborted.map(({ producerId }) => [producerId, [] as number[]]));
    for (const { header } of batchesOf(bytes)) {
      this.#bases.push(header.baseOffset);
      this.#nexts.push(header.lastOffset + 1);
      this.#ends.push((this.#ends.at(-1) ?? 0) + header.size);
      if (header.isControl) markers.get(Number(header.producerId))?.push(header.baseOffset);
    }
    this.#aborted = aborted.map((transaction) => {
      const offsets = markers.get(transaction.producerId) ?? [];
      const marker = offsets[firstIndex(offsets, (offset) => offset >= transaction.firstOffset)];
      return { transaction, marker: marker ?? Number.POSITIVE_INFINITY };
    });
  }

  get buffer(): ArrayBufferLike {
    return this.#bytes.buffer;
  }

  /** Returns a view on the batches that overlap the offsets, up to `sizeMax` bytes. Returns `undefined` if there are none. */
  read(from: number, until: number, sizeMax: number): StableBatches | LargerBatch | undefined {
    const first = firstIndex(this.#nexts, (next) => next > from);
    const limit = firstIndex(this.#bases, (base) => base >= until);
    if (first >= limit) return undefined;
    const position = this.#positionOf(first);
    const fitting = firstIndex(this.#ends, (end) => end - position > sizeMax);
    if (fitting === first) return { sizeNeeded: this.#positionOf(first + 1) - position };
    const after = Math.min(limit, fitting);
    const next = this.#nexts[after - 1] ?? until;
    const bytes = this.#bytes.subarray(position, this.#positionOf(after));
    this.readsCount += 1;
    // A transaction that has ended must not be listed, or the reader would drop that producer's next one.
    const overlapping = this.#aborted.filter(({ transaction, marker }) => transaction.firstOffset < next && marker >= from);
    return { bytes, next, aborted: overlapping.map(({ transaction }) => transaction) };
  }

  /** Finds the first record between the offsets whose timestamp is at least `timestampMs`. */
  find(from: number, until: number, timestampMs: number, decompress: Decompress): FoundOffset | undefined {
    for (const batch of batchesOf(this.#bytes)) {
      const { baseOffset, lastOffset, maxTimestamp, leaderEpoch } = batch.header;
      if (baseOffset >= until) break;
      if (lastOffset < from || maxTimestamp < timestampMs) continue;
      for (const { offset, timestamp } of timestampsOf(batch, from, decompress))
        if (offset >= from && timestamp >= timestampMs) return { offset, timestampMs: timestamp, leaderEpoch };
    }
    return undefined;
  }

  #positionOf(index: number): number {
    return this.#ends[index - 1] ?? 0;
  }
}

/** If the records cannot be decoded, the start of the batch stands for them, so that a search skips none. */
function* timestampsOf({ header, bytes }: StoredBatch, from: number, decompress: Decompress) {
  const whole = { offset: Math.max(header.baseOffset, from) as FoundOffset['offset'], timestamp: header.maxTimestamp };
  const records = header.compression === 'none' ? recordsOf(bytes, header) : decompress(bytes);
  if (records === undefined) yield whole;
  else for (const record of iterateRecords(header, records)) yield record.ok ? record.value : whole;
}
