import { topicIdBytes } from '../../../model/ids.js';
import type { Failure } from '../../../model/ports.js';
import { ok, type Result } from '../../../model/result.js';
import type { SubscribeResponse, SubscribeRequest as WireRequest } from '../../../wire/proto/generated/messages.js';
import type { Draft } from '../../../wire/proto/messages.js';
import type { Subscribed, SubscribeRequest } from '../../subscriptions/subscription.js';
import type { MessageHandler } from './handler.js';
import { isolationOf, startOf } from './starts.js';

export const subscribe: MessageHandler<'subscribe'> = (context, requestId, body) => {
  const request = requestOf(body);
  if (!request.ok) return context.fail(requestId, request.error);
  context.subscriptions.subscribe(request.value, (result) => {
    if (result.ok) context.respondImmediately(requestId, { subscribe: wireReply(body.subscriptionId, result.value) });
    else context.fail(requestId, result.error);
  });
};

function requestOf(body: WireRequest): Result<SubscribeRequest, Failure> {
  const start = startOf(body.start);
  if (!start.ok) return start;
  const partitions: { partition: number; start: SubscribeRequest['start'] | undefined }[] = [];
  for (const named of body.partitions) {
    const partitionStart = startOf(named.start);
    if (!partitionStart.ok) return partitionStart;
    partitions.push({ partition: named.partition, start: partitionStart.value });
  }
  return ok({
    id: body.subscriptionId,
    topic: body.topic,
    partitions,
    start: start.value ?? { at: 'end' },
    credit: body.credit,
    includesNew: body.includeNewPartitions,
    excluded: body.excludedPartitions,
    isolation: isolationOf(body.isolation),
  });
}

function wireReply(subscriptionId: number, { topicId, partitions }: Subscribed): Draft<SubscribeResponse> {
  return {
    subscriptionId,
    topicId: topicIdBytes(topicId),
    partitions: partitions.map(({ partition, offset, logStart, highWatermark, lastStable }) => ({
      partition,
      offset,
      logStartOffset: logStart,
      highWatermark,
      lastStableOffset: lastStable,
    })),
  };
}
