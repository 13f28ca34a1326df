import { suggestion } from '@millrace/common/nearest';
import { actions } from '@millrace/protocol/security/actions';
import { isLogLevel, logLevels } from '../../model/config/log-level.js';
import { jsonBody, unknownField } from './body.js';
import { badRequest, failure, json } from './responses.js';
import type { Route } from './route.js';

const path = '/api/v1/node/log-level';
const schema = { type: 'object', required: ['level'], properties: { level: { enum: logLevels } } };

export const getLogLevel: Route = {
  method: 'GET',
  path,
  summary: 'Get the log level of this node',
  access: () => [actions.describeClusterConfigs],
  replies: { 200: { description: 'The current log level', schema } },
  handle: ({ operations }) => json(200, { level: operations.node.logLevel() }),
};

export const setLogLevel: Route = {
  method: 'PUT',
  path,
  summary: 'Set the log level of this node. After a restart, the log-level setting applies again',
  access: () => [actions.alterClusterConfigs],
  body: { 'application/json': schema },
  replies: { 200: { description: 'The level was changed on all threads of the node', schema } },
  handle: async ({ operations, access }, request) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const unknown = unknownField(body.value, ['level']);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const { level } = body.value;
    if (!isLogLevel(level)) {
      return badRequest(
        `level must be one of ${logLevels.join(', ')}${typeof level === 'string' ? suggestion(level, logLevels) : ''}`,
      );
    }
    const result = await operations.nodeCommands.setLogLevel(level);
    access.recordChange('set-log-level', { level }, result.ok ? undefined : result.error.error);
    return result.ok ? json(200, { level }) : failure(result.error);
  },
};
