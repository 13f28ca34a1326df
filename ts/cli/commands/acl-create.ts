import { patternTypes, permissions } from '@millrace/protocol/security/acl';
import { aclWarnings, whyAclNeverMatches } from '@millrace/protocol/security/acl-mistakes';
import { aclTable, combinationsOf, selectionOptions } from '../access/acl-options.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

const prefixOption = '--pattern prefixed';

export const command = defineCommand({
  summary: 'Allow or deny operations: one ACL for each principal, operation and resource',
  example: 'millrace acl create --principal alice --operation read --topic orders --group shipping',
  options: {
    ...selectionOptions,
    pattern: { kind: 'choice', choices: patternTypes, default: 'literal', help: 'whether the names are whole, or prefixes' },
    host: { kind: 'text', value: 'ADDRESS', default: '*', help: 'apply only to clients with this IP address' },
    permission: { kind: 'choice', choices: permissions, default: 'allow', help: 'an ACL that denies wins over any that allows' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { pattern, host, permission } = options;
    const requested = combinationsOf(options).map((each) => ({ ...each, patternType: pattern, host, permission }));
    for (const acl of requested) {
      const reason = whyAclNeverMatches(acl, prefixOption);
      if (reason !== undefined) throw new UsageError(reason);
    }
    return withClient(options, terminal, async ({ admin }) => {
      const acls = await admin.createAcls(requested);
      terminal.out(options.json ? `${JSON.stringify(acls)}\n` : `${aclTable(acls)}created ${counted(acls.length, 'ACL')}\n`);
      // The ACLs exist now, so a failure to list the users must not fail the command.
      const userNames = (await admin.listUsers().catch(() => undefined))?.map(({ name }) => name);
      for (const warning of aclWarnings(acls, userNames, prefixOption)) terminal.error(`millrace: warning: ${warning}\n`);
      return 'done';
    });
  },
});
