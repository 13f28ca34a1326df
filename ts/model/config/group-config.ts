// The configs that can be set on a single group, with Kafka's names, and the broker settings that give them defaults and
// bounds. A group need not exist to have configs, and deleting a group keeps them, as in Kafka.

import { suggestion } from '@millrace/common/nearest';
import { failed, ok, type Result } from '@millrace/common/result';
import { topicNameLengthMax } from '@millrace/protocol/topic-name';

/** The configs set explicitly on a group, keyed by Kafka's names. */
export type GroupConfigs = Readonly<Record<string, string>>;

export type ShareOffsetReset =
  { readonly kind: 'latest' } | { readonly kind: 'earliest' } | { readonly kind: 'by_duration'; readonly durationMs: number };

type Isolation = 'read_uncommitted' | 'read_committed';

/** The values in effect for one group. */
export type GroupConfig = Readonly<ReturnType<typeof effectiveGroupConfig>>;

/** A number whose default, minimum and maximum are the defaults of three broker settings. */
interface NumberRow {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  readonly doc: string;
}

const numbers = {
  'consumer.session.timeout.ms': {
    default: 45_000,
    min: 45_000,
    max: 60_000,
    doc: 'How long a member of a consumer group may go without a heartbeat before it loses its partitions. Classic members choose their own timeout.',
  },
  'consumer.heartbeat.interval.ms': {
    default: 5_000,
    min: 5_000,
    max: 15_000,
    doc: 'Interval between the heartbeats of a consumer group member. A Kafka client learns of a new assignment with its next heartbeat.',
  },
  'share.session.timeout.ms': {
    default: 45_000,
    min: 45_000,
    max: 60_000,
    doc: 'How long a member of a share group may go without a heartbeat before it is removed.',
  },
  'share.heartbeat.interval.ms': {
    default: 5_000,
    min: 5_000,
    max: 15_000,
    doc: 'Interval between the heartbeats of a share group member.',
  },
  'share.record.lock.duration.ms': {
    default: 30_000,
    min: 15_000,
    max: 60_000,
    doc: 'How long a member of a share group may hold a record without acknowledging it before the record is delivered again.',
  },
  'share.delivery.count.limit': {
    default: 5,
    min: 2,
    max: 10,
    doc: 'How many times a record is delivered to a share group before it is given up.',
  },
  'share.partition.max.record.locks': {
    default: 2_000,
    min: 100,
    max: 4_000,
    doc: 'Maximum number of records of one partition that the members of a share group may hold at a time.',
  },
} as const satisfies Readonly<Record<string, NumberRow>>;

interface TextRow {
  readonly type: 'boolean' | 'string';
  readonly default: string;
  readonly doc: string;
  /** The valid values, for error messages. */
  readonly expected: string;
  isValid(value: string): boolean;
}

const texts = {
  'lag.max.ms': {
    type: 'string',
    default: '',
    doc: 'Raises the alert MillraceConsumerLag while the oldest record that the group has not committed or finished is older than this. If empty, there is no limit. Kafka has no such config.',
    expected: 'a number of milliseconds',
    isValid: (value) => /^\d{0,15}$/.test(value),
  },
  'share.auto.offset.reset': {
    type: 'string',
    default: 'latest',
    doc: 'Where a share group starts in a partition that it has not read before: latest, earliest, or by_duration: followed by an ISO 8601 duration, such as by_duration:PT1H. While this is not set, a topic of the kind jobs is read from its beginning.',
    expected: 'latest, earliest or by_duration:PnDTnHnMn.nS',
    isValid: (value) => offsetResetOf(value) !== undefined,
  },
  'share.isolation.level': {
    type: 'string',
    default: 'read_uncommitted',
    doc: 'With read_committed, a share group receives the records of a transaction only after it is committed. With read_uncommitted, it receives all records. While this is not set, partitions that have an SDK worker use read_committed.',
    expected: 'read_uncommitted or read_committed',
    isValid: (value) => value === 'read_uncommitted' || value === 'read_committed',
  },
  'share.renew.acknowledge.enable': {
    type: 'boolean',
    default: 'true',
    doc: 'Whether a member of a share group may extend its lock on a record.',
    expected: 'true or false',
    isValid: (value) => value === 'true' || value === 'false',
  },
  'errors.deadletterqueue.topic.name': {
    type: 'string',
    default: '',
    doc: 'The topic that gets a dead letter for each record of a share group that is rejected or reaches the delivery limit. Its name must start with errors.deadletterqueue.topic.name.prefix, and it needs errors.deadletterqueue.group.enable=true. If empty, such records are skipped.',
    expected: `a topic name of at most ${topicNameLengthMax} characters; a DLQ topic name must not start with '__'`,
    isValid: (value) => !value.startsWith('__'),
  },
  'errors.deadletterqueue.copy.record.enable': {
    type: 'boolean',
    default: 'false',
    doc: 'Whether a dead letter has the key and value of its record. Otherwise it has only the headers that identify the record.',
    expected: 'true or false',
    isValid: (value) => value === 'true' || value === 'false',
  },
} as const satisfies Readonly<Record<string, TextRow>>;

const deadLetterSettings = {
  'errors.deadletterqueue.topic.name.prefix': {
    kind: 'text',
    value: 'PREFIX',
    default: 'dlq.',
    help: 'Prefix that the name of every dead-letter topic must have.',
  },
  'errors.deadletterqueue.auto.create.topics.enable': {
    kind: 'flag',
    default: false,
    help: "Create a share group's dead-letter topic if it is missing when a dead letter is written.",
  },
} as const;

type NumberName = keyof typeof numbers;
type TextName = keyof typeof texts;
type Bound = 'min' | 'max';
type BoundName<N> = N extends `${infer Type}.${infer Rest}` ? `group.${Type}.${Bound}.${Rest}` : never;
type GroupSettingName = `group.${NumberName}` | BoundName<NumberName>;

/** The values of the broker settings in `groupConfigSettings`. */
export type GroupConfigSettings = { readonly [Name in GroupSettingName]: number } & {
  readonly 'errors.deadletterqueue.topic.name.prefix': string;
  readonly 'errors.deadletterqueue.auto.create.topics.enable': boolean;
};

const numberNames = Object.keys(numbers) as readonly NumberName[];
const textNames = Object.keys(texts) as readonly TextName[];

function boundName(name: NumberName, bound: Bound): GroupSettingName {
  return `group.${name.replace('.', `.${bound}.`)}` as GroupSettingName;
}

function settingRow(value: number, help: string) {
  return { kind: 'count', default: value, min: 1, help } as const;
}

const numberSettings = Object.fromEntries(
  numberNames.flatMap((name) => {
    const row = numbers[name];
    return [
      [`group.${name}`, settingRow(row.default, `${row.doc} The group config ${name} overrides it.`)],
      [boundName(name, 'min'), settingRow(row.min, `Lowest value that the group config ${name} may be set to.`)],
      [boundName(name, 'max'), settingRow(row.max, `Highest value that the group config ${name} may be set to.`)],
    ];
  }),
) as Readonly<Record<GroupSettingName, ReturnType<typeof settingRow>>>;

/** Rows for the table of broker settings. */
export const groupConfigSettings = { ...numberSettings, ...deadLetterSettings };

/** Picks the group settings from a broker's settings. Missing ones get their defaults. */
export function groupConfigSettingsOf(config: Partial<GroupConfigSettings>): GroupConfigSettings {
  const rows = Object.entries(groupConfigSettings);
  return Object.fromEntries(
    rows.map(([name, row]) => [name, config[name as keyof GroupConfigSettings] ?? row.default]),
  ) as GroupConfigSettings;
}

export const defaultGroupConfigSettings = groupConfigSettingsOf({});

/** Parses a value of `share.auto.offset.reset`. */
function offsetResetOf(value: string): ShareOffsetReset | undefined {
  if (value === 'latest' || value === 'earliest') return { kind: value };
  const duration = /^by_duration:(.+)$/.exec(value)?.[1] ?? '';
  const parts = /^P(?!$)(?:(\d+)D)?(?:T(?!$)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{0,9})?)S)?)?$/i.exec(duration);
  if (parts === null) return undefined;
  const unitsMs = [86_400_000, 3_600_000, 60_000, 1_000];
  const durationMs = Math.round(unitsMs.reduce((sum, unitMs, index) => sum + unitMs * Number(parts[index + 1] ?? 0), 0));
  return Number.isSafeInteger(durationMs) ? { kind: 'by_duration', durationMs } : undefined;
}

/** A stored value that is outside this node's bounds counts as the nearest bound. */
function numberOf(configs: GroupConfigs, name: NumberName, settings: GroupConfigSettings): number {
  const value = Number(configs[name]);
  if (!Number.isInteger(value)) return settings[`group.${name}`];
  return Math.min(Math.max(value, settings[boundName(name, 'min')]), settings[boundName(name, 'max')]);
}

function textOf(configs: GroupConfigs, name: TextName): string {
  const value = configs[name];
  return value !== undefined && texts[name].isValid(value) ? value : texts[name].default;
}

export function effectiveGroupConfig(configs: GroupConfigs, settings: GroupConfigSettings) {
  const number = (name: NumberName) => numberOf(configs, name, settings);
  return {
    consumerSessionTimeoutMs: number('consumer.session.timeout.ms'),
    consumerHeartbeatIntervalMs: number('consumer.heartbeat.interval.ms'),
    shareSessionTimeoutMs: number('share.session.timeout.ms'),
    shareHeartbeatIntervalMs: number('share.heartbeat.interval.ms'),
    shareRecordLockDurationMs: number('share.record.lock.duration.ms'),
    shareDeliveryCountLimit: number('share.delivery.count.limit'),
    sharePartitionMaxRecordLocks: number('share.partition.max.record.locks'),
    shareRenewAcknowledgeEnable: textOf(configs, 'share.renew.acknowledge.enable') === 'true',
    shareIsolationLevel: textOf(configs, 'share.isolation.level') as Isolation,
    /**
     * Replaces `shareIsolationLevel` while a partition has an SDK worker, a member that uses Millrace's own client. It differs
     * only in its default.
     */
    workerIsolationLevel: (configs['share.isolation.level'] === 'read_uncommitted'
      ? 'read_uncommitted'
      : 'read_committed') as Isolation,
    /** Undefined unless the group sets it. See `configuredStart`. */
    shareAutoOffsetReset: offsetResetOf(configs['share.auto.offset.reset'] ?? ''),
    lagMsMax: textOf(configs, 'lag.max.ms') === '' ? undefined : Number(textOf(configs, 'lag.max.ms')),
    deadLetterTopic: textOf(configs, 'errors.deadletterqueue.topic.name') || undefined,
    deadLettersCopyRecords: textOf(configs, 'errors.deadletterqueue.copy.record.enable') === 'true',
    /** The broker setting `errors.deadletterqueue.topic.name.prefix`. A group cannot override it. */
    deadLetterTopicPrefix: settings['errors.deadletterqueue.topic.name.prefix'],
    /** The broker setting `errors.deadletterqueue.auto.create.topics.enable`. A group cannot override it. */
    createsDeadLetterTopic: settings['errors.deadletterqueue.auto.create.topics.enable'],
  };
}

export const defaultGroupConfig = effectiveGroupConfig({}, defaultGroupConfigSettings);

/** Returns an error message unless this is the name of a group config. */
export function groupConfigNameError(name: string): string | undefined {
  if (Object.hasOwn(numbers, name) || Object.hasOwn(texts, name)) return undefined;
  return `Unknown group config name: ${name.slice(0, 250)}${suggestion(name, [...numberNames, ...textNames])}`;
}

/** Validates one config and returns its normalized value, or an error message. */
export function checkGroupConfig(name: string, text: string, settings: GroupConfigSettings): Result<string, string> {
  const nameError = groupConfigNameError(name);
  if (nameError !== undefined) return failed(nameError);
  const value = text.trim();
  const invalid = (why: string) => failed(`Invalid value ${value.slice(0, 100)} for configuration ${name}: ${why}`);
  if (Object.hasOwn(texts, name)) {
    const row: TextRow = texts[name as TextName];
    const normalized = row.type === 'boolean' ? value.toLowerCase() : value;
    return value.length <= topicNameLengthMax && row.isValid(normalized) ? ok(normalized) : invalid(`must be ${row.expected}`);
  }
  if (!/^[+-]?\d{1,20}$/.test(value)) return invalid('must be an integer');
  const min = boundName(name as NumberName, 'min');
  const max = boundName(name as NumberName, 'max');
  if (Number(value) < settings[min]) return invalid(`must be greater than or equal to ${min} (${settings[min]})`);
  if (Number(value) > settings[max]) return invalid(`must be less than or equal to ${max} (${settings[max]})`);
  return ok(String(Number(value)));
}

/** Returns an error message if a session would time out between two heartbeats. */
export function groupConfigsConflict(configs: GroupConfigs, settings: GroupConfigSettings, prefix = ''): string | undefined {
  for (const type of ['consumer', 'share'] as const) {
    const [timeout, interval] = [`${type}.session.timeout.ms`, `${type}.heartbeat.interval.ms`] as const;
    const timeoutMs = numberOf(configs, timeout, settings);
    const intervalMs = numberOf(configs, interval, settings);
    if (timeoutMs <= intervalMs)
      return `${prefix}${timeout} (${timeoutMs}) must be greater than ${prefix}${interval} (${intervalMs})`;
  }
  return undefined;
}

/** Returns an error message if the broker settings contradict each other. A default may lie outside its bounds. */
export function groupConfigSettingsConflict(settings: GroupConfigSettings): string | undefined {
  for (const name of numberNames) {
    const min = boundName(name, 'min');
    const max = boundName(name, 'max');
    if (settings[min] > settings[max]) return `${min} must not exceed ${max}`;
  }
  return groupConfigsConflict({}, settings, 'group.');
}

export interface DescribedGroupConfig {
  readonly name: string;
  readonly value: string;
  readonly source: 'default' | 'node' | 'group';
  readonly type: 'boolean' | 'string' | 'int';
  readonly documentation: string;
}

/** Lists every group config with the value in effect, in order of their names. */
function describeGroupConfigs(configs: GroupConfigs, settings: GroupConfigSettings): readonly DescribedGroupConfig[] {
  const ofNumber = (name: NumberName): DescribedGroupConfig => {
    const value = numberOf(configs, name, settings);
    const { default: builtIn, doc: documentation } = numbers[name];
    const inherited = value === builtIn ? 'default' : 'node';
    return { name, value: String(value), source: name in configs ? 'group' : inherited, type: 'int', documentation };
  };
  const ofText = (name: TextName): DescribedGroupConfig => {
    const { type, doc: documentation } = texts[name];
    return { name, value: textOf(configs, name), source: name in configs ? 'group' : 'default', type, documentation };
  };
  return [...numberNames.map(ofNumber), ...textNames.map(ofText)].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** The new configs of each group whose configs have changed. They are empty if all were removed. */
export type GroupConfigChanges = readonly { readonly groupId: string; readonly configs: GroupConfigs }[];

/** One thread's copy of the cluster's group configs, combined with the node's settings. */
export class GroupConfigTable {
  readonly #settings: GroupConfigSettings;
  readonly #defaults: GroupConfig;
  readonly #groups = new Map<string, { readonly configs: GroupConfigs; readonly effective: GroupConfig }>();

  constructor(settings = defaultGroupConfigSettings) {
    this.#settings = settings;
    this.#defaults = effectiveGroupConfig({}, settings);
  }

  apply(changes: GroupConfigChanges): void {
    for (const { groupId, configs } of changes) {
      if (Object.keys(configs).length === 0) this.#groups.delete(groupId);
      else this.#groups.set(groupId, { configs, effective: effectiveGroupConfig(configs, this.#settings) });
    }
  }

  effective(groupId: string): GroupConfig {
    return this.#groups.get(groupId)?.effective ?? this.#defaults;
  }

  describe(groupId: string): readonly DescribedGroupConfig[] {
    return describeGroupConfigs(this.#groups.get(groupId)?.configs ?? {}, this.#settings);
  }

  /** The groups that have at least one config. */
  groupIds(): Iterable<string> {
    return this.#groups.keys();
  }
}
