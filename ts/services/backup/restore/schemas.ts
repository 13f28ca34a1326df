import { batchesOf } from '@millrace/protocol/records/batches';
import { schemasTopic } from '../../../model/schema-registry.js';
import type { PartitionBackup } from '../bucket/manifest.js';
import { type ClusterClient, isTopicGone, isTransient } from '../cluster-client.js';
import { BackupError, type Job, JobProgress } from '../job.js';
import { BackupReader } from './backup-reader.js';
import { PartitionImport } from './partition-import.js';

const target = { topic: schemasTopic, topicId: undefined, partition: 0 };

/** Copies the registry's log, which keeps every schema's ID. A point in time does not apply, because unused schemas do no harm. */
export async function restoreSchemas(job: Job, cluster: ClusterClient, source: PartitionBackup): Promise<void> {
  const reader = new BackupReader(job, { excludedCommits: [] });
  const crcs = new Map<number, number>();
  for await (const batches of reader.read(source)) for (const { header } of batches) crcs.set(header.baseOffset, header.crc);
  await cluster.request('PUT', '/schemas-topic', {});
  await checkSameHistory(cluster, crcs, source.endOffset);
  await new PartitionImport(cluster, target).run(reader, source, new JobProgress());
  // A client may have registered a schema in the meantime.
  await checkSameHistory(cluster, crcs, source.endOffset);
}

/** Throws if the registry has a batch below `endOffset` that the backup does not have. */
async function checkSameHistory(cluster: ClusterClient, crcs: ReadonlyMap<number, number>, endOffset: number): Promise<void> {
  const isRetriable = (error: unknown) => isTransient(error) || isTopicGone(error);
  const sharedEnd = Math.min(endOffset, await cluster.call(() => cluster.offsetOf(target, 'end'), isRetriable));
  for (let offset = 0; offset < sharedEnd; ) {
    const { batches, nextOffset } = await cluster.fetchBatches({ ...target, offset, maxWaitMs: 1000 });
    for (const { header } of batchesOf(batches)) {
      const isCompacted = header.recordsCount <= header.lastOffsetDelta;
      if (isCompacted || header.baseOffset >= endOffset || crcs.get(header.baseOffset) === header.crc) continue;
      throw new BackupError(
        "this cluster's registry has other schemas than the backup, so their IDs would collide; " +
          'restore into a new cluster, or name the topics with --topic to leave the schemas out',
      );
    }
    offset = nextOffset;
  }
}
