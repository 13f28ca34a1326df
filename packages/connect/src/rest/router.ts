// Dispatches the requests of Kafka Connect's REST API, whether they arrive over HTTP or through the control topic.

import { unlessAborted } from '@millrace/common/async';
import type { ConnectCaller, ConnectorChange } from '@millrace/protocol/admin/connect';
import type { RawConfig } from '../api/config.js';
import type { ApiRequest, ApiResponse } from '../control/status.js';
import { isStruct, type Struct } from '../data/values.js';
import { InvalidConfigError, messageOf, NotGrantedError, RequestError } from '../errors.js';
import type { WorkerContext } from '../tasks/context.js';

/** What a request has done, for the audit log. It holds names, and never the value of a setting. */
interface AuditDraft {
  /** The kind of change. It is undefined if the request is not audited. */
  change: ConnectorChange | undefined;
  connector: string;
  class?: string;
  /** The names of the settings that differ from the stored ones. */
  settings?: readonly string[];
  /** The kinds of grants that were missing. */
  readonly denied: Set<string>;
}

export interface RouteRequest {
  /** The authenticated sender. It is undefined on a cluster without security. */
  readonly caller: ConnectCaller | undefined;
  readonly audit: AuditDraft;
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
  readonly change: ConnectorChange | undefined;
  handle(request: RouteRequest): ApiResponse | Promise<ApiResponse>;
}

const requestTimeoutMs = 90_000;
export const bodySizeMax = 256 * 1024;
/** The deepest nesting of a request's JSON. Deeper JSON could overflow the stack when it is copied or printed. */
const bodyDepthMax = 32;
const urlLengthMax = 2_048;
const settingCountMax = 500;
const settingNameLengthMax = 256;

export function route(method: string, path: string, handle: Route['handle'], change?: ConnectorChange): Route {
  return { method, change, path: new RegExp(`^${path.replace(/:(\w+)/g, '(?<$1>[^/]+)')}/?$`), handle };
}

export function ok(body: unknown): ApiResponse {
  return { status: 200, body };
}

export class Router {
  readonly #worker: WorkerContext;
  readonly #routes: readonly Route[];

  constructor(worker: WorkerContext, routes: readonly Route[]) {
    this.#worker = worker;
    this.#routes = routes;
  }

  /**
   * On a secured cluster, asks a node to verify the caller's credentials or ticket, and its permission to see or change
   * connectors.
   */
  async identify(proof: () => object): Promise<ConnectCaller | undefined> {
    const { api, owners } = this.#worker;
    if (!this.#worker.isSecured()) return undefined;
    await owners.loadKey();
    return api.call<ConnectCaller>('logins', proof());
  }

  async handle({ method, url, body }: ApiRequest, caller: ConnectCaller | undefined): Promise<ApiResponse> {
    if (caller === undefined && this.#worker.isSecured()) throw new RequestError(401, 'security was turned on; log in');
    if (url.length > urlLengthMax) throw new RequestError(414, `a URL can have ${urlLengthMax} characters`);
    const [path = '', query] = url.split('?');
    const matching = this.#routes.filter((each) => each.path.test(path));
    if (matching.length === 0) throw new RequestError(404, 'HTTP 404 Not Found');
    const found = matching.find((each) => each.method === method);
    if (found === undefined) throw new RequestError(405, `this path accepts ${matching.map((each) => each.method).join(', ')}`);
    const { name = '', task = '' } = found.path.exec(path)?.groups ?? {};
    const connector = decodeURIComponent(name);
    const audit: AuditDraft = { change: found.change, connector, denied: new Set() };
    const timeout = new AbortController();
    const { signal } = timeout;
    const onTimeout = () =>
      timeout.abort(new RequestError(503, 'the cluster did not respond in time; a change may still take effect'));
    const timer = setTimeout(onTimeout, requestTimeoutMs).unref();
    const request = { name: connector, task, query: new URLSearchParams(query), body, signal, caller, audit };
    const response = await unlessAborted((async () => found.handle(request))(), signal).catch(errorResponse);
    clearTimeout(timer);
    await this.#record(audit, caller, response.status);
    return response;
  }

  async #record({ change, denied, ...rest }: AuditDraft, caller: ConnectCaller | undefined, status: number): Promise<void> {
    const { api, log } = this.#worker;
    // A form sends a validation request after every key press, so a validation is audited only if it was denied.
    if (caller === undefined || change === undefined || (change === 'validate-connector' && denied.size === 0)) return;
    const failure = status >= 300 ? `HTTP ${status}` : undefined;
    const error = denied.size > 0 ? 'not-granted' : failure;
    const event = { change, details: { ...rest, ...(denied.size > 0 && { denied: [...denied] }) }, error };
    await api.call('changes', { ...event, voucher: caller.voucher }).catch((cause: unknown) => {
      log.warn(`cannot audit ${JSON.stringify(event)} by ${caller.principal} from ${caller.host}: ${messageOf(cause)}`);
    });
  }
}

export function bodyTooLarge(size: number): RequestError {
  return new RequestError(413, `the request has ${size} bytes, and the limit is ${bodySizeMax}`);
}

export function parseBody(bytes: Buffer): unknown {
  if (bytes.length > bodySizeMax) throw bodyTooLarge(bytes.length);
  let value: unknown;
  try {
    value = bytes.length === 0 ? undefined : JSON.parse(bytes.toString());
  } catch {
    // The parser's message quotes the body, which may hold a password.
    throw new RequestError(400, 'the request body is not valid JSON');
  }
  if (isDeeperThan(value, bodyDepthMax)) throw new RequestError(400, `JSON can be nested ${bodyDepthMax} levels deep`);
  return value;
}

function isDeeperThan(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return depth === 0 || Object.values(value).some((each) => isDeeperThan(each, depth - 1));
}

export function errorResponse(error: unknown): ApiResponse {
  const otherStatus = error instanceof URIError ? 400 : error instanceof NotGrantedError ? 403 : 500;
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

/** Reads a configuration from a request. Numbers and booleans become strings, and a setting that is null is left out. */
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
