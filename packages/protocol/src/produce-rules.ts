// Derives from a topic's configs what a produced batch must meet: limits on timestamps, whether records need keys or schema IDs,
// and the compression codec. The node enforces these rules when it receives a batch. Streams and Connect use them too, to find a
// record that the topic would reject before they send it.
//
// A *state topic* is a compacted topic with `key.partitioner=murmur2`, in which each key has exactly one partition.

import { filterLimits } from './record-filter.js';
import {
  effectiveConfig,
  isStateTopic,
  listOf,
  type TopicConfigKey,
  type TopicConfigs,
  type TopicDefaults,
} from './topic-config.js';

/** A topic's validation rules for produced batches. The gateway enforces them, and the log is unaware of them. */
export interface ProduceRules {
  /**
   * How far a producer's timestamps may be before and after the broker's clock. Infinity means no limit; both are infinite
   * with LogAppendTime.
   */
  readonly timestampBeforeMaxMs: number;
  readonly timestampAfterMaxMs: number;
  /**
   * True for compacted topics. Compaction keeps the last record of each key, so a record without a key could never be
   * identified or removed.
   */
  readonly needsKeys: boolean;
  /** Whether each key must be in the partition that Kafka's default partitioner gives it, and is limited in size. */
  readonly isStateTopic: boolean;
  /** Absent if neither keys nor values must carry a registered schema ID. */
  readonly schemaIds?: SchemaIdRule;
  /** If absent, batches keep the producer's compression. */
  readonly compression?: TopicCompression;
}

export interface SchemaIdRule {
  readonly ofKeys: boolean;
  readonly ofValues: boolean;
}

export interface TopicCompression {
  /** The codec ID used in batch attributes. */
  readonly id: number;
  /** Compression level, used by gzip and zstd. */
  readonly level: number;
}

/** Codec names, indexed by codec ID. */
export const compressionNames = ['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'];

/** The configs that decide whether a topic accepts a record. */
export const recordLimitConfigs: readonly string[] = [
  'max.message.bytes',
  'cleanup.policy',
  'key.partitioner',
  'message.timestamp.type',
  'message.timestamp.before.max.ms',
  'message.timestamp.after.max.ms',
  'confluent.key.schema.validation',
  'confluent.value.schema.validation',
] satisfies TopicConfigKey[];

export function produceRulesOf(configs: TopicConfigs, defaults: TopicDefaults): ProduceRules {
  const text = (key: TopicConfigKey) => effectiveConfig(configs, key, defaults);
  const isLogAppendTime = text('message.timestamp.type') === 'LogAppendTime';
  const limit = (key: TopicConfigKey) => (isLogAppendTime ? Number.POSITIVE_INFINITY : limitOf(text(key)));
  return {
    timestampBeforeMaxMs: limit('message.timestamp.before.max.ms'),
    timestampAfterMaxMs: limit('message.timestamp.after.max.ms'),
    needsKeys: listOf(text('cleanup.policy')).includes('compact') || isStateTopic(configs),
    isStateTopic: isStateTopic(configs),
    ...compressionOf(text),
    ...schemaIdsOf(text),
  };
}

type RecordRules = Pick<ProduceRules, 'needsKeys' | 'isStateTopic' | 'timestampBeforeMaxMs' | 'timestampAfterMaxMs'>;

/** Returns why a topic would reject a record's key, if it would. */
export function keyProblem(key: Uint8Array | null, rules: RecordRules | undefined): string | undefined {
  if (key === null) return rules?.needsKeys ? 'it has no key, and the topic is compacted' : undefined;
  if (rules?.isStateTopic && key.length > filterLimits.keySizeMax)
    return `its key has ${key.length} bytes, and a state topic's keys may have at most ${filterLimits.keySizeMax}`;
  return undefined;
}

/** Returns why a topic would reject a record's timestamp at the time `now`, if it would. */
export function timestampProblem(timestamp: number, rules: RecordRules | undefined, now: number): string | undefined {
  if (rules === undefined) return undefined;
  const { timestampAfterMaxMs: afterMs, timestampBeforeMaxMs: beforeMs } = rules;
  if (timestamp - now > afterMs)
    return `its timestamp is ${timestamp - now} ms in the future, and message.timestamp.after.max.ms leaves room for ${afterMs}`;
  if (now - timestamp > beforeMs)
    return `its timestamp is ${now - timestamp} ms in the past, and message.timestamp.before.max.ms leaves room for ${beforeMs}`;
  return undefined;
}

function schemaIdsOf(text: (key: TopicConfigKey) => string): Pick<ProduceRules, 'schemaIds'> {
  const ofKeys = text('confluent.key.schema.validation') === 'true';
  const ofValues = text('confluent.value.schema.validation') === 'true';
  return ofKeys || ofValues ? { schemaIds: { ofKeys, ofValues } } : {};
}

function compressionOf(text: (key: TopicConfigKey) => string): Pick<ProduceRules, 'compression'> {
  const name = text('compression.type');
  const id = compressionNames.indexOf(name);
  if (id < 0) return {};
  const level = name === 'gzip' || name === 'zstd' ? Number(text(`compression.${name}.level`)) : 0;
  return { compression: { id, level } };
}

/** Values beyond the safe integer range mean no limit, because no batch can carry such a timestamp. */
function limitOf(value: string): number {
  const limit = Number(value);
  return limit > Number.MAX_SAFE_INTEGER ? Number.POSITIVE_INFINITY : limit;
}

/** A record whose key, or value, has this schema ID. */
export interface SchemaUse {
  readonly index: number;
  readonly isKey: boolean;
  /** A number, or a GUID as 32 hexadecimal digits. Absent if the record has neither. */
  readonly id?: number | string;
}
