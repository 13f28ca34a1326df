import { actions } from '@millrace/protocol/security/actions';
import type { DepartureRequest } from '../../model/cluster.js';
import { auditedCommands } from '../authorization/audited-commands.js';
import { jsonBody, unknownField } from './body.js';
import type { HttpResponse } from './message.js';
import { badRequest, failure, json } from './responses.js';
import type { Route, RouteContext } from './route.js';
import { integer, objectOf } from './schemas.js';

const common = {
  access: () => [actions.alterCluster],
  parameters: [{ name: 'node', in: 'path', description: 'ID of the node', type: 'integer' }],
  replies: {
    202: {
      description: "The change is recorded. GET /api/v1/cluster shows the node's departure and its remaining replicas",
      schema: objectOf({ nodeId: integer }),
    },
  },
} satisfies Partial<Route>;

const drainNode: Route = {
  ...common,
  method: 'PUT',
  path: '/api/v1/cluster/nodes/{node}/drain',
  summary: 'Move all replicas and leaders off a node, and give it no new ones',
  body: {
    'application/json': objectOf({
      throttle: {
        ...integer,
        description: 'Bytes per second for each node, or 0 for no limit. The default is rebalance-throttle',
      },
    }),
  },
  handle: (context, request, path) => {
    if (request.body.length === 0) return setDeparture(context, path, { departure: 'draining' });
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const unknown = unknownField(body.value, ['throttle']);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const { throttle } = body.value;
    if (throttle !== undefined && typeof throttle !== 'number')
      return badRequest('throttle must be a number of bytes per second');
    return setDeparture(context, path, { departure: 'draining', throttle });
  },
};

const undoDrain: Route = {
  ...common,
  method: 'DELETE',
  path: '/api/v1/cluster/nodes/{node}/drain',
  summary: 'Stop draining or removing a node. Replicas that have already moved stay where they are',
  handle: (context, _request, path) => setDeparture(context, path, { departure: undefined }),
};

const removeNode: Route = {
  ...common,
  method: 'DELETE',
  path: '/api/v1/cluster/nodes/{node}',
  summary: 'Remove a drained or dead node for good, once its replicas have been rebuilt on other nodes',
  handle: (context, _request, path) => setDeparture(context, path, { departure: 'removing' }),
};

export const departureRoutes: readonly Route[] = [drainNode, undoDrain, removeNode];

async function setDeparture(
  { operations, access }: RouteContext,
  { node = '' }: Readonly<Record<string, string>>,
  request: Omit<DepartureRequest, 'nodeId'>,
): Promise<HttpResponse> {
  if (!/^\d{1,10}$/.test(node)) return badRequest('the node ID must be a number');
  const nodeId = Number(node);
  const result = await auditedCommands(operations.commands, access).setDeparture({ nodeId, ...request });
  return result.ok ? json(202, { nodeId }) : failure(result.error);
}
