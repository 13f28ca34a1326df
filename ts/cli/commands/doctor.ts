import { tableOptions } from '../client/bootstrap.js';
import { plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { checkHost } from '../doctor/check-host.js';
import { type Row, table } from '../doctor/format.js';
import { canRun } from '../doctor/verdicts.js';
import { dataDefault, requestedDirectories } from '../settings.js';

export const command = defineCommand({
  summary: 'Check whether this machine can run a node, and suggest performance improvements',
  example: 'millrace doctor --data ./data',
  options: {
    data: { kind: 'text', value: 'DIR,…', help: `data directories to check ${dataDefault}` },
    ...tableOptions,
  },
  async run({ options }, terminal) {
    if (process.platform !== 'linux') {
      terminal.error(`Millrace requires Linux, but this platform is ${process.platform}.\n`);
      return 'failed';
    }
    const { checks, facts } = await checkHost(requestedDirectories(options.data));
    const isRunnable = canRun(checks);
    const shown = () => (options.tsv ? plainRows(checks.map(plainRow)) : table(checks));
    terminal.out(options.json ? `${JSON.stringify({ canRun: isRunnable, checks, facts })}\n` : shown());
    return isRunnable ? 'done' : 'failed';
  },
});

const plainRow = ({ verdict, check, value, advice }: Row) => [verdict, check, value, advice];
