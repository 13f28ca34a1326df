import type { Failure } from '@millrace/protocol/errors';
import { effectiveConfig, listOf, type TopicConfigs, type TopicDefaults } from '@millrace/protocol/topic-config';
import { isTiered } from '../../model/config/topic-settings.js';
import type { Image } from '../metadata/image.js';
import type { ClusterDefaults } from './decision.js';

const invalid = (message: string): Failure => ({ error: 'invalid-config', message });

/** Checks the tiered storage configs of a topic that changes from `before` to `after`. A new topic had no configs before. */
export function checkTiering(
  image: Image,
  before: TopicConfigs,
  after: TopicConfigs,
  { hasRemoteStorage = false }: Pick<ClusterDefaults, 'hasRemoteStorage'>,
): Failure | undefined {
  if (isTiered(before) && !isTiered(after))
    return invalid(
      'remote.storage.enable cannot be turned off, because the bucket may hold the only copy of some records. Set remote.log.copy.disable=true to stop uploading.',
    );
  if (!isTiered(after)) return undefined;
  if (!isTiered(before) && !hasRemoteStorage)
    return invalid('Tiered storage is disabled in the broker. Start every node with --remote-storage s3://BUCKET/PREFIX first.');
  const defaults = image.topicDefaults;
  if (listOf(effectiveConfig(after, 'cleanup.policy', defaults)).includes('compact'))
    return invalid('Remote log storage is unsupported for compacted topics: remote.storage.enable needs cleanup.policy=delete.');
  return checkLocalLimit(after, 'retention.ms', defaults) ?? checkLocalLimit(after, 'retention.bytes', defaults);
}

function checkLocalLimit(configs: TopicConfigs, key: 'retention.ms' | 'retention.bytes', defaults: TopicDefaults) {
  const total = BigInt(effectiveConfig(configs, key, defaults));
  const local = BigInt(effectiveConfig(configs, `local.${key}`, defaults));
  const exceeds = total >= 0n && (local === -1n || local > total);
  return exceeds ? invalid(`local.${key} (${local === -1n ? 'unlimited' : local}) must not exceed ${key} (${total})`) : undefined;
}
