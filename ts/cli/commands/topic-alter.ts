import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { parseConfigChanges } from '../client/pairs.js';
import { withTopicSuggestion } from '../client/topics.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: "Change a topic's configs or increase its partition count",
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
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { partitions } = options;
    const changes = parseConfigChanges(options.config, options['delete-config']);
    const changed = Object.keys(changes);
    if (changed.length === 0 && partitions === undefined) {
      throw new UsageError('nothing to change: pass --config k=v, --delete-config k or --partitions N');
    }
    return withClient(options, terminal, (client) =>
      withTopicSuggestion(client, name, async () => {
        // Validate the partition count first, so that an invalid request changes nothing.
        if (partitions !== undefined) await client.admin.createPartitions(name, partitions, { validateOnly: true });
        if (changed.length > 0) await client.admin.alterTopicConfigs(name, changes);
        if (partitions !== undefined) await client.admin.createPartitions(name, partitions);
        const [topic] = await client.admin.listTopics([name]);
        const done = [...changed, ...(partitions === undefined ? [] : [`${partitions} partitions`])].join(', ');
        terminal.out(options.json ? `${JSON.stringify(topic ?? null)}\n` : `altered ${name}: ${done}\n`);
        return 'done' as const;
      }),
    );
  },
});
