import type { Failure } from './failure.js';
import type { BindingFastPath, BindingFastPathOptions, MessageLimits } from './fast-path-binding.js';
import type { BindingStore } from './log-binding.js';
import type { BindingWakeup } from './ring-binding.js';

/** What native/src/binding/net.rs, websocket.rs, net_abi.rs and connection_limiter.rs export. */
export interface NetBinding {
  parseRequestHead(bytes: Uint8Array): RequestHead | null;
  openNet(options: BindingNetOptions, pool: Uint8Array, limiter: BindingConnectionLimiter): BindingNet | Failure;
  createConnectionLimiter(countMax: number, perAddressMax: number): BindingConnectionLimiter;
  openConnectionLimiter(id: number): BindingConnectionLimiter | null;
  describeNetCodes(): string;
}

/** The request line and headers of an HTTP request. */
export interface RequestHead {
  readonly method: string;
  readonly target: string;
  /** Alternating lower-case names and values. */
  readonly headers: readonly string[];
}

export interface BindingNetOptions {
  readonly sockets: 'auto' | 'uring' | 'epoll';
  readonly framing: 'kafka' | 'websocket';
  readonly frameSizeMax: number;
  readonly chunkSize: number;
  readonly inFlightMax: number;
  readonly tickSizeMax: number;
  readonly idleMs: number;
  readonly slowFrameMs: number;
  readonly lingerMs: number;
  readonly unsentMax: number;
  readonly unsentTotalMax: number;
}

export interface BindingConnectionLimiter {
  readonly id: number;
  /** The requested limit, or the number of sockets this process may have if that is lower. */
  readonly countMax: number;
  hasCapacity(): boolean;
  enter(): boolean;
  leave(): void;
  takeSockets(count: number): boolean;
  returnSockets(count: number): void;
}

/**
 * A native send call: the rows to send, the memory they refer to, and commands to apply afterwards. `words` receives the
 * result.
 */
type NativeSend = (
  rows: Float64Array,
  rowsCount: number,
  scratch: Uint8Array,
  views: readonly Uint8Array[],
  commands: Float64Array,
  commandsCount: number,
  words: Float64Array,
) => void;

export interface BindingNet {
  readonly sockets: 'uring' | 'epoll';
  /** Why the preferred socket backend is not in use. */
  readonly fallbackReason: string | null;
  listen(host: string, port: number, sharesPort: boolean): Listener | Failure;
  setBuffers(listener: number, receive: number | undefined, send: number | undefined): Failure | null;
  tick(monotonicMs: number, commands: Float64Array, commandsCount: number, words: Float64Array): void;
  readonly flush: NativeSend;
  readonly sendBuffered: NativeSend;
  resumeInterruptedSend(connection: number, bytes: Uint8Array): void;
  detach(connection: number): DetachedSocket | null;
  revokeFile(file: number): void;
  addMemory(memory: Uint8Array): number;
  grantOversizeBuffer(bufferId: number, memory: Uint8Array): boolean;
  takeMalformedPrefix(connection: number): string | null;
  /** The address of the connection most recently rejected by a connection limit. */
  lastRejected(): string | null;
  lastReceivedMs(connection: number): number;
  joinFastPath(fastPath: BindingFastPath, limits: MessageLimits): void;
  openFastPath(store: BindingStore, rings: readonly Uint8Array[], options: BindingFastPathOptions): BindingFastPath | string;
  peer(connection: number): string | null;
  watch(callback: () => void): BindingWakeup | string;
  markTraffic(): void;
  heaviest(countMax: number): readonly ConnectionTraffic[];
  counters(): NetCounters | null;
  release(): void;
}

/** A connection detached from the native socket layer. */
export interface DetachedSocket {
  /** The socket's file descriptor. Its new owner must close it. */
  readonly descriptor: number;
  /** Bytes received after the last frame. */
  readonly rest: Uint8Array;
}

export interface ListenOptions {
  readonly sharesPort?: boolean;
  /** Kernel buffer sizes of each connection. An absent size leaves the choice to the kernel. */
  readonly buffers?: { readonly receive?: number | undefined; readonly send?: number | undefined };
}

/** A listening socket. */
export interface Listener {
  /** Identifies the listener in events. */
  readonly index: number;
  readonly host: string;
  readonly port: number;
}

/** A connection's traffic in bytes since the last `markTraffic`. */
export interface ConnectionTraffic {
  readonly connection: number;
  readonly address: string;
  readonly received: number;
  readonly sent: number;
  /** How long the socket has accepted none of its pending output, or 0 if none is pending. */
  readonly blockedMs: number;
}

/** Cumulative counters since the sockets were opened. Sizes are in bytes. */
export interface NetCounters {
  /** Number of N-API calls into the socket layer. */
  readonly crossings: number;
  readonly systemCalls: number;
  readonly turns: number;
  readonly accepted: number;
  readonly refused: number;
  readonly closed: number;
  readonly frames: number;
  readonly receivedSize: number;
  readonly sentSize: number;
  /** The part of `sentSize` that was sent from files. */
  readonly fileSize: number;
  /** Bytes whose sending was resumed by native code, without JavaScript. */
  readonly resumedSize: number;
  readonly receives: number;
  readonly sends: number;
  /** Inbound bytes copied because a partial frame moved to a larger receive buffer. */
  readonly movedSize: number;
  /** Outbound bytes copied because a socket did not accept them. */
  readonly keptSize: number;
  /** Number of times a connection waited for receive memory. */
  readonly waits: number;
  readonly poolUsed: number;
  readonly poolUsedMax: number;
  /** Connections currently waiting for receive memory. */
  readonly waiting: number;
  /** Sockets whose send buffer is full. */
  readonly fullSockets: number;
  /** Full sockets that are waiting only for their peer to read. Approximate if there are many. */
  readonly unreadSockets: number;
}
