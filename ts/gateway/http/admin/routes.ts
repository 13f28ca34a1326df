// Makes a REST route of each admin operation, from its declaration in packages/protocol and its handler in this folder.

import { failed, ok, type Result } from '@millrace/common/result';
import { adminOperations } from '@millrace/protocol/admin/operations/index';
import { type AdminOperation, type HttpMethod, type JsonSchema, object } from '@millrace/protocol/admin/operations/schema';
import { type Fields, jsonBody } from '../body.js';
import type { HttpRequest } from '../message.js';
import { badRequest, encodedJson, failure, json } from '../responses.js';
import type { Route } from '../route.js';
import { backupHandlers } from './backups.js';
import { clusterHandlers } from './cluster.js';
import { followingHandlers } from './following.js';
import { groupHandlers } from './groups.js';
import type { AdminContext, AdminHandlers } from './handler.js';
import { historyHandlers } from './history.js';
import { mirrorHandlers } from './mirrors.js';
import { recordHandlers } from './records.js';
import { replicaHandlers } from './replicas.js';
import { scheduleHandlers } from './schedule.js';
import { securityHandlers } from './security.js';
import { topicHandlers } from './topics.js';
import { findProblem } from './validation.js';

const handlers: AdminHandlers = {
  ...clusterHandlers,
  ...historyHandlers,

  ...replicaHandlers,

  ...topicHandlers,
  ...recordHandlers,
  ...scheduleHandlers,
  ...groupHandlers,
  ...followingHandlers,
  ...mirrorHandlers,
  ...backupHandlers,
  ...securityHandlers,
};

/** `request` must have passed the operation's access rule, and the schemas that the handler's types were generated from. */
export async function runOperation(name: string, request: Fields, context: Omit<AdminContext, 'chargeScanned'>) {
  let scannedSize = 0;
  const chargeScanned = (size: number) => {
    scannedSize += size;
  };
  const result = await handlers[name as keyof AdminHandlers](request as never, { ...context, chargeScanned });
  return { result, scannedSize };
}

export const adminRoutes: readonly Route[] = Object.entries(adminOperations).map(([name, operation]) => {
  const { route, body, response = object({}), status = 200, errors = {} } = operation;
  const [method, path] = route.split(' ') as [HttpMethod, string];
  const parameters: JsonSchema = object(operation.parameters ?? {});
  const success = { description: (response as JsonSchema).description ?? 'Success', schema: response };
  return {
    ...operation,
    method,
    path,
    parameters: Object.entries(parameters.properties ?? {}).map(([name, { description = '', type }]) => ({
      name,
      in: path.includes(`{${name}}`) ? 'path' : 'query',
      description,
      type: type === 'integer' || type === 'boolean' ? type : 'string',
      isRequired: parameters.required?.includes(name),
    })),
    body: body && { 'application/json': body },
    replies: {
      [status]: success,
      ...Object.fromEntries(Object.entries(errors).map(([code, description]) => [code, { description }])),
    },
    handle: async (context, request, segments) => {
      const given = parseParameters(operation, parameters, request, segments);
      if (!given.ok) return badRequest(given.error);
      const fields = parseBody(operation, request);
      if (!fields.ok) return badRequest(fields.error);
      const { transport, isAbandoned } = request;
      const caller = { ...context, transport, host: request.header('host'), isAbandoned };
      const { result, scannedSize } = await runOperation(name, { ...fields.value, ...given.value }, caller);
      if (!result.ok) return { ...failure(result.error), scannedSize };
      if (status === 204) return { status, headers: {}, body: '' };
      if (result.value instanceof Uint8Array) return { ...encodedJson(status, result.value), scannedSize };
      return json(fields.value['validateOnly'] ? 200 : status, operation.response === undefined ? {} : result.value);
    },
  };
});

function parseParameters(
  { isQueryStrict }: AdminOperation,
  schema: JsonSchema,
  { query }: HttpRequest,
  segments: Readonly<Record<string, string>>,
): Result<Fields, string> {
  const { properties = {} } = schema;
  if (isQueryStrict) {
    const known = Object.keys(properties);
    // Every request may have a deadline, which the server has checked already.
    const names = [...query.keys()].filter((name) => name !== 'deadlineMs');
    const unknown = names.find((name) => !known.includes(name));
    if (unknown !== undefined)
      return failed(`unknown parameter ${unknown.slice(0, 100)}; the parameters are ${known.join(', ')}`);
    if (new Set(names).size < names.length) return failed('a parameter may be given only once');
  }
  const values: Record<string, unknown> = {};
  for (const [name, { type }] of Object.entries(properties)) {
    const text = segments[name] ?? query.get(name);
    if (text === null) continue;
    if (type === 'integer' && /^\d+$/.test(text)) values[name] = Number(text);
    else values[name] = type === 'boolean' && (text === 'true' || text === 'false') ? text === 'true' : text;
  }
  return validated(schema, values);
}

function parseBody({ body, isBodyOptional }: AdminOperation, request: HttpRequest): Result<Fields, string> {
  if (body === undefined || (isBodyOptional && request.body.length === 0)) return ok({});
  const parsed = jsonBody(request);
  return parsed.ok ? validated(body, parsed.value) : parsed;
}

function validated(schema: JsonSchema, fields: Fields): Result<Fields, string> {
  const problem = findProblem(schema, fields);
  return problem === undefined ? ok(fields) : failed(problem);
}
