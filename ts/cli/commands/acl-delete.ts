import { patternTypes } from '@millrace/protocol/security/acl';
import { aclsOfEach, aclTable, filterOptions, filtersOf } from '../access/acl-options.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Delete the ACLs that match the options, including those that deny; fails if none matches',
  example: 'millrace acl delete --principal alice --topic orders',
  options: {
    ...filterOptions,
    pattern: {
      kind: 'choice',
      choices: [...patternTypes, 'match'],
      help: "only ACLs with this pattern; match includes the prefixes and '*' that cover a name (default with a name: literal)",
    },
    'dry-run': { kind: 'flag', help: 'show the ACLs without deleting them' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const filters = filtersOf(options, 'literal');
    if (filters.some(({ principal, resourceType }) => principal === undefined && resourceType === undefined))
      throw new UsageError('select the ACLs with --principal, --topic, --group, --transactional-id or --cluster');
    const isDryRun = options['dry-run'];
    return withClient(options, terminal, async ({ admin }) => {
      const acls = await aclsOfEach(filters, (filter) => (isDryRun ? admin.listAcls(filter) : admin.deleteAcls(filter)));
      const outcome = `${isDryRun ? 'would delete' : 'deleted'} ${counted(acls.length, 'ACL')}`;
      if (options.json) terminal.out(`${JSON.stringify(acls)}\n`);
      else if (acls.length > 0) terminal.out(`${aclTable(acls)}${outcome}\n`);
      if (acls.length > 0) return 'done';
      // A revocation with a misspelled name must not look like a success.
      terminal.error('millrace: no ACL matches; see millrace acl list, and pass --pattern prefixed for a prefix\n');
      return 'failed';
    });
  },
});
