// Dispatches the requests of Kafka Connect's REST API, whether they arrive over HTTP or through the control topic.

import type { RawConfig } from '../api/config.js';
import type { ApiRequest, ApiResponse } from '../control/status.js';
import { isStruct, type Struct } from '../data/values.js';
import { InvalidConfigError, messageOf, RequestError } from '../errors.js';
import { unlessAborted } from '../waiting.js';

export interface RouteRequest {
  /** The values of `:name` and `:task` in the path. */
  readonly name: string;
  readonly task: string;
  readonly query: URLSearchParams;
  readonly body: unknown;
  readonly signal: AbortSignal;
}

export interface Route {
  readonly method: string;
  readonly path: RegExp;
  handle(request: RouteRequest): ApiResponse | Promise<ApiResponse>;
}

const requestTimeoutMs = 90_000;
const settingCountMax = 500;
const settingNameLengthMax = 256;

export function route(method: string, path: string, handle: Route['handle']): Route {
  return { method, path: new RegExp(`^${path.replace(/:(\w+)/g, '(?<$1>[^/]+)')}/?$`), handle };
}

export function ok(body: unknown): ApiResponse {
  return { status: 200, body };
}

export class Router {
  readonly #routes: readonly Route[];

  constructor(routes: readonly Route[]) {
    this.#routes = routes;
  }

  async handle({ method, url, body }: ApiRequest): Promise<ApiResponse> {
    const [path = '', query] = url.split('?');
    const matching = this.#routes.filter((each) => each.path.test(path));
    if (matching.length === 0) throw new RequestError(404, 'HTTP 404 Not Found');
    const found = matching.find((each) => each.method === method);
    if (found === undefined) throw new RequestError(405, `this path accepts ${matching.map((each) => each.method).join(', ')}`);
    const { name = '', task = '' } = found.path.exec(path)?.groups ?? {};
    const timeout = new AbortController();
    const { signal } = timeout;
    const onTimeout = () =>
      timeout.abort(new RequestError(503, 'the cluster did not respond in time; a change may still take effect'));
    const timer = setTimeout(onTimeout, requestTimeoutMs).unref();
    try {
      const request = { name: decodeURIComponent(name), task, query: new URLSearchParams(query), body, signal };
      return await unlessAborted(Promise.resolve(found.handle(request)), signal);
    } finally {
      clearTimeout(timer);
    }
  }
}

export function errorResponse(error: unknown): ApiResponse {
  const otherStatus = error instanceof URIError ? 400 : 500;
  const status = error instanceof RequestError ? error.status : otherStatus;
  return {
    status,
    body: { error_code: status, message: messageOf(error), ...(error instanceof InvalidConfigError && { errors: error.errors }) },
  };
}

export function objectIn(value: unknown, subject: string): Struct {
  if (!isStruct(value)) throw new RequestError(400, `${subject} must be a JSON object`);
  return value;
}

/** Numbers and booleans become strings, and null leaves a setting out. */
export function configIn(body: unknown): RawConfig {
  const entries = Object.entries(objectIn(body, 'the configuration')).filter(([, value]) => value !== null);
  if (entries.length > settingCountMax || entries.some(([name]) => name.length > settingNameLengthMax))
    throw new RequestError(
      400,
      `a configuration can have ${settingCountMax} settings, with names of up to ${settingNameLengthMax} characters`,
    );
  const nested = entries.filter(([, value]) => typeof value === 'object');
  if (nested.length > 0)
    throw new InvalidConfigError(nested.map(([name]) => ({ name, message: 'must be a string, a number or a boolean' })));
  return Object.fromEntries(entries.map(([name, value]) => [name, String(value)]));
}
