import { actions } from '@millrace/protocol/security/actions';
import { shardMovesMax } from '../../model/shard-moves.js';
import { auditedCommands } from '../authorization/audited-commands.js';
import { ofVisibleTopics } from '../authorization/web-rules.js';
import { checkedBody, isListOf, isNonNegativeInteger, isText } from './body.js';
import { badRequest, failure, json } from './responses.js';
import { type Route, topicParameter } from './route.js';
import { arrayOf, integers, objectOf, string } from './schemas.js';

const path = '/api/v1/cluster/shard-moves';
const placements = arrayOf(objectOf({ topic: string, ...integers('partition', 'nodeId', 'shard') }));

const getShards: Route = {
  method: 'GET',
  path: '/api/v1/topics/{topic}/shards',
  summary: "Get the shard of each of a topic's replicas",
  access: ({ topic = '' }) => [actions.describeTopic(topic)],
  parameters: [topicParameter],
  replies: { 200: { description: 'The shards that the metadata gives them', schema: objectOf({ replicas: placements }) } },
  handle: async ({ operations }, _request, { topic = '' }) => {
    const result = await operations.commands.describeShards(topic);
    return result.ok ? json(200, { replicas: result.value }) : failure(result.error);
  },
};

const getPlan: Route = {
  method: 'GET',
  path: `${path}/plan`,
  summary: "Plan the moves that even out the replicas over each node's shards",
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: `At most ${shardMovesMax}, of the topics that the client may describe`,
      schema: objectOf({ moves: placements }),
    },
  },
  handle: async ({ operations, access }) => {
    const result = await operations.commands.planShardMoves();
    return result.ok ? json(200, { moves: ofVisibleTopics(access, result.value) }) : failure(result.error);
  },
};

const move: Route = {
  method: 'POST',
  path,
  summary: 'Move replicas to other shards of their nodes',
  access: () => [actions.alterCluster],
  body: { 'application/json': objectOf({ moves: placements }) },
  replies: {
    200: { description: 'All moves are recorded, and the nodes carry them out', schema: objectOf({ moves: placements }) },
  },
  handle: async ({ operations, access }, request) => {
    const isCount = isNonNegativeInteger;
    const body = checkedBody(request, {
      moves: isListOf({ topic: isText, partition: isCount, nodeId: isCount, shard: isCount }),
    });
    if (!body.ok) return badRequest(body.error);
    const { moves } = body.value;
    if (moves.length > shardMovesMax)
      return failure({ error: 'limit-exceeded', message: `a request may have at most ${shardMovesMax} moves` });
    const result = await auditedCommands(operations.commands, access).moveToShards(moves);
    return result.ok ? json(200, { moves }) : failure(result.error);
  },
};

export const shardMoveRoutes: readonly Route[] = [getShards, getPlan, move];
