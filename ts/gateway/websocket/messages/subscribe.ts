import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { topicIdBytes } from '@millrace/protocol/ids';
import type { SubscribeResponse, SubscribeRequest as WireRequest } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { parseFilter } from '@millrace/protocol/record-filter';
import type { Access } from '../../authorization/access.js';
import { senderOf } from '../../requests/scheduler.js';
import { type Selection, selectionOf } from '../../subscriptions/selection.js';
import type { Subscribed, SubscribeRequest } from '../../subscriptions/subscription.js';
import type { MessageHandler } from './handler.js';
import { isolationOf, startOf } from './starts.js';

export const subscribe: MessageHandler<'subscribe'> = (context, requestId, body, access) => {
  const selection = authorizedSelection(body, access);
  const request = selection.ok ? requestOf(body, selection.value) : selection;
  if (!request.ok) return context.fail(requestId, request.error);
  const { principal } = access.requester;
  const subject = principal.visitor === undefined ? undefined : senderOf(principal);
  context.subscriptions.subscribe({ ...request.value, subject }, (result) => {
    if (result.ok) context.respondImmediately(requestId, { subscribe: wireReply(body.subscriptionId, result.value) });
    else context.fail(requestId, result.error);
  });
};

function authorizedSelection(body: WireRequest, access: Access): Result<Selection | undefined, Failure> {
  const requested = parseFilter({ keys: body.filter?.keys ?? undefined, headers: body.filter?.headers ?? [] });
  const filter = requested.ok ? access.checkFiltered(body.topic, requested.value) : requested;
  if (!filter.ok) return filter;
  if (body.latestValues && isolationOf(body.isolation) !== 'read_committed')
    return failed({ error: 'invalid-request', message: 'latest values need the isolation level read_committed' });
  return selectionOf(filter.value, body.latestValues?.intervalMs, body.sampleMs);
}

function requestOf(body: WireRequest, selection: Selection | undefined): Result<SubscribeRequest, Failure> {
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
    selection,
    isTagged: body.tagPushes,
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

export const credit: MessageHandler<'credit'> = (context, _requestId, { subscriptionId, size, flush }) => {
  context.subscriptions.addCredit(subscriptionId, size);
  if (flush) context.subscriptions.flush(subscriptionId);
};

export const unsubscribe: MessageHandler<'unsubscribe'> = (context, requestId, { subscriptionId }) => {
  // An unknown id is not an error, because the subscription may have just ended on its own.
  context.subscriptions.unsubscribe(subscriptionId);
  context.respond(requestId, { unsubscribe: {} });
};
