import uws from 'uWebSockets.js';
import type { CopyInto } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { type Frame, frameOf } from '../frame.js';
import type { HttpRequest, HttpResponse } from '../http/message.js';
import type { Socket } from './connection.js';
import { Joiner } from './joiner.js';
import {
  checkUpgrade,
  isHandshake,
  listenErrorMessage,
  path,
  type SocketEvents,
  subprotocol,
  type UpgradeRejection,
  type WebSocketListener,
  type WebSocketListenerPorts,
} from './listener.js';
import { Budget } from './message-assembler.js';

// The only file that uses uWebSockets.js. It serves either WebSockets and HTTP on one port, or only HTTP behind the native
// sockets of native/server.ts.
//
// It relies on these library behaviors, each covered by a test:
// - `send` first flushes anything published earlier.
// - `maxBackpressure: 0` drops nothing.
// - Closing the app while a socket is inside a callback is safe only after the callbacks of all sockets have run.

interface UserData {
  socket: UwsSocket | undefined;
}

/** Joins frames for the library and counts the bytes passed to it, which it copies once more for each socket. */
interface SendState {
  readonly joiner: Joiner;
  size: number;
}

class UwsSocket implements Socket {
  #ws: uws.WebSocket<UserData> | undefined;
  readonly #sendState: SendState;
  events: SocketEvents | undefined;

  constructor(ws: uws.WebSocket<UserData>, sendState: SendState) {
    this.#ws = ws;
    this.#sendState = sendState;
  }

  onClosed(): void {
    this.#ws = undefined;
    this.events?.onClosed();
    this.events = undefined;
  }

  /** Always false, because the library needs each frame in one buffer. */
  readonly canSendFile = false;

  send(frame: Frame): void {
    if (this.#ws === undefined) return;
    this.#sendState.size += frame.size;
    this.#ws.send(this.#sendState.joiner.join(frame), true);
  }

  get address(): string | undefined {
    return this.#ws && addressOf(this.#ws);
  }

  sendAll(messages: readonly Uint8Array[]): void {
    const [first] = messages;
    if (messages.length === 1 && first !== undefined) this.send(frameOf(first));
    else
      this.#ws?.cork(() => {
        for (const message of messages) this.send(frameOf(message));
      });
  }

  bufferedSize(): number {
    return this.#ws?.getBufferedAmount() ?? 0;
  }

  follow(channel: number): void {
    this.#ws?.subscribe(`${channel}`);
  }

  unfollow(channel: number): void {
    this.#ws?.unsubscribe(`${channel}`);
  }

  terminate(): void {
    this.#ws?.close();
  }

  close(code: number, reason: string): void {
    this.#ws?.end(code, reason);
  }
}

/**
 * Every socket subscribes to this channel. When a socket has no channels left, the library frees its publish state,
 * including messages published to it in the current event loop iteration.
 */
const keepAliveChannel = 'all';

const noSocket = 'cannot create the Unix socket for the HTTP server in /dev/shm or in the data directory';

export interface ServerOptions {
  /** If set, the server listens on this Unix socket instead of a port, and serves only HTTP. */
  readonly socketPath?: string;
  readonly copy: CopyInto;
  /** Size of the reusable frame buffer. Most frames fit in it. */
  readonly frameSizeMax: number;
}

export class UwsServer implements WebSocketListener {
  readonly #ports: WebSocketListenerPorts;
  readonly #socketPath: string | undefined;
  readonly #app: uws.TemplatedApp;
  #listening: uws.us_listen_socket | undefined;
  #bodiesSize = 0;
  readonly #responseBudget: Budget;
  readonly #sendState: SendState;
  /** The number of HTTP requests whose response has not been fully sent. */
  #requestsInFlight = 0;
  /** The response to all new requests while the server is draining. */
  #shutdownResponse: HttpResponse | undefined;
  #isClosed = false;

  constructor(ports: WebSocketListenerPorts, { socketPath, copy, frameSizeMax }: ServerOptions) {
    this.#ports = ports;
    this.#socketPath = socketPath;
    this.#responseBudget = new Budget(ports.bodiesSizeMax);
    this.#sendState = { joiner: new Joiner(frameSizeMax, copy), size: 0 };
    this.#app = uws.App();
    if (socketPath === undefined) this.#acceptWebSockets();
    this.#app.any('/*', (response, request) => this.#guard(() => this.#http(response, request)));
  }

  #acceptWebSockets(): void {
    const ports = this.#ports;
    this.#app.ws<UserData>(path, {
      maxPayloadLength: ports.messageSizeMax,
      maxBackpressure: 0,
      idleTimeout: Math.min(960, Math.max(16, Math.ceil(ports.idleMsMax / 1000))),
      sendPingsAutomatically: false,
      compression: uws.DISABLED,
      upgrade: (response, request, context) => this.#guard(() => this.#upgrade(response, request, context)),
      open: (ws) => this.#guard(() => this.#open(ws)),
      message: (ws, bytes, isBinary) =>
        this.#guard(() => ws.getUserData().socket?.events?.onMessage(new Uint8Array(bytes), isBinary)),
      ping: (ws) => this.#guard(() => ws.getUserData().socket?.events?.onActivity()),
      drain: (ws) => this.#guard(() => ws.getUserData().socket?.events?.onDrain()),
      close: (ws) => this.#guard(() => ws.getUserData().socket?.onClosed()),
    });
  }

  listen(): Promise<Result<number, string>> {
    return new Promise((resolve) => {
      if (this.#socketPath !== undefined) {
        this.#app.listen_unix((listening) => {
          // On failure, the library passes a falsy value, despite its type declarations.
          this.#listening = listening || undefined;
          resolve(listening ? ok(0) : failed(noSocket));
        }, this.#socketPath);
        return;
      }
      this.#app.listen(this.#ports.host, this.#ports.port, (listening) => {
        if (listening === false) return resolve(failed(listenErrorMessage(this.#ports)));
        this.#listening = listening;
        resolve(ok(uws.us_socket_local_port(listening as uws.us_socket)));
      });
    });
  }

  publish(channel: number, frame: Frame): void {
    if (this.#isClosed) return;
    const name = `${channel}`;
    this.#sendState.size += frame.size * this.#app.numSubscribers(name);
    this.#app.publish(name, this.#sendState.joiner.join(frame), true);
  }

  get copied(): { readonly frame: number; readonly library: number } {
    return { frame: this.#sendState.joiner.copiedSize, library: this.#sendState.size };
  }

  get hasRequests(): boolean {
    return this.#requestsInFlight > 0;
  }

  /** Stops accepting connections and requests. In-flight requests continue. */
  drain(reconnectAfterMs: number): void {
    const headers = { ...plain, 'retry-after': String(Math.max(1, Math.ceil(reconnectAfterMs / 1000))) };
    this.#shutdownResponse = { status: 503, headers, body: 'the node is shutting down; retry later\n' };
    // Behind the native listener, keep listening. That listener stops new connections, and those it already accepted get the
    // shutdown response here.
    if (this.#socketPath === undefined) this.#stopListening();
  }

  #stopListening(): void {
    if (this.#listening !== undefined) uws.us_listen_socket_close(this.#listening);
    this.#listening = undefined;
  }

  /** Closes all connections. If a worker thread exits without calling this, the process aborts. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopListening();
    this.#app.close();
  }

  #guard(callback: () => void): void {
    try {
      callback();
    } catch (error) {
      this.#ports.onFault(error);
    }
  }

  #upgrade(response: uws.HttpResponse, request: uws.HttpRequest, context: uws.us_socket_context_t): void {
    if (this.#shutdownResponse !== undefined) {
      this.#exchange(response, false).reply(this.#shutdownResponse);
      return;
    }
    const rejection = checkUpgrade((name) => request.getHeader(name), this.#ports);
    if (rejection !== undefined) {
      this.#reject(response, rejection);
      return;
    }
    const key = request.getHeader('sec-websocket-key');
    const extensions = request.getHeader('sec-websocket-extensions');
    response.upgrade<UserData>({ socket: undefined }, key, subprotocol, extensions, context);
  }

  #reject(response: uws.HttpResponse, { status, by, reason }: UpgradeRejection): void {
    this.#ports.rejected({ by, reason, address: addressOf(response) });
    response.writeStatus(status).writeHeader('content-type', 'text/plain; charset=utf-8');
    if (by === 'too-many-connections') response.writeHeader('retry-after', '1');
    response.end(`${reason}\n`);
  }

  #open(ws: uws.WebSocket<UserData>): void {
    const socket = new UwsSocket(ws, this.#sendState);
    const events = this.#ports.open(socket);
    if (events === undefined) {
      ws.close();
      return;
    }
    socket.events = events;
    ws.getUserData().socket = socket;
    ws.subscribe(keepAliveChannel);
  }

  #http(response: uws.HttpResponse, request: uws.HttpRequest): void {
    const headers = new Map<string, string>();
    request.forEach((name, value) => void headers.set(name, value));
    const header = (name: string) => headers.get(name) ?? '';
    const verdict = this.#ports.admit(header('host'), header('origin'));
    if (!verdict.isAdmitted) {
      this.#reject(response, { status: '403 Forbidden', by: verdict.by, reason: verdict.reason });
      return;
    }
    const method = request.getCaseSensitiveMethod();
    const head = { method, path: request.getUrl(), query: new URLSearchParams(request.getQuery()), header };
    const exchange = this.#exchange(response, method === 'HEAD');
    if (this.#shutdownResponse !== undefined) {
      exchange.reply(this.#shutdownResponse);
      return;
    }
    // Only a connection's first request can upgrade it to a WebSocket. If a proxy reuses a connection for an upgrade,
    // closing it makes the proxy retry on another.
    if (this.#socketPath !== undefined && isHandshake(method, head.path, header('upgrade'))) {
      response.close();
      return;
    }
    const announced = Number(header('content-length') || 0);
    if (announced > this.#ports.bodySizeMax) {
      exchange.reply(tooLarge);
      return;
    }
    this.#receive(response, exchange, (body) => void this.#serve(exchange, { ...head, body }));
  }

  #exchange(response: uws.HttpResponse, isHead: boolean): HttpExchange {
    this.#requestsInFlight += 1;
    return new HttpExchange(response, isHead, {
      responseBudget: this.#responseBudget,
      isLast: () => this.#shutdownResponse !== undefined,
      onFinished: () => {
        this.#requestsInFlight -= 1;
      },
    });
  }

  #receive(response: uws.HttpResponse, exchange: HttpExchange, onBody: (body: Uint8Array) => void): void {
    let chunks: Uint8Array[] = [];
    let size = 0;
    const releaseBody = () => {
      this.#bodiesSize -= size;
      chunks = [];
      size = 0;
    };
    exchange.onAborted = releaseBody;
    response.onData((chunk, isLast) => {
      if (exchange.hasResponded) return;
      size += chunk.byteLength;
      this.#bodiesSize += chunk.byteLength;
      const rejection =
        size > this.#ports.bodySizeMax ? tooLarge : this.#bodiesSize > this.#ports.bodiesSizeMax ? tooMany : undefined;
      if (rejection === undefined) chunks.push(new Uint8Array(chunk.slice(0)));
      if (rejection === undefined && !isLast) return;
      const body = chunks.length === 1 ? (chunks[0] as Uint8Array) : Buffer.concat(chunks);
      releaseBody();
      if (rejection === undefined) onBody(body);
      else exchange.reply(rejection);
    });
  }

  async #serve(exchange: HttpExchange, request: HttpRequest): Promise<void> {
    try {
      exchange.reply(await this.#ports.serve(request));
    } catch (error) {
      this.#ports.onFault(error);
      exchange.reply({ status: 500, headers: {}, body: '' });
    }
  }
}

/** Returns `undefined` for a connection over the Unix socket. */
function addressOf(from: Pick<uws.HttpResponse, 'getRemoteAddressAsText'>): string | undefined {
  return Buffer.from(from.getRemoteAddressAsText()).toString() || undefined;
}

const plain = { 'content-type': 'text/plain; charset=utf-8' };
const tooLarge: HttpResponse = { status: 413, headers: plain, body: 'the request body is too large\n' };
const tooMany: HttpResponse = { status: 503, headers: plain, body: 'too many request bodies are being received; retry later\n' };
const tooManyUnread: HttpResponse = {
  status: 503,
  headers: plain,
  body: 'too many responses are waiting to be read; retry later\n',
};

/**
 * Responses up to this size bypass the budget, because sockets usually accept them at once. Health checks therefore work
 * even when other clients are not reading.
 */
const smallSize = 128 * 1024;

interface ExchangePorts {
  /** Memory budget for responses that sockets do not accept at once. */
  readonly responseBudget: Budget;
  /** Whether the connection must close after this response. */
  isLast(): boolean;
  /** Called when the response has been fully sent or the request was aborted. */
  onFinished(): void;
}

/** One HTTP response. The library forbids any use of its response object after it has ended or been aborted. */
class HttpExchange {
  readonly #response: uws.HttpResponse;
  readonly #isHead: boolean;
  readonly #ports: ExchangePorts;
  #isFinished = false;
  #reservedSize = 0;
  /** Also set if the request was aborted. */
  hasResponded = false;
  onAborted: () => void = () => undefined;

  constructor(response: uws.HttpResponse, isHead: boolean, ports: ExchangePorts) {
    this.#response = response;
    this.#isHead = isHead;
    this.#ports = ports;
    response.onAborted(() => {
      this.hasResponded = true;
      this.onAborted();
      this.#finish();
    });
  }

  reply(reply: HttpResponse): void {
    if (this.hasResponded) return;
    this.hasResponded = true;
    this.#write(this.#tryReserve(reply) ? reply : tooManyUnread);
  }

  #tryReserve({ body }: HttpResponse): boolean {
    const size = sizeOf(body);
    if (this.#isHead || size <= smallSize) return true;
    if (!this.#ports.responseBudget.tryReserve(size)) return false;
    this.#reservedSize = size;
    return true;
  }

  #write({ status, headers, body }: HttpResponse): void {
    this.#response.cork(() => {
      this.#response.writeStatus(`${status} ${statusTexts[status] ?? 'Status'}`);
      for (const [name, value] of Object.entries(headers)) this.#response.writeHeader(name, value);
      const isLast = this.#ports.isLast();
      const size = sizeOf(body);
      if (!this.#isHead && status !== 304 && size > 0) {
        if (isLast) this.#response.writeHeader('connection', 'close');
        this.#send(typeof body === 'string' ? Buffer.from(body) : body);
        return;
      }
      this.#response.endWithoutBody(status === 304 ? undefined : size, isLast);
      this.#finish();
    });
  }

  /**
   * Sends as much as the socket accepts, and the rest when it is writable. Data left in the library's own buffer would be
   * dropped on close.
   */
  #send(body: Uint8Array): void {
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
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#ports.responseBudget.release(this.#reservedSize);
    this.#ports.onFinished();
  }
}

function sizeOf(body: Uint8Array | string): number {
  return typeof body === 'string' ? Buffer.byteLength(body) : body.length;
}

const statusTexts: Readonly<Record<number, string>> = {
  200: 'OK',
  201: 'Created',
  204: 'No Content',
  304: 'Not Modified',
  400: 'Bad Request',
  403: 'Forbidden',
  404: 'Not Found',
  405: 'Method Not Allowed',
  409: 'Conflict',
  413: 'Payload Too Large',
  415: 'Unsupported Media Type',
  500: 'Internal Server Error',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
  507: 'Insufficient Storage',
};
