import { combinationsOf, selectionOptions } from '../access/acl-options.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { printable } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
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
