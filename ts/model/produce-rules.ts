import { effectiveConfig, listOf, type TopicConfigKey, type TopicConfigs, type TopicDefaults } from './topic-config.js';

/** What a topic asks of those who write to it, looked at where requests come in: its log knows nothing of it. */
export interface ProduceRules {
  /** How far behind and ahead of the clock a producer's timestamps may be. Infinite: no limit, and where the log stamps, both. */
  readonly timestampBeforeMaxMs: number;
  readonly timestampAfterMaxMs: number;
  /** Compaction keeps the last record of each key: one without could never go, nor be told from others. */
  readonly needsKeys: boolean;
  /** Absent: batches stay as their producer compressed them. */
  readonly compression?: TopicCompression;
}

export interface TopicCompression {
  /** As batches number it. */
  readonly id: number;
  /** Of gzip and zstd. */
  readonly level: number;
}

/** By their numbers. */
const compressions = ['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'];

export function produceRulesOf(configs: TopicConfigs, defaults: TopicDefaults): ProduceRules {
  const text = (key: TopicConfigKey) => effectiveConfig(configs, key, defaults);
  const isStamped = text('message.timestamp.type') === 'LogAppendTime';
  const limit = (key: TopicConfigKey) => (isStamped ? Number.POSITIVE_INFINITY : limitOf(text(key)));
  return {
    timestampBeforeMaxMs: limit('message.timestamp.before.max.ms'),
    timestampAfterMaxMs: limit('message.timestamp.after.max.ms'),
    needsKeys: listOf(text('cleanup.policy')).includes('compact'),
    ...compressionOf(text),
  };
}

function compressionOf(text: (key: TopicConfigKey) => string): Pick<ProduceRules, 'compression'> {
  const name = text('compression.type');
  const id = compressions.indexOf(name);
  if (id < 0) return {};
  const level = name === 'gzip' || name === 'zstd' ? Number(text(`compression.${name}.level`)) : 0;
  return { compression: { id, level } };
}

/** Beyond what a number holds exactly there is no time that a batch can claim. */
function limitOf(value: string): number {
  const limit = Number(value);
  return limit > Number.MAX_SAFE_INTEGER ? Number.POSITIVE_INFINITY : limit;
}
