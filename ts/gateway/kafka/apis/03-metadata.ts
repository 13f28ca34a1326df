import type { TopicId } from '../../../model/ids.js';
import { isInternalTopic } from '../../../model/internal-topics.js';
import type { Failure, TopicRoute } from '../../../model/ports.js';
import { topicNameError } from '../../../model/topic-name.js';
import { noTopicId } from '../../../wire/kafka/field.js';
import { metadata } from '../../../wire/kafka/schema/03-metadata.js';
import { allClusterOperations, allTopicOperations } from './authorized.js';
import { distinct } from './distinct.js';
import { apiHandler, codeOf, type RequestContext } from './handler.js';
import { partitionMetadata } from './partitions.js';

/** The result of looking up one requested topic. */
interface TopicLookup {
  readonly name: string | null;
  readonly topicId: TopicId;
  readonly found: TopicRoute | Failure;
}

export const metadataHandler = apiHandler(metadata, (context, request, respond, version) => {
  const { routing } = context.operations;
  const { nodeId, clusterId } = routing.view;
  const { host, port } = context.advertised;
  const authorizedOperations = request.includeTopicAuthorizedOperations ? allTopicOperations : undefined;
  const respondWith = (lookups: readonly TopicLookup[]) =>
    respond({
      brokers: [{ nodeId, host, port }],
      clusterId,
      controllerId: nodeId,
      topics: lookups.map((each) => ({
        ...topicMetadata(each, nodeId, version),
        topicAuthorizedOperations: authorizedOperations,
      })),
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations ? allClusterOperations : undefined,
    });
  // Version 0 has no null list, so an empty list means all topics.
  if (request.topics === null || (version === 0 && request.topics.length === 0)) {
    respondWith([...routing.view.topics()].map((topic) => ({ name: topic.name, topicId: topic.topicId, found: topic })));
    return;
  }
  const requested = distinct(request.topics, ({ name, topicId }) => `${topicId} ${name}`);
  find(context, requested, request.allowAutoTopicCreation, respondWith);
});

interface RequestedTopic {
  readonly topicId: TopicId;
  readonly name: string | null;
}

/** Looks up, and possibly auto-creates, each topic independently, so that one failure does not affect the others. */
function find(
  { operations: { routing, missing } }: RequestContext,
  requested: readonly RequestedTopic[],
  createsMissing: boolean,
  done: (lookups: readonly TopicLookup[]) => void,
): void {
  const lookups: TopicLookup[] = [];
  let waiting = 1;
  const completeOne = () => {
    waiting -= 1;
    if (waiting === 0) done(lookups);
  };
  for (const [index, { name, topicId }] of requested.entries()) {
    // Clients that look up a topic by id send an empty name instead of null.
    if (name === null || topicId !== noTopicId) {
      const topic = routing.view.topicById(topicId);
      lookups[index] = { name: topic?.name ?? null, topicId, found: topic ?? noTopicOf(topicId) };
      continue;
    }
    const recordResult = (failure?: Failure) => {
      const topic = routing.topic(name);
      lookups[index] = { name, topicId: noTopicId, found: topic ?? failure ?? noTopicNamed(name) };
    };
    if (!createsMissing || isInternalTopic(name) || !missing.isMissing(name)) {
      recordResult();
      continue;
    }
    waiting += 1;
    const rejection = missing.ensure(name, (failure) => {
      recordResult(failure);
      completeOne();
    });
    if (rejection === undefined) continue;
    recordResult(rejection.error === 'unknown-topic' ? undefined : rejection);
    waiting -= 1;
  }
  completeOne();
}

function noTopicOf(topicId: TopicId): Failure {
  return topicId === noTopicId ? { error: 'invalid-request' } : { error: 'stale-topic-id' };
}

/** Reports an illegal name as invalid, so that the client does not wait for a topic that can never exist. */
function noTopicNamed(name: string): Failure {
  const isValidName = isInternalTopic(name) || topicNameError(name) === undefined;
  return { error: isValidName ? 'unknown-topic' : 'invalid-topic' };
}

/** The first version in which a topic's name may be null. */
const namelessFrom = 12;

function topicMetadata({ name, topicId, found }: TopicLookup, nodeId: number, version: number) {
  if ('error' in found) {
    const responseName = name ?? (version < namelessFrom ? '' : null);
    return { errorCode: codeOf(found), name: responseName, topicId, isInternal: isInternalTopic(name ?? ''), partitions: [] };
  }
  const partitions = found.partitions.map((route) => partitionMetadata(route, nodeId));
  return { errorCode: 0, name: found.name, topicId: found.topicId, isInternal: isInternalTopic(found.name), partitions };
}
