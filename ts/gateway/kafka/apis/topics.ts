// Handlers of the APIs that create, change, describe and delete topics.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { type Decoded, type Encodable, mapLazily, noTopicId } from '@millrace/protocol/kafka/field';
import {
  createPartitions,
  createTopics,
  deleteRecords,
  deleteTopics,
  describeTopicPartitions,
} from '@millrace/protocol/kafka/schema/topics';
import { type Offset, offset as offsetOf } from '@millrace/protocol/offset';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { checkTopicConfigs } from '@millrace/protocol/topic-config';
import type { NewTopic } from '../../../model/cluster.js';
import type { Assignments } from '../../../model/config/topic-changes.js';
import type { TopicRoute } from '../../../model/ports.js';
import type { Access } from '../../authorization/access.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { deleteRecords as deleteRecordsOperation } from '../../operations/delete-records.js';
import type { Routing } from '../../partitions/routing.js';
import { mapBoundedAsync } from '../../requests/map-bounded.js';
import { Brokers } from '../brokers.js';
import { authorizedOperationsOn } from './authorized.js';
import { topicEntries } from './config-entries.js';
import { distinct } from './distinct.js';
import { eachAllowedPartition } from './each-partition.js';
import { apiHandler, codeOf, type Outcome, outcomeOf, type RequestContext, rejected, succeeded } from './handler.js';
import { isLedElsewhere, notLeader, routeIn } from './leadership.js';
import { noTopicNamed, partitionMetadata } from './partitions.js';

type CreateRequest = Decoded<typeof createTopics.request.fields>;
type TopicToCreate = CreateRequest['topics'][number];

export const createTopicsHandler = apiHandler(
  createTopics,
  function* ({ operations, access }, { topics, validateOnly }, respond) {
    const { items: distinctTopics, duplicates } = yield* distinct(topics, ({ name }) => name);
    const created = mapBoundedAsync(distinctTopics, async (requested) => {
      const { name } = requested;
      if (duplicates.has(name)) return { name, ...rejected('INVALID_REQUEST', 'Duplicate topic name.') };
      const denial = access.check(actions.createTopic(name));
      if (denial !== undefined) return { name, ...outcomeOf(denial) };
      const topic = newTopicOf(requested);
      if (!topic.ok) return { name, ...topic.error };
      const result = await auditedCommands(operations.commands, access).createTopic(topic.value, validateOnly);
      if (!result.ok) return { name, ...outcomeOf(result.error) };
      return { name, ...succeeded, route: result.value, topic: topic.value };
    });
    const rowOf = (result: Awaited<typeof created>[number]) => {
      if (!('route' in result)) return withDefaultConfigs(result);
      const { name, route, topic } = result;
      const description = descriptionOf(operations, route, topic, validateOnly);
      if (access.allows(actions.describeTopicConfigs(name))) return { name, ...succeeded, ...description };
      const topicConfigErrorCode = kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code;
      return withDefaultConfigs({ name, ...succeeded, topicId: description.topicId, topicConfigErrorCode });
    };
    return created.then((results) => respond({ topics: mapLazily(results, rowOf) }));
  },
);

/** Defaults `configs` to null, meaning unknown, instead of an empty list. */
function withDefaultConfigs<T extends { readonly name: string } & Outcome>(result: T) {
  return { configs: null, ...result };
}

/** Describes the new topic. A topic that was only validated has no id. */
function descriptionOf(
  { routing }: RequestContext['operations'],
  { topicId, partitions }: TopicRoute,
  { configs }: NewTopic,
  validateOnly: boolean,
) {
  const stored = checkTopicConfigs(configs);
  const replicationFactor = partitions[0]?.replicas.length ?? 1;
  return {
    topicId: validateOnly ? noTopicId : topicId,
    numPartitions: partitions.length,
    replicationFactor,
    configs: topicEntries(stored.ok ? stored.value : {}, routing.view.topicDefaults, replicationFactor),
  };
}

function newTopicOf(requested: TopicToCreate): Result<NewTopic, Outcome> {
  const { name, numPartitions, replicationFactor } = requested;
  const configs = configsOf(requested);
  if (!configs.ok) return configs;
  if (requested.assignments.length === 0) {
    return ok({
      name,
      configs: configs.value,
      ...(numPartitions === -1 ? {} : { partitions: numPartitions }),
      ...(replicationFactor === -1 ? {} : { replicationFactor }),
    });
  }
  if (numPartitions !== -1 || replicationFactor !== -1) {
    const message =
      'Both numPartitions or replicationFactor and replicasAssignments were set. Both cannot be used at the same time.';
    return failed(rejected('INVALID_REQUEST', message));
  }
  const assignments = assignmentsOf(requested);
  return assignments.ok ? ok({ name, configs: configs.value, assignments: assignments.value }) : assignments;
}

function configsOf({ configs }: TopicToCreate): Result<Readonly<Record<string, string>>, Outcome> {
  const empty = configs.find(({ value }) => value === null);
  if (empty !== undefined) return failed(rejected('INVALID_CONFIG', `Null value not supported for topic configs: ${empty.name}`));
  return ok(Object.fromEntries(configs.map(({ name, value }) => [name, value ?? ''])));
}

/** Returns the replica assignments in partition order. They must cover every partition from 0, with no gaps. */
function assignmentsOf({ assignments }: TopicToCreate): Result<Assignments, Outcome> {
  const byPartition: (readonly number[])[] = [];
  for (const { partitionIndex, brokerIds } of [...assignments].sort((one, other) => one.partitionIndex - other.partitionIndex)) {
    if (partitionIndex !== byPartition.length) {
      return failed(rejected('INVALID_REPLICA_ASSIGNMENT', 'Partitions should be a consecutive 0-based integer sequence.'));
    }
    byPartition.push(brokerIds);
  }
  return ok(byPartition);
}

interface TopicToDelete {
  readonly name: string | null;
  readonly topicId: TopicId;
}

export const deleteTopicsHandler = apiHandler(deleteTopics, function* (context, request, respond) {
  const { operations, access } = context;
  const { items: requested, duplicates } = yield* distinct(requestedTopics(request), deletionKey);
  const deleted = mapBoundedAsync(requested, async (each) => {
    const { routing } = operations;
    const resolvedName = each.name ?? routing.view.topicById(each.topicId)?.name ?? null;
    const topicId = each.name === null ? each.topicId : (routing.topic(each.name)?.topicId ?? noTopicId);
    const outcome = duplicates.has(deletionKey(each))
      ? rejected('INVALID_REQUEST', 'Duplicate topic name or id.')
      : await deleteOne(context, each, resolvedName);
    const isVisible = resolvedName === null || access.allows(seeTopic(resolvedName));
    return { ...(isVisible ? { name: resolvedName, topicId } : each), ...outcome };
  });
  return deleted.then((responses) => respond({ responses }));
});

/** Older versions list topic names. The latest version lists names or ids. */
function requestedTopics({ topics, topicNames }: Decoded<typeof deleteTopics.request.fields>): readonly TopicToDelete[] {
  return [...topicNames.map((name) => ({ name, topicId: noTopicId })), ...topics];
}

function deletionKey({ name, topicId }: TopicToDelete): string {
  return name === null ? `id ${topicId}` : `name ${name}`;
}

/**
 * The action of learning that a topic exists. It is Describe on the topic, or else `deleteTopic`'s alternative, the permission
 * on the cluster that allows deleting every topic.
 */
function seeTopic(name: string): Action {
  return { ...actions.deleteTopic(name), ...actions.describeTopic(name) };
}

async function deleteOne(
  { operations, access }: RequestContext,
  { name, topicId }: TopicToDelete,
  resolvedName: string | null,
): Promise<Outcome> {
  if (name !== null && topicId !== noTopicId)
    return rejected('INVALID_REQUEST', 'You may not specify both topic name and topic id.');
  if (name === null && topicId === noTopicId) return rejected('INVALID_REQUEST', 'Neither topic name nor id were specified.');
  if (resolvedName === null) return outcomeOf({ error: 'stale-topic-id' });
  // A request by name must not reveal whether that topic exists to a client that may not see it. One by ID cannot.
  const hidden = name === null ? undefined : access.check(seeTopic(name));
  if (hidden !== undefined) return outcomeOf(hidden);
  // As in Kafka, a client that may describe a missing topic learns that it is missing.
  const isMissing = operations.routing.topic(resolvedName) === undefined;
  if (isMissing && !access.allows(actions.deleteTopic(resolvedName))) return outcomeOf({ error: 'unknown-topic' });
  const denial = access.check(actions.deleteTopic(resolvedName));
  if (denial !== undefined) return outcomeOf(denial);
  const commands = auditedCommands(operations.commands, access);
  const result = await (name === null ? commands.deleteTopic(resolvedName, topicId) : commands.deleteTopic(resolvedName));
  return result.ok ? succeeded : outcomeOf(result.error);
}

/** The special offset that deletes all records up to the high watermark. */
const everything = -1;

type DeleteRecordsResponse = Encodable<typeof deleteRecords.response.fields>['topics'][number]['partitions'][number];

function deletionResponse(partitionIndex: number, result: Result<Offset, Failure>): DeleteRecordsResponse {
  return { partitionIndex, lowWatermark: result.ok ? result.value : -1, errorCode: result.ok ? 0 : codeOf(result.error) };
}

export const deleteRecordsHandler = apiHandler(deleteRecords, ({ operations, access }, { topics }, respond) => {
  return eachAllowedPartition(
    topics,
    {
      denialOf: ({ name }) => access.check(actions.deleteRecords(name)),
      denied: ({ partitionIndex }, denial) => deletionResponse(partitionIndex, failed(denial)),
    },
    ({ name }, { partitionIndex, offset }, report: (response: DeleteRecordsResponse) => void) => {
      const onResult = (result: Result<Offset, Failure>) => report(deletionResponse(partitionIndex, result));
      const { view } = operations.routing;
      if (isLedElsewhere(view, routeIn(view, name, partitionIndex))) return onResult(failed(notLeader));
      if (offset < everything) return onResult(failed({ error: 'offset-out-of-range' }));
      const before = offset === everything ? undefined : offsetOf(offset);
      const deletion = { topic: name, partition: partitionIndex, before };
      deleteRecordsOperation(operations.routing, deletion, (result) => {
        access.recordChange('delete-records', deletion, result.ok ? undefined : result.error.error);
        onResult(result);
      });
    },
    (responses) => respond({ topics: topics.map(({ name }, index) => ({ name, partitions: responses[index] ?? [] })) }),
  );
});

export const createPartitionsHandler = apiHandler(
  createPartitions,
  function* ({ operations, access }, { topics, validateOnly }, respond) {
    const { items: distinctTopics, duplicates } = yield* distinct(topics, ({ name }) => name);
    const grown = mapBoundedAsync(distinctTopics, async ({ name, count, assignments }) => {
      if (duplicates.has(name)) return { name, ...rejected('INVALID_REQUEST', 'Duplicate topic name.') };
      const denial = access.check(actions.addPartitions(name));
      if (denial !== undefined) return { name, ...outcomeOf(denial) };
      const replicas = assignments?.map(({ brokerIds }) => brokerIds);
      const result = await auditedCommands(operations.commands, access).addPartitions(name, count, validateOnly, replicas);
      return { name, ...(result.ok ? succeeded : outcomeOf(result.error)) };
    });
    return grown.then((results) => respond({ results }));
  },
);

type DescribeRequest = Decoded<typeof describeTopicPartitions.request.fields>;
type DescribeResponse = Encodable<typeof describeTopicPartitions.response.fields>;
type Topic = DescribeResponse['topics'][number];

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
  { topics: requested, cursor, responsePartitionLimit }: DescribeRequest,
): DescribeResponse {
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
      topics.push(withoutPartitions(name, codeOf(denial ?? noTopicNamed(name))));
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
