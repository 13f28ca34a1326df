// Reads and writes the objects that say what a backup contains. A manifest describes a finished backup: its topics, and for each
// partition the chunks that hold its batches (../chunk.ts). Long lists of chunks are stored apart, in pages (pages.ts). A
// checkpoint lists what an unfinished run has uploaded so far. "Index" here means either kind of object.
//
// Both are gzipped JSON, which is then encrypted if there is a key. Otherwise gzip's CRC-32 is their checksum.

import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import type { ObjectStore } from '@millrace/common/s3/client';
import { isLostObject, S3Error } from '@millrace/common/s3/errors';
import type { S3Address } from '@millrace/common/s3/settings';
import type { BackupList, BackupSummary, ExportedMetadata } from '@millrace/protocol/admin/backup';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { TopicConfigs } from '@millrace/protocol/topic-config';
import type { Segment } from '../../tiering/catalog.js';
import { chunkKeyOf, type IndexedChunk, readIndex as readSegmentIndex } from '../../tiering/segment-index.js';
import { downloadsMax, type StoredChunk } from '../chunk.js';
import { BackupError } from '../errors.js';
import { type Job, totalSize } from '../job.js';
import { KeyError, Keyring, keyIdOf } from './encryption.js';
import { listFolders, type RunObject } from './layout.js';
import { type Page, recordsSizeOf, type StoredPart } from './pages.js';

/** The version of the JSON's layout. Version 1 was written only by development builds, and cannot be read. */
const format = 2;

export interface BackupChunk extends StoredPart {
  /** The next backup compares this with the log, to notice that the log was truncated and has grown again. */
  readonly lastBatch: { readonly leaderEpoch: number; readonly crc: number };
}

export interface ChunkPage extends Page, Pick<BackupChunk, 'lastBatch'> {}

/** A segment in tiered storage that a backup refers to. */
export interface TieredSegment extends Omit<Segment, 'kind' | 'base' | 'end'> {
  readonly baseOffset: number;
  readonly endOffset: number;
}

export interface PartitionIndex {
  /** The pages that list the older chunks, in offset order. */
  readonly pages?: readonly ChunkPage[] | undefined;
  /** The chunks that follow those of the pages, in offset order. */
  readonly chunks: readonly BackupChunk[];
  /** The records below this offset were left to tiered storage, so the chunks may lack them. */
  readonly tieredUntil?: number | undefined;
  /**
   * Set if compaction had removed records before they were copied. The records that replaced them have timestamps up to this one,
   * so a restore to an earlier point in time may lack keys.
   */
  readonly compactedUntilMs?: number | undefined;
}

/** The content of a checkpoint, and the part of a manifest that the next run builds on. */
export interface ChunkIndex {
  /** The ID of the key that the index was encrypted with. `readIndex` sets it, and never takes it from the content. */
  readonly keyId?: string | undefined;
  readonly topics: readonly { readonly topicId: string; readonly partitions: readonly PartitionIndex[] }[];
}

/** The chunks may reach beyond both offsets. */
export interface PartitionBackup extends PartitionIndex {
  readonly logStartOffset: number;
  readonly endOffset: number;
  /** The pages that list the tiered segments with the records below `tieredUntil`. */
  readonly segmentPages?: readonly Page[];
}

export interface TopicBackup {
  readonly name: string;
  readonly topicId: string;
  readonly replicationFactor: number;
  readonly configs: TopicConfigs;
  /** Indexed by partition. */
  readonly partitions: readonly PartitionBackup[];
}

export interface Manifest extends ExportedMetadata, Pick<ChunkIndex, 'keyId'> {
  readonly id: string;
  /** When the backup began to choose its end offsets (create/cut.ts). It holds what was acknowledged before. */
  readonly timeMs: number;
  readonly uploadedSize: number;
  readonly topics: readonly TopicBackup[];
  /** The tiered storage that has the segments, if the backup refers to any. */
  readonly tier?: S3Address | undefined;
  /**
   * The transactions that a restore must abort, although they have a commit marker below a partition's end offset. Each has
   * another marker beyond the backup's end, or may depend on a transaction that has. See create/cut.ts.
   */
  readonly excludedCommits: readonly string[];
}

/** Returns the part of an index that can be stored. It ends before the first chunk that is unusable. */
export function storedPartOf(index: PartitionIndex, isUnusable = (_: BackupChunk) => false): PartitionIndex {
  const { pages, chunks, tieredUntil, compactedUntilMs } = index;
  const end = chunks.findIndex(isUnusable);
  return { pages, chunks: end < 0 ? chunks : chunks.slice(0, end), tieredUntil, compactedUntilMs };
}

/** The size of the records in a partition's chunks. */
export function copiedSizeOf({ pages, chunks }: PartitionIndex): number {
  return recordsSizeOf(pages) + totalSize(chunks);
}

export function summaryOf(manifest: Manifest): BackupSummary {
  const { id, clusterId, timeMs, uploadedSize, keyId, tier } = manifest;
  const topics = manifest.topics.map(({ name }) => name).filter((name) => !isInternalTopic(name));
  const partitions = manifest.topics.flatMap((topic) => topic.partitions);
  const size = partitions.reduce((sum, partition) => sum + copiedSizeOf(partition), 0);
  const tieredSize = partitions.reduce((sum, { segmentPages }) => sum + recordsSizeOf(segmentPages), 0);
  return { id, clusterId, timeMs, topics, size, uploadedSize, tieredSize, tierUrl: tier?.url, keyId };
}

/** Lists the chunks of a tiered segment. They may reach beyond the segment's offsets. */
export async function readTieredChunks(tier: ObjectStore, segment: TieredSegment): Promise<(IndexedChunk & StoredChunk)[]> {
  const { baseOffset: base, endOffset: end } = segment;
  const chunks = await readSegmentIndex(tier, { ...segment, kind: 'stored', base, end });
  return chunks.map((chunk) => ({ ...chunk, key: chunkKeyOf(segment.key, chunk) }));
}

export async function writeIndex({ store, signal, keyring }: Job, key: string, index: ChunkIndex): Promise<void> {
  const bytes = await promisify(gzip)(JSON.stringify({ ...index, format }));
  await store.put(key, keyring?.seal(key, [bytes]) ?? bytes, { signal });
}

/** Throws a KeyError if the job lacks the key of an encrypted index. */
export async function readIndex({ store, signal, keyring }: Job, key: string): Promise<ChunkIndex> {
  let keyId: string | undefined;
  for (let count = 0; count < downloadsMax; count++) {
    const stored = await store.get(key, { signal });
    keyId = keyIdOf(stored);
    const bytes = keyId === undefined ? stored : Keyring.require(keyring, keyId, store.urlOf(key)).open(key, stored);
    const index = bytes && (await decode(bytes).catch(() => undefined));
    if (index === undefined) continue;
    if (index.format === format) return { ...index, keyId };
    const advice =
      index.format < format
        ? 'an earlier development build wrote it: restore it with that build, and make new backups under another prefix'
        : 'use a newer release of Millrace';
    throw new BackupError(
      `${store.urlOf(key)} has format ${index.format}, but this release reads only format ${format}; ${advice}`,
    );
  }
  const check = keyId === undefined ? 'checksum' : 'authentication, so it was changed, truncated or replaced';
  throw new S3Error('damaged', `${store.urlOf(key)} is damaged: it fails its ${check}; delete it, and use another backup`);
}

async function decode(bytes: Uint8Array): Promise<ChunkIndex & { readonly format: number }> {
  return JSON.parse((await promisify(gunzip)(bytes)).toString());
}

export function readManifest(job: Job, key: string): Promise<Manifest> {
  return readIndex(job, key) as Promise<Manifest>;
}

/** Lists the manifests, newest first, or only the one with this ID. Throws if there is none. */
export async function findManifests(job: Job, id: string | undefined): Promise<readonly [RunObject, ...RunObject[]]> {
  const [newest, ...others] = (await listFolders(job, 'manifests'))
    .filter((each) => id === undefined || each.id === id)
    .reverse();
  if (newest !== undefined) return [newest, ...others];
  const advice = id === undefined ? 'check the bucket and the prefix' : '`millrace backup list` shows those that it has';
  throw new BackupError(`${job.store.urlOf('')} has no ${id === undefined ? 'finished backup' : `backup ${id}`}; ${advice}`);
}

/** Lists the backups, oldest first. A manifest that is damaged or has an unknown key becomes a problem instead. */
export async function listBackups(job: Job): Promise<BackupList> {
  const backups: BackupSummary[] = [];
  const problems: string[] = [];
  for (const { key } of await listFolders(job, 'manifests')) {
    try {
      backups.push(summaryOf(await readManifest(job, key)));
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      problems.push(error.message);
    }
  }
  return { backups, problems };
}

/** Whether the bucket works, but one object is lost or needs a key that the job lacks. */
export function isUnreadable(error: unknown): error is Error {
  return isLostObject(error) || error instanceof KeyError;
}
