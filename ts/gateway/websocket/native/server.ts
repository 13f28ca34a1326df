import { lookup } from 'node:dns/promises';
import { isIP, Socket } from 'node:net';
import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import { Semaphore } from '@millrace/common/semaphore';
import type { ErrorName } from '@millrace/protocol/errors';
import { type ClientTransport, usesTls } from '../../../model/config/listeners.js';
import type { HttpLibrary } from '../../../model/http-library.js';
import type { ConnectionUsage, DebugLog } from '../../../model/ports.js';
import { type Net, type NetCounters, type NetEvents, parseRequestHead } from '../../../native/net.js';
import { type CloseCode, handshakeHead, type PartialFrame, type RejectCode } from '../../../native/net-abi.js';
import type { HttpServer } from '../../http/message.js';
import { NodeHttpServer } from '../../http/node-server.js';
import { RelayedClients } from '../../http/relayed-clients.js';
import { HttpDispatcher, headSizeMax } from '../../http/server.js';
import { newInputCheck, UwsHttpServer } from '../../http/uws-server.js';
import { requireSynced } from '../../operations/produce.js';
import type { ReceiveBuffer } from '../../requests/queue.js';
import type { SocketBuffers } from '../../settings.js';
import { rejectionReasons, tooManyFromAddress } from '../../sockets/client-addresses.js';
import { logHandshakeFailure, transportOf } from '../../sockets/client-transport.js';
import { type FastPathSockets, resultsOf } from '../../sockets/fast-path-results.js';
import { OversizeBuffers } from '../../sockets/oversize-buffers.js';
import { busiestMax, type TrafficSource } from '../../sockets/traffic.js';
import { closeCodes } from '../frames.js';
import { listenErrorMessage, type WebSocketListenerPorts } from '../listener.js';
import { FragmentMemory, MessageAssembler } from '../message-assembler.js';
import { evaluateHandshake, type HandshakeRejection, rejectMalformed, rejectUpgrade, type Upgrade } from './handshake.js';
import { PassthroughStream } from './passthrough.js';
import { Relay } from './relay.js';
import { Sender } from './sender.js';
import { NativeSocket, type SocketPorts } from './socket.js';

/** What the hosting thread provides to the native WebSocket server. */
export interface WebSocketSockets {
  readonly net: Net;
  /** Schedules a tick, because socket work is pending. */
  readonly wake: () => void;
  /** Whether other gateway threads of this node listen on the same port. */
  readonly sharesPort: boolean;
  readonly fastPath: FastPathSockets;
  readonly socketBuffers: SocketBuffers;
  /** Path of the Unix socket on which the backend HTTP server listens. */
  readonly socketPath: string;
}

export interface NativeWebSocketServerOptions extends WebSocketSockets {
  /** uWebSockets.js. If `undefined`, node:http serves HTTP. */
  readonly library: HttpLibrary | undefined;
  /** Memory budget for messages too large for the receive pool. Fragmented messages have a separate budget of the same size. */
  readonly oversizeMemoryMax: number;
  /** Counts a batch that the fast path rejected. */
  readonly countRejected: (error: ErrorName) => void;
  /** Called when the native code that pushes records to subscribers may have events for TypeScript. */
  readonly onCursorEvents: () => void;
  readonly clock: Clock;
  readonly log: DebugLog;
}

/** How long a new connection may take to send its HTTP request head. */
const handshakeMsMax = 10_000;
/** How long clients get to read their final responses at shutdown. */
const lingerMsMax = 5_000;
/** How many sweeps, at one per second, a closing socket gets to read its final messages. */
const sweepsMax = 5;

/**
 * The WebSocket server on native sockets. Messages are decoded in their receive buffers. They are sent without a copy, even
 * from the memory that this thread shares with storage. A connection that does not ask for a WebSocket upgrade is relayed to
 * the node's own HTTP server, on a Unix socket. Native code handles some messages, such as most produce requests, by itself:
 * that is the *fast path*. A *visitor* is the holder of a limited token, typically a web page.
 *
 * Each tick of the thread starts with `receive`. Sends do not wait for the end of the tick.
 *
 * Runs on a gateway thread and is owned by its `Gateway`. `close` stops it.
 */
export class NativeWebSocketServer implements NetEvents, TrafficSource {
  readonly #ports: WebSocketListenerPorts;
  readonly #options: NativeWebSocketServerOptions;
  readonly #net: Net;
  readonly #sockets = new Map<number, NativeSocket>();
  /** Connections that have not sent their request head yet. `sinceMs` is when each was accepted. */
  readonly #awaitingHandshake = new Map<number, { readonly sinceMs: number; readonly transport: ClientTransport }>();
  /** Relayed TLS connections. */
  readonly #passthroughs = new Map<number, PassthroughStream>();
  readonly #oversizeBuffers: OversizeBuffers;
  readonly #fragmentMemory: FragmentMemory;
  readonly #socketPorts: SocketPorts;
  readonly #dispatcher: HttpDispatcher;
  readonly #http: HttpServer;
  readonly #relay: Relay;
  readonly #sender: Sender;
  #nowMs = 0;
  #tickCount = 0;
  #hasMoreWork = false;
  #isClosed = false;
  #onEmpty: (() => void) | undefined;

  constructor(ports: WebSocketListenerPorts, options: NativeWebSocketServerOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#net = options.net;
    this.#oversizeBuffers = new OversizeBuffers(options.net, options.oversizeMemoryMax, () => this.#scheduleTick());
    this.#fragmentMemory = new FragmentMemory(options.oversizeMemoryMax);
    const { clock, library, socketPath } = options;
    const clients = new RelayedClients();
    this.#dispatcher = new HttpDispatcher(ports);
    this.#http = library
      ? new UwsHttpServer(this.#dispatcher, socketPath, clients, library)
      : new NodeHttpServer(this.#dispatcher, socketPath, clients);
    const { addresses, idleMsMax, rejected, isSecured = false } = ports;
    this.#relay = new Relay(socketPath, {
      clients,
      clock,
      addresses,
      idleMsMax,
      lingerMsMax,
      rejected,
      isSecured,
      newInputCheck: library && newInputCheck,
    });
    this.#sender = new Sender({
      net: options.net,
      onBuffered: (number, bufferedSize) => this.#onBuffered(number, bufferedSize),
      scheduleTick: () => this.#scheduleTick(),
      onFault: ports.onFault,
    });
    this.#socketPorts = {
      sender: this.#sender,
      closingBudget: new Semaphore(options.oversizeMemoryMax),
      closing: new Map(),
      net: options.net,
      messageSizeMax: ports.messageSizeMax,
      inFlight: (number, requestId) => options.fastPath.native.messagesInFlight(number, requestId),
      scheduleTick: () => this.#scheduleTick(),
    };
    // The request head of a relayed HTTP connection must fit too.
    const frameSizeMax = ports.helloSizeMax && Math.max(ports.helloSizeMax, headSizeMax);
    if (frameSizeMax !== undefined)
      for (const listener of ports.listeners.keys()) options.net.requireLogin(listener, frameSizeMax);
  }

  async listen(): Promise<Result<readonly number[], string>> {
    const http = await this.#http.listen();
    if (!http.ok) return http;
    this.#relay.open();
    const { sharesPort, socketBuffers: buffers } = this.#options;
    const ports: number[] = [];
    for (const wanted of this.#ports.listeners) {
      const { host, port, clientAuth } = wanted;
      if (wanted.isAdmin) this.#net.setAdminListener(ports.length);
      const address = isIP(host) > 0 ? host : await lookup(host).then(({ address }) => address, noop);
      const listener = address === undefined ? undefined : this.#net.listen(address, port, { sharesPort, buffers, clientAuth });
      if (!listener?.ok) return failed(listenErrorMessage(wanted));
      ports.push(listener.value.port);
    }
    return ok(ports);
  }

  // Thread ticks.

  get deadlineMs(): number | undefined {
    return this.#isClosed ? undefined : this.#net.deadlineMs;
  }

  /** Dispatches socket events. Returns true if more work is ready immediately. */
  receive(nowMs: number): boolean {
    this.#nowMs = nowMs;
    if (this.#isClosed) return false;
    this.#hasMoreWork = false;
    this.#tickCount += 1;
    // Responses sent during this tick may set `#hasMoreWork` again.
    if (this.#net.tick(nowMs, this)) this.#hasMoreWork = true;
    // Defer until after this tick. If the log has failed, it will have reported the cause by then.
    if (this.#net.rejectionsCount > 0)
      queueMicrotask(() => {
        this.#respondToRejections();
        this.#guard(this.#options.onCursorEvents);
      });
    return this.#hasMoreWork;
  }

  /** Sends the error responses for messages that the fast path started and rejected. */
  #respondToRejections(): void {
    const { fastPath, countRejected } = this.#options;
    if (this.#isClosed) return;
    for (let next = fastPath.native.takeMessageRejection(); next !== undefined; next = fastPath.native.takeMessageRejection()) {
      const { connection, requestId, requiresSync, outcomes } = next;
      const results = resultsOf(outcomes, fastPath.failureOf, countRejected);
      const checked = requiresSync ? results.map(requireSynced) : results;
      if (requestId !== undefined)
        this.#guard(() => this.#sockets.get(connection)?.events?.onFastPathRejection(requestId, checked));
    }
  }

  #scheduleTick(): void {
    this.#hasMoreWork = true;
    this.#options.wake();
  }

  #onBuffered(number: number, bufferedSize: number): void {
    this.#passthroughs.get(number)?.onBuffered(bufferedSize);
    const socket = this.#sockets.get(number);
    if (socket === undefined) return;
    socket.bufferedTick = this.#tickCount;
    socket.onBuffered(bufferedSize);
    socket.events?.onFull();
  }

  /** Bytes copied into frames. */
  get copiedSize(): number {
    return this.#net.posts.copiedSize;
  }

  markTraffic(): void {
    this.#net.markTraffic();
  }

  busiest(): readonly ConnectionUsage[] {
    return this.#net.heaviest(busiestMax).map(({ connection, ...use }) => {
      const { events, transport } = this.#sockets.get(connection) ?? {};
      const address = transport?.isForwarded ? transport.host : use.address;
      const { principalName: principal, subject, client } = events ?? {};
      return { ...use, address, protocol: 'websocket', principal, subject, client };
    });
  }

  get counters(): NetCounters | undefined {
    return this.#isClosed ? undefined : this.#net.counters();
  }

  // Socket events.

  accepted(number: number, listener: number): void {
    const { protocol = 'http', isAdmin } = this.#ports.listeners[listener] ?? {};
    const transport = transportOf(this.#net, number, usesTls(protocol));
    if (transport === undefined) this.#sender.abort(number);
    else
      this.#awaitingHandshake.set(number, { sinceMs: this.#nowMs, transport: isAdmin ? { ...transport, isAdmin } : transport });
  }

  frame(number: number, bufferId: number, memory: Uint8Array, position: number, size: number, head: number): void {
    const bytes = memory.subarray(position, position + size);
    const passthrough = this.#passthroughs.get(number);
    if (passthrough !== undefined) {
      this.#guard(() => passthrough.onInput(bytes, bufferId));
      return;
    }
    const buffer = {
      release: () => this.#sender.release(bufferId),
      done: () => {
        this.#sockets.get(number)?.reportSlowPathState();
        this.#sender.frameDone(number);
      },
    };
    try {
      if (head === handshakeHead ? this.#handleHandshake(number, bytes, buffer) : this.#handleFrame(number, head, bytes, buffer))
        return;
    } catch (error) {
      this.#ports.onException(error, this.#net.peer(number));
      this.#sender.abort(number);
    }
    buffer.release();
    buffer.done();
  }

  /** Returns true if the connection has taken over the buffer. */
  #handleHandshake(number: number, bytes: Uint8Array, buffer: ReceiveBuffer): boolean {
    const transport = this.#awaitingHandshake.get(number)?.transport;
    if (transport === undefined) return false;
    this.#awaitingHandshake.delete(number);
    const outcome = evaluateHandshake(parseRequestHead(bytes), transport, this.#ports);
    if (outcome.do === 'reject') this.#reject(number, outcome);
    else if (outcome.do === 'forward') this.#forward(number, transport, bytes);
    else {
      const rejection = this.#ports.enter(outcome.client);
      if (rejection === undefined) return this.#open(number, outcome, buffer);
      this.#reject(number, rejectUpgrade(rejection, outcome.client));
    }
    return false;
  }

  #forward(number: number, transport: ClientTransport, head: Uint8Array): void {
    if (transport.isTls) {
      const passthrough = new PassthroughStream(number, this.#sender);
      this.#passthroughs.set(number, passthrough);
      this.#net.passThrough(number);
      this.#relay.add(passthrough, transport, [head]);
      return;
    }
    const detached = this.#net.detach(number);
    if (detached === undefined) return;
    this.#relay.add(new Socket({ fd: detached.descriptor, allowHalfOpen: true }), transport, [head, detached.rest]);
  }

  #reject(number: number, { response, rejection, address }: HandshakeRejection): void {
    this.#ports.rejected({ ...rejection, address: address ?? this.#net.peer(number) });
    this.#sender.send(number, [Buffer.from(response)]);
    this.#sender.closeConnection(number);
  }

  #open(number: number, { client: transport, response, hello }: Upgrade, buffer: ReceiveBuffer): boolean {
    const evict = () => socket.closeWithError(closeCodes.tryLater, 'overloaded');
    const assembler = new MessageAssembler(this.#ports.helloSizeMax ?? this.#ports.messageSizeMax, this.#fragmentMemory, evict);
    assembler.isUntrusted = this.#ports.helloSizeMax !== undefined;
    const socket: NativeSocket = new NativeSocket(number, transport, assembler, this.#socketPorts);
    const events = this.#ports.open(socket);
    if (events === undefined) {
      this.#sender.abort(number);
      return false;
    }
    if (transport.isForwarded) this.#net.setClientAddress(number, transport.host);
    socket.events = events;
    this.#sockets.set(number, socket);
    this.#sender.send(number, [Buffer.from(response)]);
    if (hello === undefined) return false;
    // The upgrade request has carried the protocol's first message, Hello. That is a copy, so the receive buffer is released
    // now, and is not held while the message waits to be handled.
    buffer.release();
    events.onMessage(hello, true, { ...buffer, release: noop });
    return true;
  }

  /** Returns true if the connection has taken over the buffer. */
  #handleFrame(number: number, head: number, bytes: Uint8Array, buffer: ReceiveBuffer): boolean {
    const socket = this.#sockets.get(number);
    if (socket?.events === undefined) return false;
    const action = socket.assembler.onFrame(head, bytes, this.#nowMs);
    if (action.do === 'message') socket.events.onMessage(action.bytes, action.isBinary, buffer);
    else if (action.do === 'pong') socket.onPing(action.bytes);
    else if (action.do === 'fail') socket.closeWithError(action.code, action.reason);
    else if (action.do === 'end')
      socket.events.afterMessages(() => socket.close(action.code === closeCodes.none ? closeCodes.normal : action.code, ''));
    if (action.do !== 'message') socket.events?.onUndelayed?.(0);
    return action.do === 'message';
  }

  protocolError(number: number, code: CloseCode, first: string | undefined): void {
    this.#options.log.debug({ code, first }, 'client sent data that is neither HTTP nor a WebSocket frame');
    const socket = this.#sockets.get(number);
    if (this.#awaitingHandshake.delete(number)) this.#reject(number, rejectMalformed(code));
    else if (code === 'too-large') socket?.closeWithError(closeCodes.tooBig, 'limit-exceeded');
    else socket?.closeWithError(closeCodes.protocolError, 'malformed');
    this.#sender.frameDone(number);
  }

  drained(number: number, bufferedSize: number): void {
    this.#passthroughs.get(number)?.onBuffered(bufferedSize);
    const socket = this.#sockets.get(number);
    if (socket === undefined || socket.bufferedTick === this.#tickCount) return;
    const hasMore = bufferedSize > socket.bufferedSize();
    this.#guard(() => {
      socket.onBuffered(bufferedSize);
      // This event also reports a buffer that has grown, because native code has added responses. That does not show that the
      // client is reading, and the connection is closed if too much is unread.
      if (hasMore) socket.events?.onFastPathBacklog();
      else socket.events?.onDrain();
    });
  }

  sendInterrupted(number: number, leftSize: number): void {
    this.#guard(() => this.#sockets.get(number)?.onSendInterrupted(leftSize));
  }

  /** Revokes pending zero-copy sends from a file. Must be called before the file is changed. */
  revokeFile(file: number): void {
    if (this.#isClosed) return;
    this.#net.revokeFile(file);
    this.#scheduleTick();
  }

  /** A WebSocket client that half-closes has sent no Close frame, so its connection is aborted. */
  ended(number: number): void {
    this.#passthroughs.get(number)?.onEnded();
    if (this.#sockets.get(number)?.events !== undefined) this.#sender.abort(number);
  }

  closed(number: number, code: CloseCode, _errno: number, _first: string | undefined, _partial: PartialFrame | undefined): void {
    this.#awaitingHandshake.delete(number);
    this.#passthroughs.get(number)?.onClosed();
    this.#passthroughs.delete(number);
    const socket = this.#sockets.get(number);
    this.#sockets.delete(number);
    if (code === 'slow-frame') this.#guard(() => socket?.events?.onTransportClose(closeCodes.tryLater));
    this.#guard(() => socket?.onSocketClosed());
    if (this.#sockets.size === 0) this.#onEmpty?.();
  }

  rejected(_listener: number, code: RejectCode, errno: number): void {
    if (code === 'tls-handshake' || code === 'tls-timeout') {
      this.#ports.countRejection(code);
      logHandshakeFailure(this.#net, this.#options.log, 'gateway');
      return;
    }
    if (code === 'io')
      this.#ports.rejected({ by: code, reason: `the system is out of resources (errno ${errno})`, address: undefined });
    else {
      const reason = code === tooManyFromAddress.by ? tooManyFromAddress.reason : rejectionReasons[code];
      this.#ports.rejected({ by: code, reason, address: this.#net.lastRejected });
    }
  }

  oversizeBufferNeeded(_number: number, bufferId: number, size: number): void {
    this.#oversizeBuffers.onRequested(bufferId, size);
  }

  oversizeBufferReturned(bufferId: number, size: number): void {
    this.#oversizeBuffers.onReturned(bufferId, size);
  }

  writable(): void {
    // Not used: this event is for data sent with `flush`, and this server uses buffered sends.
  }

  #guard(callback: () => void): void {
    try {
      callback();
    } catch (error) {
      this.#ports.onFault(error);
    }
  }

  // Timeouts and shutdown.

  onTime(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#relay.sweep(nowMs);
    for (const [number, { sinceMs }] of this.#awaitingHandshake) if (nowMs - sinceMs > handshakeMsMax) this.#sender.abort(number);
    const { closing } = this.#socketPorts;
    for (const [number, sweeps] of closing)
      if (sweeps < sweepsMax) closing.set(number, sweeps + 1);
      else this.#sender.abort(number);
  }

  get hasRequests(): boolean {
    return this.#dispatcher.hasRequests || this.#options.fastPath.native.binding.messagesCount > 0;
  }

  stopListening(): void {
    this.#sender.stopListening();
  }

  drain(reconnectAfterMs: number): void {
    this.#sender.stopListening();
    this.#dispatcher.drain(reconnectAfterMs);
  }

  /**
   * Call after all connections have been closed. Flushes their final messages; `waitUntilClosed` resolves once those have
   * been read.
   */
  close(): void {
    this.#sender.stopListening();
    this.#sender.flush();
    this.#http.close();
  }

  async waitUntilClosed(): Promise<void> {
    await Promise.all([this.#relay.waitUntilClosed(lingerMsMax), this.#waitForSockets()]);
    this.#sender.close();
    this.#isClosed = true;
  }

  async #waitForSockets(): Promise<void> {
    const emptied = new AbortController();
    this.#onEmpty = () => emptied.abort();
    if (this.#sockets.size > 0) await sleep(this.#options.clock, lingerMsMax, emptied.signal);
  }
}

const noop = () => undefined;
