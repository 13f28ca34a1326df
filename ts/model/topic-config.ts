// Kafka's topic configs, once: key, type, default, bounds, what each does, who reads it, and which of the broker's settings has its
// default in Kafka. Names, types and bounds are those of Kafka 4.3. docs/generated/topic-configs.md is made from this table, and so are
// what a client describes and the node's settings for all topics (topic-defaults.ts). All are accepted, checked, stored and shown; one
// without a reader says why it has no effect. Refused is what would have somebody rely on what is not here, as Kafka does.

import { suggestion } from './nearest.js';
import { failed, ok, type Result } from './result.js';

/** What was set for a topic, by Kafka's names. */
export type TopicConfigs = Readonly<Record<string, string>>;

/** Kafka's word for "no limit": the largest int64. */
export const longMax = 2n ** 63n - 1n;
const intMax = 2n ** 31n - 1n;

/** The native log acts on it, or who takes batches from producers, or nobody does. */
type Effect = { readonly reader: 'log' | 'produce' } | { readonly reader: 'nobody'; readonly why: string };

type Row = Effect & {
  readonly default: string;
  readonly doc: string;
  /** The broker's setting of the same meaning, by Kafka's name: it holds for topics that say nothing. */
  readonly synonym?: string;
  /** The same in larger units, finest first, with how many of ours are one of theirs: the finest that is set wins. */
  readonly coarser?: Readonly<Record<string, number>>;
  /** What one topic may have, and a node may not give to all: it would be a mistake. */
  readonly notForAll?: { readonly value: string; readonly why: string };
};

type WholeRow = Row & {
  readonly type: 'int' | 'long';
  readonly min: bigint;
  readonly max?: bigint;
  /** Allowed besides. */
  readonly other?: bigint;
};

type ChoiceRow = Row & {
  readonly type: 'choice';
  readonly choices: readonly string[];
};

type ListRow = Row & {
  readonly type: 'list';
  readonly of: readonly string[] | 'replicas';
};

type FractionRow = Row & {
  readonly type: 'double';
  readonly min: number;
  readonly max: number;
};

type TruthRow = Row & {
  readonly type: 'boolean';
  /** Why it cannot be true. */
  readonly neverTrue?: string;
};

export type TopicConfigRow = WholeRow | ChoiceRow | ListRow | FractionRow | TruthRow;

const longMin = -(2n ** 63n);
const unlimited = String(longMax);

const noCompaction = 'Logs are not compacted.';
const oneReplica = 'A partition has one replica.';
const noTiers = 'There is no remote storage: the local log is the whole log.';

export const topicConfigs = {
  'cleanup.policy': {
    type: 'list',
    of: ['delete', 'compact'],
    default: 'delete',
    reader: 'log',
    synonym: 'log.cleanup.policy',
    doc: 'delete: old segments go by retention. Without it nothing goes by age or size. compact: each record needs a key; nothing is compacted yet, records are kept as they are.',
  },
  'compression.gzip.level': {
    type: 'int',
    min: 1n,
    max: 9n,
    other: -1n,
    default: '-1',
    reader: 'produce',
    synonym: 'compression.gzip.level',
    doc: 'Level of gzip where compression.type has the node compress. -1: as gzip has it, 6.',
  },
  'compression.lz4.level': {
    type: 'int',
    min: 1n,
    max: 17n,
    default: '9',
    reader: 'nobody',
    why: 'The node has one level of lz4, the fastest.',
    synonym: 'compression.lz4.level',
    doc: 'Level of lz4 where compression.type has the node compress.',
  },
  'compression.type': {
    type: 'choice',
    choices: ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'],
    default: 'producer',
    reader: 'produce',
    synonym: 'compression.type',
    doc: 'producer: batches stay as they came. Anything else: what came otherwise is compressed anew, on the thread that received it, which has no time for others meanwhile; best is a producer that compresses so itself. zstd: Kafka’s consumers that do not know it yet, before version 10 of Fetch, are refused.',
  },
  'compression.zstd.level': {
    type: 'int',
    min: -131072n,
    max: 22n,
    default: '3',
    reader: 'produce',
    synonym: 'compression.zstd.level',
    doc: 'Level of zstd where compression.type has the node compress.',
  },
  'delete.retention.ms': {
    type: 'long',
    min: 0n,
    default: '86400000',
    reader: 'nobody',
    why: noCompaction,
    synonym: 'log.cleaner.delete.retention.ms',
    doc: 'How long compaction keeps tombstones.',
  },
  'file.delete.delay.ms': {
    type: 'long',
    min: 0n,
    default: '60000',
    reader: 'nobody',
    why: 'Files are removed as soon as no reader holds them.',
    synonym: 'log.segment.delete.delay.ms',
    doc: 'How long a file that is not needed any more is kept.',
  },
  'flush.messages': {
    type: 'long',
    min: 1n,
    default: '1',
    reader: 'log',
    synonym: 'log.flush.interval.messages',
    doc: '1, the default here: acknowledged when synced. Anything larger: acknowledged from the page cache and the replicas, as Kafka does by default.',
  },
  'flush.ms': {
    type: 'long',
    min: 0n,
    default: unlimited,
    reader: 'nobody',
    why: 'Syncs happen at each acknowledgement, or by checkpoints, every ten seconds at least.',
    synonym: 'log.flush.interval.ms',
    doc: 'How long a record may stay unsynced.',
  },
  'follower.replication.throttled.replicas': {
    type: 'list',
    of: 'replicas',
    default: '',
    reader: 'nobody',
    why: oneReplica,
    doc: 'Followers whose replication is throttled: PARTITION:BROKER,… or *.',
  },
  'index.interval.bytes': {
    type: 'int',
    min: 0n,
    default: '4096',
    reader: 'log',
    synonym: 'log.index.interval.bytes',
    doc: 'Bytes of log between two entries of the offset index.',
  },
  'leader.replication.throttled.replicas': {
    type: 'list',
    of: 'replicas',
    default: '',
    reader: 'nobody',
    why: oneReplica,
    doc: 'Leaders whose replication is throttled: PARTITION:BROKER,… or *.',
  },
  'local.retention.bytes': {
    type: 'long',
    min: -2n,
    default: '-2',
    reader: 'nobody',
    why: noTiers,
    synonym: 'log.local.retention.bytes',
    doc: 'Retention by size of the local part of tiered storage.',
  },
  'local.retention.ms': {
    type: 'long',
    min: -2n,
    default: '-2',
    reader: 'nobody',
    why: noTiers,
    synonym: 'log.local.retention.ms',
    doc: 'Retention by age of the local part of tiered storage.',
  },
  'max.compaction.lag.ms': {
    type: 'long',
    min: 1n,
    default: unlimited,
    reader: 'nobody',
    why: noCompaction,
    synonym: 'log.cleaner.max.compaction.lag.ms',
    doc: 'The longest a record stays uncompacted.',
  },
  'max.message.bytes': {
    type: 'int',
    min: 0n,
    default: '1048588',
    reader: 'log',
    synonym: 'message.max.bytes',
    doc: 'The largest batch that is taken, in bytes as sent. The node’s own limit, message-size-max, holds beside it.',
  },
  'message.timestamp.after.max.ms': {
    type: 'long',
    min: 0n,
    default: '3600000',
    reader: 'produce',
    synonym: 'log.message.timestamp.after.max.ms',
    doc: 'How far ahead of the clock the largest timestamp of a batch may be, with CreateTime: else it is refused.',
  },
  'message.timestamp.before.max.ms': {
    type: 'long',
    min: 0n,
    default: unlimited,
    reader: 'produce',
    synonym: 'log.message.timestamp.before.max.ms',
    doc: 'How far behind the clock the timestamp of each record may be, with CreateTime: else its batch is refused. A limit means that each batch is looked into.',
  },
  'message.timestamp.type': {
    type: 'choice',
    choices: ['CreateTime', 'LogAppendTime'],
    default: 'CreateTime',
    reader: 'log',
    synonym: 'log.message.timestamp.type',
    doc: 'Whether a record keeps its producer’s timestamp or gets the time of its append.',
  },
  'min.cleanable.dirty.ratio': {
    type: 'double',
    min: 0,
    max: 1,
    default: '0.5',
    reader: 'nobody',
    why: noCompaction,
    synonym: 'log.cleaner.min.cleanable.ratio',
    doc: 'The share of uncompacted log that starts compaction.',
  },
  'min.compaction.lag.ms': {
    type: 'long',
    min: 0n,
    default: '0',
    reader: 'nobody',
    why: noCompaction,
    synonym: 'log.cleaner.min.compaction.lag.ms',
    doc: 'The shortest a record stays uncompacted.',
  },
  'min.insync.replicas': {
    type: 'int',
    min: 1n,
    default: '1',
    reader: 'nobody',
    why: oneReplica,
    synonym: 'min.insync.replicas',
    doc: 'With fewer replicas in sync, what is sent with acks=all is refused. As in Kafka, it asks for no more than a partition has.',
  },
  preallocate: {
    type: 'boolean',
    default: 'false',
    reader: 'nobody',
    why: 'Space is always reserved before a batch is taken.',
    synonym: 'log.preallocate',
    doc: 'Whether the space of a segment is reserved when it is made.',
  },
  'remote.log.copy.disable': {
    type: 'boolean',
    default: 'false',
    reader: 'nobody',
    why: noTiers,
    doc: 'Stops tiering to remote storage.',
  },
  'remote.log.delete.on.disable': {
    type: 'boolean',
    default: 'false',
    reader: 'nobody',
    why: noTiers,
    doc: 'Deletes remote segments when tiering ends.',
  },
  'remote.storage.enable': {
    type: 'boolean',
    default: 'false',
    reader: 'nobody',
    why: noTiers,
    neverTrue: 'there is no remote storage, and the records would fill this disk',
    doc: 'Tiering to remote storage. Only false is taken.',
  },
  'retention.bytes': {
    type: 'long',
    min: longMin,
    default: '-1',
    reader: 'log',
    synonym: 'log.retention.bytes',
    doc: 'Old segments go when a partition is larger; below 0: no limit.',
  },
  'retention.ms': {
    type: 'long',
    min: -1n,
    default: '604800000',
    reader: 'log',
    synonym: 'log.retention.ms',
    coarser: { 'log.retention.minutes': 60_000, 'log.retention.hours': 3_600_000 },
    notForAll: { value: '0', why: 'every topic would lose its records at once; -1 keeps them without limit' },
    doc: 'Segments go when their newest record is older; -1: no limit.',
  },
  'segment.bytes': {
    type: 'int',
    min: 14n,
    default: '1073741824',
    reader: 'log',
    synonym: 'log.segment.bytes',
    doc: 'Size at which a new segment begins. Kafka asks for a mebibyte at least.',
  },
  'segment.index.bytes': {
    type: 'int',
    min: 4n,
    default: '10485760',
    reader: 'nobody',
    why: 'Indexes take what they need.',
    synonym: 'log.index.size.max.bytes',
    doc: 'The size of a segment’s offset index.',
  },
  'segment.jitter.ms': {
    type: 'long',
    min: 0n,
    default: '0',
    reader: 'nobody',
    why: 'Segments of many partitions that begin at the same time cost no more than others.',
    synonym: 'log.roll.jitter.ms',
    coarser: { 'log.roll.jitter.hours': 3_600_000 },
    doc: 'Spread of the age at which a new segment begins.',
  },
  'segment.ms': {
    type: 'long',
    min: 1n,
    default: '604800000',
    reader: 'log',
    synonym: 'log.roll.ms',
    coarser: { 'log.roll.hours': 3_600_000 },
    doc: 'Age at which a new segment begins.',
  },
  'unclean.leader.election.enable': {
    type: 'boolean',
    default: 'false',
    reader: 'nobody',
    why: oneReplica,
    synonym: 'unclean.leader.election.enable',
    doc: 'Whether a replica that is not in sync may lead.',
  },
} as const satisfies Readonly<Record<string, TopicConfigRow>>;

export type TopicConfigKey = keyof typeof topicConfigs;

function isTopicConfigKey(key: string): key is TopicConfigKey {
  return Object.hasOwn(topicConfigs, key);
}

/** A view on `flush.messages`, and no key of its own: it is never stored. */
const durabilityView = 'durability';

const flushByDurability: Readonly<Record<string, string>> = { fsync: '1', replicated: unlimited };

/** Every topic's configs are in memory on every node. */
const valueLengthMax = 4096;

/** The value as it is stored, or why it cannot be one. */
export function checkTopicConfig(key: TopicConfigKey, text: string): Result<string, string> {
  const checked = checkValue(topicConfigs[key], text);
  return checked.ok ? checked : failed(`${key} ${checked.error}`);
}

/** The same for whoever has another name for it: what is wrong comes without one. */
export function checkValue(row: TopicConfigRow, text: string): Result<string, string> {
  if (text.length > valueLengthMax) return failed(`has at most ${valueLengthMax} characters`);
  const value = text.trim();
  switch (row.type) {
    case 'int':
    case 'long':
      return checkWhole(row, value);
    case 'double':
      return checkFraction(row, value);
    case 'boolean':
      return checkTruth(row, value.toLowerCase());
    case 'choice':
      return isOneOf(row.choices, value) ? ok(value) : failed(noChoice(row.choices, value));
    case 'list':
      return checkList(row, value);
  }
}

function checkTruth({ neverTrue }: TruthRow, value: string): Result<string, string> {
  if (!isOneOf(['true', 'false'], value)) return failed(`is true or false, not "${value}"`);
  return neverTrue !== undefined && value === 'true' ? failed(`cannot be true: ${neverTrue}`) : ok(value);
}

function isOneOf(choices: readonly string[], value: string): boolean {
  return choices.includes(value);
}

function noChoice(choices: readonly string[], value: string): string {
  return `is one of ${choices.join(', ')}, not "${value}"${suggestion(value, choices)}`;
}

function checkWhole(row: WholeRow, value: string): Result<string, string> {
  const max = row.max ?? (row.type === 'int' ? intMax : longMax);
  // 20 characters hold every int64; a longer text would only cost time.
  if (!/^[+-]?\d{1,20}$/.test(value)) return failed(`is a whole number, not "${value}"`);
  const number = BigInt(value.replace('+', ''));
  if ((number >= row.min && number <= max) || number === row.other) return ok(String(number));
  const besides = row.other === undefined ? '' : `, or ${row.other}`;
  return failed(`is from ${row.min} to ${max}${besides}, not ${number}`);
}

function checkFraction(row: FractionRow, value: string): Result<string, string> {
  const number = /^[+-]?[\d.]+(e[+-]?\d+)?$/i.test(value) ? Number(value) : Number.NaN;
  return number >= row.min && number <= row.max
    ? ok(String(number))
    : failed(`is a number from ${row.min} to ${row.max}, not "${value}"`);
}

function checkList({ of }: ListRow, value: string): Result<string, string> {
  const parts = listOf(value);
  if (of === 'replicas') {
    const isWhole = value === '*' || parts.every((part) => /^\d+:\d+$/.test(part));
    return isWhole ? ok(parts.join(',')) : failed(`is * or a list of PARTITION:BROKER, not "${value}"`);
  }
  const wrong = parts.find((part) => !isOneOf(of, part));
  return wrong === undefined ? ok([...new Set(parts)].join(',')) : failed(noChoice(of, wrong));
}

/** What a list has in it, as it is written. */
export function listOf(value: string): readonly string[] {
  return value.trim() === '' ? [] : value.split(',').map((part) => part.trim());
}

/** As a client names them, `durability` among them, checked and as they are stored. */
export function checkTopicConfigs(asked: Readonly<Record<string, string>>): Result<TopicConfigs, string> {
  const stored: Record<string, string> = {};
  for (const [name, text] of Object.entries(asked)) {
    const checked = checkNamed(name, text);
    if (!checked.ok) return checked;
    const [key, value] = checked.value;
    // `durability` and `flush.messages` in one request are one thing said twice.
    if (Object.hasOwn(stored, key) && stored[key] !== value)
      return failed(`${durabilityView} and flush.messages contradict each other`);
    stored[key] = value;
  }
  return ok(stored);
}

/** What cannot hold together, though each could alone; undefined: all is well. */
export function topicConfigsConflict(configs: TopicConfigs, defaults: TopicDefaults): string | undefined {
  const min = effectiveConfig(configs, 'min.compaction.lag.ms', defaults);
  const max = effectiveConfig(configs, 'max.compaction.lag.ms', defaults);
  return BigInt(min) > BigInt(max) ? `min.compaction.lag.ms, ${min}, is above max.compaction.lag.ms, ${max}` : undefined;
}

function checkNamed(name: string, text: string): Result<readonly [TopicConfigKey, string], string> {
  const key = storedKey(name);
  if (key === undefined) return failed(unknownConfig(name));
  if (name !== durabilityView) {
    const checked = checkTopicConfig(key, text);
    return checked.ok ? ok([key, checked.value]) : checked;
  }
  const flush = Object.hasOwn(flushByDurability, text.trim()) ? flushByDurability[text.trim()] : undefined;
  return flush === undefined ? failed(`${name} ${noChoice(Object.keys(flushByDurability), text)}`) : ok([key, flush]);
}

/** Whether a name only looks at a config that has another one. */
export function isView(name: string): boolean {
  return name === durabilityView;
}

/** The key under which a name is stored; undefined: there is no such config. */
export function storedKey(name: string): TopicConfigKey | undefined {
  if (name === durabilityView) return 'flush.messages';
  return isTopicConfigKey(name) ? name : undefined;
}

export function unknownConfig(name: string): string {
  return `there is no topic config ${name}${suggestion(name, [...Object.keys(topicConfigs), durabilityView])}`;
}

/** What a node's settings give to topics that say nothing of it. */
export interface TopicDefault {
  readonly value: string;
  /** By the names and in the units in which it was given, the one that counts first. */
  readonly given: readonly { readonly name: string; readonly value: string }[];
}

export type TopicDefaults = { readonly [K in TopicConfigKey]?: TopicDefault };

/** What holds: set for the topic, for the node, or by the table. */
export function effectiveConfig(configs: TopicConfigs, key: TopicConfigKey, defaults: TopicDefaults): string {
  return (Object.hasOwn(configs, key) ? configs[key] : undefined) ?? defaults[key]?.value ?? topicConfigs[key].default;
}

export interface DescribedConfig {
  readonly name: string;
  readonly value: string;
  readonly source: 'default' | 'node' | 'topic';
  readonly doc: string;
}

function documentationOf(row: TopicConfigRow): string {
  return row.reader === 'nobody' ? `${row.doc} Without effect: ${row.why.charAt(0).toLowerCase()}${row.why.slice(1)}` : row.doc;
}

/** Every config of a topic, `durability` in front. */
export function describeConfigs(configs: TopicConfigs, defaults: TopicDefaults): readonly DescribedConfig[] {
  const described = Object.entries<TopicConfigRow>(topicConfigs).map(([name, row]): DescribedConfig => {
    const key = name as TopicConfigKey;
    const otherwise = defaults[key] === undefined ? 'default' : 'node';
    const source = Object.hasOwn(configs, name) ? 'topic' : otherwise;
    return { name, value: effectiveConfig(configs, key, defaults), source, doc: documentationOf(row) };
  });
  const flush = described.find(({ name }) => name === 'flush.messages');
  const value = flush?.value === '1' ? 'fsync' : 'replicated';
  const view = {
    name: durabilityView,
    value,
    source: flush?.source ?? 'default',
    doc: 'What an acknowledgement promises: a view on flush.messages.',
  };
  return [view, ...described];
}
