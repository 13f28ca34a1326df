import { newPassword, newPasswordOption, userPositional } from '../access/new-password.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { warnOfClearText, withClient } from '../client/client-session.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Change a user's password, and end its connections and tokens",
  example: 'millrace user set-password alice --new-password-file alice.password',
  positionals: [userPositional],
  options: { ...newPasswordOption, ...jsonOption, ...clientOptions },
  run({ options, positionals: [name = ''] }, terminal) {
    warnOfClearText(options, terminal, 'the new password');
    return withClient(options, terminal, async ({ admin }) => {
      await admin.setUserPassword(name, await newPassword(name, options['new-password-file'], terminal));
      terminal.out(options.json ? `${JSON.stringify({ changed: name })}\n` : `changed the password of ${name}\n`);
      return 'done';
    });
  },
});
