// Decides which configs a mirror gives to its local copy of a topic from another cluster, the source. topic-sync.ts applies them.

import type { MirrorMode } from '@millrace/protocol/admin/mirror';
import { checkTopicConfig, effectiveConfig, type TopicConfigs, type TopicDefaults } from '@millrace/protocol/topic-config';
import { copiedConfigs } from '../../../model/config/topic-settings.js';
import type { SourceConfigs } from '../source/admin.js';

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

/** A compacted topic is always copied whole, because the current value of a key may be in a very old record. */
export const isCompacted = (source: SourceConfigs) => source.get('cleanup.policy')?.value.includes('compact') === true;

/**
 * The source's configs, with a retention of at most `keepMs`. Retention deletes whole segments, so `segment.ms` is limited to a
 * quarter of that.
 */
export function keepingOnly(keepMs: number | undefined, source: SourceConfigs): SourceConfigs {
  if (keepMs === undefined || isCompacted(source)) return source;
  const atMost = (key: string, limit: number) => {
    const value = Number(source.get(key)?.value ?? -1);
    return [key, { value: String(value < 0 ? limit : Math.min(value, limit)), isExplicit: true }] as const;
  };
  return new Map([...source, atMost('retention.ms', keepMs), atMost('segment.ms', Math.ceil(keepMs / 4))]);
}
