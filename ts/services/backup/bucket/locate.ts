// Walks the chunks of one partition's backup: first those of its tiered segments, then those of its pages, then the newest.
//
// A chunk is a run of record batches in a bucket (../chunk.ts). The backup's manifest lists only the newest ones itself. Older
// ones are listed in pages (pages.ts) or in the indexes of tiered segments, which are downloaded when the walk reaches them.

import type { S3Address } from '@millrace/common/s3/settings';
import { type ChunkDescriptor, readChunk } from '../chunk.js';
import type { Job } from '../job.js';
import { type BackupChunk, type PartitionBackup, readTieredChunks, type TieredSegment } from './manifest.js';
import { readPage, readPart } from './pages.js';

/** Only the batches from `baseOffset` to `endOffset` belong to the backup's log. The bytes may hold more. */
export interface LocatedChunk extends Offsets {
  readonly url: string;
  readonly size: number;
  read(): Promise<Buffer>;
}

export type Offsets = Pick<ChunkDescriptor, 'baseOffset' | 'endOffset'>;

interface WalkOptions {
  /** Skips the chunks and pages for which this returns false. */
  readonly isWanted?: (offsets: Offsets) => boolean;
  readonly isReversed?: boolean;
  /** Receives the error of a page or a segment index that cannot be read. If it returns, the walk continues after that. */
  readonly onError?: (error: unknown) => void;
}

/** A chunk, or something that must be downloaded to find the chunks below it. */
type Entry = LocatedChunk | (Offsets & { list(): Promise<readonly Entry[]> });

export function locateChunks(
  job: Job,
  tier: S3Address | undefined,
  { segmentPages = [], pages = [], chunks, tieredUntil = 0 }: PartitionBackup,
  options: WalkOptions = {},
): AsyncGenerator<LocatedChunk> {
  const ofChunk = (chunk: BackupChunk): Entry => ({
    baseOffset: Math.max(chunk.baseOffset, tieredUntil),
    endOffset: chunk.endOffset,
    url: job.store.urlOf(chunk.key),
    size: chunk.size,
    read: () => readPart(job, chunk),
  });
  const listSegment = async (segment: TieredSegment) => {
    const bucket = job.openTier(tier as S3Address);
    return (await readTieredChunks(bucket, segment)).map((chunk) => ({
      baseOffset: Math.max(chunk.baseOffset, segment.baseOffset),
      endOffset: Math.min(chunk.endOffset, segment.endOffset),
      url: bucket.urlOf(chunk.key),
      size: chunk.size,
      read: () => readChunk(bucket, chunk, { signal: job.signal }),
    }));
  };
  const ofSegment = (segment: TieredSegment) => ({ ...segment, list: () => listSegment(segment) });
  const entries = [
    ...segmentPages.map((page) => ({ ...page, list: async () => (await readPage<TieredSegment>(job, page)).map(ofSegment) })),
    ...pages.map((page) => ({ ...page, list: async () => (await readPage<BackupChunk>(job, page)).map(ofChunk) })),
    ...chunks.map(ofChunk),
  ];
  return walk(entries, options);
}

async function* walk(entries: readonly Entry[], options: WalkOptions): AsyncGenerator<LocatedChunk> {
  const { isWanted = () => true, isReversed, onError } = options;
  for (const entry of isReversed ? entries.toReversed() : entries) {
    if (!isWanted(entry)) continue;
    if ('list' in entry) yield* walk((await entry.list().catch(onError)) ?? [], options);
    else yield entry;
  }
}
