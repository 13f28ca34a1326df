// Reads the chunks of a backup, and encodes and reads the pages that list them. A *chunk* is about 8 MiB of one partition's
// record batches in a bucket (../chunk.ts). The *manifest*, the object that describes a backup, would be huge if it listed every
// chunk.
//
// So it lists *pages*. A page is a gzipped JSON array of up to 2048 chunks, or segments in tiered storage, of one partition. It
// is stored like a chunk, never changes, and is shared by later backups. A manifest therefore needs one entry for 16 GiB of
// records, and only a few pages are in memory at a time.

import { promisify } from 'node:util';
import { crc32, gunzip, gzip } from 'node:zlib';
import { S3Error } from '@millrace/common/s3/errors';
import { type Chunk, type ChunkDescriptor, downloadsMax, readChunk, type StoredChunk } from '../chunk.js';
import { type Job, totalSize } from '../job.js';
import { sealSize } from './encryption.js';

export const pageEntriesMax = 2048;

/** A chunk or a page below the backup's prefix. `size` and `crc32` are those of the decrypted bytes. */
export interface StoredPart extends StoredChunk {
  readonly isEncrypted?: true;
}

type PageEntry = Omit<ChunkDescriptor, 'crc32'>;

interface PageSummary {
  readonly entriesCount: number;
  /** The sum of the entries' sizes. */
  readonly recordsSize: number;
  /** The `maxTimestamp` of the first entry. */
  readonly firstTimestamp: number;
}

/** One page of a backup's manifest. The page's offsets and `maxTimestamp` cover all its entries. */
export interface Page extends StoredPart, PageSummary {}

/** The name under which a part is encrypted. */
export const placeOf = (key: string, position = 0) => `${key}@${position}`;

/** Downloads and checks a chunk or a page. Throws an S3Error of the kind `damaged` if it is not what the backup has stored. */
export async function readPart({ store, signal, keyring }: Job, part: StoredPart): Promise<Buffer> {
  if (part.isEncrypted !== true) return readChunk(store, part, { signal });
  const { key, position = 0, size, baseOffset, endOffset } = part;
  for (let count = 0; count < downloadsMax; count++) {
    const sealed = await store.get(key, { range: { position, size: size + sealSize }, signal });
    const bytes = keyring?.open(placeOf(key, position), sealed);
    if (bytes !== undefined) return bytes;
  }
  throw new S3Error(
    'damaged',
    `${store.urlOf(key)} is damaged: offsets ${baseOffset} to ${endOffset - 1} fail their authentication, so the object was changed, truncated or replaced`,
  );
}

/** `entries` must be in offset order, and not empty. */
export async function encodePage(
  entries: readonly PageEntry[],
): Promise<{ readonly chunk: Chunk; readonly summary: PageSummary }> {
  const bytes = await promisify(gzip)(JSON.stringify(entries));
  const descriptor = {
    baseOffset: entries[0]?.baseOffset ?? 0,
    endOffset: entries.at(-1)?.endOffset ?? 0,
    maxTimestamp: Math.max(...entries.map(({ maxTimestamp }) => maxTimestamp)),
    size: bytes.length,
    crc32: crc32(bytes),
  };
  const summary = {
    entriesCount: entries.length,
    recordsSize: totalSize(entries),
    firstTimestamp: entries[0]?.maxTimestamp ?? 0,
  };
  return { chunk: { descriptor, parts: [bytes] }, summary };
}

export async function readPage<Entry extends PageEntry>(job: Job, page: Page): Promise<Entry[]> {
  return JSON.parse((await promisify(gunzip)(await readPart(job, page))).toString());
}

export function recordsSizeOf(pages: readonly Page[] = []): number {
  return pages.reduce((sum, { recordsSize }) => sum + recordsSize, 0);
}
