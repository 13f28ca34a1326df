import { failed, ok, type Result } from '@millrace/common/result';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import { visitorPrefix } from '@millrace/protocol/security/principal';
import type { IssuedToken } from '@millrace/protocol/security/token-limits';
import type { Authenticator, TokenRequest } from '../../model/security/login.js';
import { listRuleSets, topicsOf } from '../../model/security/rule-sets.js';
import type { Access } from '../authorization/access.js';
import type { Caller } from '../authorization/caller.js';
import type { Operations } from './operations.js';

/** Issues a token for the caller's own principal, over WebSocket or HTTP. */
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
 * Revokes the tokens of one subject, or with `null` all of an issuer, and returns the principals that this concerned. A backend
 * need not say where its user's token came from. Besides its own, it may revoke those of the rule sets whose topics it works with.
 */
export async function revokeSubject(
  { users, routing }: Pick<Operations, 'users' | 'routing'>,
  access: Access,
  {
    subject,
    user,
    rules,
  }: { readonly subject: string | null; readonly user?: string | undefined; readonly rules?: string | undefined },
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
