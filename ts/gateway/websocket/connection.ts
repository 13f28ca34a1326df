// Everything that belongs to one client of the WebSocket protocol, between its socket and the handlers in messages/. A message
// passes through these parts in order:
//
// 1. `RequestQueue` decides when it is decoded, so that clients share the thread fairly.
// 2. `Session` checks that the protocol allows it now, and returns a *verdict*: log in, begin, reject or close.
// 3. `MessageThrottle` holds it back while the client is over a quota.
// 4. `dispatchRequest` authorizes it and starts its handler, which responds through this class.
//
// That is the *slow path*. Native code handles most produce requests, pings and credit by itself, on the *fast path*. It is told
// what is in flight here, so that a later batch cannot overtake an earlier one. `flow` accounts for the bytes that the client has
// not read yet.
//
// A *visitor* is the holder of a limited token, typically a web page. There can be very many, so they have tighter limits.

import { isTimeConfirmed } from '@millrace/common/clock';
import type { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import type { ClientMessage, FetchResponse, Hello, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import {
  type Draft,
  decodeClientMessage,
  encodeReply,
  encodeServerMessage,
  fetchReplyFrame,
  longStrings,
} from '@millrace/protocol/proto/messages';
import type { Principal } from '@millrace/protocol/security/principal';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { Batches, DebugLog } from '../../model/ports.js';
import { Access } from '../authorization/access.js';
import { isUntrusted } from '../authorization/caller.js';
import type { RoutePorts } from '../http/route.js';
import { measureJson } from '../http/scheduling.js';
import { ConnectionMembers, type Members } from '../members/members.js';
import type { Operations } from '../operations/operations.js';
import { ConnectionQueues } from '../queues/connection-queues.js';
import type { ClientMeter } from '../quotas/client-meter.js';
import { ConnectionQuota, type ReplaceAllowance, tooManyConnections } from '../quotas/connection-quota.js';
import { clientName } from '../requests/client-name.js';
import {
  type DecodedRequest,
  type ReceiveBuffer,
  RequestQueue,
  type RequestSource,
  tooManyElements,
  watchRequest,
} from '../requests/queue.js';
import type { RequestScheduler } from '../requests/scheduler.js';
import { visitorLimitsOf } from '../settings.js';
import { type ConnectionGrants, type FastPathConnection, type FastPathGrants, noGrants } from '../sockets/fast-path-grants.js';
import { type Frame, frameOf } from '../sockets/frame.js';
import { Flow, type FlowOwner, type SocketWriter } from '../subscriptions/backpressure.js';
import { withBatches } from '../subscriptions/framer.js';
import type { SubscriberEvent } from '../subscriptions/ports.js';
import { ConnectionSubscriptions, type Subscriber, type Subscriptions } from '../subscriptions/subscriptions.js';
import type { Tables } from '../tables/tables.js';
import { closeCodes } from './frames.js';
import { ConnectionIdentity, type IdentityEvents } from './identity.js';
import { type RequestName, toJoinGroup, toJoinQueue } from './messages/access-rules.js';
import { quotaOfOperation } from './messages/admin.js';
import { dispatchRequest } from './messages/dispatch.js';
import { wireMemberEvent } from './messages/group-members.js';
import { type MessageContext, tooMuchUnread, wireError } from './messages/handler.js';
import { type AppendResult, wireResult } from './messages/produce.js';
import { wireEvent } from './messages/subscribe.js';
import type { Flushable, ResponseBatcher } from './response-batcher.js';
import { closeCodeOf, type Incoming, protocolVersion, Session, type Verdict } from './session.js';
import { MessageThrottle } from './throttle.js';

const supportedFeatures = ['filters', 'services', 'admin'];

/**
 * Requests that are cheap to start, and then wait or work elsewhere. Each one that a visitor sends is charged `size` bytes of
 * memory while it waits, and `costMs` of time.
 */
const waitingRequests = {
  names: new Set<RequestName>([
    'fetch',
    'getRecord',
    'writeRecord',
    'history',
    'listOffsets',
    'admin',
    'findServer',
    'allocateProducer',
  ]),
  size: 16 << 10,
  costMs: 0.5,
};
const tooManyWaiting: Failure = { error: 'overloaded', message: 'too many requests of visitors are in flight; retry later' };
const flooding: Failure = {
  error: 'quota-exceeded',
  message: 'this visitor has sent too many pings, credits or rejected requests; reconnect later',
};
/** A login, with its TLS handshake, counts as this many messages against a visitor's limit (see `onUndelayed`). */
const messagesPerLogin = 20;

/**
 * A thread with many connections tells visitors to ping less often and to spread their reconnects, which would otherwise cost
 * more than their records. With 500 connections, the pace is 5 s. Up to 150 connections, none is set.
 */
const pace = { msPerConnection: 10, msMin: 1500, msMax: 15_000 };

export function visitorPaceMs({ subscriptions, operations }: ConnectionPorts): number {
  const crowdMs = subscriptions.sendBudget.flowsCount * pace.msPerConnection;
  return crowdMs > pace.msMin ? Math.min(crowdMs, pace.msMax, Math.floor(operations.limits.idleMsMax / 3)) : 0;
}

type Request = ClientMessage & { readonly body: RequestName };

/** The transport of one WebSocket connection. */
export interface Socket extends SocketWriter {
  /** Sends several messages in one write. */
  sendAll(messages: readonly Uint8Array[]): void;
  /** Closes the connection after the data already sent. */
  close(code: number, reason: string): void;
  /** The client's address, or `undefined` if it has disconnected. */
  readonly address: string | undefined;
  readonly transport: ClientTransport;
  /** Monotonic time at which the last byte was received. Absent if all input reaches `onMessage`. */
  lastReceivedMs?(): number;
  /** Lifts the transport's limits on connections that have not logged in. Returns false if the node has no room for it. */
  onLogin?(isVisitor: boolean): boolean;
  limitVisitor?(messageSizeMax: number): void;
  /** Absent for an in-process connection, all of whose messages reach `onMessage`. */
  readonly fastPath?: ConnectionFastPath | undefined;
}

/** The connection's view of the fast path, which handles some of its messages without JavaScript. */
export interface ConnectionFastPath {
  /** The connection's number in native code. */
  readonly number: number;
  /** Reports what is in flight on the slow path, which decides which path takes the next message. */
  setSlowPathState(state: Session['slowPathState']): void;
  inFlight(requestId: number): Incoming['fastPath'];
}

/** Dependencies shared by all connections. */
export interface ConnectionPorts {
  readonly operations: Operations;
  readonly scheduler: RequestScheduler;
  readonly subscriptions: Subscriptions;
  readonly tables: Tables;
  readonly members: Members;
  readonly responses: ResponseBatcher;
  /**
   * Issues what the fast path needs: *grants* to use a topic, and *allowances*, bytes of a quota that are charged in advance.
   */
  readonly fastPath: { readonly grants: FastPathGrants; allowanceOf(connection: FastPathConnection): ReplaceAllowance };
  /** Memory for requests that wait for their quota. */
  readonly heldMessages: Semaphore;
  /** Server name and version, such as "millrace/0.1.0". */
  readonly server: string;
  /** Maximum bytes of unread responses before the connection is closed. */
  readonly unreadSizeMax: number;
  readonly count: ConnectionCounts;
  readonly log: DebugLog;
  routePortsFor(requests: RequestQueue): RoutePorts;
  onClosed(connection: Connection): void;
}

export interface ConnectionCounts {
  received(size: number): void;
  started(request: RequestName): void;
  failed(): void;
  closed(code: number): void;
}

/**
 * One WebSocket connection. Decodes its messages, passes them to the `Session` state machine and carries out the resulting
 * verdicts.
 */
export class Connection implements MessageContext, FlowOwner, Subscriber, Flushable, IdentityEvents, RequestSource {
  readonly protocol = 'websocket';
  readonly flow: Flow;
  readonly identity: ConnectionIdentity;
  readonly grants: ConnectionGrants;
  readonly subscriptions: ConnectionSubscriptions;
  readonly #socket: Socket;
  /** How the fast path names this connection, unless it is in-process. */
  readonly #native: FastPathConnection | undefined;
  readonly #ports: ConnectionPorts;
  readonly #session: Session;
  readonly #requests: RequestQueue;
  #responses: Uint8Array[] | undefined;
  #members: ConnectionMembers | undefined;
  #queues: ConnectionQueues | undefined;
  /** Created once the cluster has a quota. */
  #throttle: MessageThrottle | undefined;
  /** Releases the memory of a visitor's waiting requests, by request id. */
  #waiting: Map<number, () => void> | undefined;
  /** Lets the transport deliver the messages that follow Hello. Set during the login. */
  #readOn: (() => void) | undefined;
  #isClosedByNode = false;
  client: string | undefined;

  constructor(socket: Socket, ports: ConnectionPorts) {
    this.#socket = socket;
    this.#ports = ports;
    this.#session = new Session(ports.operations.limits, ports.operations.clock.monotonicMs());
    this.#requests = new RequestQueue(ports.scheduler, this);
    this.identity = new ConnectionIdentity(ports.operations, socket.transport, this);
    this.#native = socket.fastPath && { protocol: 'websocket', number: socket.fastPath.number };
    const principalOf = () => (this.#session.isOpen ? this.identity.caller.principal : undefined);
    this.grants = this.#native === undefined ? noGrants : ports.fastPath.grants.of(this.#native, principalOf);
    this.flow = new Flow(socket, this);
    this.subscriptions = new ConnectionSubscriptions(ports.subscriptions, this.flow, this);
    ports.subscriptions.sendBudget.open(this.flow);
  }

  get subject(): string | undefined {
    return this.principal.subject;
  }

  get visitor(): string | undefined {
    return this.principal.visitor && this.#requests.sender;
  }

  get paceMs(): number {
    return this.principal.visitor ? visitorPaceMs(this.#ports) : 0;
  }

  get subscriptionsMax(): number {
    return this.#session.limits.subscriptionsMax;
  }

  get principalName(): string | undefined {
    return this.#session.isOpen ? this.identity.caller.principal.name : undefined;
  }

  get operations(): Operations {
    return this.#ports.operations;
  }

  get tables(): Tables {
    return this.#ports.tables;
  }

  /** Created on first use, because most connections have no group members. */
  get members(): ConnectionMembers {
    this.#members ??= new ConnectionMembers(this.#ports.members, (memberId, event) =>
      this.#send(wireMemberEvent(memberId, event)),
    );
    return this.#members;
  }

  get queues(): ConnectionQueues {
    this.#queues ??= new ConnectionQueues(this.#ports.members, this.operations, (memberId) =>
      this.#send({ groupHeartbeatDue: { memberId } }),
    );
    return this.#queues;
  }

  get transport(): ClientTransport {
    return this.#socket.transport;
  }

  onMessage(bytes: Uint8Array, isBinary: boolean, buffer?: ReceiveBuffer): void {
    if (!this.#session.isClosing) {
      this.#ports.count.received(bytes.length);
      if (!isBinary) this.#applyVerdict(this.#session.onText());
      else if (bytes.length > this.#session.messageSizeMax) this.#applyVerdict(this.#session.onTooLarge(bytes.length));
    }
    this.#requests.submit(bytes, buffer && !this.#session.isOpen ? this.#untilLoggedIn(buffer) : buffer);
  }

  /**
   * Before a login, the transport delivers one message at a time. Hello counts as done only when its login has ended, so the
   * requests behind it stay unread in the socket, or in a receive buffer under the limits of native/src/net/login.rs.
   */
  #untilLoggedIn(buffer: ReceiveBuffer): ReceiveBuffer {
    const done = () => {
      if (this.#session.isLoggingIn && !this.flow.isClosed) this.#readOn = done;
      else buffer.done?.();
    };
    return { release: () => buffer.release(), done };
  }

  #resumeReading(): void {
    const readOn = this.#readOn;
    this.#readOn = undefined;
    readOn?.();
  }

  /** Counts a frame that quotas never delay, such as a ping or a rejected request, and closes a visitor that sends too many. */
  onUndelayed(size: number): void {
    const messages = this.meter?.visitor?.messages;
    if (messages === undefined || messages.tryTake(1 + (size >> 10))) return;
    // Logins count against the same limit, so overdrawing it keeps the visitor from logging in again at once.
    messages.charge(messages.capacity);
    this.operations.quotaEnforcer.count.rejected('request_percentage');
    this.abort(flooding);
  }

  afterMessages(callback: () => void): void {
    this.#requests.whenEmpty(callback);
  }

  #reportSlowPathState(): void {
    this.#socket.fastPath?.setSlowPathState(this.#session.slowPathState);
  }

  // Implementation of `RequestSource`.

  get principal(): Principal {
    return this.identity.caller.principal;
  }

  get meter(): ClientMeter | undefined {
    return this.#throttle?.quota.meter;
  }

  get isExempt(): boolean {
    return this.transport.isInProcess === true;
  }

  decode(bytes: Uint8Array, elementsMax: number): DecodedRequest {
    const decoded = decodeClientMessage(bytes, elementsMax);
    const json = decoded.ok && decoded.value.body === 'admin' ? decoded.value.admin.json : undefined;
    const elementsCount = decoded.elementsCount + (json ? measureJson(json, elementsMax).elementsCount + (json.length >> 8) : 0);
    const start = () => {
      const { settings } = this.#ports.scheduler;
      if (elementsCount > elementsMax) this.abort({ error: 'limit-exceeded', message: tooManyElements(elementsMax, settings) });
      else if (decoded.ok) this.#onDecoded(decoded.value, bytes);
      else this.#applyVerdict(this.#session.onMalformed(decodeErrorMessages[decoded.error]));
      this.#reportSlowPathState();
    };
    return { elementsCount, start };
  }

  abort(failure: Failure): void {
    const { host: address, name: principal, subject } = this.principal;
    const reason = failure.message ?? failure.error;
    if (!this.#session.isClosing) this.#ports.log.info({ address, principal, subject, reason }, 'WebSocket connection closed');
    this.#applyVerdict(this.#session.onAborted(failure));
  }

  #onDecoded(message: ClientMessage, bytes: Uint8Array): void {
    const { requestId, body } = message;
    const version = body === 'hello' ? message.hello.version : undefined;
    const fastPath = this.#socket.fastPath?.inFlight(requestId);
    const incoming = { requestId, body, size: bytes.length, version, fastPath };
    const verdict = this.#session.onMessage(incoming, this.operations.clock.monotonicMs());
    if (verdict.do === 'begin') this.#admit(message as Request, bytes);
    else if (verdict.do === 'welcome' && body === 'hello') this.#logIn(requestId, message.hello);
    else if (verdict.do === 'reject') this.#send({ requestId, error: wireError(verdict.failure) });
    else this.#applyVerdict(verdict);
    if (verdict.do === 'reject') this.onUndelayed(bytes.length);
  }

  #admit(message: Request, bytes: Uint8Array): void {
    const byteQuota = message.body === 'admin' ? quotaOfOperation(message.admin.operation, message.admin.json) : undefined;
    const verdict = this.#throttle?.admit(message.body, message.requestId, bytes, byteQuota) ?? 'start';
    if (verdict === 'start' || verdict === 'exempt') watchRequest(this.#dispatch(message));
    else if (verdict !== 'held') this.fail(message.requestId, verdict);
    if (verdict !== 'start' && verdict !== 'held') this.onUndelayed(bytes.length);
  }

  #startHeld(bytes: Uint8Array): unknown {
    if (this.flow.isClosed || this.#session.isClosing) return;
    const decoded = decodeClientMessage(bytes);
    return decoded.ok ? this.#dispatch(decoded.value as Request) : undefined;
  }

  /** Returns an error if the client has too many connections, which cannot be the case if this one `isOpen` already. */
  #applyQuotas(isOpen: boolean): Failure | undefined {
    const { quotaEnforcer, clock } = this.operations;
    if (!quotaEnforcer.isActive || this.flow.isClosed || this.transport.isInProcess) return undefined;
    const quota = new ConnectionQuota(quotaEnforcer, this.#native && this.#ports.fastPath.allowanceOf(this.#native));
    this.#throttle = new MessageThrottle(quota, {
      clock,
      count: quotaEnforcer.count,
      reserve: (size) => this.#reserveHeld(size),
      run: (work) => this.#requests.run(work),
      start: (bytes) => this.#startHeld(bytes),
      onWritable: () => this.onWritable(),
    });
    this.flow.quota = this.#throttle;
    const isAdmitted = quota.identify(this.identity.caller.principal, this.client ?? '', isOpen);
    this.onWritable();
    if (!isAdmitted) return tooManyConnections;
    // A token without a subject may be shared by many pages behind one address, so its logins are not counted.
    const messagesCount = this.identity.caller.principal.subject === undefined ? 0 : messagesPerLogin;
    return quota.meter?.visitor?.messages.tryTake(messagesCount) === false ? flooding : undefined;
  }

  #reserveHeld(size: number): (() => void) | undefined {
    const { heldMessages } = this.#ports;
    if (this.principal.visitor !== undefined) return this.#requests.tryReserveWaiting(size);
    return heldMessages.tryReserve(size) ? () => heldMessages.release(size) : undefined;
  }

  onQuotasChanged(): void {
    if (this.#throttle !== undefined) this.#throttle.onQuotasChanged();
    else if (this.#session.isOpen) this.#applyQuotas(true);
  }

  #dispatch(message: Request): unknown {
    this.#ports.count.started(message.body);
    if (this.principal.visitor !== undefined && waitingRequests.names.has(message.body)) {
      const release = this.#requests.tryReserveResult(waitingRequests.size);
      if (release === undefined) return this.fail(message.requestId, tooManyWaiting);
      this.#requests.chargeTime(waitingRequests.costMs);
      this.#waiting = (this.#waiting ?? new Map()).set(message.requestId, release);
    }
    return dispatchRequest(this, message, this.#accessFor(message.body));
  }

  #accessFor(request: string): Access {
    const { principal } = this.identity.caller;
    return new Access(this.operations, { principal, protocol: 'websocket', request, clientId: this.client });
  }

  #logIn(requestId: number, { client, credentials, features }: Hello): void {
    this.client = clientName(client);
    const shared = supportedFeatures.filter((feature) => features.includes(feature));
    this.identity.logIn(credentials, (failure) => {
      const { visitor } = this.identity.caller.principal;
      const limits = visitor && visitorLimitsOf(this.operations.limits, visitor);
      this.#applyVerdict(this.#session.onLogin(failure ?? this.#applyQuotas(false) ?? this.#countAsClient(), limits));
      if (!this.#session.isOpen || this.flow.isClosed) return;
      // A message that is slightly too large still arrives, and gets an error that names the limit.
      if (limits !== undefined) this.#socket.limitVisitor?.(2 * limits.messageSizeMax);
      this.#welcome(requestId, shared);
      this.#reportSlowPathState();
      this.#resumeReading();
    });
  }

  #countAsClient(): Failure | undefined {
    if (this.flow.isClosed || this.#socket.onLogin?.(isUntrusted(this.operations, this.identity.caller.principal)) !== false)
      return undefined;
    return {
      error: 'overloaded',
      message: 'the node has reached connections-max or connections-per-address-max; retry later, or use another node',
    };
  }

  onAclsChanged(): void {
    this.subscriptions.revoke((topic, filter, isCurrent) => this.#accessFor('subscribe').recheck(topic, filter, isCurrent));
    this.#members?.revoke((join) => this.#accessFor('joinGroup').checkAll(toJoinGroup(join)));
    this.#queues?.revoke((join) => this.#accessFor('joinQueue').checkAll(toJoinQueue(join)));
  }

  onSessionEnded(failure: Failure): void {
    this.grants.revoke();
    this.#applyVerdict(this.#session.onAborted(failure));
  }

  #welcome(requestId: number, features: readonly string[]): void {
    const { operations, server, log } = this.#ports;
    log.debug({ client: this.client }, 'WebSocket client sent hello');
    const { view } = operations.routing;
    // Spreads come last. A property after one would give each message its own hidden class in V8, which slows down encoding.
    const welcome = {
      version: protocolVersion,
      server,
      clusterId: view.clusterId,
      nodeId: view.nodeId,
      features,
      limits: { paceMs: this.paceMs, ...this.#session.limits },
      identity: this.identity.description,
      nowMs: operations.clock.wallMs(),
      isTimeUnconfirmed: !isTimeConfirmed(operations.clock),
      ...operations.leaders.reachability,
    };
    this.#send({ requestId, welcome });
  }

  onDrain(): void {
    this.#ports.subscriptions.sendBudget.onDrain(this.flow);
  }

  onFull(): void {
    this.#ports.subscriptions.sendBudget.refresh(this.flow);
  }

  onFastPathBacklog(): void {
    this.onFull();
    this.#closeIfUnread();
  }

  onWritable(): void {
    this.subscriptions.onWritable();
  }

  onStalled(): void {
    this.#isClosedByNode = true;
    const text = 'closing WebSocket connection: the client is not reading, and other connections are waiting for send memory';
    this.#ports.log.info({ address: this.#socket.address, principal: this.principalName, subject: this.subject }, text);
    this.#ports.scheduler.ports.count.budgetFull('unsent');
  }

  onTransportClose(code: number): void {
    this.#isClosedByNode = true;
    this.#ports.count.closed(code);
    const text = 'closing WebSocket connection: not enough memory for fragmented messages or partially received frames';
    if (code === closeCodes.tryLater) this.#ports.log.info({ address: this.#socket.address }, text);
  }

  /** Called when the socket has closed, from either side. Nothing more is sent. */
  onClosed(): void {
    if (this.flow.isClosed) return;
    this.flow.isClosed = true;
    this.#requests.close();
    this.#resumeReading();
    this.identity.close();
    // The subscriptions return their unused allowance to the quota.
    this.subscriptions.close();
    this.#throttle?.close();
    this.#members?.close(!this.#isClosedByNode);
    this.#queues?.close();
    this.#ports.subscriptions.sendBudget.close(this.flow);
    this.#ports.onClosed(this);
  }

  /** Enforces the timeouts, and returns the earliest time at which one can next expire. */
  onTime(nowMs: number): number {
    this.#applyVerdict(this.#session.onTime(nowMs, () => this.#socket.lastReceivedMs?.() ?? 0));
    return this.#session.isOpen ? this.#session.idleAtMs : nowMs;
  }

  /**
   * Whether a stopping node tells this client to reconnect elsewhere before it ends any other work. That applies to visitors,
   * and to subscribers with no request in flight. Members of consumer groups and share groups (queues) always stay.
   */
  get movesEarly(): boolean {
    if (this.transport.isInProcess || this.#members !== undefined || this.#queues !== undefined) return false;
    return this.principal.visitor !== undefined || (!this.subscriptions.isEmpty && !this.hasRequests);
  }

  /** Announces shutdown to the client. In-flight requests still get responses. */
  sendGoodbye(reason: string, reconnectAfterMs: number): void {
    if (this.#session.isClosing || this.#session.isDraining) return;
    for (const { requestId } of this.#throttle?.takeHeld() ?? []) this.fail(requestId, { error: 'shutting-down' });
    this.#send({ goodbye: { reason, reconnectAfterMs } });
    this.#session.onGoodbye();
    this.#reportSlowPathState();
  }

  closeForRestart(): void {
    this.#applyVerdict(this.#session.onShutdown());
  }

  get hasRequests(): boolean {
    return this.#session.requestsCount > 0;
  }

  /** Responds to a produce request that the fast path started and rejected. */
  onFastPathRejection(requestId: number, results: readonly AppendResult[]): void {
    // The session does not know this request, and may have another with the same id.
    this.#queueResponse(requestId, { produce: { results: results.map(wireResult) } });
  }

  #onResponded(requestId: number): void {
    this.#session.onResponded(requestId);
    this.#waiting?.get(requestId)?.();
    if (this.#waiting?.delete(requestId) && this.#waiting.size === 0) this.#waiting = undefined;
    this.#reportSlowPathState();
  }

  // Implementation of `MessageContext`.

  routeContextFor(operation: string) {
    return {
      ...this.#ports.routePortsFor(this.#requests),
      requests: this.#requests,
      caller: this.identity.caller,
      access: this.#accessFor(operation),
      rejection: undefined,
      transport: this.transport,
      host: '',
      isAbandoned: () => this.flow.isClosed,
    };
  }

  chargeSent(size: number, scannedSize: number): void {
    this.#throttle?.chargeSent(size, scannedSize);
  }

  canSend(size: number): boolean {
    return this.#ports.subscriptions.sendBudget.canSendResponse(this.flow, size);
  }

  respond(requestId: number, reply: Draft<ServerMessage>): void {
    this.#onResponded(requestId);
    this.#queueResponse(requestId, reply);
  }

  #queueResponse(requestId: number, reply: Draft<ServerMessage>): void {
    if (this.flow.isClosed || this.#session.isClosing) return;
    const frame = encodeReply(requestId, reply);
    if (this.#throttle !== undefined && 'acquire' in reply) this.#throttle.chargeSent(frame.length);
    if (this.#responses !== undefined) this.#responses.push(frame);
    else {
      this.#responses = [frame];
      this.#ports.responses.add(this);
    }
  }

  respondImmediately(requestId: number, reply: Draft<ServerMessage>): void {
    this.#onResponded(requestId);
    this.#sendFrame(frameOf(encodeReply(requestId, reply)));
  }

  flush(): void {
    const responses = this.#responses;
    this.#responses = undefined;
    if (responses === undefined || this.flow.isClosed) return;
    const { sendBudget } = this.#ports.subscriptions;
    for (const { length } of responses) sendBudget.recordBuffered(this.flow, length);
    this.#socket.sendAll(responses);
    sendBudget.refresh(this.flow);
    this.#closeIfUnread();
  }

  fail(requestId: number, failure: Failure): void {
    this.#ports.count.failed();
    this.respond(requestId, { error: wireError(failure) });
  }

  respondWithBatches(requestId: number, reply: Draft<FetchResponse>, batches: Batches | undefined): void {
    if (batches === undefined) this.respond(requestId, { fetch: reply });
    else if (!this.canSend(batches.size)) this.fail(requestId, tooMuchUnread);
    else {
      this.#onResponded(requestId);
      this.#throttle?.chargeSent(batches.size);
      this.#sendFrame(withBatches(fetchReplyFrame(requestId, reply, batches.size), batches));
    }
  }

  onEvent(event: SubscriberEvent): void {
    const [{ partition, detail }, topic] = [event, this.subscriptions.find(event.subscriptionId)?.name ?? ''];
    const { name: client, visitor } = this.identity.caller.principal;
    // `onUnread` tells the operator that records were deleted unread. A visitor could fake that with an old offset.
    if (detail.kind === 'offset-out-of-range' && !visitor)
      this.operations.queueEvents.onUnread({ topic, partition, client }, detail.requested, detail.offset);
    const currentId = this.operations.routing.topic(topic)?.topicId;
    this.#send({ requestId: 0, event: wireEvent(event, currentId) });
  }

  #send(message: Draft<ServerMessage>): void {
    this.#sendFrame(frameOf(encodeServerMessage(message)));
  }

  #sendFrame(frame: Frame): void {
    if (this.flow.isClosed || this.#session.isClosing) return;
    this.#ports.subscriptions.sendBudget.send(this.flow, frame);
    this.#closeIfUnread();
  }

  #closeIfUnread(): void {
    if (this.flow.isBlocked && this.flow.charged > this.#ports.unreadSizeMax) this.#applyVerdict(this.#session.onUnread());
  }

  #applyVerdict(verdict: Verdict): void {
    if (verdict.do !== 'close' || this.flow.isClosed) return;
    this.#isClosedByNode = true;
    this.#requests.close();
    this.#ports.count.closed(verdict.code);
    const { error: reason, message } = verdict.failure;
    this.#ports.log.debug({ code: verdict.code, reason, message }, 'WebSocket connection closed');
    this.#flushBeforeClose();
    const error = wireError(verdict.failure);
    // Close the subscriptions first, so that no push follows the error.
    this.subscriptions.close();
    // If the client is not reading, a graceful close would hold its buffer until the transport times out.
    if (this.flow.isBlocked && terminateCodes.has(verdict.code)) {
      this.#socket.terminate();
      return;
    }
    this.#socket.send(frameOf(encodeServerMessage({ requestId: 0, error })));
    this.#socket.close(verdict.code, verdict.failure.error);
  }

  /** Sends the buffered responses, so that they precede the final error. */
  #flushBeforeClose(): void {
    if (this.#responses !== undefined) this.#socket.sendAll(this.#responses);
    this.#responses = undefined;
  }
}

/** Close codes for which a blocked connection is terminated without a closing handshake. */
const terminateCodes: ReadonlySet<number> = new Set([
  closeCodeOf('limit-exceeded'),
  closeCodeOf('idle'),
  closeCodeOf('session-ended'),
  closeCodeOf('no-controller'),
]);

const decodeErrorMessages = {
  malformed: 'not a valid protocol message',
  'limit-exceeded': `a message may have at most ${longStrings.countMax} strings of ${longStrings.lengthMin} characters or more`,
  'number-too-large': 'offsets, sizes and times must be below 2^53',
} as const;
