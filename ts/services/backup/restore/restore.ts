// Restores a backup into a running cluster. It only reads from the bucket.
//
// The topics stay read-only until records, group offsets and ACLs are in place. The cluster remembers which topics an unfinished
// restore has created, so the same command continues it from any machine, and no other topic is ever written to.

import { createHash } from 'node:crypto';
import type { RestoreState } from '@millrace/protocol/admin/backup';
import type { Manifest, TopicBackup } from '../bucket/manifest.js';
import type { ClusterClient } from '../cluster-client.js';
import { forEachConcurrently, type Job } from '../job.js';
import { BackupReader } from './backup-reader.js';
import { readGroups, restoreGroups } from './groups.js';
import { restoreMetadata } from './metadata.js';
import { PartitionImport } from './partition-import.js';
import { chooseBackup, planRestore, type RestoreOptions, type RestorePlan } from './plan.js';
import { restoreSchemas } from './schemas.js';
import { type TargetTopic, TargetTopics } from './target-topics.js';

export interface RestoreResult {
  readonly backupId: string;
  /** The time whose state was restored. */
  readonly timeMs: number;
  readonly topics: readonly string[];
  readonly groups: number;
}

/** Each holds two chunks in memory. */
const partitionsInFlightMax = 8;

export async function restoreBackup(job: Job, cluster: ClusterClient, options: RestoreOptions = {}): Promise<RestoreResult> {
  const statePath = `/restores/${restoreIdOf(job, options)}`;
  const earlier = await findEarlierAttempt(cluster, statePath);
  if (earlier !== undefined) job.notify(`resuming the unfinished restore of backup ${earlier.backupId}`);
  const manifest = await chooseBackup(job, { ...options, backupId: earlier?.backupId ?? options.backupId });
  const plan = planRestore(manifest, options, await cluster.request('GET', '/retention-defaults'));
  const topics = new TargetTopics(job, cluster, plan.topics);
  await topics.check(earlier);
  notifyOfDifferences(job, manifest, plan, options);
  for (const log of plan.schemas?.partitions ?? []) await restoreSchemas(job, cluster, log);

  const state = earlier ?? { backupId: manifest.id, topicIds: [] };
  await cluster.request('PUT', statePath, state);
  const targets = await topics.create(state);
  await cluster.request('PUT', statePath, { ...state, topicIds: targets.map(({ topicId }) => topicId) });

  const unfinished = targets.filter(({ isFinished }) => !isFinished);
  const reader = new BackupReader(job, manifest, options.untilMs);
  const restored = await importTopics(job, cluster, reader, unfinished);
  const groups = await restoreGroups(
    job,
    cluster,
    plan.groupOffsets ? await readGroups(reader, plan.groupOffsets, restored) : [],
  );
  if (plan.isWholeCluster) await restoreMetadata(job, cluster, manifest);
  await topics.open(unfinished);
  await cluster.request('DELETE', statePath);
  const timeMs = Math.min(manifest.timeMs, options.untilMs ?? manifest.timeMs);
  return { backupId: manifest.id, timeMs, topics: plan.topics.map(({ name }) => name), groups };
}

/** Two commands are the same restore if they select the same records. */
function restoreIdOf({ store }: Job, { backupId, topics = [], newName, untilMs }: RestoreOptions): string {
  const selection = JSON.stringify([store.urlOf(''), backupId, topics.toSorted(), newName, untilMs]);
  return createHash('sha256').update(selection).digest('hex').slice(0, 32);
}

/** An attempt whose topics have all been deleted was given up. */
async function findEarlierAttempt(cluster: ClusterClient, statePath: string): Promise<RestoreState | undefined> {
  const { restore } = await cluster.request<{ restore?: RestoreState }>('GET', statePath);
  if (restore === undefined || restore.topicIds.length === 0) return restore;
  const topics = await cluster.call((admin) => admin.listTopics());
  return topics.some(({ topicId }) => restore.topicIds.includes(topicId)) ? restore : undefined;
}

function notifyOfDifferences(job: Job, { timeMs }: Manifest, { topics }: RestorePlan, { untilMs = 0 }: RestoreOptions): void {
  if (untilMs > timeMs) job.notify(`the backup ends at ${new Date(timeMs).toISOString()}, before the requested time`);
  for (const { name, source, configs } of topics) {
    if (source.configs['remote.storage.enable'] !== 'true' || configs['remote.storage.enable'] !== undefined) continue;
    job.notify(`${name} was tiered, and is restored to local disks; to tier it again, set remote.storage.enable=true`);
  }
}

/** Returns the topics with the end offsets that they were restored to. */
async function importTopics(
  job: Job,
  cluster: ClusterClient,
  reader: BackupReader,
  targets: readonly TargetTopic[],
): Promise<TopicBackup[]> {
  const { progress } = job;
  const topics = targets.map((target) => ({ ...target, partitions: [...target.source.partitions] }));
  const tasks = topics.flatMap((topic) => topic.partitions.map((log, partition) => ({ topic, log, partition })));
  for (const { log } of tasks) progress.totalCount += log.endOffset - log.logStartOffset;
  await forEachConcurrently(tasks, partitionsInFlightMax, async ({ topic: { name, topicId, partitions }, log, partition }) => {
    const shortened = await reader.shorten(log);
    partitions[partition] = shortened;
    progress.doneCount += log.endOffset - shortened.endOffset;
    await new PartitionImport(cluster, { topic: name, topicId, partition }).run(reader, shortened, progress);
  });
  return topics.map(({ source, partitions }) => ({ ...source, partitions }));
}
