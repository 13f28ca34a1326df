import type { SchemaRegistry, SchemaVersion } from '@millrace/client/registry';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { withRegistry } from '../schema/session.js';

export const command = defineCommand({
  summary: 'List the subjects of the schema registry, or the versions of one',
  example: 'millrace schema list',
  positionals: [{ name: 'SUBJECT', help: 'list all versions of this subject', isOptional: true }],
  options: { ...tableOptions, ...clientOptions },
  run({ options, positionals: [name] }, terminal) {
    checkTableOptions(options);
    return withRegistry(options, terminal, async (registry) => {
      const versions = await (name === undefined ? registry.listLatest() : versionsOf(registry, name));
      const entries = versions.map(({ subject, version, id, type }) => ({ subject, version, id, type }));
      const rows = entries.map(Object.values);
      if (options.json) terminal.out(`${JSON.stringify(entries)}\n`);
      else if (options.tsv) terminal.out(plainRows(rows));
      else if (rows.length === 0) terminal.out('no subjects; add one with millrace schema register\n');
      else terminal.out(columns(['subject', 'version', 'id', 'type'], rows));
      return 'done';
    });
  },
});

async function versionsOf(registry: SchemaRegistry, subject: string): Promise<SchemaVersion[]> {
  return Promise.all((await registry.listVersions(subject)).map((version) => registry.getVersion(subject, version)));
}
