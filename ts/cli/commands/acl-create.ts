import { patternTypes, permissions } from '../../model/security/acl.js';
import { aclTable, combinationsOf, selectionOptions } from '../access/acl-options.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { defineCommand } from '../command.js';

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
    return withClient(options, terminal, async ({ admin }) => {
      const acls = await admin.createAcls(requested);
      terminal.out(options.json ? `${JSON.stringify(acls)}\n` : `${aclTable(acls)}created ${counted(acls.length, 'ACL')}\n`);
      return 'done';
    });
  },
});
