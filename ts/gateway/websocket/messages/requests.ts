// Handlers of the two WebSocket requests behind the SDK's request-reply calls (docs/internals/calls.md). A caller writes a
// request to a topic, and a *server* reads it as a member of a consumer group. With `commitProgress`, a server tells the group's
// coordinator which requests it has started and finished. With `findServer`, a caller asks whether the topic has a server.

import { topicIdOf } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { progressProblem } from '../../../model/groups/request-progress.js';
import { groupFailure } from '../../operations/group-routing.js';
import type { MessageHandler } from './handler.js';

export const commitProgress: MessageHandler<'commitProgress'> = (context, requestId, body) => {
  const { groupRouting, clock } = context.operations;
  const { groupId, memberId, serverId, timeoutMs, topic } = body;
  const topicId = topicIdOf(body.topicId);
  if (topicId === undefined) return context.fail(requestId, { error: 'invalid-request', message: 'a topic id has 16 bytes' });
  const partitions = body.partitions.map(({ partition, next, running, finished }) => ({
    partition,
    next: next === null ? undefined : { offset: next.offset as Offset, leaderEpoch: next.leaderEpoch ?? undefined },
    running,
    finished,
  }));
  const request = { groupId, memberId, serverId, timeoutMs, topic, topicId, partitions };
  const message = progressProblem(request);
  if (message !== undefined) return context.fail(requestId, { error: 'invalid-request', message });
  const receivedMs = clock.monotonicMs();
  groupRouting.forward('commitProgress', request, (result) => {
    if (!result.ok) return context.fail(requestId, groupFailure(result.error));
    const isMember = result.value.isMember && context.members.noteRenewal(groupId, memberId, receivedMs);
    context.respond(requestId, { commitProgress: { ...result.value, isMember } });
  });
};

export const findServer: MessageHandler<'findServer'> = async (context, requestId, { topic }) => {
  const found = await context.operations.requestServers.find(topic);
  if (found.ok) context.respond(requestId, { findServer: found.value });
  else context.fail(requestId, found.error);
};
