import { createHmac, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { deserialize, serialize } from 'node:v8';
import { expositionType } from '@millrace/common/metrics/exposition';
import { messageOf } from '@millrace/common/result';
import type { Settings } from './options.js';

// The HTTP server of an instance:
//
//   GET /metrics   Prometheus metrics
//   POST /query    A query from another instance. Both bodies are in V8's serialization format. The Authorization header is
//                  `TIME SIGNATURE`: an HMAC of the application id, the time and the body, so the secret itself is never sent.

export interface Handlers {
  query(request: unknown): unknown;
  metrics(): string;
}

const requestSizeMax = 1024 * 1024;
const clockSkewMsMax = 300_000;

function signatureOf({ querySecret = '', applicationId }: Settings, time: string, body: Uint8Array): string {
  return createHmac('sha256', querySecret).update(`${applicationId} ${time} `).update(body).digest('hex');
}

function splitAddress(option: string, address: string): { readonly host: string; readonly port: number } {
  const [, host, port] = /^\[?([^@\]]+)\]?:(\d+)$/.exec(address) ?? [];
  if (host === undefined) throw new TypeError(`${option} must be host:port, but is '${address}'`);
  return { host, port: Number(port) };
}

export class QueryServer {
  /** The request handlers. Until they are set, every request gets status 503. */
  handlers: Handlers | undefined;
  readonly #settings: Settings;
  readonly #server: Server;

  static async listen(settings: Settings): Promise<QueryServer> {
    const { listen, advertised, querySecret } = settings;
    const { host, port } = splitAddress('listen', listen);
    if (advertised !== undefined) splitAddress('advertised', advertised);
    if (!querySecret && !/^(localhost|::1|127(\.\d+){3})$/.test(host))
      throw new TypeError(
        `listen is ${listen}, so other machines could read the state; set the same querySecret on all instances`,
      );
    if (advertised === undefined && (host === '0.0.0.0' || host === '::'))
      throw new TypeError(`listen is ${listen}; set advertised to the host:port at which other instances reach this one`);
    const server = new QueryServer(settings);
    await once(server.#server.listen(port, host), 'listening');
    return server;
  }

  private constructor(settings: Settings) {
    this.#settings = settings;
    this.#server = createServer(async (incoming, response) => {
      const [status, body] = await this.#respond(incoming).catch((error: unknown) => [500, messageOf(error)] as const);
      response.writeHead(status, { 'content-type': typeof body === 'string' ? expositionType : 'application/octet-stream' });
      response.end(body);
    });
  }

  /** Where other instances reach this one. */
  get address(): string {
    const { listen, advertised } = this.#settings;
    return advertised ?? listen.replace(/\d{1,5}$/, String((this.#server.address() as AddressInfo).port));
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #respond(incoming: IncomingMessage): Promise<readonly [number, string | Uint8Array]> {
    const { method, url, headers } = incoming;
    if (this.handlers === undefined) return [503, 'the instance is starting'];
    if (method === 'GET' && url === '/metrics') return [200, this.handlers.metrics()];
    if (method !== 'POST' || url !== '/query') return [404, 'the only paths are GET /metrics and POST /query'];
    // Without a secret, a web page on the same machine could otherwise sign a query.
    if (headers.origin !== undefined) return [403, 'web pages cannot query an instance'];
    if (!(Number(headers['content-length']) <= requestSizeMax)) return [413, `a query may have at most ${requestSizeMax} bytes`];
    const body = await buffer(incoming);
    const [time = '', signature = ''] = headers.authorization?.split(' ') ?? [];
    const given = Buffer.from(signature);
    const expected = Buffer.from(signatureOf(this.#settings, time, body));
    const isSigned = given.length === expected.length && timingSafeEqual(given, expected);
    if (!isSigned || !(Math.abs(Date.now() - Number(time)) <= clockSkewMsMax))
      return [
        401,
        'the signature is invalid; all instances need the same querySecret, and clocks within 5 minutes of each other',
      ];
    return [200, serialize(this.handlers.query(deserialize(body)))];
  }
}

/** Resolves with the other instance's result, or with the reason that it gave for having none. Rejects if it is unreachable. */
export async function sendQuery(
  settings: Settings,
  address: string,
  query: unknown,
  signal: AbortSignal,
): Promise<{ readonly status: number; readonly result: unknown }> {
  const body = serialize(query);
  const time = String(Date.now());
  const headers = { authorization: `${time} ${signatureOf(settings, time, body)}` };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(`http://${address}/query`, { method: 'POST', headers, signal }, resolve).on('error', reject).end(body);
  });
  const { statusCode: status = 0 } = response;
  const bytes = await buffer(response);
  return { status, result: status === 200 ? deserialize(bytes) : bytes.toString() };
}
