import { assert } from '@millrace/common/assert';
import type { Address } from '@millrace/common/quantities';
import type { Semaphore } from '@millrace/common/semaphore';
import { type ClientTransport, type KafkaProtocol, usesTls } from '../../model/config/listeners.js';
import type { ClusterWatch, ConnectionUsage, DebugLog, SystemClock } from '../../model/ports.js';
import type { Net, NetCounters, NetEvents } from '../../native/net.js';
import type { RejectCode } from '../../native/net-abi.js';
import { SharedTable, type SharedTableMemory } from '../../rpc/ring/shared-table.js';
import type { LoginSettings } from '../../security/settings.js';
import { isUntrusted } from '../authorization/caller.js';
import { VisibleAssignment } from '../authorization/visible-assignment.js';
import type { Operations } from '../operations/operations.js';
import { ProducerSequenceGuard } from '../partitions/sequence-guard.js';
import { ConnectionQuota, tooManyConnections } from '../quotas/connection-quota.js';
import type { RequestScheduler } from '../requests/scheduler.js';
import { receivedSizeMax, visitorLimitsOf } from '../settings.js';
import { rejectionReasons } from '../sockets/client-addresses.js';
import { logHandshakeFailure, transportOf } from '../sockets/client-transport.js';
import type { FastPathSockets } from '../sockets/fast-path-results.js';
import { OversizeBuffers } from '../sockets/oversize-buffers.js';
import { busiestMax, type TrafficSource } from '../sockets/traffic.js';
import { handlers } from './apis/index.js';
import { anonymousIdentity, type Identity, SecuredIdentity, usesSasl } from './authentication.js';
import {
  type BrokerCloseReason,
  type CloseCode,
  type CloseReason,
  describeClose,
  describeCloseBeforeLogin,
  isRoutineClose,
  type PartialFrame,
} from './close-reasons.js';
import { type ConnectionPorts, KafkaConnection } from './connection.js';
import { FailoverWaits } from './failover-waits.js';
import type { KafkaFastPath } from './fast-path.js';
import { FetchSession } from './fetch-session.js';
import { RequestMemoryLimiter } from './request-memory.js';
import { ShareSessionBudget, ShareSessions } from './share-sessions.js';
import { KafkaThrottle } from './throttle.js';

export type { NetCounters };

export interface KafkaServerMetrics {
  opened(): void;
  rejected(code: RejectCode): void;
  closed(reason: CloseReason): void;
  request(): void;
}

/** What the hosting thread provides to a Kafka server. */
export interface KafkaSockets {
  readonly net: Net;
  /** Schedules a tick. Called when responses are ready and no tick is in progress to send them. */
  readonly wake: () => void;
  readonly fastPath: FastPathSockets;
}

/** Settings that a listener applies to its connections. */
interface ListenerConfig {
  readonly protocol: KafkaProtocol;
  readonly advertised: Address;
}

export interface KafkaServerPorts extends Omit<KafkaSockets, 'fastPath'> {
  readonly operations: Operations;
  readonly scheduler: RequestScheduler;
  readonly cluster: ClusterWatch;
  readonly fastPath: KafkaFastPath;
  /** Indexed by listener number. */
  readonly listeners: readonly ListenerConfig[];
  readonly login: LoginSettings;
  readonly newestConnections: SharedTableMemory;
  /** Memory budget for frames that are too large for the receive pool. */
  readonly oversizeMemoryMax: number;
  readonly requestMemoryMax: number;
  /** Memory budget for fetched batches that are waiting to be sent. */
  readonly fetchMemory: Semaphore;
  /** A connection must be stalled for at least this long before it may be closed to free memory. */
  readonly stallMsMin: number;
  readonly clock: SystemClock;
  readonly log: DebugLog;
  readonly count: KafkaServerMetrics;
}

/** How much of a connection's queued output its socket accepted. */
interface PartialWrite {
  readonly partsCount: number;
  /** Bytes accepted of the first incomplete part. */
  readonly partSize: number;
}

/**
 * The Kafka protocol server, which connects the native sockets to the API handlers. Each tick of its thread starts with
 * `receive`, which dispatches the incoming frames, and ends with `send`, which writes all ready responses in one native
 * call.
 *
 * Native code serves most Produce and Fetch requests by itself, on the *fast path*. The requests that reach this class are on
 * the *slow path*. *Request memory* is what requests in progress and their encoded responses hold, and *fetch memory* is what
 * fetched batches hold until they are sent. Runs on a gateway thread and is owned by its `Gateway`. `close` stops it.
 */
export class KafkaServer implements NetEvents, TrafficSource {
  readonly #ports: KafkaServerPorts;
  readonly #connections = new Map<number, KafkaConnection>();
  readonly #connectionPorts: ConnectionPorts;
  readonly #oversizeBuffers: OversizeBuffers;
  readonly #shareSessionBudget = new ShareSessionBudget();
  readonly #failoverWaits: FailoverWaits;
  readonly #newestConnections: SharedTable;
  readonly #requestMemory: RequestMemoryLimiter;
  /** Connections with frames waiting for request memory, and since when. */
  readonly #postponed = new Map<KafkaConnection, number>();
  /** Connections with responses ready to send. */
  #ready = new Set<KafkaConnection>();
  /** Bytes of records copied into memory for responses. */
  #copiedSize = 0;
  #isReceiving = false;
  #isClosed = false;

  constructor(ports: KafkaServerPorts) {
    this.#ports = ports;
    this.#oversizeBuffers = new OversizeBuffers(ports.net, ports.oversizeMemoryMax, ports.wake);
    this.#requestMemory = new RequestMemoryLimiter(ports.requestMemoryMax, 4 * ports.scheduler.responseSizeMax);
    this.#failoverWaits = new FailoverWaits(ports.cluster, ports.clock);
    this.#newestConnections = new SharedTable(ports.newestConnections);
    this.#connectionPorts = {
      handlers,
      scheduler: ports.scheduler,
      requestMemory: this.#requestMemory,
      onPostponed: (connection) => this.#postponed.set(connection, ports.clock.monotonicMs()),
      onSkipped: ({ number }) => {
        ports.net.responded(number);
        ports.wake();
      },
      onMustAbort: ({ number }, reason) => this.#abort(number, 'rejected', reason),
      onResponsesReady: (connection) => this.#onReady(connection),
      onRecordsCopied: (size) => {
        this.#copiedSize += size;
      },
      onMustClose: (connection, reason, hasResponded) => this.#onMustClose(connection, reason, hasResponded),
    };
    ports.operations.quotaEnforcer.onChange(() => {
      for (const { context } of this.#connections.values()) context.throttle?.onQuotasChanged();
    });
    for (const [listener, { protocol }] of ports.listeners.entries()) {
      // A connection to a secured listener may use the fast path only after its login, when `#identityOf` calls `admit`.
      if (protocol !== 'PLAINTEXT') ports.fastPath.native.binding.requireAuthentication(listener);
      if (usesSasl(protocol)) ports.net.requireLogin(listener, ports.login.requestSizeMax);
    }
  }

  get connectionsCount(): number {
    return this.#connections.size;
  }

  get requestMemorySize(): number {
    return this.#requestMemory.total;
  }

  get postponedCount(): number {
    return this.#postponed.size;
  }

  get fastPath(): KafkaFastPath {
    return this.#ports.fastPath;
  }

  /** Socket counters, or `undefined` if the server is closed. */
  get counters(): NetCounters | undefined {
    return this.#isClosed ? undefined : this.#ports.net.counters();
  }

  /** Bytes copied for sending: the records of slow-path responses, and data that a full socket did not accept. */
  get copiedSize(): number {
    return this.#copiedSize + (this.counters?.bufferedSize ?? 0);
  }

  markTraffic(): void {
    this.#ports.net.markTraffic();
  }

  busiest(): readonly ConnectionUsage[] {
    return this.#ports.net.heaviest(busiestMax).map(({ connection, ...use }) => {
      const { principal, clientId: client } = this.#connections.get(connection)?.context.identity ?? {};
      return { ...use, protocol: 'kafka', principal: principal?.name, subject: principal?.subject, client };
    });
  }

  get deadlineMs(): number | undefined {
    return this.#ports.net.deadlineMs;
  }

  /** Dispatches socket events. Returns true if more work is ready immediately. */
  receive(nowMs: number): boolean {
    this.#isReceiving = true;
    const { net, fastPath } = this.#ports;
    const hasMore = net.tick(nowMs, this);
    if (net.rejectionsCount > 0) {
      fastPath.respondToRejections({
        contextOf: (number) => this.#connections.get(number)?.context,
        close: (number, reason) => this.#closeRejected(number, reason),
      });
    }
    return hasMore;
  }

  /** Sends all ready responses. Returns true if more work is ready immediately. */
  send(): boolean {
    this.#isReceiving = false;
    const ready = this.#ready;
    this.#ready = new Set();
    const sending = [...ready].filter((connection) => this.#collect(connection));
    const unfinished = new Map<number, PartialWrite>();
    const { net } = this.#ports;
    for (const { outbox, number } of sending) outbox.queue(net, number);
    const hasMore = net.flush((number, partsCount, partSize) => unfinished.set(number, { partsCount, partSize }));
    for (const connection of sending) this.#applyWriteResult(connection, unfinished.get(connection.number));
    this.#resumePostponed();
    return hasMore;
  }

  /** Starts postponed requests, now that sent responses have freed memory. */
  #resumePostponed(): void {
    for (const connection of this.#postponed.keys()) {
      if (!connection.isClosing && !this.#requestMemory.mayStartRequest(connection.memory)) continue;
      this.#postponed.delete(connection);
      connection.requests.resume();
    }
  }

  /** Moves finished responses to the outbox. Returns false if the connection has nothing to send or is blocked. */
  #collect(connection: KafkaConnection): boolean {
    if (connection.isBlocked || !this.#connections.has(connection.number)) return false;
    for (let left = connection.collect(); left > 0; left--) this.#ports.net.responded(connection.number);
    return !connection.outbox.isEmpty;
  }

  #applyWriteResult(connection: KafkaConnection, partial: PartialWrite | undefined): void {
    const { outbox } = connection;
    // Data that the socket layer copied to send later counts as accepted, because no event reports when it has been sent.
    if (partial === undefined) outbox.clear();
    else outbox.markSent(partial.partsCount, partial.partSize);
    connection.isBlocked = !outbox.isEmpty;
    if (connection.isBlocked) connection.blockedSinceMs = this.#ports.clock.monotonicMs();
  }

  #onReady(connection: KafkaConnection): void {
    this.#ready.add(connection);
    if (!this.#isReceiving) this.#ports.wake();
  }

  // Socket events.

  accepted(number: number, listener: number): void {
    const { net, operations, count, clock, log } = this.#ports;
    const config = this.#ports.listeners[listener];
    assert(config !== undefined, () => `connection accepted on unknown listener ${listener}`);
    const { protocol, advertised } = config;
    const index = this.#ports.listeners.slice(0, listener).filter((earlier) => earlier.protocol === protocol).length;
    const transport = transportOf(net, number, usesTls(protocol));
    count.opened();
    // A node that cannot serve clients at present closes the connection. Clients retry after that, whereas they would treat a
    // failed login or a denial as final.
    if (transport === undefined || operations.node.clientRejection() !== undefined) {
      net.abort(number);
      return;
    }
    if (!operations.quotaEnforcer.admitsAddress(transport.host)) {
      log.info({ address: transport.host }, 'Kafka connection rejected: its address is over connection_creation_rate');
      net.abort(number);
      return;
    }
    const identity = this.#identityOf(number, protocol, transport);
    const { native } = this.fastPath;
    // After an idempotent producer's batch is rejected, its later ones must be rejected too until that batch is sent again.
    // This guard does that, so meanwhile the connection's produce requests take the slow path.
    const sequenceGuard = new ProducerSequenceGuard(clock, (isBroken) =>
      isBroken ? native.binding.forceSlowPath(number) : native.binding.admit(number),
    );
    // A request may continue after its connection has closed. It must not give the connection a *grant* then, the permission to
    // use a topic on the fast path, because that would never be removed.
    const principalOf = () => (this.#connections.has(number) ? identity.principal : undefined);
    const context = {
      operations,
      listener: { protocol, index, advertised },
      clientHost: transport.host,
      identity,
      grants: this.fastPath.grants.of({ protocol: 'kafka', number }, principalOf),
      throttle: this.#throttleOf(number),
      assignment: new VisibleAssignment(),
      fetchSession: new FetchSession(native, number),
      shareSessions: new ShareSessions(operations.localShares, this.#shareSessionBudget),
      failoverWaits: this.#failoverWaits,
      sequenceGuard,
      age: { openedMs: clock.monotonicMs(), newestOpenedMs: this.#newestConnections },
    };
    this.#connections.set(number, new KafkaConnection(number, context, this.#connectionPorts));
    identity.open();
  }

  #throttleOf(number: number): KafkaThrottle {
    const { net, operations, clock, wake } = this.#ports;
    const quota = new ConnectionQuota(operations.quotaEnforcer, this.fastPath.allowanceOf({ protocol: 'kafka', number }));
    const setMuted = (isMuted: boolean) => {
      net.setMuted(number, isMuted);
      wake();
    };
    return new KafkaThrottle(quota, { clock, count: operations.quotaEnforcer.count, setMuted });
  }

  /** Counts a connection against `max_connections` when it logs in with SASL, in case it never sends another request. */
  #countLogin(number: number): void {
    const context = this.#connections.get(number)?.context;
    const { principal, clientId = '', sasl } = context?.identity ?? {};
    if (principal !== undefined && sasl !== undefined && context?.throttle?.quota.identify(principal, clientId) === false)
      this.#abort(number, 'rejected', tooManyConnections.message);
  }

  #identityOf(number: number, protocol: KafkaProtocol, transport: ClientTransport): Identity {
    if (protocol === 'PLAINTEXT') return anonymousIdentity(transport.host);
    const { net, operations, login: settings, clock } = this.#ports;
    return new SecuredIdentity(
      protocol,
      transport,
      { authenticator: operations.authenticator, settings, clock },
      {
        onPrincipal: (principal) => {
          if (!net.onLogin(number, isUntrusted(operations, principal)))
            return this.#abort(number, 'rejected', rejectionReasons['too-many-connections']);
          if (principal.visitor)
            net.limitVisitor(number, receivedSizeMax(visitorLimitsOf(operations.limits, principal.visitor).messageSizeMax));
          this.fastPath.native.binding.admit(number);
          this.#countLogin(number);
        },
        onEnd: (cause, reason) => this.#endSession(number, cause, reason),
      },
    );
  }

  #endSession(number: number, cause: BrokerCloseReason, reason: string): void {
    this.#connections.get(number)?.context.grants.revoke();
    this.#abort(number, cause, reason);
  }

  /** Closes every connection, without completing its requests. */
  endSessions(reason: string): void {
    for (const number of this.#connections.keys()) this.#endSession(number, 'session-ended', reason);
  }

  frame(number: number, bufferId: number, memory: Uint8Array, position: number, size: number): void {
    const { net, count } = this.#ports;
    const connection = this.#connections.get(number);
    count.request();
    // A handler copies whatever it needs from the frame. That includes its batches, which are copied to the thread that stores
    // them.
    const release = () => {
      if (this.#isClosed) return;
      net.release(bufferId);
      if (!this.#isReceiving) this.#ports.wake();
    };
    if (connection !== undefined) connection.requests.submit(memory.subarray(position, position + size), { release });
    else {
      net.responded(number);
      release();
    }
  }

  #closeRejected(number: number, reason: string): void {
    const connection = this.#connections.get(number);
    // The fast path may have served the connection before its accept event reached JavaScript.
    if (connection === undefined) this.#abort(number, 'rejected', reason);
    else connection.close('rejected', reason);
  }

  #onMustClose(connection: KafkaConnection, reason: string, hasResponded: boolean): void {
    const { net, wake } = this.#ports;
    if (!hasResponded) net.responded(connection.number);
    net.close(connection.number);
    this.#logClose(connection, reason);
    wake();
  }

  oversizeBufferNeeded(_number: number, bufferId: number, size: number): void {
    this.#oversizeBuffers.onRequested(bufferId, size);
  }

  oversizeBufferReturned(bufferId: number, size: number): void {
    this.#oversizeBuffers.onReturned(bufferId, size);
  }

  writable(number: number): void {
    const connection = this.#connections.get(number);
    if (connection === undefined) return;
    connection.isBlocked = false;
    this.#onReady(connection);
  }

  ended(): void {
    // The client has only half-closed the connection and can still read, so in-flight responses are still sent.
  }

  closed(number: number, code: CloseCode, errno: number, first: string | undefined, partial: PartialFrame | undefined): void {
    const connection = this.#connections.get(number);
    this.#connections.delete(number);
    if (connection !== undefined) this.#forget(connection);
    this.#ports.count.closed(code === 'requested' ? (connection?.closeReason ?? code) : code);
    if (isRoutineClose(code, partial)) return;
    const identity = connection?.context.identity;
    const describe = identity?.sasl !== undefined && identity.principal === undefined ? describeCloseBeforeLogin : describeClose;
    this.#logClose(connection, describe({ code, errno, first, partial }));
  }

  #forget(connection: KafkaConnection): void {
    connection.onClosed();
    this.#postponed.delete(connection);
  }

  rejected(_listener: number, code: RejectCode, errno: number): void {
    const { net, count, log } = this.#ports;
    count.rejected(code);
    if (code === 'io') log.info({ errno }, 'Kafka connection rejected: the system is out of resources');
    else if (code === 'tls-handshake' || code === 'tls-timeout') logHandshakeFailure(net, log, 'Kafka');
    else {
      const address = net.lastRejected;
      const onceKey =
        code === 'too-many-per-address' ? `Kafka ${code} ${address}` : code === 'evicted' ? 'Kafka evicted' : undefined;
      log.info({ address }, `Kafka connection rejected: ${rejectionReasons[code]}`, onceKey);
    }
  }

  #logClose(connection: KafkaConnection | undefined, reason: string): void {
    const { clientHost: client, identity } = connection?.context ?? {};
    this.#ports.log.info(
      { client, principal: identity?.principal?.name, subject: identity?.principal?.subject, reason },
      'Kafka connection closed',
    );
  }

  /**
   * Called periodically. While connections are waiting for memory, closes one that holds memory, preferring those that have
   * stopped reading.
   */
  closeStalled(): void {
    const stalled = this.fastPath.native.stalled(this.#ports.stallMsMin);
    const holdsRequestMemory = 'client is not reading responses, and other connections are waiting for its request memory';
    if (stalled !== undefined) this.#abort(stalled, 'stalled', holdsRequestMemory);
    if (this.#ports.fetchMemory.hasWaiting) {
      // The connection that has been blocked longest scores highest.
      const holding = (connection: KafkaConnection) =>
        connection.outbox.holdsFetchMemory ? -connection.blockedSinceMs : undefined;
      const reason = 'client is not reading fetched data, and other connections are waiting for its fetch memory';
      this.#evictOne(this.#stalled(), holding, 'stalled', reason);
    }
    // Close a connection only after others have waited for some time, because a large request normally holds its memory briefly.
    const [postponedSinceMs = Number.POSITIVE_INFINITY] = this.#postponed.values();
    if (this.#requestMemory.isUnderPressure && this.#ports.clock.monotonicMs() - postponedSinceMs >= this.#ports.stallMsMin / 2) {
      const reason = 'connection holds the most request memory while other connections are waiting for memory';
      const heaviest = ({ memory }: KafkaConnection) => (memory.size > 0 ? memory.size : undefined);
      if (!this.#evictOne(this.#stalled(), heaviest, 'stalled', reason))
        this.#evictOne(this.#connections.values(), heaviest, 'memory', reason);
    }
  }

  *#stalled(): Generator<KafkaConnection, void> {
    const since = this.#ports.clock.monotonicMs() - this.#ports.stallMsMin;
    for (const connection of this.#connections.values()) {
      if (connection.isBlocked && connection.blockedSinceMs <= since) yield connection;
    }
  }

  /** Closes the connection with the highest score. Returns false if none has a score. */
  #evictOne(
    connections: Iterable<KafkaConnection>,
    scoreOf: (connection: KafkaConnection) => number | undefined,
    cause: BrokerCloseReason,
    reason: string,
  ): boolean {
    let victim: KafkaConnection | undefined;
    let highestScore = Number.NEGATIVE_INFINITY;
    for (const connection of connections) {
      const score = scoreOf(connection) ?? Number.NEGATIVE_INFINITY;
      if (score > highestScore) {
        victim = connection;
        highestScore = score;
      }
    }
    if (victim === undefined) return false;
    this.#abort(victim.number, cause, reason);
    return true;
  }

  #abort(number: number, cause: BrokerCloseReason, reason: string): void {
    const connection = this.#connections.get(number);
    if (connection !== undefined) {
      connection.closeReason = cause;
      connection.isClosing = true;
    }
    this.#logClose(connection, reason);
    this.#ports.net.abort(number);
    this.#ports.wake();
  }

  // Shutdown.

  /**
   * Stops accepting connections and requests. In-flight requests complete, and each connection closes after its last
   * response.
   */
  drain(): void {
    this.fastPath.native.binding.stop();
    this.#ports.net.drain();
    this.#ports.wake();
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.values()) this.#forget(connection);
    this.#connections.clear();
    this.#ports.net.shut();
  }
}
