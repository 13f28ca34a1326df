// Finds out which principal is behind a WebSocket connection or an HTTP request. With security on, the first of these applies:
//
//   1. Credentials that the client sent: a password or a token.
//   2. The client's TLS certificate.
//   3. `User:ANONYMOUS`, if the ACLs allow it anything at all. Otherwise the client is told to log in.

import type { Failure } from '../../model/errors.js';
import type { ClientCertificate } from '../../model/listeners.js';
import type { NodeView } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { aclOperations, resourceTypes } from '../../model/security/acl.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import type { Authenticator, IssuedToken, Login, LoginClient, LoginResult, TokenRequest } from '../../model/security/login.js';
import { anonymous, type Principal } from '../../model/security/principal.js';
import type { Access } from './access.js';

export type Credentials = { readonly username: string; readonly password: string } | { readonly token: string };

export interface Caller {
  readonly principal: Principal;
  /** Absent for an anonymous client, and with security off. */
  readonly login?: Login | undefined;
}

export type CallerResult = Result<Caller, Failure>;

export interface CallerPorts {
  readonly authorizer: Authorizer;
  readonly authenticator: Authenticator;
  readonly node: Pick<NodeView, 'clientRejection'>;
}

const loginRequired: Failure = {
  error: 'authentication-failed',
  message: 'this cluster requires a login; give a username and password, a token or a client certificate',
};

export async function callerWith(
  { authenticator, node }: CallerPorts,
  client: LoginClient,
  given: Credentials,
): Promise<CallerResult> {
  const rejection = node.clientRejection();
  if (rejection !== undefined) return failed(rejection);
  return callerOf(
    await ('token' in given
      ? authenticator.token(client, given.token)
      : authenticator.password(client, given.username, given.password)),
  );
}

export function callerWithoutCredentials(
  { authorizer, authenticator, node }: CallerPorts,
  client: LoginClient,
  certificate: ClientCertificate | undefined,
): CallerResult {
  const principal = anonymous(client.host);
  if (!authorizer.isEnabled) return ok({ principal });
  const rejection = node.clientRejection();
  if (rejection !== undefined) return failed(rejection);
  if (certificate !== undefined) return callerOf(authenticator.certificate(client, certificate));
  return hasAnyPermission(authorizer, principal) ? ok({ principal }) : failed(loginRequired);
}

/** Issues a token for the caller's own principal. */
export async function issueToken(
  { authenticator }: CallerPorts,
  { login }: Caller,
  access: Access,
  request: TokenRequest,
): Promise<Result<IssuedToken, Failure>> {
  if (!access.isEnforced) return failed({ error: 'security-disabled' });
  if (login === undefined) return failed({ error: 'authentication-failed', message: 'log in before issuing a token' });
  return authenticator.issueToken(login, access.requester, request);
}

function callerOf(result: LoginResult): CallerResult {
  return result.ok ? ok({ principal: result.value.principal, login: result.value }) : result;
}

export function hasAnyPermission(authorizer: Authorizer, principal: Principal): boolean {
  return resourceTypes.some((resourceType) =>
    aclOperations.some(
      (operation) => operation !== 'all' && authorizer.allows(principal, { operation, resourceType, resourceName: undefined }),
    ),
  );
}
