// Serves reads of offsets that tiered storage has moved to its bucket, and that are no longer on disk. The *catalog* (catalog.ts)
// lists a partition's segments there, and its *head* entry says which offsets they cover. A segment is stored as *chunks* of
// about 8 MiB of batches, and an *index* that lists them. Both are downloaded whole, and cached.
//
// A read never waits for a download, because its caller holds memory that reads of local records need too. If its chunk is not
// cached, the read starts the download and fails with `remote-read-pending`, and the caller repeats it. The chunks that follow
// are read ahead. See "A read" in docs/internals/tiered-storage.md.

import { firstIndex } from '@millrace/common/collections';
import { failed, ok, type Result } from '@millrace/common/result';
import { S3Error, type S3ErrorKind } from '@millrace/common/s3/errors';
import type { Failure } from '@millrace/protocol/errors';
import type { FoundOffset } from '../../model/ports.js';
import { type RemoteRange, type RemoteRead, remoteReadPending } from '../../model/tiering.js';
import { chunkSizeTarget, readChunk } from '../backup/chunk.js';
import type { Segment } from './catalog.js';
import { type Download, DownloadCache } from './download-cache.js';
import { type Decompress, LoadedChunk } from './loaded-chunk.js';
import type { TierPorts } from './ports.js';
import { chunkKeyOf, type IndexedChunk, readIndex } from './segment-index.js';

const indexCacheSize = 16 * 2 ** 20;
/** A reader has up to this many chunks downloaded ahead of it, or a quarter of the cache if that is less. */
const readAheadChunksMax = 6;
/**
 * The size of the reusable download buffers. An upload closes a chunk after the read that brings it to `chunkSizeTarget`, so a
 * full chunk is a little larger than that. One that is larger still, because of a big batch, gets a buffer of its own.
 */
const bufferSize = chunkSizeTarget + 2 ** 20;
const spareBuffersMax = 2;

/** What a client is told. The node's log has the URL and the server's response. */
const problems: Readonly<Record<S3ErrorKind, string>> = {
  settings: 'the node has no valid bucket settings',
  credentials: "the node's S3 credentials are missing or were rejected",
  'no-bucket': 'the bucket does not exist',
  'no-object': 'an object is missing from the bucket',
  unreachable: 'the bucket is unreachable',
  unavailable: 'the bucket is unavailable',
  rejected: 'the bucket rejected the request',
  stalled: 'the bucket does not respond',
  damaged: 'an object in the bucket is damaged',
};

/** Serves reads and searches of the remote logs. */
export class RemoteReader {
  readonly #ports: TierPorts;
  readonly #decompress: Decompress;
  readonly #indexes: DownloadCache<readonly IndexedChunk[]>;
  readonly #chunks: DownloadCache<LoadedChunk>;
  readonly #readAheadSizeMax: number;
  /** The buffers of evicted chunks, for the downloads that have evicted them. */
  readonly #spareBuffers: Buffer[] = [];

  constructor(ports: TierPorts, cacheSize: number, decompress: Decompress) {
    this.#ports = ports;
    this.#decompress = decompress;
    this.#indexes = new DownloadCache(ports.clock, indexCacheSize);
    this.#chunks = new DownloadCache(ports.clock, cacheSize, ({ buffer }) => {
      if (buffer.byteLength === bufferSize && this.#spareBuffers.length < spareBuffersMax)
        this.#spareBuffers.push(Buffer.from(buffer));
    });
    this.#readAheadSizeMax = cacheSize / 4;
  }

  /** See `RemoteLogs.read`. The bytes are a view on the cache, so the caller must copy them at once. */
  read(range: RemoteRange, sizeMax: number): Result<RemoteRead, Failure> {
    if (!this.#covers({ ...range, until: range.from + 1 })) return failed(remoteReadPending);
    for (const segment of this.#segmentsIn(range)) {
      const result = this.#readSegment(segment, range, sizeMax);
      if (result !== undefined) return result;
    }
    // No segment has a batch in the range, as when an unclean election has lost those offsets. The reader is told to skip them.
    return this.#covers(range) ? ok({ isGap: true }) : failed(remoteReadPending);
  }

  async find(range: RemoteRange, timestampMs: number): Promise<Result<FoundOffset | undefined, Failure>> {
    if (!this.#covers(range)) return failed(remoteReadPending);
    for (const segment of [...this.#segmentsIn(range)].filter(({ maxTimestamp }) => maxTimestamp >= timestampMs)) {
      const found = await this.#searchSegment(segment, clipped(range, segment), timestampMs);
      if (!found.ok || found.value !== undefined) return found;
    }
    return ok(undefined);
  }

  /** Call periodically. */
  dropIdle(): void {
    this.#indexes.dropIdle();
    this.#chunks.dropIdle();
    this.#spareBuffers.length = 0;
    this.#ports.metrics.gauge('cacheSize').set(this.#chunks.size);
  }

  /**
   * Whether the catalog says that the bucket has this range. The storage thread that asks believes so, but either of the two may
   * be behind. The read is then repeated.
   */
  #covers(range: RemoteRange): boolean {
    const { head } = this.#ports.catalog.logOf(range);
    return head !== undefined && head.start <= range.from && range.until <= head.end;
  }

  *#segmentsIn(range: RemoteRange): Generator<Segment> {
    const { segments } = this.#ports.catalog.logOf(range);
    for (let index = firstIndex(segments, ({ end }) => end > range.from); ; index++) {
      const segment = segments[index];
      if (segment === undefined || segment.base >= range.until) return;
      yield segment;
    }
  }

  /** Returns `undefined` if the segment has no batch in the range. */
  #readSegment(segment: Segment, range: RemoteRange, sizeMax: number): Result<RemoteRead, Failure> | undefined {
    const index = this.#indexes.get(this.#indexOf(segment));
    if (!index.ok) return index;
    const { from, until } = clipped(range, segment);
    const chunk = index.value.find(overlaps({ from, until }));
    if (chunk === undefined) return undefined;
    const download = this.#chunkOf(segment, chunk);
    const loaded = this.#chunks.get(download);
    if (!loaded.ok) return loaded;
    const read = loaded.value.read(from, until, sizeMax);
    if (read === undefined || 'sizeNeeded' in read) return read && ok(read);
    this.#ports.metrics.counter('servedSize').add(read.bytes.length);
    const isConsumed = read.next >= Math.min(chunk.endOffset, until);
    if (isConsumed) this.#chunks.markConsumed(download.key);
    // A single read, such as a look at one record, does not start the read-ahead.
    if (isConsumed || loaded.value.readsCount === 2) this.#readAhead({ ...range, from: chunk.endOffset });
    return ok(read);
  }

  #readAhead(range: RemoteRange): void {
    let count = 0;
    let size = 0;
    for (const download of this.#chunksIn(range)) {
      if (download !== undefined) this.#chunks.prefetch(download);
      count += 1;
      size += download?.size ?? 0;
      if (count >= readAheadChunksMax || size >= this.#readAheadSizeMax) return;
    }
  }

  /** Yields `undefined` in place of a segment whose index is still being downloaded. */
  *#chunksIn(range: RemoteRange): Generator<Download<LoadedChunk> | undefined> {
    for (const segment of this.#segmentsIn(range)) {
      const index = this.#indexes.get(this.#indexOf(segment));
      if (!index.ok) yield undefined;
      else for (const chunk of index.value.filter(overlaps(clipped(range, segment)))) yield this.#chunkOf(segment, chunk);
    }
  }

  async #searchSegment(
    segment: Segment,
    offsets: Offsets,
    timestampMs: number,
  ): Promise<Result<FoundOffset | undefined, Failure>> {
    const index = await this.#indexes.wait(this.#indexOf(segment));
    if (!index.ok) return index;
    for (const chunk of index.value.filter(overlaps(offsets))) {
      if (chunk.maxTimestamp < timestampMs) continue;
      const download = this.#chunkOf(segment, chunk);
      const loaded = await this.#chunks.wait(download);
      if (!loaded.ok) return loaded;
      // No consumer is reading this chunk, so the cache may evict it as soon as it needs the room.
      if (loaded.value.readsCount === 0) this.#chunks.markConsumed(download.key);
      const found = loaded.value.find(offsets.from, offsets.until, timestampMs, this.#decompress);
      if (found !== undefined) return ok(found);
    }
    return ok(undefined);
  }

  #indexOf(segment: Segment): Download<readonly IndexedChunk[]> {
    return this.#download(segment.key, segment.indexSize, async () => readIndex(this.#ports.bucket(), segment));
  }

  #chunkOf(segment: Segment, chunk: IndexedChunk): Download<LoadedChunk> {
    const key = chunkKeyOf(segment.key, chunk);
    return this.#download(key, chunk.size, async () => {
      const isFull = chunk.size >= chunkSizeTarget && chunk.size <= bufferSize;
      const into = isFull ? (this.#spareBuffers.pop() ?? Buffer.allocUnsafeSlow(bufferSize)) : undefined;
      const bytes = await readChunk(this.#ports.bucket(), { ...chunk, key }, { into });
      this.#ports.metrics.counter('downloadedSize').add(bytes.length);
      return new LoadedChunk(bytes, chunk.aborted);
    });
  }

  #download<T>(key: string, size: number, load: () => Promise<T>): Download<T> {
    const onError = (error: unknown) => {
      this.#ports.report('read from the bucket', error);
      return failed(failureOf(error instanceof S3Error ? error.kind : 'damaged'));
    };
    return { key, size, load: () => load().then(ok, onError) };
  }
}

type Offsets = Pick<RemoteRange, 'from' | 'until'>;

function clipped({ from, until }: Offsets, { base, end }: Segment): Offsets {
  return { from: Math.max(from, base), until: Math.min(until, end) };
}

function overlaps({ from, until }: Offsets): (chunk: IndexedChunk) => boolean {
  return ({ baseOffset, endOffset }) => endOffset > from && baseOffset < until;
}

function failureOf(kind: S3ErrorKind): Failure {
  const message = `the records are in tiered storage, but ${problems[kind]}; see the node's log`;
  return { error: kind === 'damaged' ? 'corrupt-log' : 'remote-storage-failed', message };
}
