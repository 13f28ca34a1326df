import { topicIdBytes, topicIdOf } from '../../../model/ids.js';
import type { Offset } from '../../../model/offset.js';
import type { MessageHandler } from './handler.js';
import { identityOf, missingProducer } from './transactions.js';

export const sendOffsets: MessageHandler<'sendOffsets'> = (context, requestId, body) => {
  const { routing, groupOffsets } = context.operations;
  const { transactionalId, producer, groupId } = body;
  if (producer === null) return context.fail(requestId, missingProducer);
  const offsets = [];
  for (const { topic, partition, position } of body.offsets) {
    if (position === null)
      return context.fail(requestId, { error: 'invalid-request', message: `${topic}-${partition} has no position` });
    const currentId = routing.topic(topic)?.topicId;
    if (position.topicId.length > 0 && currentId !== undefined && topicIdOf(position.topicId) !== currentId) {
      const message = `the offsets belong to an earlier topic named '${topic}'`;
      return context.fail(requestId, { error: 'stale-topic-id', message, retry: 'never' });
    }
    offsets.push({ topic, partition, offset: position.offset as Offset, leaderEpoch: position.leaderEpoch ?? undefined });
  }
  groupOffsets.commit({ groupId, offsets, producer: { transactionalId, ...identityOf(producer) } }, (result) => {
    if (result.ok) context.respond(requestId, { sendOffsets: {} });
    else context.fail(requestId, result.error);
  });
};

export const fetchOffsets: MessageHandler<'fetchOffsets'> = (context, requestId, { groupId }) => {
  const { routing, groupOffsets } = context.operations;
  groupOffsets.fetch({ groupId }, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const offsets = [];
    for (const { topic, partition, offset, leaderEpoch } of result.value) {
      const topicId = routing.topic(topic)?.topicId;
      // This node's metadata may be behind the coordinator's. Without the offset, the consumer would start over.
      if (topicId === undefined) return context.fail(requestId, { error: 'unknown-topic' });
      offsets.push({ topic, partition, position: { topicId: topicIdBytes(topicId), offset, leaderEpoch } });
    }
    context.respond(requestId, { fetchOffsets: { offsets } });
  });
};
