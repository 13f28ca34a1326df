// The client's WebSocket to the cluster. Producers, consumers and tables send their requests through it, and register a
// `Listener` for the messages that the node sends unasked. Any node serves every partition, so one connection is enough.
//
// A `Connection` outlives its WebSockets. The dialer (dialer.ts) opens one and logs in, and the result is a *link*. Each link
// starts a new *session*, in which subscriptions must be made again. The watch (node-watch.ts) pings the node, and reports when
// it is silent or cut off from its cluster. The dialer then searches for a better node while the link stays in use.
//
// A node that shuts down sends a *goodbye*. New requests then wait, while those in flight finish and the listeners complete their
// work, such as a last commit. Then the dialer opens a link to another node. If that replaces the old link with no request still
// in flight, the change is a *handover*, and no request fails.

import type {
  ClientMessage,
  Limits,
  Pong,
  Push,
  ServerMessage,
  SubscriptionEvent,
  Welcome,
} from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { closedError, connectionLost, fromWireError, LimitExceededError, type MillraceError, timedOut } from '../errors.js';
import { type ConnectionRuntime, Dialer, type DialerSettings, type Link } from './dialer.js';
import { NodeClock } from './node-clock.js';
import { NodeWatch } from './node-watch.js';
import { extractResponse, isDenial, PendingRequests } from './pending.js';
import { TokenRefresh } from './token-refresh.js';
import { type CloseInfo, closedNormally } from './transport.js';

export interface ConnectionSettings extends DialerSettings {
  readonly requestTimeoutMs: number;
  /** The server is considered dead if it sends nothing for this long after a ping. */
  readonly pingTimeoutMs: number;
}

/** Receives connection state changes and server-initiated messages. */
export interface Listener {
  onOpen?(welcome: Welcome): void;
  /** The client is about to drop the connection and reconnect. Requests are still sent, but get no response. */
  onReset?(): void;
  /** `isHandover` is true if a welcomed connection replaces this one. `onOpen` then follows in the same task. */
  onLost?(isHandover: boolean): void;
  onPush?(push: Push): void;
  onEvent?(event: SubscriptionEvent): void;
  /** Receives the other messages that respond to no request, such as a group's assignments. */
  onNotification?(message: ServerMessage): void;
  /** The node is shutting down. The client stays for a few seconds, or until the returned promise resolves. */
  onGoodbye?(): Promise<unknown>;
  /** The subscription should be replaced, because some of its partitions are now read through another node. */
  onReroute?(subscriptionId: number): void;
  /** The connection is closed permanently and will not reconnect. */
  onEnd?(error: Error): void;
}

export type Body = NonNullable<ServerMessage['body']>;
export type Reply<Name extends Body> =
  Extract<ServerMessage, { readonly body: Name }> extends infer Message
    ? Name extends keyof Message
      ? Message[Name]
      : never
    : never;

const waitersMax = 10_000;
/**
 * After a goodbye, the search for another node starts once no request is in flight, or after `searchMs` at the latest. The old
 * link is dropped after `closeMs`, even if no other node has been found.
 */
const goodbyeTimes = { searchMs: 3_000, closeMs: 10_000 };
/** How long a silent node has to answer a check, and for how long a connection counts as new. See node-watch.ts. */
const silence = { graceMs: 1_000, newConnectionMs: 30_000 };
/** A client inside a node has no other node to move to, and pings only to stay connected. */
const inProcessPaceMs = 10_000;
const troubleReasons = { silent: 'the node stopped responding', 'cut-off': 'the node is cut off from the rest of the cluster' };

/** The time between a node's goodbye and the end of its connection. Pushes and responses still arrive, and new requests wait. */
interface Goodbye {
  readonly reason: string;
  /** Set until the listeners have finished their work. */
  isAwaitingListeners: boolean;
  /** Attempts that have failed to find another node. */
  failuresCount: number;
  readonly cancelTimers: readonly (() => void)[];
}

/**
 * A connection to one node at a time. It reconnects automatically, and leaves a node that stops, freezes or is cut off. Each
 * request ends with a response, a typed error or `connection-lost`. This class never resends a request, because only the caller
 * knows whether a retry is safe.
 */
export class Connection {
  /** True if the node has reported that a majority of nodes has not confirmed its clock. `clusterTimeMs` may then be wrong. */
  isTimeUnconfirmed = false;
  readonly #settings: ConnectionSettings;
  readonly #runtime: ConnectionRuntime;
  readonly #pending = new PendingRequests();
  readonly #listeners = new Set<Listener>();
  readonly #waiters = new Set<(error?: Error) => void>();
  readonly #dialer: Dialer;
  #link: Link | undefined;
  /** Set while the connection is open. After a goodbye it is no longer open, although it still has its link. */
  #watch: NodeWatch | undefined;
  #goodbye: Goodbye | undefined;
  #limits: Limits | undefined;
  #session = 0;
  #openedMs = 0;
  #lastMessageMs = 0;
  #nodeClock = new NodeClock();
  #closeError: Error | undefined;
  /** How long a silent node has to answer. It doubles each time the client leaves a new connection because of silence. */
  #graceMs = silence.graceMs;
  /** Set while there is a link, if its token can be replaced. */
  #tokenRefresh: TokenRefresh | undefined;

  /** With a `clusterId`, the connection refuses the nodes of other clusters from the start. */
  constructor(settings: ConnectionSettings, runtime: ConnectionRuntime, clusterId?: string) {
    this.#settings = settings;
    this.#runtime = runtime;
    this.#dialer = new Dialer(
      settings,
      runtime,
      {
        isOpen: () => this.#watch !== undefined,
        isBetter: (welcome) => this.#watch?.isBetter(welcome) === true,
        onConnected: (link) => this.#switchTo(link),
        onFailed: (url, closed) => this.#handleFailedAttempt(url, closed),
        onFatal: (error) => this.close(error),
      },
      clusterId,
    );
    this.#dialer.start(0);
  }

  /** The server's handshake response. Undefined unless the connection is open. */
  get welcome(): Welcome | undefined {
    return this.#watch && this.#link?.welcome;
  }

  /** Set while the token provider fails or its tokens are rejected. */
  get tokenError(): Error | undefined {
    return this.#dialer.tokenError;
  }

  /** The limits announced in the most recent handshake. */
  get limits(): Limits | undefined {
    return this.#limits;
  }

  /** Reports that an expected message is late. The connection pings at once, and checks the node if that gets no response. */
  suspect(): void {
    this.#watch?.suspect();
  }

  /** Converts the node's time in a message that has just arrived to the local monotonic clock. 0, for no time, becomes now. */
  localTimeOf(nodeMs: number): number {
    return nodeMs === 0 ? this.#now() : this.#nodeClock.localTimeOf(nodeMs, this.#now());
  }

  /** The cluster's time in milliseconds since the Unix epoch, which does not depend on the local wall clock being right. */
  get clusterTimeMs(): number {
    return this.#nodeClock.nodeTimeAt(this.#now()) ?? this.#runtime.clock.wallMs();
  }

  /** Incremented each time the connection opens. State from an earlier session is no longer valid. */
  get session(): number {
    return this.#session;
  }

  /** Whether the connection is closed permanently. */
  get isClosed(): boolean {
    return this.#closeError !== undefined;
  }

  get pendingRequestCount(): number {
    return this.#pending.count;
  }

  /** Human-readable reason for the most recent failure of each address. */
  get lastFailure(): string {
    return this.#dialer.failures;
  }

  /**
   * Adds a listener and returns a function that removes it. If the connection is already closed permanently, `onEnd` is
   * called in a microtask.
   */
  listen(listener: Listener): () => void {
    this.#listeners.add(listener);
    const closeError = this.#closeError;
    if (closeError !== undefined) queueMicrotask(() => this.#listeners.has(listener) && listener.onEnd?.(closeError));
    return () => this.#listeners.delete(listener);
  }

  /** Resolves when the connection is open. Rejects on timeout or when the connection is closed permanently. */
  opened(timeoutMs: number): Promise<void> {
    if (this.#closeError !== undefined) return Promise.reject(this.#closeError);
    if (this.welcome !== undefined) return Promise.resolve();
    if (this.#waiters.size >= waitersMax) {
      return Promise.reject(
        new LimitExceededError('buffer-full', `too many calls are waiting for the connection (limit: ${waitersMax})`, true),
      );
    }
    return new Promise((resolve, reject) => {
      const settle = (error?: Error) => {
        cancel();
        this.#waiters.delete(settle);
        if (error === undefined) resolve();
        else reject(error);
      };
      const cancel = this.#runtime.clock.after(timeoutMs, () =>
        settle(connectionLost(`could not reconnect within ${timeoutMs} ms: ${this.lastFailure}`)),
      );
      this.#waiters.add(settle);
    });
  }

  /** Waits until the connection is open, then sends a request. */
  async call<Name extends Body>(
    body: Draft<ClientMessage>,
    responseType: Name,
    timeoutMs = this.#settings.requestTimeoutMs,
  ): Promise<Reply<Name>> {
    const deadline = this.#now() + timeoutMs;
    await this.opened(timeoutMs);
    return this.request(body, responseType, Math.max(1, deadline - this.#now()));
  }

  /**
   * Sends a request immediately, or fails with `connection-lost` if the connection is not open. `onReply` runs
   * synchronously, before any later message is processed. The promise resolves afterwards.
   */
  request<Name extends Body>(
    body: Draft<ClientMessage>,
    responseType: Name,
    timeoutMs = this.#settings.requestTimeoutMs,
    onReply?: (reply: Reply<Name>) => void,
  ): Promise<Reply<Name>> {
    if (this.#closeError !== undefined) return Promise.reject(this.#closeError);
    if (this.welcome === undefined) return Promise.reject(connectionLost(this.lastFailure));
    return this.#sendRequest(body, responseType, timeoutMs, onReply as ((reply: unknown) => void) | undefined) as Promise<
      Reply<Name>
    >;
  }

  /** Like `request`, but also works while the connection is kept for `Listener.onGoodbye`. */
  requestUntilLost<Name extends Body>(body: Draft<ClientMessage>, responseType: Name): Promise<Reply<Name>> {
    if (this.#goodbye === undefined) return this.request(body, responseType);
    return this.#sendRequest(body, responseType, this.#settings.requestTimeoutMs) as Promise<Reply<Name>>;
  }

  /** Sends a message that has no response. Returns false if the connection is not open. */
  post(body: Draft<ClientMessage>): boolean {
    if (this.welcome === undefined) return false;
    this.#send(body);
    return true;
  }

  /** The connection on which to write to a partition. Any node serves every partition, so this one will always do. */
  connectionFor(_topic: string, _partition: number): Connection {
    return this;
  }

  /** Reports a leader epoch that a response carried. A newer one shows that the partition's leader may have changed. */
  noteLeaderEpoch(_topic: string, _partition: number, _leaderEpoch: number): void {
    // Only a `DirectConnection` keeps track of leaders.
  }

  /** Signals that the network may be available again. */
  wake(): void {
    // After a suspend the socket may be dead without having been closed, so this ping gets the shorter timeout.
    if (this.#watch !== undefined) this.#watch.ping(this.#settings.connectTimeoutMs);
    else this.#dialer.hurry();
  }

  /**
   * Fetches a new token and uses it. If it has other permissions than the old one, this resolves once the link has been dropped.
   */
  async refreshToken(): Promise<void> {
    const link = this.#link;
    await this.#tokenRefresh?.now().catch((error: MillraceError) => {
      if (error.code !== 'session-ended' && this.#link === link) throw error;
      if (this.#link === link) this.reset('the token has changed');
    });
  }

  /** Drops the connection and reconnects. Used when the session state can no longer be trusted. */
  reset(cause: string): void {
    if (this.#link === undefined) return;
    for (const listener of [...this.#listeners]) listener.onReset?.();
    this.#reconnect({ code: closedNormally, reason: cause });
  }

  close(error: Error = closedError('the client')): void {
    if (this.#closeError !== undefined) return;
    this.#closeError = error;
    this.#dialer.stop();
    this.#drop({ code: closedNormally, reason: 'closed by the client' });
    for (const settle of [...this.#waiters]) settle(error);
    for (const listener of [...this.#listeners]) listener.onEnd?.(error);
  }

  protected get listeners(): Iterable<Listener> {
    return this.#listeners;
  }

  protected handlePush(push: Push): void {
    for (const listener of this.#listeners) listener.onPush?.(push);
  }

  protected handleSubscriptionEvent(event: SubscriptionEvent): void {
    for (const listener of this.#listeners) listener.onEvent?.(event);
  }

  #sendRequest(
    body: Draft<ClientMessage>,
    responseType: Body,
    timeoutMs: number,
    onReply?: (reply: unknown) => void,
  ): Promise<unknown> {
    const { observe, clock } = this.#runtime;
    const startedAt = this.#now();
    const name = ('admin' in body && body.admin?.operation) || responseType;
    return new Promise((resolve, reject) => {
      const end = (error?: Error & { readonly code?: string }) => {
        cancel();
        observe('request.end', {
          body: name,
          durationMs: this.#now() - startedAt,
          ...(error && { error: error.code ?? error.name }),
        });
        if (error !== undefined) reject(error);
      };
      const id = this.#pending.add((outcome) => {
        const response = outcome instanceof Error ? outcome : extractResponse(outcome, responseType, body);
        if (response instanceof Error) return end(response);
        end();
        onReply?.(response);
        resolve(response);
      });
      const cancel = clock.after(timeoutMs, () => {
        this.#pending.abandon(id);
        end(timedOut(name, timeoutMs));
      });
      // A property after a spread would give each message its own hidden class in V8, which makes encoding several times slower.
      this.#send({ requestId: id, ...body });
    });
  }

  #send(message: Draft<ClientMessage>): void {
    this.#link?.transport.send(this.#runtime.messages.encode(message));
  }

  #now(): number {
    return this.#runtime.clock.monotonicMs();
  }

  /** When the last message arrived, on the monotonic clock. */
  get lastMessageMs(): number {
    return this.#lastMessageMs;
  }

  /** Replaces the present link, if there is one. */
  #switchTo(link: Link): void {
    const trouble = this.#watch?.trouble;
    const isHandover = this.#goodbye !== undefined && this.#pending.count === 0;
    const isAbrupt = this.#link !== undefined && !isHandover;
    if (trouble === 'silent')
      this.#graceMs = this.#now() - this.#openedMs < silence.newConnectionMs ? 2 * this.#graceMs : silence.graceMs;
    if (trouble !== undefined) for (const listener of [...this.#listeners]) listener.onReset?.();
    this.#drop({ code: closedNormally, reason: this.#goodbye?.reason ?? troubleReasons[trouble ?? 'silent'] }, isHandover);
    if (this.isClosed) {
      link.transport.close(closedNormally, 'closed by the client');
      return;
    }
    this.#link = link;
    link.listen({
      onMessage: (bytes) => this.#link === link && this.#handleMessage(link, bytes),
      onClose: (closed) => this.#link === link && this.#reconnect(closed),
    });
    // `#drop` has rejected the requests in flight. Opening in a later task lets their callers handle that before the next session
    // starts.
    if (isAbrupt) this.#runtime.clock.after(0, () => this.#link === link && this.#goodbye === undefined && this.#open(link));
    else this.#open(link);
  }

  #open(link: Link): void {
    const { url, welcome } = link;
    const { clock, random, observe, isInProcess } = this.#runtime;
    this.#limits = welcome.limits ?? undefined;
    this.#session++;
    this.#openedMs = this.#now();
    this.#lastMessageMs = this.#openedMs;
    this.#nodeClock = new NodeClock();
    this.localTimeOf(welcome.nowMs);
    this.isTimeUnconfirmed = welcome.isTimeUnconfirmed;
    this.#dialer.paceMs = welcome.limits?.paceMs ?? 0;
    this.#watch = new NodeWatch(
      {
        clock,
        random,
        pingTimeoutMs: this.#settings.pingTimeoutMs,
        paceMs: () => (isInProcess ? inProcessPaceMs : this.#dialer.paceMs),
        ping: () => this.#sendPing(),
        onChange: () => isInProcess || this.#updateSearch(),
        onDead: () => this.#reconnect({ code: closedNormally, reason: 'a ping timed out' }),
      },
      welcome,
    );
    this.#watch.onStatus(welcome);
    this.#startTokenRefresh(link);
    observe('connection.open', { url, nodeId: welcome.nodeId, clusterId: welcome.clusterId });
    for (const settle of [...this.#waiters]) settle();
    for (const listener of [...this.#listeners]) listener.onOpen?.(welcome);
  }

  /** Looks for another node for as long as this one is in trouble. */
  #updateSearch(): void {
    const [dialer, trouble] = [this.#dialer, this.#watch?.trouble];
    if (trouble === undefined) dialer.stop();
    else if (trouble === 'silent') dialer.check(Math.max(this.#graceMs, dialer.paceMs / 5));
    else dialer.start(dialer.spreadMs);
  }

  #sendPing(): void {
    const requestedMs = this.#now();
    const onPong = (pong: unknown) => {
      this.#nodeClock.noteResponse((pong as Pong).nowMs, requestedMs, this.#now());
      this.isTimeUnconfirmed = (pong as Pong).isTimeUnconfirmed;
      this.#dialer.paceMs = (pong as Pong).paceMs;
      this.#watch?.onStatus(pong as Pong);
    };
    this.#sendRequest({ ping: {} }, 'pong', this.#settings.pingTimeoutMs, onPong).catch(() => undefined);
  }

  #startTokenRefresh({ url, login, welcome }: Link): void {
    const { credentials: source } = this.#settings;
    if (source?.isRenewable !== true) return;
    const { clock, observe } = this.#runtime;
    const send = async (token: string) => (await this.requestUntilLost({ refreshLogin: { token } }, 'refreshLogin')).identity;
    const onFailed = ({ message }: Error) => observe('token.refresh-failed', { url, reason: message });
    this.#tokenRefresh = new TokenRefresh({ clock, source, send, onFailed }, login, welcome.identity);
  }

  #handleMessage(link: Link, bytes: Uint8Array): void {
    this.#lastMessageMs = this.#now();
    this.#watch?.onMessage(this.#lastMessageMs);
    const decoded = this.#runtime.messages.decode(bytes);
    if (!decoded.ok) this.reset(`invalid message from the server: ${decoded.error}`);
    else if (decoded.value.requestId === 0) this.#handleNotification(link, decoded.value);
    else if (this.#tokenRefresh === undefined || !link.welcome.identity?.isVisitor || !isDenial(decoded.value))
      this.#handleResponse(decoded.value);
    // A request of a visitor (a client with a limited token) was denied, and a newer token may allow it. If the new token's
    // permissions differ, the link is dropped, and the caller repeats the request as after any lost connection.
    else
      void this.refreshToken()
        .catch(() => undefined)
        .then(() => this.#link === link && this.#handleResponse(decoded.value));
  }

  #handleResponse(message: ServerMessage): void {
    if (this.#pending.complete(message)) this.#continueGoodbye();
    else this.reset(`received a response to unknown request ${message.requestId}`);
  }

  #handleNotification(link: Link, message: ServerMessage): void {
    switch (message.body) {
      case 'push':
        this.handlePush(message.push);
        return;
      case 'event':
        this.handleSubscriptionEvent(message.event);
        return;
      case 'goodbye':
        this.#dialer.recordFailure(link.url, message.goodbye.reason);
        if (this.#goodbye === undefined) this.#handleGoodbye(message.goodbye.reason);
        return;
      case 'error':
        // The server closes the connection next, which ends any search for a better node.
        if (this.#watch !== undefined) this.#dialer.stop();
        this.#dialer.recordError(link, fromWireError(message.error));
        return;
      default:
        // This includes message types from a newer server, which version 1 clients may ignore.
        for (const listener of [...this.#listeners]) listener.onNotification?.(message);
        return;
    }
  }

  #handleGoodbye(reason: string): void {
    const { clock } = this.#runtime;
    this.#stopWatch();
    this.#dialer.stop();
    const cancelTimers = [
      clock.after(goodbyeTimes.searchMs, () => this.#dialer.start(0)),
      clock.after(goodbyeTimes.closeMs, () => this.#reconnect({ code: closedNormally, reason })),
    ];
    const goodbye = { reason, isAwaitingListeners: true, failuresCount: 0, cancelTimers };
    this.#goodbye = goodbye;
    void Promise.all([...this.#listeners].map((listener) => listener.onGoodbye?.())).then(() => {
      goodbye.isAwaitingListeners = false;
      this.#continueGoodbye();
    });
  }

  /**
   * Once nothing is in flight, looks for another node. That needs no random delay, because the node already spreads its goodbyes
   * over time. If no other node accepts the client, this drops the link, so that the shutdown need not wait for it.
   */
  #continueGoodbye(): void {
    const goodbye = this.#goodbye;
    if (goodbye === undefined) return;
    // The caller of the last request must get its response first.
    queueMicrotask(() => {
      if (this.#goodbye !== goodbye || goodbye.isAwaitingListeners || this.#pending.count > 0) return;
      if (goodbye.failuresCount <= this.#settings.urls.length) this.#dialer.start(0);
      else this.#reconnect({ code: closedNormally, reason: goodbye.reason });
    });
  }

  #handleFailedAttempt(url: string, closed: CloseInfo): void {
    if (this.#link === undefined) this.#notifyLost(url, closed, false);
    if (this.#goodbye !== undefined) this.#goodbye.failuresCount++;
    this.#continueGoodbye();
  }

  #reconnect(closed: CloseInfo): void {
    // A search for a better node has long pauses, so it starts over.
    if (this.#watch !== undefined) this.#dialer.stop();
    this.#stopWatch();
    this.#dialer.start(this.#dialer.spreadMs);
    this.#drop(closed);
  }

  #stopWatch(): void {
    this.#watch?.stop();
    this.#watch = undefined;
  }

  #drop(closed: CloseInfo, isHandover = false): void {
    const link = this.#link;
    if (link === undefined) return;
    for (const cancel of this.#goodbye?.cancelTimers ?? []) cancel();
    this.#link = undefined;
    this.#goodbye = undefined;
    this.#stopWatch();
    this.#tokenRefresh?.close();
    link.transport.close(closedNormally, 'closed by the client');
    this.#notifyLost(link.url, { code: closed.code, reason: this.#dialer.recordClose(link.url, closed) }, isHandover);
  }

  #notifyLost(url: string, { code, reason }: CloseInfo, isHandover: boolean): void {
    this.#runtime.observe('connection.lost', { url, code, reason });
    this.#pending.failAll(this.#closeError ?? connectionLost(reason));
    for (const listener of [...this.#listeners]) listener.onLost?.(isHandover);
  }
}
