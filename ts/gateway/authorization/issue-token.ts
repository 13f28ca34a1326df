import type { Failure } from '../../model/errors.js';
import { failed, type Result } from '../../model/result.js';
import type { Authenticator, IssuedToken, TokenRequest } from '../../model/security/login.js';
import type { Access } from './access.js';
import type { Caller } from './caller.js';

/** Issues a token for the caller's own principal, over WebSocket or HTTP. */
export async function issueToken(
  { authenticator }: { readonly authenticator: Authenticator },
  { login }: Caller,
  access: Access,
  request: TokenRequest,
): Promise<Result<IssuedToken, Failure>> {
  if (!access.isEnforced) return failed({ error: 'security-disabled' });
  if (login === undefined) return failed({ error: 'authentication-failed', message: 'log in before issuing a token' });
  return authenticator.issueToken(login, access.requester, request);
}
