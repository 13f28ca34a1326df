// Issues, revokes and explains login tokens, for the admin API (../http/admin/security.ts). This file checks the caller's
// permissions. The authenticator signs and verifies the tokens.
//
// Terms (docs/logins.md):
//
// - A visitor is the holder of a limited token, typically a web page. The token's scope lists what it may do.
// - A token's subject is the end user that it was issued for, such as `ann`. An application's backend logs in as a Millrace user,
//   and issues a token for each of its end users.
// - A rule set is stored in the cluster, and derives a scope from a token's claims. If it names an issuer, it accepts that
//   outside issuer's tokens, whose holders log in as a principal named after the set.

import { failed, ok, type Result } from '@millrace/common/result';
import type { AdminRequest, AdminResponse, RuleSet } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import { isKeyLimited, type ScopeEntry, visitorPrefix } from '@millrace/protocol/security/principal';
import { describeKeys, type IssuedToken } from '@millrace/protocol/security/token-limits';
import { defaultVisitorLimits } from '@millrace/protocol/security/visitor';
import type { Authenticator, TokenRequest } from '../../model/security/login.js';
import { listRuleSets, topicsOf } from '../../model/security/rule-sets.js';
import type { Access } from '../authorization/access.js';
import type { Caller } from '../authorization/caller.js';
import type { Operations } from './operations.js';

/** Issues a token for the caller's own principal. */
export async function issueToken(
  { authenticator }: { readonly authenticator: Authenticator },
  { login }: Caller,
  access: Access,
  request: TokenRequest,
): Promise<Result<IssuedToken, Failure>> {
  if (!access.isEnforced) return failed({ error: 'security-disabled' });
  const denial = request.subject === undefined ? undefined : access.check(actions.manageSubjects);
  if (denial !== undefined) return failed({ ...denial, message: `${denial.message}, to issue a token with a subject` });
  if (login === undefined) return failed({ error: 'authentication-failed', message: 'log in before issuing a token' });
  return authenticator.issueToken(login, access.requester, request);
}

/**
 * Revokes the tokens of one subject, or of all subjects if `subject` is null. Returns the principals whose tokens it revoked.
 *
 * `user` selects the tokens that this user has issued, and `rules` those that this rule set accepts. With neither, the caller
 * need not know where the subject's token came from: this revokes the tokens that the caller has issued, and those of every rule
 * set with an issuer whose topics the caller may all describe.
 */
export async function revokeSubject(
  { users, routing }: Pick<Operations, 'users' | 'routing'>,
  access: Access,
  { subject, user, rules }: Omit<AdminRequest<'revokeSubject'>, 'subject'> & { readonly subject: string | null },
): Promise<Result<readonly string[], Failure>> {
  if (!access.isEnforced) return failed({ error: 'security-disabled' });
  const { requester } = access;
  const ownName = requester.principal.name;
  const needed = (set: RuleSet) => topicsOf(set).map(actions.describeTopic);
  const isConcerned = (set: RuleSet) =>
    rules === undefined ? user === undefined && needed(set).every((action) => access.allows(action)) : set.name === rules;
  const sets = listRuleSets(routing.view.security.tables).filter((set) => set.issuer !== undefined && isConcerned(set));
  if (rules !== undefined && sets.length === 0)
    return failed({ error: 'invalid-request', message: `there is no rule set '${rules}' with an issuer` });
  const issuer = user === undefined ? ownName : `User:${user}`;
  const denial = access.checkAll([issuer === ownName ? actions.manageSubjects : actions.alterCluster, ...sets.flatMap(needed)]);
  if (denial !== undefined) return failed(denial);
  const names = [...(rules === undefined || user !== undefined ? [issuer] : []), ...sets.map(({ name }) => visitorPrefix + name)];
  const results = await Promise.all(names.map((name) => users.revokeSubject(requester, name, subject)));
  return results.find((result) => !result.ok) ?? ok(names);
}

/** Checks a token as a login from `host` would, and says what it may do. */
export async function explainToken(
  { authenticator, authorizer }: Pick<Operations, 'authenticator' | 'authorizer'>,
  host: string,
  token: string,
): Promise<AdminResponse<'explainToken'>> {
  const login = await authenticator.inspectToken(host, token);
  if (!login.ok) return { isAccepted: false, lines: [`The token cannot log in: ${login.error}.`] };
  const { principal, rules } = login.value;
  const { name, subject, scope, visitor, expiresAtMs = 0 } = principal;
  const describe = (entry: ScopeEntry) => {
    const { operation, resourceType, resourceName, patternType } = entry;
    const isDenied =
      operation !== 'all' &&
      !authorizer.allows(principal, { operation, resourceType, resourceName, checksKeys: true, isCurrentOnly: true });
    const resource = `${patternType === 'literal' ? '' : 'any '}${resourceType} ${resourceName}${patternType === 'literal' ? '' : '…'}`;
    if (isDenied) return `It may not ${operation} ${resource}, because the ACLs do not allow that to ${name}.`;
    return `It may ${operation} ${resource}${entry.history ? ' and its past' : ''}${isKeyLimited(entry) ? `: ${describeKeys(entry)}` : ''}.`;
  };
  const limits = Object.entries({ ...defaultVisitorLimits, ...visitor }).map((pair) => pair.join(' '));
  const lines = [
    `The token logs in as ${subject === undefined ? name : `${subject} of ${name}`}, until ${new Date(expiresAtMs).toISOString()}.`,
    ...(rules === undefined ? [] : [`The rule set '${rules.set.name}' applies to it.`]),
    ...(scope?.map(describe) ?? [`It is not a visitor's: it may do everything that ${name} may.`]),
    ...(rules?.notes.map((note) => `Note: ${note}.`) ?? []),
    ...(visitor === undefined ? [] : [`Its limits: ${limits.join(', ')}.`]),
  ];
  return { isAccepted: true, principal: name, subject, scope, lines };
}
