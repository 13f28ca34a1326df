import type { PartitionDescription, PartitionUsage, TopicDetails } from '@millrace/client';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted, nodeIdText, plainRows, sizeText } from '../client/columns.js';
import { existingTopic } from '../client/topics.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show a topic's partitions with their leaders, replicas, follower lag, offsets and sizes, and its configs",
  example: 'millrace topic describe orders',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: {
    all: { kind: 'flag', short: 'a', help: 'also show configs that have their default value' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    checkTableOptions(options);
    return withClient(options, terminal, async (client) => {
      await existingTopic(client, name);
      const topic = await client.admin.describeTopic(name);
      const shown = () => (options.tsv ? plainRows(partitionRows(topic, (size) => size)) : formatTopic(topic, options.all));
      terminal.out(options.json ? `${JSON.stringify(jsonOf(topic))}\n` : shown());
      return 'done';
    });
  },
});

/** Merges each partition's description and usage into one list. */
function jsonOf({ usage, ...topic }: TopicDetails) {
  const partitions = topic.partitions.map((partition) => {
    return { ...partition, ...usage.find((row) => row.partition === partition.partition) };
  });
  return { ...topic, partitions };
}

function formatTopic(topic: TopicDetails, isAll: boolean): string {
  const { name, topicId, durability, replicationFactor, minInSyncReplicas, configs } = topic;
  const shown = configs.filter(({ source }) => isAll || source !== 'default');
  const rows = shown.map(({ name: config, value, source = '' }) => [config, value, source]);
  const replication =
    replicationFactor > 1 ? `, replication factor ${replicationFactor}, min.insync.replicas ${minInSyncReplicas}` : '';
  const head = `topic ${name}, id ${topicId}, durability ${durability}${replication}\n`;
  const settings = rows.length === 0 ? '' : `\n${columns(['config', 'value', 'source'], rows)}`;
  return `${head}\n${partitionTable(topic)}${settings}`;
}

function partitionTable(topic: TopicDetails): string {
  const heading = [
    'partition',
    'leader',
    'epoch',
    'replicas',
    'isr',
    'log start',
    'high watermark',
    'last stable',
    'segments',
    isTiered(topic) ? 'local size' : 'size',
  ];
  if (hasReplicationColumns(topic)) heading.push('follower lag', 'health');
  if (isCompacted(topic)) heading.push('compacted to', 'uncompacted');
  if (isTiered(topic)) heading.push('local start', 'remote size', 'upload lag');
  const failed = topic.usage.flatMap(({ partition, compaction }) => (compaction?.isUncleanable ? [partition] : []));
  const warning =
    failed.length === 0 ? '' : `\ncompaction failed for partition ${failed.join(', ')}; see the log of its leader\n`;
  return columns(heading, partitionRows(topic, sizeText)) + warning + reassignmentNote(topic);
}

/** A healthy partition has more replicas than in-sync replicas only while a reassignment adds some. */
function reassignmentNote({ partitions }: TopicDetails): string {
  const { length } = partitions.filter((each) => each.health === 'healthy' && each.inSyncReplicas.length < each.replicas.length);
  if (length === 0) return '';
  return (
    `\n${counted(length, 'partition')} ${length === 1 ? 'is' : 'are'} being reassigned, so the replicas above include ` +
    'copies that are not complete; see millrace reassignment list\n'
  );
}

function isCompacted({ configs }: TopicDetails): boolean {
  return configs.some(({ name, value }) => name === 'cleanup.policy' && value.includes('compact'));
}

function isTiered({ usage }: TopicDetails): boolean {
  return usage.some(({ tiering }) => tiering !== undefined);
}

function tieringCells(tiering: PartitionUsage['tiering'], formatSize: (size: number) => string | number) {
  if (tiering === undefined) return ['-', '-', '-'];
  return [tiering.localStartOffset, formatSize(tiering.remoteSize), formatSize(tiering.uploadLagSize)];
}

/** A healthy topic without followers has nothing to show in them. */
function hasReplicationColumns({ replicationFactor, health }: TopicDetails): boolean {
  return replicationFactor > 1 || health !== 'healthy';
}

/** One row per partition. Values that only a leader knows are `-` if there is none, or if it did not respond. */
function partitionRows(topic: TopicDetails, formatSize: (size: number) => string | number) {
  const usages = new Map(topic.usage.map((usage) => [usage.partition, usage]));
  const hasTiering = isTiered(topic);
  return topic.partitions.map((description) => {
    const { partition, leaderId, leaderEpoch, replicas, inSyncReplicas, health } = description;
    const usage = usages.get(partition);
    const assignment = [partition, nodeIdText(leaderId), leaderEpoch, replicas.join(','), inSyncReplicas.join(',') || '-'];
    const log = usage
      ? [usage.logStartOffset, usage.highWatermark, usage.lastStableOffset, usage.segments, formatSize(usage.size)]
      : ['-', '-', '-', '-', '-'];
    const replication = hasReplicationColumns(topic) ? [lagText(description, usage), health] : [];
    const compaction = usage?.compaction ? [usage.compaction.cleanedOffset, formatSize(usage.compaction.dirtySize)] : ['-', '-'];
    const tiering = hasTiering ? tieringCells(usage?.tiering, formatSize) : [];
    return [...assignment, ...log, ...replication, ...(isCompacted(topic) ? compaction : []), ...tiering];
  });
}

/** Lists each follower as NODE:LAG, with `?` for one that has not reported to the leader. */
function lagText({ leaderId, replicas }: PartitionDescription, usage: PartitionUsage | undefined): string {
  if (usage === undefined) return '-';
  const lagOf = (follower: number) => usage.followers.find(({ nodeId }) => nodeId === follower)?.lag ?? '?';
  return replicas.flatMap((nodeId) => (nodeId === leaderId ? [] : `${nodeId}:${lagOf(nodeId)}`)).join(',') || '-';
}
