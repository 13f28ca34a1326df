import { newPage, type Page } from '../metrics/page.js';
import type { MetricsRegistry } from '../metrics/registry.js';
import type { GroupCoordinator } from '../model/group-ports.js';
import type {
  Batches,
  CivilClock,
  ClusterCommands,
  ClusterWatch,
  ConnectionUse,
  CopyInto,
  DebugLog,
  Guests,
  HeldPiece,
  NodeCommands,
  NodeView,
  RecordWork,
  ShardPort,
} from '../model/ports.js';
import type { Result } from '../model/result.js';
import { withLeases } from '../ring/link/held.js';
import { Room } from '../ring/room.js';
import { GatewayCounts } from './counts.js';
import { type Deadline, Deadlines } from './deadlines.js';
import { Admission } from './http/admission.js';
import { Http } from './http/http.js';
import type { HttpReply, HttpRequest } from './http/message.js';
import type { RecordViews, StaticFiles } from './http/ports.js';
import { type DoorSockets, KafkaDoor } from './kafka/door.js';
import { ExpressRequests } from './kafka/express.js';
import { noSecurity } from './kafka/no-security.js';
import { Measures } from './measures.js';
import { gatewayProbe } from './probe.js';
import { Routing, type Served } from './routing.js';
import type { GatewaySettings } from './settings.js';
import { ShardCalls } from './shard-calls.js';
import { Framer } from './subscriptions/framer.js';
import { Outflow } from './subscriptions/outflow.js';
import { Subscriptions } from './subscriptions/subscriptions.js';
import { Tails } from './tails.js';
import { TrafficLook } from './traffic.js';
import { Fetch } from './verbs/fetch.js';
import { Gather } from './verbs/gather.js';
import { Groups } from './verbs/groups.js';
import { MissingTopics } from './verbs/missing-topics.js';
import { Produce } from './verbs/produce.js';
import type { Verbs } from './verbs/verbs.js';
import { Answers } from './websocket/answers.js';
import { Connection, type ConnectionPorts, type Socket } from './websocket/connection.js';
import type { Entrance, EntrancePorts } from './websocket/entrance.js';
import { lentSizeMin, WebSocketDoor, type WebSocketSockets } from './websocket/native/door.js';
import { Server } from './websocket/server.js';

export interface GatewayPorts {
  /** By the numbers that routes name. */
  readonly shards: readonly ShardPort[];
  /** Of groups; by the same numbers. */
  readonly coordinators: readonly GroupCoordinator[];
  readonly commands: ClusterCommands;
  readonly nodeCommands: NodeCommands;
  readonly log: DebugLog;
  readonly cluster: ClusterWatch;
  readonly node: NodeView;
  readonly clock: CivilClock;
  readonly copy: CopyInto;
  readonly recordWork: RecordWork;
  readonly guests: Guests;
  readonly records: RecordViews;
  readonly files: StaticFiles;
  /** Of the whole node: the gateway adds its own page and answers /metrics from it. */
  readonly metrics: MetricsRegistry;
  readonly page?: Page;
  /** Sockets of the Kafka protocol; whoever gives them takes turns with `door`. */
  readonly kafka?: DoorSockets;
  /** Sockets for WebSockets; whoever gives them takes turns with `webSockets`. Absent: the library has its own. */
  readonly webSockets?: WebSocketSockets;
  /** A fault of our own. The process must end: half a broker is worse than none. */
  readonly onFault: (error: unknown) => void;
}

const sweepMs = 1_000;
/** Of one answer to a Kafka client. */
export const gatherAnswerMax = 8 << 20;
const frameHeadMax = 256;
/** A message that is only a little too large is told so before its connection is closed. */
export const receivedSizeMax = (messageSizeMax: number) => messageSizeMax + 1024 * 1024;
/** Up to so many live subscribers of a partition are sent to one by one. */
const directMax = 2;

/** Lives on: a gateway thread. The island's entry: everything else of it is made here. */
export class Gateway implements Deadline {
  /** For the other doors of this thread. */
  readonly verbs: Verbs;
  readonly #settings: GatewaySettings;
  readonly #ports: GatewayPorts;
  readonly #deadlines: Deadlines;
  readonly #shards: readonly ShardCalls[];
  readonly #tails = new Tails();
  readonly #outflow: Outflow;
  readonly #subscriptions: Subscriptions;
  readonly #connectionPorts: ConnectionPorts;
  readonly #connections = new Set<Connection>();
  readonly #counts: GatewayCounts;
  readonly #entrance: Entrance;
  /** Where its sockets are our own. */
  readonly webSockets: WebSocketDoor | undefined;
  readonly #http: Http;
  readonly #admission: Admission;
  readonly #fetch: Fetch;
  readonly #gather: Gather;
  readonly #gatherRoom: Room;
  readonly door: KafkaDoor | undefined;
  readonly #traffic: TrafficLook;
  readonly #measures: Measures;
  #isDraining = false;
  #isClosed = false;

  constructor(settings: GatewaySettings, ports: GatewayPorts) {
    this.#settings = settings;
    this.#ports = ports;
    const page = ports.page ?? newPage(gatewayProbe);
    ports.metrics.add(page);
    this.#counts = new GatewayCounts(page);
    this.#deadlines = new Deadlines(ports.clock);
    const calls = { sizeMax: settings.waitingSizeMax, countMax: settings.waitingCallsMax };
    this.#shards = ports.shards.map((shard) => new ShardCalls(shard, calls));
    const routing = new Routing(ports.cluster, this.#shards);
    this.#outflow = new Outflow(outflowSettings(settings), ports.clock, this.#deadlines);
    this.#subscriptions = this.#makeSubscriptions(
      routing,
      new Framer((served, batches, done) => this.#readAgain(served, batches, done)),
    );
    this.#fetch = new Fetch({ routing, tails: this.#tails, deadlines: this.#deadlines, waitingMax: settings.waitingFetchesMax });
    this.#gatherRoom = new Room(settings.gatherSizeMax);
    this.#gather = new Gather({
      tails: this.#tails,
      deadlines: this.#deadlines,
      room: this.#gatherRoom,
      sizeMax: Math.min(gatherAnswerMax, settings.gatherSizeMax / 4),
      waitingMax: settings.waitingFetchesMax,
      mayLend: settings.sendsFiles,
    });
    const verbs = this.#makeVerbs(routing);
    this.verbs = verbs;
    this.#connectionPorts = {
      verbs,
      subscriptions: this.#subscriptions,
      answers: new Answers(),
      server: `millrace/${ports.node.version}`,
      unreadSizeMax: settings.unreadSizeMax,
      count: this.#counts,
      log: ports.log,
      onClosed: (connection) => {
        if (this.#connections.delete(connection)) ports.guests.leave();
      },
    };
    this.door = this.#makeDoor(verbs);
    this.#admission = new Admission(settings);
    this.#http = new Http({ verbs, settings, ports, admission: this.#admission, beforeMetrics: () => this.#measureNow() });
    this.webSockets = ports.webSockets && this.#makeDoorOfSockets(ports.webSockets);
    this.#entrance = this.webSockets ?? this.#makeServer();
    this.#traffic = new TrafficLook(ports.clock, () => [this.door, this.webSockets].filter((door) => door !== undefined));
    this.#measures = new Measures({
      counts: this.#counts,
      shards: this.#shards,
      door: this.door,
      isFallback: ports.kafka?.net.fallbackReason !== undefined,
      entrance: this.#entrance,
      outflow: this.#outflow,
      subscriptions: this.#subscriptions,
      fetch: this.#fetch,
      gather: this.#gather,
      connectionsCount: () => this.#connections.size,
    });
    ports.cluster.onChange((changed) => {
      if (!this.#isClosed) this.#subscriptions.onTopicsChanged(changed.map(({ name }) => name));
    });
  }

  /** The port that it listens on, or why there is none. */
  async listen(): Promise<Result<number, string>> {
    const port = await this.#entrance.listen();
    if (port.ok) this.#deadlines.add(sweepMs, this);
    return port;
  }

  /** What its heaviest connections move in the next second. */
  lookAtTraffic(): Promise<readonly ConnectionUse[]> {
    return this.#traffic.look();
  }

  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Takes no more connections and tells the others when to come back; then waits for answers that are owed, to requests of either
   * protocol. True: all were given; false: some are still owed after this time.
   */
  async drain(reason: string, options: { readonly reconnectAfterMs: number; readonly waitMs: number }): Promise<boolean> {
    this.#isDraining = true;
    this.#entrance.drain(options.reconnectAfterMs);
    for (const connection of [...this.#connections]) connection.sayGoodbye(reason, options.reconnectAfterMs);
    this.door?.drain();
    this.#fetch.answerAll();
    this.#gather.answerAll();
    const endMs = this.#ports.clock.monotonicMs() + options.waitMs;
    while (this.#owes() && this.#ports.clock.monotonicMs() < endMs) {
      await new Promise<void>((resolve) => void this.#ports.clock.after(5, resolve));
    }
    return !this.#owes();
  }

  /** Something of the node has changed that stands against writing, or stood. */
  onConditionChanged(): void {
    const refusal = this.#ports.node.produceRefusal();
    this.door?.express?.takeWrites(refusal === undefined);
    if (refusal !== undefined) for (const calls of this.#shards) calls.refuseAppends(refusal);
  }

  /** Ends all connections and lets go of the port. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const connection of [...this.#connections]) connection.closeForRestart();
    this.#entrance.close();
    this.door?.close();
    for (const connection of [...this.#connections]) connection.onClosed();
    this.#deadlines.close();
  }

  /** After `close`: what was said last has been read, or will not be. */
  async left(): Promise<void> {
    await this.#entrance.left?.();
  }

  /** Once in a while: who has been silent for too long. */
  onTime(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    for (const connection of [...this.#connections]) connection.onTime(nowMs);
    this.#entrance.onTime?.(nowMs);
    this.door?.endStalled();
    this.#tails.sweep();
    this.#measures.take();
    if (!this.#isClosed) this.#deadlines.add(sweepMs, this);
  }

  #measureNow(): void {
    this.#subscriptions.look();
    this.#measures.take();
  }

  #owes(): boolean {
    for (const connection of this.#connections) if (connection.hasRequests) return true;
    if ((this.door?.connectionsCount ?? 0) > 0) return true;
    return this.#entrance.hasRequests;
  }

  #makeSubscriptions(routing: Routing, framer: Framer): Subscriptions {
    const { limits, readsMax, partitionsPerConnectionMax } = this.#settings;
    return new Subscriptions({
      routing,
      tails: this.#tails,
      outflow: this.#outflow,
      deadlines: this.#deadlines,
      limits: {
        subscriptionsMax: limits.subscriptionsMax,
        partitionsMax: partitionsPerConnectionMax,
        creditMax: limits.creditMax,
        readsMax,
      },
      countCaughtUp: (size) => this.#counts.caughtUp.add(size),
      feeds: {
        frameSizeMax: limits.fetchSizeMax,
        directMax,
        frame: (served, batches, ends) => framer.push(served, batches, ends),
        publish: (channel, frame) => this.#entrance.publish(channel, frame),
        countPublished: (size, deliveries, pushes) => {
          this.#counts.pushed.add(size);
          this.#counts.publishes.add(pushes);
          this.#counts.deliveries.add(deliveries);
        },
        lender: this.#ports.webSockets?.express && {
          sizeMin: lentSizeMin,
          lend: (served, ...feed) => this.#tails.hasOneFollower(served) && this.webSockets?.lend(served, ...feed) === true,
          recall: (channel) => this.webSockets?.recall(channel),
        },
      },
    });
  }

  #makeVerbs(routing: Routing): Verbs {
    const { commands, nodeCommands, node, clock, coordinators, recordWork } = this.#ports;
    const { limits } = this.#settings;
    const missing = new MissingTopics(routing, commands, this.#settings.waitingSizeMax / 4);
    const count = this.#counts.produce;
    const deadlines = this.#deadlines;
    const { batchSizeMax } = limits;
    const produce = new Produce({ routing, missing, node, deadlines, batchSizeMax, clock, recordWork, count });
    const groups = new Groups({ routing, commands, coordinators });
    const counts = () => ({ connections: this.#connections.size, subscriptions: this.#subscriptions.count });
    return {
      routing,
      commands,
      nodeCommands,
      missing,
      produce,
      fetch: this.#fetch,
      gather: this.#gather,
      groups,
      node,
      clock,
      limits,
      counts,
    };
  }

  #makeDoor(verbs: Verbs): KafkaDoor | undefined {
    const { kafka, log } = this.#ports;
    const { kafka: settings } = this.#settings;
    if (kafka === undefined || settings === undefined) return undefined;
    const { listeners, roomSizeMax, burdenMax, fetchSessions } = settings;
    const { clock } = this.#ports;
    const fetchRoom = this.#gatherRoom;
    const { stallMsMin, limits } = this.#settings;
    const { cluster } = this.#ports;
    const { batchSizeMax } = limits;
    const countRefused = this.#counts.produce.refused;
    const express = kafka.express && new ExpressRequests({ ...kafka.express, cluster, batchSizeMax, countRefused });
    return new KafkaDoor({
      ...kafka,
      express,
      verbs,
      listeners: listeners.map(({ advertised }) => ({ advertised, authentication: noSecurity })),
      roomSizeMax,
      burdenMax,
      fetchSessions,
      fetchRoom,
      stallMsMin,
      clock,
      log,
      count: this.#counts.kafka,
    });
  }

  #readAgain(served: Served, { base, next, size }: Batches, done: (bytes: Uint8Array | undefined) => void): void {
    this.#gather.again(served, { base, next, size, pieces: [] }, (again) => {
      // Behind the turn of replies that brought it, which has a lease of its own (ts/ring/link/held.ts).
      queueMicrotask(() => {
        done(again && joined(again.pieces, size));
        again?.letGo();
      });
    });
  }

  #makeServer(socketPath?: string): Server {
    const { copy } = this.#ports;
    const frameSizeMax = this.#settings.limits.fetchSizeMax + frameHeadMax;
    return new Server(this.#entrancePorts(), { copy, frameSizeMax, ...(socketPath === undefined ? {} : { socketPath }) });
  }

  #makeDoorOfSockets(sockets: WebSocketSockets): WebSocketDoor {
    const { messagesSizeMax, sendsFiles } = this.#settings;
    const { clock, log } = this.#ports;
    const http = this.#makeServer(sockets.socketPath);
    return new WebSocketDoor(this.#entrancePorts(), {
      ...sockets,
      http,
      roomSizeMax: messagesSizeMax,
      mayLend: sendsFiles,
      countRefused: this.#counts.produce.refused,
      guests: this.#ports.guests,
      clock,
      log,
    });
  }

  #entrancePorts(): EntrancePorts {
    const { host, port, limits, bodySizeMax, bodiesSizeMax } = this.#settings;
    return {
      host,
      port,
      messageSizeMax: receivedSizeMax(limits.messageSizeMax),
      bodySizeMax,
      bodiesSizeMax,
      idleMsMax: limits.idleMsMax * 2,
      admit: (name, origin) => this.#admission.check(name, origin),
      open: (socket) => this.#open(socket),
      hasRoom: () => !this.#isDraining && this.#ports.guests.hasRoom(),
      serve: (request) => this.#serve(request),
      refused: ({ by, reason, address }) => {
        this.#counts.refused(by);
        this.#ports.log.info({ address, reason }, 'a connection or a request is refused');
      },
      onFeedWanted: (channel) => this.#subscriptions.onFeedWanted(channel),
      onFault: this.#ports.onFault,
    };
  }

  #open(socket: Socket): Connection | undefined {
    if (this.#isDraining || this.#isClosed || !this.#ports.guests.enter()) return undefined;
    const connection = new Connection(socket, this.#connectionPorts);
    this.#connections.add(connection);
    this.#counts.opened.add();
    return connection;
  }

  async #serve(request: HttpRequest): Promise<HttpReply> {
    const reply = await this.#http.serve(request);
    this.#counts.http(reply.status);
    return reply;
  }
}

function outflowSettings({ unsentSizeMax, stallMsMin, unreadSizeMax }: GatewaySettings) {
  return { sizeMax: unsentSizeMax, roundSizeMax: 64 * 1024, stallMsMin, unreadSizeMax };
}

/** Undefined: some of them have left memory just now. */
function joined(pieces: readonly HeldPiece[], size: number): Uint8Array | undefined {
  const bytes = new Uint8Array(size);
  let at = 0;
  withLeases(pieces, () => {
    for (const piece of pieces) {
      const found = piece.bytes();
      if (found === undefined) return;
      bytes.set(found, at);
      at += found.length;
    }
  });
  return at === size ? bytes : undefined;
}
