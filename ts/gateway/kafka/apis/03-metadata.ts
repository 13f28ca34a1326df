import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { isInternalTopic, offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import { type Decoded, type Encodable, mapLazily, noTopicId } from '@millrace/protocol/kafka/field';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { actions } from '@millrace/protocol/security/actions';
import type { ClusterView, PartitionRoute, TopicRoute } from '../../../model/ports.js';
import type { InternalTopic } from '../../operations/internal-topic.js';
import { mapBounded, mapInSteps } from '../../requests/map-bounded.js';
import { Brokers } from '../brokers.js';
import { authorizedClusterOperations, authorizedOperationsOn } from './authorized.js';
import { distinct } from './distinct.js';
import { apiHandler, codeOf, type RequestContext } from './handler.js';
import { noTopicNamed, partitionMetadata } from './partitions.js';

/** The result of looking up one requested topic. */
interface TopicLookup {
  readonly name: string | null;
  readonly topicId: TopicId;
  readonly found: TopicRoute | Failure;
}

type Request = Decoded<typeof metadata.request.fields>;
type Response = Encodable<typeof metadata.response.fields>;

export const metadataHandler = apiHandler(metadata, function* (context, request, respond, version) {
  // Version 0 has no null list, so an empty list means all topics.
  const isForAll = request.topics === null || (version === 0 && request.topics.length === 0);
  const requested = isForAll ? undefined : (yield* distinct(request.topics ?? [], requestedTopicKey)).items;
  const respondWith = (lookups: readonly TopicLookup[]) => respond(responseOf(context, request, lookups, version));
  context.failoverWaits.whenSettled(
    (view) => routesOf(view, requested),
    () => {
      if (requested !== undefined) return find(context, requested, request.allowAutoTopicCreation, respondWith);
      const { operations, access } = context;
      mapInSteps(
        [...operations.routing.view.topics()],
        (found) =>
          access.allows(actions.describeTopic(found.name)) ? { name: found.name, topicId: found.topicId, found } : undefined,
        (lookups) => respondWith(lookups.filter((each) => each !== undefined)),
      );
    },
  );
});

/** Returns the key for removing duplicates. If a topic is requested by ID, its name is ignored. */
function requestedTopicKey({ name, topicId }: RequestedTopic): string {
  return name === null || topicId !== noTopicId ? topicId : ` ${name}`;
}

function* routesOf(view: ClusterView, requested: readonly RequestedTopic[] | undefined): Generator<PartitionRoute> {
  const topics = requested?.map(({ name, topicId }) => view.topicById(topicId) ?? view.topic(name ?? '')) ?? view.topics();
  for (const topic of topics) yield* topic?.partitions ?? [];
}

function responseOf(context: RequestContext, request: Request, lookups: readonly TopicLookup[], version: number): Response {
  const { view } = context.operations.routing;
  const brokers = new Brokers(view, context.listener);
  const { access } = context;
  const operationsOn = ({ name, found }: TopicLookup) => {
    const isDenied = 'error' in found && found.error === 'topic-authorization-failed';
    return request.includeTopicAuthorizedOperations && name !== null && !isDenied
      ? authorizedOperationsOn(access, 'topic', name)
      : undefined;
  };
  return {
    brokers: brokers.live,
    clusterId: view.clusterId,
    controllerId: brokers.controllerId,
    topics: mapLazily(lookups, (each) => ({
      ...topicMetadata(each, brokers, view.nodeId, version),
      topicAuthorizedOperations: operationsOn(each),
    })),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations ? authorizedClusterOperations(access) : undefined,
  };
}

interface RequestedTopic {
  readonly topicId: TopicId;
  readonly name: string | null;
}

/** Looks up, and possibly auto-creates, each topic independently, so that one failure does not affect the others. */
function find(
  { operations: { routing, missing, groups, transactions }, access }: RequestContext,
  requested: readonly RequestedTopic[],
  createsMissing: boolean,
  done: (lookups: readonly TopicLookup[]) => void,
): void {
  // As in Kafka, a coordinators' topic is created with its own settings. No other internal topic is created on request.
  const coordinatorTopics = new Map<string, Pick<InternalTopic, 'prepare'>>([
    [offsetsTopic, groups],
    [transactionsTopic, transactions.coordinators.topic],
  ]);
  const lookUp = ({ name, topicId }: RequestedTopic, report: (lookup: TopicLookup) => void) => {
    // Clients that look up a topic by id send an empty name instead of null.
    if (name === null || topicId !== noTopicId) {
      const topic = routing.view.topicById(topicId);
      const denial = topic && access.check(actions.describeTopic(topic.name));
      if (denial !== undefined) return report({ name: null, topicId, found: denial });
      return report({ name: topic?.name ?? null, topicId, found: topic ?? noTopicOf(topicId) });
    }
    const coordinatorTopic = routing.view.autoCreateTopics ? coordinatorTopics.get(name) : undefined;
    const isToBeCreated = createsMissing && (!isInternalTopic(name) || coordinatorTopic !== undefined) && missing.isMissing(name);
    const denial =
      access.check(actions.describeTopic(name)) ??
      (isToBeCreated && routing.view.autoCreateTopics ? access.check(actions.createTopic(name)) : undefined);
    if (denial !== undefined) return report({ name, topicId, found: denial });
    const finish = (failure?: Failure) => report({ name, topicId, found: routing.topic(name) ?? failure ?? noTopicNamed(name) });
    if (!isToBeCreated) return finish();
    const onCreated = (failure: Failure | undefined) => {
      access.recordChange('auto-create-topic', { topic: name }, failure?.error);
      finish(failure !== undefined && isControllerOutage(failure) ? { error: 'leader-not-available' } : failure);
    };
    if (coordinatorTopic !== undefined) return coordinatorTopic.prepare(onCreated);
    const rejection = missing.ensure(name, onCreated);
    if (rejection !== undefined) finish(rejection.error === 'unknown-topic' ? undefined : rejection);
  };
  // All lookups may run at once, because `missing` already limits how many topics are created at a time.
  mapBounded(requested, lookUp, done, requested.length);
}

/** Clients keep asking for a topic that has no leader yet, but some give up on a timeout. */
function isControllerOutage({ error }: Failure): boolean {
  return error === 'no-controller' || error === 'timed-out';
}

function noTopicOf(topicId: TopicId): Failure {
  return topicId === noTopicId ? { error: 'invalid-request' } : { error: 'stale-topic-id' };
}

/** The first version of Metadata in which a topic's name may be null. */
const namelessFrom = 12;

function topicMetadata({ name, topicId, found }: TopicLookup, brokers: Brokers, nodeId: number, version: number) {
  if ('error' in found) {
    const responseName = name ?? (version < namelessFrom ? '' : null);
    return { errorCode: codeOf(found), name: responseName, topicId, isInternal: isInternalTopic(name ?? ''), partitions: [] };
  }
  const partitions = mapLazily(found.partitions, (route) => partitionMetadata(route, brokers, nodeId));
  return { errorCode: 0, name: found.name, topicId: found.topicId, isInternal: isInternalTopic(found.name), partitions };
}
