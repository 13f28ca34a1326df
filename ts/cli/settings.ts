// Reads a node's settings from the config file and the environment, for `millrace start` and for the commands that work on a
// node's files without connecting to it. The config file is JSON that may have `//` comments and trailing commas.

import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { isDataSetting, readBrokerConfig, type SettingSources } from '../model/config/broker-config-reader.js';
import { dataDirectories } from '../model/drives.js';
import { UsageError } from './usage-error.js';

export const configFile = 'millrace.config.json';
/** At the start of a value in the config file, this stands for the file's directory, so that the directory can be moved. */
export const configDirectoryVariable = '$CONFIG_DIR';

/**
 * The sources of node settings other than flags: the environment and the config file. A file that is named explicitly must
 * exist.
 */
export function settingSources(explicitPath = process.env['MILLRACE_CONFIG']): SettingSources {
  const file = readConfigFile(explicitPath);
  return { environment: process.env, ...(file === undefined ? {} : { file }) };
}

export function readSettings(sources: SettingSources): BrokerConfig {
  const config = readBrokerConfig(sources);
  if (!config.ok) throw new UsageError(config.error);
  return config.value;
}

/** The settings of another node, which this process's environment must not override. */
export function settingsInFile(path: string): BrokerConfig {
  return readSettings({ ...settingSources(path), environment: {} });
}

/** The data directories for an offline command. They default to those that `millrace start` would use here. */
export function requestedDirectories(requested: string | undefined): readonly string[] {
  return dataDirectories(readSettings(requested === undefined ? settingSources() : { options: { data: requested } }).data);
}

/** Suffix for the `--data` help of offline commands. */
export const dataDefault = '(default: the same as for millrace start, normally ./data)';

function readConfigFile(explicitPath: string | undefined) {
  const name = explicitPath ?? configFile;
  let text: string;
  try {
    text = readFileSync(name, 'utf8');
  } catch (error) {
    if (explicitPath === undefined && (error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new UsageError(`cannot read ${name}: ${(error as Error).message}`);
  }
  const expand = (key: string, value: unknown): unknown => {
    if (typeof value !== 'string') return value;
    // The list is split first, because the file's own directory may contain a comma.
    if (isDataSetting(key) && value.includes(configDirectoryVariable))
      return dataDirectories(value).map((path) => expand('', path));
    return value.startsWith(`${configDirectoryVariable}/`)
      ? resolve(dirname(name)) + value.slice(configDirectoryVariable.length)
      : value;
  };
  try {
    return { name, content: JSON.parse(toPlainJson(text), expand) as unknown };
  } catch (error) {
    throw new UsageError(`${name} is not valid JSON: ${(error as Error).message}`);
  }
}

/** Blanks out `//` comments and trailing commas, which keeps the positions in syntax errors. Strings are matched to skip them. */
function toPlainJson(text: string): string {
  const blank = (match: string) => (match.startsWith('"') ? match : ' '.repeat(match.length));
  return text.replace(/"(?:[^"\\]|\\.)*"?|\/\/.*/g, blank).replace(/"(?:[^"\\]|\\.)*"?|,(?=\s*\})/g, blank);
}
