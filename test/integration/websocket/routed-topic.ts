import type { TopicId } from '@millrace/protocol/ids';
import { produceRulesOf } from '@millrace/protocol/produce-rules';
import type { PartitionRoute, TopicRoute } from '../../../ts/model/ports.js';

/** Returns a single-partition topic with default settings, whose partition has the given shard handle. */
export function routedTopic(handle: number): { readonly topic: TopicRoute; readonly route: PartitionRoute } {
  const topicId = '0'.repeat(32) as TopicId;
  const route: PartitionRoute = {
    topicId,
    partition: handle,
    shard: 0,
    handle,
    leaderEpoch: 1,
    leader: 1,
    replicas: [1],
    isr: [1],
    elr: [],
  };
  const defaults = { durability: 'fsync', batchSizeMax: 1000, isLogAppendTime: false, rules: produceRulesOf({}, {}) } as const;
  return { topic: { topicId, name: 't', ...defaults, minInSyncReplicas: 1, partitions: [route] }, route };
}
