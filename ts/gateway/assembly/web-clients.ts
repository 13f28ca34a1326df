import type { MessagePort } from 'node:worker_threads';
import { sleep } from '@millrace/common/async';
import { isTimeConfirmed } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import { networkOf } from '@millrace/protocol/security/host';
import type { ClientTransport } from '../../model/config/listeners.js';
import { Admission } from '../http/admission.js';
import { HttpHandler } from '../http/http.js';
import type { HttpRequest, HttpResponse } from '../http/message.js';
import type { KafkaFastPath } from '../kafka/fast-path.js';
import { Members } from '../members/members.js';
import { receivedSizeMax } from '../settings.js';
import { ClientAddresses, tooManyFromAddress } from '../sockets/client-addresses.js';
import type { Tables } from '../tables/tables.js';
import { Connection, type ConnectionPorts, type Socket, visitorPaceMs } from '../websocket/connection.js';
import { acceptInProcess } from '../websocket/in-process.js';
import type { UpgradeRejection, WebSocketListenerPorts } from '../websocket/listener.js';
import { NativeWebSocketServer } from '../websocket/native/server.js';
import { ResponseBatcher } from '../websocket/response-batcher.js';
import type { ServerContext } from './servers.js';

/**
 * The pace of `handOver`, in which a stopping thread sends each client a Goodbye message that tells it to connect to another
 * node. `movingMax` clients move at once, so they leave as fast as the other nodes admit them. If that is slow, Goodbyes are sent
 * anyway, within `msPerClient` for each client and `spreadMsMax` in all: 1,000 clients all get theirs within 4 s. The thread then
 * serves the remaining clients until none has left for `quietMs`, or longer if there were many, but for at most `msMax` from the
 * start. `quietMs` leaves time for a lost SYN, or for a proxy that gives up on one node after a second.
 */
const handover = { movingMax: 64, msPerClient: 4, spreadMsMax: 8_000, quietMs: 2_000, msMax: 11_000, pollMs: 10 };

/** Serves the WebSocket and HTTP clients of one gateway, which share its listeners. Owns the open WebSocket connections. */
export class WebClients {
  readonly server: NativeWebSocketServer;
  readonly #context: ServerContext;
  readonly #http: HttpHandler;
  readonly #addresses: ClientAddresses;
  readonly #connectionPorts: ConnectionPorts;
  /** Each connection, with the second in which its timeouts are next checked. */
  readonly #connections = new Map<Connection, number>();
  /** The same by second, so that a sweep does not touch every connection. */
  readonly #checks = new Map<number, Set<Connection>>();
  #isAccepting = true;

  constructor(context: ServerContext, tables: Tables, fastPath: KafkaFastPath, beforeMetrics: () => void) {
    const { settings, ports, metrics, deadlines, operations, scheduler } = context;
    const { clock, log } = ports;
    const { subscriptions } = tables;
    this.#context = context;
    this.#addresses = new ClientAddresses(ports.connectionLimiter);
    this.#connectionPorts = {
      operations,
      scheduler,
      fastPath,
      heldMessages: new Semaphore(settings.waitingSizeMax),
      subscriptions,
      tables,
      members: new Members(
        { groupRouting: operations.groupRouting, deadlines, clock },
        { perConnectionMax: settings.limits.subscriptionsMax, totalMax: settings.membersMax },
      ),
      routePortsFor: (requests) => this.#http.portsFor(requests),
      responses: new ResponseBatcher(),
      server: `millrace/${ports.node.version}`,
      unreadSizeMax: settings.unreadSizeMax,
      count: metrics,
      log,
      onClosed: (connection) => {
        const { transport } = connection;
        this.#checks.get(this.#connections.get(connection) ?? 0)?.delete(connection);
        if (this.#connections.delete(connection) && !transport.isInProcess) this.#addresses.leaveForwarded(transport);
      },
    };
    const admission = new Admission(settings, () => operations.routing.view.nodes);
    this.#http = new HttpHandler({ operations, settings, ports, admission, tables, scheduler, beforeMetrics });
    this.server = new NativeWebSocketServer(this.#listenerPorts(admission), {
      ...ports.webSockets,
      library: ports.library,
      oversizeMemoryMax: settings.messagesSizeMax,
      onCursorEvents: () => subscriptions.cursors.handleEvents(),
      countRejected: metrics.produce.rejected,
      clock,
      log,
    });
    this.reportStatus();
    operations.quotaEnforcer.onChange(() => {
      for (const connection of [...this.#connections.keys()]) connection.onQuotasChanged();
    });
  }

  get connectionsCount(): number {
    return this.#connections.size;
  }

  get hasGroupMembers(): boolean {
    return this.#connectionPorts.members.count > 0;
  }

  get hasRequests(): boolean {
    for (const connection of this.#connections.keys()) if (connection.hasRequests) return true;
    return this.server.hasRequests;
  }

  async serve(request: HttpRequest): Promise<HttpResponse> {
    const reply = await this.#http.serve(request);
    this.#context.metrics.http(reply.status);
    return reply;
  }

  /** Serves one of the node's services, which the connection limits do not apply to. */
  acceptInProcess(port: MessagePort): void {
    acceptInProcess(port, this.#context.ports.copy, (socket) => this.#addConnection(socket));
  }

  /** Enforces the timeouts. */
  onTime(nowMs: number): void {
    for (const [second, connections] of [...this.#checks].filter(([second]) => 1000 * second <= nowMs)) {
      this.#checks.delete(second);
      for (const connection of connections) {
        if (!this.#connections.has(connection)) continue;
        const nextMs = connection.onTime(nowMs);
        if (this.#connections.has(connection)) this.#checkAt(nextMs, connection);
      }
    }
    this.server.onTime(nowMs);
    this.reportStatus();
  }

  #checkAt(dueMs: number, connection: Connection): void {
    const second = Math.floor(dueMs / 1000);
    this.#connections.set(connection, second);
    this.#checks.getOrInsertComputed(second, () => new Set()).add(connection);
  }

  /** Gives native code the node's current status, which it includes when it responds to a client's ping. */
  reportStatus(): void {
    const { operations, ports } = this.#context;
    const { isIsolated, hasUnreachableLeader } = operations.leaders.reachability;
    const { binding } = ports.webSockets.fastPath.native;
    binding.setNodeStatus(
      isIsolated,
      hasUnreachableLeader,
      visitorPaceMs(this.#connectionPorts),
      !isTimeConfirmed(operations.clock),
    );
  }

  /** Closes all WebSocket connections except those of the node's own services. */
  endSessions(failure: Failure): void {
    for (const connection of [...this.#connections.keys()])
      if (!connection.transport.isInProcess) connection.onSessionEnded(failure);
  }

  /** Stops listening, and moves visitors and subscribers to other nodes. Each is served until it has a new connection. */
  async handOver(reason: string, reconnectAfterMs: number): Promise<void> {
    const { ports, operations } = this.#context;
    if (operations.routing.view.nodes.length < 2) return;
    this.#isAccepting = false;
    this.server.stopListening();
    const staying = [...this.#connections.keys()].filter(({ movesEarly }) => movesEarly);
    const count = staying.length;
    const spreadMs = Math.min(count * handover.msPerClient, handover.spreadMsMax);
    const startedMs = ports.clock.monotonicMs();
    let moving: Connection[] = [];
    let progressMs = 0;
    for (;;) {
      const elapsedMs = ports.clock.monotonicMs() - startedMs;
      const stayingMax = count * Math.max(0, 1 - elapsedMs / spreadMs);
      const before = moving.length;
      moving = moving.filter((connection) => this.#connections.has(connection));
      if (moving.length < before || staying.length > 0) progressMs = elapsedMs;
      while (staying.length > 0 && (moving.length < handover.movingMax || staying.length > stayingMax)) {
        const connection = staying.pop() as Connection;
        connection.sendGoodbye(reason, reconnectAfterMs);
        moving.push(connection);
      }
      const endMs = Math.min(progressMs + handover.quietMs + spreadMs / 4, handover.msMax);
      if (moving.length === 0 || elapsedMs > endMs) return;
      await sleep(ports.clock, handover.pollMs);
    }
  }

  drain(reason: string, reconnectAfterMs: number): void {
    this.#isAccepting = false;
    this.server.drain(reconnectAfterMs);
    for (const connection of [...this.#connections.keys()]) connection.sendGoodbye(reason, reconnectAfterMs);
  }

  close(): void {
    this.#isAccepting = false;
    for (const connection of [...this.#connections.keys()]) connection.closeForRestart();
    this.server.close();
    for (const connection of [...this.#connections.keys()]) connection.onClosed();
  }

  #listenerPorts(admission: Admission): WebSocketListenerPorts {
    const { settings, ports, metrics, operations, scheduler } = this.#context;
    const { listeners, limits, bodySizeMax, bodiesSizeMax } = settings;
    return {
      listeners,
      messageSizeMax: receivedSizeMax(limits.messageSizeMax),
      helloSizeMax: operations.limits.helloSizeMax,
      bodySizeMax,
      bodiesSizeMax,
      isSecured: operations.authorizer.isEnforced,
      idleMsMax: limits.idleMsMax * 2,
      admit: (name, origin, listener) => admission.check(name, origin, listener),
      open: (socket) => this.#open(socket),
      enter: (client) => this.#enter(client),
      addresses: this.#addresses,
      serve: (request) => this.serve(request),
      screen: (head) => this.#http.screen(head),
      elementQuotaOf: ({ host }) => scheduler.elementQuotaOf(networkOf(host)),
      rejected: ({ by, reason, address }) => {
        metrics.rejected(by);
        // A page retries, and is also rejected for each file that it loads. An address at its limit retries too.
        const onceKey =
          by === 'origin' || by === 'evicted' ? reason : by === 'too-many-per-address' ? `${by} ${address}` : undefined;
        ports.log.info({ address, reason }, 'connection or request rejected', onceKey);
      },
      countRejection: metrics.rejected,
      onException: (error, address) => scheduler.onException(error, { protocol: 'http', address }),
      onFault: ports.onFault,
    };
  }

  #enter(client: ClientTransport): UpgradeRejection | undefined {
    const status = '503 Service Unavailable';
    if (!this.#addresses.enterForwarded(client)) return { status, ...tooManyFromAddress };
    if (this.#isAccepting && this.#addresses.limiterOf(client).hasRoom()) return undefined;
    this.#addresses.leaveForwarded(client);
    return { status, by: 'too-many-connections', reason: 'the node is not accepting more connections' };
  }

  #open(socket: Socket): Connection | undefined {
    if (this.#context.operations.quotaEnforcer.admitsAddress(socket.transport.host)) return this.#addConnection(socket);
    this.#addresses.leaveForwarded(socket.transport);
    return undefined;
  }

  #addConnection(socket: Socket): Connection {
    const connection = new Connection(socket, this.#connectionPorts);
    this.#checkAt(0, connection);
    this.#context.metrics.each.connectionsOpened.add();
    return connection;
  }
}
