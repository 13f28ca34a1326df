import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Revoke the tokens of one subject or all tokens, and end the connections that use them',
  example: 'millrace token revoke --subject ann --issuer backend',
  options: {
    subject: { kind: 'text', value: 'NAME', help: 'revoke the tokens that this subject has now' },
    issuer: { kind: 'text', value: 'USER', help: "the user that issued the subject's tokens; by default the one that logs in" },
    all: { kind: 'flag', help: 'revoke every token that this cluster has issued' },
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { subject, issuer, all } = options;
    if (all ? (subject ?? issuer) !== undefined : subject === undefined)
      throw new UsageError('a single token cannot be revoked; pass either --subject, with --issuer if needed, or --all');
    return withClient(options, terminal, async (client) => {
      if (subject === undefined) {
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
