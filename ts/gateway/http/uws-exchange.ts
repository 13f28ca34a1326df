import type uws from 'uWebSockets.js';
import { STATUS_CODES } from 'node:http';
import type { RelayedClient } from './relayed-clients.js';
import type { EncodedResponse, HttpExchange } from './server.js';

/** `input` is absent if the client is connected to the library directly. */
export type Client = Pick<RelayedClient, 'transport'> & Partial<RelayedClient>;

/** Copies the headers, because the request object is valid only during the library's callback. */
export function headersOf(request: uws.HttpRequest): (name: string) => string {
  const headers = new Map<string, string>();
  request.forEach((name, value) => {
    // A proxy may add a second X-Forwarded-For header after the client's, so repeated ones are joined. An empty
    // Transfer-Encoding header must not hide an earlier one either.
    const earlier = name === 'x-forwarded-for' || name === 'transfer-encoding' ? headers.get(name) : undefined;
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  });
  return (name) => headers.get(name) ?? '';
}

/** One HTTP request on uWebSockets.js. The library forbids any use of its response object after it has ended or been aborted. */
export class UwsExchange implements HttpExchange {
  readonly head: HttpExchange['head'];
  readonly input: HttpExchange['input'];
  readonly #response: uws.HttpResponse;
  #onFinished: (() => void) | undefined;

  constructor(response: uws.HttpResponse, request: uws.HttpRequest, { transport, input }: Client) {
    this.head = {
      method: request.getCaseSensitiveMethod(),
      path: request.getUrl(),
      query: new URLSearchParams(request.getQuery()),
      header: headersOf(request),
      transport,
    };
    this.input = input;
    this.#response = response;
    response.onAborted(() => this.#finish());
  }

  onFinished(callback: () => void): void {
    this.#onFinished = callback;
  }

  onBody(callback: (chunk: Uint8Array, isLast: boolean) => void): void {
    this.#response.onData((chunk, isLast) => callback(new Uint8Array(chunk), isLast));
  }

  send({ status, headers, body, contentLength, closesConnection }: EncodedResponse): void {
    this.#response.cork(() => {
      this.#response.writeStatus(`${status} ${STATUS_CODES[status] ?? 'Status'}`);
      for (const [name, value] of Object.entries(headers)) this.#response.writeHeader(name, value);
      if (body.length > 0) {
        if (closesConnection) this.#response.writeHeader('connection', 'close');
        this.#sendBody(body);
        return;
      }
      this.#response.endWithoutBody(contentLength, closesConnection);
      this.#finish();
    });
  }

  abort(): void {
    this.#response.close();
  }

  /**
   * Sends as much as the socket accepts, and the rest when it is writable. Data left in the library's own buffer would be
   * dropped on close.
   */
  #sendBody(body: Uint8Array): void {
    const [, isSent] = this.#response.tryEnd(body, body.length);
    if (isSent) {
      this.#finish();
      return;
    }
    this.#response.onWritable((offset) => {
      const [isTaken, isDone] = this.#response.tryEnd(body.subarray(offset), body.length);
      if (isDone) this.#finish();
      return isTaken;
    });
  }

  #finish(): void {
    const onFinished = this.#onFinished;
    this.#onFinished = undefined;
    onFinished?.();
  }
}
