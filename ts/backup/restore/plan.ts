// Decides which backup a restore reads, and which topics it creates from it.

import { auditTopic, isInternalTopic, offsetsTopic } from '../../model/internal-topics.js';
import { suggestion } from '../../model/nearest.js';
import { schemasTopic } from '../../model/schema-registry.js';
import type { TopicConfigs } from '../../model/topic-config.js';
import { findManifests, type Manifest, readManifest, type TopicBackup } from '../bucket/manifest.js';
import { BackupError, type Job } from '../job.js';

export interface RestoreOptions {
  readonly backupId?: string | undefined;
  /** Without any, the whole cluster is restored. */
  readonly topics?: readonly string[];
  /** Another name for the only topic. */
  readonly newName?: string | undefined;
  readonly untilMs?: number | undefined;
  /** Accepts a point in time that compaction had passed before the records were copied. */
  readonly allowsCompacted?: boolean;
  /** Replaces these configs in every restored topic. */
  readonly configs?: TopicConfigs;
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
  readonly isWholeCluster: boolean;
}

/** Configs that refer to the mirrors, nodes or bucket of the cluster that was backed up. */
const clusterBoundConfig = /^(read\.only$|remote\.|local\.retention\.)|\.replication\.throttled\.replicas$/;

/** Picks the newest backup that has the topics. For a point in time it picks the first one after it, which has lost the least. */
export async function chooseBackup(job: Job, { backupId, topics = [], untilMs }: RestoreOptions): Promise<Manifest> {
  const manifests = await findManifests(job, backupId);
  let chosen: Manifest | undefined;
  for (const { key } of manifests) {
    const manifest = await readManifest(job, key);
    if (!topics.every((name) => findTopic(manifest, name) !== undefined)) continue;
    if (untilMs === undefined || manifest.timeMs < untilMs) return chosen ?? manifest;
    chosen = manifest;
  }
  return chosen ?? readManifest(job, manifests[0].key);
}

export function planRestore(manifest: Manifest, options: RestoreOptions): RestorePlan {
  const { topics: requested = [], newName } = options;
  const isWholeCluster = requested.length === 0;
  const sources = isWholeCluster
    ? manifest.topics.filter(({ name }) => name !== offsetsTopic && name !== auditTopic)
    : [...new Set(requested)].map((name) => requireTopic(manifest, name));
  const all = sources.map((source) => ({ name: newName ?? source.name, source, configs: configsOf(source, options) }));
  const schemas = all.find(({ name, source }) => name === schemasTopic && source.name === name);
  const topics = all.filter((topic) => topic !== schemas);
  const internal = topics.find(({ name }) => isInternalTopic(name));
  if (internal !== undefined) throw new BackupError(`${internal.name} is an internal topic; choose another name with --as`);
  const groupOffsets = newName === undefined ? findTopic(manifest, offsetsTopic) : undefined;
  for (const source of [...topics.map((topic) => topic.source), groupOffsets]) checkPointInTime(source, options);
  return { topics, schemas: schemas?.source, groupOffsets, isWholeCluster };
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
  return {
    ...Object.fromEntries(Object.entries(configs).filter(([name]) => !clusterBoundConfig.test(name))),
    ...options.configs,
  };
}

function checkPointInTime(topic: TopicBackup | undefined, { untilMs, allowsCompacted }: RestoreOptions): void {
  if (topic === undefined || untilMs === undefined || allowsCompacted === true) return;
  const exactFromMs = Math.max(...topic.partitions.map(({ compactedUntilMs = 0 }) => compactedUntilMs));
  if (untilMs >= exactFromMs) return;
  throw new BackupError(
    `${topic.name} was compacted before it was backed up, so keys may be missing at any time before ${new Date(exactFromMs).toISOString()}; ` +
      'choose a later time or an older backup, or accept that with --allow-compacted',
  );
}
