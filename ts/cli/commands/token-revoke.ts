import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Revoke every token that this cluster has issued, and end the connections that use them',
  example: 'millrace token revoke --all',
  options: { all: { kind: 'flag', help: 'required, because a single token cannot be revoked' }, ...clientOptions },
  run({ options }, terminal) {
    if (!options.all) throw new UsageError("a single token cannot be revoked; pass --all, or delete the token's user");
    return withClient(options, terminal, async ({ admin }) => {
      await admin.revokeTokens();
      terminal.out('revoked all tokens\n');
      return 'done';
    });
  },
});
