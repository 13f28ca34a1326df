// Logins, tokens, users, ACLs and quotas. The Kafka handlers share the rules for the values of ACLs, quotas and
// token limits, so those are checked by the handlers.

import { aclFields, aclOperations, patternTypes, permissions, resourceTypes, verdictReasons } from '../../security/acl.js';
import { actions } from '../../security/actions.js';
import { scramMechanisms } from '../../security/credentials.js';
import { entityFields, quotaNames } from '../../security/quotas.js';
import { topicListNames } from '../../security/token-limits.js';
import { visitorLimitNames } from '../../security/visitor.js';
import { toManageConnectors } from '../connect.js';
import * as is from './schema.js';

const resource = { resourceType: is.oneOf(resourceTypes), patternType: is.oneOf(patternTypes), resourceName: is.string() };
const operation = is.oneOf(aclOperations);
const principal = is.string('A principal, such as User:alice');
const keys = is.optionalFields(['keys', 'keyPrefixes'], is.array(is.string()));
const history = is.optional(is.boolean('Lets a visitor also read the replaced and deleted rows of a state topic'));
const scopeEntry = is.object({ ...resource, operation, ...keys, history });
const limitedTopics = is.array(
  is.union([is.string(), is.object({ topic: is.string(), ...keys })]),
  'Limits the token to these topics, or to some of their keys. On a state topic, only historyTopics includes the past',
);

const visitorLimits = is.object(is.optionalFields(visitorLimitNames, is.count("Changes a visitor's default limit")));

const when = is.map(
  is.union([is.string(), is.boolean()]),
  'The rule applies only if each of these claims is, or contains, its value',
);
const rules = is.array(
  is.union([is.string(), is.object({ topic: is.string(), ...keys, when: is.optional(when) })]),
  'Whole topics, or some of their keys. In a key or prefix, {NAME} stands for each value of that claim. On a state topic, only historyTopics includes the past',
);
const ruleSetName = is.string('Name of the rule set');
const ruleSetFields = {
  issuer: is.optional(
    is.nonEmptyString("The iss claim of the tokens that it accepts. Without one, only this cluster's tokens can use it"),
  ),
  audiences: is.optional(
    is.array(is.nonEmptyString('An audience'), "A token's aud or azp claim must have one of these. Required for a provider"),
  ),
  jwksUrl: is.optional(is.string("The provider's keys. By default they are found by OpenID Connect Discovery")),
  publicKeys: is.optional(is.array(is.string(), 'Keys in PEM format, for a backend that signs tokens itself', { minItems: 1 })),
  ...is.optionalFields(topicListNames, rules),
  sharesKeysWith: is.optional(
    is.array(
      is.string(),
      "The sets whose visitors are meant to get the same keys as this one's. SET:CLAIM shares only the keys of that claim",
    ),
  ),
  separator: is.optional(is.oneOf(['/', ':', '.', '|', '#'], 'The character between the parts of a key. By default, /')),
  limits: is.optional(visitorLimits),
};
export const ruleSet = is.named('RuleSet', { name: ruleSetName, ...ruleSetFields });

export const acl = is.object({ ...resource, principal, host: is.string(), operation, permission: is.oneOf(permissions) });
const acls = is.object({ acls: is.array(acl) });

const newAcl = is.object({
  resourceType: is.checkedByHandler(resource.resourceType),
  patternType: is.optional(
    is.checkedByHandler(is.oneOf(patternTypes, 'Whether the resource name is a whole name or a prefix. By default, literal')),
  ),
  resourceName: is.optional(is.checkedByHandler(is.string('An ACL on the cluster needs no name'))),
  principal: is.checkedByHandler(principal),
  host: is.optional(
    is.checkedByHandler(is.string('The client IP address that the ACL applies to. The default, *, matches every address')),
  ),
  operation: is.checkedByHandler(operation),
  permission: is.optional(
    is.checkedByHandler(is.oneOf(permissions, 'Whether the ACL allows or denies the operation. By default, allow')),
  ),
});

/** Ignoring a misspelled parameter would widen the filter of a deletion. */
const aclFilter = {
  parameters: {
    ...is.optionalFields(aclFields, is.string('Selects the ACLs with exactly this value')),
    patternType: is.optional(is.string('literal, prefixed, or match for every pattern that covers resourceName')),
  },
  isQueryStrict: true,
} as const;

const entity = is.object(is.optionalFields(entityFields, is.nullable(is.string())), 'A null name means the default');

export const quotaEntry = is.object({ entity, values: is.map(is.number(), undefined, quotaNames) });

const userName = is.object({ name: is.string() });
const ofUser = {
  access: () => [actions.alterCluster],
  parameters: { user: is.string('Name of the user, without User:') },
  response: userName,
  errors: { 404: 'The user does not exist' },
};

export const securityOperations: is.AdminOperations = {
  describeIdentity: {
    route: 'GET /api/v1/identity',
    summary: 'Get the principal that the credentials of this request belong to',
    access: 'public',
    isForApplications: true,
    response: is.named('Identity', {
      isSecurityEnabled: is.boolean(),
      principal: is.string('User:ANONYMOUS if the credentials are missing or invalid'),
      nowMs: is.integer("The node's time. A change is not started after the time in its query parameter deadlineMs"),
      mustLogIn: is.boolean('True if other routes would respond with 401 to these credentials'),
      expiresAtMs: is.optional(is.integer()),
      subject: is.optional(is.string()),
      scope: is.optional(is.array(scopeEntry)),
      isIsolated: is.optional(is.boolean('True if this node is cut off from its cluster. Absent if mustLogIn')),
      outage: is.optional(is.string('Why the node serves only its status at present. Absent if it serves clients')),
      consoles: is.optional(
        is.array(
          is.named('ConsoleAddress', { nodeId: is.integer(), origin: is.string() }),
          'The console at the requested address, then those that it may move to. Empty if no node advertises that address, and absent if mustLogIn',
        ),
      ),
    }),
  },
  issueToken: {
    route: 'POST /api/v1/tokens',
    mayArriveLate: true,
    summary: "Issue a token for the caller's own principal. It can never do more than that principal",
    access: 'per-resource',
    isForApplications: true,
    body: is.object({
      lifetimeMs: is.optional(is.count("15 minutes by default. Cut to token.max.lifetime.ms and to the caller's own login")),
      subject: is.optional(
        is.checkedByHandler(is.string('Names the holder of a limited token, which gets its own quotas and can be revoked')),
      ),
      ...is.optionalFields(topicListNames, is.checkedByHandler(limitedTopics)),
      scope: is.optional(
        is.checkedByHandler(is.array(scopeEntry, 'Limits the token to these operations. An empty list permits nothing')),
      ),
      rules: is.optional(is.string('A rule set, which limits the token to what it grants for the subject and the claims')),
      claims: is.optional(is.anyObject),
      limits: is.optional(visitorLimits),
      allowKafka: is.optional(is.boolean('Lets a token with a scope log in on Kafka listeners too')),
    }),
    response: is.object({ token: is.string('The new token, as a JWT'), expiresAtMs: is.integer() }),
    status: 201,
    isRepeatable: true,
    signature: 'adapted',
  },
  revokeSubject: {
    route: 'POST /api/v1/tokens/revocations',
    summary: 'Revoke the tokens that one subject has now, and end the connections that use them',
    access: 'per-resource',
    isForApplications: true,
    body: is.object(
      {
        subject: is.string(),
        user: is.optional(is.string('Revokes only the tokens that this user issued')),
        rules: is.optional(is.string("Revokes only the tokens of this rule set's issuer")),
      },
      "Without user and rules, it concerns the caller's own tokens, and those of each rule set whose topics the caller may describe",
    ),
    response: is.object({ principals: is.array(is.string(), 'The principals whose subject was revoked') }),
    signature: { arguments: ['subject'] },
  },
  explainToken: {
    route: 'POST /api/v1/tokens/explanations',
    mayArriveLate: true,
    summary: 'Say whether a token can log in, what it may do, and why',
    access: () => [actions.describeCluster],
    body: is.object({ token: is.password }),
    response: is.object({
      isAccepted: is.boolean(),
      ...is.optionalFields(['principal', 'subject'], is.string()),
      scope: is.optional(is.array(scopeEntry)),
      lines: is.array(is.string(), 'The explanation, as sentences'),
    }),
    isRepeatable: true,
    signature: { arguments: ['token'] },
  },
  listVisitorRules: {
    route: 'GET /api/v1/visitor-rules',
    summary: 'List the rule sets for visitors, in order of their names',
    access: () => [actions.describeCluster],
    response: is.object({ ruleSets: is.array(ruleSet) }),
    signature: { result: 'ruleSets' },
  },
  setVisitorRules: {
    route: 'PUT /api/v1/visitor-rules/{name}',
    summary: 'Create or replace a rule set for visitors. If that changes it, its visitors log in again',
    access: () => [actions.alterCluster],
    parameters: { name: ruleSetName },
    body: is.object(ruleSetFields),
    isRepeatable: true,
    signature: { result: null },
  },
  deleteVisitorRules: {
    route: 'DELETE /api/v1/visitor-rules/{name}',
    summary: 'Delete a rule set for visitors, and end their connections',
    access: () => [actions.alterCluster],
    parameters: { name: ruleSetName },
    signature: { arguments: ['name'], result: null },
  },
  revokeIssuer: {
    route: 'DELETE /api/v1/users/{user}/tokens',
    summary: 'Revoke every token that one user has issued, and end the connections that use them',
    access: 'per-resource',
    isForApplications: true,
    parameters: { user: is.string('The user that issued the tokens') },
    signature: { arguments: ['user'] },
  },
  revokeTokens: {
    route: 'DELETE /api/v1/tokens',
    summary: 'Revoke every token that this cluster has issued, and end the connections that use them',
    access: () => [actions.alterCluster],
  },
  issueConnectTicket: {
    route: 'POST /api/v1/connect/{group}/tickets',
    mayArriveLate: true,
    summary: 'Get proof of who sends a request to Connect workers',
    access: ({ group = '' }) => [toManageConnectors(group)],
    isForApplications: true,
    parameters: { group: is.string('The group of the Connect workers') },
    body: is.object({ request: is.string() }),
    response: is.object({ ticket: is.string() }),
    isRepeatable: true,
  },
  listUsers: {
    route: 'GET /api/v1/users',
    summary: "List the cluster's users, in order of their names",
    access: () => [actions.describeCluster],
    response: is.object({
      users: is.array(
        is.object({
          name: is.string(),
          credentials: is.array(is.object({ mechanism: is.oneOf(scramMechanisms), iterations: is.integer() })),
        }),
      ),
    }),
    signature: { result: 'users' },
  },
  createUser: {
    route: 'POST /api/v1/users',
    summary: 'Create a user that can log in with a password over every protocol',
    access: () => [actions.alterCluster],
    body: is.object({ name: is.string(), password: is.password }),
    response: userName,
    status: 201,
    errors: { 409: 'The user already exists' },
    signature: { arguments: ['name', 'password'], result: null },
  },
  setUserPassword: {
    ...ofUser,
    route: 'PUT /api/v1/users/{user}/password',
    summary: "Change a user's password, and end its connections and tokens, except those of visitors",
    body: is.object({ password: is.password }),
    signature: { arguments: ['user', 'password'], result: null },
  },
  deleteUser: {
    ...ofUser,
    route: 'DELETE /api/v1/users/{user}',
    summary: 'Delete a user, and end its connections and tokens. Its ACLs stay',
    signature: { arguments: ['user'], result: null },
  },
  listAcls: {
    ...aclFilter,
    route: 'GET /api/v1/acls',
    summary: 'List the ACLs that match a filter',
    access: () => [actions.describeCluster],
    response: acls,
    signature: { result: 'acls' },
  },
  createAcls: {
    route: 'POST /api/v1/acls',
    summary: 'Create ACLs, which may exist already. If one is invalid, none is created',
    access: () => [actions.alterCluster],
    body: is.object({ acls: is.array(newAcl) }),
    response: acls,
    status: 201,
    signature: { arguments: ['acls'], result: 'acls' },
  },
  deleteAcls: {
    ...aclFilter,
    route: 'DELETE /api/v1/acls',
    summary: 'Delete the ACLs that match a filter, which must have at least one field, and return them',
    access: () => [actions.alterCluster],
    response: acls,
    signature: { result: 'acls' },
  },
  explainAccess: {
    route: 'GET /api/v1/acls/explain',
    summary: 'Say whether a principal, which need not exist, may perform an operation on a resource, and why',
    access: () => [actions.describeCluster],
    parameters: {
      principal,
      operation: is.checkedByHandler(is.oneOf(aclOperations.filter((name) => name !== 'all'))),
      resourceType: is.checkedByHandler(resource.resourceType),
      resourceName: is.optional(is.string('If absent, the question is about at least one resource of the type')),
      host: is.optional(
        is.string('The client IP address to evaluate the ACLs for. By default, the address that this request came from'),
      ),
    },
    isQueryStrict: true,
    response: is.object({
      isAllowed: is.boolean(),
      reason: is.oneOf(verdictReasons),
      acl: is.optional(acl),
      message: is.string(),
    }),
    signature: {},
  },
  listQuotas: {
    route: 'GET /api/v1/quotas',
    summary: 'List the quotas of users, client ids and addresses',
    access: () => [actions.describeClusterConfigs],
    response: is.object({
      quotas: is.array(
        is.object({
          ...quotaEntry.properties,
          isNodeDefault: is.optional(is.boolean('Marks the quota.default settings of the node that responds')),
        }),
      ),
    }),
    signature: { result: 'quotas' },
  },
  setQuotas: {
    route: 'PATCH /api/v1/quotas',
    summary: 'Set or remove quotas of one entity, and keep its others',
    access: () => [actions.alterClusterConfigs],
    body: is.object({
      entity: is.checkedByHandler(entity),
      values: is.checkedByHandler(is.object(is.optionalFields(quotaNames, is.nullable(is.number())), 'null removes a quota')),
    }),
    status: 204,
    signature: 'adapted',
  },
};
