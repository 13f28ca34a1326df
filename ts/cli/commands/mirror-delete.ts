import { clientOptions } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { defineCommand } from '../command.js';
import { changeMirror, mirrorName } from '../mirror/requests.js';

export const command = defineCommand({
  summary: 'Delete a mirror, and keep its topics',
  example: 'millrace mirror delete east',
  positionals: [mirrorName],
  options: clientOptions,
  run({ options, positionals: [name = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const { mode, state } = await changeMirror(address, name, { action: 'delete' });
      const note = '; its topics stay read-only, and a new mirror of the same source continues them';
      terminal.out(`deleted mirror ${name}${mode === 'link' && state !== 'promoted' ? note : ''}\n`);
      return 'done';
    });
  },
});
