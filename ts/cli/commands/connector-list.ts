import { overallState, totalOf } from '@millrace/connect/internal/control/control-client';
import { checkTableOptions, tableOptions } from '../client/bootstrap.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { controlOptions, readOverview, withControl } from '../connect/control.js';

export const command = defineCommand({
  summary: 'List the connectors and their states',
  example: 'millrace connector list',
  options: { ...tableOptions, ...controlOptions },
  run({ options }, terminal) {
    checkTableOptions(options);
    return withControl(options, terminal, async (control) => {
      const { connectors } = await readOverview(control, terminal);
      const rows = connectors.map((each) => [
        each.name,
        each.config['connector.class'] ?? '-',
        overallState(each),
        each.tasks.length,
        totalOf(each, 'records'),
        totalOf(each, 'dead_letters'),
      ]);
      if (options.json) return `${JSON.stringify(connectors)}\n`;
      if (options.tsv) return plainRows(rows);
      if (rows.length === 0) return 'no connectors; add one with millrace connector create\n';
      return columns(['connector', 'class', 'state', 'tasks', 'records', 'dead letters'], rows);
    });
  },
});
