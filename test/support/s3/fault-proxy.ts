import { once } from 'node:events';
import { createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

/** With `cut-request` the server never sees the request. With `cut-response` it has applied it. */
export type Fault =
  | 'slow-down'
  | 'error-in-200'
  | 'cut-request'
  | 'cut-response'
  | 'corrupt-request'
  | 'corrupt-response'
  | 'ignore-conditions'
  | 'hang';

export interface ProxiedRequest {
  readonly method: string;
  /** The decoded path and query, starting with /BUCKET/. */
  readonly path: string;
  readonly bodySize: number;
}

/** Picks the fault for a request. The request is held until the promise resolves, which lets a test act in mid-upload. */
export type FaultRule = (request: ProxiedRequest) => Fault | undefined | Promise<Fault | undefined>;

export const noFaults: FaultRule = () => undefined;

/** Delays every request, and fails every `period`th with the next of the faults that a retry overcomes. */
export function transientFaults(period: number, delayMs: number): FaultRule {
  const faults: readonly Fault[] = ['slow-down', 'cut-response', 'corrupt-request', 'error-in-200', 'cut-request'];
  let count = 0;
  return () => {
    count++;
    return sleep(delayMs, count % period === 0 ? faults[(count / period) % faults.length] : undefined);
  };
}

export function withFlippedBit(bytes: Buffer): Buffer {
  const copy = Buffer.from(bytes);
  const middle = copy.length >> 1;
  if (copy.length > 0) copy.writeUInt8(copy.readUInt8(middle) ^ 1, middle);
  return copy;
}

/** An HTTP proxy in front of an S3 server. It keeps the Host header, so signatures remain valid. */
export class FaultProxy {
  rule = noFaults;
  /** Every request so far. */
  readonly requests: ProxiedRequest[] = [];
  readonly #upstream: string;
  readonly #server = createServer((request, response) => {
    this.#handle(request, response).catch(() => response.destroy());
  });

  private constructor(upstream: string) {
    this.#upstream = upstream;
  }

  static async start(upstream: string): Promise<FaultProxy> {
    const proxy = new FaultProxy(upstream);
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const body = await buffer(request);
    const seen = { method: request.method ?? '', path: decodeURIComponent(request.url ?? ''), bodySize: body.length };
    this.requests.push(seen);
    const fault = await this.rule(seen);
    if (fault === 'hang') return undefined;
    if (fault === 'cut-request') return response.destroy();
    if (fault === 'slow-down') return response.writeHead(503).end(errorDocument('SlowDown'));
    if (fault === 'error-in-200') return response.writeHead(200).end(errorDocument('InternalError'));
    if (fault === 'ignore-conditions') return response.writeHead(200, { etag: '"accepted"' }).end();
    const upstream = await this.#forward(request, fault === 'corrupt-request' ? withFlippedBit(body) : body);
    const content = await buffer(upstream);
    response.writeHead(upstream.statusCode ?? 502, upstream.headers);
    if (fault !== 'cut-response') return response.end(fault === 'corrupt-response' ? withFlippedBit(content) : content);
    if (content.length === 0) return response.destroy();
    return response.write(content.subarray(0, content.length >> 1), () => response.destroy());
  }

  #forward({ url, method, headers }: IncomingMessage, body: Buffer): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      httpRequest(`${this.#upstream}${url}`, { method, headers }, resolve).on('error', reject).end(body);
    });
  }
}

function errorDocument(code: string): string {
  return `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>${code}</Code><Message>Injected fault.</Message></Error>`;
}
