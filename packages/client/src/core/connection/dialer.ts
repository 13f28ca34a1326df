// Opens a WebSocket to one of the cluster's nodes and logs in. Each `Connection` (connection.ts) has one dialer. It starts a
// *search* when it has no WebSocket, or when its node is silent or cut off from the cluster and it wants a better one.
//
// An *attempt* opens a WebSocket to one address and sends Hello, the message with the client's credentials. It succeeds when the
// node responds with Welcome. A *round* is one attempt for each address, and the dialer pauses between rounds. The first
// acceptable Welcome ends the search, and the other attempts are closed.
//
// The dialer moves on when an attempt fails or takes too long. Say the addresses are A and B, and A has not opened after 1.5 s.
// The dialer then tries B, but leaves the attempt at A running, so either can win. That attempt is closed only when the next
// round dials A again, because a browser does not open two WebSockets to one address at the same time.
//
// A single address is treated as a list of one. It may be a load balancer, where each attempt can reach another node.

import { type Backoff, backoffMs } from '@millrace/common/async';
import type { Clock, Random } from '@millrace/common/clock';
import type { Credentials, Welcome } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { upgradeHelloSizeMax } from '@millrace/protocol/websocket';
import { ClusterChangedError, ConnectionError, fromWireError, type MillraceError, ProtocolError } from '../errors.js';
import type { Observer } from '../observer.js';
import type { CredentialSource } from './credentials.js';
import {
  type CloseInfo,
  closeCodeBase,
  closedNormally,
  type Dial,
  type MessageCodec,
  type Transport,
  type TransportEvents,
} from './transport.js';

export interface DialerSettings {
  readonly urls: readonly string[];
  /** Client name and version, shown in the server's log. */
  readonly client: string;
  readonly credentials?: CredentialSource | undefined;
  readonly backoff: Backoff;
  /** Applies separately to dialing and to the login. */
  readonly connectTimeoutMs: number;
}

export interface ConnectionRuntime {
  readonly dial: Dial;
  readonly messages: MessageCodec;
  readonly clock: Clock;
  readonly random: Random;
  readonly observe: Observer;
  /** Set if `dial` always reaches the node that this code runs in. */
  readonly isInProcess?: boolean;
}

/** An open WebSocket to a node that has accepted the client's login, by answering its Hello message with Welcome. */
export interface Link {
  readonly url: string;
  readonly transport: Transport;
  readonly welcome: Welcome;
  /** The credentials that the client has sent in Hello. */
  readonly login: Draft<Credentials> | undefined;
  /** Takes over the transport's events. */
  listen(events: Omit<TransportEvents, 'onOpen'>): void;
}

/** What the dialer asks of, and reports to, the `Connection` that owns it. */
export interface DialerPorts {
  /** Whether the client has an open connection, which it keeps if the search finds no better node. */
  isOpen(): boolean;
  /** Whether this node is better than the one that the client is connected to. */
  isBetter(welcome: Welcome): boolean;
  /** The dialer has stopped, and the callee owns the link. */
  onConnected(link: Link): void;
  /** An attempt has failed or is taking too long. */
  onFailed(url: string, closed: CloseInfo): void;
  /** No further attempt can succeed. */
  onFatal(error: Error): void;
}

interface Attempt {
  readonly url: string;
  readonly transport: Transport;
  events: Omit<TransportEvents, 'onOpen'>;
  login: Draft<Credentials> | undefined;
  hasOpened?: boolean;
  /**
   * True during the grace period of `check`, for its attempt at the current address. A Welcome that arrives in that period is
   * kept in `welcome`, and is judged again when the period ends.
   */
  isEarly: boolean;
  welcome?: Welcome;
}

const protocolVersion = 1;
/** Error codes that reconnecting cannot fix. */
const fatalCodes: ReadonlySet<string> = new Set(['unsupported-version', 'unexpected-message', 'malformed']);
/** Error codes that another token may fix. */
const tokenCodes: ReadonlySet<string> = new Set(['authentication-failed', 'session-ended', 'limit-exceeded']);

/**
 * The first attempts of a search get this short time to open, instead of `connectTimeoutMs`, because the next attempt may reach a
 * healthy node. After a lost connection, that applies to at least `attemptsCount` attempts.
 */
const hurried = { timeoutMs: 1_500, attemptsCount: 3 };
/**
 * The pause between rounds while the client still has a connection. It is long, so that searching clients add little load to a
 * cluster that is already in trouble.
 */
const openBackoff = { initialMs: 500, maxMs: 5_000 };
/** A connection that is lost sooner counts as a failed attempt. Otherwise nodes that drop every client would get no backoff. */
const stableAfterMs = 1_000;

export class Dialer {
  /** Set while the token provider fails or its tokens are rejected. */
  tokenError: Error | undefined;
  /**
   * How much the node has last asked this client to slow down. A node with very many web clients sets it, and it is otherwise 0.
   * An attempt gets at least this long to open, and a reconnect is delayed by a random time of up to a third of it.
   */
  paceMs = 0;
  readonly #settings: DialerSettings;
  readonly #runtime: ConnectionRuntime;
  readonly #ports: DialerPorts;
  /** The id of the first cluster that the client connected to. The client's state is invalid in any other cluster. */
  #clusterId: string | undefined;
  /** The attempts in progress, by URL. */
  readonly #attempts = new Map<string, Attempt>();
  /** The newest attempt, whose failure or timeout starts the next one. Undefined during a pause. */
  #awaited: Attempt | undefined;
  /** Set from the start of a search until its end. */
  #cancelTimer: (() => void) | undefined;
  /**
   * To save a round trip, Hello can go in a header of the HTTP upgrade request. This is true from such a request until any
   * message arrives. Meanwhile further attempts leave the header out, because a proxy may be rejecting it.
   */
  #isUpgradeHelloUnanswered = false;
  #nextIndex = 0;
  /** Attempts since the last stable connection. */
  #attemptsCount = 0;
  #roundStartMs = 0;
  /** How long the last WebSocket took to open. */
  #openingMs = 0;
  #connected: { readonly url: string; readonly sinceMs: number } | undefined;
  /** Why each address last failed. */
  readonly #failures = new Map<string, string>();
  /** Addresses whose last attempt failed for a reason that retrying cannot fix. */
  readonly #refused = new Set<string>();

  constructor(settings: DialerSettings, runtime: ConnectionRuntime, ports: DialerPorts, clusterId: string | undefined) {
    this.#settings = settings;
    this.#runtime = runtime;
    this.#ports = ports;
    this.#clusterId = clusterId;
  }

  /** Describes the failures since a connection last opened. */
  get failures(): string {
    const isList = this.#settings.urls.length > 1;
    const reasons = [...this.#failures].map(([url, reason]) => (isList ? `${new URL(url).host}: ${reason}` : reason));
    return reasons.join('; ') || 'not connected yet';
  }

  /** A random delay that keeps the many clients of one node from all reconnecting at once. */
  get spreadMs(): number {
    return (this.#runtime.random() * this.paceMs) / 3;
  }

  /** Starts a search at the address after that of the last connection. Does nothing if a search is in progress. */
  start(delayMs: number): void {
    if (this.#cancelTimer !== undefined) return;
    if (this.#connected === undefined) {
      this.#dial();
      return;
    }
    this.#nextIndex = this.#settings.urls.indexOf(this.#connected.url) + 1;
    if (this.#now() - this.#connected.sinceMs >= stableAfterMs) this.#attemptsCount = 0;
    this.#continue(delayMs);
  }

  /**
   * Starts a search because the current node is silent. It dials the current address first, to see whether that node still
   * responds, and accepts no other node for `graceMs`.
   */
  check(graceMs: number): void {
    if (this.#cancelTimer !== undefined) return;
    this.#nextIndex = this.#settings.urls.indexOf(this.#connected?.url ?? '');
    this.#attemptsCount = 0;
    this.#dial(graceMs);
  }

  /** Starts the next attempt now, if the search is in a pause. */
  hurry(): void {
    if (this.#cancelTimer !== undefined && this.#awaited === undefined) this.#dial();
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#awaited = undefined;
    for (const attempt of [...this.#attempts.values()]) this.#abandon(attempt);
  }

  recordFailure(url: string, reason: string): void {
    this.#failures.set(url, reason);
  }

  /** Records why a WebSocket has closed, and returns a description. */
  recordClose(url: string, { code, reason }: CloseInfo): string {
    const cause = reason || (code === 1006 ? `cannot reach ${url}` : `closed with code ${code}`);
    // Codes from `closeCodeBase` on are Millrace's own. The node sends an error message before it closes with one, and that more
    // detailed message is already recorded.
    if (code < closeCodeBase && (reason !== '' || code !== closedNormally)) this.recordFailure(url, cause);
    return cause;
  }

  /** Handles the error that a node sends before it closes a connection. */
  recordError({ url, login }: Pick<Attempt, 'url' | 'login'>, error: MillraceError): void {
    const { credentials } = this.#settings;
    this.recordFailure(url, `${error.code}: ${error.message}`);
    if (tokenCodes.has(error.code)) credentials?.discard(login);
    // The error is from an attempt to find a better node. The client still has its connection, so this must not end it.
    if (this.#attempts.has(url) && this.#ports.isOpen()) return;
    if (fatalCodes.has(error.code)) this.#ports.onFatal(error);
    if (error.code !== 'authentication-failed') return;
    // A token provider may have a better token next time. Fixed credentials fail once every address has rejected them, because
    // one node may not know a new user yet.
    if (credentials?.isRenewable) this.tokenError = Object.assign(error, { retriable: true });
    else this.#refuse(url, error);
  }

  /** Notes that retrying this address cannot help. Once that holds for all addresses, a client without a connection gives up. */
  #refuse(url: string, error: Error): void {
    if (!this.#ports.isOpen() && this.#refused.add(url).size === this.#settings.urls.length) this.#ports.onFatal(error);
  }

  #now(): number {
    return this.#runtime.clock.monotonicMs();
  }

  #after(delayMs: number, callback: () => void): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.#runtime.clock.after(delayMs, callback);
  }

  /** Schedules the next attempt. */
  #continue(delayMs = 0): void {
    const round = this.#attemptsCount / this.#settings.urls.length;
    let pauseMs = 0;
    if (round > 0 && Number.isInteger(round)) {
      const [backoff, paceMs] = this.#ports.isOpen() ? [openBackoff, this.paceMs] : [this.#settings.backoff, 0];
      const nextRoundMs = this.#roundStartMs + backoffMs(backoff, round, this.#runtime.random) + paceMs;
      pauseMs = Math.max(0, nextRoundMs - this.#now()) + this.spreadMs;
    }
    this.#awaited = undefined;
    this.#after(Math.max(delayMs, pauseMs), () => this.#dial());
  }

  /**
   * Starts the next attempt. If a token is needed, it is fetched in parallel. The attempt waits for one microtask, so that a
   * token from a provider that returns at once can still go in the upgrade request.
   */
  #dial(graceMs?: number): void {
    const source = this.#settings.credentials;
    const fetching = source?.current === undefined ? source?.get() : undefined;
    const cancel = () => undefined;
    this.#cancelTimer?.();
    this.#cancelTimer = cancel;
    fetching?.catch(() => undefined);
    if (fetching === undefined) this.#startAttempt(graceMs);
    else queueMicrotask(() => this.#cancelTimer === cancel && this.#startAttempt(graceMs, fetching));
  }

  #startAttempt(graceMs: number | undefined, fetching?: Promise<Draft<Credentials>>): void {
    const { urls, connectTimeoutMs, credentials } = this.#settings;
    const url = urls[this.#nextIndex++ % urls.length] as string;
    const startedMs = this.#now();
    if (this.#attemptsCount++ % urls.length === 0) this.#roundStartMs = startedMs;
    this.#abandon(this.#attempts.get(url));
    this.#refused.delete(url);
    this.#runtime.observe('connection.connecting', { url });
    const isActive = () => this.#attempts.get(url) === attempt;
    const attempt: Attempt = {
      url,
      login: credentials?.current,
      isEarly: graceMs !== undefined,
      events: {
        onMessage: (bytes) => isActive() && this.#handleMessage(attempt, bytes),
        onClose: (closed) => isActive() && this.#handleClose(attempt, closed),
      },
      transport: this.#runtime.dial(
        url,
        {
          onOpen: () => {
            if (!isActive()) return;
            attempt.hasOpened = true;
            this.#openingMs = this.#now() - startedMs;
            if (!attempt.transport.hasSentHello) this.#logIn(attempt, isActive, fetching);
          },
          onMessage: (bytes) => attempt.events.onMessage(bytes),
          onClose: (closed) => attempt.events.onClose(closed),
        },
        this.#upgradeHello(),
      ),
    };
    this.#attempts.set(url, attempt);
    this.#awaited = attempt;
    // A client that has never connected does not know how slow its network is, so it uses the short timeout only while it has
    // untried addresses.
    const isHurried = this.#attemptsCount <= Math.max(urls.length - 1, this.#connected ? hurried.attemptsCount : 0);
    const hurriedMs = Math.min(Math.max(hurried.timeoutMs, 2 * this.#openingMs), connectTimeoutMs);
    const timeoutMs = graceMs ?? Math.max(isHurried ? hurriedMs : connectTimeoutMs, this.paceMs);
    this.#after(timeoutMs, () => {
      attempt.isEarly = false;
      if (attempt.welcome !== undefined) this.#handleWelcome(attempt, attempt.welcome);
      else if (attempt.hasOpened) this.#after(Math.max(connectTimeoutMs, this.paceMs), () => this.#handleTimeout(attempt));
      else this.#handleTimeout(attempt);
    });
  }

  #helloWith(credentials: Draft<Credentials> | undefined): Uint8Array {
    const hello = { version: protocolVersion, client: this.#settings.client, credentials };
    return this.#runtime.messages.encode({ requestId: 1, hello });
  }

  /** Returns the Hello for the upgrade request, if it may go there. A password never does, because proxies may log headers. */
  #upgradeHello(): Uint8Array | undefined {
    const source = this.#settings.credentials;
    if (this.#isUpgradeHelloUnanswered || (source !== undefined && !('token' in (source.current ?? {})))) return undefined;
    const hello = this.#helloWith(source?.current);
    this.#isUpgradeHelloUnanswered = hello.length <= upgradeHelloSizeMax;
    return this.#isUpgradeHelloUnanswered ? hello : undefined;
  }

  #logIn(attempt: Attempt, isActive: () => boolean, fetching: Promise<Draft<Credentials>> | undefined): void {
    const source = this.#settings.credentials;
    const sendHello = (credentials: Draft<Credentials> | undefined) => {
      attempt.login = credentials;
      attempt.transport.send(this.#helloWith(credentials));
    };
    if (source === undefined || source.current !== undefined) sendHello(source?.current);
    else
      (fetching ?? source.get()).then(
        (credentials) => isActive() && sendHello(credentials),
        (error: Error) => {
          if (!this.#ports.isOpen()) this.tokenError = error;
          this.#skipAttempt(attempt, error.message);
        },
      );
  }

  #handleMessage(attempt: Attempt, bytes: Uint8Array): void {
    this.#isUpgradeHelloUnanswered = false;
    const decoded = this.#runtime.messages.decode(bytes);
    if (!decoded.ok) this.#skipAttempt(attempt, `invalid message from the server: ${decoded.error}`);
    else if (decoded.value.body === 'welcome') this.#handleWelcome(attempt, decoded.value.welcome);
    else if (decoded.value.body === 'goodbye') this.#skipAttempt(attempt, decoded.value.goodbye.reason);
    else if (decoded.value.body === 'error') this.recordError(attempt, fromWireError(decoded.value.error));
  }

  #handleWelcome(attempt: Attempt, welcome: Welcome): void {
    const objection = this.#objectionTo(attempt.url, welcome);
    if (objection !== undefined) this.#skipAttempt(attempt, objection);
    else if (attempt.isEarly) attempt.welcome = welcome;
    else this.#finish(attempt, welcome);
  }

  #finish(attempt: Attempt, welcome: Welcome): void {
    const { url, transport, login } = attempt;
    this.#attempts.delete(url);
    this.stop();
    this.#clusterId = welcome.clusterId;
    this.#connected = { url, sinceMs: this.#now() };
    this.#failures.clear();
    this.#refused.clear();
    this.tokenError = undefined;
    const listen: Link['listen'] = (events) => {
      attempt.events = events;
    };
    this.#ports.onConnected({ url, transport, welcome, login, listen });
  }

  /** Returns the reason not to use a node, if there is one. */
  #objectionTo(url: string, welcome: Welcome): string | undefined {
    const id = this.#clusterId;
    if (welcome.version !== protocolVersion) {
      const message = `the server uses an unsupported protocol version: ${welcome.server}`;
      if (!this.#ports.isOpen()) this.#ports.onFatal(new ProtocolError('unsupported-version', message));
      return message;
    }
    if (id !== undefined && id !== welcome.clusterId) {
      const message = `the cluster at this address changed from ${id} to ${welcome.clusterId}`;
      this.#refuse(
        url,
        new ClusterChangedError('cluster-changed', message, false, 'create a new client and discard saved positions'),
      );
      return `the node belongs to cluster ${welcome.clusterId}, not to ${id}`;
    }
    // An isolated node is one that knows no controller or has been fenced. A new client tries every address once before it
    // accepts such a node. A client that is failing over accepts it at once, because all nodes are isolated for a moment when the
    // controller dies.
    const { length } = this.#settings.urls;
    if (welcome.isIsolated && id === undefined && length > 1 && this.#attemptsCount <= length)
      return 'the node knows no controller';
    return this.#ports.isOpen() && !this.#ports.isBetter(welcome) ? 'the node is no better than the present one' : undefined;
  }

  /** Closes an attempt, and counts it as failed. */
  #skipAttempt(attempt: Attempt, reason: string): void {
    if (this.#abandon(attempt)) this.#fail(attempt, { code: closedNormally, reason });
  }

  /** Returns false if the attempt had already ended. */
  #abandon(attempt: Attempt | undefined): boolean {
    if (attempt === undefined || this.#attempts.get(attempt.url) !== attempt) return false;
    this.#attempts.delete(attempt.url);
    attempt.transport.close(closedNormally, 'not needed');
    return true;
  }

  #handleTimeout(attempt: Attempt): void {
    this.#fail(attempt, { code: closedNormally, reason: `timed out waiting for ${attempt.url}` });
  }

  #handleClose(attempt: Attempt, closed: CloseInfo): void {
    this.#attempts.delete(attempt.url);
    if (!attempt.hasOpened) this.tokenError = undefined;
    this.#fail(attempt, closed);
    // A rejected upgrade request is final only for a client that knows no cluster yet. Any other keeps trying, because the node
    // may have been restarted with wrong settings that will be corrected.
    if (closed.isRejected && this.#clusterId === undefined)
      this.#refuse(attempt.url, new ConnectionError('connection-rejected', closed.reason));
  }

  #fail(attempt: Attempt, closed: CloseInfo): void {
    const reason = this.recordClose(attempt.url, closed);
    if (this.#awaited !== attempt) return;
    this.#continue();
    this.#ports.onFailed(attempt.url, { code: closed.code, reason });
  }
}
