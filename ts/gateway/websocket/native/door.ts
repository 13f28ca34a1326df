import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import type { ErrorName } from '../../../model/errors.js';
import { type Offset, offset } from '../../../model/offset.js';
import type { Clock, ConnectionUse, DebugLog, Guests } from '../../../model/ports.js';
import { failed, ok, type Result } from '../../../model/result.js';
import { type Net, type NetCounters, type NetEvents, parseRequestHead } from '../../../native/net.js';
import { type CloseCode, greeting, type PartialFrame, type RefuseCode } from '../../../native/net-words.js';
import { closeCodes } from '../../../wire/websocket/frames.js';
import type { Frame } from '../../frame.js';
import type { Served } from '../../routing.js';
import type { SocketBuffers } from '../../settings.js';
import { type ExpressSockets, resultsOf } from '../../sockets/express-results.js';
import { FrameRooms } from '../../sockets/frame-rooms.js';
import type { Fed } from '../../subscriptions/feed.js';
import { type Carrier, heaviestMax } from '../../traffic.js';
import { type Entrance, type EntrancePorts, noAddress, type Refused } from '../entrance.js';
import { Budget, Hearing, PartsMemory } from '../hearing.js';
import { greet, type Refusal, refusalOfBytes } from './greeting.js';
import { Relay } from './relay.js';
import { Sender } from './sender.js';
import { type ElsewherePorts, NativeSocket, type SocketPorts } from './socket.js';

/** What the thread that hosts the door gives it. */
export interface WebSocketSockets {
  readonly net: Net;
  /** Messages wait for a turn of the thread. */
  readonly wake: () => void;
  /** Other gateways of this node listen on the same port. */
  readonly sharesPort: boolean;
  /** For what needs no decision. */
  readonly express?: ExpressSockets | undefined;
  readonly socketBuffers: SocketBuffers;
  /** In the file system: where the HTTP server behind the door listens. */
  readonly socketPath: string;
}

export interface WebSocketDoorOptions extends WebSocketSockets {
  /** Behind this door. */
  readonly http: Entrance;
  /** Of messages that are larger than the receive pool takes, and as much for those that come in parts. */
  readonly roomSizeMax: number;
  /** Batches may go from files to sockets without being read. */
  readonly mayLend: boolean;
  /** Of batches that JavaScript has not seen. */
  readonly countRefused: (error: ErrorName) => void;
  readonly guests: Guests;
  readonly clock: Clock;
  readonly log: DebugLog;
}

/** A feed for which less is granted is not lent, and comes back. */
export const lentSizeMin = 4096;
/** So long a connection may take to say what it wants. */
const greetingMsMax = 10_000;
/** So long clients may take to read the last answers. */
const leftMsMax = 5_000;
/** As many seconds. */
const sweepsMax = 5;

/**
 * WebSockets on sockets of our own: a message is received where it is decoded, and leaves from where it lies, ring memory included. Who
 * speaks plain HTTP is joined to the server behind.
 *
 * A turn of the thread begins with `receive`. What is sent leaves at once.
 *
 * Lives on: a gateway thread. Owned by: its Gateway. Ends when: `close`.
 */
export class WebSocketDoor implements Entrance, NetEvents, Carrier {
  readonly #ports: EntrancePorts;
  readonly #options: WebSocketDoorOptions;
  readonly #net: Net;
  readonly #sockets = new Map<number, NativeSocket>();
  /** Connections that have not said what they want, and since when. */
  readonly #silent = new Map<number, number>();
  readonly #rooms: FrameRooms;
  readonly #parts: PartsMemory;
  readonly #socketPorts: SocketPorts;
  readonly #relay: Relay;
  readonly #sender: Sender;
  #nowMs = 0;
  #turns = 0;
  #isWoken = false;
  #isClosed = false;
  #onEmpty: (() => void) | undefined;

  constructor(ports: EntrancePorts, options: WebSocketDoorOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#net = options.net;
    this.#rooms = new FrameRooms(options.net, options.roomSizeMax, () => this.#goOn());
    this.#parts = new PartsMemory(options.roomSizeMax);
    const { clock, guests } = options;
    const { idleMsMax, refused } = ports;
    this.#relay = new Relay(options.socketPath, { clock, guests, idleMsMax, leftMsMax, refused });
    this.#sender = new Sender({
      net: options.net,
      onKept: (number, keptSize) => this.#onKept(number, keptSize),
      goOn: () => this.#goOn(),
      onFault: ports.onFault,
    });
    this.#socketPorts = {
      sender: this.#sender,
      lastWords: new Budget(options.roomSizeMax),
      mayLend: options.mayLend,
      elsewhere: this.#elsewhere(),
      addressOf: (number) => options.net.peer(number),
      heardMs: (number) => options.net.heardMs(number),
    };
  }

  #elsewhere(): ElsewherePorts | undefined {
    const { express } = this.#options;
    return express && { underWay: (connection, requestId) => express.express.messagesUnderWay(connection, requestId) };
  }

  async listen(): Promise<Result<number, string>> {
    const { host, port } = this.#ports;
    const address = isIP(host) > 0 ? host : await lookup(host).then(({ address }) => address, nobody);
    if (address === undefined) return failed(noAddress(this.#ports));
    const http = await this.#options.http.listen();
    if (!http.ok) return http;
    this.#relay.open();
    const { sharesPort, socketBuffers: buffers } = this.#options;
    const listener = this.#net.listen(address, port, { sharesPort, buffers });
    return listener.ok ? ok(listener.value.port) : failed(noAddress(this.#ports));
  }

  // The thread's turns.

  get deadlineMs(): number | undefined {
    return this.#isClosed ? undefined : this.#net.deadlineMs;
  }

  /** The sockets have something to tell. */
  onWoken(): void {
    this.#isWoken = true;
  }

  /** Hands out what came. True: there is more to do at once. */
  receive(nowMs: number): boolean {
    this.#nowMs = nowMs;
    // Whoever else woke this thread may have left something for these sockets.
    const isDue =
      this.#isWoken || this.#options.express !== undefined || (this.#net.deadlineMs ?? Number.POSITIVE_INFINITY) <= nowMs;
    if (!isDue || this.#isClosed) return false;
    this.#isWoken = false;
    this.#turns += 1;
    // What is answered in this turn may wake it again.
    if (this.#net.turn(nowMs, this)) this.#isWoken = true;
    // Behind this turn of the thread: by then the log has said why it takes nothing, if it has failed.
    if (this.#net.refusalsCount > 0) queueMicrotask(() => this.#tellRefused());
    return this.#isWoken;
  }

  /** Answers to messages that native code has begun and cannot explain. */
  #tellRefused(): void {
    const { express, countRefused } = this.#options;
    if (this.#isClosed) return;
    for (let next = express?.express.takeMessageRefusal(); next !== undefined; next = express?.express.takeMessageRefusal()) {
      const { connection, requestId, outcomes } = next;
      const results = resultsOf(outcomes, (express as ExpressSockets).failureOf, countRefused);
      this.#guard(() => this.#sockets.get(connection)?.events?.onProduced?.(requestId, results));
    }
  }

  #goOn(): void {
    this.#isWoken = true;
    this.#options.wake();
  }

  publish(channel: number, frame: Frame): void {
    this.#sender.publish(channel, frame);
  }

  // Feeds that native code publishes for.

  lend({ topic, route }: Served, channel: number, next: Offset, room: number): boolean {
    const { express } = this.#options;
    if (express === undefined || route.shard !== express.shard || this.#isClosed) return false;
    // Who follows the channel by now.
    this.#sender.flush();
    const { partition, handle } = route;
    return express.express.lendFeed({ channel, topic: topic.topicId, partition, handle, next, room, roomMin: lentSizeMin });
  }

  recall(channel: number): Fed | undefined {
    const fed = this.#options.express?.express.recallFeed(channel);
    if (fed === undefined) return undefined;
    const { next, highWatermark, logStart } = fed;
    return { ...fed, next: offset(next), highWatermark: offset(highWatermark), logStart: offset(logStart) };
  }

  #onKept(number: number, keptSize: number): void {
    const socket = this.#sockets.get(number);
    if (socket === undefined) return;
    socket.keptTurn = this.#turns;
    socket.onKept(keptSize);
    socket.events?.onFull();
  }

  get copied(): { readonly frame: number; readonly library: number } {
    return { frame: this.#net.posts.copiedSize, library: this.counters?.keptSize ?? 0 };
  }

  markTraffic(): void {
    this.#net.markTraffic();
  }

  heaviest(): readonly ConnectionUse[] {
    return this.#net.heaviest(heaviestMax).map(({ connection, ...use }) => {
      return { ...use, protocol: 'websocket', client: this.#sockets.get(connection)?.events?.client };
    });
  }

  get counters(): NetCounters | undefined {
    return this.#isClosed ? undefined : this.#net.counters();
  }

  // What the sockets tell.

  accepted(number: number): void {
    this.#silent.set(number, this.#nowMs);
  }

  frame(number: number, place: number, memory: Uint8Array, position: number, size: number, head: number): void {
    const bytes = memory.subarray(position, position + size);
    this.#guard(() => {
      if (head === greeting) this.#greet(number, bytes);
      else this.#hear(number, head, bytes);
    });
    this.#sockets.get(number)?.tellRest();
    this.#sender.done(number, place);
  }

  #greet(number: number, bytes: Uint8Array): void {
    this.#silent.delete(number);
    const greeted = greet(parseRequestHead(bytes), this.#ports);
    if (greeted.do === 'pass') {
      const head = bytes.slice();
      const given = this.#net.giveAway(number);
      if (given !== undefined) this.#relay.join(head, given);
      return;
    }
    if (greeted.do === 'accept') this.#open(number, Buffer.from(greeted.answer));
    else this.#refuse(number, greeted);
  }

  #refuse(number: number, { answer, refused }: Refusal): void {
    this.#ports.refused({ ...refused, address: this.#net.peer(number) });
    this.#sender.send(number, [Buffer.from(answer)]);
    this.#sender.end(number);
  }

  #open(number: number, answer: Uint8Array): void {
    const giveWay = () => socket.cutOff(closeCodes.tryLater, 'overloaded');
    const hearing = new Hearing(this.#ports.messageSizeMax, this.#parts, giveWay);
    const socket: NativeSocket = new NativeSocket(number, hearing, this.#socketPorts);
    const events = this.#ports.open(socket);
    if (events === undefined) {
      this.#sender.abort(number);
      return;
    }
    socket.events = events;
    this.#sockets.set(number, socket);
    this.#sender.send(number, [answer]);
  }

  #hear(number: number, head: number, bytes: Uint8Array): void {
    const socket = this.#sockets.get(number);
    if (socket?.events === undefined) return;
    const heard = socket.hearing.onFrame(head, bytes, this.#nowMs);
    switch (heard.do) {
      case 'message':
        socket.events.onMessage(heard.bytes, heard.isBinary);
        return;
      case 'pong':
        socket.onPing(heard.bytes);
        return;
      case 'end':
        socket.close(heard.code === closeCodes.none ? closeCodes.normal : heard.code, '');
        return;
      case 'fail':
        socket.cutOff(heard.code, heard.reason);
        return;
      case 'nothing':
    }
  }

  breach(number: number, code: CloseCode, first: string | undefined): void {
    this.#options.log.debug({ code, first }, 'what a client sent is neither HTTP nor a frame of a WebSocket');
    const socket = this.#sockets.get(number);
    if (this.#silent.delete(number)) this.#refuse(number, refusalOfBytes(code));
    else if (code === 'too-large') socket?.cutOff(closeCodes.tooBig, 'limit-exceeded');
    else socket?.cutOff(closeCodes.protocolError, 'malformed');
    this.#sender.done(number);
  }

  drained(number: number, keptSize: number): void {
    const socket = this.#sockets.get(number);
    if (socket === undefined || socket.keptTurn === this.#turns) return;
    const hasMore = keptSize > socket.bufferedSize();
    this.#guard(() => {
      socket.onKept(keptSize);
      // Who takes less than native code answers does not move: it may be ended for it.
      if (hasMore) socket.events?.onOwing?.();
      else socket.events?.onDrain();
    });
  }

  torn(number: number, leftSize: number): void {
    this.#guard(() => this.#sockets.get(number)?.onTorn(leftSize));
  }

  feedWanted(channel: number): void {
    this.#guard(() => this.#ports.onFeedWanted?.(channel));
  }

  /** Before a file that was lent may change. */
  takeBack(file: number): void {
    if (this.#isClosed) return;
    this.#net.takeBack(file);
    this.#goOn();
  }

  /** Without a Close there is nobody left to answer to. */
  ended(number: number): void {
    if (this.#sockets.get(number)?.events !== undefined) this.#sender.abort(number);
  }

  closed(number: number, code: CloseCode, _errno: number, _first: string | undefined, _partial: PartialFrame | undefined): void {
    this.#silent.delete(number);
    const socket = this.#sockets.get(number);
    this.#sockets.delete(number);
    if (code === 'slow-frame') this.#guard(() => socket?.events?.onCutOff?.(closeCodes.tryLater));
    this.#guard(() => socket?.onGone());
    if (this.#sockets.size === 0) this.#onEmpty?.();
  }

  refused(_listener: number, code: RefuseCode, errno: number): void {
    const refusal: Refused =
      code === 'io'
        ? { by: 'io', reason: `the system has no room for it (error ${errno})`, address: undefined }
        : { by: 'too-many-connections', reason: 'the limit of open files allows no more', address: this.#net.lastRefused };
    this.#ports.refused(refusal);
  }

  roomWanted(_number: number, room: number, size: number): void {
    this.#rooms.onWanted(room, size);
  }

  roomReturned(room: number, size: number): void {
    this.#rooms.onReturned(room, size);
  }

  progress(): void {
    // Of files, which are not posted.
  }

  writable(): void {
    // Of what was flushed, and not posted.
  }

  #guard(act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#ports.onFault(error);
    }
  }

  // The end.

  onTime(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#relay.sweep(nowMs);
    for (const [number, sinceMs] of this.#silent) if (nowMs - sinceMs > greetingMsMax) this.#sender.abort(number);
    for (const socket of this.#sockets.values()) {
      // Over for a while, and its last words are not read.
      if (socket.events === undefined && ++socket.sweeps > sweepsMax) this.#sender.abort(socket.number);
    }
  }

  get hasRequests(): boolean {
    const { http, express } = this.#options;
    return http.hasRequests || (express?.express.messagesCount ?? 0) > 0;
  }

  drain(reconnectAfterMs: number): void {
    this.#sender.stopListening();
    this.#options.http.drain(reconnectAfterMs);
  }

  /** Once everybody was told: last words leave now, and `left` tells when they were read. */
  close(): void {
    this.#sender.stopListening();
    this.#sender.flush();
    this.#options.http.close();
  }

  async left(): Promise<void> {
    await Promise.all([this.#relay.left(leftMsMax), this.#socketsLeft()]);
    this.#sender.close();
    this.#isClosed = true;
  }

  async #socketsLeft(): Promise<void> {
    if (this.#sockets.size === 0) return;
    await new Promise<void>((resolve) => {
      const forget = this.#options.clock.after(leftMsMax, resolve);
      this.#onEmpty = () => {
        forget();
        resolve();
      };
    });
  }
}

const nobody = () => undefined;
