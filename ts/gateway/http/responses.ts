import { type ErrorName, errorRow, type Failure, rejectedHeader } from '@millrace/protocol/errors';
import type { HttpResponse } from './message.js';

/** Headers sent with every response. They forbid framing and content sniffing, and make caches revalidate. */
export const securityHeaders = {
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
  'referrer-policy': 'no-referrer',
  'cross-origin-resource-policy': 'same-origin',
  'cache-control': 'no-cache',
} as const;

export function json(status: number, value: unknown): HttpResponse {
  return encodedJson(status, `${JSON.stringify(value)}\n`);
}

export function encodedJson(status: number, body: HttpResponse['body']): HttpResponse {
  return { status, headers: { 'content-type': 'application/json; charset=utf-8' }, body };
}

export function text(status: number, body: string, type = 'text/plain; charset=utf-8'): HttpResponse {
  return { status, headers: { 'content-type': type }, body };
}

/**
 * The response to a request whose Host or Origin is not allowed. Any page may read it, because browsers hide why a WebSocket
 * handshake failed and the SDK asks over HTTP instead. It is the same for every path and repeats only the request's own
 * header. A preflight that gets it fails, as its status is not 2xx.
 */
export function forbidden({ by, reason }: { readonly by: 'host' | 'origin'; readonly reason: string }): HttpResponse {
  const response = text(403, `${reason}\n`);
  const readable = { 'access-control-allow-origin': '*', 'access-control-expose-headers': rejectedHeader };
  return { ...response, headers: { ...securityHeaders, ...response.headers, ...readable, [rejectedHeader]: by } };
}

export const upgradeRequired = text(426, '/v1 serves only WebSockets; a proxy must pass on the Upgrade and Connection headers\n');

const statuses: Partial<Readonly<Record<ErrorName, number>>> = {
  'authentication-failed': 401,
  'session-ended': 401,
  'too-many-logins': 429,
  'quota-exceeded': 429,
  'unknown-key': 404,
  'unknown-backup-job': 404,
  'unknown-mirror': 404,
  'unknown-user': 404,
  'user-exists': 409,
  'topic-authorization-failed': 403,
  'group-authorization-failed': 403,
  'cluster-authorization-failed': 403,
  'transactional-id-authorization-failed': 403,
  'unknown-topic': 404,
  'unknown-partition': 404,
  'offset-out-of-range': 404,
  'transactional-id-not-found': 404,
  'group-id-not-found': 404,
  'topic-exists': 409,
  'non-empty-group': 409,
  'offset-conflict': 409,
  conflict: 412,
  'producer-fenced': 409,
  'limit-exceeded': 413,
  'batch-too-large': 413,
  'disk-full': 507,
  'timed-out': 504,
  overloaded: 503,
  'deadline-exceeded': 503,
  'shutting-down': 503,
  'storage-failed': 503,
  'not-leader': 503,
  'not-enough-replicas': 503,
  'not-enough-replicas-after-append': 503,
  'read-only-topic': 409,
  'no-controller': 503,
  'leader-not-available': 503,
  'leader-changed': 503,
  'offset-not-available': 503,
  'remote-read-pending': 503,
  'remote-storage-failed': 503,
  'coordinator-not-available': 503,
  'not-coordinator': 503,
  'coordinator-load-in-progress': 503,
  'concurrent-transactions': 503,
  'transaction-abortable': 503,
  'unstable-offset-commit': 503,
  internal: 500,
  unconfirmed: 500,
  'deletion-incomplete': 500,
  'corrupt-log': 500,
};

export function errorJson({ error, message, retry: retryOverride }: Failure) {
  const { code, retry, text: defaultMessage } = errorRow(error);
  return { name: error, code, retry: retryOverride ?? retry, message: message ?? defaultMessage };
}

export function failure(cause: Failure): HttpResponse {
  const response = json(statuses[cause.error] ?? 400, { error: errorJson(cause) });
  // Basic is accepted but not offered. A browser would prompt for it, and then attach the password to requests from any site.
  return response.status === 401 ? { ...response, headers: { ...response.headers, 'www-authenticate': 'Bearer' } } : response;
}

export function badRequest(message: string): HttpResponse {
  return failure({ error: 'invalid-request', message });
}
