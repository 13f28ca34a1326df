// Declares the admin API for listing, creating, describing, changing, trimming and deleting topics. The schema builders come from
// schema.ts (imported as `is`), which also explains the fields of an operation.

import { actions } from '../../security/actions.js';
import { describedKinds } from '../../topic-kinds.js';
import { partitionHealths } from '../cluster-status.js';
import * as is from './schema.js';

export const partitionStatus = {
  partition: is.integer(),
  leaderId: is.integer("The leader's node ID, or 0 if the partition has no leader"),
  leaderEpoch: is.integer(),
  replicas: is.nodeIds('Node ids, with the preferred leader first'),
  inSyncReplicas: is.nodeIds(),
  eligibleLeaderReplicas: is.nodeIds('Replicas that are not in sync, but are known to hold every committed record'),
  health: is.oneOf(partitionHealths),
};

const topicFields = {
  name: is.string(),
  topicId: is.string(),
  kind: is.oneOf(describedKinds, 'It follows from the configs. A compacted topic is one that is not a state topic'),
  durability: is.oneOf(['fsync', 'buffered']),
  partitions: is.integer(),
  replicationFactor: is.optional(is.integer()),
  minInSyncReplicas: is.integer(),
  health: is.oneOf(partitionHealths, 'The health of its worst partition'),
};

export const topicSummary = is.named('TopicSummary', {
  ...topicFields,
  partitionStatuses: is.optional(is.array(is.object(partitionStatus), 'Present if the request has includePartitions')),
});

const includePartitions = is.optional(is.boolean('Adds the leader, replicas and health of each partition to the response'));

const force = is.optional(is.boolean('Adds partitions even to a compacted topic, whose deleted keys can then come back'));

const partitionReport = is.named(
  'PartitionReport',
  {
    ...partitionStatus,
    ...is.optionalFields(['logStart', 'lastStable', 'highWatermark', 'size', 'segments', 'keyIndexSize'], is.integer()),
    followers: is.optional(is.array(is.object(is.integers('nodeId', 'lag')))),
    compaction: is.optional(is.object({ ...is.integers('cleanedOffset', 'dirtySize'), isUncleanable: is.boolean() })),
    tiering: is.optional(is.object(is.integers('localStartOffset', 'remoteEndOffset', 'remoteSize', 'uploadLagSize'))),
  },
  'Offsets, sizes and followers are absent if the partition has no leader, or if its leader did not respond',
);

const trimmedPartition = is.named(
  'TrimmedPartition',
  {
    partition: is.integer(),
    ...is.optionalFields(['previousLogStart', 'logStart'], is.integer()),
    error: is.optional(is.failure),
  },
  'A partition has either both offsets or an error',
);

const ofTopic = { parameters: { topic: is.topicName }, errors: { 404: 'The topic does not exist' } };

export const topicOperations: is.AdminOperations = {
  listTopics: {
    route: 'GET /api/v1/topics',
    summary: 'List the topics',
    access: 'per-resource',
    isForApplications: true,
    parameters: { includePartitions },
    response: is.object({ topics: is.array(topicSummary) }),
    signature: 'adapted',
  },
  createTopic: {
    route: 'POST /api/v1/topics',
    summary: 'Create a topic',
    access: 'per-resource',
    parameters: { includePartitions },
    body: is.object({
      name: is.string(),
      partitions: is.optional(is.count()),
      replicationFactor: is.optional(is.count()),
      configs: is.optional(is.configValues),
      validateOnly: is.validateOnly,
    }),
    response: topicSummary,
    status: 201,
    isForApplications: 'websocket',
    signature: 'adapted',
  },
  describeTopic: {
    ...ofTopic,
    route: 'GET /api/v1/topics/{topic}',
    summary: 'Describe a topic: its configs, and the leaders, replicas, offsets and sizes of its partitions',
    access: ({ topic = '' }) => [actions.describeTopic(topic)],
    isForApplications: true,
    response: is.named('TopicReport', {
      ...topicFields,
      partitions: is.array(partitionReport),
      configs: is.array(
        is.object({
          name: is.string(),
          value: is.string(),
          source: is.string(),
          documentation: is.string(),
          isReadOnly: is.boolean(),
        }),
      ),
    }),
    signature: 'adapted',
  },
  alterTopic: {
    ...ofTopic,
    route: 'PATCH /api/v1/topics/{topic}',
    summary: 'Change the configs of a topic and add partitions, in one request',
    access: 'per-resource',
    body: is.object({ ...is.configChange, partitions: is.optional(is.count('The new total number of partitions')), force }),
    response: topicSummary,
  },
  alterTopicConfigs: {
    ...ofTopic,
    route: 'PATCH /api/v1/topics/{topic}/configs',
    summary: 'Change the configs of a topic',
    access: ({ topic = '' }) => [actions.alterTopicConfigs(topic)],
    body: is.object(is.configChange),
    signature: 'adapted',
  },
  createPartitions: {
    ...ofTopic,
    route: 'POST /api/v1/topics/{topic}/partitions',
    summary: 'Add partitions to a topic',
    access: ({ topic = '' }) => [actions.addPartitions(topic)],
    parameters: { ...ofTopic.parameters, includePartitions },
    body: is.object({ partitions: is.count('The new total number of partitions'), force, validateOnly: is.validateOnly }),
    response: topicSummary,
    isForApplications: 'websocket',
    signature: 'adapted',
  },
  trimTopic: {
    ...ofTopic,
    route: 'POST /api/v1/topics/{topic}/trim',
    summary: "Delete the oldest records of a topic's partitions, permanently",
    access: ({ topic = '' }) => [actions.deleteRecords(topic)],
    body: is.object({
      before: is.union(
        [
          is.oneOf(['end']),
          is.object({ offset: is.count() }),
          is.object({ timestamp: is.count('A time in milliseconds since 1970') }),
        ],
        'The first record to keep in each partition. A time selects the first record with that timestamp or a later one',
      ),
      partitions: is.optional(is.array(is.count(), 'The partitions to trim. By default, all', { minItems: 1 })),
      validateOnly: is.validateOnly,
    }),
    response: is.object({ partitions: is.array(trimmedPartition) }),
    timeoutMs: 60_000,
  },
  deleteTopic: {
    ...ofTopic,
    route: 'DELETE /api/v1/topics/{topic}',
    summary: 'Delete a topic and all of its records',
    access: ({ topic = '' }) => [actions.deleteTopic(topic)],
    response: is.object({ topicId: is.string() }),
    signature: { arguments: ['topic'], result: null },
  },
};
