import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { type Decoded, type Encodable, noTopicId } from '@millrace/protocol/kafka/field';
import { describeTopicPartitions } from '@millrace/protocol/kafka/schema/75-describe-topic-partitions';
import { actions } from '@millrace/protocol/security/actions';
import { topicNameError } from '@millrace/protocol/topic-name';
import type { TopicRoute } from '../../../model/ports.js';
import type { Access } from '../../authorization/access.js';
import type { Routing } from '../../routing.js';
import { Brokers } from '../brokers.js';
import { authorizedOperationsOn } from './authorized.js';
import { apiHandler, codeOf } from './handler.js';
import { partitionMetadata } from './partitions.js';

type Request = Decoded<typeof describeTopicPartitions.request.fields>;
type Response = Encodable<typeof describeTopicPartitions.response.fields>;
type Topic = Response['topics'][number];

/** Maximum partitions per response, regardless of the request's limit. */
const partitionsMax = 2000;

export const describeTopicPartitionsHandler = apiHandler(
  describeTopicPartitions,
  ({ operations: { routing }, listener, access }, request, respond) => {
    respond(pageOf(routing, access, new Brokers(routing.view, listener), request));
  },
);

/** Returns one page of topics in name order, from the cursor up to the partition limit. */
function pageOf(
  routing: Routing,
  access: Access,
  brokers: Brokers,
  { topics: requested, cursor, responsePartitionLimit }: Request,
): Response {
  const all =
    requested.length === 0
      ? [...routing.view.topics()].filter(({ name }) => access.allows(actions.describeTopic(name)))
      : requested;
  const names = [...new Set(all.map(({ name }) => name))].sort();
  if (cursor !== null && (cursor.partitionIndex < 0 || (requested.length > 0 && !names.includes(cursor.topicName)))) {
    return { topics: names.map((name) => withoutPartitions(name, kafkaErrors.INVALID_REQUEST.code)) };
  }
  const topics: Topic[] = [];
  let left = Math.max(1, Math.min(partitionsMax, responsePartitionLimit));
  for (const name of cursor === null ? names : names.filter((each) => each >= cursor.topicName)) {
    const first = name === cursor?.topicName ? cursor.partitionIndex : 0;
    if (left === 0) return { topics, nextCursor: { topicName: name, partitionIndex: first } };
    const topic = routing.topic(name);
    const denial = access.check(actions.describeTopic(name));
    if (topic === undefined || denial !== undefined) {
      topics.push(withoutPartitions(name, denial === undefined ? missingTopicCode(name) : codeOf(denial)));
      continue;
    }
    const partitions = topic.partitions.slice(first, first + left);
    const topicAuthorizedOperations = authorizedOperationsOn(access, 'topic', name);
    topics.push({ ...withPartitions({ ...topic, partitions }, brokers, routing.view.nodeId), topicAuthorizedOperations });
    left -= partitions.length;
    const next = first + partitions.length;
    if (next < topic.partitions.length) return { topics, nextCursor: { topicName: name, partitionIndex: next } };
  }
  return { topics };
}

function missingTopicCode(name: string): number {
  const isValidName = isInternalTopic(name) || topicNameError(name) === undefined;
  return codeOf({ error: isValidName ? 'unknown-topic' : 'invalid-topic' });
}

function withPartitions({ name, topicId, partitions }: TopicRoute, brokers: Brokers, nodeId: number): Topic {
  return {
    errorCode: 0,
    name,
    topicId,
    isInternal: isInternalTopic(name),
    partitions: partitions.map((route) => ({
      ...partitionMetadata(route, brokers, nodeId),
      eligibleLeaderReplicas: route.elr,
      lastKnownElr: [],
    })),
  };
}

function withoutPartitions(name: string, errorCode: number): Topic {
  return { errorCode, name, topicId: noTopicId, isInternal: isInternalTopic(name), partitions: [] };
}
