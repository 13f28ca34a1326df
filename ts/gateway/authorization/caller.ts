// Finds out which principal is behind a WebSocket connection or an HTTP request. With security on, the first of these applies:
//
//   1. Credentials that the client sent: a password or a token.
//   2. The client's TLS certificate.
//   3. `User:ANONYMOUS`, if a rule that names it allows it anything. Otherwise the client is told to log in.
//
// The users and ACLs may be out of date, so callers first ask `node.clientRejection()` whether the node serves the request at
// all.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { aclOperations, resourceTypes } from '@millrace/protocol/security/acl';
import { anonymous, anonymousName, nodePrincipalName, type Principal } from '@millrace/protocol/security/principal';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import type { Authenticator, Login, LoginClient, LoginResult } from '../../model/security/login.js';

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
}

const loginRequired: Failure = {
  error: 'authentication-failed',
  message:
    "this cluster requires a login; give a username and password or a token (the SDK's auth option), or a client certificate",
};

/** Case 1 above. Call it only with security on. */
export async function callerWithCredentials(
  { authenticator }: CallerPorts,
  client: LoginClient,
  given: Credentials,
): Promise<CallerResult> {
  return callerFromLogin(
    await ('token' in given
      ? authenticator.token(client, given.token)
      : authenticator.password(client, given.username, given.password)),
  );
}

/** Cases 2 and 3 above, and the node's own services. With security off, every caller is anonymous. */
export function callerWithoutCredentials(
  { authorizer, authenticator }: CallerPorts,
  client: LoginClient,
  { certificate, isInProcess }: ClientTransport,
): CallerResult {
  const principal = anonymous(client.host);
  if (!authorizer.isEnforced) return ok({ principal });
  if (isInProcess) return ok({ principal: { ...principal, name: nodePrincipalName } });
  if (certificate !== undefined) return callerFromLogin(authenticator.certificate(client, certificate));
  return hasAnyPermission(authorizer, principal) ? ok({ principal }) : failed(loginRequired);
}

/** Whether anyone on the internet could be this principal: it is a visitor, or anonymous on a secured node. */
export function isUntrusted({ authorizer }: Pick<CallerPorts, 'authorizer'>, { name, visitor }: Principal): boolean {
  return authorizer.isEnforced && (visitor !== undefined || name === anonymousName);
}

function callerFromLogin(result: LoginResult): CallerResult {
  return result.ok ? ok({ principal: result.value.principal, login: result.value }) : result;
}

/** As the resource name of an action, asks whether it is allowed on at least one resource of the type. */
const anyResource = undefined;

/** Whether the principal may perform at least one operation on at least one resource. */
function hasAnyPermission(authorizer: Authorizer, principal: Principal): boolean {
  return resourceTypes.some((resourceType) =>
    aclOperations.some(
      (operation) => operation !== 'all' && authorizer.allows(principal, { operation, resourceType, resourceName: anyResource }),
    ),
  );
}
