import { userPositional } from '../access/new-password.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Delete a user, and end its connections and tokens; its ACLs stay',
  example: 'millrace user delete alice',
  positionals: [userPositional],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [name = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      const principal = `User:${name}`;
      // The deletion would end this connection before its response, and could leave the cluster without an administrator.
      if (client.principal === principal) throw new UsageError(`this command is logged in as ${name}; delete it as another user`);
      await client.admin.deleteUser(name);
      terminal.out(options.json ? `${JSON.stringify({ deleted: name })}\n` : `deleted ${name}\n`);
      // This fails if security is off.
      const { length } = await client.admin.listAcls({ principal }).catch(() => []);
      if (length > 0)
        terminal.error(
          `millrace: a new user named ${name} would inherit its ${counted(length, 'ACL')}; see millrace acl delete --principal\n`,
        );
      return 'done';
    });
  },
});
