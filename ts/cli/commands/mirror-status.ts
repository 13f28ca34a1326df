import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { defineCommand } from '../command.js';
import { listMirrors, mirrorStatus } from '../mirror/requests.js';
import { noMirrors, statusPage } from '../mirror/status-page.js';

export const command = defineCommand({
  summary: "Show a mirror's lag and problems for each partition",
  example: 'millrace mirror status',
  positionals: [{ name: 'NAME', help: 'name of the mirror (default: all)', isOptional: true }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [name] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const names = name === undefined ? (await listMirrors(address)).map((each) => each.name) : [name];
      const mirrors = await Promise.all(names.map((each) => mirrorStatus(address, each)));
      if (options.json) terminal.out(`${JSON.stringify(name === undefined ? { mirrors } : mirrors[0])}\n`);
      else terminal.out(mirrors.map(statusPage).join('\n') || noMirrors);
      return 'done';
    });
  },
});
