import { parseConfigChanges } from '../client/pairs.js';
import { defineCommand } from '../command.js';
import { connectorArgument, controlOptions, withControl } from '../connect/control.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: "Change a connector's settings, which restarts its tasks",
  example: 'millrace connector alter logs -c tasks.max=2',
  positionals: connectorArgument,
  options: {
    config: { kind: 'list', short: 'c', value: 'KEY=VALUE', help: 'change a setting' },
    'delete-config': { kind: 'list', value: 'KEY', help: 'reset a setting to its default' },
    ...controlOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const changes = parseConfigChanges(options.config, options['delete-config']);
    if (Object.keys(changes).length === 0) throw new UsageError('nothing to change; pass --config or --delete-config');
    return withControl(options, terminal, async (control) => {
      await control.perform('alter', name, changes);
      return `changed connector ${name}\n`;
    });
  },
});
