// The TypeScript wrapper of the Rust socket layer, which carries Kafka and WebSocket connections instead of `node:net`. Rust
// accepts connections, handles TLS and splits the input into frames: Kafka requests or WebSocket frames. A tick is one round of
// that work, and reports its results as events (net-abi.ts).
//
// Events, commands and output cross the boundary in `Float64Array`s, whose elements are called words. The fast path
// (fast-path.ts) serves some requests wholly in Rust, and those never become frame events.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { ClientAuth } from '../model/config/tls-config.js';
import { type Failure, orThrow, resultOf } from './failure.js';
import { FastPath } from './fast-path.js';
import type {
  BindingConnectionLimiter,
  BindingFastPathOptions,
  BindingNet,
  BindingNetOptions,
  BindingWakeup,
  ConnectionTraffic,
  DetachedSocket,
  HandshakeFailure,
  Listener,
  MessageLimits,
  NetCounters,
  RequestHead,
} from './generated/addon.js';
import { loadAddon } from './load.js';
import type { LogStore } from './log.js';
import {
  closeCode,
  commands,
  isMalformed,
  type NetEvents,
  netEventWords,
  netHeaderWords,
  partialFrame,
  Rows,
  rejectCode,
  type SlowPathState,
  slowPathStates,
} from './net-abi.js';
import { SendQueue } from './send-queue.js';

export type { Listener, NetCounters } from './generated/addon.js';
export type { NetEvents } from './net-abi.js';

export interface ListenOptions {
  readonly sharesPort?: boolean;
  /** If given, the listener uses TLS with the credentials of `NetOptions`. */
  readonly clientAuth?: ClientAuth | undefined;
  /** Kernel buffer sizes of each connection. An absent size leaves the choice to the kernel. */
  readonly buffers?: { readonly receive?: number | undefined; readonly send?: number | undefined };
}

export interface NetOptions {
  /**
   * All the memory that frames are received into, apart from oversize buffers. It is shared memory, sized from the node's memory
   * budget. An oversize buffer holds one frame that is too large for the pool.
   */
  readonly pool: Uint8Array;
  /** Limits the connections, counting those of other `Net` instances too. */
  readonly limiter: BindingConnectionLimiter;
  /** The protocol of the connections. Default: Kafka. */
  readonly framing?: 'kafka' | 'websocket';
  /** The socket backend. Default: the one that measured faster. */
  readonly sockets?: 'auto' | 'uring' | 'epoll';
  /**
   * Maximum frame size without the length prefix. Default 100 MiB, like Kafka's `socket.request.max.bytes`. At most 352
   * MiB.
   */
  readonly frameSizeMax?: number;
  /**
   * Pool memory that an active connection takes. Default 16 KiB. Frames of up to an eighth of the pool are received into
   * the pool.
   */
  readonly chunkSize?: number;
  /** Maximum frames per connection awaiting a response. Beyond it, the socket is not read. */
  readonly inFlightMax?: number;
  /** Maximum bytes that one connection receives per tick. */
  readonly tickSizeMax?: number;
  readonly idleMs?: number;
  /** How long a frame may take to arrive while other connections wait for receive memory. */
  readonly slowFrameMs?: number;
  /** How long a closing connection is still read, so that its peer sees an orderly close instead of a reset. */
  readonly lingerMs?: number;
  /** Maximum unsent bytes buffered for one connection. The next field limits the total. */
  readonly unsentMax?: number;
  readonly unsentTotalMax?: number;
  /** The id of the credentials for TLS listeners. */
  readonly credentialsId?: number;
  /** How long a TLS handshake may take. */
  readonly handshakeMs?: number;
}

const defaults: BindingNetOptions = {
  sockets: 'auto',
  framing: 'kafka',
  frameSizeMax: 100 << 20,
  chunkSize: 16 << 10,
  inFlightMax: 64,
  tickSizeMax: 256 << 10,
  idleMs: 600_000,
  slowFrameMs: 30_000,
  handshakeMs: 10_000,
  lingerMs: 2000,
  unsentMax: 1 << 20,
  unsentTotalMax: 16 << 20,
};

/** Reports a connection whose socket did not accept everything queued. */
export type Unfinished = (connection: number, partsTaken: number, partSizeTaken: number, unsentSize: number) => void;

/** Parses an HTTP/1.1 request up to the empty line. Returns undefined if it is not valid. */
export function parseRequestHead(bytes: Uint8Array): RequestHead | undefined {
  return loadAddon().parseRequestHead(bytes) ?? undefined;
}

const eventsMax = 1024;
const scratchSize = 256 << 10;
const flushedHeaderWords = 4;
const flushedWords = 4;
/** Part kinds, as defined in native/src/binding/net_abi.rs. */
const partKind = { borrowed: 0, owned: 1 } as const;

// Native code holds only the addresses of the memory it was given, and garbage collecting an unreferenced `Net` would close
// its sockets at an arbitrary time. This set keeps each one alive until it is shut.
const open = new Set<Net>();

/**
 * The native sockets of a listener. On each wake-up the thread calls `tick`, the gateway handles the events with `send`,
 * `sendSpan`, `release`, `responded` and so on, and one `flush` follows. Those methods only queue work, so a wake-up costs
 * two N-API calls however much is done.
 *
 * Ordering: a connection's parts are sent in the order queued, and before any close, abort or `responded` in the same
 * flush. Every frame must be released once and marked as responded once, even if its connection has closed.
 *
 * Slow readers: when `flush` reports a connection as unfinished, the caller waits for `writable`. It must then either queue
 * exactly the remaining bytes before anything else, or close the connection.
 *
 * Runs on one data thread, until `shut`.
 */
export class Net {
  readonly #native: BindingNet;
  readonly #pool: Uint8Array;
  readonly #words = new Float64Array(netHeaderWords + eventsMax * netEventWords);
  readonly #commands = new Rows(2);
  readonly #parts = new Rows(5);
  readonly #scratch = new Uint8Array(scratchSize);
  #scratchUsed = 0;
  #views: Uint8Array[] = [];
  #flushed = new Float64Array(flushedHeaderWords + 64 * flushedWords);
  #isDelivering = false;
  /** An immediate tick is needed, for example to receive into a newly granted oversize buffer. */
  #isTickDue = false;
  readonly #oversizeBuffers = new Map<number, Uint8Array>();
  /** Queued output for WebSocket connections. */
  readonly posts = new SendQueue();
  /** Keeps the memory alive, because native code holds its addresses. */
  readonly #memories: Uint8Array[] = [];
  /** When `tick` must be called even without a wake-up. Undefined if there is no deadline. */
  deadlineMs: number | undefined;
  /**
   * Rejected fast-path requests as of the last tick. On the Kafka sockets, this also counts the pending events about batches that
   * were forwarded to a leader on another node.
   */
  rejectionsCount = 0;
  /**
   * Bytes buffered because sockets did not accept them. When this is high, the caller starts no more reads for slow
   * consumers.
   */
  unsentSize = 0;
  connectionsCount = 0;

  private constructor(native: BindingNet, pool: Uint8Array) {
    this.#native = native;
    this.#pool = pool;
    open.add(this);
  }

  static open({ pool, limiter, ...options }: NetOptions): Result<Net, Failure> {
    const opened = resultOf(loadAddon().openNet({ ...defaults, ...options }, pool, limiter));
    return opened.ok ? ok(new Net(opened.value, pool)) : opened;
  }

  /** The socket backend in use. */
  get sockets(): 'uring' | 'epoll' {
    return this.#native.sockets;
  }

  /** Why the preferred socket backend is not in use. Undefined if it is, or if another was requested. */
  get fallbackReason(): string | undefined {
    return this.#native.fallbackReason ?? undefined;
  }

  /** The address of the connection most recently rejected by a connection limit. */
  get lastRejected(): string | undefined {
    return this.#native.lastRejected() ?? undefined;
  }

  /**
   * Listens on an IP address. Host names are not resolved, and port 0 picks a free port. `sharesPort` lets several `Net`
   * instances of this user listen on one port and share its connections. A caller that needs exclusive use of the port must
   * check for that separately first.
   */
  listen(
    host: string,
    port: number,
    { sharesPort = false, buffers = {}, clientAuth }: ListenOptions = {},
  ): Result<Listener, Failure> {
    const listener = resultOf(this.#native.listen(host, port, sharesPort, clientAuth));
    if (!listener.ok || (buffers.receive === undefined && buffers.send === undefined)) return listener;
    const failure = this.#native.setBuffers(listener.value.index, buffers.receive, buffers.send) ?? undefined;
    return failure === undefined ? listener : failed(failure);
  }

  /**
   * Opens the fast path between these sockets and the logs. `rings` holds the ring into each shard, and `store` is this
   * thread's store.
   */
  openFastPath(store: LogStore, rings: readonly (readonly Uint8Array[])[], options: BindingFastPathOptions): FastPath {
    this.#memories.push(...rings.flat());
    const opened = this.#native.openFastPath(store.binding, rings, options);
    assert(typeof opened !== 'string', () => `failed to open the fast path: ${opened}`);
    return new FastPath(opened);
  }

  /** Lets `fastPath` also serve the eligible messages of these WebSocket clients. */
  joinFastPath(fastPath: FastPath, limits: MessageLimits): void {
    this.#native.joinFastPath(fastPath.binding, limits);
  }

  /** Runs one tick. Returns true if more work is ready immediately. Everything queued earlier must have been flushed. */
  tick(monotonicMs: number, events: NetEvents): boolean {
    assert(!this.#isDelivering, 'an event handler must not start another tick');
    assert(this.#parts.count === 0, 'queued parts must be flushed before the next tick');
    const words = this.#words;
    this.#isTickDue = false;
    this.#native.tick(monotonicMs, this.#commands.words, this.#commands.count, words);
    this.#commands.count = 0;
    const [count = 0, hasMore = 0, deadlineMs = -1, unsentSize = 0, connectionsCount = 0, rejectionsCount = 0] = words;
    this.#setDeadline(deadlineMs);
    this.unsentSize = unsentSize;
    this.connectionsCount = connectionsCount;
    this.rejectionsCount = rejectionsCount;
    this.#isDelivering = true;
    try {
      for (let index = 0; index < count; index++) this.#deliver(netHeaderWords + index * netEventWords, events);
    } finally {
      this.#isDelivering = false;
    }
    return hasMore === 1 || this.#isTickDue;
  }

  #setDeadline(deadlineMs: number): void {
    this.deadlineMs = deadlineMs < 0 ? undefined : deadlineMs;
  }

  #deliver(at: number, events: NetEvents): void {
    const words = this.#words;
    const connection = words[at + 1] ?? 0;
    const first = words[at + 2] ?? 0;
    const second = words[at + 3] ?? 0;
    switch (words[at]) {
      case 1:
        events.accepted(connection, first);
        break;
      case 2:
        events.frame(connection, first, this.#memory(second), words[at + 4] ?? 0, words[at + 5] ?? 0, words[at + 6] ?? 0);
        break;
      case 3:
        events.oversizeBufferNeeded(connection, first, second);
        break;
      case 4:
        this.#returnOversizeBuffer(first, events);
        break;
      case 5:
        events.writable(connection);
        break;
      case 6:
        events.ended(connection);
        break;
      case 7: {
        const code = closeCode(first);
        const shown = isMalformed(code) ? (this.#native.takeMalformedPrefix(connection) ?? undefined) : undefined;
        events.closed(connection, code, second, shown, partialFrame(words[at + 4] ?? 0, words[at + 5] ?? 0));
        break;
      }
      case 8:
        events.rejected(first, rejectCode(second), words[at + 4] ?? 0);
        break;
      case 10:
        events.protocolError?.(connection, closeCode(first), this.#native.takeMalformedPrefix(connection) ?? undefined);
        break;
      case 11:
        events.drained?.(connection, first);
        break;
      case 12:
        events.sendInterrupted?.(connection, first);
        break;
      default:
        assert(false, `unknown socket event kind ${words[at]}`);
    }
  }

  #memory(number: number): Uint8Array {
    const memory = number === 0 ? this.#pool : this.#oversizeBuffers.get(number);
    assert(memory !== undefined, `unknown oversize buffer ${number}`);
    return memory;
  }

  #returnOversizeBuffer(bufferId: number, events: NetEvents): void {
    const size = this.#memory(bufferId).length;
    this.#oversizeBuffers.delete(bufferId);
    events.oversizeBufferReturned(bufferId, size);
  }

  // Frame lifecycle.

  /** Releases a frame's receive buffer. Its bytes must not be read afterwards. */
  release(recvBuffer: number): void {
    this.#command(commands.release, recvBuffer);
  }

  /** Marks a frame as finished: its response has been queued, or it gets none. */
  responded(connection: number): void {
    this.#command(commands.responded, connection);
  }

  /**
   * Supplies an oversize buffer of at least the requested size. Returns true if it is used, in which case a tick is due,
   * and false if the connection is gone.
   */
  grantOversizeBuffer(bufferId: number, memory: Uint8Array): boolean {
    const isUsed = this.#native.grantOversizeBuffer(bufferId, memory);
    if (isUsed) this.#oversizeBuffers.set(bufferId, memory);
    this.#isTickDue ||= isUsed;
    return isUsed;
  }

  /** Denies an oversize buffer, which closes the connection that needed it. */
  denyOversizeBuffer(bufferId: number): void {
    this.#command(commands.denyOversizeBuffer, bufferId);
  }

  // Output.

  /**
   * Queues a copy of a small piece of output, such as a response header. If the socket is full, it is buffered within the
   * configured limits.
   */
  send(connection: number, bytes: Uint8Array): void {
    if (this.#scratchUsed + bytes.length <= scratchSize) {
      this.#scratch.set(bytes, this.#scratchUsed);
      this.#part(connection, 0, this.#scratchUsed, bytes.length, partKind.owned);
      this.#scratchUsed += bytes.length;
    } else {
      this.#part(connection, this.#view(bytes.slice()), 0, bytes.length, partKind.owned);
    }
  }

  /** Queues bytes without copying. They must stay unchanged until the flush returns, and are not needed afterwards. */
  sendSpan(connection: number, bytes: Uint8Array): void {
    this.#part(connection, this.#view(bytes), 0, bytes.length, partKind.borrowed);
  }

  #view(bytes: Uint8Array): number {
    this.#views.push(bytes);
    return -this.#views.length;
  }

  #part(connection: number, source: number, position: number, size: number, kind: number): void {
    const at = this.#parts.add();
    const { words } = this.#parts;
    words[at] = connection;
    words[at + 1] = source;
    words[at + 2] = position;
    words[at + 3] = size;
    words[at + 4] = kind;
  }

  /**
   * Sends everything queued and applies the commands. `unfinished` is called for each connection that did not accept
   * everything, with the number of its parts in this flush that were sent or buffered, and the bytes sent of the next.
   * Returns true if a tick has work to do immediately.
   */
  flush(unfinished: Unfinished): boolean {
    const parts = this.#parts;
    if (parts.count === 0 && this.#commands.count === 0) return this.#isTickDue;
    const words = this.#flushedWords(parts.count);
    const queuedCommands = this.#commands;
    this.#native.flush(parts.words, parts.count, this.#scratch, this.#views, queuedCommands.words, queuedCommands.count, words);
    parts.count = 0;
    queuedCommands.count = 0;
    this.#scratchUsed = 0;
    this.#views = [];
    const [count = 0, hasMore = 0, unsentSize = 0, deadlineMs = -1] = words;
    this.unsentSize = unsentSize;
    this.#setDeadline(deadlineMs);
    for (let index = 0; index < count; index++) {
      const at = flushedHeaderWords + index * flushedWords;
      unfinished(words[at] ?? 0, words[at + 1] ?? 0, words[at + 2] ?? 0, words[at + 3] ?? 0);
    }
    return hasMore === 1 || this.#isTickDue;
  }

  /**
   * The WebSocket counterpart of `flush`: sends all queued messages, buffers what the sockets do not accept, and applies
   * the commands. `onUnsent` is called for each connection that now has buffered bytes, and `drained` reports later
   * progress. Returns true if a tick has work to do immediately.
   */
  sendBuffered(onUnsent: (connection: number, unsentSize: number) => void): boolean {
    const { posts } = this;
    const queuedCommands = this.#commands;
    if (posts.rows.count === 0 && queuedCommands.count === 0) return this.#isTickDue;
    const words = this.#flushedWords(this.connectionsCount);
    const { rows } = posts;
    this.#native.sendBuffered(
      rows.words,
      rows.count,
      posts.scratch,
      posts.views,
      queuedCommands.words,
      queuedCommands.count,
      words,
    );
    posts.clear();
    queuedCommands.count = 0;
    const [count = 0, hasMore = 0, unsentSize = 0, deadlineMs = -1] = words;
    this.unsentSize = unsentSize;
    this.#setDeadline(deadlineMs);
    // Copy the results, because the callback may send again and overwrite them.
    const results = count === 0 ? [] : [...words.subarray(flushedHeaderWords, flushedHeaderWords + count * flushedWords)];
    for (let at = 0; at < results.length; at += flushedWords) onUnsent(results[at] ?? 0, results[at + 3] ?? 0);
    return hasMore === 1 || this.#isTickDue;
  }

  #flushedWords(rowsMax: number): Float64Array {
    const wanted = flushedHeaderWords + rowsMax * flushedWords;
    if (this.#flushed.length < wanted) this.#flushed = new Float64Array(wanted * 2);
    return this.#flushed;
  }

  /** Supplies the bytes that a `sendInterrupted` event asked for. */
  resumeInterruptedSend(connection: number, bytes: Uint8Array): void {
    this.#native.resumeInterruptedSend(connection, bytes);
    this.#isTickDue = true;
  }

  /**
   * Transfers the connection to the caller, along with any bytes after its last frame. Returns undefined if it has already
   * closed.
   */
  detach(connection: number): DetachedSocket | undefined {
    return this.#native.detach(connection) ?? undefined;
  }

  /**
   * Stops looking for frames in the connection's input. Each `frame` event then holds whatever bytes have arrived, one event at a
   * time. The connection stays open after `ended`.
   */
  passThrough(connection: number): void {
    this.#native.passThrough(connection);
  }

  /**
   * Interrupts all buffered sends from a segment file, which must happen before the file may change. A tick is then due and
   * reports `sendInterrupted`.
   */
  revokeFile(file: number): void {
    this.#native.revokeFile(file);
    this.#isTickDue = true;
  }

  // Closing.

  /** Stops reading frames, sends all queued and buffered output, then closes the connection. A `closed` event follows. */
  close(connection: number): void {
    this.#command(commands.close, connection);
  }

  /** Closes the connection immediately, discarding buffered output. */
  abort(connection: number): void {
    this.#command(commands.abort, connection);
  }

  /** Stops accepting connections. Existing ones continue. */
  stopListening(): void {
    this.#command(commands.stopListening, 0);
  }

  /**
   * Stops accepting connections and frames. Each connection closes once its frames are responded to, until
   * `connectionsCount` is 0.
   */
  drain(): void {
    this.#command(commands.drain, 0);
  }

  #command(kind: number, subject: number): void {
    const at = this.#commands.add();
    this.#commands.words[at] = kind;
    this.#commands.words[at + 1] = subject;
  }

  /**
   * Reports what JavaScript has in flight for a WebSocket client. The fast path starts none of the client's messages until the
   * state is `idle`.
   */
  setSlowPathState(connection: number, state: SlowPathState): void {
    this.#command(slowPathStates[state], connection);
  }

  /** When the connection last received a byte, in monotonic milliseconds. */
  lastReceivedMs(connection: number): number {
    return this.#native.lastReceivedMs(connection);
  }

  /** Until `onLogin`, the listener's connections may send only frames up to this size, one at a time. See net/login.rs. */
  requireLogin(listener: number, frameSizeMax: number): void {
    this.#native.requireLogin(listener, frameSizeMax);
  }

  /** Counts the listener's connections with the admin limiter. Call it before the listener exists. */
  setAdminListener(listener: number): void {
    this.#native.setAdminListener(listener);
  }

  /**
   * Counts a connection that has just logged in against the limit of clients. Returns false if the node has no room for it, and
   * the caller must then close it.
   */
  onLogin(connection: number, isVisitor: boolean): boolean {
    this.#isTickDue = true;
    return this.#native.onLogin(connection, isVisitor);
  }

  /**
   * Marks the connection as a visitor, a client with a limited token. That lowers its frame size, and the incomplete frames of
   * all visitors may together hold only a quarter of the receive memory.
   */
  limitVisitor(connection: number, frameSizeMax: number): void {
    this.#native.limitVisitor(connection, frameSizeMax);
  }

  /**
   * Sets the client address that a trusted proxy has forwarded. Connections that have not logged in are evicted by address, and
   * would otherwise all count as the proxy's.
   */
  setClientAddress(connection: number, host: string): void {
    this.#native.setClientAddress(connection, host);
  }

  /** Stops or resumes reading from a connection. Frames of the current tick are still delivered. */
  setMuted(connection: number, isMuted: boolean): void {
    this.#native.setMuted(connection, isMuted);
    this.#isTickDue = true;
  }

  /** The peer's address and port, or undefined once the connection has closed. */
  peer(connection: number): string | undefined {
    return this.#native.peer(connection) ?? undefined;
  }

  /** The verified certificate of the connection's client, in DER format. */
  peerCertificate(connection: number): Uint8Array | undefined {
    return this.#native.peerCertificate(connection) ?? undefined;
  }

  /** Takes the details for a `rejected` event with a TLS code. Only the first few of a burst have them. */
  takeHandshakeFailure(): HandshakeFailure | undefined {
    return this.#native.takeHandshakeFailure() ?? undefined;
  }

  /** Resets the traffic counts that `heaviest` uses. */
  markTraffic(): void {
    this.#native.markTraffic();
  }

  /** Returns up to `countMax` connections with the most traffic since the last `markTraffic`. */
  heaviest(countMax: number): readonly ConnectionTraffic[] {
    return this.#native.heaviest(countMax);
  }

  /** Calls back on this thread when a tick is due, and keeps the event loop alive until closed. */
  watch(callback: () => void): BindingWakeup {
    return orThrow(this.#native.watch(callback));
  }

  counters(): NetCounters {
    const counters = this.#native.counters();
    assert(counters !== null, 'the sockets have been shut down');
    return counters;
  }

  /** Closes every socket and releases all memory. Safe to call at any time and repeatedly. */
  shut(): void {
    this.#native.release();
    this.#oversizeBuffers.clear();
    this.#memories.length = 0;
    open.delete(this);
  }
}
