import { logLevels } from '../../model/config/log-level.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withNode } from '../client/client-session.js';
import { requestNode } from '../client/rest.js';
import { defineCommand } from '../command.js';

const path = '/api/v1/node/log-level';

export const command = defineCommand({
  summary: "Show or change a running node's log level",
  example: 'millrace cluster log-level --set debug',
  options: {
    set: {
      kind: 'choice',
      choices: logLevels,
      help: 'new log level for the node at --bootstrap; reverts to its log-level setting on restart',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    return withNode(options, terminal, async (address) => {
      const { set } = options;
      const { level } = await requestNode(
        address,
        set === undefined ? { method: 'GET', path } : { method: 'PUT', path, body: { level: set } },
      );
      if (options.json) terminal.out(`${JSON.stringify({ level })}\n`);
      else terminal.out(set === undefined ? `${level}\n` : `log level set to ${level} until the node restarts\n`);
      return 'done';
    });
  },
});
