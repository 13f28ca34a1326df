import type { Authentication, Principal, TokenReply } from '../../../ts/gateway/kafka/authentication.js';
import { kafkaErrors } from '../../../ts/wire/kafka/error-codes.js';

// SASL/PLAIN (RFC 4616) for tests. The single token is [authzid] NUL authcid NUL passwd, all in UTF-8.

const mechanisms = ['PLAIN'];
const noBytes = new Uint8Array(0);

function tokenReply(
  error: 'NONE' | 'ILLEGAL_SASL_STATE' | 'SASL_AUTHENTICATION_FAILED',
  errorMessage: string | null,
): TokenReply {
  return { errorCode: error === 'NONE' ? 0 : kafkaErrors[error].code, errorMessage, authBytes: noBytes };
}

/** Handlers that reject a handshake or token in a state that does not expect one. */
function unexpected(state: () => Authentication): Pick<Authentication, 'handshake' | 'token'> {
  return {
    handshake: () => ({ reply: { errorCode: kafkaErrors.ILLEGAL_SASL_STATE.code, mechanisms: [] }, next: state() }),
    token: () => ({ reply: tokenReply('ILLEGAL_SASL_STATE', 'unexpected SASL token'), next: state() }),
  };
}

function authenticatedAs(principal: Principal): Authentication {
  const authenticated: Authentication = { principal, ...unexpected(() => authenticated) };
  return authenticated;
}

/** Returns the authenticated user, or `undefined` if the credentials are invalid. */
function userIn(token: Uint8Array, passwords: Readonly<Record<string, string>>): string | undefined {
  const parts = Buffer.from(token).toString('utf8').split('\0');
  const [authorizationId, user = '', password] = parts;
  const isWellFormed = parts.length === 3 && (authorizationId === '' || authorizationId === user);
  return isWellFormed && Object.hasOwn(passwords, user) && passwords[user] === password ? user : undefined;
}

/** Returns the initial state of a PLAIN exchange that checks against `passwords`, keyed by user name. */
export function plainAuthentication(passwords: Readonly<Record<string, string>>): Authentication {
  const initial: Authentication = {
    principal: undefined,
    ...unexpected(() => initial),
    handshake: (mechanism) => {
      if (mechanisms.includes(mechanism)) return { reply: { errorCode: 0, mechanisms }, next: awaiting };
      const reply = { errorCode: kafkaErrors.UNSUPPORTED_SASL_MECHANISM.code, mechanisms };
      return { reply, next: initial, end: `unsupported SASL mechanism ${mechanism}` };
    },
  };
  const awaiting: Authentication = {
    principal: undefined,
    ...unexpected(() => awaiting),
    token: (bytes) => {
      const user = userIn(bytes, passwords);
      if (user !== undefined) return { reply: tokenReply('NONE', null), next: authenticatedAs({ name: user }) };
      const reply = tokenReply('SASL_AUTHENTICATION_FAILED', 'Authentication failed: Invalid username or password');
      return { reply, next: initial, end: 'invalid username or password' };
    },
  };
  return initial;
}
