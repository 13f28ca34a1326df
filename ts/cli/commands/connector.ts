// The commands that start with `millrace connector`.

import { ServerError } from '@millrace/client';
import { type ConnectorOverview, overallState } from '@millrace/connect/admin';
import { activityOf, describeAuthor, totalOf } from '@millrace/connect/internal/control/status';
import { jsonOption, tableOptions } from '../client/bootstrap.js';
import { columns, listing, printable } from '../client/columns.js';
import { parseConfigChanges, parseRecord } from '../client/pairs.js';
import { readFileOfOption } from '../client/secrets.js';
import { defineCommand } from '../command.js';
import { actionCommand, connectorArgument, controlOptions, readOverview, withControl } from '../connect/control.js';
import { UsageError } from '../usage-error.js';

export const connectorCreate = defineCommand({
  summary: 'Validate and create a connector',
  example: "millrace connector create logs --class file-source -c 'file=/var/log/shop/*.log' -c topic=logs",
  positionals: connectorArgument,
  options: {
    class: { kind: 'text', value: 'PLUGIN', help: 'the connector.class; millrace connector plugins lists them' },
    config: {
      kind: 'list',
      short: 'c',
      value: 'KEY=VALUE',
      help: `a setting; give secrets as '\${env:NAME}' or '\${file:PATH}'`,
    },
    file: {
      kind: 'text',
      short: 'f',
      value: 'FILE',
      help: 'JSON file with the settings, alone or under "config" as for Kafka Connect',
    },
    ...controlOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const config = {
      ...(options.file !== undefined && readConfig(options.file)),
      ...parseRecord('config', options.config),
      ...(options.class !== undefined && { 'connector.class': options.class }),
      name,
    };
    return withControl(options, terminal, async (control) => {
      await control.create(name, config);
      return `created connector ${name}\n`;
    });
  },
});

function readConfig(path: string): object {
  const text = readFileOfOption('--file', path);
  try {
    const content = JSON.parse(text);
    return typeof content.config === 'object' ? content.config : content;
  } catch {
    // The parser's message quotes the file, which may hold a password.
    throw new UsageError(`${path} must hold a JSON object`);
  }
}

export const connectorPlugins = defineCommand({
  summary: 'List the kinds of connectors that the workers have, or the settings of one',
  example: 'millrace connector plugins file-source',
  positionals: [{ name: 'PLUGIN', help: 'show the settings of this plugin', isOptional: true }],
  options: { ...jsonOption, ...controlOptions },
  run: ({ options, positionals: [name] }, terminal) =>
    withControl(options, terminal, async (control) => {
      const { plugins } = await readOverview(control, terminal);
      const plugin = plugins.find((each) => each.name === name);
      if (name !== undefined && plugin === undefined)
        throw new UsageError(`the workers have no plugin ${name}; they have ${plugins.map((each) => each.name).join(', ')}`);
      if (options.json) return `${JSON.stringify(plugin ?? plugins)}\n`;
      if (plugin === undefined)
        return columns(
          ['plugin', 'type', 'description'],
          plugins.map((each) => [each.name, each.type, each.description]),
        );
      const rows = plugin.settings.map((each) => [
        each.name,
        each.isRequired ? '(required)' : each.default || '-',
        each.description,
      ]);
      return columns(['setting', 'default', 'description'], rows);
    }),
});

export const connectorList = defineCommand({
  summary: 'List the connectors and their states',
  example: 'millrace connector list',
  options: { ...tableOptions, ...controlOptions },
  run({ options }, terminal) {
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
      const heading = ['connector', 'class', 'state', 'tasks', 'records', 'dead letters'];
      return listing(options, heading, rows, 'no connectors; add one with millrace connector create');
    });
  },
});

export const connectorDescribe = defineCommand({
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

export const connectorAlter = defineCommand({
  summary: "Change a connector's settings, which restarts its tasks",
  example: 'millrace connector alter logs -c tasks.max=2',
  positionals: connectorArgument,
  options: {
    config: { kind: 'list', short: 'c', value: 'KEY=VALUE', help: 'change a setting' },
    'delete-config': { kind: 'list', value: 'KEY', help: 'reset a setting to its default' },
    ...controlOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const changes = parseConfigChanges(options.config, options['delete-config']);
    if (Object.keys(changes).length === 0) throw new UsageError('nothing to change; pass --config or --delete-config');
    return withControl(options, terminal, async (control) => {
      await control.alter(name, changes);
      return `changed connector ${name}\n`;
    });
  },
});

export const connectorAdopt = actionCommand(
  'adopt',
  "Become a connector's owner, so that it runs with your permissions",
  'you now own connector',
);

export const connectorPause = actionCommand('pause', "Pause a connector's tasks", 'paused connector');

export const connectorResume = actionCommand('resume', 'Resume a paused or stopped connector', 'resumed connector');

export const connectorRestart = actionCommand('restart', "Restart a connector's tasks", 'restarted connector');

export const connectorStop = actionCommand('stop', 'Stop a connector, so that its offsets can be reset', 'stopped connector');

export const connectorReset = actionCommand(
  'reset',
  "Delete a stopped connector's offsets, so that it starts from the beginning",
  'deleted the offsets of connector',
);

export const connectorDelete = defineCommand({
  summary: 'Delete a connector, and keep its offsets and topics',
  example: 'millrace connector delete logs',
  positionals: connectorArgument,
  options: {
    purge: { kind: 'flag', help: "also delete a source's offsets, and its replication slot and publication" },
    ...controlOptions,
  },
  run: ({ options, positionals: [name = ''] }, terminal) =>
    withControl(options, terminal, async (control) => {
      if (options.purge) return `deleted connector ${name}\n${printable(await control.purge(name))}\n`;
      const warning = (await control.overview()).connectors.find((each) => each.name === name)?.deletionWarning;
      await control.delete(name);
      if (warning !== undefined) terminal.error(`millrace: warning: ${printable(warning)}\n`);
      return `deleted connector ${name}\n`;
    }),
});
