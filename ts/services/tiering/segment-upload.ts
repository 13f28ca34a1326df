// One upload of tiered storage, started by uploader.ts. It first records the segment as `uploading` in the catalog, the list of
// what the bucket holds, so that no object can exist unrecorded. It then reads the local log, and stores it as chunks of about 8
// MiB with an index of them. Finally it records the segment as `stored`, or as `discarded` if the upload failed or was cancelled.

import { backoffMs, retry } from '@millrace/common/async';
import { batchesOf } from '@millrace/protocol/records/batches';
import type { AbortedTransaction } from '../../model/ports.js';
import { ChunkBuilder, chunkSizeTarget } from '../backup/chunk.js';
import type { StoredSegment } from './catalog.js';
import { errorOf, type LedLog, type TierPorts, write } from './ports.js';
import { abandonUpload, beginUpload, finishUpload, type Upload } from './rules.js';
import { chunkKeyOf, encodeIndex, type IndexedChunk, indexKeyOf } from './segment-index.js';

const putsInFlightMax = 3;
/** A segment ends early once it lists this many aborted transactions, which keeps its index at about a megabyte. */
const abortedCountMax = 20_000;
const backoff = { initialMs: 200, maxMs: 10_000 };

/** Copies one segment to the bucket and records it. It outlasts any outage of the bucket, unless the catalog discards it. */
export class SegmentUpload {
  readonly #ports: TierPorts;
  readonly #log: LedLog;
  readonly #upload: Upload;
  readonly #throttle: (size: number) => Promise<void>;
  readonly #chunks: IndexedChunk[] = [];
  /** The requests in flight, oldest first. None rejects. */
  readonly #puts: Promise<void>[] = [];
  #next: number;
  #abortedCount = 0;
  #isCancelled = false;

  constructor(ports: TierPorts, log: LedLog, upload: Upload, throttle: (size: number) => Promise<void>) {
    this.#ports = ports;
    this.#log = log;
    this.#upload = upload;
    this.#throttle = throttle;
    this.#next = upload.from;
  }

  /** Returns whether the segment has become part of the remote log. */
  async run(): Promise<boolean> {
    const { topic } = this.#ports;
    const { local } = this.#log;
    const { key } = this.#upload;
    if (!(await write(topic, () => beginUpload(this.#remote, local, this.#upload)))) return false;
    let isStored = false;
    try {
      const segment = await this.#copy();
      isStored = !this.#isCancelled && (await write(topic, () => finishUpload(this.#remote, local, key, segment)));
      return isStored;
    } finally {
      this.#isCancelled = true;
      await Promise.all(this.#puts);
      if (!isStored) await write(topic, () => abandonUpload(this.#remote, key));
    }
  }

  get #remote() {
    return this.#ports.catalog.logOf(this.#log.local);
  }

  async #copy(): Promise<StoredSegment> {
    const { key, from, until } = this.#upload;
    while (this.#next < until && this.#abortedCount < abortedCountMax && !this.#isCancelled) await this.#copyChunk();
    const index = encodeIndex(this.#chunks);
    await Promise.all([...this.#puts, this.#put(indexKeyOf(key), [index.bytes])]);
    return {
      kind: 'stored',
      base: from,
      end: this.#next,
      size: this.#chunks.reduce((total, { size }) => total + size, 0),
      maxTimestamp: Math.max(-1, ...this.#chunks.map(({ maxTimestamp }) => maxTimestamp)),
      uploadedMs: this.#ports.clock.wallMs(),
      indexSize: index.bytes.length,
      indexCrc32: index.crc32,
    };
  }

  async #copyChunk(): Promise<void> {
    const builder = new ChunkBuilder();
    const aborted = new Map<number, AbortedTransaction>();
    while (this.#next < this.#upload.until && builder.size < chunkSizeTarget)
      for (const transaction of await this.#readInto(builder)) aborted.set(transaction.firstOffset, transaction);
    if (builder.size === 0) return;
    const { descriptor, parts } = builder.finish();
    this.#chunks.push({ ...descriptor, aborted: [...aborted.values()].sort((a, b) => a.firstOffset - b.firstOffset) });
    this.#abortedCount += aborted.size;
    if (this.#puts.length >= putsInFlightMax) await this.#puts.shift();
    this.#puts.push(this.#put(chunkKeyOf(this.#upload.key, descriptor), parts, descriptor.size));
  }

  /** Adds the next batches of the local log, and returns the aborted transactions that overlap them. */
  async #readInto(builder: ChunkBuilder): Promise<readonly AbortedTransaction[]> {
    const { shard, local } = this.#log;
    const { topicId, partition, leaderEpoch } = local;
    const { until } = this.#upload;
    const read = await shard.read({ topicId, partition, leaderEpoch }, this.#next);
    if (!read.ok) throw errorOf(read.error);
    const { bytes, next, aborted } = read.value;
    if (bytes.length === 0) throw new Error(`the local log has no committed batch at or after offset ${this.#next}`);
    for (const batch of batchesOf(bytes)) if (batch.header.baseOffset < until) builder.add(batch);
    this.#next = Math.min(next, until);
    await this.#throttle(bytes.length);
    return aborted;
  }

  /** Returns once the bucket has verified the object's checksum, or the upload is cancelled. */
  async #put(objectKey: string, parts: readonly Uint8Array[], batchesSize = 0): Promise<void> {
    const { topic, bucket, clock, metrics, report } = this.#ports;
    const attempt = async () => {
      if (this.#isCancelled) return;
      await topic.sync();
      this.#isCancelled ||= !this.#remote.uploads.has(this.#upload.key);
      if (this.#isCancelled) return;
      await bucket().put(objectKey, parts);
      metrics.counter('uploadedSize').add(batchesSize);
    };
    await retry(clock, attempt, (error, failuresCount) => {
      report('upload a segment', error);
      return backoffMs(backoff, failuresCount);
    });
  }
}
