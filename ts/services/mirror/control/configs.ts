// Which topic configs a copy takes from its source: those that describe the data. Durability, replication, throttles and tiering
// belong to each cluster.

import type { MirrorMode } from '@millrace/protocol/admin/mirror';
import {
  checkTopicConfig,
  effectiveConfig,
  type TopicConfigKey,
  type TopicConfigs,
  type TopicDefaults,
} from '@millrace/protocol/topic-config';
import type { SourceConfigs } from '../source/admin.js';

const common: readonly TopicConfigKey[] = [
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

/** An aggregate produces old records, which the further configs of a link would reject or change. */
export const copiedConfigs: Readonly<Record<MirrorMode, readonly TopicConfigKey[]>> = {
  aggregate: common,
  link: [
    ...common,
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

/**
 * The configs to set so that a local topic behaves like its source. The source's defaults count too: a topic that is kept forever
 * by a broker setting must not get this cluster's retention. Throws if a value is not valid here.
 */
export function configChanges(
  mode: MirrorMode,
  source: SourceConfigs,
  local: TopicConfigs,
  defaults: TopicDefaults,
): TopicConfigs {
  const changes: Record<string, string> = {};
  for (const key of copiedConfigs[mode]) {
    const config = source.get(key);
    if (config === undefined) continue;
    const checked = checkTopicConfig(key, config.value);
    if (!checked.ok) throw new Error(`a config of the source cannot be copied: ${checked.error}`);
    const effective = effectiveConfig(local, key, defaults);
    // The source may still hold batches from before its limit was lowered.
    if (key === 'max.message.bytes' && Number(checked.value) < Number(effective)) continue;
    if (checked.value !== (config.isExplicit ? local[key] : effective)) changes[key] = checked.value;
  }
  return changes;
}
