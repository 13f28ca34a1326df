// The objects of a remote segment:
//
//   tiered/SEGMENT_KEY/BASE_OFFSET.log   a chunk (../chunk.ts)
//   tiered/SEGMENT_KEY/index.json        lists the chunks. The catalog has its checksum.

import { crc32 } from 'node:zlib';
import type { ObjectStore } from '@millrace/common/s3/client';
import type { AbortedTransaction } from '../../model/ports.js';
import { type ChunkDescriptor, readChunk } from '../backup/chunk.js';
import type { Segment } from './catalog.js';
import { sortable } from './rules.js';

export interface IndexedChunk extends ChunkDescriptor {
  /** The aborted transactions that overlap the chunk, ascending by first offset. */
  readonly aborted: readonly AbortedTransaction[];
}

export const folderOf = (segmentKey: string) => `tiered/${segmentKey}/`;
export const indexKeyOf = (segmentKey: string) => `${folderOf(segmentKey)}index.json`;
export const chunkKeyOf = (segmentKey: string, chunk: ChunkDescriptor) =>
  `${folderOf(segmentKey)}${sortable(chunk.baseOffset)}.log`;

export function encodeIndex(chunks: readonly IndexedChunk[]): { readonly bytes: Uint8Array; readonly crc32: number } {
  const bytes = Buffer.from(JSON.stringify({ version: 1, chunks }));
  return { bytes, crc32: crc32(bytes) };
}

export async function readIndex(bucket: ObjectStore, segment: Segment): Promise<readonly IndexedChunk[]> {
  const { base: baseOffset, end: endOffset, maxTimestamp, indexSize: size, indexCrc32 } = segment;
  const key = indexKeyOf(segment.key);
  const bytes = await readChunk(bucket, { key, baseOffset, endOffset, maxTimestamp, size, crc32: indexCrc32 });
  return (JSON.parse(bytes.toString()) as { readonly chunks: readonly IndexedChunk[] }).chunks;
}
