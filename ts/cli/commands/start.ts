import { runNode } from '../../broker/main.js';
import { insufficientMemoryError } from '../../broker/threads/thread-plan.js';
import { type BrokerConfig, describeSettings } from '../../model/config/broker-config.js';
import { settingsConflict } from '../../model/config/broker-config-conflicts.js';
import type { SettingSources } from '../../model/config/broker-config-reader.js';
import { dataDirectories } from '../../model/drives.js';
import { defineCommand, type Terminal } from '../command.js';
import { findProfile } from '../hardware-profiles.js';
import type { OptionTable } from '../options.js';
import { configFile, readSettings, settingSources } from '../settings.js';
import { startSections } from '../start-sections.js';
import { machineChange } from '../tune/machine-change.js';
import { UsageError } from '../usage-error.js';

/** One option per broker setting. Defaults are applied by the settings table and only shown here. */
const settingOptions: OptionTable = Object.fromEntries(
  describeSettings().map(({ option, value, default: defaultValue, isFlag, help }) => {
    const description = defaultValue === '' || isFlag ? help : `${help} Default: ${defaultValue}.`;
    const short = option === '--data' && { short: 'd' };
    return [
      option.slice(2),
      isFlag ? { kind: 'flag', isSetting: true, help: description } : { kind: 'text', value, help: description, ...short },
    ];
  }),
);

const options: OptionTable = {
  ...settingOptions,
  'log-dirs': { kind: 'text', value: 'DIR,…', help: "Kafka's name for --data." },
  config: {
    kind: 'text',
    short: 'c',
    value: 'FILE',
    help: `JSON file with settings. Default: ${configFile}, if it exists. Every option is also a key in this file, and an environment variable such as MILLRACE_NODE_ID.`,
  },
};

export const command = defineCommand({
  summary: 'Start a node; prints one line of JSON when it is ready',
  example: 'millrace start --data ./data --gateway 127.0.0.1:9080',
  options,
  sections: startSections,
  run({ options: given }, terminal) {
    const config = configOf(given, terminal);
    // The node keeps serving even if the ready line cannot be written.
    terminal.onOutputLost(() => true);
    return runNode(config, terminal);
  },
});

function configOf({ config: path, ...given }: Readonly<Record<string, unknown>>, terminal: Terminal): BrokerConfig {
  const entries = Object.entries(given).filter(([, value]) => value !== undefined);
  const flagValues = Object.fromEntries(entries.map(([name, value]) => [name, String(value)]));
  const config = withProfile({ ...settingSources(typeof path === 'string' ? path : undefined), options: flagValues }, terminal);
  const conflict = settingsConflict(config) ?? insufficientMemoryError(config);
  if (conflict !== undefined) throw new UsageError(conflict);
  return config;
}

/** Applies the hardware profile. The settings are read twice, because the profile's location is itself a setting. */
function withProfile(sources: SettingSources, terminal: Terminal): BrokerConfig {
  const { profile: requestedProfile, data } = readSettings(sources);
  const found = findProfile(requestedProfile, dataDirectories(data));
  if (found === undefined) return readSettings(sources);
  const { file, profile } = found;
  // An explicitly requested profile is trusted. The data directory's own profile may have been copied with it from another
  // machine.
  const change = requestedProfile === undefined ? machineChange(profile) : undefined;
  if (change !== undefined)
    terminal.error(
      `millrace: ${file} was measured on a different machine (${change}); run millrace tune to create a profile for this one\n`,
    );
  return { ...readSettings({ ...sources, profile: { name: file, settings: profile.settings } }), profile: file };
}
