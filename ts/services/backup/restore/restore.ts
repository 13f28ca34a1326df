// Restores a backup into a running cluster. It only reads from the backup.
//
// The topics stay read-only until records, group offsets and ACLs are in place. The cluster remembers which topics an unfinished
// restore has created, so the same command continues it from any machine, and no other topic is ever written to.

import { createHash } from 'node:crypto';
import { slicesOf } from '@millrace/common/collections';
import type { ExportedMetadata, RestoreResult, RestoreState } from '@millrace/protocol/admin/backup';
import { batchesOf } from '@millrace/protocol/records/batches';
import type { QuotaEntity } from '@millrace/protocol/security/quotas';
import { isTiered } from '../../../model/config/topic-settings.js';
import { schemasTopic } from '../../../model/schema-registry.js';
import type { Manifest, PartitionBackup, TopicBackup } from '../bucket/manifest.js';
import { type ClusterClient, hasCode, isTopicGone, isTransient } from '../cluster-client.js';
import type { ClusterTier } from '../create/tiered-records.js';
import { BackupError } from '../errors.js';
import { forEachConcurrently, type Job, JobProgress } from '../job.js';
import { BackupReader } from './backup-reader.js';
import { readGroups, restoreGroups } from './groups.js';
import { PartitionImport } from './partition-import.js';
import { chooseBackup, planRestore, type RestoreOptions, type RestorePlan } from './plan.js';
import { restoreScheduledJobs } from './scheduled-jobs.js';
import { type TargetTopic, TargetTopics } from './target-topics.js';
import { TierImport } from './tier-import.js';

const itemsPerRequestMax = 400;

/** Adds the users, ACLs, quotas, rule sets and group configs of a backup. Whatever the cluster already has stays as it is. */
async function restoreMetadata(job: Job, cluster: ClusterClient, saved: ExportedMetadata): Promise<void> {
  const present = await cluster.request((api) => api.exportMetadata());
  await restoreAcls(job, cluster, saved);
  const users = missing(saved.users, present.users, ({ name }) => name);
  for (const some of slicesOf(users, itemsPerRequestMax)) await cluster.request((api) => api.restoreUsers({ users: some }));
  const keptNames = missing(saved.users, users, ({ name }) => name).map(({ name }) => name);
  if (keptNames.length > 0) job.notify(`these users already exist, and keep their current passwords: ${keptNames.join(', ')}`);
  for (const { groupId, configs } of missing(saved.groupConfigs, present.groupConfigs, (each) => each.groupId)) {
    await cluster.call((admin) => admin.alterGroupConfigs(groupId, configs));
  }
  for (const { entity, values } of missing(saved.quotas, present.quotas, (each) => entityKey(each.entity))) {
    await cluster.call((admin) => admin.setQuotas(entity, values));
  }
  for (const set of missing(saved.ruleSets, present.ruleSets, ({ name }) => name))
    await cluster.call((admin) => admin.setVisitorRules(set));
}

async function restoreAcls(job: Job, cluster: ClusterClient, { acls }: ExportedMetadata): Promise<void> {
  // Denials go first, so that a partial restore allows nothing that the backup denies.
  const ordered = acls.toSorted((a, b) => Number(b.permission === 'deny') - Number(a.permission === 'deny'));
  try {
    for (const some of slicesOf(ordered, itemsPerRequestMax)) await cluster.call((admin) => admin.createAcls(some));
  } catch (error) {
    if (!hasCode(error, 'security-disabled')) throw error;
    job.notify(`the backup's ${acls.length} ACLs were not restored, because this cluster runs without security`);
  }
}

function missing<Item>(saved: readonly Item[], present: readonly Item[], toKey: (item: Item) => string): readonly Item[] {
  const keys = new Set(present.map(toKey));
  return saved.filter((item) => !keys.has(toKey(item)));
}

const entityKey = ({ user, clientId, ip }: QuotaEntity) => JSON.stringify({ user, clientId, ip });

const target = { topic: schemasTopic, topicId: undefined, partition: 0 };

/**
 * Copies the schema registry's log, which keeps every schema's ID. It is copied whole even for a restore to a point in time,
 * because unused schemas do no harm.
 */
async function restoreSchemas(job: Job, cluster: ClusterClient, source: PartitionBackup): Promise<void> {
  const reader = new BackupReader(job, { excludedCommits: [] });
  const crcs = new Map<number, number>();
  for await (const batches of reader.read(source)) for (const { header } of batches) crcs.set(header.baseOffset, header.crc);
  await cluster.request((api) => api.createSchemasTopic());
  await checkSameHistory(cluster, crcs, source.endOffset);
  await new PartitionImport(cluster, target).run(reader, source, new JobProgress());
  // A client may have registered a schema during the import, at an offset where the backup has another.
  await checkSameHistory(cluster, crcs, source.endOffset);
}

/** Throws if the registry has a batch below `endOffset` that the backup does not have. */
async function checkSameHistory(cluster: ClusterClient, crcs: ReadonlyMap<number, number>, endOffset: number): Promise<void> {
  const isRetriable = (error: unknown) => isTransient(error) || isTopicGone(error);
  const sharedEnd = Math.min(endOffset, await cluster.call(() => cluster.offsetOf(target, 'end'), isRetriable));
  for (let offset = 0; offset < sharedEnd;) {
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

/** Each partition that is being restored holds two downloaded chunks of about 8 MiB in memory. */
const partitionsInFlightMax = 8;

export async function restoreBackup(job: Job, cluster: ClusterClient, options: RestoreOptions = {}): Promise<RestoreResult> {
  const id = restoreIdOf(job, options);
  const earlier = await findEarlierAttempt(cluster, id);
  if (earlier !== undefined) job.notify(`resuming the unfinished restore of backup ${earlier.backupId}`);
  const manifest = await chooseBackup(job, { ...options, backupId: earlier?.backupId ?? options.backupId });
  if (job.keyring !== undefined && manifest.keyId === undefined && options.allowUnencrypted !== true) {
    throw new BackupError(
      `backup ${manifest.id} is not encrypted, so anyone who can write to the bucket could have forged it; if you trust it, add --allow-unencrypted`,
    );
  }
  const plan = planRestore(manifest, options, await cluster.request((api) => api.describeRetentionDefaults()));
  const topics = new TargetTopics(job, cluster, plan.topics);
  // A backup may refer to segments in a bucket of tiered storage. `openTier` throws if the operator has not allowed that bucket's
  // server, which must happen before the restore creates anything.
  const needsTier = plan.topics.some(({ source }) => source.partitions.some(({ segmentPages }) => segmentPages !== undefined));
  if (needsTier && manifest.tier !== undefined) job.openTier(manifest.tier);
  await topics.check(earlier);
  notifyOfDifferences(job, manifest, plan, options);
  for (const log of plan.schemas?.partitions ?? []) await restoreSchemas(job, cluster, log);

  const state = earlier ?? { backupId: manifest.id, topicIds: [] };
  await cluster.request((api) => api.recordRestore({ id, ...state }));
  const targets = await topics.create(state);
  await cluster.request((api) => api.recordRestore({ id, ...state, topicIds: targets.map(({ topicId }) => topicId) }));

  const unfinished = targets.filter(({ isFinished }) => !isFinished);
  const reader = new BackupReader(job, manifest, options.untilMs);
  const restored = await importTopics(job, cluster, reader, unfinished, options.tier);
  const groups = await restoreGroups(
    job,
    cluster,
    plan.groupOffsets ? await readGroups(reader, plan.groupOffsets, restored) : [],
  );
  if (plan.isWholeCluster) await restoreMetadata(job, cluster, manifest);
  await topics.open(unfinished);
  for (const log of plan.scheduledJobs?.partitions ?? []) await restoreScheduledJobs(job, cluster, reader, log, targets);
  await cluster.request((api) => api.endRestore({ id }));
  const timeMs = Math.min(manifest.timeMs, options.untilMs ?? manifest.timeMs);
  return { backupId: manifest.id, timeMs, topics: plan.topics.map(({ name }) => name), groups };
}

/** Two requests are the same restore if they select the same records, and put the same ones on local disks. */
function restoreIdOf({ store }: Job, { backupId, topics = [], newName, untilMs, tier, configs }: RestoreOptions): string {
  const tiering = tier === undefined ? [] : [configs?.['remote.storage.enable']];
  const selection = JSON.stringify([store.urlOf(''), backupId, topics.toSorted(), newName, untilMs, ...tiering]);
  return createHash('sha256').update(selection).digest('hex').slice(0, 32);
}

/**
 * Returns the stored state of an unfinished attempt at the same restore. If the operator has since deleted all topics that it
 * created, it is ignored, and the restore starts over.
 */
async function findEarlierAttempt(cluster: ClusterClient, id: string): Promise<RestoreState | undefined> {
  const { restore } = await cluster.request((api) => api.describeRestore({ id }));
  if (restore === undefined || restore.topicIds.length === 0) return restore;
  const topics = await cluster.call((admin) => admin.listTopics());
  return topics.some(({ topicId }) => restore.topicIds.includes(topicId)) ? restore : undefined;
}

function notifyOfDifferences(
  job: Job,
  { timeMs }: Manifest,
  { topics, scheduledJobs }: RestorePlan,
  { untilMs = 0 }: RestoreOptions,
): void {
  if (untilMs > timeMs) job.notify(`the backup ends at ${new Date(timeMs).toISOString()}, before the requested time`);
  if (untilMs > 0 && scheduledJobs?.partitions.some(({ compactedUntilMs = 0 }) => untilMs < compactedUntilMs))
    job.notify('scheduled jobs that were sent or cancelled after that time may be missing, because their log was compacted');
  for (const { name, source, configs } of topics) {
    if (source.configs['remote.storage.enable'] !== 'true' || configs['remote.storage.enable'] !== undefined) continue;
    job.notify(`${name} was tiered, and is restored to local disks, because this cluster has no --remote-storage`);
  }
}

/** Returns the topics with the end offsets that they were restored to. */
async function importTopics(
  job: Job,
  cluster: ClusterClient,
  reader: BackupReader,
  targets: readonly TargetTopic[],
  tier: ClusterTier | undefined,
): Promise<TopicBackup[]> {
  const { progress } = job;
  const topics = targets.map((target) => ({ ...target, partitions: [...target.source.partitions] }));
  const tasks = topics.flatMap((topic) => topic.partitions.map((log, partition) => ({ topic, log, partition })));
  for (const { log } of tasks) progress.totalCount += log.endOffset - log.logStartOffset;
  await forEachConcurrently(tasks, partitionsInFlightMax, async ({ topic, log, partition }) => {
    const shortened = await reader.shorten(log);
    topic.partitions[partition] = shortened;
    const destination = { topic: topic.name, topicId: topic.topicId, partition };
    const remote = tier && isTiered(topic.configs) ? new TierImport(job, cluster, tier, destination) : undefined;
    // Segments that the backup has in tiered storage go straight to this cluster's bucket, if the topic is tiered here. Only the
    // records from `remoteEnd` on are written to the local log.
    const remoteEnd = (await remote?.copy(reader, shortened)) ?? 0;
    const local = { ...shortened, logStartOffset: Math.max(log.logStartOffset, remoteEnd) };
    progress.doneCount += log.endOffset - local.endOffset + local.logStartOffset - log.logStartOffset;
    await new PartitionImport(cluster, destination).run(reader, local, progress);
    if (remoteEnd > 0) await remote?.finish(log.logStartOffset, remoteEnd);
  });
  return topics.map(({ source, partitions }) => ({ ...source, partitions }));
}
