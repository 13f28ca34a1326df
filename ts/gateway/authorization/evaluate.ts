// Evaluates an action against the ACLs, as Kafka's StandardAuthorizer does. The first of these rules that applies decides:
//
//   1. The principal has a scope that does not cover the action: denied. Kafka has no such rule. An entry that is limited to
//      keys covers reading or writing only if the action checks keys. On a state topic, a visitor's entry without `history`
//      covers reading only if the action is limited to current rows.
//   2. The principal is a super user: allowed.
//   3. The resource is a service topic, and the operation does more than describe it: denied. Kafka has no such rule.
//      Otherwise, a visitor of a rule set's issuer is allowed. It has no user, and the rules have given it its scope.
//   4. An ACL denies the operation: denied, however specific an allowing ACL is.
//   5. An ACL allows the operation, or one that implies it: allowed.
//   6. No ACL at all covers the resource, and `allow.everyone.if.no.acl.found` is set: allowed.
//   7. A user wants `create-tokens` on the cluster: allowed, so that any backend can give tokens to its visitors.
//   8. Otherwise: denied.
//
// Rule 6, and rule 5 with an ACL for `User:*`, leave out the gateway's anonymous clients. The gateway has no listener that
// requires a login, so those rules would open the records of all users to anyone who can reach it. An ACL that denies still
// covers them.
//
// A *scope* is the list of entries to which a token limits its holder. A *visitor* is the holder of such a token, typically a
// web page. A *state topic* holds the current *row*, or record, of each key. A *service topic* holds the state of one of the
// node's own services. The *gateway* is the WebSocket and HTTP port. An action with an alternative is allowed if either is. All
// functions here are pure.

import { mirrorIdPrefix, mirrorPositionsTopic } from '@millrace/protocol/admin/mirror';
import { isServiceTopic } from '@millrace/protocol/internal-topics';
import {
  type Acl,
  coversName,
  type Explanation,
  impliesOperation,
  type Operation,
  type ResourceType,
  type Verdict,
  wildcard,
  wildcardPrincipal,
} from '@millrace/protocol/security/acl';
import type { Action } from '@millrace/protocol/security/actions';
import { canonicalHost } from '@millrace/protocol/security/host';
import {
  anonymousName,
  isKeyLimited,
  nodePrincipalName,
  type Principal,
  type ScopeEntry,
  visitorPrefix,
} from '@millrace/protocol/security/principal';
import type { AuthorizationSettings } from '../settings.js';
import type { AclIndex, IndexedAcl } from './acl-index.js';

export interface AccessPolicy extends AuthorizationSettings {
  readonly index: AclIndex;
  readonly stateTopics: ReadonlySet<string>;
}

const outsideScope: Verdict = { isAllowed: false, reason: 'outside-scope' };
const superUser: Verdict = { isAllowed: true, reason: 'super-user' };
const serviceTopic: Verdict = { isAllowed: false, reason: 'service-topic' };
const unprotected: Verdict = { isAllowed: true, reason: 'unprotected-resource' };
const openToUsers: Verdict = { isAllowed: true, reason: 'no-denying-acl' };
const byRules: Verdict = { isAllowed: true, reason: 'no-denying-acl' };
const notAllowed: Verdict = { isAllowed: false, reason: 'no-allowing-acl' };

export function evaluate(policy: AccessPolicy, principal: Principal, action: Action): Verdict {
  const scope = scopeFor(policy, principal, action);
  if (scope !== undefined && !isInScope(scope, action)) return outsideScope;
  if (principal.name.startsWith(visitorPrefix))
    return principal.scope === undefined || needsSuperUser(action) ? notAllowed : byRules;
  if (principal.name === nodePrincipalName || policy.superUsers.includes(principal.name)) return superUser;
  const verdict = needsSuperUser(action) ? serviceTopic : byAcls(policy, principal, action);
  return verdict === notAllowed && isOpenToUsers(action) && principal.name !== anonymousName ? openToUsers : verdict;
}

/** Leaves out the entries that grant only current rows, if the action can read the past. */
export function scopeFor({ stateTopics }: AccessPolicy, { scope, visitor }: Principal, action: Action): Principal['scope'] {
  const { operation, resourceType, resourceName = '', isCurrentOnly } = action;
  const readsPast = operation === 'read' && resourceType === 'topic' && isCurrentOnly !== true && stateTopics.has(resourceName);
  return readsPast && visitor !== undefined ? scope?.filter(({ history }) => history) : scope;
}

function isOpenToUsers({ operation, resourceType, resourceName }: Action): boolean {
  return operation === 'create-tokens' && resourceType === 'cluster' && resourceName !== undefined;
}

/** Service topics hold credentials, and state that has ACLs of its own, so an ACL on all topics must not reach them. */
function needsSuperUser({ operation, resourceType, resourceName = '' }: Action): boolean {
  if (operation === 'describe' || operation === 'describe-configs') return false;
  if (resourceType === 'transactional-id') return resourceName.startsWith(mirrorIdPrefix);
  return resourceType === 'topic' && (isServiceTopic(resourceName) || resourceName === mirrorPositionsTopic);
}

export function isInScope(scope: readonly ScopeEntry[], action: Action): boolean {
  const { operation, resourceType, resourceName, alternative, checksKeys } = action;
  const needsAllKeys = operation !== 'describe' && checksKeys !== true;
  const covers = (entry: ScopeEntry) =>
    entry.resourceType === resourceType &&
    impliesOperation(entry.operation, operation) &&
    (resourceName === undefined || (coversName(entry, resourceName) && !(needsAllKeys && isKeyLimited(entry))));
  return scope.some(covers) || (alternative !== undefined && isInScope(scope, alternative));
}

function byAcls(
  policy: AccessPolicy,
  principal: Principal,
  { operation, resourceType, resourceName, alternative }: Action,
): Verdict {
  const verdict =
    resourceName === undefined
      ? onAnyResource(policy, principal, operation, resourceType)
      : onResource(policy, principal, operation, resourceType, resourceName);
  if (verdict.isAllowed || alternative === undefined) return verdict;
  const other = byAcls(policy, principal, alternative);
  return other.isAllowed ? other : verdict;
}

function onResource(policy: AccessPolicy, principal: Principal, operation: Operation, type: ResourceType, name: string): Verdict {
  const patterns = policy.index.patternsOf(type, name);
  const needsOwnAcl = isGatewayAnonymous(principal);
  if (patterns.length === 0) return policy.allowsEveryoneWithoutAcl && !needsOwnAcl ? unprotected : notAllowed;
  let allowing: Acl | undefined;
  for (const byPrincipal of patterns) {
    for (const entries of [byPrincipal.get(principal.name), byPrincipal.get(wildcardPrincipal)]) {
      for (const entry of entries ?? []) {
        if (!applies(entry, principal, operation)) continue;
        if (entry.acl.permission === 'deny') return { isAllowed: false, reason: 'denying-acl', acl: entry.acl };
        if (!needsOwnAcl || entry.acl.principal === anonymousName) allowing ??= entry.acl;
      }
    }
  }
  return allowing === undefined ? notAllowed : { isAllowed: true, reason: 'allowing-acl', acl: allowing };
}

function isGatewayAnonymous({ name, isKafkaAnonymous }: Principal): boolean {
  return name === anonymousName && isKafkaAnonymous !== true;
}

function applies({ acl, host }: IndexedAcl, principal: Principal, operation: Operation): boolean {
  const isForOperation =
    acl.permission === 'allow'
      ? impliesOperation(acl.operation, operation)
      : acl.operation === operation || acl.operation === 'all';
  return isForOperation && (host === undefined || host === principal.host || host === canonicalHost(principal.host));
}

/** No stored name contains a lone surrogate. Appending one gives a name that only the given prefix, or a shorter one, covers. */
const unusedSuffix = '\ud800';

/** If the operation is allowed on any resource, it is allowed on one of the names that this function tries. */
function onAnyResource(policy: AccessPolicy, principal: Principal, operation: Operation, type: ResourceType): Verdict {
  const onUnnamed = onResource(policy, principal, operation, type, unusedSuffix);
  if (onUnnamed.isAllowed || onUnnamed.reason === 'denying-acl') return onUnnamed;
  for (const name of [principal.name, wildcardPrincipal]) {
    for (const entry of policy.index.ofPrincipal(type, name)) {
      const { permission, patternType, resourceName } = entry.acl;
      if (permission === 'deny' || !applies(entry, principal, operation)) continue;
      const example = patternType === 'literal' && resourceName !== wildcard ? resourceName : resourceName + unusedSuffix;
      const verdict = onResource(policy, principal, operation, type, example);
      if (verdict.isAllowed) return verdict;
    }
  }
  return notAllowed;
}

/** Evaluates an action exactly as a request would be evaluated, and says why. */
export function explain(policy: AccessPolicy, principal: Principal, action: Action): Explanation {
  const verdict = evaluate(policy, principal, action);
  const { operation, resourceType, resourceName } = action;
  const resource = resourceName === undefined ? `any ${resourceType}` : `${resourceType} ${resourceName}`;
  const outcome = `${principal.name} from ${principal.host} ${verdict.isAllowed ? 'has' : 'lacks'} ${operation} on ${resource}`;
  const isKafkaOnly = verdict.isAllowed && !evaluate(policy, { ...principal, isKafkaAnonymous: false }, action).isAllowed;
  const limit = isKafkaOnly ? ` That holds only on Kafka listeners; the gateway needs an ACL for ${anonymousName}.` : '';
  return { ...verdict, message: `${outcome}, because ${reasonOf(verdict)}.${limit}` };
}

function reasonOf({ reason, acl }: Verdict): string {
  if (acl !== undefined) return describeAcl(acl);
  if (reason === 'super-user') return 'it is listed in super.users';
  if (reason === 'service-topic') return 'only super users have access to the state of a node service';
  if (reason === 'outside-scope') return "its token's scope does not cover that";
  if (reason === 'unprotected-resource') return 'no ACL covers the resource and allow.everyone.if.no.acl.found is set';
  return reason === 'no-denying-acl' ? 'every user has it unless an ACL denies it' : 'no ACL allows it';
}

function describeAcl({ permission, operation, principal, host, patternType, resourceType, resourceName }: Acl): string {
  const effect = permission === 'allow' ? 'allows' : 'denies';
  return `an ACL ${effect} ${operation} to ${principal} from ${host} on ${patternType} ${resourceType} ${resourceName}`;
}
