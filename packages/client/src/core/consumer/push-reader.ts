import { topicIdOf } from '@millrace/protocol/ids';
import type { BatchHeader } from '@millrace/protocol/records/header';
import type { Context } from '../context.js';
import { CorruptDataError } from '../errors.js';
import { checkCrc, decompressRecords, hasNoRecords, parseBatchHeader, StoredRecords } from './batch.js';
import type { Skip } from './events.js';
import type { InboxItem } from './inbox.js';
import type { PartitionReader } from './partition-reader.js';
import type { Position } from './positions.js';

// Decodes a push, which is a message that the node sends to a subscribed consumer, with stored record batches of one partition.
// `BatchSource` (batch-source.ts) creates a `PushReader` for each push that it takes from its queue. Each batch is checked,
// decompressed, and cut to the offsets that the application has not had yet. Credit is the number of bytes that the node may
// still push.

/** A stored batch with at least one record in the requested range. */
export interface DecodedBatch {
  readonly partition: PartitionReader;
  /** The partition's generation when the batch was read. A later seek makes the batch stale. */
  readonly generation: number;
  readonly records: StoredRecords;
  /** The partition's position after all of these records have been read. */
  readonly end: Position;
  readonly highWatermark: number;
}

type PrepareRecords = (records: StoredRecords) => Promise<void>;

/** Reads the batches of one push message, one at a time. */
export class PushReader {
  readonly #item: Extract<InboxItem, { readonly kind: 'push' }>;
  readonly #context: Context;
  #rest: Uint8Array;
  /** The value of `#rest` before the last batch was taken, so that the batch can be retried. */
  #retryFrom: Uint8Array;

  constructor(item: Extract<InboxItem, { readonly kind: 'push' }>, context: Context) {
    this.#item = item;
    this.#context = context;
    this.#rest = item.push.batches;
    this.#retryFrom = this.#rest;
  }

  /** Whether all batches have been read, or a seek has made them stale. */
  get isExhausted(): boolean {
    return this.#rest.length === 0 || this.#isStale;
  }

  /** Returns the push's bytes to the server as flow-control credit. */
  release(): void {
    const { owner, push, sampler, partition } = this.#item;
    owner.consumed(push);
    sampler?.release(partition.delivered?.offset);
  }

  /**
   * Reads the next batch. Returns undefined if it has no records in the requested range. After an error, the next call
   * skips the batch if it is corrupt and retries it otherwise.
   */
  async next(onSkip: ((skip: Skip) => void) | undefined, prepare: PrepareRecords): Promise<DecodedBatch | undefined> {
    const { partition, push, generation, limit } = this.#item;
    const header = this.#nextHeader();
    const bytes = this.#rest.subarray(0, header.size);
    this.#retryFrom = this.#rest;
    this.#rest = this.#rest.subarray(header.size);
    const topicId = topicIdOf(push.topicId);
    const { delivered } = partition;
    const from = delivered !== undefined && delivered.topicId === topicId ? delivered.offset : 0;
    // `limit` is the first offset of this push that must not be delivered, for example because the log was truncated there.
    if (topicId === undefined || header.lastOffset < from || header.baseOffset >= limit) return undefined;
    checkCrc(bytes, header, partition, this.#context);
    const end: Position = { topicId, offset: Math.min(header.lastOffset + 1, limit), leaderEpoch: header.leaderEpoch };
    const records = hasNoRecords(header) ? undefined : await this.#records(bytes, header, from, prepare);
    // The partition may have been moved by a seek in the meantime.
    if (this.#isStale) return undefined;
    // Or its log may have been truncated, in which case the batch is read again up to the new limit.
    if (this.#item.limit !== limit) {
      this.#rest = this.#retryFrom;
      return undefined;
    }
    if (records?.isEmpty === false) return { partition, generation, records, end, highWatermark: push.highWatermark };
    partition.delivered = end;
    onSkip?.({
      topic: partition.topic,
      partition: partition.partition,
      nextOffset: end.offset,
      highWatermark: push.highWatermark,
    });
    return undefined;
  }

  get #isStale(): boolean {
    return this.#item.partition.generation !== this.#item.generation;
  }

  #nextHeader(): BatchHeader {
    try {
      return parseBatchHeader(this.#rest, this.#item.partition);
    } catch (error) {
      // Without a valid header the next batch cannot be located, so discard the rest of the push.
      this.#rest = this.#rest.subarray(this.#rest.length);
      throw error;
    }
  }

  async #records(bytes: Uint8Array, header: BatchHeader, from: number, prepare: PrepareRecords): Promise<StoredRecords> {
    const { partition, limit } = this.#item;
    try {
      const recordBytes = await decompressRecords(bytes, header, partition, this.#context);
      const records = new StoredRecords(header, recordBytes, from, limit, partition);
      if (!this.#isStale) this.#item.sampler?.thin(records, from);
      await prepare(records);
      return records;
    } catch (error) {
      // The batch itself is intact (for example, its codec or a schema failed to load), so keep it for a retry.
      if (!(error instanceof CorruptDataError)) this.#rest = this.#retryFrom;
      throw error;
    }
  }
}
