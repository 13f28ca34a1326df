// Handlers of the WebSocket requests that read without a subscription: `fetch` reads one partition from an offset, `history`
// reads a page of a topic's older records, and `listOffsets` finds the offsets for a time or an end of the log.

import type { Failure } from '@millrace/protocol/errors';
import { topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { FetchRequest, FetchResponse } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { parseFilter } from '@millrace/protocol/record-filter';
import { actions } from '@millrace/protocol/security/actions';
import { listOffsets as listOffsetsOperation } from '../../operations/list-offsets.js';
import { type Fetched, fetchPartition } from '../../operations/partition-fetch.js';
import { readHistory } from '../../tables/history.js';
import { invalidRequest, type MessageHandler, tooMuchUnread, wireError } from './handler.js';
import { isolationOf, startOf } from './starts.js';

const waitMsMax = 60_000;

export const fetch: MessageHandler<'fetch'> = (context, requestId, body, access) => {
  const { operations } = context;
  const topicId = topicIdOf(body.topicId);
  if (body.topicId.length > 0 && topicId === undefined)
    return context.fail(requestId, invalidRequest('a topic id must be 16 bytes long'));
  const quotaSizeMax =
    (access.requester.principal.visitor && context.subscriptions.flow.quota?.pushSizeMax) || Number.POSITIVE_INFINITY;
  const request = {
    topic: body.topic,
    partition: body.partition,
    offset: body.offset as Offset,
    sizeMax: Math.min(body.maxBytes || operations.limits.fetchSizeMax, operations.limits.fetchSizeMax, quotaSizeMax),
    sizeMin: body.minBytes,
    waitMs: Math.min(body.maxWaitMs, waitMsMax),
    topicId,
    leaderEpoch: body.leaderEpoch ?? undefined,
    isolation: isolationOf(body.isolation),
  };
  const needed = actions.consume(body.topic);
  let isRevoked = false;
  const stopWatching = access.watch(
    () => [needed],
    () => {
      isRevoked = true;
      stopWatching();
      context.fail(requestId, access.check(needed) as Failure);
    },
  );
  fetchPartition(operations, request, (result) => {
    if (isRevoked) return;
    stopWatching();
    if (result.ok) context.respondWithBatches(requestId, replyTo(body, result.value), result.value.batches);
    else context.fail(requestId, result.error);
  });
};

function replyTo(
  { offset }: FetchRequest,
  { routed, logStart, highWatermark, lastStable, replacedBelow = 0, batches, divergence }: Fetched,
): Draft<FetchResponse> {
  const topicId = topicIdBytes(routed.topic.topicId);
  const reply = {
    topicId,
    logStartOffset: logStart,
    highWatermark,
    lastStableOffset: lastStable,
    replacedBelow,
    nextOffset: batches?.next ?? divergence?.offset ?? offset,
    leaderEpoch: batches?.leaderEpoch ?? routed.route.leaderEpoch,
  };
  if (divergence === undefined) return reply;
  const lost = { requestedOffset: divergence.requested, offset: divergence.offset };
  if (divergence.kind === 'offset-out-of-range') return { ...reply, offsetOutOfRange: lost };
  if (divergence.kind === 'truncated') return { ...reply, truncated: lost };
  return { ...reply, recreated: { newTopicId: topicId, offset: divergence.offset } };
}

export const history: MessageHandler<'history'> = (context, requestId, body, access) => {
  const filter = parseFilter({ keys: body.filter?.keys ?? undefined, headers: body.filter?.headers ?? [] });
  const { topic, limit, partitions, before } = body;
  const request = { topic, limit, partitions, before, topicId: topicIdOf(body.topicId), filter };
  readHistory(context.tables.reads, { ...request, access, flow: context.subscriptions.flow }, (result) => {
    if (!result.ok) context.fail(requestId, result.error);
    else if (context.canSend(result.value.batches.length)) context.respondImmediately(requestId, { history: result.value });
    else context.fail(requestId, tooMuchUnread);
  });
};

export const listOffsets: MessageHandler<'listOffsets'> = (context, requestId, { topic, partitions, at, isolation }) => {
  const start = startOf(at);
  if (!start.ok) return context.fail(requestId, start.error);
  const request = { topic, partitions, at: start.value ?? ({ at: 'end' } as const), isolation: isolationOf(isolation) };
  listOffsetsOperation(context.operations.leaders, request, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const offsets = result.value.offsets.map(({ partition, result: each }) =>
      each.ok ? { partition, ...each.value } : { partition, error: wireError(each.error) },
    );
    context.respond(requestId, { listOffsets: { topicId: topicIdBytes(result.value.topicId), offsets } });
  });
};
