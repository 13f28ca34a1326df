// Manifests and checkpoints. Both are gzipped JSON, and gzip's CRC-32 is their checksum.

import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { S3Error } from '@millrace/common/s3/errors';
import type { ExportedMetadata } from '@millrace/protocol/admin/backup';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { TopicConfigs } from '@millrace/protocol/topic-config';
import { downloadsMax, type StoredChunk } from '../chunk.js';
import { BackupError, type Job, totalSize } from '../job.js';
import { listFolders, type RunObject } from './layout.js';

const format = 1;

export interface BackupChunk extends StoredChunk {
  /** The next backup compares this with the log, to notice that the log was truncated and has grown again. */
  readonly lastBatch: { readonly leaderEpoch: number; readonly crc: number };
}

export interface PartitionIndex {
  /** In offset order. */
  readonly chunks: readonly BackupChunk[];
  /** Set if compaction had removed records before they were copied. Records up to this timestamp may have replaced them. */
  readonly compactedUntilMs?: number | undefined;
}

/** The content of a checkpoint, and the part of a manifest that the next run builds on. */
export interface ChunkIndex {
  readonly topics: readonly { readonly topicId: string; readonly partitions: readonly PartitionIndex[] }[];
}

/** The chunks may reach beyond both offsets. */
export interface PartitionBackup extends PartitionIndex {
  readonly logStartOffset: number;
  readonly endOffset: number;
}

export interface TopicBackup {
  readonly name: string;
  readonly topicId: string;
  readonly replicationFactor: number;
  readonly configs: TopicConfigs;
  /** Indexed by partition. */
  readonly partitions: readonly PartitionBackup[];
}

export interface Manifest extends ExportedMetadata {
  readonly id: string;
  /** When the cut began. The backup holds what was acknowledged before. */
  readonly timeMs: number;
  readonly uploadedSize: number;
  readonly topics: readonly TopicBackup[];
  /** IDs of commits that have a marker below an end offset but are not part of the backup. See create/cut.ts. */
  readonly excludedCommits: readonly string[];
}

export interface BackupSummary extends Pick<Manifest, 'id' | 'clusterId' | 'timeMs' | 'uploadedSize'> {
  readonly topics: readonly string[];
  readonly size: number;
}

export function chunksOf({ topics }: ChunkIndex): BackupChunk[] {
  return topics.flatMap(({ partitions }) => partitions.flatMap(({ chunks }) => chunks));
}

export function summaryOf(manifest: Manifest): BackupSummary {
  const { id, clusterId, timeMs, uploadedSize } = manifest;
  const topics = manifest.topics.map(({ name }) => name).filter((name) => !isInternalTopic(name));
  return { id, clusterId, timeMs, topics, size: totalSize(chunksOf(manifest)), uploadedSize };
}

export async function writeIndex({ store, signal }: Job, key: string, index: ChunkIndex): Promise<void> {
  await store.put(key, await promisify(gzip)(JSON.stringify({ format, ...index })), { signal });
}

export async function readIndex({ store, signal }: Job, key: string): Promise<ChunkIndex> {
  for (let count = 0; count < downloadsMax; count++) {
    const index = await decode(await store.get(key, { signal })).catch(() => undefined);
    if (index?.format === format) return index;
    if (index !== undefined)
      throw new BackupError(`${store.urlOf(key)} has format ${index.format}; use a newer release of Millrace`);
  }
  throw new S3Error('damaged', `${store.urlOf(key)} is damaged: it fails its checksum; delete it, and use another backup`);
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
