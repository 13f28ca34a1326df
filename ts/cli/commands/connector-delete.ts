import { printable } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { connectorArgument, controlOptions, withControl } from '../connect/control.js';

export const command = defineCommand({
  summary: 'Delete a connector, and keep its offsets and topics',
  example: 'millrace connector delete logs',
  positionals: connectorArgument,
  options: {
    purge: { kind: 'flag', help: "also delete a source's offsets, and its replication slot and publication" },
    ...controlOptions,
  },
  run: ({ options, positionals: [name = ''] }, terminal) =>
    withControl(options, terminal, async (control) => {
      if (options.purge) return `deleted connector ${name}\n${printable(await control.purge(name))}\n`;
      const warning = (await control.overview()).connectors.find((each) => each.name === name)?.deletionWarning;
      await control.perform('delete', name);
      if (warning !== undefined) terminal.error(`millrace: warning: ${printable(warning)}\n`);
      return `deleted connector ${name}\n`;
    }),
});
