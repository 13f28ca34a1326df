import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { listMirrors } from '../mirror/requests.js';
import { noMirrors } from '../mirror/status-page.js';

const heading = ['name', 'mode', 'state', 'source', 'topics', 'partitions', 'stopped'];

export const command = defineCommand({
  summary: 'List the mirrors into this cluster',
  example: 'millrace mirror list',
  options: { ...jsonOption, ...clientOptions },
  run({ options }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const mirrors = await listMirrors(address);
      const rows = mirrors.map((each) => [
        each.name,
        each.mode,
        each.state,
        each.bootstrap.join(','),
        each.topics,
        each.partitionsCount,
        each.stoppedCount,
      ]);
      if (options.json) terminal.out(`${JSON.stringify({ mirrors })}\n`);
      else terminal.out(rows.length === 0 ? noMirrors : columns(heading, rows));
      return 'done';
    });
  },
});
