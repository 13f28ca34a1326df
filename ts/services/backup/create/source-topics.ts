// Reads which topics a backup covers, with their settings and offsets. A topic that is deleted meanwhile is left out.

import type { Admin, PartitionUsage, TopicConfig, TopicDescription } from '@millrace/client';
import { errorForName } from '@millrace/client/internal/core/errors';
import { auditTopic, isInternalTopic, offsetsTopic, scheduleTopic } from '@millrace/protocol/internal-topics';
import { schemasTopic } from '../../../model/schema-registry.js';
import type { TopicBackup } from '../bucket/manifest.js';
import { type ClusterClient, isTopicGone } from '../cluster-client.js';
import { forEachConcurrently } from '../job.js';

export interface SourceTopic extends Omit<TopicBackup, 'partitions'> {
  readonly isCompacted: boolean;
  readonly deleteRetentionMs: number;
  /** Both are indexed by partition. */
  readonly logs: readonly PartitionUsage[];
  readonly leaderIds: readonly number[];
}

/** High watermarks by topic ID and partition. */
export type LogEnds = ReadonlyMap<string, readonly number[]>;

const requestsMax = 32;

/** The other internal topics describe work in progress, which means nothing to another cluster. */
const savedInternalTopics: readonly string[] = [offsetsTopic, scheduleTopic, schemasTopic, auditTopic];

export async function describeSourceTopics(cluster: ClusterClient): Promise<readonly SourceTopic[]> {
  const topics: SourceTopic[] = [];
  await forEachTopic(cluster, async ({ name }) => topics.push(await cluster.call((admin) => describe(admin, name))));
  return topics.sort((a, b) => (a.name < b.name ? -1 : 1));
}

export async function readLogEnds(cluster: ClusterClient, isWanted = (_name: string) => true): Promise<LogEnds> {
  const ends = new Map<string, readonly number[]>();
  await forEachTopic(cluster, async ({ name, topicId }) => {
    if (isWanted(name)) ends.set(topicId, await cluster.listOffsets(name, 'end'));
  });
  return ends;
}

async function forEachTopic(cluster: ClusterClient, task: (topic: TopicDescription) => Promise<unknown>): Promise<void> {
  const all = await cluster.call((admin) => admin.listTopics());
  const saved = all.filter(({ name }) => !isInternalTopic(name) || savedInternalTopics.includes(name));
  const attempt = (admin: Admin, topic: TopicDescription) =>
    task(topic).catch(async (error) => {
      if (!isTopicGone(error)) throw error;
      // A leader that is catching up with the metadata also reports an unknown topic.
      const [current] = await admin.listTopics([topic.name]);
      if (current?.topicId === topic.topicId) throw error;
    });
  await forEachConcurrently(saved, requestsMax, (topic) => cluster.call((admin) => attempt(admin, topic), isTopicGone));
}

async function describe(admin: Admin, name: string): Promise<SourceTopic> {
  const { topicId, replicationFactor, partitions, usage, configs } = await admin.describeTopic(name);
  const leaderIds = partitions.toSorted((a, b) => a.partition - b.partition).flatMap(({ leaderId }) => leaderId ?? []);
  if (usage.length < partitions.length || leaderIds.length < partitions.length) {
    throw errorForName('leader-not-available', `a partition of ${name} has no leader; check \`millrace cluster status\``);
  }
  return {
    name,
    topicId,
    replicationFactor,
    configs: Object.fromEntries(configs.filter(isSaved).map((config) => [config.name, config.value])),
    isCompacted: configs.some((config) => config.name === 'cleanup.policy' && config.value.includes('compact')),
    deleteRetentionMs: Number(configs.find((config) => config.name === 'delete.retention.ms')?.value),
    logs: usage.toSorted((a, b) => a.partition - b.partition),
    leaderIds,
  };
}

function isSaved({ name, source }: TopicConfig): boolean {
  // `durability` is an alias of flush.messages.
  return name !== 'durability' && source === 'topic';
}
