// The commands that start with `millrace token`.

import { parseSize } from '@millrace/common/quantities';
import type { TopicLimit } from '@millrace/protocol/security/token-limits';
import { visitorLimitNames } from '@millrace/protocol/security/visitor';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

/** Reads TOPIC, TOPIC=KEY or TOPIC^=PREFIX. A topic's name contains neither = nor ^. */
function topicLimitOf(text: string): TopicLimit {
  const at = text.indexOf('=');
  if (at < 0) return text;
  const name = text.slice(0, at);
  const key = text.slice(at + 1);
  return name.endsWith('^') ? { topic: name.slice(0, -1), keyPrefixes: [key] } : { topic: name, keys: [key] };
}

export const tokenCreate = defineCommand({
  summary: 'Print a short-lived token for the user that logs in; it can never do more than that user',
  example: 'millrace token create --subject ann --read-topic prices --read-topic orders^=ann/ --lifetime 600',
  options: {
    subject: { kind: 'text', value: 'NAME', help: "name a limited token's holder, which gets its own quotas and can be revoked" },
    'read-topic': {
      kind: 'list',
      value: 'NAME',
      help: 'limit the token to reading this topic; NAME=KEY allows one key, and NAME^=PREFIX a key prefix',
    },
    'write-topic': { kind: 'list', value: 'NAME', help: 'like --read-topic, for writing' },
    limit: { kind: 'list', value: 'NAME=N', help: `change a default limit of a visitor: ${visitorLimitNames.join(', ')}` },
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
    const { subject } = options;
    const readTopics = options['read-topic'].map(topicLimitOf);
    const writeTopics = options['write-topic'].map(topicLimitOf);
    const limits = options.limit.map((text) => text.split('=')).map(([name, value]) => [name, parseSize(value ?? '')]);
    return withClient(options, terminal, async ({ admin }) => {
      const issued = await admin.issueToken({
        lifetimeMs: options.lifetime * 1000,
        allowKafka: options['allow-kafka'],
        ...(limits.length > 0 && { limits: Object.fromEntries(limits) }),
        ...(subject !== undefined && { subject }),
        ...(readTopics.length + writeTopics.length > 0 && { readTopics, writeTopics }),
      });
      terminal.out(`${options.json ? JSON.stringify(issued) : issued.token}\n`);
      return 'done';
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
      help: 'the user that issued the tokens; with --subject, by default the one that logs in',
    },
    all: { kind: 'flag', help: 'revoke every token of --issuer, or without it of the whole cluster' },
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { subject, issuer, all } = options;
    if (all === (subject !== undefined))
      throw new UsageError('a single token cannot be revoked; pass either --subject or --all, with --issuer if needed');
    return withClient(options, terminal, async (client) => {
      // An issuer need not be a stored user, and the cluster keeps no list of tokens, so a mistake can only be suspected.
      const users = issuer === undefined ? undefined : await client.admin.listUsers().catch(() => undefined);
      if (users?.every(({ name }) => name !== issuer))
        terminal.error(
          `warning: there is no user ${issuer}; check the name, unless it logs in with a certificate or an identity provider\n`,
        );
      if (!all && issuer === undefined)
        terminal.error("the subject's tokens from other users stay valid; name their issuer with --issuer\n");
      if (all && issuer !== undefined) {
        await client.admin.revokeIssuer(issuer);
        terminal.out(`revoked all tokens that User:${issuer} issued\n`);
      } else if (subject === undefined) {
        await client.admin.revokeTokens();
        terminal.out('revoked all tokens\n');
      } else {
        await client.admin.revokeSubject(subject, issuer === undefined ? {} : { user: issuer });
        terminal.out(
          `revoked the tokens that ${issuer === undefined ? client.principal : `User:${issuer}`} issued for ${subject}\n`,
        );
      }
      return 'done';
    });
  },
});
