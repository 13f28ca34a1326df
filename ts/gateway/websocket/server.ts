import type uws from 'uWebSockets.js';
import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { CopyInto } from '../../model/ports.js';
import { type Frame, frameOf } from '../frame.js';
import type { RelayedClients } from '../http/relayed-clients.js';
import { HttpDispatcher, socketErrorMessage } from '../http/server.js';
import { type Client, headersOf, UwsExchange } from '../http/uws-exchange.js';
import type { Socket } from './connection.js';
import {
  checkUpgrade,
  listenErrorMessage,
  path,
  type SocketEvents,
  subprotocol,
  type UpgradeRejection,
  type WebSocketListener,
  type WebSocketListenerPorts,
} from './listener.js';

/**
 * Joins a frame's parts into one buffer for uWebSockets.js, which needs contiguous data. The buffer can be reused because
 * the library copies it before returning.
 */
class Joiner {
  #memory: Uint8Array;
  readonly #copy: CopyInto;
  copiedSize = 0;

  constructor(size: number, copy: CopyInto) {
    this.#copy = copy;
    this.#memory = new Uint8Array(size);
  }

  /** The result is valid until the next call. */
  join({ parts, size }: Frame): Uint8Array {
    const [first] = parts;
    if (first !== undefined && parts.length === 1) return first;
    // An oversized frame gets a temporary buffer, so that the reusable one does not grow permanently.
    const target = size > this.#memory.length ? new Uint8Array(size) : this.#memory;
    let at = 0;
    for (const part of parts) {
      this.#copy(target, at, part);
      at += part.length;
    }
    this.copiedSize += size;
    return target.subarray(0, size);
  }
}

// The server on uWebSockets.js. It serves either WebSockets and HTTP on one plain port, or the connections that the
// native sockets of native/server.ts relay to it.
//
// It relies on these library behaviors, each covered by a test:
// - `send` first flushes anything published earlier.
// - `maxBackpressure: 0` drops nothing.
// - Closing the app while a socket is inside a callback is safe only after the callbacks of all sockets have run.

interface UserData {
  readonly client: Client;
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
  readonly transport: ClientTransport;
  events: SocketEvents | undefined;

  constructor(ws: uws.WebSocket<UserData>, sendState: SendState) {
    this.#ws = ws;
    this.transport = ws.getUserData().client.transport;
    this.#sendState = sendState;
  }

  onLogin(): void {
    this.#ws?.getUserData().client.input?.lift();
  }

  onClosed(): void {
    const { events } = this;
    this.#ws = undefined;
    this.events = undefined;
    // The library reports a Close frame at once, while the messages before it may still be waiting for their turn.
    events?.afterMessages(() => events.onClosed());
  }

  /** Always false, because the library needs each frame in one buffer. */
  readonly canSendFile = false;

  send(frame: Frame): void {
    if (this.#ws === undefined) return;
    this.#sendState.size += frame.size;
    this.#ws.send(this.#sendState.joiner.join(frame), true);
  }

  get address(): string | undefined {
    return this.#ws && this.transport.host;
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

  terminate(): void {
    this.#ws?.close();
  }

  close(code: number, reason: string): void {
    this.#ws?.end(code, reason);
  }
}

/** Returns `undefined` if the client has reset the connection, after which the kernel no longer reports its address. */
function directClientOf(response: uws.HttpResponse): Client | undefined {
  const bytes = Buffer.from(response.getRemoteAddress());
  return bytes.length === 0 ? undefined : { transport: { host: formatIp(bytes), isTls: false, certificate: undefined } };
}

/** Writes an address as the native sockets do. The library's own text has every IPv6 digit, also for IPv4 clients. */
function formatIp(bytes: Buffer): string {
  const hex = bytes.toString('hex');
  if (bytes.length === 4 || hex.startsWith(mappedIpv4Prefix)) return bytes.subarray(-4).join('.');
  return new URL(`http://[${hex.replace(/.{4}(?!$)/g, '$&:')}]`).hostname.slice(1, -1);
}

const mappedIpv4Prefix = '00000000000000000000ffff';

export interface ServerOptions {
  /** The loaded library. It is injected because it does not load on every system. */
  readonly library: typeof uws;
  /** If set, the server listens on the relay's Unix socket instead of a port. */
  readonly relay?: { readonly socketPath: string; readonly clients: RelayedClients };
  /** False if the native sockets serve them. */
  readonly servesWebSockets: boolean;
  readonly copy: CopyInto;
  /** Size of the reusable frame buffer. Most frames fit in it. */
  readonly frameSizeMax: number;
}

export class UwsServer implements WebSocketListener {
  readonly #ports: WebSocketListenerPorts;
  readonly #relay: ServerOptions['relay'];
  readonly #library: typeof uws;
  readonly #app: uws.TemplatedApp;
  readonly #http: HttpDispatcher;
  #listening: uws.us_listen_socket | undefined;
  readonly #sendState: SendState;
  #isClosed = false;

  constructor(ports: WebSocketListenerPorts, { library, relay, servesWebSockets, copy, frameSizeMax }: ServerOptions) {
    this.#ports = ports;
    this.#relay = relay;
    this.#library = library;
    this.#http = new HttpDispatcher(ports, !servesWebSockets);
    this.#sendState = { joiner: new Joiner(frameSizeMax, copy), size: 0 };
    this.#app = library.App();
    if (servesWebSockets) this.#acceptWebSockets();
    this.#app.any('/*', (response, request) =>
      this.#withClient(response, (client) => this.#http.dispatch(new UwsExchange(response, request, client))),
    );
  }

  /** Finds out which client has sent a request, or closes its connection. */
  #withClient(response: uws.HttpResponse, serve: (client: Client) => void): void {
    this.#guard(() => {
      const client = this.#relay
        ? this.#relay.clients.find(new Uint8Array(response.getProxiedRemoteAddress()))
        : directClientOf(response);
      if (client === undefined) response.close();
      else serve(client);
    });
  }

  #acceptWebSockets(): void {
    const ports = this.#ports;
    this.#app.ws<UserData>(path, {
      maxPayloadLength: ports.messageSizeMax,
      maxBackpressure: 0,
      idleTimeout: Math.min(960, Math.max(16, Math.ceil(ports.idleMsMax / 1000))),
      sendPingsAutomatically: false,
      compression: this.#library.DISABLED,
      upgrade: (response, request, context) =>
        this.#withClient(response, (client) => this.#upgrade(response, request, context, client)),
      open: (ws) => this.#guard(() => this.#open(ws)),
      message: (ws, bytes, isBinary) =>
        this.#guard(() => ws.getUserData().socket?.events?.onMessage(new Uint8Array(bytes), isBinary)),
      ping: (ws) => this.#guard(() => ws.getUserData().socket?.events?.onActivity()),
      drain: (ws) => this.#guard(() => ws.getUserData().socket?.events?.onDrain()),
      close: (ws) => this.#guard(() => ws.getUserData().socket?.onClosed()),
    });
  }

  listen(): Promise<Result<readonly number[], string>> {
    return new Promise((resolve) => {
      if (this.#relay !== undefined) {
        this.#app.listen_unix((listening) => {
          // On failure, the library passes a falsy value, despite its type declarations.
          this.#listening = listening || undefined;
          resolve(listening ? ok([]) : failed(socketErrorMessage));
        }, this.#relay.socketPath);
        return;
      }
      const [listener, other] = this.#ports.listeners;
      assert(listener?.protocol === 'http' && other === undefined, 'the library listens on exactly one plain port');
      this.#app.listen(listener.host, listener.port, (listening) => {
        if (listening === false) return resolve(failed(listenErrorMessage(listener)));
        this.#listening = listening;
        resolve(ok([this.#library.us_socket_local_port(listening as uws.us_socket)]));
      });
    });
  }

  get copied(): { readonly frame: number; readonly library: number } {
    return { frame: this.#sendState.joiner.copiedSize, library: this.#sendState.size };
  }

  get hasRequests(): boolean {
    return this.#http.hasRequests;
  }

  /** Stops accepting connections and requests. In-flight requests continue. */
  drain(reconnectAfterMs: number): void {
    this.#http.drain(reconnectAfterMs);
    // Behind the native listener, keep listening. That listener stops new connections, and those it already accepted get the
    // shutdown response here.
    if (this.#relay === undefined) this.#stopListening();
  }

  #stopListening(): void {
    if (this.#listening !== undefined) this.#library.us_listen_socket_close(this.#listening);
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

  #upgrade(response: uws.HttpResponse, request: uws.HttpRequest, context: uws.us_socket_context_t, peer: Client): void {
    if (this.#http.isDraining) {
      this.#http.dispatch(new UwsExchange(response, request, peer));
      return;
    }
    const header = headersOf(request);
    const transport = this.#ports.addresses.clientOf(peer.transport, header);
    const client = { ...peer, transport };
    const rejection = checkUpgrade(header, transport, this.#ports) ?? this.#ports.enter(transport);
    if (rejection !== undefined) {
      this.#reject(response, rejection, transport.host);
      return;
    }
    const key = request.getHeader('sec-websocket-key');
    const extensions = request.getHeader('sec-websocket-extensions');
    // The library buffers a whole message before it delivers it, and has one size limit for all connections. Twice the size leaves
    // room for framing, and gives a slightly oversized Hello its error. A larger one waits for the login timeout.
    const { helloSizeMax } = this.#ports;
    if (helloSizeMax !== undefined) client.input?.limit(2 * helloSizeMax);
    response.upgrade<UserData>({ client, socket: undefined }, key, subprotocol, extensions, context);
  }

  #reject(response: uws.HttpResponse, { status, by, reason }: UpgradeRejection, address: string): void {
    this.#ports.rejected({ by, reason, address });
    response.writeStatus(status).writeHeader('content-type', 'text/plain; charset=utf-8');
    if (status.startsWith('503')) response.writeHeader('retry-after', '1');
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
    // The library delivers all messages that it has read at once, and cannot pause a socket. The relay therefore paces its input.
    ws.getUserData().client.input?.pace((read) => events.readInTurn(read));
  }
}
