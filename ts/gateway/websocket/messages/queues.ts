// Handlers of the WebSocket requests for *queues*, the SDK's name for share groups (KIP-932). A worker joins a queue, *acquires*
// records, which locks them for it, and acknowledges each one. Its heartbeats list the records that it is working on, so that it
// keeps them when a partition gets a new leader.

import { topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { sessionTimeouts } from '@millrace/protocol/services';
import { acknowledgeTypes, shareLimits } from '@millrace/protocol/shares';
import {
  type DeliveredRange,
  type KeepAlive,
  type PartitionAcknowledgements,
  partitionKeyOf,
  type ShareMember,
} from '../../../model/groups/share-records.js';
import { heldProblem, memberProblem } from '../../operations/share-checks.js';
import { ensureDeadLetterTopic } from '../../queues/dead-letter-topic.js';
import { clientHostOf } from './group-members.js';
import { invalidRequest, limitExceeded, type MessageContext, type MessageHandler, wireError } from './handler.js';
import { startOf } from './starts.js';

const rangesMax = 1_000;

/** Fails the request if the IDs are invalid, and returns whether it has. */
function rejectsMember(context: MessageContext, requestId: number, member: ShareMember): boolean {
  const message = memberProblem(member);
  if (message !== undefined) context.fail(requestId, invalidRequest(message));
  return message !== undefined;
}

export const joinQueue: MessageHandler<'joinQueue'> = async (context, requestId, body, access) => {
  const { groupId, memberId, topics, start: wireStart, deadLetterTopic } = body;
  if (rejectsMember(context, requestId, { groupId, memberId })) return;
  const start = startOf(wireStart);
  if (!start.ok) return context.fail(requestId, start.error);
  if (topics.length === 0) return context.fail(requestId, invalidRequest('a member needs topics'));
  if (start.value?.at === 'offset' || start.value?.at === 'position')
    return context.fail(requestId, invalidRequest('a queue starts at the beginning, the end or a time'));
  const join = {
    groupId,
    memberId,
    topics: [...new Set(topics)],
    start: start.value,
    sessionTimeoutMs: body.sessionTimeoutMs || undefined,
    clientId: context.client ?? '',
    clientHost: clientHostOf(context),
  };
  const prepare = async () =>
    deadLetterTopic === '' ? undefined : ensureDeadLetterTopic(context.operations, access, context.transport, body);
  const failure = await context.queues.join(join, prepare);
  if (failure === undefined) context.respond(requestId, { joinQueue: {} });
  else context.fail(requestId, failure);
};

export const acquire: MessageHandler<'acquire'> = (context, requestId, { memberId, maxRecords, maxWaitMs }) => {
  const { limits, routing } = context.operations;
  const sizeMax = Math.min(limits.fetchSizeMax, shareLimits.sizeMax);
  // Checked beforehand, because giving acquired records back would use up one of their deliveries.
  if (!context.canSend(sizeMax))
    return context.fail(requestId, { error: 'overloaded', message: 'too much unread data is buffered; retry shortly' });
  const groupId = context.queues.groupOf(memberId);
  return context.queues.acquire(memberId, { recordsMax: maxRecords, sizeMax, waitMs: maxWaitMs }).then((acquired) => {
    if (!acquired.ok) return context.fail(requestId, acquired.error);
    const { view } = routing;
    const partitions = acquired.value.map(({ topicId, partition, result }) => ({
      topic: view.topicById(topicId)?.name,
      topicId: topicIdBytes(topicId),
      partition,
      ...(result.ok ? result.value : { error: wireError(result.error) }),
    }));
    const { shareRecordLockDurationMs: lockMs, deadLetterTopic } = view.groupConfigOf(groupId);
    const hasDeadLetterTopic = deadLetterTopic !== undefined;
    context.respond(requestId, { acquire: { partitions, lockMs, hasDeadLetterTopic } });
  });
};

export const acknowledge: MessageHandler<'acknowledge'> = (context, requestId, { groupId, memberId, ranges }) => {
  if (rejectsMember(context, requestId, { groupId, memberId })) return;
  if (ranges.length > rangesMax)
    return context.fail(requestId, limitExceeded(`a request may contain at most ${rangesMax} ranges`));
  const partitions: PartitionAcknowledgements[] = [];
  for (const range of ranges) {
    const topicId = topicIdOf(range.topicId);
    const type = acknowledgeTypes[range.type];
    if (topicId === undefined || type === undefined)
      return context.fail(requestId, invalidRequest('a range needs a topic id of 16 bytes and a type from 0 to 4'));
    const { first, last, delayMs, error, isUnprocessed, isResent } = range;
    const deliveryCount = range.deliveryCount || undefined;
    const offsets = { first: first as Offset, last: last as Offset };
    const acknowledgements = [{ type, delayMs, error: error || undefined, isUnprocessed, deliveryCount, isResent, ...offsets }];
    partitions.push({ topicId, partition: range.partition, acknowledgements });
  }
  context.operations.shares.acknowledge({ groupId, memberId }, partitions, (failures) =>
    context.respond(requestId, {
      acknowledge: { results: failures.map((failure) => ({ error: failure && wireError(failure) })) },
    }),
  );
};

export const queueHeartbeat: MessageHandler<'queueHeartbeat'> = (context, requestId, body) => {
  const { groupId, memberId, partitions } = body;
  const { shares } = context.operations;
  const { minMs, defaultMs, maxMs } = sessionTimeouts;
  const sessionTimeoutMs = Math.max(minMs, Math.min(body.sessionTimeoutMs || defaultMs, maxMs));
  const unreceived = context.queues.heartbeat({ groupId, memberId });
  if (partitions.length > shareLimits.recordsMax)
    return context.fail(requestId, limitExceeded(`a request may contain at most ${shareLimits.recordsMax} partitions`));
  const held = new Map<string, KeepAlive>();
  const keyOf = (each: KeepAlive) => `${partitionKeyOf(each)} ${each.memberId}`;
  for (const [index, each] of partitions.entries()) {
    const topicId = topicIdOf(each.topicId);
    // The fields are copied, because a decoded message inherits those that are 0 from its prototype. `JSON.stringify` would
    // leave them out of the call to a leader on another node.
    const ranges = each.ranges.map(({ first, last, deliveryCount }) => ({ first, last, deliveryCount }) as DeliveredRange);
    if (rejectsMember(context, requestId, { groupId, memberId: each.memberId })) return;
    const request = topicId && { groupId, memberId: each.memberId, topicId, partition: each.partition, sessionTimeoutMs, ranges };
    const isListedOnce = request !== undefined && held.set(keyOf(request), request).size > index;
    const message = isListedOnce ? heldProblem(ranges) : 'a partition needs a topic id of 16 bytes, and may be listed once';
    if (message !== undefined) return context.fail(requestId, invalidRequest(message));
  }
  for (const each of unreceived) {
    const request = { groupId, memberId, ...each, sessionTimeoutMs, ranges: [] };
    if (!held.has(keyOf(request))) held.set(keyOf(request), request);
  }
  shares.keepAlive([...held.values()], (all) => {
    const results = all
      .slice(0, partitions.length)
      .map((each) => (each.ok ? { ranges: each.value } : { error: wireError(each.error) }));
    context.respond(requestId, { queueHeartbeat: { results } });
  });
};

export const leaveQueue: MessageHandler<'leaveQueue'> = async (context, requestId, { groupId, memberId, keepsRecords }) => {
  if (rejectsMember(context, requestId, { groupId, memberId })) return;
  const failure = await context.queues.leave({ groupId, memberId }, keepsRecords ? 'keep' : 'release');
  if (failure === undefined) context.respond(requestId, { leaveQueue: {} });
  else context.fail(requestId, failure);
};
