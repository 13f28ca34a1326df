// The commands that start with `millrace topic`.

import {
  type Client,
  MillraceError,
  type PartitionDescription,
  type PartitionUsage,
  type TopicDescription,
  type TopicDetails,
} from '@millrace/client';
import type { AdminRequest, AdminResponse } from '@millrace/client/admin';
import { topicKinds } from '@millrace/protocol/topic-kinds';
import { adminAt } from '../client/admin.js';
import { type Addresses, clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted, listing, nodeIdText, plainRows, sizeText } from '../client/columns.js';
import { configOption, parseConfigChanges, parseRecord, withPlainUnits } from '../client/pairs.js';
import { checkedPartition, existingTopic, withTopicSuggestion } from '../client/topics.js';
import { awaitReassignments, startOptions } from '../cluster/reassignments.js';
import { defineCommand } from '../command.js';
import { parseEnd, timeForms } from '../consume/from.js';
import { UsageError } from '../usage-error.js';

const partitionsOption = { kind: 'count', short: 'p', value: 'N', min: 1, max: 100_000 } as const;

export const topicCreate = defineCommand({
  summary: 'Create a topic',
  example: 'millrace topic create orders --partitions 4 --config retention.ms=86400000',
  positionals: [{ name: 'NAME', help: 'topic name: 1 to 249 letters, digits, dots, dashes or underscores' }],
  options: {
    kind: {
      kind: 'choice',
      choices: topicKinds,
      help: 'a preset of configs: events keeps a history, state the latest value of each key, and jobs work for a queue',
    },
    partitions: { ...partitionsOption, help: "number of partitions (default: the node's setting)" },
    'replication-factor': {
      kind: 'count',
      short: 'r',
      value: 'N',
      min: 1,
      max: 1_000,
      help: "number of replicas of each partition (default: the cluster's setting, which is 3 on three or more nodes)",
    },
    config: {
      ...configOption,
      help: 'set a topic config by its Kafka name, or durability=fsync/buffered; see docs/generated/topic-configs.md',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { partitions, 'replication-factor': replicationFactor } = options;
    const configs = parseRecord('config', withPlainUnits(options.config));
    const newTopic = {
      ...(partitions !== undefined && { partitions }),
      ...(replicationFactor !== undefined && { replicationFactor }),
      kind: options.kind,
      configs,
    };
    return withClient(options, terminal, async (client) => {
      const topic = await client.admin.createTopic(name, newTopic);
      return printResult(terminal, options, topic, `created ${summarize(topic)}\n`);
    });
  },
});

function summarize({ name, kind, partitions, replicationFactor, durability }: TopicDescription): string {
  const layout = `${counted(partitions.length, 'partition')}, replication factor ${replicationFactor}`;
  return `${name}: ${layout}, durability ${durability}${kind === 'events' ? '' : `, kind ${kind}`}`;
}

export const topicList = defineCommand({
  summary: 'List all topics with their replication factor, health and kind',
  example: 'millrace topic list --json',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    return withClient(options, terminal, async (client) => {
      const topics = [...(await client.admin.listTopics())].sort((a, b) => (a.name < b.name ? -1 : 1));
      const rows = topics.map(({ name, partitions, replicationFactor, durability, health, kind }) => {
        return [name, partitions.length, replicationFactor, durability, health, kind];
      });
      const heading = ['topic', 'partitions', 'replicas', 'durability', 'health', 'kind'];
      return printResult(terminal, options, topics, () => listing(options, heading, rows));
    });
  },
});

export const topicDescribe = defineCommand({
  summary: "Show a topic's partitions with their leaders, replicas, follower lag, offsets and sizes, and its configs",
  example: 'millrace topic describe orders',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: {
    all: { kind: 'flag', short: 'a', help: 'also show configs that have their default value' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      await existingTopic(client, name);
      const topic = await client.admin.describeTopic(name);
      const shown = () => (options.tsv ? plainRows(partitionRows(topic, (size) => size)) : formatTopic(topic, options.all));
      return printResult(terminal, options, jsonOf(topic), shown);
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
  const head = `topic ${name}, id ${topicId}, durability ${durability}${replication}, kind ${topic.kind}\n`;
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
  return columns(heading, partitionRows(topic, sizeText)) + warning + keyIndexNote(topic) + reassignmentNote(topic);
}

function keyIndexNote({ usage }: TopicDetails): string {
  const sizes = usage.flatMap(({ keyIndexSize }) => keyIndexSize ?? []);
  return sizes.length === 0
    ? ''
    : `\nthe key index is on, and takes ${sizeText(sizes.reduce((sum, size) => sum + size))} of the sizes above\n`;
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

/** Whether to show the columns "follower lag" and "health". A healthy topic without followers has nothing to show in them. */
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

export const topicAlter = defineCommand({
  summary: "Change a topic's configs or replication factor, or increase its partition count",
  example: 'millrace topic alter orders --config retention.ms=3d --delete-config segment.bytes',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: {
    config: { ...configOption, help: 'set a topic config by its Kafka name, or durability=fsync/buffered' },
    'delete-config': { kind: 'list', value: 'k', help: 'reset a topic config to its default' },
    partitions: {
      ...partitionsOption,
      help: 'new total number of partitions; it can only increase, and doing so changes which partition a key maps to',
    },
    force: { kind: 'flag', help: 'add partitions even to a compacted topic, whose deleted keys can then come back' },
    'replication-factor': { kind: 'count', value: 'N', min: 1, max: 32_767, help: 'new number of replicas of each partition' },
    ...startOptions,
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { partitions, 'replication-factor': replicationFactor, throttle, force } = options;
    const changes = parseConfigChanges(withPlainUnits(options.config), options['delete-config']);
    const changed = Object.keys(changes);
    if (changed.length === 0 && (partitions ?? replicationFactor) === undefined) {
      throw new UsageError('nothing to change: pass --config k=v, --delete-config k, --partitions N or --replication-factor N');
    }
    // The two cannot be validated together, and a command must not fail halfway.
    if (replicationFactor !== undefined && (changed.length > 0 || partitions !== undefined))
      throw new UsageError('--replication-factor cannot be combined with other changes');

    const alter = async (client: Client) => {
      // Validate the partition count first, so that an invalid request changes nothing.
      if (partitions !== undefined) await client.admin.createPartitions(name, partitions, { force, validateOnly: true });
      if (changed.length > 0) await client.admin.alterTopicConfigs(name, changes);
      if (partitions !== undefined) await client.admin.createPartitions(name, partitions, { force: true });
      return [...changed, ...(partitions === undefined ? [] : [`${partitions} partitions`])].join(', ');
    };
    const replicate = async (client: Client, addresses: Addresses, replicationFactor: number) => {
      await existingTopic(client, name);
      await adminAt(addresses[0]).changeReplicationFactor({ topic: name, replicationFactor, throttle });
      if (options['no-wait']) return `changing to replication factor ${replicationFactor}; see millrace reassignment list`;
      await awaitReassignments(addresses, [name], terminal);
      const topic = await existingTopic(client, name);
      if (topic.partitions.every(({ replicas }) => replicas.length === replicationFactor))
        return `replication factor ${replicationFactor}`;
      throw new MillraceError(
        'unknown-error',
        `the reassignments of ${name} were cancelled or replaced; see millrace topic describe ${name}`,
      );
    };
    return withClient(options, terminal, async (client, addresses) => {
      const run = () => (replicationFactor === undefined ? alter(client) : replicate(client, addresses, replicationFactor));
      const done = await withTopicSuggestion(client, name, run);
      const [topic] = await client.admin.listTopics([name]);
      return printResult(terminal, options, topic ?? null, `altered ${name}: ${done}\n`);
    });
  },
});

export const topicTrim = defineCommand({
  summary: "Delete a topic's oldest records, permanently; a dry run unless --execute is given",
  example: 'millrace topic trim orders --before 7d --execute',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: {
    before: {
      kind: 'text',
      value: 'POSITION',
      help: `the first record to keep in each partition: end (keep none), an offset, ${timeForms}`,
    },
    partition: { kind: 'count', short: 'p', value: 'N', help: 'trim only this partition (default: all)' },
    execute: { kind: 'flag', help: 'delete the records; without it, the new log start offsets are only shown' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { partition, execute } = options;
    const before = parseBefore(options.before);
    return withClient(options, terminal, async (client, addresses) => {
      const topic = await existingTopic(client, name);
      const partitions = partition === undefined ? undefined : [checkedPartition(topic, partition)];
      if (typeof before === 'object' && 'timestamp' in before)
        terminal.error(`millrace: --before ${options.before} is ${new Date(before.timestamp).toJSON() ?? 'in the far future'}\n`);
      const request = { topic: name, before, partitions, validateOnly: !execute };
      const trimmed = await adminAt(addresses[0]).trimTopic(request);
      terminal.out(options.json ? `${JSON.stringify({ dryRun: !execute, ...trimmed })}\n` : formatTrim(trimmed, execute));
      const failures = trimmed.partitions.filter(({ error }) => error !== undefined);
      for (const each of failures) terminal.error(`millrace: ${name} ${each.partition}: ${each.error?.message}\n`);
      return failures.length === 0 ? 'done' : 'failed';
    });
  },
});

function parseBefore(text: string | undefined): AdminRequest<'trimTopic'>['before'] {
  if (text === undefined) throw new UsageError('--before is required, such as --before 7d to keep the last seven days');
  const end = parseEnd('--before', text);
  return typeof end === 'object' && 'time' in end ? { timestamp: Number(end.time) } : end;
}

function formatTrim({ partitions }: AdminResponse<'trimTopic'>, isExecuted: boolean): string {
  const rows = partitions.map(({ partition, previousLogStart = 0, logStart }) =>
    logStart === undefined ? [partition, '-', '-', '-'] : [partition, previousLogStart, logStart, logStart - previousLogStart],
  );
  const table = columns(['partition', 'old log start', 'new log start', 'offsets deleted'], rows);
  return isExecuted ? table : `${table}\nnothing was deleted; to delete these records, add --execute\n`;
}

export const topicDelete = defineCommand({
  summary: 'Delete a topic and all its records, immediately and permanently',
  example: 'millrace topic delete orders',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [name = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      await withTopicSuggestion(client, name, () => client.admin.deleteTopic(name));
      return printResult(terminal, options, { deleted: name }, `deleted ${name}\n`);
    });
  },
});
