// Handlers of the WebSocket requests that start, steer and end pushes to a client.
//
// - A *subscription* gets a topic's batches in order, optionally filtered.
// - A *table* gets the latest record of each key, called its *row*, and then the changes. Its *checkpoint* lets it resume after a
//   reconnect without loading every row again.
// - *Credit* is the number of bytes that the client is ready to receive. Pushes stop when it is used up.
//
// Subscriptions and tables share one space of ids, which the client chooses, and the requests `credit` and `unsubscribe`.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { topicIdBytes } from '@millrace/protocol/ids';
import type {
  StreamRequest,
  SubscribeResponse,
  SubscriptionEvent,
  SubscribeRequest as WireRequest,
} from '@millrace/protocol/proto/generated/messages';
import { type Draft, encodeServerMessage } from '@millrace/protocol/proto/messages';
import { parseFilter } from '@millrace/protocol/record-filter';
import type { Access } from '../../authorization/access.js';
import { senderOf } from '../../requests/scheduler.js';
import type { SubscriberEvent } from '../../subscriptions/ports.js';
import { filterSize, type Selection, selectionOf, tableSelectionOf } from '../../subscriptions/selection.js';
import type { Subscribed, SubscribeRequest } from '../../subscriptions/subscription.js';
import type { ConnectionSubscriptions } from '../../subscriptions/subscriptions.js';
import { Table } from '../../tables/table.js';
import { type MessageHandler, wireError } from './handler.js';
import { isolationOf, startOf } from './starts.js';

/** A checkpoint has at most nine bytes for each partition. A table with a larger one loads from the beginning. */
const checkpointSizeMax = 32 << 10;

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
  return filter.ok ? ok(selectionOf(filter.value, body.sampleMs)) : filter;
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

export const openTable: MessageHandler<'openTable'> = (context, requestId, body, access) => {
  const { subscriptions, tables, operations } = context;
  const { subscriptionId: id, credit } = body;
  const requested = parseFilter({ keys: body.keys ?? undefined, headers: body.stream?.headers ?? [] });
  const stream =
    body.stream === null ? undefined : { ...streamCountsOf(body.stream), isolation: isolationOf(body.stream.isolation) };
  // The request's bytes are valid only until this handler returns.
  const checkpoint = new Uint8Array(body.checkpoint.length > checkpointSizeMax ? [] : body.checkpoint);
  const open = () => {
    const options = stream ? {} : { isCurrentOnly: true, narrows: body.narrowsKeys };
    const filter = requested.ok ? access.checkFiltered(body.topic, requested.value, options) : requested;
    const { intervalMs, last } = stream ? { intervalMs: 0, last: 0 } : body;
    const selection = filter.ok ? tableSelectionOf(filter.value, intervalMs, last) : filter;
    if (!selection.ok) return selection.error;
    const hidesPast = !access.mayRead(body.topic, selection.value.filter, false);
    return tables.open(
      {
        id,
        topic: body.topic,
        selection: selection.value,
        credit,
        checkpoint,
        hidesPast,
        stream,
        onFailed: failureSender(subscriptions, id),
      },
      subscriptions,
    );
  };
  const respond = (failure: Failure | undefined) => {
    if (failure !== undefined) return context.fail(requestId, failure);
    const topic = operations.routing.topic(body.topic);
    context.respond(requestId, {
      openTable: { losesRows: !stream && topic?.losesRows, topicId: topic && topicIdBytes(topic.topicId) },
    });
  };
  const failure = open();
  if (failure?.error !== 'unknown-topic') return respond(failure);
  const rejection = subscriptions.checkId(id);
  if (rejection !== undefined) return respond(rejection);
  // A client gives a table up for good after `unknown-topic`, and the topic may have just been created. So the node brings its
  // metadata up to date and tries again. Meanwhile the id stays reserved, and collects the credit that the client sends.
  const releaseId = subscriptions.reserveId(id);
  operations.leaders.readCurrent(
    () => {
      const addedCredit = releaseId();
      if (addedCredit === undefined) return respond(operations.routing.topic(body.topic) === undefined ? failure : undefined);
      respond(open());
      if (addedCredit !== 0) subscriptions.addCredit(id, addedCredit);
    },
    (synced) => {
      releaseId();
      respond(synced.ok ? undefined : synced.error);
    },
    checkpoint.length + (requested.ok ? filterSize(requested.value) : 0),
  );
};

function streamCountsOf({ firstCount, laterCount, windowMs, sampleMs }: StreamRequest) {
  return { firstCount, laterCount, windowMs: Math.min(windowMs, Number.MAX_SAFE_INTEGER), sampleMs };
}

/** It is made apart from the handler, so that a table does not keep its request in memory. */
const failureSender = (subscriptions: ConnectionSubscriptions, subscriptionId: number) => (failure: Failure) =>
  subscriptions.send(encodeServerMessage({ rows: { subscriptionId, error: wireError(failure) } }));

export const syncTable: MessageHandler<'syncTable'> = (context, requestId, { subscriptionId }) => {
  // An unknown id is not an error, because the table may have just ended.
  const table = context.subscriptions.find(subscriptionId);
  if (table instanceof Table) table.sync();
  context.respond(requestId, { syncTable: {} });
};

export const credit: MessageHandler<'credit'> = (context, _requestId, { subscriptionId, size, withdrawnSize, flush }) => {
  context.subscriptions.addCredit(subscriptionId, size - withdrawnSize);
  if (flush) context.subscriptions.flush(subscriptionId);
};

export const unsubscribe: MessageHandler<'unsubscribe'> = (context, requestId, { subscriptionId }) => {
  // An unknown id is not an error, because the subscription may have just ended on its own.
  context.subscriptions.unsubscribe(subscriptionId);
  context.respond(requestId, { unsubscribe: {} });
};

type EventDetail = Draft<SubscriptionEvent>;

export function wireEvent({ subscriptionId, topicId, partition, detail }: SubscriberEvent, currentId = topicId) {
  return { subscriptionId, topicId: topicIdBytes(topicId), partition, ...wireDetail(detail, topicIdBytes(currentId)) };
}

function wireDetail(detail: SubscriberEvent['detail'], currentId: Uint8Array): EventDetail {
  switch (detail.kind) {
    case 'offset-out-of-range':
      return { offsetOutOfRange: { requestedOffset: detail.requested, offset: detail.offset } };
    case 'truncated':
      return { truncated: { requestedOffset: detail.requested, offset: detail.offset } };
    // The client subscribed with a position in an earlier topic of this name. The subscription is to the current topic.
    case 'recreated':
      return { recreated: { newTopicId: currentId, offset: detail.offset } };
    case 'topic-replaced':
      return { recreated: { newTopicId: topicIdBytes(detail.topicId), offset: detail.offset } };
    case 'added':
      return { added: { offset: detail.offset } };
    case 'deleted':
      return { deleted: {} };
    case 'failed':
      return { failed: { error: wireError(detail.failure) } };
  }
}
