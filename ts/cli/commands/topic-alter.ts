import { type Client, MillraceError } from '@millrace/client';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClientOf, withGateway } from '../client/client-session.js';
import { parseConfigChanges } from '../client/pairs.js';
import { requestNode } from '../client/rest.js';
import { existingTopic, withTopicSuggestion } from '../client/topics.js';
import { type Addresses, awaitReassignments, startOptions } from '../cluster/reassignments.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: "Change a topic's configs or replication factor, or increase its partition count",
  example: 'millrace topic alter orders --config retention.ms=3600000 --delete-config segment.bytes',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: {
    config: {
      kind: 'list',
      short: 'c',
      value: 'k=v',
      help: 'set a topic config by its Kafka name, or durability=fsync/buffered',
    },
    'delete-config': { kind: 'list', value: 'k', help: 'reset a topic config to its default' },
    partitions: {
      kind: 'count',
      short: 'p',
      value: 'N',
      min: 1,
      max: 100_000,
      help: 'new total number of partitions; it can only increase, and doing so changes which partition a key maps to',
    },
    'replication-factor': { kind: 'count', value: 'N', min: 1, max: 32_767, help: 'new number of replicas of each partition' },
    ...startOptions,
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { partitions, 'replication-factor': replicationFactor, throttle } = options;
    const changes = parseConfigChanges(options.config, options['delete-config']);
    const changed = Object.keys(changes);
    if (changed.length === 0 && (partitions ?? replicationFactor) === undefined) {
      throw new UsageError('nothing to change: pass --config k=v, --delete-config k, --partitions N or --replication-factor N');
    }
    // The two cannot be validated together, and a command must not fail halfway.
    if (replicationFactor !== undefined && (changed.length > 0 || partitions !== undefined))
      throw new UsageError('--replication-factor cannot be combined with other changes');

    const alter = async (client: Client) => {
      // Validate the partition count first, so that an invalid request changes nothing.
      if (partitions !== undefined) await client.admin.createPartitions(name, partitions, { validateOnly: true });
      if (changed.length > 0) await client.admin.alterTopicConfigs(name, changes);
      if (partitions !== undefined) await client.admin.createPartitions(name, partitions);
      return [...changed, ...(partitions === undefined ? [] : [`${partitions} partitions`])].join(', ');
    };
    const replicate = async (client: Client, addresses: Addresses) => {
      await existingTopic(client, name);
      const path = `/api/v1/topics/${name}/replication-factor`;
      await requestNode(addresses[0], { method: 'PUT', path, body: { replicationFactor, throttle } });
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
    return withGateway(options, terminal, (address, others) =>
      withClientOf([address, ...others], terminal, async (client) => {
        const run = () => (replicationFactor === undefined ? alter(client) : replicate(client, [address, ...others]));
        const done = await withTopicSuggestion(client, name, run);
        const [topic] = await client.admin.listTopics([name]);
        terminal.out(options.json ? `${JSON.stringify(topic ?? null)}\n` : `altered ${name}: ${done}\n`);
        return 'done';
      }),
    );
  },
});
