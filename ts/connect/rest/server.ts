import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, isIP } from 'node:net';
import { hostname } from 'node:os';
import { type Address, formatAddress, isWildcard } from '../../model/quantities.js';
import type { ApiResponse } from '../control/status.js';
import { messageOf, RequestError } from '../errors.js';
import type { Authorizer } from './authorizer.js';
import { errorResponse, ok, type Router } from './router.js';

export interface ListenOptions extends Address {
  /** The host name under which clients reach the worker. */
  readonly advertisedHost?: string | undefined;
  /** The contents of PEM files. */
  readonly tls?: { readonly cert: string; readonly key: string } | undefined;
}

interface Backend {
  readonly router: Router;
  readonly authorizer: Authorizer;
  hasJoined(): boolean;
  metrics(): string;
}

const bodySizeMax = 256 * 1024;
const connectionCountMax = 512;
const inFlightMax = 64;
const receiveTimeoutMs = 30_000;

/** The worker's HTTP listener. */
export class RestServer {
  /** HOST:PORT, which also identifies the worker. */
  readonly address: string;
  readonly url: string;
  readonly #server: Server;
  readonly #hostNames: readonly string[];
  #backend: Backend | undefined;
  #inFlightCount = 0;

  private constructor(server: Server, options: ListenOptions) {
    const host = options.advertisedHost ?? (isWildcard(options) ? hostname() : options.host);
    this.address = formatAddress({ host, port: (server.address() as AddressInfo).port });
    this.url = `${options.tls ? 'https' : 'http'}://${this.address}`;
    this.#server = server;
    this.#hostNames = ['localhost', host.toLowerCase(), options.host.toLowerCase()];
    server.on('request', (request, response) => void this.#respond(request, response));
  }

  static async listen(options: ListenOptions): Promise<RestServer> {
    const timeouts = { requestTimeout: receiveTimeoutMs, headersTimeout: receiveTimeoutMs };
    const server = options.tls ? createTlsServer({ ...options.tls, ...timeouts }) : createServer(timeouts);
    server.maxConnections = connectionCountMax;
    await once(server.listen(options.port, options.host), 'listening').catch((error: unknown) => {
      throw new Error(`cannot listen on ${formatAddress(options)}: ${messageOf(error)}; choose another address with --listen`);
    });
    return new RestServer(server, options);
  }

  /** Until this is called, every request gets status 503. */
  serve(backend: Backend): void {
    this.#backend = backend;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.#inFlightCount++;
    const { status, body } = await this.#handle(request).catch(errorResponse);
    this.#inFlightCount--;
    const isText = typeof body === 'string';
    response.writeHead(status, {
      ...(body !== undefined && { 'content-type': isText ? 'text/plain; version=0.0.4' : 'application/json' }),
      ...(status === 401 && { 'www-authenticate': 'Basic realm="Millrace Connect"' }),
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-store',
    });
    response.end(isText ? body : JSON.stringify(body));
  }

  async #handle(request: IncomingMessage): Promise<ApiResponse> {
    const { method = 'GET', url = '/', headers } = request;
    const backend = this.#backend;
    if (backend === undefined) throw new RequestError(503, 'the worker is starting');
    if (method === 'GET' && url === '/health') return healthOf(backend.hasJoined());
    if (this.#inFlightCount > inFlightMax) throw new RequestError(503, `${inFlightMax} requests are in flight; try again`);
    // The worker serves no pages, so a request from a page is always from another site.
    if (headers.origin !== undefined || (headers['sec-fetch-site'] ?? 'none') !== 'none')
      throw new RequestError(403, 'the worker does not accept requests from web pages');
    if (!backend.authorizer.requiresLogin) this.#checkHost(headers.host ?? '');
    await backend.authorizer.check(headers.authorization, method === 'GET' ? 'read' : 'write');
    if (method === 'GET' && url === '/metrics') return ok(backend.metrics());
    return backend.router.handle({ method, url, body: await readJson(request) });
  }

  /** With DNS rebinding, a page reaches this address under its own site's name. */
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
  if (size > bodySizeMax) throw new RequestError(413, `the request has ${size} bytes, and the limit is ${bodySizeMax}`);
  try {
    return size === 0 ? undefined : JSON.parse(Buffer.concat(chunks).toString());
  } catch {
    // The parser's message quotes the body, which may hold a password.
    throw new RequestError(400, 'the request body is not valid JSON');
  }
}
