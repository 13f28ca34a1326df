// Converts a topic's configs, which are strings under Kafka's names, into the typed settings that the storage code uses: those of
// the log, of compaction and of tiered storage. A config that the topic does not set takes the cluster's default. The file also
// lists the configs that a mirror copies from another cluster.

import type { MirrorMode } from '@millrace/protocol/admin/mirror';
import {
  effectiveConfig,
  keyTtlMsOf,
  listOf,
  type TopicConfigKey,
  type TopicConfigs,
  type TopicDefaults,
} from '@millrace/protocol/topic-config';

export type Durability = 'fsync' | 'buffered';

/**
 * A topic's configuration in the form that the data plane uses. An absent field keeps its current value, or takes its
 * default in a new topic.
 */
export interface TopicSettings {
  readonly durability?: Durability;
  readonly batchSizeMax?: number;
  readonly segmentSizeMax?: number;
  readonly segmentAgeMaxMs?: number;
  readonly indexInterval?: number;
  readonly isLogAppendTime?: boolean;
  readonly validatesRecords?: boolean;
  /** A negative value means unlimited retention. */
  readonly retentionMs?: number;
  readonly retentionSize?: number;
}

export type CompleteSettings = Required<TopicSettings>;

/** The native log's default settings. They must match native/src/storage/log/config.rs. */
export const logDefaults: CompleteSettings = {
  durability: 'fsync',
  batchSizeMax: 1_048_576,
  segmentSizeMax: 2 ** 30,
  segmentAgeMaxMs: 604_800_000,
  indexInterval: 4096,
  isLogAppendTime: false,
  validatesRecords: true,
  retentionMs: 604_800_000,
  retentionSize: -1,
};

/** Converts topic configs to data plane settings. */
export function settingsOf(configs: TopicConfigs, defaults: TopicDefaults): CompleteSettings {
  const text = (key: TopicConfigKey) => effectiveConfig(configs, key, defaults);
  const number = (key: TopicConfigKey) => numberOf(text(key));
  // The store must not delete what has not been uploaded, so the tier service applies the retention of a tiered topic.
  const deletes = text('cleanup.policy').split(',').includes('delete') && !isTiered(configs);
  const ttlMs = isTiered(configs) ? undefined : keyTtlMsOf(configs);
  const retentionMs = deletes || ttlMs !== undefined ? number('retention.ms') : -1;
  return {
    // A read-only topic always uses fsync. It is filled by imports, which keep their offsets and so may leave gaps. After a
    // crash, only the write-ahead journal can tell such a gap from lost batches (durability.md rule 40).
    durability: text('flush.messages') === '1' || text('read.only') === 'true' ? 'fsync' : 'buffered',
    batchSizeMax: number('max.message.bytes'),
    segmentSizeMax: number('segment.bytes'),
    segmentAgeMaxMs: number('segment.ms'),
    indexInterval: number('index.interval.bytes'),
    isLogAppendTime: text('message.timestamp.type') === 'LogAppendTime',
    validatesRecords: text('record.validation') === 'full',
    // If keys expire (`key.ttl.ms`), retention applies even without the delete policy, because compaction never removes an
    // expired key's last record. It is at least the TTL, so that no record is deleted for its age before it has expired.
    retentionMs: retentionMs < 0 ? -1 : Math.max(retentionMs, ttlMs ?? 0),
    retentionSize: deletes ? number('retention.bytes') : -1,
  };
}

/** The configs of a compacted topic. Unlike `TopicSettings` they are not stored, because recovery does not need them. */
export interface CompactionSettings {
  readonly lagMinMs: number;
  readonly lagMaxMs: number;
  readonly deleteRetentionMs: number;
  readonly dirtyRatioMin: number;
  readonly fileDeleteDelayMs: number;
}

/**
 * Undefined if the topic's cleanup policy does not include `compact`. Also undefined for a tiered topic, which could otherwise
 * inherit `compact` when the cluster's default changes.
 */
export function compactionOf(configs: TopicConfigs, defaults: TopicDefaults): CompactionSettings | undefined {
  const text = (key: TopicConfigKey) => effectiveConfig(configs, key, defaults);
  if (!listOf(text('cleanup.policy')).includes('compact') || isTiered(configs)) return undefined;
  return {
    lagMinMs: numberOf(text('min.compaction.lag.ms')),
    lagMaxMs: numberOf(text('max.compaction.lag.ms')),
    deleteRetentionMs: numberOf(text('delete.retention.ms')),
    dirtyRatioMin: Number(text('min.cleanable.dirty.ratio')),
    fileDeleteDelayMs: numberOf(text('file.delete.delay.ms')),
  };
}

/** Whether retention deletes the latest record of a key, although the topic does not ask for its keys to expire. */
export function losesRows(configs: TopicConfigs, defaults: TopicDefaults): boolean {
  const text = (key: TopicConfigKey) => effectiveConfig(configs, key, defaults);
  const isLimited = [text('retention.ms'), text('retention.bytes')].map(Number).some((limit) => limit >= 0 && limit < 2 ** 53);
  return isLimited && listOf(text('cleanup.policy')).includes('delete') && keyTtlMsOf(configs) === undefined;
}

export type KeyIndexSetting = 'on' | 'off';

/** Undefined if `key.index` is `auto` and the topic has not been read by key. */
export function keyIndexOf(topic: {
  readonly configs: TopicConfigs;
  readonly isReadByKey?: boolean;
}): KeyIndexSetting | undefined {
  const value = topic.configs['key.index'];
  if (value === 'on' || value === 'off') return value;
  return topic.isReadByKey ? 'on' : undefined;
}

/** A negative value means no limit. */
export interface RetentionLimits {
  readonly ms: number;
  readonly size: number;
}

/** The configs of a topic with tiered storage. Unlike `TopicSettings`, they are not stored with the log. */
export interface TieringSettings {
  readonly retention: RetentionLimits;
  readonly localRetention: RetentionLimits;
  readonly isCopyDisabled: boolean;
}

export function isTiered(configs: TopicConfigs): boolean {
  return configs['remote.storage.enable'] === 'true';
}

export function tieringOf(configs: TopicConfigs, defaults: TopicDefaults): TieringSettings | undefined {
  if (!isTiered(configs)) return undefined;
  const text = (key: TopicConfigKey) => effectiveConfig(configs, key, defaults);
  const deletes = listOf(text('cleanup.policy')).includes('delete');
  const total = (key: TopicConfigKey) => (deletes ? numberOf(text(key)) : -1);
  // As in Kafka, a local retention of -2 means the same as the total retention.
  const local = (key: 'retention.ms' | 'retention.bytes') => numberOf(text(text(`local.${key}`) === '-2' ? key : `local.${key}`));
  return {
    retention: { ms: total('retention.ms'), size: total('retention.bytes') },
    localRetention: { ms: local('retention.ms'), size: local('retention.bytes') },
    isCopyDisabled: text('remote.log.copy.disable') === 'true',
  };
}

/** Clamps to the largest safe integer. No real age or size reaches it: it is 285,000 years or 8 PiB. */
function numberOf(value: string): number {
  const number = BigInt(value);
  return number > BigInt(Number.MAX_SAFE_INTEGER) ? Number.MAX_SAFE_INTEGER : Number(number);
}

export function areSameSettings(a: CompleteSettings, b: CompleteSettings): boolean {
  return (Object.keys(logDefaults) as (keyof CompleteSettings)[]).every((key) => a[key] === b[key]);
}

/**
 * Whether the topic is a read-only copy of another cluster's topic, with the same offsets, kept by a mirror in `link` mode. It
 * stops being one when an operator promotes it, which makes it writable.
 */
export const isMirror = (configs: TopicConfigs) => configs['mirror.link'] === 'true' && configs['read.only'] === 'true';

const dataConfigs: readonly TopicConfigKey[] = [
  'cleanup.policy',
  'delete.retention.ms',
  'max.compaction.lag.ms',
  'max.message.bytes',
  'message.timestamp.after.max.ms',
  'min.cleanable.dirty.ratio',
  'min.compaction.lag.ms',
  'retention.bytes',
  'retention.ms',
  'segment.bytes',
  'segment.ms',
];

/**
 * The configs that a mirror takes from its source: those that describe the data. Durability, replication, throttles and tiering
 * belong to each cluster. A mirror in `link` mode imports the source's batches unchanged, and takes more configs. One in
 * `aggregate` mode writes the records as an ordinary producer, so those further configs would reject or change them: a limit on
 * timestamp age, for example, would reject old records.
 */
export const copiedConfigs: Readonly<Record<MirrorMode, readonly TopicConfigKey[]>> = {
  aggregate: dataConfigs,
  link: [
    ...dataConfigs,
    'compression.type',
    'compression.gzip.level',
    'compression.lz4.level',
    'compression.zstd.level',
    'key.partitioner',
    'key.ttl.ms',
    'message.timestamp.before.max.ms',
    'message.timestamp.type',
  ],
};
