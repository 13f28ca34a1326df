import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'List the users that log in with a password',
  example: 'millrace user list',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    checkTableOptions(options);
    return withClient(options, terminal, async ({ admin }) => {
      const users = await admin.listUsers();
      const rows = users.map(({ name, credentials }) => [name, credentials.map(({ mechanism }) => mechanism).join(',')]);
      if (options.json) terminal.out(`${JSON.stringify(users)}\n`);
      else if (options.tsv) terminal.out(plainRows(rows));
      else if (rows.length > 0) terminal.out(columns(['user', 'mechanisms'], rows));
      else terminal.out('no users; create one with millrace user create NAME\n');
      return 'done';
    });
  },
});
