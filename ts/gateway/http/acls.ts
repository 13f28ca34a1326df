import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import {
  type AccessQuestion,
  type Acl,
  aclFields,
  aclOperations,
  type NewAcl,
  patternTypes,
  permissions,
  resourceTypes,
} from '@millrace/protocol/security/acl';
import { actions } from '@millrace/protocol/security/actions';
import { createAcls, deleteAcls, explainAccess } from '../operations/acl-requests.js';
import { isFields, jsonBody, unknownField } from './body.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { badRequest, failure, json } from './responses.js';
import type { Parameter, Route } from './route.js';
import { arrayOf, objectOf, string } from './schemas.js';

const path = '/api/v1/acls';
const aclSchema = objectOf({
  resourceType: { enum: resourceTypes },
  patternType: { enum: patternTypes, default: 'literal' },
  resourceName: { ...string, description: 'A new ACL on the cluster needs no name' },
  principal: { ...string, description: 'Such as User:alice' },
  host: { ...string, description: 'An IP address, or *', default: '*' },
  operation: { enum: aclOperations },
  permission: { enum: permissions, default: 'allow' },
});
const aclsSchema = objectOf({ acls: arrayOf(aclSchema) });

const inQuery = (descriptions: Readonly<Record<string, string>>): readonly Parameter[] =>
  Object.entries(descriptions).map(([name, description]) => ({ name, in: 'query', description, type: 'string' }));

const filterParameters = inQuery({
  ...Object.fromEntries(aclFields.map((name) => [name, `Selects the ACLs with exactly this ${name}`])),
  patternType: 'literal, prefixed, or match for every pattern that covers resourceName',
});

const questionParameters = inQuery({
  principal: 'Required. Such as User:alice. It need not exist',
  operation: 'Required. Such as read',
  resourceType: 'Required. Such as topic',
  resourceName: 'If absent, the question is about at least one resource of the type',
  host: "The principal's IP address. By default, that of this request",
});

const list: Route = {
  method: 'GET',
  path,
  summary: 'List the ACLs that match a filter',
  access: () => [actions.describeCluster],
  parameters: filterParameters,
  replies: { 200: { description: 'The ACLs', schema: aclsSchema } },
  handle: ({ operations, access }, request) => {
    const filter = parseQuery(request, filterParameters);
    return filter.ok ? aclsResponse(200, operations.acls.list(access, filter.value)) : badRequest(filter.error);
  },
};

const create: Route = {
  method: 'POST',
  path,
  summary: 'Create ACLs. If one is invalid, none is created',
  access: () => [actions.alterCluster],
  body: {
    'application/json': {
      ...objectOf({ acls: arrayOf({ ...aclSchema, required: ['resourceType', 'principal', 'operation'] }) }),
      required: ['acls'],
    },
  },
  replies: { 201: { description: 'The ACLs, which may have existed before', schema: aclsSchema } },
  handle: async ({ operations, access }, request) => {
    const acls = parseAcls(request);
    return acls.ok ? aclsResponse(201, await createAcls(operations.acls, access, acls.value)) : badRequest(acls.error);
  },
};

const remove: Route = {
  method: 'DELETE',
  path,
  summary: 'Delete the ACLs that match a filter, which must have at least one field',
  access: () => [actions.alterCluster],
  parameters: filterParameters,
  replies: { 200: { description: 'The deleted ACLs', schema: aclsSchema } },
  handle: async ({ operations, access }, request) => {
    const filter = parseQuery(request, filterParameters);
    return filter.ok ? aclsResponse(200, await deleteAcls(operations.acls, access, filter.value)) : badRequest(filter.error);
  },
};

const explain: Route = {
  method: 'GET',
  path: `${path}/explain`,
  summary: 'Say whether a principal may perform an operation on a resource, and why',
  access: () => [actions.describeCluster],
  parameters: questionParameters,
  replies: {
    200: {
      description: 'The verdict. acl is present if an ACL decided',
      schema: objectOf({ isAllowed: { type: 'boolean' }, reason: string, acl: aclSchema, message: string }),
    },
  },
  handle: ({ operations, access }, request) => {
    const question = parseQuery(request, questionParameters);
    if (!question.ok) return badRequest(question.error);
    const result = explainAccess(operations.acls, access, question.value as AccessQuestion);
    return result.ok ? json(200, result.value) : failure(result.error);
  },
};

function aclsResponse(status: number, result: Result<readonly Acl[], Failure>): HttpResponse {
  return result.ok ? json(status, { acls: result.value }) : failure(result.error);
}

/** Ignoring a misspelled parameter would widen the filter of a deletion. The operations validate the values. */
function parseQuery({ query }: HttpRequest, parameters: readonly Parameter[]): Result<object, string> {
  const fields = Object.fromEntries(query);
  const known = parameters.map(({ name }) => name);
  const unknown = unknownField(fields, known);
  if (unknown !== undefined) return failed(`unknown parameter ${unknown}; the parameters are ${known.join(', ')}`);
  return Object.keys(fields).length === query.size ? ok(fields) : failed('a parameter may be given only once');
}

function parseAcls(request: HttpRequest): Result<readonly NewAcl[], string> {
  const body = jsonBody(request);
  if (!body.ok) return body;
  const { acls } = body.value;
  if (!Array.isArray(acls) || !acls.every(isFields)) return failed('acls must be an array of objects');
  const unknown = unknownField(body.value, ['acls']) ?? acls.map((acl) => unknownField(acl, aclFields)).find(Boolean);
  return unknown === undefined ? ok(acls as readonly object[] as readonly NewAcl[]) : failed(`unknown field ${unknown}`);
}

export const aclRoutes: readonly Route[] = [list, create, remove, explain];
