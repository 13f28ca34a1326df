// Parses broker settings from a hardware profile, the config file, the environment and the command line.

import { isObject } from '@millrace/common/json';
import { nearest, suggestion } from '@millrace/common/nearest';
import { type Address, parseAddress, parseCount, parseSize } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { dataDirectories } from '../drives.js';
import {
  type BrokerConfig,
  type BrokerSettingName,
  brokerSettings,
  environmentPrefix,
  nodeIdMax,
  type SettingRow,
  toKebabCase,
  type Voter,
  variableName,
} from './broker-config.js';
import { parseCores } from './core-list.js';
import { withDevelopmentSettings } from './development.js';
import { type ListenerProtocol, type PrefixedAddress, parsePrefixedAddress } from './listeners.js';
import { checkTopicDefault } from './topic-defaults.js';

export interface SettingSources {
  /** The settings of a hardware profile, and its name for error messages. Every other source overrides them. */
  readonly profile?: { readonly name: string; readonly settings: Readonly<Record<string, string | number>> };
  /** The parsed content of the config file, and its name for error messages. */
  readonly file?: { readonly name: string; readonly content: unknown };
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** Command-line options without their leading dashes. A flag that was passed has the value "true". */
  readonly options?: Readonly<Record<string, string>>;
}

/**
 * MILLRACE_ variables that are not settings: the config file path, the CLI's connection, and variables read by this repository's
 * tests.
 */
const nonSettingVariables: ReadonlySet<string> = new Set([
  'MILLRACE_CONFIG',
  'MILLRACE_BOOTSTRAP',
  'MILLRACE_CLI_PROFILE',
  'MILLRACE_SSL_CA',
  'MILLRACE_SSL_CERT',
  'MILLRACE_SSL_KEY',
  'MILLRACE_USER',
  'MILLRACE_PASSWORD',
  'MILLRACE_NEW_PASSWORD',
  'MILLRACE_TOKEN',
  'MILLRACE_CHROMIUM',
  'MILLRACE_MAY_SKIP',
  'MILLRACE_NO_SKIP',
  'MILLRACE_POSTGRES_18',
  'MILLRACE_POSTGRES_BIN',
  'MILLRACE_WRITE_GOLDEN',
]);

// Kubernetes injects variables for every service in the namespace into each container. For a service named millrace or
// millrace-kafka, they look like settings:
//
// ```
// MILLRACE_SERVICE_HOST=10.0.0.11     MILLRACE_SERVICE_PORT=9092     MILLRACE_SERVICE_PORT_KAFKA=9092
// MILLRACE_PORT=tcp://10.0.0.11:9092  MILLRACE_PORT_9092_TCP=tcp://10.0.0.11:9092 (also with _ADDR, _PORT and _PROTO)
// ```
const kubernetesServicePattern =
  /^MILLRACE_(\w+_)?(SERVICE_(HOST|PORT(_\w{1,32})?)|PORT_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?)=|_PORT=(tcp|udp|sctp):/;

function isSetting(name: string, text: string): boolean {
  return (
    name.startsWith(environmentPrefix) && !nonSettingVariables.has(name) && !kubernetesServicePattern.test(`${name}=${text}`)
  );
}

interface RawSetting {
  readonly setting: BrokerSettingName;
  /** The setting's name as its source spells it, for error messages. */
  readonly as: string;
  readonly text: string;
}

type ResolvedSetting = Result<RawSetting, string>;

/** The configuration of a node that is given no setting. */
export function defaultBrokerConfig(): BrokerConfig {
  const defaults = Object.entries<SettingRow>(brokerSettings).map(([name, row]) => [name, defaultOf(row)]);
  return Object.fromEntries(defaults) as BrokerConfig;
}

/** Merges and parses all sources. Returns the complete configuration, or an error message for the first invalid setting. */
export function readBrokerConfig(sources: SettingSources): Result<BrokerConfig, string> {
  const values: Record<string, unknown> = defaultBrokerConfig();
  const given = collect(sources);
  if (!given.ok) return given;
  for (const { setting, as, text } of given.value) {
    const parsed = parseSetting(brokerSettings[setting], text.trim());
    if (!parsed.ok) return failed(`${as} ${parsed.error}`);
    values[setting] = parsed.value;
  }
  // Every row has produced a value of its own kind, which the compiler cannot prove.
  const config = values as BrokerConfig;
  const isDataGiven = given.value.some(({ setting }) => setting === 'data');
  return ok(config.dev ? withDevelopmentSettings(config, isDataGiven) : config);
}

function collect({ profile, file, environment = {}, options = {} }: SettingSources): Result<readonly RawSetting[], string> {
  const fromProfile = profile === undefined ? ok([]) : fileEntries(profile.name, profile.settings);
  if (!fromProfile.ok) return fromProfile;
  const fromFile = file === undefined ? ok([]) : fileEntries(file.name, file.content);
  if (!fromFile.ok) return fromFile;
  const fromEnvironment = Object.entries(environment)
    .filter(([name, text]) => text !== undefined && isSetting(name, text))
    .map(([name, text]) =>
      resolveSetting(name.slice(environmentPrefix.length), name, text ?? '', (known) => variableName(known)),
    );
  const fromOptions = Object.entries(options).map(([name, text]) =>
    resolveSetting(name, `--${name}`, text, (known) => `--${toKebabCase(known)}`),
  );
  const given: RawSetting[] = [];
  for (const source of [fromProfile.value, fromFile.value, fromEnvironment, fromOptions]) {
    const [data, alias] = source.flatMap((entry) => (entry.ok && entry.value.setting === 'data' ? [entry.value.as] : []));
    if (alias !== undefined) return failed(`${data} and ${alias} are the same setting; remove one of them`);
    for (const entry of source) {
      if (!entry.ok) return entry;
      given.push(entry.value);
    }
  }
  return ok(given);
}

function fileEntries(name: string, content: unknown): Result<readonly ResolvedSetting[], string> {
  if (!isObject(content)) return failed(`${name} must contain a single JSON object of settings`);
  const entries = Object.entries(content).map(([key, value]) => {
    const as = `"${key}" in ${name}`;
    if (isDataSetting(key) && Array.isArray(value)) {
      const invalid = value.findIndex((path) => typeof path !== 'string' || path.includes(','));
      if (invalid < 0) return ok({ setting: 'data', as, text: value.join() } as const);
      return failed(`${as} must list paths that contain no comma, not ${JSON.stringify(value[invalid])}`);
    }
    if (!['string', 'number', 'boolean'].includes(typeof value)) return failed(`${as} must be a string, a number or a boolean`);
    return resolveSetting(key, as, String(value), (known) => `"${known}"`);
  });
  return ok(entries);
}

function resolveSetting(name: string, as: string, text: string, spell: (known: string) => string): ResolvedSetting {
  const setting = settingByKebabName.get(toKebabCase(name));
  if (setting !== undefined) return ok({ setting, as, text });
  const closest = nearest(toKebabCase(name), [...settingByKebabName.keys()]);
  const known = closest === undefined ? undefined : settingByKebabName.get(closest);
  return failed(`${as} is not a known setting${known === undefined ? '' : `; did you mean ${spell(known)}?`}`);
}

const settingByKebabName: ReadonlyMap<string, BrokerSettingName> = new Map([
  ...Object.keys(brokerSettings).map((name) => [toKebabCase(name), name as BrokerSettingName] as const),
  ['log-dirs', 'data'],
]);

/** Whether the name is a spelling of `data`, or of Kafka's `log.dirs`. */
export function isDataSetting(name: string): boolean {
  return settingByKebabName.get(toKebabCase(name)) === 'data';
}

function defaultOf(row: SettingRow): unknown {
  if (!('default' in row) || row.default === undefined) return undefined;
  if (typeof row.default !== 'string') return row.default;
  const parsed = parseSetting(row, row.default);
  return parsed.ok ? parsed.value : undefined;
}

type Value = string | number | boolean | Address | readonly Address[] | readonly Voter[] | readonly string[] | readonly number[];

/** Parses one value. The error message lacks its subject, which is the setting's name. */
export function parseSetting(row: SettingRow, text: string): Result<Value, string> {
  switch (row.kind) {
    case 'flag':
      return text === 'true' || text === 'false' ? ok(text === 'true') : failed(`must be true or false, not "${text}"`);
    case 'text':
      return text === '' ? failed('requires a value') : ok(text);
    case 'directories':
      return parseDirectories(text);
    case 'choice':
      return row.choices.includes(text)
        ? ok(text)
        : failed(`must be one of ${row.choices.join(', ')}, not "${text}"${suggestion(text, row.choices)}`);
    case 'count':
      return requireInRange({ max: 2 ** 31 - 1, ...row }, text, parseCount(text), 'a number');
    case 'size':
      return requireInRange(row, text, parseSize(text), 'a size such as 64MiB');
    case 'address':
      return requireParsed(parseAddress(text), 'HOST:PORT', text);
    case 'listeners':
      return parseAddresses(text, row.protocols, row.protocols[0]);
    case 'addresses':
      return parseAddresses(text, row.protocols, undefined);
    case 'voters':
      return requireParsed(parseVoters(text), 'a list of voters such as 1@HOST:PORT,2@HOST:PORT', text);
    case 'cores':
      return requireParsed(parseCores(text), 'a list of cores such as 0-3,8', text);
    case 'origins':
      return requireParsed(parseOrigins(text), 'a list of origins such as https://dashboard.example,http://localhost:8000', text);
    case 'topic-default':
      return checkTopicDefault(row, text);
  }
}

function requireParsed<T extends Value>(value: T | undefined, what: string, text: string): Result<T, string> {
  return value === undefined ? failed(`must be ${what}, not "${text}"`) : ok(value);
}

function requireInRange(
  row: { min?: number; max?: number },
  text: string,
  value: number | undefined,
  what: string,
): Result<number, string> {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = row;
  if (value === undefined) return failed(`must be ${what}, not "${text}"`);
  return value < min || value > max ? failed(`must be between ${min} and ${max}, not ${text}`) : ok(value);
}

function parseAddresses(
  text: string,
  protocols: readonly ListenerProtocol[],
  protocol: ListenerProtocol | undefined,
): Result<readonly PrefixedAddress[], string> {
  const addresses = text.split(',').map((part) => parsePrefixedAddress(part.trim(), protocols));
  if (addresses.every((address) => address !== undefined))
    return ok(addresses.map((address) => ({ ...(protocol && { protocol }), ...address })));
  const prefixes = text.includes('://') ? `, each with no prefix or one of ${protocols.join('://, ')}://` : '';
  return failed(`must be HOST:PORT,HOST:PORT${prefixes}, not "${text}"`);
}

function parseDirectories(text: string): Result<string, string> {
  if (text === '') return failed('requires a value');
  const paths = dataDirectories(text);
  if (paths.includes('')) return failed(`has an empty element in "${text}"; separate the directories with single commas`);
  const { max } = brokerSettings.shards;
  if (paths.length > max)
    return failed(`lists ${paths.length} directories, but a node can have at most ${max}; join drives with RAID or LVM`);
  const bare = paths.map((path) => path.replace(/\/$/, ''));
  const repeated = paths.find((_, index) => bare.indexOf(bare[index] ?? '') < index);
  return repeated === undefined ? ok(paths.join()) : failed(`lists the directory ${repeated} twice`);
}

function parseVoters(text: string): readonly Voter[] | undefined {
  const voters: Voter[] = [];
  for (const part of text.split(',')) {
    const [id = '', at = ''] = part.trim().split('@');
    const nodeId = parseCount(id);
    const address = parseAddress(at);
    if (nodeId === undefined || nodeId < 1 || nodeId > nodeIdMax || address === undefined) return undefined;
    if (voters.some((voter) => voter.nodeId === nodeId)) return undefined;
    voters.push({ nodeId, address });
  }
  return voters;
}

/** Origins must be written as browsers send them, without a path, because they are compared as plain strings. */
function parseOrigins(text: string): readonly string[] | undefined {
  const origins = text.split(',').map((each) => each.trim());
  // One * may be in the first label of a name that has at least three, or stand for the port.
  const valid = /^[a-z][a-z\d+.-]*:\/\/(?:(?:[\w-]*\*[\w-]*\.[\w-]+\.)?[^\s/?#@*]+|[\w.-]+:\*)$/i;
  return origins.every((origin) => valid.test(origin)) ? origins : undefined;
}
