import { newPassword, newPasswordOption, userPositional } from '../access/new-password.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { warnOfClearText, withClient } from '../client/client-session.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Create a user that logs in with a password, over any protocol',
  example: 'millrace user create alice --new-password-file alice.password',
  positionals: [userPositional],
  options: { ...newPasswordOption, ...jsonOption, ...clientOptions },
  run({ options, positionals: [name = ''] }, terminal) {
    warnOfClearText(options, terminal, 'the new password');
    return withClient(options, terminal, async ({ admin }) => {
      await admin.createUser(name, await newPassword(name, options['new-password-file'], terminal));
      terminal.out(
        options.json
          ? `${JSON.stringify({ created: name })}\n`
          : `created ${name}; give it permissions with millrace acl create\n`,
      );
      return 'done';
    });
  },
});
