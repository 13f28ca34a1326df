import { failed, ok, type Result } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { type Decoded, mapLazily, noTopicId } from '@millrace/protocol/kafka/field';
import { createTopics } from '@millrace/protocol/kafka/schema/19-create-topics';
import { actions } from '@millrace/protocol/security/actions';
import { checkTopicConfigs } from '@millrace/protocol/topic-config';
import type { Assignments } from '../../../model/config/topic-changes.js';
import type { NewTopic, TopicRoute } from '../../../model/ports.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { mapBoundedAsync } from '../../operations/map-bounded.js';
import { topicEntries } from './config-entries.js';
import { distinct } from './distinct.js';
import { apiHandler, type RequestContext } from './handler.js';
import { type Outcome, outcomeOf, rejected, succeeded } from './outcome.js';

type Request = Decoded<typeof createTopics.request.fields>;
type RequestedTopic = Request['topics'][number];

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

function newTopicOf(requested: RequestedTopic): Result<NewTopic, Outcome> {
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
    return failed(
      rejected(
        'INVALID_REQUEST',
        'Both numPartitions or replicationFactor and replicasAssignments were set. Both cannot be used at the same time.',
      ),
    );
  }
  const assignments = assignmentsOf(requested);
  return assignments.ok ? ok({ name, configs: configs.value, assignments: assignments.value }) : assignments;
}

function configsOf({ configs }: RequestedTopic): Result<Readonly<Record<string, string>>, Outcome> {
  const empty = configs.find(({ value }) => value === null);
  if (empty !== undefined) return failed(rejected('INVALID_CONFIG', `Null value not supported for topic configs: ${empty.name}`));
  return ok(Object.fromEntries(configs.map(({ name, value }) => [name, value ?? ''])));
}

/** Returns the replica assignments in partition order. They must cover every partition from 0, with no gaps. */
function assignmentsOf({ assignments }: RequestedTopic): Result<Assignments, Outcome> {
  const byPartition: (readonly number[])[] = [];
  for (const { partitionIndex, brokerIds } of [...assignments].sort((one, other) => one.partitionIndex - other.partitionIndex)) {
    if (partitionIndex !== byPartition.length) {
      return failed(rejected('INVALID_REPLICA_ASSIGNMENT', 'Partitions should be a consecutive 0-based integer sequence.'));
    }
    byPartition.push(brokerIds);
  }
  return ok(byPartition);
}
