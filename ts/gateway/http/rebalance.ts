import { actions } from '@millrace/protocol/security/actions';
import { ofVisibleTopics } from '../authorization/web-rules.js';
import { isNonNegativeInteger, jsonBody, unknownField } from './body.js';
import { badRequest, failure, json } from './responses.js';
import type { Route } from './route.js';
import { arrayOf, integer, integers, objectOf, string } from './schemas.js';

const path = '/api/v1/cluster/rebalance';
const listedMovesMax = 1000;

const getUsage: Route = {
  method: 'GET',
  path: '/api/v1/cluster/usage',
  summary: 'Get the disk usage and replication lag of each node',
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The nodes that responded within two seconds. Sizes are in bytes, and the lag is in records',
      schema: objectOf({
        nodes: arrayOf(objectOf(integers('nodeId', 'diskSize', 'diskFree', 'diskHeadroom', 'dataSize', 'replicationLag'))),
      }),
    },
  },
  handle: async ({ operations }) => {
    const result = await operations.commands.describeUsage();
    return result.ok ? json(200, { nodes: result.value }) : failure(result.error);
  },
};

const share = objectOf(integers('replicas', 'leaders', 'size'));

const getPlan: Route = {
  method: 'GET',
  path: `${path}/plan`,
  summary: 'Plan a rebalance without starting it',
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The moves that would even out replicas, bytes and preferred leaders',
      schema: objectOf({
        ...integers('movesCount', 'copiesCount', 'copySize'),
        moves: {
          ...arrayOf(
            objectOf({ topic: string, partition: integer, from: arrayOf(integer), to: arrayOf(integer), copySize: integer }),
          ),
          description: `At most ${listedMovesMax}, of the topics that the client may describe`,
        },
        nodes: arrayOf(objectOf({ nodeId: integer, rack: string, before: share, after: share })),
        excluded: arrayOf(objectOf({ nodeId: integer, reason: string })),
      }),
    },
  },
  handle: async ({ operations, access }) => {
    const plan = await operations.commands.planRebalance();
    if (!plan.ok) return failure(plan.error);
    return json(200, { ...plan.value, moves: ofVisibleTopics(access, plan.value.moves).slice(0, listedMovesMax) });
  },
};

const limitFields = {
  throttle: { ...integer, description: 'Bytes per second that a node sends, or receives, for the moves. 0 means unlimited' },
  movesPerNodeMax: { ...integer, description: 'Partitions that are copied from or to one node at a time' },
};

const getRebalance: Route = {
  method: 'GET',
  path,
  summary: 'Get the progress of the running rebalance',
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The progress is absent while the controller is planning',
      schema: objectOf({
        isRunning: { type: 'boolean' },
        ...limitFields,
        progress: objectOf(integers('movesCount', 'runningCount', 'doneCount', 'skippedCount', 'copySize', 'doneSize')),
      }),
    },
  },
  handle: async ({ operations }) => {
    const status = await operations.commands.describeRebalance();
    return status.ok ? json(200, status.value) : failure(status.error);
  },
};

const runningSchema = objectOf({ isRunning: { type: 'boolean' } });

const startRebalance: Route = {
  method: 'PUT',
  path,
  summary: 'Start a rebalance, or change the limits of the running one',
  access: () => [actions.alterCluster],
  body: { 'application/json': objectOf(limitFields) },
  replies: { 200: { description: 'The request is recorded, and the controller carries it out', schema: runningSchema } },
  handle: async ({ operations, access }, request) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const unknown = unknownField(body.value, Object.keys(limitFields));
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const invalid = Object.keys(body.value).find((name) => !isNonNegativeInteger(body.value[name]));
    if (invalid !== undefined) return badRequest(`${invalid} must be a non-negative integer`);
    const result = await operations.commands.startRebalance(body.value);
    access.recordChange('start-rebalance', body.value, result.ok ? undefined : result.error.error);
    return result.ok ? json(200, { isRunning: true }) : failure(result.error);
  },
};

const stopRebalance: Route = {
  method: 'DELETE',
  path,
  summary: 'Stop the running rebalance. Its reassignments in progress continue',
  access: () => [actions.alterCluster],
  replies: { 200: { description: 'No further move starts', schema: runningSchema } },
  handle: async ({ operations, access }) => {
    const result = await operations.commands.stopRebalance();
    access.recordChange('stop-rebalance', {}, result.ok ? undefined : result.error.error);
    return result.ok ? json(200, { isRunning: false }) : failure(result.error);
  },
};

export const rebalanceRoutes: readonly Route[] = [getUsage, getPlan, getRebalance, startRebalance, stopRebalance];
