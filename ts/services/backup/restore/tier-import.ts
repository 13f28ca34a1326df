// Copies a backup's tiered segments from their bucket straight to the tiered storage of the restoring cluster.
//
// The restored topic gets objects of its own, under its new topic ID. It therefore shares nothing with the original cluster or
// with a backup, and neither side can delete what the other needs.
//
// A partition's segments in the bucket are its *remote log*. Each is a folder of *chunks*, about 8 MiB of batches each, and an
// index of them. The *catalog* is the cluster's list of those segments (../../tiering/backup-catalog.ts).

import { randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { ObjectStore } from '@millrace/common/s3/client';
import type { TopicId } from '@millrace/protocol/ids';
import { batchesOf } from '@millrace/protocol/records/batches';
import { layout } from '@millrace/protocol/records/header';
import type { Leadership } from '../../../model/tiering.js';
import { logKeyOf } from '../../tiering/catalog.js';
import { sortable } from '../../tiering/rules.js';
import { chunkKeyOf, encodeIndex, type IndexedChunk, indexKeyOf } from '../../tiering/segment-index.js';
import { type PartitionBackup, readTieredChunks, type TieredSegment } from '../bucket/manifest.js';
import { readChunk } from '../chunk.js';
import type { ClusterClient } from '../cluster-client.js';
import type { ClusterTier } from '../create/tiered-records.js';
import { BackupError } from '../errors.js';
import { forEachConcurrently, type Job } from '../job.js';
import type { BackupReader } from './backup-reader.js';
import type { TargetPartition } from './partition-import.js';

const chunksInFlightMax = 2;

/** Fills the remote log of one partition, whose topic is not tiered yet. Every step can be repeated. */
export class TierImport {
  readonly #job: Job;
  readonly #cluster: ClusterClient;
  readonly #tier: ClusterTier;
  readonly #target: TargetPartition;

  constructor(job: Job, cluster: ClusterClient, tier: ClusterTier, target: TargetPartition) {
    this.#job = job;
    this.#cluster = cluster;
    this.#tier = tier;
    this.#target = target;
  }

  /** Returns the offset at which the segments end, or 0 if there are none. */
  async copy(reader: BackupReader, backup: PartitionBackup): Promise<number> {
    if (reader.tier === undefined || backup.segmentPages === undefined) return 0;
    const source = this.#job.openTier(reader.tier);
    const leadership = await this.#readLeadership();
    let endOffset = 0;
    for await (const segment of reader.wholeSegments(backup)) {
      await this.#copySegment(source, segment, leadership);
      endOffset = segment.endOffset;
    }
    return endOffset;
  }

  /** Call this once the local log starts at `endOffset`, so that every later leader epoch begins at or after that offset. */
  async finish(logStartOffset: number, endOffset: number): Promise<void> {
    const leadership = await this.#readLeadership();
    await this.#cluster.call(() => this.#tier.catalog.openImported(leadership, logStartOffset, endOffset));
  }

  async #copySegment(source: ObjectStore, segment: TieredSegment, leadership: Leadership): Promise<void> {
    const { signal, progress, openTier } = this.#job;
    const { catalog, location } = this.#tier;
    const { baseOffset: base, endOffset: end, size, maxTimestamp, uploadedMs } = segment;
    const key = `${logKeyOf(leadership)}/${sortable(base)}-${leadership.leaderEpoch}-${randomBytes(4).toString('hex')}`;
    if (!(await this.#cluster.call(() => catalog.beginImport(leadership, key, base)))) return;
    const bucket = openTier(location);
    const copied: IndexedChunk[] = [];
    const chunks = await readTieredChunks(source, segment);
    await forEachConcurrently(chunks.entries(), chunksInFlightMax, async ([index, { key: sourceKey, ...chunk }]) => {
      const bytes = await readChunk(source, { ...chunk, key: sourceKey }, { signal });
      // The batches have the original cluster's leader epochs, which may be above the restored partition's. A consumer that saw
      // such an epoch would wait for a leader that has it. So they are overwritten. A batch's own CRC does not cover that field.
      for (const { at } of batchesOf(bytes)) bytes.writeInt32BE(leadership.leaderEpoch, at + layout.leaderEpoch);
      await bucket.put(chunkKeyOf(key, chunk), bytes, { signal });
      copied[index] = { ...chunk, crc32: crc32(bytes) };
      progress.size += bytes.length;
    });
    const index = encodeIndex(copied);
    await bucket.put(indexKeyOf(key), index.bytes, { signal });
    const stored = { base, end, size, maxTimestamp, uploadedMs, indexSize: index.bytes.length, indexCrc32: index.crc32 };
    await this.#cluster.call(() => catalog.finishImport(leadership, key, { kind: 'stored', ...stored }));
  }

  async #readLeadership(): Promise<Leadership> {
    const { topic, topicId, partition } = this.#target;
    const [found] = await this.#cluster.call((admin) => admin.listTopics([topic]));
    const leaderEpoch = found?.topicId === topicId ? found?.partitions[partition]?.leaderEpoch : undefined;
    if (leaderEpoch === undefined) throw new BackupError(`${topic} was deleted during its restore`);
    return { topicId: topicId as TopicId, partition, leaderEpoch };
  }
}
