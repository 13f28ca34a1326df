import { tryParseJson } from '@millrace/common/json';
import { type AdminCalls, adminRoutes, restRoutes } from '@millrace/protocol/admin/generated/api';
import type { RestRoute } from '@millrace/protocol/admin/route';
import { aBoolean, checkOptions, describe } from '../core/arguments.js';
import { errorForName, invalidArgument, isErrorName, type MillraceError, ServerError } from '../core/errors.js';
import { topicNotFound } from '../core/recent-topics.js';
import {
  defaultAttemptTimeoutMs,
  HttpClient,
  type HttpOptions,
  type HttpResponse,
  httpOptionsShape,
  type Send,
  wasNotSent,
} from '../http/client.js';
import type { Fields } from './arguments.js';
import type { DataPathMethods } from './data-path.js';
import { type Admin, type AdminTransport, createAdmin } from './methods.js';

export interface AdminClientOptions extends HttpOptions {
  /** With `false`, each call makes one attempt. A failure still moves the next call to the next address. */
  readonly retry?: boolean | undefined;
}

/** The `cause` of an error that a node, or a proxy in front of it, has responded with. */
export interface FailedResponse extends HttpResponse {
  readonly host: string;
}

/** By default, a call may take this much longer than one attempt. That outlasts a restart or an election. */
const retryTimeMs = 20_000;

/** Lends an `Admin` that has a WebSocket. */
type Connect = (options: HttpOptions) => Promise<{ readonly admin: Admin; close(): unknown }>;

/** Operations use REST. Only a method of the data path calls `connect`, and closes the connection before it returns. */
export function createAdminClient(
  addresses: string | readonly string[],
  options: AdminClientOptions,
  send: Send,
  connect: Connect,
): Admin {
  const connected = <Name extends keyof DataPathMethods>(name: Name) =>
    (async (...values: unknown[]) => {
      const { retry, ...login } = options;
      const client = await connect(login);
      return Reflect.apply(client.admin[name], undefined, values).finally(() => client.close());
    }) as DataPathMethods[Name];
  return createAdmin(restTransport(addresses, options, send), {
    ensureTopic: connected('ensureTopic'),
    deleteRecords: connected('deleteRecords'),
    importBatches: connected('importBatches'),
    fetchBatches: connected('fetchBatches'),
    listOpenTransactions: connected('listOpenTransactions'),
    listOffsets: connected('listOffsets'),
    fetchOffsets: connected('fetchOffsets'),
    commitOffsets: connected('commitOffsets'),
    ping: connected('ping'),
  });
}

export function restTransport(addresses: string | readonly string[], options: AdminClientOptions, send: Send): AdminTransport {
  checkOptions('adminClient', options, { ...httpOptionsShape, retry: aBoolean });
  const { retry = true, requestTimeoutMs } = options;
  const http = new HttpClient(addresses, options, send, {
    name: 'the node',
    basePath: '',
    timePath: restRoutes.describeIdentity.path,
    errorFrom,
  });
  const call = async (name: keyof AdminCalls, request: Fields) => {
    const route = { ...adminRoutes[name], ...restRoutes[name] };
    const { path, body } = encode(name, route, request);
    const attemptTimeoutMs = route.timeoutMs ?? defaultAttemptTimeoutMs;
    const timeoutMs = requestTimeoutMs ?? attemptTimeoutMs + (retry ? retryTimeMs : 0);
    const isRetriable = (error: MillraceError, wasSent = true) =>
      retry && (route.isRepeatable || !wasSent ? isTransient(error) : wasNotSent(error));
    const policy = { timeoutMs, attemptTimeoutMs: retry && route.isRepeatable ? attemptTimeoutMs : timeoutMs, isRetriable };
    // Only `client.schedule` and `client.cancel` number their requests.
    const response =
      route.needsDeadline || name === 'changeSchedule'
        ? http.change(route.method, path, body, policy)
        : http.request(route.method, path, body, undefined, policy);
    return response.catch((error: MillraceError) => {
      const isMissing = error.code === 'unknown-topic' && route.method === 'GET' && 'topic' in request;
      throw isMissing ? Object.assign(topicNotFound(String(request['topic'])), { cause: error.cause }) : error;
    });
  };
  return { call };
}

/** Distributes a request's fields over the path, the query and the body. The node validates the body. */
function encode(name: string, { path: pattern, query = [], hasBody }: RestRoute, request: Fields) {
  const rest: Record<string, unknown> = { ...request };
  const known: string[] = [...query];
  const path = pattern.replace(/{(\w+)}/g, (_, field: string) => {
    const value = rest[field];
    // A URL with one of these segments would name another route.
    if (!['string', 'number'].includes(typeof value) || ['', '.', '..'].includes(`${value}`))
      throw invalidArgument(`${name}: ${field} must be a name or an ID, not ${describe(value)}`);
    known.push(field);
    return encodeURIComponent(`${value}`);
  });
  const given = query.flatMap((field): [string, string][] => (rest[field] === undefined ? [] : [[field, `${rest[field]}`]]));
  for (const field of known) delete rest[field];
  return { path: given.length === 0 ? path : `${path}?${new URLSearchParams(given)}`, body: hasBody ? rest : undefined };
}

function errorFrom({ host }: URL, response: HttpResponse): MillraceError {
  const { status, text } = response;
  const { name, message } = Object(Object(tryParseJson(text)).error);
  const problem = `${host} returned HTTP ${status}: ${message ?? text.trim().slice(0, 500)}`;
  const error = isErrorName(name)
    ? errorForName(name, message)
    : status === 404
      ? new ServerError('unsupported-version', `${host} does not support this operation`, false, 'upgrade the node')
      : new ServerError('unknown-error', problem, status >= 502);
  return Object.assign(error, { cause: { host, ...response } satisfies FailedResponse });
}

/** An unknown topic also counts as `retriable`, but waiting for it would only delay the error. */
function isTransient({ retriable, code, cause }: MillraceError): boolean {
  const { status = 503 }: Partial<FailedResponse> = Object(cause);
  return retriable && (status >= 500 || code === 'quota-exceeded');
}
