import { actions } from '@millrace/protocol/security/actions';
import { failure, json } from './responses.js';
import type { Route } from './route.js';

const number = { type: 'integer' };
const connection = {
  type: 'object',
  properties: {
    address: { type: 'string' },
    protocol: { enum: ['kafka', 'websocket'] },
    principal: { type: 'string' },
    subject: { type: 'string' },
    client: { type: 'string' },
    received: number,
    sent: number,
    blockedMs: number,
  },
};

export const listConnections: Route = {
  method: 'GET',
  path: '/api/v1/connections',
  summary: 'Sample traffic for one second and list the 20 busiest connections, with how long each has been blocked',
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The connections, busiest first',
      schema: { type: 'object', properties: { connections: { type: 'array', items: connection } } },
    },
  },
  handle: async ({ operations }) => {
    const result = await operations.nodeCommands.listConnections();
    return result.ok ? json(200, { connections: result.value }) : failure(result.error);
  },
};
