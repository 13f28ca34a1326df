// The chunk: the unit in which backups and tiered storage keep records in a bucket.
//
// A chunk is a run of whole record batches of one partition, in offset order and exactly as the log stores them. It has no
// header of its own, so Kafka's tools read it as a segment file. An object holds one chunk, or several small ones back to back,
// and never changes. The descriptor is kept outside the object, in a manifest or an index.

import { crc32 } from 'node:zlib';
import type { DownloadOptions, ObjectStore } from '@millrace/common/s3/client';
import { S3Error } from '@millrace/common/s3/errors';
import type { StoredBatch } from '@millrace/protocol/records/batches';
import { noTimestamp } from '@millrace/protocol/records/header';

/** A chunk is closed once it has reached this size, so it can be somewhat larger. */
export const chunkSizeTarget = 8 * 2 ** 20;

export interface ChunkDescriptor {
  /** The base offset of the first batch. */
  readonly baseOffset: number;
  /** The offset after the last batch. */
  readonly endOffset: number;
  readonly maxTimestamp: number;
  readonly size: number;
  /** CRC-32 of all bytes. Unlike the CRC of each batch, it also covers the offsets. */
  readonly crc32: number;
}

export interface Chunk {
  readonly descriptor: ChunkDescriptor;
  /** The bytes, in the form that `S3Client.put` takes. */
  readonly parts: readonly Uint8Array[];
}

export interface StoredChunk extends ChunkDescriptor {
  readonly key: string;
  /** The position of the chunk in its object. The default is 0. */
  readonly position?: number;
}

/** Collects batches for one chunk without copying them, so their bytes must not change until the chunk is uploaded. */
export class ChunkBuilder {
  readonly #parts: Uint8Array[] = [];
  #baseOffset = 0;
  #endOffset = 0;
  #maxTimestamp = noTimestamp;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add({ header, bytes }: StoredBatch): void {
    if (header.baseOffset < this.#endOffset) {
      throw new Error(`the batch at offset ${header.baseOffset} overlaps the previous one, which ends at ${this.#endOffset}`);
    }
    if (this.#size === 0) this.#baseOffset = header.baseOffset;
    this.#endOffset = header.lastOffset + 1;
    this.#maxTimestamp = Math.max(this.#maxTimestamp, header.maxTimestamp);
    this.#size += bytes.length;
    appendPart(this.#parts, bytes);
  }

  finish(): Chunk {
    const descriptor = {
      baseOffset: this.#baseOffset,
      endOffset: this.#endOffset,
      maxTimestamp: this.#maxTimestamp,
      size: this.#size,
      crc32: this.#parts.reduce((checksum, part) => crc32(part, checksum), 0),
    };
    return { descriptor, parts: this.#parts };
  }
}

/** Merges batches that are adjacent in memory into one part, which is then checksummed and written in one call. */
export function appendPart(parts: Uint8Array[], bytes: Uint8Array): void {
  const last = parts.at(-1);
  if (last?.buffer === bytes.buffer && last.byteOffset + last.length === bytes.byteOffset) {
    parts[parts.length - 1] = new Uint8Array(last.buffer, last.byteOffset, last.length + bytes.length);
  } else parts.push(bytes);
}

/** Downloads that must fail their check before the object itself, and not the transfer, counts as damaged. */
export const downloadsMax = 3;

/** Downloads a chunk with one GET and checks it. Throws an S3Error of the kind `damaged` if it does not match its descriptor. */
export async function readChunk(store: ObjectStore, chunk: StoredChunk, { signal, into }: DownloadOptions = {}): Promise<Buffer> {
  const range = { position: chunk.position ?? 0, size: chunk.size };
  for (let count = 1; ; count++) {
    const bytes = await store.get(chunk.key, { range, signal, into });
    if (bytes.length === chunk.size && crc32(bytes) === chunk.crc32) return bytes;
    if (count < downloadsMax) continue;
    const problem = bytes.length === chunk.size ? 'fail their checksum' : `have ${bytes.length} of ${chunk.size} bytes`;
    const offsets = `offsets ${chunk.baseOffset} to ${chunk.endOffset - 1}`;
    throw new S3Error('damaged', `${store.urlOf(chunk.key)} is damaged: ${offsets} ${problem}`);
  }
}
