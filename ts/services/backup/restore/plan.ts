// Decides which backup a restore reads, and which topics it creates from it. restore.ts calls `chooseBackup` and `planRestore`.
//
// A *manifest* is the object that describes one backup. A restore may ask for a *point in time*, `untilMs`, and then drops the
// later records. Say there are backups from 12:00 and 13:00. A restore to 12:40 reads the one from 13:00, because the earlier one
// lacks the last 40 minutes.

import { suggestion } from '@millrace/common/nearest';
import type { BackupBucket } from '@millrace/protocol/admin/backup';
import type { AdminRequest } from '@millrace/protocol/admin/generated/api';
import { isInternalTopic, offsetsTopic, scheduleTopic } from '@millrace/protocol/internal-topics';
import { isStateTopic, type TopicConfigs } from '@millrace/protocol/topic-config';
import { schemasTopic } from '../../../model/schema-registry.js';
import type { RunObject } from '../bucket/layout.js';
import { findManifests, isUnreadable, type Manifest, readManifest, type TopicBackup } from '../bucket/manifest.js';
import type { ClusterTier } from '../create/tiered-records.js';
import { BackupError } from '../errors.js';
import type { Job } from '../job.js';

export interface RestoreOptions extends Omit<AdminRequest<'restoreBackup'>, keyof BackupBucket> {
  /** The tiered storage of the restoring cluster. Without it, tiered topics become local topics. */
  readonly tier?: ClusterTier | undefined;
}

export interface PlannedTopic {
  readonly name: string;
  readonly source: TopicBackup;
  /** The configs that the topic has once it is restored. */
  readonly configs: TopicConfigs;
}

export interface RestorePlan {
  readonly topics: readonly PlannedTopic[];
  readonly schemas: TopicBackup | undefined;
  readonly groupOffsets: TopicBackup | undefined;
  readonly scheduledJobs: TopicBackup | undefined;
  readonly isWholeCluster: boolean;
}

/** Configs that refer to the mirrors or nodes of the cluster that was backed up. */
const clusterBoundConfig = /^read\.only$|\.replication\.throttled\.replicas$/;
const tieringConfig = /^(remote|local\.retention)\./;

/** How many older manifests `notifyOfRecreation` downloads at most. It covers the 48 backups that a schedule keeps by default. */
const olderBackupsMax = 50;

/** Picks the newest backup that has the topics. For a point in time it picks the first one after it, which has lost the least. */
export async function chooseBackup(job: Job, { backupId, topics = [], untilMs }: RestoreOptions): Promise<Manifest> {
  const manifests = await findManifests(job, backupId);
  let chosen: Manifest | undefined;
  for (const [index, { key }] of manifests.entries()) {
    const manifest = await readManifest(job, key);
    if (!topics.every((name) => findTopic(manifest, name) !== undefined)) continue;
    if (untilMs === undefined || manifest.timeMs < untilMs) {
      if (chosen !== undefined) checkDeletions(job, manifest, chosen, topics);
      if (untilMs === undefined) await notifyOfRecreation(job, manifest, manifests.slice(index + 1), topics);
      return chosen ?? manifest;
    }
    chosen = manifest;
  }
  return chosen ?? readManifest(job, manifests[0].key);
}

/** Running producers recreate a topic that was deleted by accident, so its newest backup may be of the wrong topic. */
async function notifyOfRecreation(
  job: Job,
  chosen: Manifest,
  older: readonly RunObject[],
  names: readonly string[],
): Promise<void> {
  const unreported = new Set(names);
  for (const { key } of older.slice(0, olderBackupsMax)) {
    if (unreported.size === 0) return;
    // An older backup that is damaged or being pruned must not stop this restore.
    const manifest = await readManifest(job, key).catch((error) => {
      if (!isUnreadable(error)) throw error;
    });
    if (manifest === undefined) continue;
    for (const { name, topicId } of manifest.topics) {
      if (!unreported.has(name) || topicId === findTopic(chosen, name)?.topicId) continue;
      unreported.delete(name);
      job.notify(
        `${name} was deleted and recreated, and this restores the new topic; for the deleted one, restore backup ${manifest.id}`,
      );
    }
  }
}

/**
 * Throws if a topic was deleted or emptied between the backups before and after the point in time. The deletion may have come
 * after that time, and be the very thing to undo, but the later backup lacks the records. The operator must then choose.
 */
function checkDeletions(job: Job, before: Manifest, after: Manifest, names: readonly string[]): void {
  const laterTopics = new Map(after.topics.map((topic) => [topic.topicId, topic]));
  const wanted = before.topics.filter(({ name }) => (names.length === 0 ? !isInternalTopic(name) : names.includes(name)));
  for (const { name, topicId, partitions } of wanted) {
    const later = laterTopics.get(topicId);
    const laterStartOf = (index: number) => later?.partitions[index]?.logStartOffset ?? 0;
    const isTrimmed = partitions.some(({ logStartOffset }, index) => laterStartOf(index) > logStartOffset);
    const isEmptied = isTrimmed && partitions.every(({ endOffset }, index) => laterStartOf(index) >= endOffset);
    if (later === undefined || isEmptied) {
      throw new BackupError(
        `${name} was deleted or emptied between the two backups around that time; name the one to restore: ` +
          `${before.id} has its old records but ends earlier, and ${after.id} reaches that time without them`,
      );
    }
    if (isTrimmed)
      job.notify(`the oldest records of ${name} were deleted before backup ${after.id}; ${before.id} still has them`);
  }
}

export function planRestore(manifest: Manifest, options: RestoreOptions, targetDefaults: TopicConfigs): RestorePlan {
  // Where this cluster's default retention differs from that of the cluster that was backed up, the topics get the old default as
  // a config of their own. Otherwise retention could delete the restored records.
  const pinned = Object.fromEntries(
    Object.entries(manifest.retentionDefaults).filter(([name, value]) => targetDefaults[name] !== value),
  );
  const { topics: requested = [], newName } = options;
  const isWholeCluster = requested.length === 0;
  const sources = isWholeCluster
    ? manifest.topics.filter(({ name }) => name === schemasTopic || !isInternalTopic(name))
    : [...new Set(requested)].map((name) => requireTopic(manifest, name));
  const all = sources.map((source) => ({
    name: newName ?? source.name,
    source,
    configs: { ...pinned, ...configsOf(source, options) },
  }));
  const schemas = all.find(({ name, source }) => name === schemasTopic && source.name === name);
  const topics = all.filter((topic) => topic !== schemas);
  const internal = topics.find(({ name }) => isInternalTopic(name));
  if (internal !== undefined) throw new BackupError(`${internal.name} is an internal topic; choose another name with --as`);
  const unplaced = topics.find(({ configs, source }) => isStateTopic(configs) && !isStateTopic(source.configs));
  if (unplaced !== undefined)
    throw new BackupError(`${unplaced.name} was not a state topic, so its keys may be in any partition`);
  const groupOffsets = newName === undefined ? findTopic(manifest, offsetsTopic) : undefined;
  const scheduledJobs = newName === undefined ? findTopic(manifest, scheduleTopic) : undefined;
  for (const source of [...topics.map((topic) => topic.source), groupOffsets]) checkPointInTime(source, options);
  return { topics, schemas: schemas?.source, groupOffsets, scheduledJobs, isWholeCluster };
}

function findTopic({ topics }: Manifest, name: string): TopicBackup | undefined {
  return topics.find((topic) => topic.name === name);
}

function requireTopic(manifest: Manifest, name: string): TopicBackup {
  const topic = findTopic(manifest, name);
  if (topic !== undefined) return topic;
  const names = manifest.topics.map((each) => each.name);
  throw new BackupError(`backup ${manifest.id} has no topic ${name}${suggestion(name, names)}`);
}

function configsOf({ configs }: TopicBackup, options: RestoreOptions): TopicConfigs {
  const isKept = (name: string) => !clusterBoundConfig.test(name) && (options.tier !== undefined || !tieringConfig.test(name));
  return { ...Object.fromEntries(Object.entries(configs).filter(([name]) => isKept(name))), ...options.configs };
}

function checkPointInTime(topic: TopicBackup | undefined, { untilMs, allowCompacted }: RestoreOptions): void {
  if (topic === undefined || untilMs === undefined || allowCompacted === true) return;
  const exactFromMs = Math.max(...topic.partitions.map(({ compactedUntilMs = 0 }) => compactedUntilMs));
  if (untilMs >= exactFromMs) return;
  throw new BackupError(
    `${topic.name} was compacted before it was backed up, so keys may be missing at any time before ${new Date(exactFromMs).toISOString()}; ` +
      'choose a later time or an older backup, or accept that with --allow-compacted',
  );
}
