// Restores the offsets of consumer groups and share groups from a backup, as one step of restore.ts.
//
// The backup has the log of __consumer_offsets, which ends at a point that is consistent with all other logs. That log cannot
// simply be copied, because topic IDs and its number of partitions differ between clusters. So it is replayed as a group
// coordinator would, and the resulting offsets are committed through the admin API.

import { slicesOf } from '@millrace/common/collections';
import type { RestoredGroup, RestoredOffset } from '@millrace/protocol/admin/backup';
import type { StoredGroup } from '../../../coordinator/groups/machine/stored-group.js';
import { Replay } from '../../../coordinator/groups/replay.js';
import { recordsFrom } from '../../../model/internal-records.js';
import type { PartitionBackup, TopicBackup } from '../bucket/manifest.js';
import { type ClusterClient, hasCode } from '../cluster-client.js';
import { BackupError } from '../errors.js';
import { forEachConcurrently, type Job } from '../job.js';
import type { BackupReader } from './backup-reader.js';

const groupsInFlightMax = 8;
/** With 4 KiB of metadata each, this many offsets stay within the size limit of a request. */
const offsetsPerRequestMax = 100;

/** Returns the groups that have offsets in the given topics. */
export async function readGroups(
  reader: BackupReader,
  log: TopicBackup,
  topics: readonly TopicBackup[],
): Promise<RestoredGroup[]> {
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  const byId = new Map(topics.map((topic) => [topic.topicId, topic]));
  const groups: RestoredGroup[] = [];
  for (const partition of log.partitions) {
    for (const group of await replayPartition(reader, partition)) {
      const isShareGroup = group.shares.count > 0;
      const offsets = isShareGroup ? startOffsetsOf(group, byId) : committedOffsetsOf(group, byName);
      if (offsets.length > 0) groups.push({ groupId: group.groupId, isShareGroup, offsets });
    }
  }
  return groups;
}

/** Returns how many groups got their offsets. */
export async function restoreGroups(job: Job, cluster: ClusterClient, groups: readonly RestoredGroup[]): Promise<number> {
  let count = 0;
  await forEachConcurrently(groups, groupsInFlightMax, async (group) => {
    try {
      for (const offsets of slicesOf(group.offsets, offsetsPerRequestMax))
        await cluster.request((api) => api.restoreGroup({ ...group, offsets }));
      count++;
    } catch (error) {
      if (!hasCode(error, 'non-empty-group', 'group-id-not-found')) throw error;
      const offsets = group.offsets.map(({ topic, partition, offset }) => `${topic}-${partition} at ${offset}`).join(', ');
      job.notify(`group ${group.groupId} is in use, so its offsets were not restored (${offsets}); see \`millrace group reset\``);
    }
  });
  return count;
}

async function replayPartition(reader: BackupReader, partition: PartitionBackup): Promise<Iterable<StoredGroup>> {
  const replay = new Replay();
  for await (const batches of reader.read(partition)) {
    const runs = recordsFrom(Buffer.concat(batches.map(({ bytes }) => bytes)), 0);
    for (const { records, marker } of runs.ok ? runs.value : []) {
      replay.applyAll(records);
      if (marker !== undefined) replay.applyMarker(marker);
    }
    const problem = runs.ok ? replay.problem : runs.error.message;
    if (problem !== undefined) throw new BackupError(`the backup's group offsets are unreadable: ${problem}; use another backup`);
  }
  return replay.groups;
}

function committedOffsetsOf({ offsets }: StoredGroup, topics: ReadonlyMap<string, TopicBackup>): RestoredOffset[] {
  return [...offsets].flatMap(([name, partitions]) =>
    [...partitions].flatMap(([partition, { offset, metadata, topicId }]) => {
      const topic = topics.get(name);
      const isOfDeletedTopic = topicId !== undefined && topicId !== topic?.topicId;
      return isOfDeletedTopic ? [] : withinLog(topic, partition, offset, metadata);
    }),
  );
}

/** A share group resumes at its oldest unfinished record. */
function startOffsetsOf({ shares }: StoredGroup, topics: ReadonlyMap<string, TopicBackup>): RestoredOffset[] {
  return shares
    .progress(0)
    .flatMap(({ topicId, partition, startOffset }) => withinLog(topics.get(topicId), partition, startOffset, ''));
}

function withinLog(topic: TopicBackup | undefined, partition: number, offset: number, metadata: string): RestoredOffset[] {
  const log = topic?.partitions[partition];
  if (topic === undefined || log === undefined) return [];
  return [{ topic: topic.name, partition, offset: Math.min(offset, log.endOffset), metadata }];
}
