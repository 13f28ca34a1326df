import { systemClock } from '@millrace/common/clock';
import { aBoolean, aNumber, checkOptions, checkRange, requestTimeoutMsMax } from '../core/arguments.js';
import type { ConnectOptions, GatewayAddresses } from '../core/client.js';
import { anAuthOption, CredentialSource, checkAuthOptions } from '../core/connection/credentials.js';
import { gatewayUrls } from '../core/connection/gateway-url.js';
import { anSslOption } from '../core/connection/ssl.js';
import { withRetries } from '../core/context.js';
import { AuthenticationError, ConnectionError, type MillraceError, ProtocolError } from '../core/errors.js';
import { messageOf, RegistryError } from './errors.js';
import { toBase64 } from './formats/values.js';

export interface RegistryOptions extends Pick<ConnectOptions, 'ssl' | 'auth' | 'requestTimeoutMs'> {
  /** Set this for a registry that is served at the root of its address, as Confluent's is, and not under /registry. */
  readonly standalone?: boolean | undefined;
}

export interface HttpRequest {
  readonly method: string;
  readonly headers: Record<string, string>;
  readonly body: string | null;
  readonly signal: AbortSignal;
}

interface HttpResponse {
  readonly status: number;
  readonly text: string;
}

/** Sends one HTTP request. The Node and browser entry points each supply an implementation. */
export type Send = (url: string, request: HttpRequest) => Promise<HttpResponse>;

const attemptTimeoutMs = 10_000;
const retries = { clock: systemClock, random: Math.random, retryBackoff: { initialMs: 50, maxMs: 2_000 } };

/** A gateway serves the registry at /registry. A URL with a path of its own is taken as the registry's base URL. */
function baseUrlsOf(addresses: GatewayAddresses, { ssl, standalone }: RegistryOptions): readonly string[] {
  return gatewayUrls(addresses, Boolean(ssl)).map((url) =>
    url
      .replace(/^ws/, 'http')
      .replace(/\/v1$/, standalone ? '' : '/registry')
      .replace(/\/$/, ''),
  );
}

/** Sends requests to one of a registry's addresses, with the client's credentials. */
export class RegistryHttp {
  readonly #urls: readonly string[];
  readonly #send: Send;
  readonly #credentials: CredentialSource | undefined;
  readonly #timeoutMs: number;
  /** The index of the address to try next. It moves on after a failure. */
  #index = 0;

  constructor(addresses: GatewayAddresses, options: RegistryOptions, send: Send) {
    checkOptions('schemaRegistry', options, {
      ssl: anSslOption,
      auth: anAuthOption,
      requestTimeoutMs: aNumber,
      standalone: aBoolean,
    });
    if (options.auth !== undefined) checkAuthOptions(options.auth);
    this.#urls = baseUrlsOf(addresses, options);
    this.#send = send;
    this.#timeoutMs = checkRange('requestTimeoutMs', options.requestTimeoutMs ?? 30_000, 1, requestTimeoutMsMax);
    this.#credentials = options.auth && new CredentialSource(options.auth, systemClock, this.#timeoutMs);
  }

  /** Returns the response's JSON. It retries until the request timeout, so the request must be safe to repeat. */
  request<T>(method: string, path: string, json?: object, signal?: AbortSignal): Promise<T> {
    return withRetries(retries, this.#timeoutMs, async () => {
      signal?.throwIfAborted();
      const index = this.#index;
      try {
        return (await this.#attempt(`${this.#urls[index]}${path}`, method, json)) as T;
      } catch (error) {
        if ((error as MillraceError).retriable) this.#index = (index + 1) % this.#urls.length;
        throw error;
      }
    });
  }

  async #attempt(url: string, method: string, json: object | undefined): Promise<unknown> {
    let response = await this.#exchange(url, method, json);
    // The token may have expired, in which case the provider has a newer one.
    if (response.status === 401 && this.#credentials?.isRenewable) response = await this.#exchange(url, method, json);
    return resultOf(url, response);
  }

  async #exchange(url: string, method: string, json: object | undefined): Promise<HttpResponse> {
    const credentials = await this.#credentials?.get();
    const headers: Record<string, string> = json ? { 'content-type': 'application/json' } : {};
    if (credentials && 'token' in credentials) headers['authorization'] = `Bearer ${credentials.token}`;
    if (credentials && 'password' in credentials && credentials.password) {
      const { username, password } = credentials.password;
      headers['authorization'] = `Basic ${toBase64(new TextEncoder().encode(`${username}:${password}`))}`;
    }
    try {
      const signal = AbortSignal.timeout(Math.ceil(Math.min(this.#timeoutMs, attemptTimeoutMs)));
      const response = await this.#send(url, { method, headers, body: json ? JSON.stringify(json) : null, signal });
      if (response.status === 401) this.#credentials?.discard(credentials);
      return response;
    } catch (error) {
      const message = `cannot reach the schema registry at ${new URL(url).host}: ${messageOf(error)}`;
      throw new ConnectionError('connection-failed', message, true, 'check that the gateway is running at that address');
    }
  }
}

function resultOf(url: string, { status, text }: HttpResponse): unknown {
  const json = parseOrUndefined(text);
  const { host, pathname } = new URL(url);
  if (status < 300 && json !== undefined) return json;
  if (status < 300)
    throw new ProtocolError('unexpected-reply', `${host}${pathname} did not return JSON`, false, 'check the address');
  // The gateway uses its own error format for a request that it rejects before routing it.
  const body: { error_code?: number; message?: string; error?: { message?: string } } = Object(json);
  const message = body.message ?? body.error?.message ?? `${host}${pathname} returned HTTP ${status}`;
  if (status === 401) throw new AuthenticationError('authentication-failed', message);
  throw new RegistryError(status, body.error_code ?? status, message);
}

function parseOrUndefined(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
