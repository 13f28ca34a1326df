// Serves the admin operations on a WebSocket, with the declarations and handlers of their REST routes.

import { failed, ok, type Result } from '@millrace/common/result';
import { adminOperations } from '@millrace/protocol/admin/operations/index';
import { object } from '@millrace/protocol/admin/operations/schema';
import type { Failure } from '@millrace/protocol/errors';
import { invalid } from '../../http/admin/handler.js';
import { runOperation } from '../../http/admin/routes.js';
import { findProblem } from '../../http/admin/validation.js';
import { type Fields, jsonObjectOf } from '../../http/body.js';
import { measureJson, quotaOf, tooDeep } from '../../http/scheduling.js';
import { type MessageContext, type MessageHandler, tooMuchUnread } from './handler.js';

const operations = new Map(
  Object.entries(adminOperations).map(([name, operation]) => [
    name,
    { ...operation, parameters: object(operation.parameters ?? {}), body: operation.body ?? object({}) },
  ]),
);

type Operation = NonNullable<ReturnType<typeof operations.get>>;
type RouteContext = ReturnType<MessageContext['routeContextFor']>;

const parameterLengthMax = 32_767;

/** Applies the same checks as REST, in the same order. */
function admit(operation: Operation, json: Uint8Array, context: RouteContext): Result<Fields, Failure> {
  const refusal = operation.isForApplications ? undefined : context.operations.administrationRefusal(context.transport);
  if (refusal !== undefined) return failed(refusal);
  if (json.length > context.sizeMax)
    return failed({ error: 'limit-exceeded', message: `an admin request may have at most ${context.sizeMax} bytes` });
  const request = measureJson(json, Infinity).isTooDeep ? failed(tooDeep) : jsonObjectOf(json);
  if (!request.ok) return invalid(request.error);
  const parameters: Record<string, unknown> = {};
  const body: Record<string, unknown> = { ...request.value };
  for (const name of Object.keys(operation.parameters.properties).filter((each) => each in body)) {
    const value = body[name];
    // Handlers rely on what a URL guarantees: a parameter is short, and is valid Unicode.
    if (typeof value === 'string' && value.length > parameterLengthMax)
      return failed({ error: 'limit-exceeded', message: `${name} may have at most ${parameterLengthMax} characters` });
    if (typeof value === 'string' && /\p{Surrogate}/u.test(value)) return invalid(`${name} has an unpaired surrogate`);
    parameters[name] = value;
    delete body[name];
  }
  const badParameter = findProblem(operation.parameters, parameters);
  if (badParameter !== undefined) return invalid(badParameter);
  const needed = typeof operation.access === 'function' ? operation.access(parameters as Record<string, string>) : [];
  const denial = context.access.checkAll(needed);
  if (denial !== undefined) return failed(denial);
  const badField = findProblem(operation.body, body);
  return badField === undefined ? ok(request.value) : invalid(badField);
}

/** The byte quota that a request or its response counts against, if any. */
export const quotaOfOperation = (name: string, json: Uint8Array) => quotaOf(operations.get(name) ?? {}, json);

export const admin: MessageHandler<'admin'> = async (context, requestId, { operation: name, json }) => {
  const operation = operations.get(name);
  if (operation === undefined)
    return context.fail(requestId, {
      error: 'unsupported-version',
      message: 'this node does not support this operation; upgrade it',
    });
  const routeContext = context.routeContextFor(name);
  const request = admit(operation, json, routeContext);
  if (!request.ok) return context.fail(requestId, request.error);
  const { result, scannedSize } = await runOperation(name, request.value, routeContext);
  routeContext.requests.run(() => {
    const value = result.ok && operation.response !== undefined ? result.value : {};
    const response = value instanceof Uint8Array ? value : Buffer.from(JSON.stringify(value));
    const isRead = operation.quota === 'consumer_byte_rate';
    if (isRead) context.chargeSent(response.length, scannedSize);
    if (!result.ok) context.fail(requestId, result.error);
    else if (isRead && !context.canSend(response.length)) context.fail(requestId, tooMuchUnread);
    else context.respond(requestId, { admin: { json: response } });
  });
};
