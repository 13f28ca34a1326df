import type { QuotaEntry } from '@millrace/client';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'List the quotas of users, client ids and IP addresses',
  example: 'millrace quota list',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    checkTableOptions(options);
    return withClient(options, terminal, async (client) => {
      const entries = await client.admin.listQuotas();
      const rows = entries.flatMap(rowsOf);
      if (options.json) terminal.out(`${JSON.stringify(entries)}\n`);
      else if (options.tsv) terminal.out(plainRows(rows));
      else terminal.out(rows.length === 0 ? 'no quotas\n' : columns(['user', 'client id', 'ip', 'quota', 'value'], rows));
      return 'done';
    });
  },
});

function rowsOf({ entity: { user, clientId, ip }, values, isNodeDefault }: QuotaEntry) {
  const defaultName = isNodeDefault ? '<node-default>' : '<default>';
  const names = [user, clientId, ip].map((name) => (name === null ? defaultName : (name ?? '-')));
  return Object.entries(values).map((quota) => [...names, ...quota]);
}
