import { jsonOption } from '../client/bootstrap.js';
import { columns } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { controlOptions, readOverview, withControl } from '../connect/control.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'List the kinds of connectors that the workers have, or the settings of one',
  example: 'millrace connector plugins file-source',
  positionals: [{ name: 'PLUGIN', help: 'show the settings of this plugin', isOptional: true }],
  options: { ...jsonOption, ...controlOptions },
  run: ({ options, positionals: [name] }, terminal) =>
    withControl(options, terminal, async (control) => {
      const { plugins } = await readOverview(control, terminal);
      const plugin = plugins.find((each) => each.name === name);
      if (name !== undefined && plugin === undefined)
        throw new UsageError(`the workers have no plugin ${name}; they have ${plugins.map((each) => each.name).join(', ')}`);
      if (options.json) return `${JSON.stringify(plugin ?? plugins)}\n`;
      if (plugin === undefined)
        return columns(
          ['plugin', 'type', 'description'],
          plugins.map((each) => [each.name, each.type, each.description]),
        );
      const rows = plugin.settings.map((each) => [
        each.name,
        each.isRequired ? '(required)' : each.default || '-',
        each.description,
      ]);
      return columns(['setting', 'default', 'description'], rows);
    }),
});
