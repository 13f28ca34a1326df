// Broker settings that supply defaults for topic configs. They are derived from the topic config table: one for each
// config's Kafka synonym, plus variants in larger units for some configs.

import { parseSize } from '@millrace/common/quantities';
import { failed, type Result } from '@millrace/common/result';
import {
  checkValue,
  longMax,
  type TopicConfigKey,
  type TopicConfigRow,
  type TopicDefault,
  type TopicDefaults,
  topicConfigs,
  topicConfigsConflict,
} from '@millrace/protocol/topic-config';

type Table = typeof topicConfigs;
type NamesOf<R> =
  | (R extends { readonly synonym: infer S extends string } ? S : never)
  | (R extends { readonly coarser: infer C } ? keyof C & string : never);

export type TopicDefaultName = { readonly [K in TopicConfigKey]: NamesOf<Table[K]> }[TopicConfigKey];

export interface TopicDefaultRow {
  readonly kind: 'topic-default';
  readonly key: TopicConfigKey;
  /** Multiplier from this setting's unit to the topic config's unit. */
  readonly unit: number;
  /** Placeholder for the value in help output. */
  readonly value: string;
  /** The built-in default, for help output only. It is not treated as a value of this setting. */
  readonly builtInDefault: string;
  readonly help: string;
}

function rowsOf([name, row]: [string, TopicConfigRow]): readonly (readonly [string, TopicDefaultRow])[] {
  const { synonym, coarser = {}, reader } = row;
  if (synonym === undefined) return [];
  const key = name as TopicConfigKey;
  const help = `Default for the topic config ${name}.${reader === 'none' ? ' It has no effect.' : ''}`;
  const setting = { kind: 'topic-default', key, value: valueName(key, row) } as const;
  const others = Object.entries(coarser).map(([other, unit]) => {
    const unitName = other.slice(other.lastIndexOf('.') + 1);
    return [
      other,
      {
        ...setting,
        unit,
        builtInDefault: '',
        help: `Same as ${synonym}, in ${unitName}. If several units are set, the finest wins.`,
      },
    ] as const;
  });
  return [[synonym, { ...setting, unit: 1, builtInDefault: row.default, help }], ...others];
}

function valueName(key: string, row: TopicConfigRow): string {
  switch (row.type) {
    case 'boolean':
      return 'true/false';
    case 'choice':
      return 'NAME';
    case 'list':
      return 'LIST';
    default:
      return isSize(key) ? 'SIZE' : 'N';
  }
}

function isSize(key: string): boolean {
  return key.endsWith('.bytes');
}

/** For each config, the setting with the finest unit comes first. */
export const topicDefaultSettings = Object.fromEntries(Object.entries<TopicConfigRow>(topicConfigs).flatMap(rowsOf)) as Readonly<
  Record<TopicDefaultName, TopicDefaultRow>
>;

export type TopicDefaultValues = { readonly [Name in TopicDefaultName]?: string | undefined };

/** Returns the row of a broker setting, or `undefined` if the setting is not a topic default. */
export function topicDefaultRow(name: string): TopicDefaultRow | undefined {
  return Object.hasOwn(topicDefaultSettings, name) ? topicDefaultSettings[name as TopicDefaultName] : undefined;
}

/** Validates a value and returns it in the setting's own unit, or an error message. */
export function checkTopicDefault({ key, unit }: TopicDefaultRow, text: string): Result<string, string> {
  const row: TopicConfigRow = topicConfigs[key];
  const size = isSize(key) ? parseSize(text.trim()) : undefined;
  const scaled = row.type === 'long' ? { ...row, max: longMax / BigInt(unit) } : row;
  const checked = checkValue(scaled, size === undefined ? text : String(size));
  const { invalidAsDefault } = row;
  return checked.ok && checked.value === invalidAsDefault?.value
    ? failed(`cannot be ${invalidAsDefault.value}: ${invalidAsDefault.why}`)
    : checked;
}

/** Computes the topic config defaults from the broker settings. */
export function topicDefaultsOf(settings: TopicDefaultValues): TopicDefaults {
  const defaults: { [K in TopicConfigKey]?: TopicDefault } = {};
  for (const [name, { key, unit }] of Object.entries(topicDefaultSettings)) {
    const value = settings[name as TopicDefaultName];
    if (value === undefined) continue;
    const { value: finest, given } = defaults[key] ?? { value: toConfigUnit(value, unit), given: [] };
    defaults[key] = { value: finest, given: [...given, { name, value }] };
  }
  return defaults;
}

/** Computes the cluster's defaults. A dynamic setting overrides every static one for the same config, in any unit. */
export function clusterTopicDefaults(staticSettings: TopicDefaultValues, dynamicSettings: TopicDefaultValues): TopicDefaults {
  const defaults = { ...topicDefaultsOf(staticSettings) };
  for (const [name, { value, given }] of Object.entries(topicDefaultsOf(dynamicSettings))) {
    const key = name as TopicConfigKey;
    const dynamic = given.map((setting) => ({ ...setting, isDynamic: true as const }));
    defaults[key] = { value, given: [...dynamic, ...(defaults[key]?.given ?? [])] };
  }
  return defaults;
}

/** Returns an error message unless every value is valid and normalized. Names that only a newer release knows are ignored. */
export function topicDefaultsError(settings: Readonly<Record<string, string>>): string | undefined {
  for (const [name, value] of Object.entries(settings)) {
    const row = topicDefaultRow(name);
    const checked = row === undefined ? undefined : checkTopicDefault(row, value);
    if (checked !== undefined && !(checked.ok && checked.value === value))
      return `the topic default ${name} has an invalid value`;
  }
  return undefined;
}

/** Converts a value to the topic config's unit. Negative values mean "no limit" in every unit and are not scaled. */
function toConfigUnit(value: string, unit: number): string {
  return unit === 1 || value.startsWith('-') ? value : String(BigInt(value) * BigInt(unit));
}

/** Returns an error message if individually valid topic defaults are in conflict, or `undefined` if they are consistent. */
export function topicDefaultsConflict(settings: TopicDefaultValues, batchSizeMax: number): string | undefined {
  const defaults = topicDefaultsOf(settings);
  const largest = defaults['max.message.bytes']?.value;
  if (largest !== undefined && Number(largest) > batchSizeMax && largest !== topicConfigs['max.message.bytes'].default)
    return `message.max.bytes (${largest}) must not exceed message-size-max (${batchSizeMax}): lower the former or raise the latter`;
  const conflict = topicConfigsConflict({}, defaults);
  return (
    conflict && `${conflict} in the topic defaults: change log.cleaner.min.compaction.lag.ms or log.cleaner.max.compaction.lag.ms`
  );
}
