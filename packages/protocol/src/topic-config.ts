// The table of Kafka topic configs. Each row has the key, type, default, bounds and description, the component that uses the
// config, and the broker setting that supplies its default. Names, types and bounds match Kafka 4.4, except that
// key.*, mirror.link, record.validation and read.only exist only in Millrace, and confluent.* come from Confluent Server.
// docs/generated/topic-configs.md, the config descriptions sent to clients and the broker-level topic defaults
// (topic-defaults.ts) are all derived from this table.
//
// Every config is accepted, validated, stored and reported. A config that no component uses states why it has no effect.

import { suggestion } from '@millrace/common/nearest';
import { failed, ok, type Result } from '@millrace/common/result';

/** The configs set explicitly on a topic, keyed by Kafka's names. */
export type TopicConfigs = Readonly<Record<string, string>>;

/** The largest int64, which Kafka uses to mean "no limit". */
export const longMax = 2n ** 63n - 1n;
const intMax = 2n ** 31n - 1n;

/** The component that acts on a config: the native log, the produce path, the controller, or none. */
type Effect = { readonly reader: 'log' | 'produce' | 'controller' } | { readonly reader: 'none'; readonly why: string };

type Row = Effect & {
  readonly default: string;
  readonly doc: string;
  /** Kafka's name for the broker setting that supplies the default for topics that do not set this config. */
  readonly synonym?: string;
  /** Synonyms in larger units, finest first, each with its multiplier to the config's unit. The finest one that is set wins. */
  readonly coarser?: Readonly<Record<string, number>>;
  /** A value that is valid for a single topic but is rejected as a broker-wide default, where it is certainly a mistake. */
  readonly invalidAsDefault?: { readonly value: string; readonly why: string };
};

type IntegerRow = Row & {
  readonly type: 'int' | 'long';
  readonly min: bigint;
  readonly max?: bigint;
  /** One additional allowed value outside the range. */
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

type DoubleRow = Row & {
  readonly type: 'double';
  readonly min: number;
  readonly max: number;
};

type BooleanRow = Row & {
  readonly type: 'boolean';
};

export type TopicConfigRow = IntegerRow | ChoiceRow | ListRow | DoubleRow | BooleanRow;

const longMin = -(2n ** 63n);
const unlimited = String(longMax);

export const topicConfigs = {
  'cleanup.policy': {
    type: 'list',
    of: ['delete', 'compact'],
    default: 'delete',
    reader: 'log',
    synonym: 'log.cleanup.policy',
    doc: 'Retention policy for old segments. With delete, segments are removed by age or size. With compact, every record must have a key, and a record is removed once its key has a later one. With neither, all records are kept.',
  },
  'compression.gzip.level': {
    type: 'int',
    min: 1n,
    max: 9n,
    other: -1n,
    default: '-1',
    reader: 'produce',
    synonym: 'compression.gzip.level',
    doc: 'Compression level used when compression.type is gzip. -1 selects the gzip default, which is 6.',
  },
  'compression.lz4.level': {
    type: 'int',
    min: 1n,
    max: 17n,
    default: '9',
    reader: 'none',
    why: 'The broker always uses the fastest lz4 level.',
    synonym: 'compression.lz4.level',
    doc: 'Compression level used when compression.type is lz4.',
  },
  'compression.type': {
    type: 'choice',
    choices: ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'],
    default: 'producer',
    reader: 'produce',
    synonym: 'compression.type',
    doc: 'Compression codec for stored batches. With producer, batches are stored as received. With any other value, batches in a different codec are recompressed on the thread that received them, which blocks its other clients, so it is best to configure the same codec on the producer. With zstd, Kafka consumers that use a Fetch version below 10 are rejected.',
  },
  'compression.zstd.level': {
    type: 'int',
    min: -131072n,
    max: 22n,
    default: '3',
    reader: 'produce',
    synonym: 'compression.zstd.level',
    doc: 'Compression level used when compression.type is zstd.',
  },
  'confluent.key.schema.validation': {
    type: 'boolean',
    default: 'false',
    reader: 'produce',
    doc: 'Whether every key that is not null must carry the ID of a schema that is registered under the subject TOPIC-key. This makes the broker decode every batch. Apache Kafka does not have this config.',
  },
  'confluent.value.schema.validation': {
    type: 'boolean',
    default: 'false',
    reader: 'produce',
    doc: 'Whether every value that is not null must carry the ID of a schema that is registered under the subject TOPIC-value. This makes the broker decode every batch. Apache Kafka does not have this config.',
  },
  'delete.retention.ms': {
    type: 'long',
    min: 0n,
    default: '86400000',
    reader: 'log',
    synonym: 'log.cleaner.delete.retention.ms',
    doc: 'How long tombstones and transaction markers stay after they were first compacted. They also stay until every replica has them.',
  },
  'errors.deadletterqueue.group.enable': {
    type: 'boolean',
    default: 'false',
    reader: 'produce',
    doc: 'Whether share groups may use this topic as their dead-letter topic. The broker then writes to it for every group that names it, without checking ACLs.',
  },
  'file.delete.delay.ms': {
    type: 'long',
    min: 0n,
    default: '60000',
    reader: 'log',
    synonym: 'log.segment.delete.delay.ms',
    doc: 'How long a segment that compaction has replaced stays on disk, so that responses in progress can finish. Retention deletes a segment as soon as no reader is using it.',
  },
  'flush.messages': {
    type: 'long',
    min: 1n,
    default: '1',
    reader: 'log',
    synonym: 'log.flush.interval.messages',
    doc: 'Whether writes are synced to disk before they are acknowledged. With 1, the Millrace default, they are. With any larger value, they are acknowledged from the page cache and the replicas, as Kafka does by default.',
  },
  'flush.ms': {
    type: 'long',
    min: 0n,
    default: unlimited,
    reader: 'none',
    why: 'Data is synced before each acknowledgement, or by a checkpoint at least every ten seconds.',
    synonym: 'log.flush.interval.ms',
    doc: 'Maximum time that a record may stay unsynced.',
  },
  'follower.replication.throttled.replicas': {
    type: 'list',
    of: 'replicas',
    default: '',
    reader: 'controller',
    doc: 'Replicas that receive at most follower.replication.throttled.rate while they are not in sync. The value is * or a list of PARTITION:BROKER.',
  },
  'index.interval.bytes': {
    type: 'int',
    min: 0n,
    default: '4096',
    reader: 'log',
    synonym: 'log.index.interval.bytes',
    doc: 'Bytes of log data between offset index entries.',
  },
  'key.index': {
    type: 'choice',
    choices: ['auto', 'on', 'off'],
    default: 'auto',
    reader: 'log',
    doc: 'Whether each replica keeps an index by key, so that tables, key lookups, filters and searches by key need not scan the log. With auto, the first such read turns it on. With off, its files are deleted. Kafka does not have this config.',
  },
  'key.partitioner': {
    type: 'choice',
    choices: ['any', 'murmur2'],
    default: 'any',
    reader: 'produce',
    doc: 'With murmur2, this is a state topic. It must be compacted, cannot gain partitions, and rejects a record unless it is in the partition that the default partitioner of Java clients gives its key. A lookup then reads one partition, and writes can be conditional. It cannot be turned on later for a topic with several partitions. Kafka does not have this config.',
  },
  'key.ttl.ms': {
    type: 'long',
    min: 1n,
    other: -1n,
    default: '-1',
    reader: 'log',
    doc: 'Time after its latest record at which a key has no value for tables, lookups and conditional writes. Consumers still read the record, until retention.ms deletes it, even if the topic is only compacted. It implies LogAppendTime. -1 means no limit. Kafka does not have this config.',
  },
  'leader.replication.throttled.replicas': {
    type: 'list',
    of: 'replicas',
    default: '',
    reader: 'controller',
    doc: 'Replicas that, as leaders, send at most leader.replication.throttled.rate to followers that are not in sync. The value is * or a list of PARTITION:BROKER.',
  },
  'local.retention.bytes': {
    type: 'long',
    min: -2n,
    default: '-2',
    reader: 'log',
    synonym: 'log.local.retention.bytes',
    doc: 'With tiered storage, the size of the local log above which uploaded segments are deleted from disk. -2 means the same as retention.bytes, and -1 no limit.',
  },
  'local.retention.ms': {
    type: 'long',
    min: -2n,
    default: '-2',
    reader: 'log',
    synonym: 'log.local.retention.ms',
    doc: 'With tiered storage, the age after which uploaded segments are deleted from disk. -2 means the same as retention.ms, and -1 no limit.',
  },
  'max.compaction.lag.ms': {
    type: 'long',
    min: 1n,
    default: unlimited,
    reader: 'log',
    synonym: 'log.cleaner.max.compaction.lag.ms',
    doc: 'Time after which a record is compacted whatever the dirty ratio. The active segment is closed for it.',
  },
  'max.decompressed.message.bytes': {
    type: 'int',
    min: 1n,
    max: 2147483639n,
    default: '2147483639',
    reader: 'none',
    why: 'A whole batch may decompress to at most 64 MiB, whatever this config says.',
    synonym: 'max.decompressed.message.bytes',
    doc: 'Maximum size of a record in a compressed batch, after decompression.',
  },
  'max.message.bytes': {
    type: 'int',
    min: 0n,
    default: '1048588',
    reader: 'log',
    synonym: 'message.max.bytes',
    doc: 'Maximum size of a record batch, in bytes as sent. The broker setting message-size-max also applies.',
  },
  'message.timestamp.after.max.ms': {
    type: 'long',
    min: 0n,
    default: '3600000',
    reader: 'produce',
    synonym: 'log.message.timestamp.after.max.ms',
    doc: 'Maximum time that a timestamp may be ahead of the broker clock. With CreateTime, a batch whose largest timestamp exceeds this is rejected.',
  },
  'message.timestamp.before.max.ms': {
    type: 'long',
    min: 0n,
    default: unlimited,
    reader: 'produce',
    synonym: 'log.message.timestamp.before.max.ms',
    doc: 'Maximum time that a timestamp may be behind the broker clock. With CreateTime, a batch that contains an older record is rejected. Setting a limit makes the broker decode every batch.',
  },
  'message.timestamp.type': {
    type: 'choice',
    choices: ['CreateTime', 'LogAppendTime'],
    default: 'CreateTime',
    reader: 'log',
    synonym: 'log.message.timestamp.type',
    doc: 'Whether records keep the producer timestamp or get the log append time.',
  },
  'min.cleanable.dirty.ratio': {
    type: 'double',
    min: 0,
    max: 1,
    default: '0.5',
    reader: 'log',
    synonym: 'log.cleaner.min.cleanable.ratio',
    doc: 'Fraction of the closed segments that must be uncompacted to trigger compaction.',
  },
  'min.compaction.lag.ms': {
    type: 'long',
    min: 0n,
    default: '0',
    reader: 'log',
    synonym: 'log.cleaner.min.compaction.lag.ms',
    doc: 'Minimum time that a record stays uncompacted.',
  },
  'min.insync.replicas': {
    type: 'int',
    min: 1n,
    default: '2',
    reader: 'controller',
    synonym: 'min.insync.replicas',
    doc: 'Minimum number of in-sync replicas for writes with acks=all. With fewer, such writes are rejected and consumers see no new records. As in Kafka, the value is capped at the replication factor. The default in Kafka is 1.',
  },
  'mirror.link': {
    type: 'boolean',
    default: 'false',
    reader: 'log',
    doc: "Whether a read-only topic is the copy of a topic in another cluster. A mirror sets it. The topic's tables and streams are then live only while the copy is current, and the configs that the mirror copies cannot be changed here. Kafka does not have this config.",
  },
  preallocate: {
    type: 'boolean',
    default: 'false',
    reader: 'none',
    why: 'Disk space is always reserved before a batch is accepted.',
    synonym: 'log.preallocate',
    doc: 'Whether to preallocate disk space when a segment is created.',
  },
  'read.only': {
    type: 'boolean',
    default: 'false',
    reader: 'produce',
    doc: 'Whether the topic rejects producers and accepts imports instead, which keep their offsets. Mirrors and restores set it while they write the topic. Imports are always synced to disk. Kafka does not have this config.',
  },
  'record.validation': {
    type: 'choice',
    choices: ['full', 'header'],
    default: 'full',
    reader: 'log',
    synonym: 'log.record.validation',
    doc: 'How much of a produced batch is validated. With full, the broker decompresses it and checks the framing, count and offsets of its records, as Kafka does; the records may take up to 64 MiB when decompressed. With header, it checks only the batch header and CRC. That saves CPU, but a faulty producer can then store batches that make consumers stall or skip records. Kafka does not have this config.',
  },
  'remote.copy.lag.bytes': {
    type: 'long',
    min: -1n,
    default: '-1',
    reader: 'none',
    why: 'A segment is uploaded as soon as it is closed and committed.',
    synonym: 'log.remote.copy.lag.bytes',
    doc: 'Bytes of newer records after which a segment may be uploaded to tiered storage.',
  },
  'remote.copy.lag.ms': {
    type: 'long',
    min: -1n,
    default: '0',
    reader: 'none',
    why: 'A segment is uploaded as soon as it is closed and committed.',
    synonym: 'log.remote.copy.lag.ms',
    doc: 'Age after which a segment may be uploaded to tiered storage.',
  },
  'remote.log.copy.disable': {
    type: 'boolean',
    default: 'false',
    reader: 'log',
    doc: 'Whether to stop uploading segments. Uploaded ones stay readable, and later ones stay on disk until retention.ms or retention.bytes deletes them.',
  },
  'remote.log.delete.on.disable': {
    type: 'boolean',
    default: 'false',
    reader: 'none',
    why: 'Tiered storage cannot be turned off. DeleteRecords and retention delete remote segments.',
    doc: 'Whether to delete remote segments when tiered storage is disabled.',
  },
  'remote.storage.enable': {
    type: 'boolean',
    default: 'false',
    reader: 'log',
    doc: 'Whether sealed segments are uploaded to the bucket that the broker setting remote-storage names. The topic must not be compacted. Once true, it cannot be changed.',
  },
  'retention.bytes': {
    type: 'long',
    min: longMin,
    default: '-1',
    reader: 'log',
    synonym: 'log.retention.bytes',
    doc: 'Partition size above which old segments are deleted. A negative value means no limit.',
  },
  'retention.ms': {
    type: 'long',
    min: -1n,
    default: '604800000',
    reader: 'log',
    synonym: 'log.retention.ms',
    coarser: { 'log.retention.minutes': 60_000, 'log.retention.hours': 3_600_000 },
    invalidAsDefault: { value: '0', why: 'every topic would lose its records immediately; use -1 for unlimited retention' },
    doc: 'Age after which segments are deleted. The age of a segment is that of its newest record. -1 means no limit.',
  },
  'segment.bytes': {
    type: 'int',
    min: 14n,
    default: '1073741824',
    reader: 'log',
    synonym: 'log.segment.bytes',
    doc: 'Size at which a new segment is started. Kafka, unlike Millrace, requires at least 1 MiB.',
  },
  'segment.index.bytes': {
    type: 'int',
    min: 4n,
    default: '10485760',
    reader: 'none',
    why: 'Indexes grow as needed.',
    synonym: 'log.index.size.max.bytes',
    doc: 'Maximum size of the offset index of a segment.',
  },
  'segment.jitter.ms': {
    type: 'long',
    min: 0n,
    default: '0',
    reader: 'none',
    why: 'Rolling the segments of many partitions at the same time has no extra cost.',
    synonym: 'log.roll.jitter.ms',
    coarser: { 'log.roll.jitter.hours': 3_600_000 },
    doc: 'Maximum random jitter applied to segment.ms.',
  },
  'segment.ms': {
    type: 'long',
    min: 1n,
    default: '604800000',
    reader: 'log',
    synonym: 'log.roll.ms',
    coarser: { 'log.roll.hours': 3_600_000 },
    doc: 'Age at which a new segment is started.',
  },
  'unclean.leader.election.enable': {
    type: 'boolean',
    default: 'false',
    reader: 'controller',
    synonym: 'unclean.leader.election.enable',
    doc: 'Whether a replica that may lack committed records becomes leader when no other is available. Those records are then lost.',
  },
} as const satisfies Readonly<Record<string, TopicConfigRow>>;

export type TopicConfigKey = keyof typeof topicConfigs;

/** An alias for `flush.messages`. It is never stored under its own name. */
const durabilityAlias = 'durability';

const flushByDurability: Readonly<Record<string, string>> = { fsync: '1', buffered: unlimited };

/** Values are limited because every node keeps the configs of all topics in memory. */
const valueLengthMax = 4096;

/** Validates a value and returns its normalized form, or an error message. */
export function checkTopicConfig(key: TopicConfigKey, text: string): Result<string, string> {
  const checked = checkValue(topicConfigs[key], text);
  // Kafka's phrase, which people and scripts search for.
  const shown = text.length > 100 ? `${text.slice(0, 100)}…` : text;
  return checked.ok ? checked : failed(`Invalid value ${shown} for configuration ${key}: ${checked.error}`);
}

/** Like `checkTopicConfig`, but the error message omits the config name so that the caller can prepend its own. */
export function checkValue(row: TopicConfigRow, text: string): Result<string, string> {
  if (text.length > valueLengthMax) return failed(`must be at most ${valueLengthMax} characters long`);
  const value = text.trim();
  switch (row.type) {
    case 'int':
    case 'long':
      return checkInteger(row, value);
    case 'double':
      return checkDouble(row, value);
    case 'boolean':
      return checkBoolean(value.toLowerCase());
    case 'choice':
      return row.choices.includes(value) ? ok(value) : failed(invalidChoiceMessage(row.choices, value));
    case 'list':
      return checkList(row, value);
  }
}

function checkBoolean(value: string): Result<string, string> {
  return value === 'true' || value === 'false' ? ok(value) : failed(`must be true or false, not "${value}"`);
}

function invalidChoiceMessage(choices: readonly string[], value: string): string {
  return `must be one of ${choices.join(', ')}, not "${value}"${suggestion(value, choices)}`;
}

function checkInteger(row: IntegerRow, value: string): Result<string, string> {
  const max = row.max ?? (row.type === 'int' ? intMax : longMax);
  // Every int64 fits in 20 digits, so longer input is not worth parsing.
  if (!/^[+-]?\d{1,20}$/.test(value)) return failed(`must be an integer, not "${value}"`);
  const number = BigInt(value.replace('+', ''));
  if ((number >= row.min && number <= max) || number === row.other) return ok(String(number));
  const otherAllowed = row.other === undefined ? '' : `, or ${row.other}`;
  return failed(`must be between ${row.min} and ${max}${otherAllowed}, not ${number}`);
}

function checkDouble(row: DoubleRow, value: string): Result<string, string> {
  const number = /^[+-]?[\d.]+(e[+-]?\d+)?$/i.test(value) ? Number(value) : Number.NaN;
  return number >= row.min && number <= row.max
    ? ok(String(number))
    : failed(`must be a number between ${row.min} and ${row.max}, not "${value}"`);
}

function checkList({ of }: ListRow, value: string): Result<string, string> {
  const parts = listOf(value);
  if (of === 'replicas') {
    const isValid = value === '*' || parts.every((part) => /^\d+:\d+$/.test(part));
    return isValid ? ok(parts.join(',')) : failed(`must be * or a list of PARTITION:BROKER, not "${value}"`);
  }
  const wrong = parts.find((part) => !of.includes(part));
  return wrong === undefined ? ok([...new Set(parts)].join(',')) : failed(invalidChoiceMessage(of, wrong));
}

/** Splits a comma-separated config value into trimmed items. */
export function listOf(value: string): readonly string[] {
  return value.trim() === '' ? [] : value.split(',').map((part) => part.trim());
}

/** Validates configs as a client sent them, including the `durability` alias, and returns them in stored form. */
export function checkTopicConfigs(requested: Readonly<Record<string, string>>): Result<TopicConfigs, string> {
  const stored: Record<string, string> = {};
  for (const [name, text] of Object.entries(requested)) {
    const checked = checkNamed(name, text);
    if (!checked.ok) return checked;
    const [key, value] = checked.value;
    // `durability` and `flush.messages` set the same key, so they must agree if a request has both.
    if (Object.hasOwn(stored, key) && stored[key] !== value)
      return failed(`${durabilityAlias} and flush.messages have conflicting values`);
    stored[key] = value;
  }
  return ok(stored);
}

/** Returns an error message if individually valid configs contradict each other, or `undefined` if they are consistent. */
export function topicConfigsConflict(configs: TopicConfigs, defaults: TopicDefaults): string | undefined {
  const isCompacted = listOf(effectiveConfig(configs, 'cleanup.policy', defaults)).includes('compact');
  // A restore turns compaction off until it has finished.
  if (isStateTopic(configs) && !isCompacted && configs['read.only'] !== 'true')
    return 'a state topic (key.partitioner=murmur2) must have compact in its cleanup.policy';
  if (keyTtlMsOf(configs) !== undefined && configs['message.timestamp.type'] === 'CreateTime')
    return "key.ttl.ms needs message.timestamp.type=LogAppendTime, so that a producer's clock cannot decide when a key expires";
  const min = effectiveConfig(configs, 'min.compaction.lag.ms', defaults);
  const max = effectiveConfig(configs, 'max.compaction.lag.ms', defaults);
  return BigInt(min) > BigInt(max) ? `min.compaction.lag.ms (${min}) must not exceed max.compaction.lag.ms (${max})` : undefined;
}

function checkNamed(name: string, text: string): Result<readonly [TopicConfigKey, string], string> {
  const key = storedKey(name);
  if (key === undefined) return failed(unknownConfig(name));
  if (name !== durabilityAlias) {
    const checked = checkTopicConfig(key, text);
    return checked.ok ? ok([key, checked.value]) : checked;
  }
  const flush = Object.hasOwn(flushByDurability, text.trim()) ? flushByDurability[text.trim()] : undefined;
  return flush === undefined ? failed(`${name} ${invalidChoiceMessage(Object.keys(flushByDurability), text)}`) : ok([key, flush]);
}

/** Whether the name is an alias for a config that is stored under another key. */
export function isAlias(name: string): boolean {
  return name === durabilityAlias;
}

/** Returns the key under which a config is stored, or `undefined` if the name is unknown. */
export function storedKey(name: string): TopicConfigKey | undefined {
  if (name === durabilityAlias) return 'flush.messages';
  return Object.hasOwn(topicConfigs, name) ? (name as TopicConfigKey) : undefined;
}

export function unknownConfig(name: string): string {
  return `Unknown topic config name: ${name.slice(0, 250)}${suggestion(name, [...Object.keys(topicConfigs), durabilityAlias])}`;
}

/** The broker-level default for a config that a topic does not set. */
export interface TopicDefault {
  readonly value: string;
  /**
   * The broker settings that were given for it, with their own names and units, in order of precedence. Those that were
   * set at run time come first and have `isDynamic`. The others come from the settings that nodes were started with.
   */
  readonly given: readonly { readonly name: string; readonly value: string; readonly isDynamic?: true }[];
}

export type TopicDefaults = { readonly [K in TopicConfigKey]?: TopicDefault };

/** Returns the effective value: the topic's own, otherwise the broker default, otherwise the built-in default. */
export function effectiveConfig(configs: TopicConfigs, key: TopicConfigKey, defaults: TopicDefaults): string {
  if (key === 'message.timestamp.type' && keyTtlMsOf(configs) !== undefined) return 'LogAppendTime';
  return (Object.hasOwn(configs, key) ? configs[key] : undefined) ?? defaults[key]?.value ?? topicConfigs[key].default;
}

/** Whether each key of the topic has one partition. */
export function isStateTopic(configs: TopicConfigs): boolean {
  return configs['key.partitioner'] === 'murmur2';
}

/** Undefined if the topic's keys do not expire. */
export function keyTtlMsOf(configs: TopicConfigs): number | undefined {
  const ttlMs = Number(configs['key.ttl.ms']);
  return ttlMs > 0 ? Math.min(ttlMs, Number.MAX_SAFE_INTEGER) : undefined;
}

/** A topic's `min.insync.replicas`, before it is capped by a partition's number of replicas. */
export function minInSyncReplicasOf(configs: TopicConfigs, defaults: TopicDefaults): number {
  return Number(effectiveConfig(configs, 'min.insync.replicas', defaults));
}

export function allowsUncleanElection(configs: TopicConfigs, defaults: TopicDefaults): boolean {
  return effectiveConfig(configs, 'unclean.leader.election.enable', defaults) === 'true';
}

export interface DescribedConfig {
  readonly name: string;
  readonly value: string;
  readonly source: 'default' | 'node' | 'topic';
  readonly doc: string;
}

function documentationOf(row: TopicConfigRow): string {
  return row.reader === 'none'
    ? `${row.doc} This config has no effect: ${row.why.charAt(0).toLowerCase()}${row.why.slice(1)}`
    : row.doc;
}

/** Describes every config of a topic, starting with `durability`. */
export function describeConfigs(configs: TopicConfigs, defaults: TopicDefaults): readonly DescribedConfig[] {
  const described = Object.entries<TopicConfigRow>(topicConfigs).map(([name, row]): DescribedConfig => {
    const key = name as TopicConfigKey;
    const fallbackSource = defaults[key] === undefined ? 'default' : 'node';
    const source = Object.hasOwn(configs, name) ? 'topic' : fallbackSource;
    return { name, value: effectiveConfig(configs, key, defaults), source, doc: documentationOf(row) };
  });
  const flush = described.find(({ name }) => name === 'flush.messages');
  const value = flush?.value === '1' ? 'fsync' : 'buffered';
  const alias = {
    name: durabilityAlias,
    value,
    source: flush?.source ?? 'default',
    doc: 'Durability guarantee of an acknowledged write. This is an alias for flush.messages.',
  };
  return [alias, ...described];
}
