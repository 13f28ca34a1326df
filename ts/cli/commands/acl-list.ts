import { patternTypes } from '@millrace/protocol/security/acl';
import { aclRows, aclsOfEach, aclTable, filterOptions, filtersOf } from '../access/acl-options.js';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'List all ACLs, or those that match the options',
  example: 'millrace acl list --topic orders',
  options: {
    ...filterOptions,
    pattern: {
      kind: 'choice',
      choices: [...patternTypes, 'match'],
      help: "only ACLs with this pattern (default: match, which includes the prefixes and '*' that cover a name)",
    },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options }, terminal) {
    checkTableOptions(options);
    const filters = filtersOf(options, 'match');
    return withClient(options, terminal, async ({ admin }) => {
      const acls = await aclsOfEach(filters, (filter) => admin.listAcls(filter));
      if (options.json) terminal.out(`${JSON.stringify(acls)}\n`);
      else if (options.tsv) terminal.out(plainRows(aclRows(acls)));
      else terminal.out(acls.length > 0 ? aclTable(acls) : 'no ACL matches; create one with millrace acl create\n');
      return 'done';
    });
  },
});
