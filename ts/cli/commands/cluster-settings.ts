// `millrace cluster settings` and `millrace cluster alter`, which show and change the settings of running nodes.

import type { SettingDescription } from '@millrace/client/admin';
import { suggestion } from '@millrace/common/nearest';
import { settingValueText } from '@millrace/protocol/admin/setting-values';
import { nodeIdMax } from '../../model/config/broker-config.js';
import { adminAt } from '../client/admin.js';
import { clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { withGateway, withNode } from '../client/client-session.js';
import { columns, plainRows } from '../client/columns.js';
import { configOption, parseConfigChanges, withPlainUnits } from '../client/pairs.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

const nodeOption = { kind: 'count', value: 'N', min: 1, max: nodeIdMax } as const;

const changeableTexts = { node: 'one node or all', cluster: 'all nodes', never: 'with a restart' } as const;

export const clusterSettings = defineCommand({
  summary: "Show a node's settings that can change at run time or differ from their defaults, and where each value comes from",
  example: 'millrace cluster settings',
  positionals: [{ name: 'NAME', help: 'show only this setting', isOptional: true }],
  options: {
    node: { ...nodeOption, help: 'the node to show; by default the one at --bootstrap' },
    all: { kind: 'flag', short: 'a', help: 'show every setting' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options, positionals: [wanted] }, terminal) {
    return withNode(options, terminal, async (address) => {
      const { nodeId, settings } = await adminAt(address).describeSettings({ node: options.node });
      const isNotable = ({ source, changeable }: SettingDescription) => source !== 'default' || changeable === 'node';
      const shown = settings.filter((each) =>
        wanted === undefined ? each.aliasOf === undefined && (options.all || isNotable(each)) : each.name === wanted,
      );
      const names = settings.map(({ name }) => name);
      if (wanted !== undefined && shown.length === 0)
        throw new UsageError(`unknown setting "${wanted}"${suggestion(wanted, names)}`);
      if (options.json) terminal.out(`${JSON.stringify({ nodeId, settings: shown })}\n`);
      else if (options.tsv) terminal.out(plainRows(shown.map(({ name, value, source }) => [name, value ?? '', source])));
      else terminal.out(columns([`setting of node ${nodeId}`, 'value', 'source', 'changes', 'overrides'], shown.map(toRow)));
      return 'done';
    });
  },
});

function toRow(setting: SettingDescription) {
  const { name, value, source, changeable, values } = setting;
  const overridden = values.slice(1).map((each) => `${settingValueText(each.value)} (${each.source})`);
  return [name, settingValueText(value), source, changeableTexts[changeable], overridden.join(', ')];
}

export const clusterAlter = defineCommand({
  summary: 'Change settings without a restart, for one node or all. The change survives restarts',
  example: 'millrace cluster alter --config log.scrub.io.max.bytes.per.second=8MiB',
  options: {
    config: { ...configOption, help: 'set a setting; millrace cluster settings lists those that can change' },
    'delete-config': {
      kind: 'list',
      value: 'k',
      help: 'delete a value that this command has set, so that the next source applies',
    },
    node: { ...nodeOption, help: "change only this node; a node's own value overrides the one for all nodes" },
    'dry-run': { kind: 'flag', help: 'check the change without making it' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { node, 'dry-run': validateOnly } = options;
    const changes = Object.entries(parseConfigChanges(withPlainUnits(options.config), options['delete-config']));
    if (changes.length === 0) throw new UsageError('nothing to change: pass --config k=v or --delete-config k');
    const set = Object.fromEntries(changes.flatMap(([name, value]) => (value === null ? [] : [[name, value]])));
    const change = { node, set, reset: options['delete-config'], validateOnly };
    return withGateway(options, terminal, async (address) => {
      await adminAt(address).alterSettings(change);
      const target = node === undefined ? 'all nodes' : `node ${node}`;
      const text = `${validateOnly ? 'would alter' : 'altered'} ${target}: ${changes.map(([name]) => name).join(', ')}`;
      return printResult(terminal, options, change, `${text}\n`);
    });
  },
});
