import { aclOperations, patternTypes, resourceTypes } from '@millrace/protocol/security/acl';
import { parseTokenLimits, tokenLimitFields } from '@millrace/protocol/security/token-limits';
import { isIsolated } from '../../model/cluster-health.js';
import { issueToken, revokeSubject } from '../authorization/issue-token.js';
import { checkedBody, isFlag, isNonNegativeInteger, isText, jsonBody, optional, unknownField } from './body.js';
import { badRequest, failure, json } from './responses.js';
import type { Route } from './route.js';
import { arrayOf, integer, objectOf, string } from './schemas.js';

const scopeEntryFields = {
  resourceType: { enum: resourceTypes },
  patternType: { enum: patternTypes },
  resourceName: string,
  operation: { enum: aclOperations },
};
const keyFields = { keys: arrayOf(string), keyPrefixes: arrayOf(string) };
const scopeSchema = arrayOf({ ...objectOf({ ...scopeEntryFields, ...keyFields }), required: Object.keys(scopeEntryFields) });
const topicsSchema = arrayOf({ oneOf: [string, { ...objectOf({ topic: string, ...keyFields }), required: ['topic'] }] });

const tokenFields = [...tokenLimitFields, 'lifetimeMs', 'allowKafka'];

const getIdentity: Route = {
  method: 'GET',
  path: '/api/v1/identity',
  isForApplications: true,
  summary: 'Get the principal that the credentials of this request belong to',
  access: 'public',
  replies: {
    200: {
      description: 'The principal is User:ANONYMOUS if the credentials are missing or invalid',
      schema: objectOf({
        isSecurityEnabled: { type: 'boolean' },
        principal: string,
        mustLogIn: { type: 'boolean', description: 'True if other routes would respond with 401 to these credentials' },
        expiresAtMs: integer,
        subject: string,
        scope: scopeSchema,
        isIsolated: { type: 'boolean', description: 'True if this node is cut off from its cluster. Absent if mustLogIn' },
        outage: { ...string, description: 'Why the node serves only its status at present. Absent if it serves clients' },
      }),
    },
  },
  handle: ({ operations, access, rejection }) => {
    if (rejection !== undefined && rejection.error !== 'authentication-failed') return failure(rejection);
    const { name: principal, expiresAtMs, subject, scope } = access.requester.principal;
    const mustLogIn = rejection !== undefined;
    const node = mustLogIn ? {} : { isIsolated: isIsolated(operations.routing.view) };
    const outage = operations.node.clientRejection()?.message;
    return json(200, {
      isSecurityEnabled: access.isEnforced,
      principal,
      mustLogIn,
      expiresAtMs,
      subject,
      scope,
      ...node,
      outage,
    });
  },
};

const createToken: Route = {
  method: 'POST',
  path: '/api/v1/tokens',
  isForApplications: true,
  summary: "Issue a token for the caller's own principal. It can never do more than that principal",
  access: 'per-resource',
  body: {
    'application/json': objectOf({
      lifetimeMs: {
        ...integer,
        description: "15 minutes by default. Cut to token.max.lifetime.ms and to the caller's own login",
      },
      subject: { ...string, description: 'Names the holder of a limited token, which gets its own quotas and can be revoked' },
      readTopics: { ...topicsSchema, description: 'Limits the token to reading these topics, or some of their keys' },
      writeTopics: { ...topicsSchema, description: 'Like readTopics, for writing' },
      scope: { ...scopeSchema, description: 'Limits the token to these operations. An empty list permits nothing' },
      allowKafka: { type: 'boolean', description: 'Lets a token with a scope log in on Kafka listeners too' },
    }),
  },
  replies: { 201: { description: 'The token, a JWT', schema: objectOf({ token: string, expiresAtMs: integer }) } },
  handle: async ({ operations, caller, access }, request) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const unknown = unknownField(body.value, tokenFields);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}; the fields are ${tokenFields.join(', ')}`);
    const { lifetimeMs, allowKafka } = body.value;
    if (!isFlag(allowKafka)) return badRequest('allowKafka must be true or false');
    if (lifetimeMs !== undefined && !isNonNegativeInteger(lifetimeMs)) return badRequest('lifetimeMs must be a positive integer');
    const limits = parseTokenLimits(body.value);
    if (!limits.ok) return badRequest(limits.error);
    const issued = await issueToken(operations, caller, access, { ...limits.value, lifetimeMs, allowKafka });
    return issued.ok ? json(201, issued.value) : failure(issued.error);
  },
};

const createRevocation: Route = {
  method: 'POST',
  path: '/api/v1/tokens/revocations',
  isForApplications: true,
  summary: 'Revoke the tokens that one subject has now, and end the connections that use them',
  access: 'per-resource',
  body: {
    'application/json': {
      ...objectOf({
        subject: string,
        user: { ...string, description: "The user that issued the tokens. By default the caller's" },
      }),
      required: ['subject'],
    },
  },
  replies: { 200: { description: 'The tokens are revoked. Tokens that are issued later work', schema: objectOf({}) } },
  handle: async ({ operations, access }, request) => {
    const body = checkedBody(request, { subject: isText, user: optional(isText) });
    if (!body.ok) return badRequest(body.error);
    const result = await revokeSubject(operations.users, access, body.value);
    return result.ok ? json(200, {}) : failure(result.error);
  },
};

export const loginRoutes: readonly Route[] = [getIdentity, createToken, createRevocation];
