// The HTTP listener of a Connect worker. It serves /health and /metrics itself, and passes all other requests to router.ts.
// Before that, it limits connections and requests per client address, rejects requests from web pages, and on a secured cluster
// has a node verify the caller's credentials.

import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, isIP } from 'node:net';
import { hostname } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { addToCount } from '@millrace/common/collections';
import { type Address, formatAddress, isWildcard } from '@millrace/common/quantities';
import { canonicalHost, networkOf } from '@millrace/protocol/security/host';
import type { ApiResponse } from '../control/status.js';
import { messageOf, RequestError } from '../errors.js';
import { CallerRejectedError } from '../security/node-api.js';
import { bodySizeMax, bodyTooLarge, errorResponse, ok, parseBody, type Router } from './router.js';

export interface ListenOptions extends Address {
  /** The host name under which clients reach the worker. */
  readonly advertisedHost?: string | undefined;
  /** The contents of PEM files. */
  readonly tls?: { readonly cert: string; readonly key: string } | undefined;
}

interface Backend {
  readonly router: Router;
  isSecured(): boolean;
  hasJoined(): boolean;
  metrics(): string;
}

const timeouts = { handshakeTimeout: 10_000, headersTimeout: 10_000, requestTimeout: 30_000, connectionsCheckingInterval: 5_000 };
/** The idle time after which a connection is closed, such as one that does not read its responses. No request takes this long. */
const inactivityTimeoutMs = 120_000;
/**
 * The delay before the response to a failed login. Together with the limit on requests in flight, it keeps failed logins from
 * using up the worker's quota on the nodes.
 */
const failedLoginDelayMs = 500;

/** A limit on connections or requests, of which one IPv4 address or IPv6 network can take only a part. */
class SharedLimit {
  readonly #totalMax: number;
  readonly #perAddressMax: number;
  readonly #counts = new Map<string, number>();
  #total = 0;

  constructor(totalMax: number, perAddressMax: number) {
    this.#totalMax = totalMax;
    this.#perAddressMax = perAddressMax;
  }

  /** Counts one connection or request. Returns the function that releases it, or undefined if a limit has been reached. */
  take(host: string): (() => void) | undefined {
    const address = networkOf(canonicalHost(host) ?? host);
    if (this.#total >= this.#totalMax || (this.#counts.get(address) ?? 0) >= this.#perAddressMax) return undefined;
    this.#add(address, 1);
    return () => this.#add(address, -1);
  }

  #add(address: string, step: number): void {
    this.#total += step;
    addToCount(this.#counts, address, step);
  }
}

/** The worker's HTTP listener. */
export class RestServer {
  /** HOST:PORT, which also identifies the worker. */
  readonly address: string;
  readonly url: string;
  readonly #server: Server;
  readonly #hostNames: readonly string[];
  readonly #connections = new SharedLimit(1_024, 128);
  readonly #inFlight = new SharedLimit(256, 64);
  #backend: Backend | undefined;

  private constructor(server: Server, options: ListenOptions) {
    const host = options.advertisedHost ?? (isWildcard(options) ? hostname() : options.host);
    this.address = formatAddress({ host, port: (server.address() as AddressInfo).port });
    this.url = `${options.tls ? 'https' : 'http'}://${this.address}`;
    this.#server = server;
    this.#hostNames = ['localhost', host.toLowerCase(), options.host.toLowerCase()];
    server.on('request', (request, response) => this.#respond(request, response).catch(() => response.destroy()));
    server.on('connection', (socket) => {
      const release = this.#connections.take(socket.remoteAddress ?? '');
      if (release === undefined) socket.destroy();
      else socket.once('close', release);
    });
  }

  static async listen(options: ListenOptions): Promise<RestServer> {
    const server = options.tls ? createTlsServer({ ...options.tls, ...timeouts }) : createServer(timeouts);
    server.timeout = inactivityTimeoutMs;
    await once(server.listen(options.port, options.host), 'listening').catch((error: unknown) => {
      throw new Error(`cannot listen on ${formatAddress(options)}: ${messageOf(error)}; choose another address with --listen`);
    });
    return new RestServer(server, options);
  }

  /** Starts to pass requests to `backend`. Until this is called, every request gets status 503. */
  serve(backend: Backend): void {
    this.#backend = backend;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const host = request.socket.remoteAddress ?? '';
    const { status, body } = await this.#handle(request, host).catch(errorResponse);
    const isText = typeof body === 'string';
    response.writeHead(status, {
      ...(body !== undefined && { 'content-type': isText ? 'text/plain; version=0.0.4' : 'application/json' }),
      ...(status === 401 && { 'www-authenticate': 'Basic realm="Millrace Connect"' }),
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-store',
    });
    response.end(isText ? body : JSON.stringify(body));
  }

  async #handle(request: IncomingMessage, host: string): Promise<ApiResponse> {
    const { method = 'GET', url = '/', headers } = request;
    const backend = this.#backend;
    if (backend === undefined) throw new RequestError(503, 'the worker is starting');
    if (method === 'GET' && url === '/health') return healthOf(backend.hasJoined());
    // The worker serves no pages, so a request from a page is always from another site.
    if (headers.origin !== undefined || (headers['sec-fetch-site'] ?? 'none') !== 'none')
      throw new RequestError(403, 'the worker does not accept requests from web pages');
    if (!backend.isSecured()) this.#checkHost(headers.host ?? '');
    const release = this.#inFlight.take(host);
    if (release === undefined) throw new RequestError(503, 'too many requests are in flight; try again');
    try {
      const caller = await backend.router.identify(() => {
        const { authorization } = headers;
        if (authorization) return { authorization, host, isReadOnly: method === 'GET' };
        throw new RequestError(
          401,
          'the cluster is secured; send a user and password (Basic) or a token (Bearer) in the Authorization header',
        );
      });
      if (method === 'GET' && url === '/metrics') return ok(backend.metrics());
      return await backend.router.handle({ method, url, body: await readJson(request) }, caller);
    } catch (error) {
      if (error instanceof CallerRejectedError && error.status !== 403) await setTimeout(failedLoginDelayMs);
      throw error;
    } finally {
      release();
    }
  }

  /** Rejects a foreign Host header. With DNS rebinding, a web page can reach this address under its own site's name. */
  #checkHost(header: string): void {
    const host = header
      .toLowerCase()
      .replace(/:\d+$/, '')
      .replace(/^\[(.*)\]$/, '$1');
    if (isIP(host) === 0 && !this.#hostNames.includes(host))
      throw new RequestError(403, `the worker is not known as ${host}; use its IP address, or start it with --advertised-host`);
  }
}

function healthOf(hasJoined: boolean): ApiResponse {
  if (hasJoined) return ok({ status: 'healthy', message: 'The worker is a member of its group.' });
  return { status: 503, body: { status: 'unhealthy', message: 'The worker is not a member of its group; see its log.' } };
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request) {
    size += chunk.length;
    if (size <= bodySizeMax) chunks.push(chunk);
  }
  if (size > bodySizeMax) throw bodyTooLarge(size);
  return parseBody(Buffer.concat(chunks));
}
