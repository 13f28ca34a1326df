// Handlers of the WebSocket requests that commit and fetch a group's offsets. `sendOffsets` commits them as part of a
// transaction.

import { failed, ok, type Result } from '@millrace/common/result';
import type { PartitionSelection } from '@millrace/protocol/admin/group-status';
import type { Failure } from '@millrace/protocol/errors';
import { topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { CommitOffsetsRequest, TopicPartitions } from '@millrace/protocol/proto/generated/messages';
import type { CommitGroupOffsets, GroupOffset } from '../../../model/groups/group-calls.js';
import { ofVisibleTopics, withoutTopicNames } from '../../authorization/web-rules.js';
import type { Routing } from '../../partitions/routing.js';
import { onPartitions } from '../../requests/queue.js';
import type { MessageHandler } from './handler.js';
import { identityOf, missingProducer } from './transactions.js';

export const commitOffsets: MessageHandler<'commitOffsets'> = (context, requestId, body) => {
  const commit = commitOf(context.operations.routing, body);
  if (!commit.ok) return context.fail(requestId, commit.error);
  context.operations.groupOffsets.commit(commit.value, (result) => {
    if (result.ok) context.respond(requestId, { commitOffsets: {} });
    else context.fail(requestId, result.error);
  });
};

export const sendOffsets: MessageHandler<'sendOffsets'> = (context, requestId, body) => {
  if (body.producer === null) return context.fail(requestId, missingProducer);
  const commit = commitOf(context.operations.routing, body);
  if (!commit.ok) return context.fail(requestId, commit.error);
  const producer = { transactionalId: body.transactionalId, ...identityOf(body.producer) };
  context.operations.groupOffsets.commit({ ...commit.value, producer }, (result) => {
    if (result.ok) context.respond(requestId, { sendOffsets: {} });
    else context.fail(requestId, result.error);
  });
};

export const fetchOffsets: MessageHandler<'fetchOffsets'> = (context, requestId, { groupId, topics }, access) => {
  const { routing, groupOffsets } = context.operations;
  const partitionsCount = topics.reduce(
    (sum, { topic, partitions }) => sum + (partitions.length || (routing.topic(topic)?.partitions.length ?? 0)),
    0,
  );
  const fetch = (done: (result: Result<readonly GroupOffset[], Failure>) => void) =>
    groupOffsets.fetch({ groupId, topics: selectionOf(topics) }, done);
  onPartitions(topics.length === 0 ? Number.POSITIVE_INFINITY : partitionsCount, fetch, (result) => {
    if (!result.ok) return context.fail(requestId, withoutTopicNames(access, result.error));
    const offsets = [];
    for (const { topic, partition, offset, leaderEpoch } of ofVisibleTopics(access, result.value)) {
      const topicId = routing.topic(topic)?.topicId;
      // This node's metadata may be behind the coordinator's. The request then fails instead of leaving the offset out, which
      // would make the consumer start over.
      if (topicId === undefined) return context.fail(requestId, { error: 'unknown-topic' });
      offsets.push({ topic, partition, position: { topicId: topicIdBytes(topicId), offset, leaderEpoch } });
    }
    context.respond(requestId, { fetchOffsets: { offsets } });
  });
};

/** On the wire, an empty list selects everything. */
function selectionOf(topics: readonly TopicPartitions[]): readonly PartitionSelection[] | undefined {
  if (topics.length === 0) return undefined;
  return topics.map(({ topic, partitions }) => ({ topic, partitions: partitions.length === 0 ? undefined : partitions }));
}

function commitOf(routing: Routing, body: CommitOffsetsRequest): Result<CommitGroupOffsets, Failure> {
  const { groupId, memberId, memberEpoch } = body;
  if (groupId === '') return failed({ error: 'invalid-request', message: 'the group ID is empty' });
  const offsets: GroupOffset[] = [];
  for (const { topic, partition, position } of body.offsets) {
    if (position === null) return failed({ error: 'invalid-request', message: `${topic}-${partition} has no position` });
    const currentId = routing.topic(topic)?.topicId;
    if (position.topicId.length > 0 && currentId !== undefined && topicIdOf(position.topicId) !== currentId) {
      const message = `the offsets belong to an earlier topic named '${topic}'`;
      return failed({ error: 'stale-topic-id', message, retry: 'never' });
    }
    const leaderEpoch = position.leaderEpoch ?? undefined;
    if (leaderEpoch !== undefined && leaderEpoch >= 2 ** 31)
      return failed({ error: 'invalid-request', message: `the leader epoch of ${topic}-${partition} must be below 2^31` });
    offsets.push({ topic, partition, offset: position.offset as Offset, leaderEpoch });
  }
  return ok({ groupId, offsets, member: memberId === '' ? undefined : { memberId, memberEpoch } });
}
