import { isInternalTopic } from '../../model/internal-topics.js';
import type { TopicRoute } from '../../model/ports.js';
import type { ProduceOrder, TopicOrder } from '../../native/express.js';

/** What is decided once about requests for a topic. Undefined: this node serves none of its partitions. */
export function orderOf(topic: TopicRoute, batchSizeMax: number): TopicOrder | undefined {
  if (topic.partitions.every(({ handle }) => handle < 0)) return undefined;
  const partitions = topic.partitions.flatMap(({ shard, handle, leaderEpoch }) => [shard, handle, leaderEpoch]);
  const order = { topic: topic.topicId, name: topic.name, partitions };
  const produce = produceOrderOf(topic, batchSizeMax);
  return produce === undefined ? order : { ...order, produce };
}

/** Undefined: each of its batches is looked at, or refused. */
function produceOrderOf(topic: TopicRoute, nodeMax: number): ProduceOrder | undefined {
  const { name, batchSizeMax, isLogAppendTime, rules, partitions } = topic;
  if (partitions.some(({ produceRefusal }) => produceRefusal !== undefined)) return undefined;
  const { needsKeys, timestampBeforeMaxMs, timestampAfterMaxMs, compression } = rules;
  const looksAtRecords = needsKeys || timestampBeforeMaxMs !== Number.POSITIVE_INFINITY;
  if (looksAtRecords || isInternalTopic(name)) return undefined;
  const order = { batchSizeMax: Math.min(batchSizeMax, nodeMax), timestampAfterMaxMs, isLogAppendTime };
  return compression === undefined ? order : { ...order, compression: compression.id };
}
