// The HTTP layer of `S3Client` (client.ts), which signs and retries the requests. A large transfer may take long, so the main
// timeout counts the time in which no byte has moved, and not the time since the request began.

import http from 'node:http';
import https from 'node:https';
import type { LookupFunction } from 'node:net';
import { Readable } from 'node:stream';

export interface HttpRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: readonly Uint8Array[];
  readonly signal: AbortSignal | undefined;
  readonly into?: Buffer | undefined;
  onStall(): void;
}

/** Both count from the last byte that was sent or received. */
interface Timeouts {
  /** The time after which the request fails. */
  readonly idleTimeoutMs: number;
  /** The interval at which `onStall` is called until then. */
  readonly stallMs: number;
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
/** A body is written in slices of this size, so that a slow upload shows progress. */
const sliceSize = 2 ** 19;

/** Sends HTTP requests over keep-alive connections and buffers the responses. */
export class HttpTransport {
  readonly #library: typeof http | typeof https;
  readonly #agent: http.Agent;
  readonly #timeouts: Timeouts;

  constructor(isTls: boolean, timeouts: Timeouts, lookup?: LookupFunction) {
    this.#library = isTls ? https : http;
    this.#agent = new this.#library.Agent({ keepAlive: true, ...(lookup && { lookup }) });
    this.#timeouts = timeouts;
  }

  send({ method, url, headers, body, signal, into, onStall }: HttpRequest): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const { idleTimeoutMs, stallMs } = this.#timeouts;
      const request = this.#library.request(url, { method, headers, agent: this.#agent, signal });
      const fail = (error: Error) => {
        reject(error);
        request.destroy();
      };
      const deadlineMs = idleTimeoutMs * deadlineFactor;
      const deadline = setTimeout(() => fail(new Error(`the request took more than ${deadlineMs} ms`)), deadlineMs).unref();
      // The socket's own timeout is not used, because Node lets it pass once while a write is pending.
      const idle = setTimeout(() => fail(new Error(`no response for ${idleTimeoutMs} ms`)), idleTimeoutMs).unref();
      const stall = setInterval(onStall, stallMs).unref();
      const onProgress = () => {
        idle.refresh();
        stall.refresh();
      };
      request.on('close', () => {
        for (const timer of [deadline, idle, stall]) clearTimeout(timer);
      });
      request.on('error', fail);
      request.on('drain', onProgress);
      request.on('response', (response) => {
        onProgress();
        readResponse(response.on('data', onProgress), into).then(resolve, fail);
      });
      if (body.length === 0) request.end();
      else Readable.from(slicesOf(body)).pipe(request);
    });
  }

  close(): void {
    this.#agent.destroy();
  }
}

function* slicesOf(parts: readonly Uint8Array[]): Generator<Uint8Array> {
  for (const part of parts) for (let at = 0; at < part.length; at += sliceSize) yield part.subarray(at, at + sliceSize);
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
