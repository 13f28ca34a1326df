import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { parseConfigChanges } from '../client/pairs.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: "Change a group's configs; the group need not exist yet",
  example: 'millrace group alter mailers --config share.isolation.level=read_committed',
  positionals: [{ name: 'GROUP', help: 'group id' }],
  options: {
    config: {
      kind: 'list',
      short: 'c',
      value: 'k=v',
      help: 'set a group config by its Kafka name, such as share.auto.offset.reset or consumer.session.timeout.ms',
    },
    'delete-config': { kind: 'list', value: 'k', help: 'reset a group config to its default' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [groupId = ''] }, terminal) {
    const changes = parseConfigChanges(options.config, options['delete-config']);
    const changed = Object.keys(changes);
    if (changed.length === 0) throw new UsageError('nothing to change: pass --config k=v or --delete-config k');
    return withClient(options, terminal, async (client) => {
      await client.admin.alterGroupConfigs(groupId, changes);
      terminal.out(
        options.json ? `${JSON.stringify({ groupId, configs: changes })}\n` : `altered ${groupId}: ${changed.join(', ')}\n`,
      );
      return 'done';
    });
  },
});
