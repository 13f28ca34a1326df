import { schemaText } from '@millrace/client/internal/registry/display';
import { clientOptions } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';
import { parseVersion, subjectArgument, versionArgument } from '../schema/arguments.js';
import { withRegistry } from '../schema/session.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Print a schema',
  example: 'millrace schema get orders-value',
  positionals: [{ ...subjectArgument, isOptional: true }, versionArgument],
  options: {
    id: { kind: 'count', value: 'ID', help: 'select the schema by its ID, in place of a subject' },
    json: { kind: 'flag', short: 'j', help: 'print JSON, with the type and the references' },
    ...clientOptions,
  },
  run({ options, positionals: [subject = '', versionText] }, terminal) {
    const { id } = options;
    if ((id === undefined) === (subject === '')) throw new UsageError('name either a subject or an --id');
    const version = parseVersion(versionText);
    return withRegistry(options, terminal, async (registry) => {
      const schema = await (id === undefined ? registry.getVersion(subject, version) : registry.getSchema(id));
      terminal.out(`${options.json ? JSON.stringify({ id, ...schema }) : schemaText(schema)}\n`);
      return 'done';
    });
  },
});
