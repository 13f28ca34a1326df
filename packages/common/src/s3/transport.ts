import http from 'node:http';
import https from 'node:https';
import type { LookupFunction } from 'node:net';

export interface HttpRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: readonly Uint8Array[];
  readonly signal: AbortSignal | undefined;
  readonly into?: Buffer | undefined;
}

export interface HttpResponse {
  readonly status: number;
  /** The server's clock, to the second. */
  readonly dateMs: number;
  readonly etag: string | undefined;
  readonly body: Buffer;
}

const responseSizeMax = 512 * 2 ** 20;
/** A request that keeps trickling ends after this many idle timeouts. */
const deadlineFactor = 20;

/** Sends HTTP requests over keep-alive connections and buffers the responses. */
export class HttpTransport {
  readonly #library: typeof http | typeof https;
  readonly #agent: http.Agent;
  readonly #idleTimeoutMs: number;

  constructor(isTls: boolean, idleTimeoutMs: number, lookup?: LookupFunction) {
    this.#library = isTls ? https : http;
    this.#agent = new this.#library.Agent({ keepAlive: true, ...(lookup && { lookup }) });
    this.#idleTimeoutMs = idleTimeoutMs;
  }

  send({ method, url, headers, body, signal, into }: HttpRequest): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const timeout = this.#idleTimeoutMs;
      const request = this.#library.request(url, { method, headers, agent: this.#agent, timeout, signal });
      const fail = (error: Error) => {
        reject(error);
        request.destroy();
      };
      const deadlineMs = timeout * deadlineFactor;
      const deadline = setTimeout(() => fail(new Error(`the request took more than ${deadlineMs} ms`)), deadlineMs).unref();
      request.on('close', () => clearTimeout(deadline));
      request.on('timeout', () => fail(new Error(`no response for ${timeout} ms`)));
      request.on('error', fail);
      request.on('response', (response) => readResponse(response, into).then(resolve, fail));
      for (const part of body) request.write(part);
      request.end();
    });
  }

  close(): void {
    this.#agent.destroy();
  }
}

function readResponse(response: http.IncomingMessage, into: Buffer | undefined): Promise<HttpResponse> {
  const target = Number(response.headers['content-length']) <= (into?.length ?? 0) ? into : undefined;
  return new Promise((resolve, reject) => {
    const parts: Buffer[] = [];
    let size = 0;
    response.on('data', (part: Buffer) => {
      if (target === undefined) parts.push(part);
      else target.set(part, size);
      size += part.length;
      if (size > responseSizeMax) reject(new Error(`the response is larger than ${responseSizeMax} bytes`));
    });
    response.on('error', () => reject(new Error(`the connection closed after ${size} bytes of the response`)));
    response.on('end', () => {
      const dateMs = Date.parse(response.headers.date ?? '') || Date.now();
      const body = target?.subarray(0, size) ?? Buffer.concat(parts, size);
      resolve({ status: response.statusCode ?? 0, dateMs, etag: response.headers.etag, body });
    });
  });
}
