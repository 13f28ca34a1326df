import { absent } from '@millrace/protocol/records/scan';
import type { StoredRecords } from './batch.js';

// The client's share of the consumer option `sampleMs`, which thins out a partition's history (the records that existed when
// reading started), for example to draw a chart. With `sampleMs: 1000`, of one key's records at times 100, 700 and 1200, those at
// 100 and 1200 are delivered. Later, live records are all delivered.
//
// `TopicReader` keeps a sampler for each partition, and `PushReader` calls `thin` for each batch that the node has sent (pushed).

/** At about this many bytes, a sampler forgets its older half. A late record of a forgotten interval is then delivered too. */
const sizeMax = 32 << 20;
const entryOverhead = 64;

/** Identifies a key in one interval. Records without a key count as one key. */
export const sampleId = (key: Uint8Array | null, timestamp: number, sampleMs: number): string =>
  `${Math.floor(timestamp / sampleMs)}:${key?.join()}`;

/**
 * Selects the first record of each key and interval from one partition's history. The node only does so approximately.
 *
 * The history ends where the partition did at the first subscribe response. The node, however, samples up to the end at each
 * subscription, so a resubscribe could lose live records. The topic reader therefore discards what such a subscription pushes
 * beyond `pushLimit`, and subscribes without sampling once all history has arrived.
 */
export class Sampler {
  /** The offset after the history. */
  readonly end: number;
  /** The current subscription's pushes are valid below this offset. */
  pushLimit = Number.POSITIVE_INFINITY;
  readonly #sampleMs: number;
  /** The offset of the selected record, by sample id, in ascending order. */
  readonly #selected = new Map<string, number>();
  #lastOffset = -1;
  #size = 0;

  constructor(sampleMs: number, end: number) {
    this.end = end;
    this.#sampleMs = sampleMs;
  }

  /** A subscription starts at `offset`, and the node samples it up to `sampledEnd`. */
  handleSubscribed(offset: number, sampledEnd: number): void {
    this.pushLimit = sampledEnd > Math.max(this.end, offset) ? this.end : Number.POSITIVE_INFINITY;
  }

  /** Removes the surplus records from a batch. `from` is the consumer's position. */
  thin(records: StoredRecords, from: number): void {
    // After a retry or a new filter, records that were selected but not delivered are read again.
    if (from <= this.#lastOffset) this.#forget((offset) => offset >= from);
    if (this.#size > sizeMax) this.#forget(() => this.#size > sizeMax / 2);
    const next = records.scan();
    for (let scan = next(); scan !== undefined && scan.offset < this.end; scan = next()) {
      const key = scan.keyEnd === absent ? null : scan.bytes.subarray(scan.keyFrom, scan.keyEnd);
      const id = sampleId(key, scan.timestamp, this.#sampleMs);
      this.#lastOffset = scan.offset;
      if (this.#selected.has(id)) records.omit(scan.offset);
      else {
        this.#selected.set(id, scan.offset);
        this.#size += id.length + entryOverhead;
      }
    }
  }

  /** Frees the memory once the consumer's position has passed the history. */
  release(offset = 0): void {
    if (offset >= this.end) this.#forget(() => true);
  }

  #forget(shouldForget: (offset: number) => boolean): void {
    for (const [id, offset] of this.#selected) {
      if (!shouldForget(offset)) continue;
      this.#selected.delete(id);
      this.#size -= id.length + entryOverhead;
    }
  }
}
