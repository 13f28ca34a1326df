import { clientOptions } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { defineCommand } from '../command.js';
import { changeMirror, mirrorName } from '../mirror/requests.js';

export const command = defineCommand({
  summary: 'Stop copying until the mirror is resumed',
  example: 'millrace mirror pause east',
  positionals: [mirrorName],
  options: clientOptions,
  run({ options, positionals: [name = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      await changeMirror(address, name, { action: 'pause' });
      terminal.out(`paused mirror ${name}\n`);
      return 'done';
    });
  },
});
