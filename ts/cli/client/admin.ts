// The CLI's clients for the nodes' admin API, which is REST, and the translation of its errors into messages for a terminal.

import { AuthenticationError, AuthorizationError, ConnectionError, MillraceError, ServerError } from '@millrace/client';
import { type Admin, adminClient, type FailedResponse } from '@millrace/client/admin';
import { tryParseJson } from '@millrace/common/json';
import { formatAddress } from '@millrace/common/quantities';
import type { GatewayAddress } from './bootstrap.js';

/** The admin API of one node. Each call makes one attempt. */
export function adminAt(address: GatewayAddress): Admin {
  return withPlainErrors(connectAdmin([address], false));
}

/**
 * The admin API for a command that follows long work. A call tries each address in turn, and outlasts restarts and elections of
 * up to 30 s.
 */
export function adminAtAny(addresses: readonly GatewayAddress[]): Admin {
  return withPlainErrors(connectAdmin(addresses, true));
}

export function connectAdmin(addresses: readonly GatewayAddress[], retry: boolean): Admin {
  const { ssl = false, auth } = addresses[0] ?? {};
  return adminClient(addresses.map(formatAddress), { ssl, retry, ...(auth && { auth }) });
}

/** Replaces the SDK's errors, whose hints are for programs and whose codes would make a rejected request a usage error. */
function withPlainErrors(admin: Admin): Admin {
  const methods = Object.entries(admin).map(([name, call]) => [
    name,
    (...values: unknown[]) => call(...values).catch((error: Error) => Promise.reject(plainError(error))),
  ]);
  return Object.fromEntries(methods);
}

function plainError(error: Error): Error {
  if (error instanceof ConnectionError && error.code === 'connection-failed') return new MillraceError(error.code, error.reason);
  const { host, status, text = '' }: Partial<FailedResponse> = Object(error.cause);
  if (status === undefined) return error;
  const { name, message = text.trim() } = errorIn(text);
  if (status === 404 && name === undefined)
    return new ServerError('unknown-error', `${host} does not support this operation; the node is older than this CLI`);
  if (status === 400 || status === 404) return new ServerError('invalid-request', message);
  return accessErrorIn(text) ?? new ServerError('unknown-error', `${host} returned HTTP ${status}: ${message}`);
}

/** Whether a call of `adminAt` may succeed later or at another node. */
export function isTransient(error: unknown): error is MillraceError {
  return error instanceof MillraceError && ['connection-failed', 'unknown-error'].includes(error.code);
}

export function errorIn(body: string): { readonly name?: string; readonly message?: string } {
  return Object(Object(tryParseJson(body)).error);
}

/** Returns the error if the response body is a gateway's rejection of a login, or its denial of a request. */
export function accessErrorIn(body: string): MillraceError | undefined {
  const { name, message } = errorIn(body);
  if (name === 'authentication-failed' || name === 'too-many-logins') return new AuthenticationError(name, String(message));
  const isDenial = name === 'cluster-authorization-failed' || name === 'topic-authorization-failed';
  return isDenial ? new AuthorizationError(name, String(message)) : undefined;
}
