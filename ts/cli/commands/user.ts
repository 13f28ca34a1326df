// The commands that start with `millrace user`.

import { newPassword, newPasswordOption, userPositional } from '../access/new-password.js';
import { clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { warnOfClearText, withClient } from '../client/client-session.js';
import { counted, listing } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const userCreate = defineCommand({
  summary: 'Create a user that logs in with a password, over any protocol',
  example: 'millrace user create alice --new-password-file alice.password',
  positionals: [userPositional],
  options: { ...newPasswordOption, ...jsonOption, ...clientOptions },
  run({ options, positionals: [name = ''] }, terminal) {
    warnOfClearText(options, terminal, 'the new password');
    return withClient(options, terminal, async ({ admin }) => {
      await admin.createUser(name, await newPassword(name, options['new-password-file'], terminal));
      const text = `created ${name}; give it permissions with millrace acl create\n`;
      return printResult(terminal, options, { created: name }, text);
    });
  },
});

export const userList = defineCommand({
  summary: 'List the users that log in with a password',
  example: 'millrace user list',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    return withClient(options, terminal, async ({ admin }) => {
      const users = await admin.listUsers();
      const rows = users.map(({ name, credentials }) => [name, credentials.map(({ mechanism }) => mechanism).join(',')]);
      const ifEmpty = 'no users; create one with millrace user create NAME';
      return printResult(terminal, options, users, () => listing(options, ['user', 'mechanisms'], rows, ifEmpty));
    });
  },
});

export const userSetPassword = defineCommand({
  summary: "Change a user's password, and end its connections and tokens, except those of visitors",
  example: 'millrace user set-password alice --new-password-file alice.password',
  positionals: [userPositional],
  options: { ...newPasswordOption, ...jsonOption, ...clientOptions },
  run({ options, positionals: [name = ''] }, terminal) {
    warnOfClearText(options, terminal, 'the new password');
    return withClient(options, terminal, async ({ admin }) => {
      await admin.setUserPassword(name, await newPassword(name, options['new-password-file'], terminal));
      const note = `its visitors' tokens stay valid; if the password has leaked, run: millrace token revoke --all --issuer ${name}`;
      return printResult(terminal, options, { changed: name }, `changed the password of ${name}\n${note}\n`);
    });
  },
});

export const userDelete = defineCommand({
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
