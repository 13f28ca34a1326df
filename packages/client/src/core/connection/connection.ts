import type { Clock, Random } from '@millrace/common/clock';
import type {
  ClientMessage,
  Credentials,
  Hello,
  Limits,
  Pong,
  Push,
  ServerMessage,
  SubscriptionEvent,
  Welcome,
} from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { upgradeHelloSizeMax } from '@millrace/protocol/websocket';
import {
  ClusterChangedError,
  ConnectionError,
  closedError,
  connectionLost,
  fromWireError,
  LimitExceededError,
  ProtocolError,
  timedOut,
} from '../errors.js';
import type { Observer } from '../observer.js';
import { Addresses } from './addresses.js';
import type { CredentialSource } from './credentials.js';
import {
  type Decision,
  decide,
  initialDecision,
  type LifecycleAction,
  type LifecycleEvent,
  type LifecycleSettings,
  type Phase,
  tickAt,
} from './lifecycle.js';
import { NodeCheck } from './node-check.js';
import { NodeClock } from './node-clock.js';
import { extractResponse, PendingRequests } from './pending.js';
import { StallWatch } from './stall-watch.js';
import { TokenRefresh } from './token-refresh.js';
import {
  type CloseInfo,
  closeCodeBase,
  closedNormally,
  type Dial,
  type MessageCodec,
  type Transport,
  type TransportEvents,
} from './transport.js';

export interface ConnectionSettings extends LifecycleSettings {
  /** Client name and version, shown in the server's log. */
  readonly client: string;
  readonly requestTimeoutMs: number;
  readonly credentials?: CredentialSource | undefined;
}

export interface ConnectionRuntime {
  readonly dial: Dial;
  readonly messages: MessageCodec;
  readonly clock: Clock;
  readonly random: Random;
  readonly observe: Observer;
}

/** What a connection knows about its cluster. */
export interface KnownCluster {
  /** The id of the first cluster that the client connected to. The client's state is invalid in any other cluster. */
  id: string | undefined;
  /** The address to try first. */
  readonly url?: string;
}

/** Receives connection state changes and server-initiated messages. */
export interface Listener {
  onOpen?(welcome: Welcome): void;
  /** The client is about to drop the connection and reconnect. Requests are still sent, but get no response. */
  onReset?(): void;
  /** `isHandover` is true if a welcomed connection replaces this one. `onOpen` then follows in the same task. */
  onLost?(isHandover: boolean): void;
  /**
   * The connection is still open, but a ping has gone unanswered or the node is isolated. Pushes may be missing since this
   * monotonic time.
   */
  onStall?(sinceMs: number): void;
  onPush?(push: Push): void;
  onEvent?(event: SubscriptionEvent): void;
  /** Receives the other messages that respond to no request, such as a group's assignments. */
  onNotification?(message: ServerMessage): void;
  /** The node is shutting down. The connection is kept for a few seconds, or until the returned promise resolves. */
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

const protocolVersion = 1;
const waitersMax = 10_000;

/** Error codes that reconnecting cannot fix. */
const fatalCodes: ReadonlySet<string> = new Set(['unsupported-version', 'unexpected-message', 'malformed']);
/** Error codes that another token may fix. */
const tokenCodes: ReadonlySet<string> = new Set(['authentication-failed', 'session-ended', 'limit-exceeded']);

/**
 * A connection to one node at a time. It reconnects automatically, to the next address if there are several. Each request ends
 * with a response, a typed error or `connection-lost`. This class never resends a request, because only the caller knows whether
 * a retry is safe.
 */
export class Connection {
  /** Set while the token provider fails or its tokens are rejected. */
  tokenError: Error | undefined;
  #settings: ConnectionSettings;
  readonly #runtime: ConnectionRuntime;
  readonly #pending = new PendingRequests();
  readonly #listeners = new Set<Listener>();
  readonly #waiters = new Set<(error?: Error) => void>();
  #phase: Phase;
  #transport: Transport | undefined;
  #welcome: Welcome | undefined;
  #limits: Limits | undefined;
  readonly #cluster: KnownCluster;
  #session = 0;
  #nodeClock = new NodeClock();
  /** The reason that the node gave for closing the current transport. */
  #goodbye: string | undefined;
  /** Set while listeners finish their work after a goodbye. */
  #farewell: Promise<unknown> | undefined;
  #closeError: Error | undefined;
  readonly #addresses: Addresses;
  /** Set while the connection is open, if there are other addresses. */
  #nodeCheck: NodeCheck | undefined;
  /** See `NodeCheckPorts.silentCountMax`. */
  #silentCountMax = 1;
  readonly #stalls: StallWatch;
  /** The credentials in the latest Hello. */
  #login: Draft<Credentials> | undefined;
  /** The token that is being fetched for the current attempt. */
  #nextLogin: Promise<Draft<Credentials>> | undefined;
  /** Set from an upgrade request with Hello until the next message. A proxy may reject the header, so it is not repeated. */
  #isUpgradeHelloUnanswered = false;
  /** Set while the connection is open, if its token can be replaced. */
  #tokenRefresh: TokenRefresh | undefined;
  #cancelTick: () => void = () => undefined;

  constructor(settings: ConnectionSettings, runtime: ConnectionRuntime, cluster: KnownCluster = { id: undefined }) {
    this.#settings = settings;
    this.#runtime = runtime;
    this.#stalls = new StallWatch({
      clock: runtime.clock,
      ping: () => this.#sendPing(),
      onStall: (sinceMs) => {
        for (const listener of [...this.#listeners]) listener.onStall?.(sinceMs);
      },
    });
    this.#cluster = cluster;
    this.#addresses = new Addresses(settings.urls, cluster.url ?? settings.urls[0] ?? '');
    const first = initialDecision(this.#now(), settings);
    this.#phase = first.phase;
    this.#apply(first);
  }

  /** The server's handshake response. Undefined unless the connection is open. */
  get welcome(): Welcome | undefined {
    return this.#phase.name === 'open' ? this.#welcome : undefined;
  }

  /** The limits announced in the most recent handshake. */
  get limits(): Limits | undefined {
    return this.#limits;
  }

  /** Whether the node has been cut off from its cluster for a while, so that it may not know of the latest writes. */
  get isNodeIsolated(): boolean {
    return this.#stalls.isIsolated;
  }

  /** Makes the connection ping early if nothing more arrives, so that `onStall` reports a dead link within seconds. */
  expectPushes(): void {
    if (this.welcome !== undefined) this.#stalls.expectPushes(this.#settings.paceMs);
  }

  /** Reports that an expected message is late. The connection pings at once, and checks the node if that gets no response. */
  suspect(): void {
    this.#handleEvent({ type: 'suspect' });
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
    return this.#addresses.failures;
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
    if (this.#phase.name !== 'draining') return this.request(body, responseType);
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
    this.#handleEvent({ type: 'wake' });
  }

  /** Drops the connection and reconnects. Used when the session state can no longer be trusted. */
  reset(cause: string): void {
    const transport = this.#transport;
    if (transport === undefined) return;
    for (const listener of [...this.#listeners]) listener.onReset?.();
    // A WebSocket close reason may have at most 123 bytes.
    this.#drop('reset by the client');
    this.#handleTransportClosed({ code: closedNormally, reason: cause });
  }

  close(error: Error = closedError('the client')): void {
    if (this.#closeError !== undefined) return;
    this.#closeError = error;
    this.#handleEvent({ type: 'close' });
    this.#cancelTick();
    this.#pending.failAll(error);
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
      if (responseType !== 'welcome' || !this.#transport?.hasSentHello) this.#send({ requestId: id, ...body });
    });
  }

  #send(message: Draft<ClientMessage>): void {
    this.#transport?.send(this.#runtime.messages.encode(message));
  }

  #now(): number {
    return this.#runtime.clock.monotonicMs();
  }

  #handleEvent(event: LifecycleEvent): void {
    this.#apply(this.#decide(event));
  }

  #decide(event: LifecycleEvent): Decision {
    return decide(this.#phase, event, this.#now(), this.#settings, this.#runtime.random);
  }

  #apply({ phase, action }: Decision): void {
    this.#phase = phase;
    if (action !== undefined) this.#runAction(action);
    this.#cancelTick();
    const due = tickAt(this.#phase);
    if (due === undefined) return;
    this.#cancelTick = this.#runtime.clock.after(Math.max(0, due - this.#now()), () => this.#handleEvent({ type: 'tick' }));
  }

  #runAction(action: LifecycleAction): void {
    switch (action) {
      case 'dial':
        this.#startAttempt();
        return;
      case 'handshake':
        this.#logIn();
        return;
      case 'ping':
        this.#sendPing();
        return;
      case 'suspect':
        this.#nodeCheck?.onSilence();
        return;
      case 'drop':
        if (this.#transport === undefined) return;
        this.#drop('closed by the client');
        this.#notifyLost({ code: closedNormally, reason: this.#goodbye ?? 'timed out, or closed by the client' });
        return;
    }
  }

  /** A token is fetched while the client dials. If its function returns at once, it is still in time for the upgrade request. */
  #startAttempt(): void {
    const source = this.#settings.credentials;
    const nextLogin = source === undefined || source.current !== undefined ? undefined : source.get();
    this.#nextLogin = nextLogin;
    nextLogin?.catch(() => undefined);
    if (nextLogin === undefined) this.#dial();
    else queueMicrotask(() => this.#phase.name === 'dialing' && this.#nextLogin === nextLogin && this.#dial());
  }

  /** Returns the Hello for the upgrade request, if it may go there. A password never does, because proxies may log headers. */
  #upgradeHello(): Uint8Array | undefined {
    const source = this.#settings.credentials;
    this.#login = source?.current;
    if (this.#isUpgradeHelloUnanswered || (source !== undefined && !('token' in (this.#login ?? {})))) return undefined;
    const hello = this.#runtime.messages.encode({ requestId: 1, hello: this.#hello });
    this.#isUpgradeHelloUnanswered = hello.length <= upgradeHelloSizeMax;
    return this.#isUpgradeHelloUnanswered ? hello : undefined;
  }

  #dial(): void {
    const url = this.#addresses.advance();
    this.#goodbye = undefined;
    this.#runtime.observe('connection.connecting', { url });
    // Ignore events from transports that have been replaced.
    const isCurrent = () => this.#transport === transport;
    const events: TransportEvents = {
      onOpen: () => isCurrent() && this.#handleEvent({ type: 'opened' }),
      onMessage: (bytes) => isCurrent() && this.#handleMessage(bytes),
      onClose: (closed) => {
        if (!isCurrent()) return;
        this.#transport = undefined;
        this.#handleTransportClosed(closed);
      },
    };
    const transport = this.#runtime.dial(url, events, this.#upgradeHello());
    this.#transport = transport;
  }

  #sendPing(): void {
    const requestedMs = this.#now();
    this.#stalls.onPing();
    const onPong = (pong: unknown) => {
      this.#nodeClock.noteResponse((pong as Pong).nowMs, requestedMs, this.#now());
      this.#stalls.onPong((pong as Pong).isIsolated);
      this.#settings = { ...this.#settings, paceMs: (pong as Pong).paceMs };
      this.#nodeCheck?.onStatus(pong as Pong);
    };
    this.#sendRequest({ ping: {} }, 'pong', this.#settings.pingTimeoutMs, onPong).catch(() => undefined);
  }

  get #hello(): Draft<Hello> {
    const { client, credentials } = this.#settings;
    return { version: protocolVersion, client, credentials: credentials?.current };
  }

  #logIn(): void {
    const source = this.#settings.credentials;
    const transport = this.#transport;
    if (source === undefined || source.current !== undefined || transport?.hasSentHello) {
      this.#sendHello(transport?.hasSentHello ? this.#login : source?.current);
      return;
    }
    (this.#nextLogin ?? source.get()).then(
      (credentials) => this.#transport === transport && this.#sendHello(credentials),
      (error: Error) => {
        this.tokenError = error;
        if (this.#transport === transport) this.reset(error.message);
      },
    );
  }

  /**
   * A token provider may have a better token next time. Fixed credentials fail once every address has rejected them, because one
   * node may not know a new user yet.
   */
  #onLoginRejected(error: Error): void {
    if (this.#settings.credentials?.isRenewable) this.tokenError = Object.assign(error, { retriable: true });
    else if (this.#addresses.refuse()) this.close(error);
  }

  #startTokenRefresh({ identity }: Welcome): void {
    const { credentials: source } = this.#settings;
    if (source?.isRenewable !== true) return;
    const { clock, observe } = this.#runtime;
    const send = async (token: string) => (await this.requestUntilLost({ refreshLogin: { token } }, 'refreshLogin')).identity;
    const onFailed = ({ message }: Error) => observe('token.refresh-failed', { url: this.#addresses.current, reason: message });
    this.#tokenRefresh = new TokenRefresh({ clock, source, send, onFailed }, this.#login, identity);
  }

  #sendHello(credentials: Draft<Credentials> | undefined): void {
    this.#login = credentials;
    const timeoutMs = Math.max(this.#settings.connectTimeoutMs, this.#settings.paceMs ?? 0);
    this.#sendRequest({ hello: { ...this.#hello, credentials } }, 'welcome', timeoutMs).then(
      (welcome) => this.#open(welcome as Welcome),
      (error: Error & { readonly code?: string }) => {
        // The reason for a lost connection has been recorded already.
        if (error.code !== 'connection-lost') this.#addresses.recordFailure(error.message);
        if (fatalCodes.has(error.code ?? '')) this.close(error);
      },
    );
  }

  #open(welcome: Welcome): void {
    if (this.#phase.name !== 'handshaking') return;
    if (welcome.version !== protocolVersion) {
      this.close(new ProtocolError('unsupported-version', `the server uses an unsupported protocol version: ${welcome.server}`));
      return;
    }
    const { id } = this.#cluster;
    if (id !== undefined && id !== welcome.clusterId) {
      this.#refuseOtherCluster(id, welcome.clusterId);
      return;
    }
    const { all, current: url } = this.#addresses;
    // A new client tries every address once before it settles for an isolated node. A client that is failing over does not: all
    // nodes are isolated for a moment when the controller dies.
    if (welcome.isIsolated && id === undefined && all.length > 1 && this.#phase.attempt < all.length) {
      this.reset('the node knows no controller');
      return;
    }
    this.#cluster.id = welcome.clusterId;
    this.#addresses.recordSuccess();
    this.tokenError = undefined;
    this.#welcome = welcome;
    this.#limits = welcome.limits ?? undefined;
    this.#session++;
    this.#nodeClock = new NodeClock();
    this.localTimeOf(welcome.nowMs);
    this.#settings = { ...this.#settings, paceMs: welcome.limits?.paceMs };
    this.#handleEvent({ type: 'handshake-complete', idleMsMax: welcome.limits?.idleMsMax ?? 0 });
    if (all.length > 1) this.#startNodeCheck(welcome);
    this.#startTokenRefresh(welcome);
    this.#runtime.observe('connection.open', { url, nodeId: welcome.nodeId, clusterId: welcome.clusterId });
    for (const settle of [...this.#waiters]) settle();
    for (const listener of [...this.#listeners]) listener.onOpen?.(welcome);
  }

  /** Moves on to the next address. If all of them lead to another cluster, closes the connection permanently. */
  #refuseOtherCluster(expectedId: string, foundId: string): void {
    const message = `the cluster at this address changed from ${expectedId} to ${foundId}`;
    if (this.#addresses.refuse())
      this.close(new ClusterChangedError('cluster-changed', message, false, 'create a new client and discard saved positions'));
    else this.reset(`the node belongs to cluster ${foundId}, not to ${expectedId}`);
  }

  #startNodeCheck(welcome: Welcome): void {
    const { all: urls, current: currentUrl } = this.#addresses;
    const leave = (toUrl: string, reason: string, nextSilentCountMax: number) => {
      this.#silentCountMax = nextSilentCountMax;
      this.#addresses.prefer(toUrl);
      this.reset(reason);
    };
    const silentCountMax = this.#silentCountMax;
    this.#nodeCheck = new NodeCheck({
      ...this.#runtime,
      hello: () => this.#hello,
      urls,
      currentUrl,
      clusterId: welcome.clusterId,
      silentCountMax,
      leave,
    });
    this.#nodeCheck.onStatus({ ...welcome.limits, ...welcome });
  }

  /** When the last message arrived, on the monotonic clock. */
  get lastMessageMs(): number {
    return this.#stalls.lastMessageMs;
  }

  #handleMessage(bytes: Uint8Array): void {
    // Update the state without rescheduling the timer for every message. The next tick re-evaluates the deadline.
    this.#phase = this.#decide({ type: 'received' }).phase;
    this.#nodeCheck?.onMessage();
    this.#isUpgradeHelloUnanswered = false;
    const decoded = this.#runtime.messages.decode(bytes);
    this.#stalls.onMessage();
    if (!decoded.ok) this.reset(`invalid message from the server: ${decoded.error}`);
    else if (decoded.value.requestId === 0) this.#handleNotification(decoded.value);
    else this.#handleResponse(decoded.value);
  }

  #handleResponse(message: ServerMessage): void {
    if (!this.#pending.complete(message)) this.reset(`received a response to unknown request ${message.requestId}`);
    if (this.#pending.count === 0) this.#finishDraining();
  }

  // Deferred to a microtask so that the caller receives the last response before the drop reports a lost connection.
  #finishDraining(): void {
    if (this.#phase.name !== 'draining') return;
    queueMicrotask(() => {
      if (this.#pending.count === 0 && this.#farewell === undefined) this.#handleEvent({ type: 'drained' });
    });
  }

  #awaitListeners(): void {
    const waits = [...this.#listeners].flatMap((listener) => listener.onGoodbye?.() ?? []);
    if (waits.length === 0) return;
    const farewell = Promise.all(waits).then(() => {
      if (this.#farewell === farewell) this.#farewell = undefined;
      this.#finishDraining();
    });
    this.#farewell = farewell;
  }

  #handleNotification(message: ServerMessage): void {
    switch (message.body) {
      case 'push':
        this.handlePush(message.push);
        return;
      case 'event':
        this.handleSubscriptionEvent(message.event);
        return;
      case 'goodbye':
        this.#goodbye = message.goodbye.reason;
        this.#addresses.recordFailure(this.#goodbye);
        this.#handleEvent({ type: 'goodbye', reconnectAfterMs: message.goodbye.reconnectAfterMs });
        this.#awaitListeners();
        if (this.#pending.count === 0) this.#finishDraining();
        return;
      case 'error': {
        const error = fromWireError(message.error);
        this.#addresses.recordFailure(`${error.code}: ${error.message}`);
        // The server closes the connection next. The client reconnects after a backoff unless the error is fatal.
        if (fatalCodes.has(error.code)) this.close(error);
        else if (error.code === 'authentication-failed') this.#onLoginRejected(error);
        if (tokenCodes.has(error.code)) this.#settings.credentials?.discard(this.#login);
        return;
      }
      default:
        // This includes message types from a newer server, which version 1 clients may ignore.
        for (const listener of [...this.#listeners]) listener.onNotification?.(message);
        return;
    }
  }

  #drop(reason: string): void {
    const transport = this.#transport;
    this.#transport = undefined;
    transport?.close(closedNormally, reason);
  }

  #handleTransportClosed(closed: CloseInfo): void {
    if (this.#phase.name === 'dialing') this.tokenError = undefined;
    this.#handleEvent({ type: 'lost' });
    this.#notifyLost(closed);
    // A client that has been connected keeps trying: the node may be restarted once more, with its earlier settings.
    if (closed.isRejected && this.#cluster.id === undefined && this.#addresses.refuse())
      this.close(new ConnectionError('connection-rejected', closed.reason));
  }

  #notifyLost({ code, reason }: CloseInfo): void {
    const cause = reason || (code === 1006 ? `cannot reach ${this.#addresses.current}` : `closed with code ${code}`);
    // The node's own close codes follow an error message, which says more.
    if (code < closeCodeBase && (reason !== '' || code !== closedNormally)) this.#addresses.recordFailure(cause);
    this.#welcome = undefined;
    this.#nodeCheck?.close();
    this.#nodeCheck = undefined;
    this.#stalls.stop();
    this.#tokenRefresh?.close();
    this.#runtime.observe('connection.lost', { url: this.#addresses.current, code, reason: cause });
    this.#pending.failAll(this.#closeError ?? connectionLost(cause));
    for (const listener of [...this.#listeners]) listener.onLost?.(false);
  }
}
