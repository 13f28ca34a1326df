import { clientOptions } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { changeMirror, mirrorName } from '../mirror/requests.js';

export const command = defineCommand({
  summary: 'Resume a paused mirror, or call off a promotion that is still waiting',
  example: 'millrace mirror resume east',
  positionals: [mirrorName],
  options: {
    'accept-loss': { kind: 'flag', help: 'let stopped partitions continue with what the source still has, and dismiss warnings' },
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const { stoppedCount } = await changeMirror(address, name, { action: 'resume', acceptLoss: options['accept-loss'] });
      const exception = `, except for ${counted(stoppedCount, 'stopped partition')}; see millrace mirror status ${name}`;
      terminal.out(`resumed mirror ${name}${stoppedCount > 0 ? exception : ''}\n`);
      return 'done';
    });
  },
});
