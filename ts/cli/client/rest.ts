import { AuthenticationError, AuthorizationError, MillraceError, ServerError } from '@millrace/client';
import { formatAddress } from '@millrace/common/quantities';
import type { GatewayAddress } from './bootstrap.js';
import { requestGateway } from './http-request.js';

const defaultTimeoutMs = 10_000;
const bodySizeMax = 1 << 20;

export interface RestRequest {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly body?: object;
  readonly timeoutMs?: number;
  readonly responseSizeMax?: number;
}

/** Sends a REST request for a node-local operation. Throws a `ServerError` if the node returns an error. */
export async function requestNode(address: GatewayAddress, restRequest: RestRequest): Promise<Readonly<Record<string, unknown>>> {
  const { status, text } = await sendRequest(address, restRequest);
  const json = parseJsonObject(text);
  if ((status === 200 || status === 202) && json !== undefined) return json;
  const accessError = accessErrorIn(text);
  if (accessError !== undefined) throw accessError;
  const { error } = json ?? {};
  // A topic or partition that does not exist is a 404 too.
  if (status === 404 && !String(Object(error).name).startsWith('unknown-'))
    throw new ServerError(
      'unknown-error',
      `${formatAddress(address)} does not support this operation; the node is older than this CLI`,
    );
  const detail = typeof error === 'object' && error !== null && 'message' in error ? String(error.message) : text.trim();
  if (status === 400 || status === 404) throw new ServerError('invalid-request', detail);
  throw new ServerError('unknown-error', `${formatAddress(address)} returned HTTP ${status}: ${detail}`);
}

/** Returns the error if the response body is a gateway's rejection of a login, or its denial of a request. */
export function accessErrorIn(body: string): MillraceError | undefined {
  const { name, message } = Object(parseJsonObject(body)?.['error']);
  if (name === 'authentication-failed' || name === 'too-many-logins') return new AuthenticationError(name, String(message));
  const isDenial = name === 'cluster-authorization-failed' || name === 'topic-authorization-failed';
  return isDenial ? new AuthorizationError(name, String(message)) : undefined;
}

export function sendRequest(
  address: GatewayAddress,
  { method, path, body, timeoutMs = defaultTimeoutMs, responseSizeMax = bodySizeMax }: RestRequest,
): Promise<{ readonly status: number; readonly text: string }> {
  return new Promise((resolve, reject) => {
    const fail = (why: string) => reject(new MillraceError('connection-failed', `${formatAddress(address)}: ${why}`));
    const headers = { 'content-type': 'application/json' };
    const sent = requestGateway(address, { path, method, headers, timeout: timeoutMs }, (reply) => {
      let text = '';
      reply.setEncoding('utf8').on('data', (part: string) => {
        text += part;
        if (text.length > responseSizeMax) sent.destroy();
      });
      reply.on('end', () => resolve({ status: reply.statusCode ?? 0, text }));
      reply.on('aborted', () => fail('the response was truncated'));
    });
    sent.on('timeout', () => sent.destroy(new Error(`no response within ${timeoutMs / 1000} s`)));
    sent.on('error', (error) => fail(error.message));
    sent.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

export function parseJsonObject(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null ? (value as Readonly<Record<string, unknown>>) : undefined;
  } catch {
    return undefined;
  }
}
