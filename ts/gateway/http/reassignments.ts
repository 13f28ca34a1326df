import type { PartitionTarget, ReassignmentList, ReassignmentRequest } from '@millrace/protocol/admin/reassignment';
import { actions } from '@millrace/protocol/security/actions';
import { auditedCommands } from '../authorization/audited-commands.js';
import { ofVisibleTopics } from '../authorization/web-rules.js';
import {
  describeReassignments,
  reassignedPartitionsMax,
  reassignPartitions,
  runningReassignments,
} from '../operations/reassignments.js';
import { checkedBody, isFlag, isListOf, isNonNegativeInteger, isText, optional } from './body.js';
import { badRequest, errorJson, failure, json } from './responses.js';
import { type Route, type RouteContext, topicParameter } from './route.js';
import { arrayOf, integer, integers, objectOf, string } from './schemas.js';

const path = '/api/v1/cluster/reassignments';
const listedMax = 1000;

const nodeIds = arrayOf(integer);
const partitionFields = { topic: string, partition: integer };
const partitionChecks = { topic: isText, partition: isNonNegativeInteger };
const throttleField = {
  ...integer,
  description: 'Bytes per second that a node sends, or receives, for new replicas. 0 or absent means unlimited',
};
const topicField = { ...string, description: 'Only the partitions of this topic' };
const resultsReply = {
  description: 'One result per partition. It has no error if the change is recorded',
  schema: objectOf({ results: arrayOf(objectOf({ ...partitionFields, error: { type: 'object' } })) }),
};

const list: Route = {
  method: 'GET',
  path,
  summary: 'List the reassignments in progress',
  access: () => [actions.describeCluster],
  parameters: [{ name: 'topic', in: 'query', description: topicField.description, type: 'string' }],
  replies: {
    200: {
      description: 'Those of the topics that the client may describe',
      schema: objectOf({
        ...integers('count', 'totalBytes', 'copiedBytes'),
        reassignments: {
          ...arrayOf(
            objectOf({
              ...partitionFields,
              original: nodeIds,
              target: nodeIds,
              adding: nodeIds,
              removing: nodeIds,
              catchingUp: nodeIds,
              ...integers('throttle', 'totalBytes', 'copiedBytes'),
            }),
          ),
          description: `The first ${listedMax}`,
        },
      }),
    },
  },
  handle: async ({ operations, access }, { query }) => {
    const described = await describeReassignments(operations, query.get('topic') ?? undefined);
    if (!described.ok) return failure(described.error);
    const all = ofVisibleTopics(access, described.value);
    const sum = (name: 'totalBytes' | 'copiedBytes') => all.reduce((total, each) => total + each[name], 0);
    const totals = { count: all.length, totalBytes: sum('totalBytes'), copiedBytes: sum('copiedBytes') };
    return json(200, { ...totals, reassignments: all.slice(0, listedMax) } satisfies ReassignmentList);
  },
};

async function reassign({ operations, access }: RouteContext, { partitions, throttle }: ReassignmentRequest) {
  const result = await reassignPartitions(operations, access, { partitions, throttle: throttle || undefined });
  if (!result.ok) return failure(result.error);
  return json(200, {
    results: result.value.map(({ topic, partition, failure }) => ({ topic, partition, error: failure && errorJson(failure) })),
  });
}

/** The reassignments in progress that the client can see, as many as fit in one request. */
function runningTargets({ operations, access }: RouteContext, topic: string | undefined): readonly PartitionTarget[] {
  return ofVisibleTopics(access, runningReassignments(operations.routing.view, topic))
    .slice(0, reassignedPartitionsMax)
    .map(({ topic, route, reassignment }) => ({ topic, partition: route.partition, replicas: reassignment.target }));
}

const start: Route = {
  method: 'POST',
  path,
  summary: 'Start reassignments, or give those in progress another target',
  access: () => [actions.alterCluster],
  body: {
    'application/json': objectOf({
      partitions: arrayOf(
        objectOf({ ...partitionFields, replicas: { ...nodeIds, description: 'The preferred leader comes first' } }),
      ),
      throttle: throttleField,
    }),
  },
  replies: { 200: resultsReply },
  handle: (context, request) => {
    const isNodeIds = (value: unknown): value is number[] => Array.isArray(value) && value.every(isNonNegativeInteger);
    const body = checkedBody(request, {
      partitions: isListOf({ ...partitionChecks, replicas: isNodeIds }),
      throttle: optional(isNonNegativeInteger),
    });
    return body.ok ? reassign(context, body.value) : badRequest(body.error);
  },
};

const cancel: Route = {
  method: 'POST',
  path: `${path}/cancel`,
  summary: 'Cancel reassignments, which restores the original replicas',
  access: () => [actions.alterCluster],
  body: {
    'application/json': objectOf({
      partitions: { ...arrayOf(objectOf(partitionFields)), description: 'By default, all that are being reassigned' },
      topic: topicField,
    }),
  },
  replies: { 200: resultsReply },
  handle: (context, request) => {
    const body = checkedBody(request, { partitions: optional(isListOf(partitionChecks)), topic: optional(isText) });
    if (!body.ok) return badRequest(body.error);
    const { partitions, topic } = body.value;
    if (partitions !== undefined && topic !== undefined) return badRequest('partitions and topic exclude each other');
    const selected = partitions ?? runningTargets(context, topic);
    return reassign(context, { partitions: selected.map(({ topic, partition }) => ({ topic, partition })) });
  },
};

const setThrottle: Route = {
  method: 'PUT',
  path: `${path}/throttle`,
  summary: 'Change the throttle of the reassignments in progress',
  access: () => [actions.alterCluster],
  body: { 'application/json': objectOf({ throttle: throttleField, topic: topicField }) },
  replies: { 200: resultsReply },
  handle: (context, request) => {
    const body = checkedBody(request, { throttle: optional(isNonNegativeInteger), topic: optional(isText) });
    if (!body.ok) return badRequest(body.error);
    return reassign(context, { partitions: runningTargets(context, body.value.topic), throttle: body.value.throttle });
  },
};

const setReplicationFactor: Route = {
  method: 'PUT',
  path: '/api/v1/topics/{topic}/replication-factor',
  summary: "Change a topic's replication factor",
  access: () => [actions.alterCluster],
  parameters: [topicParameter],
  body: {
    'application/json': objectOf({ replicationFactor: integer, throttle: throttleField, validateOnly: { type: 'boolean' } }),
  },
  replies: { 200: { description: 'The reassignments have started', schema: objectOf(integers('reassignedCount')) } },
  handle: async ({ operations, access }, request, { topic = '' }) => {
    const body = checkedBody(request, {
      replicationFactor: isNonNegativeInteger,
      throttle: optional(isNonNegativeInteger),
      validateOnly: isFlag,
    });
    if (!body.ok) return badRequest(body.error);
    const { replicationFactor, throttle, validateOnly = false } = body.value;
    const change = { topic, replicationFactor, throttle: throttle || undefined };
    const result = await auditedCommands(operations.commands, access).changeReplicationFactor(change, validateOnly);
    return result.ok ? json(200, { reassignedCount: result.value }) : failure(result.error);
  },
};

export const reassignmentRoutes: readonly Route[] = [list, start, cancel, setThrottle, setReplicationFactor];
