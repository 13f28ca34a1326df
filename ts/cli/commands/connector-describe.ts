import { ServerError } from '@millrace/client';
import {
  activityOf,
  type ConnectorOverview,
  describeAuthor,
  overallState,
} from '@millrace/connect/internal/control/control-client';
import { jsonOption } from '../client/bootstrap.js';
import { columns, printable } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { connectorArgument, controlOptions, readOverview, withControl } from '../connect/control.js';

export const command = defineCommand({
  summary: "Show a connector's tasks, errors and settings",
  example: 'millrace connector describe logs',
  positionals: connectorArgument,
  options: { ...jsonOption, ...controlOptions },
  run: ({ options, positionals: [name = ''] }, terminal) =>
    withControl(options, terminal, async (control) => {
      const connector = (await readOverview(control, terminal)).connectors.find((each) => each.name === name);
      if (connector === undefined)
        throw new ServerError('invalid-request', `there is no connector ${name}; see millrace connector list`);
      return options.json ? `${JSON.stringify(connector)}\n` : format(connector);
    }),
});

function format(connector: ConnectorOverview): string {
  const { name, type, tasks, topics, config, createdBy, changedBy } = connector;
  const authors = createdBy &&
    changedBy && [`created by ${describeAuthor(createdBy)}`, `last changed, and owned, by ${describeAuthor(changedBy)}`];
  const rows = tasks.map((task) => [
    task.id,
    task.state,
    task.worker_id || '-',
    task.records,
    task.dead_letters,
    task.failures,
    activityOf(task),
  ]);
  const errors = tasks.flatMap(({ id, trace }) =>
    trace ? [`task ${id}: ${printable(trace.replace(/\n[ \t]+at .*/g, ''))}\n`] : [],
  );
  return [
    `${type} ${name} is ${overallState(connector)}; topics: ${topics.join(', ') || 'none yet'}\n`,
    ...(authors ? [authors.map((line) => `${printable(line)}\n`).join('')] : []),
    ...(rows.length > 0 ? [columns(['task', 'state', 'worker', 'records', 'dead letters', 'failures', 'activity'], rows)] : []),
    ...errors,
    columns(['setting', 'value'], Object.entries(config)),
  ].join('\n');
}
