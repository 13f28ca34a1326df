// The commands that start with `millrace acl`.

import { patternTypes, permissions } from '@millrace/protocol/security/acl';
import { aclWarnings, whyAclNeverMatches } from '@millrace/protocol/security/acl-mistakes';
import { aclsOfEach, aclTable, combinationsOf, filterOptions, filtersOf, selectionOptions } from '../access/acl-options.js';
import { clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted, printable } from '../client/columns.js';
import { defineCommand, failWith } from '../command.js';
import { UsageError } from '../usage-error.js';

const prefixOption = '--pattern prefixed';

export const aclCreate = defineCommand({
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
      // The ACLs exist now, so a failure to list the users or the nodes must not fail the command.
      const users = await admin.listUsers().catch(() => undefined);
      const nodes = (await admin.describeCluster().catch(() => undefined))?.nodes;
      for (const warning of aclWarnings(acls, { users, nodes }, prefixOption)) terminal.error(`millrace: warning: ${warning}\n`);
      return 'done';
    });
  },
});

export const aclList = defineCommand({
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
    const filters = filtersOf(options, 'match');
    return withClient(options, terminal, async ({ admin }) => {
      const acls = await aclsOfEach(filters, (filter) => admin.listAcls(filter));
      const ifEmpty = 'no ACL matches; create one with millrace acl create';
      return printResult(terminal, options, acls, () => aclTable(acls, options, ifEmpty));
    });
  },
});

export const aclExplain = defineCommand({
  summary: 'Say whether a principal may perform operations, and why; fails if one is denied',
  example: 'millrace acl explain --principal alice --operation read --topic orders',
  options: {
    ...selectionOptions,
    host: { kind: 'text', value: 'ADDRESS', help: "the principal's IP address (default: this machine's, as the node sees it)" },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const questions = combinationsOf(options).map(({ operation, ...rest }) => {
      if (operation === 'all') throw new UsageError('no request needs --operation all; name one, such as read');
      return { ...rest, operation, host: options.host };
    });
    return withClient(options, terminal, async ({ admin }) => {
      const verdicts = [];
      for (const question of questions) verdicts.push({ ...question, ...(await admin.explainAccess(question)) });
      const lines = verdicts.map(({ isAllowed, message }) => `${isAllowed ? 'allowed' : 'denied'}: ${printable(message)}\n`);
      terminal.out(options.json ? `${JSON.stringify(verdicts)}\n` : lines.join(''));
      return verdicts.every(({ isAllowed }) => isAllowed) ? 'done' : 'failed';
    });
  },
});

export const aclDelete = defineCommand({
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
      return failWith(terminal, 'no ACL matches; see millrace acl list, and pass --pattern prefixed for a prefix');
    });
  },
});
