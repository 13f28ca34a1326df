// The commands that start with `millrace token`.

import { text as readAll } from 'node:stream/consumers';
import { appendTo } from '@millrace/common/collections';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { parsePair } from '../client/pairs.js';
import { limitOptions, limitsIn } from '../client/visitor-limits.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const tokenCreate = defineCommand({
  summary: 'Print a short-lived token for the user that logs in; it can never do more than that user',
  example: 'millrace token create --subject ann --read-topic prices --read-topic orders^=ann/ --lifetime 600',
  options: {
    subject: { kind: 'text', value: 'NAME', help: "name a limited token's holder, which gets its own quotas and can be revoked" },
    ...limitOptions,
    rules: { kind: 'text', value: 'NAME', help: 'limit the token to what this rule set grants its subject' },
    claim: { kind: 'list', value: 'NAME=VALUE', help: 'a claim for --rules; repeat a name to give it several values' },
    'allow-kafka': {
      kind: 'flag',
      help: 'let Kafka clients log in with a limited token, which otherwise works only on the gateway',
    },
    lifetime: {
      kind: 'count',
      value: 'SECONDS',
      default: 900,
      min: 1,
      max: 2 ** 31 - 1,
      help: "the node cuts it to token.max.lifetime.ms, and to the end of this command's login",
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { subject, rules } = options;
    const claims = new Map<string, string[]>();
    for (const text of options.claim) appendTo(claims, ...parsePair('claim', text));
    return withClient(options, terminal, async ({ admin }) => {
      const issued = await admin.issueToken({
        lifetimeMs: options.lifetime * 1000,
        allowKafka: options['allow-kafka'],
        ...limitsIn(options),
        ...(subject !== undefined && { subject }),
        ...((rules !== undefined || claims.size > 0) && { rules: rules ?? '', claims: Object.fromEntries(claims) }),
      });
      return printResult(terminal, options, issued, `${issued.token}\n`);
    });
  },
});

export const tokenRevoke = defineCommand({
  summary: 'Revoke the tokens of a subject, an issuer or the cluster, and end the connections that use them',
  example: 'millrace token revoke --subject ann --issuer backend',
  options: {
    subject: { kind: 'text', value: 'NAME', help: 'revoke the tokens that this subject has now' },
    issuer: {
      kind: 'text',
      value: 'USER',
      help: 'the user that issued the tokens; with --subject, by default the one that logs in, and the issuers of its rule sets',
    },
    rules: { kind: 'text', value: 'NAME', help: "with --subject, revoke only the tokens of this rule set's issuer" },
    all: { kind: 'flag', help: 'revoke every token of --issuer, or without it of the whole cluster' },
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { subject, issuer, rules, all } = options;
    if (all && rules !== undefined) throw new UsageError('to end all logins of a rule set, delete it or change its keys');
    if (all === (subject !== undefined))
      throw new UsageError('a single token cannot be revoked; pass either --subject or --all, with --issuer if needed');
    return withClient(options, terminal, async (client) => {
      // An issuer need not be a stored user, and the cluster keeps no list of tokens, so a mistake can only be suspected.
      const users = issuer === undefined ? undefined : await client.admin.listUsers().catch(() => undefined);
      if (users?.every(({ name }) => name !== issuer))
        terminal.error(
          `warning: there is no user ${issuer}; check the name, unless it logs in with a certificate or OAuth. For a rule set's tokens, use --rules\n`,
        );
      if (!all && (issuer ?? rules) === undefined)
        terminal.error("the subject's tokens from other users stay valid; name their issuer with --issuer\n");
      if (all && issuer !== undefined) {
        await client.admin.revokeIssuer(issuer);
        terminal.out(`revoked all tokens that User:${issuer} issued\n`);
      } else if (subject === undefined) {
        await client.admin.revokeTokens();
        terminal.out('revoked all tokens\n');
      } else {
        const { principals } = await client.admin.revokeSubject(subject, { user: issuer, rules });
        terminal.out(`revoked the tokens that ${principals.join(' and ')} issued for ${subject}\n`);
      }
      return 'done';
    });
  },
});

export const tokenExplain = defineCommand({
  summary: 'Say whether the token on stdin can log in, what it may do, and why; exits with 1 if it cannot',
  example: 'millrace token create --subject ann --read-topic orders^=ann/ | millrace token explain',
  positionals: [{ name: 'TOKEN', help: 'the token, if it is not on stdin', isOptional: true }],
  options: { ...jsonOption, ...clientOptions },
  run: ({ options, positionals: [given] }, terminal) =>
    withClient(options, terminal, async ({ admin }) => {
      const explained = await admin.explainToken((given ?? (await readAll(process.stdin))).trim());
      terminal.out(`${options.json ? JSON.stringify(explained) : explained.lines.join('\n')}\n`);
      return explained.isAccepted ? 'done' : 'failed';
    }),
});
