import { STATUS_CODES } from 'node:http';
import { failed, ok, type Result } from '@millrace/common/result';
import type { HttpLibrary, LibraryRequest, LibraryResponse } from '../../model/http-library.js';
import type { HttpServer } from './message.js';
import type { RelayedClient, RelayedClients } from './relayed-clients.js';
import { type EncodedResponse, type HttpDispatcher, type HttpExchange, headSizeMax, socketErrorMessage } from './server.js';

/**
 * The HTTP server on uWebSockets.js. Like the one in node-server.ts, it listens on a Unix socket, to which the native listener
 * relays HTTP connections (../websocket/native/relay.ts).
 */
export class UwsHttpServer implements HttpServer {
  readonly #socketPath: string;
  readonly #library: HttpLibrary;
  readonly #app: ReturnType<HttpLibrary['App']>;
  /** Each client's `responsesSize` when its latest request arrived. */
  readonly #responsesSizes = new WeakMap<RelayedClient, number>();

  #listening: object | undefined;
  #isClosed = false;

  constructor(dispatcher: HttpDispatcher, socketPath: string, clients: RelayedClients, library: HttpLibrary) {
    this.#socketPath = socketPath;
    this.#library = library;

    this.#app = library.App();
    this.#app.any('/*', (response, request) => {
      try {
        // The relay's PROXY protocol header has a token in place of the address, which identifies the real client.
        const client = clients.find(new Uint8Array(response.getProxiedRemoteAddress()));
        const exchange =
          client === undefined || this.#isPipelining(client) ? undefined : new UwsExchange(response, request, client);
        if (exchange === undefined) response.close();
        else if (exchange.head.header('transfer-encoding') !== '') exchange.send(lengthRequired);
        else dispatcher.dispatch(exchange);
      } catch (error) {
        dispatcher.ports.onFault(error);
      }
    });
  }

  /**
   * Whether a new request was sent without waiting for a response to the one before. The library would answer thousands of those in
   * one turn, and keep the responses in memory without limit if the client does not read them.
   */
  #isPipelining(client: RelayedClient): boolean {
    const sizeBefore = this.#responsesSizes.get(client);
    const size = client.responsesSize();
    this.#responsesSizes.set(client, size);
    return size === sizeBefore;
  }

  listen(): Promise<Result<void, string>> {
    return new Promise((resolve) => {
      this.#app.listen_unix((listening) => {
        this.#listening = listening || undefined;
        resolve(listening ? ok(undefined) : failed(socketErrorMessage));
      }, this.#socketPath);
    });
  }

  /** If a worker thread exits without calling this, the process aborts. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#listening !== undefined) this.#library.us_listen_socket_close(this.#listening);
    this.#app.close();
  }
}

/**
 * Creates the check for one connection. It sees the client's bytes before uWebSockets.js does, and returns false if a request's
 * headers are malformed or leave the length of its body in doubt.
 *
 * The library believes the first of two Content-Length headers, and hides all headers after one with an empty name. Say a proxy
 * passes on ": a" and then "Content-Length: 50". The library would take those 50 bytes for a request that the proxy has never seen.
 */
export function newInputCheck(): (chunk: Buffer) => boolean {
  let unfinishedHead = Buffer.alloc(0);
  let bodyLeft = 0;
  return (chunk) => {
    let rest = unfinishedHead.length === 0 ? chunk : Buffer.concat([unfinishedHead, chunk]);
    for (;;) {
      const skipped = Math.min(bodyLeft, rest.length);
      bodyLeft -= skipped;
      const end = rest.indexOf('\r\n\r\n', skipped);
      if (end === -1) {
        unfinishedHead = Buffer.from(rest.subarray(skipped));
        return unfinishedHead.length <= headSizeMax;
      }
      const size = bodySizeOf(rest.toString('latin1', skipped, end));
      if (size === undefined) return false;
      bodyLeft = size;
      rest = rest.subarray(end + 4);
    }
  };
}

/** Returns `undefined` for an ambiguous head. A chunked body has no end here, because `lengthRequired` closes its connection. */
function bodySizeOf(head: string): number | undefined {
  const [requestLine = '', ...headers] = head.split('\r\n');
  if (!/^[^\r\n]+$/.test(requestLine) || !headers.every((line) => /^[\w!#$%&'*+.^`|~-]+:[^\r\n]*$/.test(line))) return undefined;
  const [header, another] = headers.filter((line) => /^(content-length|transfer-encoding):/i.test(line));
  if (header === undefined) return 0;
  if (another !== undefined) return undefined;
  if (/^transfer-encoding:[ \t]*chunked[ \t]*$/i.test(header)) return Number.POSITIVE_INFINITY;
  const digits = /^content-length:[ \t]*(\d{1,15})[ \t]*$/i.exec(header)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/**
 * The response to every request with a chunked body. uWebSockets.js misreads a chunk size that has an extension, such as "1;e". It
 * would then take the next request for a part of the body.
 */
const lengthRequired = { status: 411, headers: {}, body: new Uint8Array(), contentLength: 0, closesConnection: true };

/** Copies the headers, because the request object is valid only during the library's callback. */
function headersOf(request: LibraryRequest): (name: string) => string {
  const headers = new Map<string, string>();
  request.forEach((name, value) => {
    const earlier = headers.get(name);
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  });
  return (name) => headers.get(name) ?? '';
}

/** One HTTP request on uWebSockets.js. The library forbids any use of its response object after it has ended or been aborted. */
class UwsExchange implements HttpExchange {
  readonly head: HttpExchange['head'];
  readonly stopReading: () => void;
  readonly onSender: RelayedClient['onSender'];
  readonly #response: LibraryResponse;
  #onFinished: (() => void) | undefined;

  constructor(response: LibraryResponse, request: LibraryRequest, { transport, stopReading, onSender }: RelayedClient) {
    this.head = {
      method: request.getCaseSensitiveMethod(),
      path: request.getUrl(),
      query: new URLSearchParams(request.getQuery()),
      header: headersOf(request),
      transport,
    };
    this.stopReading = stopReading;
    this.onSender = onSender;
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
        if (closesConnection) {
          // `tryEnd` cannot close the connection. Without input it ends at the library's idle timeout.
          this.#response.writeHeader('connection', 'close');
          this.stopReading();
        }
        this.#sendBody(body);
        return;
      }
      // Only a HEAD request has a length here. The library has no idle timeout after `endWithoutBody`, so that always closes.
      if (contentLength) this.#response.endWithoutBody(contentLength, true);
      else this.#response.end(undefined, closesConnection);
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
