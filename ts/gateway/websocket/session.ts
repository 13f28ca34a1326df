import { type ErrorName, errors, type Failure } from '@millrace/protocol/errors';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { SessionLimits } from '../settings.js';

// The protocol state machine of one WebSocket connection. It tracks which messages are allowed next and which requests are
// in flight. It does no I/O: each event returns a verdict, which the connection carries out.
//
// ```text
// handshake ──hello──► login ──accepted──► open ──protocol error, idle timeout, end of the login or shutdown──► closing
// ```
//
// After the node sends Goodbye, in-flight requests still get responses. Only group members can start new ones, to finish.
//
// An invalid request gets an error response. A protocol violation closes the connection.

export type BodyName = NonNullable<ClientMessage['body']>;

/** The WebSocket close code for an error. docs/reference/websocket-protocol.md explains how clients should react. */
export const closeCodeOf = (error: ErrorName) => 4000 + errors[error].code;

/**
 * The standard WebSocket close code for an oversized message. WebSocket libraries use the same code when they detect one
 * first.
 */
export const tooBig = 1009;

export type Verdict =
  /** Log the client in, and report the outcome to `onLogin`. */
  | { readonly do: 'welcome' }
  /** Start the request. */
  | { readonly do: 'begin' }
  /** Respond with this failure instead of starting the request. */
  | { readonly do: 'reject'; readonly failure: Failure }
  /** Send this failure and close the connection. */
  | { readonly do: 'close'; readonly code: number; readonly failure: Failure }
  | { readonly do: 'nothing' };

const welcome: Verdict = { do: 'welcome' };
const begin: Verdict = { do: 'begin' };
const nothing: Verdict = { do: 'nothing' };
const finishesMembership: ReadonlySet<BodyName | undefined> = new Set<BodyName>([
  'commitOffsets',
  'commitProgress',
  'queueHeartbeat',
  'groupHeartbeat',
  'leaveGroup',
  'refreshLogin',
]);
/**
 * Native code handles most produce requests by itself, on the *fast path*, and the rest reach this session, on the *slow path*.
 * The fast path counts only its own requests against `requestsMax`. It is stopped once the session's other requests exceed this
 * share of the limit, so a client can exceed the limit by that much.
 */
const uncountedShare = 1 / 8;
const noFastPathRequests = { count: 0, size: 0, hasId: false };

/** The highest protocol version, and currently the only one. */
export const protocolVersion = 1;

export interface Incoming {
  readonly requestId: number;
  /** `undefined` for a request type that this version does not know. */
  readonly body: BodyName | undefined;
  /** Size of the whole message, in bytes. */
  readonly size: number;
  /** The protocol version, for a Hello. */
  readonly version?: number | undefined;
  /**
   * This connection's requests in flight on the fast path, which the session does not track. `hasId` says whether one of
   * them has this request id.
   */
  readonly fastPath?: { readonly count: number; readonly size: number; readonly hasId: boolean } | undefined;
}

export class Session {
  #limits: SessionLimits;
  readonly #openedMs: number;
  #phase: 'handshake' | 'login' | 'open' | 'closing' = 'handshake';
  #isDraining = false;
  #lastActivityMs: number;
  // In-flight requests. Most connections have at most one, which is stored inline to avoid allocating a map.
  #inlineId = 0;
  #inlineSize = 0;
  #others: Map<number, number> | undefined;
  #produceSize = 0;
  #produceCount = 0;

  constructor(limits: SessionLimits, nowMs: number) {
    this.#limits = limits;
    this.#openedMs = nowMs;
    this.#lastActivityMs = nowMs;
  }

  get limits(): SessionLimits {
    return this.#limits;
  }

  get isClosing(): boolean {
    return this.#phase === 'closing';
  }

  get isDraining(): boolean {
    return this.#isDraining;
  }

  get isOpen(): boolean {
    return this.#phase === 'open';
  }

  get isLoggingIn(): boolean {
    return this.#phase === 'login';
  }

  /** When the idle timeout expires, unless there is further activity. */
  get idleAtMs(): number {
    return this.#lastActivityMs + this.#limits.idleMsMax;
  }

  get messageSizeMax(): number {
    const { messageSizeMax, helloSizeMax = messageSizeMax } = this.#limits;
    return this.isOpen ? messageSizeMax : Math.min(helloSizeMax, messageSizeMax);
  }

  get requestsCount(): number {
    return (this.#inlineId === 0 ? 0 : 1) + (this.#others?.size ?? 0);
  }

  get produceSize(): number {
    return this.#produceSize;
  }

  /**
   * The slow path's state, as reported to the fast path: `producing` if it has produce requests, which later ones must follow,
   * and otherwise `idle`. It is `busy` if the session accepts no requests, or has so many others that their limit matters.
   */
  get slowPathState(): 'idle' | 'producing' | 'busy' {
    const hasManyOthers = this.requestsCount - this.#produceCount > this.#limits.requestsMax * uncountedShare;
    if (this.#phase !== 'open' || this.#isDraining || hasManyOthers) return 'busy';
    return this.#produceCount === 0 ? 'idle' : 'producing';
  }

  onText(): Verdict {
    return this.#close({ error: 'malformed', message: 'received a text message; only binary messages are supported' });
  }

  onTooLarge(size: number): Verdict {
    const message = `a message of ${size} bytes exceeds the limit of ${this.messageSizeMax}`;
    return this.#close({ error: 'limit-exceeded', message }, tooBig);
  }

  onMalformed(message: string): Verdict {
    return this.#close({ error: 'malformed', message });
  }

  /** Called when the client has left too much data unread. */
  onUnread(): Verdict {
    return this.#close({ error: 'limit-exceeded', message: 'the client is not reading its responses' });
  }

  /** Takes the outcome of the login that Hello started. If the session is open afterwards, Welcome must be sent. */
  onLogin(failure: Failure | undefined, limits = this.#limits): Verdict {
    if (this.#phase !== 'login') return nothing;
    if (failure !== undefined) return this.#close(failure);
    if (this.#isDraining) return this.onShutdown();
    this.#phase = 'open';
    this.#limits = limits;
    return nothing;
  }

  /**
   * Called when the client's credentials have expired or were revoked, or a request has cost too much or failed with an
   * exception.
   */
  onAborted(failure: Failure): Verdict {
    return this.#close(failure);
  }

  /** Called at shutdown. In-flight requests complete, but no new ones start. */
  onGoodbye(): void {
    this.#isDraining = true;
  }

  onShutdown(): Verdict {
    return this.#close({ error: 'shutting-down' });
  }

  /**
   * Checks the hello and idle timeouts. `lastReceivedMs` returns the time of the last activity that this session did not
   * see.
   */
  onTime(nowMs: number, lastReceivedMs: () => number = () => 0): Verdict {
    if (!this.isOpen && nowMs - this.#openedMs > this.#limits.helloMsMax) {
      const message = this.#phase === 'login' ? 'timed out checking the credentials' : 'timed out waiting for hello';
      return this.#close({ error: 'idle', message });
    }
    if (nowMs - this.#lastActivityMs > this.#limits.idleMsMax)
      this.#lastActivityMs = Math.max(this.#lastActivityMs, lastReceivedMs());
    return nowMs - this.#lastActivityMs > this.#limits.idleMsMax ? this.#close({ error: 'idle' }) : nothing;
  }

  onMessage(incoming: Incoming, nowMs: number): Verdict {
    if (this.#phase === 'closing') return nothing;
    this.#lastActivityMs = nowMs;
    // A socket is not read during its login, so this concerns only in-process connections.
    if (this.#phase === 'login') return this.#outOfOrder('after a hello with credentials, wait for the welcome');
    return this.#phase === 'handshake' ? this.#onFirstMessage(incoming) : this.#onOpen(incoming);
  }

  onResponded(requestId: number): void {
    const size = this.#forget(requestId);
    if (size === undefined) return;
    this.#produceSize -= size;
    if (size > 0) this.#produceCount -= 1;
  }

  #onFirstMessage({ requestId, body, version }: Incoming): Verdict {
    if (body !== 'hello') return this.#outOfOrder('the first message must be hello');
    if (requestId === 0) return this.#outOfOrder('hello must have a request id greater than 0');
    if (version === undefined || version < protocolVersion) {
      const message = `protocol version ${version} is not supported; use version ${protocolVersion}`;
      return this.#close({ error: 'unsupported-version', message });
    }
    if (this.#isDraining) return this.#close({ error: 'shutting-down' });
    this.#phase = 'login';
    return welcome;
  }

  #onOpen({ requestId, body, size, fastPath = noFastPathRequests }: Incoming): Verdict {
    if (body === 'hello') return this.#outOfOrder('hello may be sent only once');
    if (body === 'credit')
      return requestId === 0 ? begin : this.onMalformed('credit must have request id 0, because it has no response');
    if (requestId === 0) return this.#outOfOrder('the request id must be greater than 0');
    if (this.#isInFlight(requestId) || fastPath.hasId) return this.#outOfOrder(`request id ${requestId} is already in flight`);
    if (this.#isDraining && !finishesMembership.has(body))
      return rejected('shutting-down', 'the node is shutting down; retry on a new connection');
    if (body === undefined) return rejected('invalid-request', 'unknown request type');
    if (this.requestsCount + fastPath.count >= this.#limits.requestsMax) {
      return rejected('limit-exceeded', `too many requests in flight; the limit is ${this.#limits.requestsMax}`, 'later');
    }
    const produceSize = body === 'produce' || body === 'importBatches' ? size : 0;
    // A request that is alone in flight may exceed the limit. Otherwise it could never be accepted.
    const sizeInFlight = this.#produceSize + fastPath.size;
    if (produceSize > 0 && sizeInFlight > 0 && sizeInFlight + produceSize > this.#limits.produceSizeInFlightMax) {
      const message = `too much produce data in flight (${sizeInFlight} bytes); nothing was stored`;
      return rejected('limit-exceeded', message, 'later');
    }
    this.#remember(requestId, produceSize);
    this.#produceSize += produceSize;
    if (produceSize > 0) this.#produceCount += 1;
    return begin;
  }

  #outOfOrder(message: string): Verdict {
    return this.#close({ error: 'unexpected-message', message });
  }

  #close(failure: Failure, code = closeCodeOf(failure.error)): Verdict {
    if (this.#phase === 'closing') return nothing;
    this.#phase = 'closing';
    return { do: 'close', code, failure };
  }

  #isInFlight(requestId: number): boolean {
    return this.#inlineId === requestId || this.#others?.has(requestId) === true;
  }

  #remember(requestId: number, size: number): void {
    if (this.#inlineId === 0) {
      this.#inlineId = requestId;
      this.#inlineSize = size;
      return;
    }
    this.#others ??= new Map();
    this.#others.set(requestId, size);
  }

  #forget(requestId: number): number | undefined {
    if (requestId !== 0 && this.#inlineId === requestId) {
      this.#inlineId = 0;
      return this.#inlineSize;
    }
    const size = this.#others?.get(requestId);
    this.#others?.delete(requestId);
    return size;
  }
}

function rejected(error: Failure['error'], message: string, retry?: Failure['retry']): Verdict {
  return { do: 'reject', failure: { error, message, ...(retry === undefined ? {} : { retry }) } };
}
