import { failed, ok, type Result } from '@millrace/common/result';
import { actions } from '@millrace/protocol/security/actions';
import { scramMechanisms } from '@millrace/protocol/security/credentials';
import { jsonBody, unknownField } from './body.js';
import type { HttpRequest } from './message.js';
import { badRequest, failure, json } from './responses.js';
import type { Parameter, Route } from './route.js';
import { arrayOf, integer, objectOf, string } from './schemas.js';

const userParameter: Parameter = { name: 'user', in: 'path', description: 'Name of the user, without User:', type: 'string' };
const named = objectOf({ name: string });
const password = { ...string, format: 'password' };
const notFound = { description: 'The user does not exist' };
const toAlterCluster = () => [actions.alterCluster];

const list: Route = {
  method: 'GET',
  path: '/api/v1/users',
  summary: "List the cluster's users",
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The users, in order of their names',
      schema: objectOf({
        users: arrayOf(
          objectOf({
            name: string,
            credentials: arrayOf(objectOf({ mechanism: { enum: scramMechanisms }, iterations: integer })),
          }),
        ),
      }),
    },
  },
  handle: ({ operations }) => json(200, { users: operations.users.list() }),
};

const create: Route = {
  method: 'POST',
  path: '/api/v1/users',
  summary: 'Create a user that can log in with a password over every protocol',
  access: toAlterCluster,
  body: { 'application/json': { ...objectOf({ name: string, password }), required: ['name', 'password'] } },
  replies: { 201: { description: 'The user is created', schema: named }, 409: { description: 'The user already exists' } },
  handle: async ({ operations, access }, request) => {
    const body = stringFields(request, ['name', 'password']);
    if (!body.ok) return badRequest(body.error);
    const result = await operations.users.create(access.requester, body.value.name, body.value.password);
    return result.ok ? json(201, { name: body.value.name }) : failure(result.error);
  },
};

const setPassword: Route = {
  method: 'PUT',
  path: '/api/v1/users/{user}/password',
  summary: "Change a user's password, and end its connections and tokens",
  access: toAlterCluster,
  parameters: [userParameter],
  body: { 'application/json': { ...objectOf({ password }), required: ['password'] } },
  replies: { 200: { description: 'The password is changed', schema: named }, 404: notFound },
  handle: async ({ operations, access }, request, { user = '' }) => {
    const body = stringFields(request, ['password']);
    if (!body.ok) return badRequest(body.error);
    const result = await operations.users.setPassword(access.requester, user, body.value.password);
    return result.ok ? json(200, { name: user }) : failure(result.error);
  },
};

const remove: Route = {
  method: 'DELETE',
  path: '/api/v1/users/{user}',
  summary: 'Delete a user, and end its connections and tokens. Its ACLs stay',
  access: toAlterCluster,
  parameters: [userParameter],
  replies: { 200: { description: 'The user is deleted', schema: named }, 404: notFound },
  handle: async ({ operations, access }, _, { user = '' }) => {
    const result = await operations.users.delete(access.requester, user);
    return result.ok ? json(200, { name: user }) : failure(result.error);
  },
};

const revokeTokens: Route = {
  method: 'DELETE',
  path: '/api/v1/tokens',
  summary: 'Revoke every token that this cluster has issued, and end the connections that use them',
  access: toAlterCluster,
  replies: { 200: { description: 'The tokens are revoked', schema: objectOf({}) } },
  handle: async ({ operations, access }) => {
    const result = await operations.users.revokeTokens(access.requester);
    return result.ok ? json(200, {}) : failure(result.error);
  },
};

/** Parses a body that has exactly these fields. The error quotes nothing from the body, which holds a password. */
function stringFields<Name extends string>(request: HttpRequest, names: readonly Name[]): Result<Record<Name, string>, string> {
  const body = jsonBody(request);
  if (!body.ok) return body;
  const isValid = unknownField(body.value, names) === undefined && names.every((name) => typeof body.value[name] === 'string');
  return isValid ? ok(body.value as Record<Name, string>) : failed(`the body must have only these strings: ${names.join(', ')}`);
}

export const userRoutes: readonly Route[] = [list, create, setPassword, remove, revokeTokens];
