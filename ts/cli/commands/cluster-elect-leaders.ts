import type { Client, ElectionResult } from '@millrace/client';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted, nodeIdText } from '../client/columns.js';
import { checkedPartition, existingTopic } from '../client/topics.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

const uncleanWarning =
  'millrace: warning: an unclean election can make a replica leader that lacks acknowledged records; those records are then lost for good\n';

export const command = defineCommand({
  summary: 'Move partitions back to their preferred leaders, or force a leader on offline partitions',
  example: 'millrace cluster elect-leaders',
  options: {
    topic: { kind: 'text', short: 't', value: 'NAME', help: 'only partitions of this topic (default: all topics)' },
    partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'only this partition of --topic' },
    unclean: {
      kind: 'flag',
      help: 'give each offline partition its best live replica as leader; acknowledged records that this replica lacks are lost for good',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { topic, partition } = options;
    if (topic === undefined && partition !== undefined) throw new UsageError('--partition requires --topic');
    const type = options.unclean ? 'unclean' : 'preferred';
    return withClient(options, terminal, async (client) => {
      const selection = topic === undefined ? {} : { partitions: await partitionsOf(client, topic, partition) };
      if (options.unclean) terminal.error(uncleanWarning);
      const all = await client.admin.electLeaders({ type, ...selection });
      const needed = all.filter(({ error }) => error?.code !== 'election-not-needed');
      const results = await withLeaders(client, needed);
      terminal.out(options.json ? `${JSON.stringify({ type, results })}\n` : describe(results, options.unclean));
      return results.some(({ error }) => error !== undefined) ? 'failed' : 'done';
    });
  },
});

async function partitionsOf(client: Client, name: string, only: number | undefined) {
  const topic = await existingTopic(client, name);
  const numbers = only === undefined ? topic.partitions.map(({ partition }) => partition) : [checkedPartition(topic, only)];
  return numbers.map((partition) => ({ topic: name, partition }));
}

async function withLeaders(client: Client, results: readonly ElectionResult[]) {
  const described = results.length === 0 ? [] : await client.admin.listTopics();
  const topics = new Map(described.map(({ name, partitions }) => [name, partitions]));
  return results.map(({ topic, partition, error }) => {
    const leaderId = topics.get(topic)?.[partition]?.leaderId ?? 0;
    return { topic, partition, leaderId, error: error && { code: error.code, message: error.message } };
  });
}

function describe(results: Awaited<ReturnType<typeof withLeaders>>, isUnclean: boolean): string {
  if (results.length === 0) return `no partition needs ${isUnclean ? 'an unclean' : 'a preferred'} leader election\n`;
  const rows = results.map(({ topic, partition, leaderId, error }) => [
    topic,
    partition,
    nodeIdText(leaderId),
    error?.message ?? 'elected',
  ]);
  const elected = results.filter(({ error }) => error === undefined).length;
  const failures = elected < results.length ? `; ${results.length - elected} failed` : '';
  return `${columns(['topic', 'partition', 'leader', 'result'], rows)}elected ${counted(elected, 'leader')}${failures}\n`;
}
