import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import type { IssuedToken } from '@millrace/protocol/security/token-limits';
import type { Authenticator, TokenRequest } from '../../model/security/login.js';
import type { Access } from '../authorization/access.js';
import type { Caller } from '../authorization/caller.js';
import type { Users } from './users.js';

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

/** Revokes the tokens of one subject, or with `null` all of an issuer. `user` is the issuer, by default the caller's own user. */
export async function revokeSubject(
  users: Users,
  access: Access,
  { subject, user }: { readonly subject: string | null; readonly user: string | undefined },
): Promise<Result<void, Failure>> {
  if (!access.isEnforced) return failed({ error: 'security-disabled' });
  const { requester } = access;
  const name = user === undefined ? requester.principal.name : `User:${user}`;
  const denial = access.check(name === requester.principal.name ? actions.manageSubjects : actions.alterCluster);
  return denial === undefined ? users.revokeSubject(requester, name, subject) : failed(denial);
}
