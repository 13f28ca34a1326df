import type { TopicDescription } from '@millrace/client';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { parseRecord } from '../client/pairs.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Create a topic',
  example: 'millrace topic create orders --partitions 4 --config retention.ms=86400000',
  positionals: [{ name: 'NAME', help: 'topic name: 1 to 249 letters, digits, dots, dashes or underscores' }],
  options: {
    partitions: {
      kind: 'count',
      short: 'p',
      value: 'N',
      min: 1,
      max: 100_000,
      help: "number of partitions (default: the node's setting)",
    },
    'replication-factor': {
      kind: 'count',
      short: 'r',
      value: 'N',
      min: 1,
      max: 1_000,
      help: "number of replicas of each partition (default: the cluster's setting, which is 3 on three or more nodes)",
    },
    config: {
      kind: 'list',
      short: 'c',
      value: 'k=v',
      help: 'set a topic config by its Kafka name, or durability=fsync/buffered; see docs/generated/topic-configs.md',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { partitions, 'replication-factor': replicationFactor } = options;
    const configs = parseRecord('config', options.config);
    const newTopic = {
      ...(partitions !== undefined && { partitions }),
      ...(replicationFactor !== undefined && { replicationFactor }),
      configs,
    };
    return withClient(options, terminal, async (client) => {
      const topic = await client.admin.createTopic(name, newTopic);
      terminal.out(options.json ? `${JSON.stringify(topic)}\n` : `created ${summarize(topic)}\n`);
      return 'done';
    });
  },
});

function summarize({ name, partitions, replicationFactor, durability }: TopicDescription): string {
  return `${name}: ${counted(partitions.length, 'partition')}, replication factor ${replicationFactor}, durability ${durability}`;
}
