import { worstHealth } from '@millrace/protocol/admin/cluster-status';
import { replicationFactorOf } from '@millrace/protocol/admin/reassignment';
import { actions } from '@millrace/protocol/security/actions';
import { partitionStatus } from '../../model/cluster-health.js';
import type { TopicRoute } from '../../model/ports.js';
import { auditedCommands } from '../authorization/audited-commands.js';
import { visibleConfigs, visibleTopics } from '../authorization/web-rules.js';
import { describeTopic } from '../operations/describe-topic.js';
import { configChangeOf, isFlag, isNonNegativeInteger, jsonBody, stringMap, unknownField } from './body.js';
import type { HttpResponse } from './message.js';
import { badRequest, failure, json } from './responses.js';
import { type Route, topicParameter } from './route.js';
import { arrayOf, health, integer, integers, objectOf, partitionStatusFields, string } from './schemas.js';

const invalidValidateOnly = 'validateOnly must be true or false';
const configs = { type: 'object', additionalProperties: { type: 'string' }, description: 'Topic configs, by their Kafka names' };

const topicFields = {
  name: string,
  topicId: string,
  durability: { enum: ['fsync', 'buffered'] },
  ...integers('replicationFactor', 'minInSyncReplicas'),
  health: { ...health, description: 'The health of its worst partition' },
};

const summarySchema = objectOf({ ...topicFields, partitions: integer });

const partitionSchema = {
  ...objectOf({
    ...partitionStatusFields,
    ...integers('logStart', 'lastStable', 'highWatermark', 'size', 'segments'),
    followers: arrayOf(objectOf(integers('nodeId', 'lag'))),
    compaction: objectOf({ ...integers('cleanedOffset', 'dirtySize'), isUncleanable: { type: 'boolean' } }),
    tiering: objectOf(integers('localStartOffset', 'remoteEndOffset', 'remoteSize', 'uploadLagSize')),
  }),
  description:
    'Offsets, sizes and followers are absent if the partition has no leader, or if its leader did not respond. Only compacted topics have compaction, and only tiered ones have tiering',
};

const summaryOf = (topic: TopicRoute) => ({
  name: topic.name,
  topicId: topic.topicId,
  durability: topic.durability,
  partitions: topic.partitions.length,
  replicationFactor: topic.partitions[0] && replicationFactorOf(topic.partitions[0]),
  minInSyncReplicas: topic.minInSyncReplicas,
  health: worstHealth(topic.partitions.map((route) => partitionStatus(topic, route))),
});

export const listTopics: Route = {
  method: 'GET',
  path: '/api/v1/topics',
  isForApplications: true,
  summary: 'List the topics',
  access: 'per-resource',
  replies: {
    200: {
      description: 'The topics',
      schema: { type: 'object', properties: { topics: { type: 'array', items: summarySchema } } },
    },
  },
  handle: ({ operations, access }) =>
    json(200, { topics: visibleTopics(access, [...operations.routing.view.topics()]).map(summaryOf) }),
};

export const createTopic: Route = {
  method: 'POST',
  path: '/api/v1/topics',
  summary: 'Create a topic',
  access: 'per-resource',
  body: {
    'application/json': {
      type: 'object',
      required: ['name'],
      properties: {
        name: { type: 'string' },
        partitions: { type: 'integer', minimum: 1 },
        replicationFactor: { type: 'integer', minimum: 1 },
        configs,
        validateOnly: { type: 'boolean' },
      },
    },
  },
  replies: {
    201: { description: 'Created', schema: summarySchema },
    200: { description: 'Validation succeeded; nothing was created', schema: summarySchema },
  },
  handle: async ({ operations, access }, request) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const { name, partitions, replicationFactor, validateOnly } = body.value;
    const unknown = unknownField(body.value, ['name', 'partitions', 'replicationFactor', 'configs', 'validateOnly']);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const settings = stringMap(body.value['configs'] ?? {});
    if (typeof name !== 'string') return badRequest('name is missing');
    if (settings === undefined) return badRequest('configs must be an object with string values');
    if (
      (partitions !== undefined && !isNonNegativeInteger(partitions)) ||
      (replicationFactor !== undefined && !isNonNegativeInteger(replicationFactor))
    ) {
      return badRequest('partitions and replicationFactor must be non-negative integers');
    }
    if (!isFlag(validateOnly)) return badRequest(invalidValidateOnly);
    const denial = access.check(actions.createTopic(name));
    if (denial !== undefined) return failure(denial);
    const topic = {
      name,
      configs: settings,
      ...(partitions === undefined ? {} : { partitions }),
      ...(replicationFactor === undefined ? {} : { replicationFactor }),
    };
    const result = await auditedCommands(operations.commands, access).createTopic(topic, validateOnly === true);
    return result.ok ? json(validateOnly === true ? 200 : 201, summaryOf(result.value)) : failure(result.error);
  },
};

export const getTopic: Route = {
  method: 'GET',
  path: '/api/v1/topics/{topic}',
  isForApplications: true,
  summary: 'Describe a topic: its configs, and the leaders, replicas, offsets and sizes of its partitions',
  access: ({ topic = '' }) => [actions.describeTopic(topic)],
  parameters: [topicParameter],
  replies: {
    200: {
      description: 'The topic',
      schema: objectOf({ ...topicFields, partitions: arrayOf(partitionSchema), configs: arrayOf({ type: 'object' }) }),
    },
    404: { description: 'The topic does not exist' },
  },
  handle: ({ operations, access }, _request, { topic = '' }) =>
    new Promise<HttpResponse>((resolve) => {
      describeTopic(operations, topic, (result) => {
        if (!result.ok) return resolve(failure(result.error));
        const partitions = result.value.topic.partitions.map((route) => {
          const { segmentsCount, ...usage } = result.value.usage.get(route.partition) ?? { segmentsCount: undefined };
          return { ...partitionStatus(result.value.topic, route), ...usage, segments: segmentsCount };
        });
        resolve(
          json(200, { ...summaryOf(result.value.topic), partitions, configs: visibleConfigs(access, operations.node, topic) }),
        );
      });
    }),
};

export const alterTopic: Route = {
  method: 'PATCH',
  path: '/api/v1/topics/{topic}',
  summary: 'Change the configs of a topic or add partitions',
  access: 'per-resource',
  parameters: [topicParameter],
  body: {
    'application/json': {
      type: 'object',
      properties: {
        set: configs,
        reset: { type: 'array', items: { type: 'string' }, description: 'Configs to reset to their defaults' },
        partitions: { type: 'integer', description: 'The new total number of partitions' },
        validateOnly: { type: 'boolean' },
      },
    },
  },
  replies: { 200: { description: 'Changed', schema: summarySchema }, 404: { description: 'The topic does not exist' } },
  handle: async ({ operations, access }, request, { topic = '' }) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const { partitions, validateOnly } = body.value;
    const unknown = unknownField(body.value, ['set', 'reset', 'partitions', 'validateOnly']);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const change = configChangeOf(body.value);
    if (!change.ok) return badRequest(change.error);
    const { set, reset } = change.value;
    if (partitions !== undefined && !isNonNegativeInteger(partitions))
      return badRequest('partitions must be a non-negative integer');
    if (!isFlag(validateOnly)) return badRequest(invalidValidateOnly);
    const isDryRun = validateOnly === true;
    const changesConfigs = Object.keys(set).length > 0 || reset.length > 0;
    const denial = access.checkAll([
      // The response describes the topic, even if nothing is changed.
      partitions === undefined ? actions.describeTopic(topic) : actions.addPartitions(topic),
      ...(changesConfigs ? [actions.alterTopicConfigs(topic)] : []),
    ]);
    if (denial !== undefined) return failure(denial);
    const commands = auditedCommands(operations.commands, access);
    if (partitions !== undefined) {
      // Validate the partition count first, so that a rejected request changes nothing.
      const validated = await commands.addPartitions(topic, partitions, true);
      if (!validated.ok) return failure(validated.error);
    }
    if (changesConfigs) {
      const altered = await commands.alterTopic(topic, { set, reset }, isDryRun);
      if (!altered.ok) return failure(altered.error);
    }
    if (partitions !== undefined && !isDryRun) {
      const grown = await commands.addPartitions(topic, partitions, false);
      if (!grown.ok) return failure(grown.error);
    }
    const now = operations.routing.topic(topic);
    return now === undefined ? failure({ error: 'unknown-topic' }) : json(200, summaryOf(now));
  },
};

export const deleteTopic: Route = {
  method: 'DELETE',
  path: '/api/v1/topics/{topic}',
  summary: 'Delete a topic and all of its records',
  access: ({ topic = '' }) => [actions.deleteTopic(topic)],
  parameters: [topicParameter],
  replies: {
    200: { description: 'Deleted', schema: { type: 'object', properties: { topicId: { type: 'string' } } } },
    404: { description: 'The topic does not exist' },
  },
  handle: async ({ operations, access }, _request, { topic = '' }) => {
    const result = await auditedCommands(operations.commands, access).deleteTopic(topic);
    return result.ok ? json(200, { topicId: result.value }) : failure(result.error);
  },
};
