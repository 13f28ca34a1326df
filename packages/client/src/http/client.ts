// The HTTP client of the schema registry and the admin API: logins, timeouts, retries and failover between addresses.

import { systemClock } from '@millrace/common/clock';
import { tryParseJson } from '@millrace/common/json';
import { aNumber, checkRange, requestTimeoutMsMax } from '../core/arguments.js';
import { sendWithDeadline } from '../core/changes.js';
import { type AuthOptions, anAuthOption, CredentialSource, checkAuthOptions } from '../core/connection/credentials.js';
import { parseAddresses } from '../core/connection/gateway-url.js';
import { anSslOption, type SslOptions } from '../core/connection/ssl.js';
import { withRetries } from '../core/context.js';
import { ConnectionError, type MillraceError, ProtocolError, reasonOf } from '../core/errors.js';

/** These mean the same as for `connect`. */
export interface HttpOptions {
  readonly ssl?: boolean | SslOptions | undefined;
  readonly auth?: AuthOptions | undefined;
  readonly requestTimeoutMs?: number | undefined;
}

export const httpOptionsShape = { ssl: anSslOption, auth: anAuthOption, requestTimeoutMs: aNumber };

export interface HttpRequest {
  readonly method: string;
  readonly headers: Record<string, string>;
  readonly body: string | null;
  readonly signal: AbortSignal;
}

export interface HttpResponse {
  readonly status: number;
  readonly text: string;
}

/** Sends one HTTP request. If no connection could be made, the error that it throws may say so with `isUnsent`. */
export type Send = (url: string, request: HttpRequest) => Promise<HttpResponse>;

/** The API that a client calls. */
interface HttpApi {
  /** For error messages, such as "the schema registry". */
  readonly name: string;
  /** Where a gateway serves the API. A URL with a path of its own is taken as the API's base URL. */
  readonly basePath: string;
  /** Responds with the node's time in `nowMs`. */
  readonly timePath: string;
  errorFrom(url: URL, response: HttpResponse): MillraceError;
}

interface RetryPolicy {
  /** The limit for all attempts together. */
  readonly timeoutMs: number;
  readonly attemptTimeoutMs: number;
  readonly isRetriable?: (error: MillraceError, wasSent?: boolean) => boolean;
}

export const defaultAttemptTimeoutMs = 10_000;
const retries = { clock: systemClock, random: Math.random, retryBackoff: { initialMs: 50, maxMs: 2_000 } };

/** Sends requests to one of several addresses, with the client's credentials. */
export class HttpClient {
  readonly #api: HttpApi;
  readonly #urls: readonly string[];
  readonly #send: Send;
  readonly #credentials: CredentialSource | undefined;
  readonly #timeoutMs: number;
  readonly #changeContext = { ...retries, unansweredChanges: { voidAtMs: 0 } };
  /** The index of the address to try next. It moves on after a failure. */
  #index = 0;

  constructor(addresses: string | readonly string[], options: HttpOptions, send: Send, api: HttpApi) {
    if (options.auth !== undefined) checkAuthOptions(options.auth);
    this.#urls = parseAddresses(addresses, Boolean(options.ssl)).map(
      ({ origin, pathname }) => origin.replace(/^ws/, 'http') + pathname.replace(/^\/$|\/v1$/, api.basePath).replace(/\/$/, ''),
    );
    this.#api = api;
    this.#send = send;
    this.#timeoutMs = checkRange('requestTimeoutMs', options.requestTimeoutMs ?? 30_000, 1, requestTimeoutMsMax);
    this.#credentials = options.auth && new CredentialSource(options.auth, systemClock, this.#timeoutMs);
  }

  /** Returns the response's JSON. By default it retries until the request timeout, so the request must be safe to repeat. */
  request<T>(method: string, path: string, json?: object, signal?: AbortSignal, policy?: RetryPolicy): Promise<T> {
    const { timeoutMs = this.#timeoutMs, attemptTimeoutMs = defaultAttemptTimeoutMs, isRetriable } = policy ?? {};
    const attempt = async () => {
      signal?.throwIfAborted();
      const index = this.#index;
      const url = `${this.#urls[index]}${path}`;
      const exchange = () => this.#exchange(url, method, json, Math.min(timeoutMs, attemptTimeoutMs));
      try {
        const response = await exchange();
        // The token may have expired, in which case the provider has a newer one.
        const isExpired = response.status === 401 && this.#credentials?.isRenewable;
        return this.#parse(new URL(url), isExpired ? await exchange() : response) as T;
      } catch (error) {
        if ((error as MillraceError).retriable) this.#index = (index + 1) % this.#urls.length;
        throw error;
      }
    };
    return withRetries(retries, timeoutMs, attempt, isRetriable);
  }

  /**
   * Like `request`, for a change that must not take effect late, after its caller has given up or repeated it. It reads the
   * node's clock, and sends a deadline with the request (../core/changes.ts). A server that answers `timePath` with 404 is not
   * Millrace, and gets no deadline.
   */
  change<T>(method: string, path: string, json?: object, policy?: RetryPolicy): Promise<T> {
    const { timeoutMs = this.#timeoutMs, attemptTimeoutMs = defaultAttemptTimeoutMs } = policy ?? {};
    const once = (ms: number) => ({ timeoutMs: ms, attemptTimeoutMs: ms, isRetriable: () => false });
    const readTime = (ms: number) => this.request<{ nowMs: number }>('GET', this.#api.timePath, undefined, undefined, once(ms));
    return sendWithDeadline(this.#changeContext, timeoutMs, {
      readNodeTime: (ms) =>
        readTime(Math.min(ms, defaultAttemptTimeoutMs)).then(
          ({ nowMs }) => nowMs,
          (error: MillraceError) => (Object(error).status === 404 ? Number.NaN : Promise.reject(error)),
        ),
      send: (deadlineMs, ms) => {
        const query = Number.isNaN(deadlineMs) ? '' : `${path.includes('?') ? '&' : '?'}deadlineMs=${deadlineMs}`;
        return this.request<T>(method, path + query, json, undefined, once(Math.min(ms, attemptTimeoutMs)));
      },
      isRetriable: policy?.isRetriable ?? (({ retriable }) => retriable),
    });
  }

  #parse(url: URL, response: HttpResponse): unknown {
    if (response.status >= 300) throw this.#api.errorFrom(url, response);
    const json = tryParseJson(response.text);
    if (json !== undefined || response.status === 204) return json;
    throw new ProtocolError('unexpected-reply', `${url.host}${url.pathname} did not return JSON`, false, 'check the address');
  }

  async #exchange(url: string, method: string, json: object | undefined, timeoutMs: number): Promise<HttpResponse> {
    const credentials = await this.#credentials?.get();
    const headers: Record<string, string> = json ? { 'content-type': 'application/json' } : {};
    if (credentials && 'token' in credentials) headers['authorization'] = `Bearer ${credentials.token}`;
    if (credentials && 'password' in credentials && credentials.password) {
      const { username, password } = credentials.password;
      const bytes = new TextEncoder().encode(`${username}:${password}`);
      headers['authorization'] = `Basic ${btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))}`;
    }
    try {
      const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
      const response = await this.#send(url, { method, headers, body: json ? JSON.stringify(json) : null, signal });
      if (response.status === 401) this.#credentials?.discard(credentials);
      return response;
    } catch (cause) {
      const doubt = method === 'GET' || Object(cause).isUnsent ? '' : '; the request may have been applied';
      const message = `cannot reach ${this.#api.name} at ${new URL(url).host}: ${reasonOf(cause)}${doubt}`;
      const hint = 'check that the gateway is running at that address';
      throw Object.assign(new ConnectionError('connection-failed', message, true, hint), { cause });
    }
  }
}

/** Whether the request certainly did not reach a server. A browser does not tell. */
export function wasNotSent({ cause }: MillraceError): boolean {
  return Object(cause).isUnsent === true;
}

/** Makes a `Send` of a function like `fetch`. */
export function sendWith(
  fetch: (url: string, request: HttpRequest) => Promise<{ status: number; text(): Promise<string> }>,
): Send {
  return async (url, request) => {
    const response = await fetch(url, request);
    return { status: response.status, text: await response.text() };
  };
}
