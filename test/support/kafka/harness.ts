import { failed, ok } from '@millrace/common/result';
import { Semaphore } from '@millrace/common/semaphore';
import type { DriveState } from '@millrace/protocol/admin/cluster-status';
import type { Failure } from '@millrace/protocol/errors';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { systemClock } from '../../../ts/broker/clock.js';
import { ViewWatch } from '../../../ts/broker/cluster-watch.js';
import { gatewaySettings } from '../../../ts/broker/config/gateway-settings.js';
import { planMemory } from '../../../ts/broker/config/memory.js';
import { KafkaListener } from '../../../ts/broker/kafka-listener.js';
import { type ShardSubsystem, startShard } from '../../../ts/broker/shard-subsystem.js';
import { openGatewayLinks } from '../../../ts/broker/threads/gateway-links.js';
import { portsOf } from '../../../ts/broker/threads/threads.js';
import { TickLoop } from '../../../ts/broker/threads/tick-loop.js';
import { type GatewayWiring, type ShardWiring, wire } from '../../../ts/broker/threads/wiring.js';
import { ControlPlane } from '../../../ts/cluster/control-plane.js';
import { singleNodeEvents, singleNodeOptions } from '../../../ts/cluster/single-node.fixture.js';
import { coordinatorDefaults } from '../../../ts/coordinator/groups/settings.js';
import { VisibleAssignment } from '../../../ts/gateway/authorization/visible-assignment.js';
import { handlers } from '../../../ts/gateway/kafka/apis/index.js';
import { anonymousIdentity } from '../../../ts/gateway/kafka/authentication.js';
import { decodeFrame, dispatch } from '../../../ts/gateway/kafka/dispatch.js';
import { FetchSession } from '../../../ts/gateway/kafka/fetch-session.js';
import type { FinishedResponse, Task } from '../../../ts/gateway/kafka/pipeline.js';
import { ShareSessionBudget, ShareSessions } from '../../../ts/gateway/kafka/share-sessions.js';
import { Fetch } from '../../../ts/gateway/operations/fetch.js';
import { GroupOffsets } from '../../../ts/gateway/operations/group-offsets.js';
import { GroupRouting } from '../../../ts/gateway/operations/group-routing.js';
import { Groups } from '../../../ts/gateway/operations/groups.js';
import { MissingTopics } from '../../../ts/gateway/operations/missing-topics.js';
import type { Operations } from '../../../ts/gateway/operations/operations.js';
import { RequestServers } from '../../../ts/gateway/operations/request-servers.js';
import { Shares } from '../../../ts/gateway/operations/shares.js';
import { Transactions } from '../../../ts/gateway/operations/transactions.js';
import { Routing } from '../../../ts/gateway/partitions/routing.js';
import { ProducerSequenceGuard } from '../../../ts/gateway/partitions/sequence-guard.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import type { GatewaySettings } from '../../../ts/gateway/settings.js';
import { QueueEvents } from '../../../ts/gateway/share/queue-events.js';
import { noGrants } from '../../../ts/gateway/sockets/fast-path-grants.js';
import { readBrokerConfig } from '../../../ts/model/config/broker-config-reader.js';
import { nodeSettings } from '../../../ts/model/config/node-settings.js';
import { topicDefaultsOf } from '../../../ts/model/config/topic-defaults.js';
import type { ShareHost } from '../../../ts/model/groups/share-records.js';
import type { ClusterWatch, SystemClock } from '../../../ts/model/ports.js';
import { noServices } from '../../../ts/model/services.js';
import { createConnectionLimiter } from '../../../ts/native/connection-limiter.js';
import { watchDoorbell } from '../../../ts/native/wakeup.js';
import { FakeGroupCluster } from '../fake-group-cluster.js';
import { quietAuthorization, quietTurns } from '../gateway/authorization.js';
import { keyReads } from '../gateway/key-reads.js';
import { localLeaders, quietFollowerReads } from '../gateway/local-leaders.js';
import { quietLoginOperations } from '../gateway/login.js';
import { newProduce } from '../gateway/produce-operation.js';
import { defaultSettings } from '../gateway/settings.js';
import { openDirectory, opened } from '../store.js';
import { toWireBytes } from './messages.js';
import { type Peer, sendRequest } from './send-request.js';

/** Native code uses the rings and doorbells until the garbage collector frees the fast path, which may be after the test. */
const keepAlive: unknown[] = [];

const batchSizeMax = 1 << 20;
const sizePrefixLength = 4;

/** What a listener needs from its thread, apart from the operations. */
interface HarnessThread {
  readonly settings: GatewaySettings;
  readonly clock: SystemClock;
  readonly watch: ClusterWatch;
  /** The Kafka listener, which has opened the fast path but accepts no connections yet. */
  readonly kafka: KafkaListener;
}

/**
 * Test harness: a node's components on one thread, without sockets. Requests go in as frames and responses come out
 * decoded.
 */
export class KafkaHarness implements Peer {
  readonly advertised = { host: 'broker.example', port: 19092 };
  readonly operations: Operations;
  readonly thread: HarnessThread;
  /** If set, the node rejects writes with this failure. */
  rejection: Failure | undefined;
  autoCreateTopics = true;
  /** Each request comes on a connection of its own. */
  #connectionsCount = 0;
  readonly #closing: (() => void)[] = [];

  private constructor(data: string, options: Readonly<Record<string, string>>, onReady: () => void) {
    const config = readBrokerConfig({ options: { data, 'num.partitions': '2', ...options } });
    if (!config.ok) throw new Error(config.error);
    const topicDefaults = topicDefaultsOf(config.value);
    const shardsCount = Number(options['shards'] ?? 2);
    const clock = systemClock();
    const directory = openDirectory(data, { shards: shardsCount, batchSizeMax, nodeId: 1 });
    const consensus = opened(directory.takeConsensus());
    const memory = planMemory(64 << 20, 1, shardsCount);
    const { threads, doorbells } = wire(shardsCount, memory);
    const [thread, doorbell] = [threads[0], doorbells[0]];
    keepAlive.push(threads, doorbells);
    if (thread === undefined || doorbell === undefined) throw new Error('no thread');
    // All shards and the first gateway run on this thread, so every link rings the first doorbell.
    const onThisThread = <End extends GatewayWiring | ShardWiring>(end: End): End => ({
      ...end,
      links: end.links.map((link) => ({ ...link, doorbell: doorbell.id })),
    });
    const gateway = onThisThread(thread.gateway);
    const duty = new TickLoop(clock, () => undefined);
    const bell = watchDoorbell(doorbell, () => duty.wake());
    const fatal = (reason: string) => {
      throw new Error(reason);
    };
    const none = () => undefined;
    const here = {
      directory: directory.id,
      clock,
      loop: duty,
      doorbell: doorbell.id,
      log: { debug: none, info: none, error: none },
    };
    const groupOptions = { coordinators: coordinatorDefaults, cluster: new FakeGroupCluster(), onGroupsProblem: fatal };
    const common = { ...here, ...groupOptions, onOffline: fatal, onNoSpace: none };
    const shardSubsystems = threads.map(({ shard }) => startShard(onThisThread(shard), common));
    const settings = gatewaySettings(config.value, memory, 1);
    const listenerContext = { directory: data, connectionLimiter: createConnectionLimiter(100), loop: duty, clock };
    const kafka = new KafkaListener(settings, gateway, shardSubsystems[0] as ShardSubsystem, listenerContext);
    const links = openGatewayLinks(gateway, {
      clock,
      loop: duty,
      doorbell: doorbell.id,
      largeSizeMax: 8 << 20,
      largeReadSizeMax: 8 << 20,
      hold: () => undefined,
      onRecall: () => undefined,
    });
    const watch = new ViewWatch({ nodeId: 1, autoCreateTopics: true });
    Object.defineProperty(watch.view, 'autoCreateTopics', { get: () => this.autoCreateTopics });
    const startCount = directory.report.incarnation;
    const controlPlane: ControlPlane = new ControlPlane(
      singleNodeOptions({ log: consensus, clock, startCount, shardsCount, partitions: 2, topicDefaults }),
      {
        onAssignment: (number, assignment) => {
          shardSubsystems[assignment.shard]?.shard.assignments.assign(assignment, (results) => {
            setImmediate(() => controlPlane.assigned(number, assignment.shard, results));
          });
          duty.wakeSoon();
        },
        onRoles: (update) => shardSubsystems[update.shard]?.applyRoles(update),
        onView: (change) => {
          watch.apply(change);
          setImmediate(() => controlPlane.viewApplied(change.version));
        },
        onReady,
        ...singleNodeEvents,
        onRemoved: () => undefined,
        onFatal: fatal,
      },
    );
    const { commands } = controlPlane;
    this.thread = { settings, clock, watch, kafka };
    const limits = { ...defaultSettings.limits, batchSizeMax };
    const routing = new Routing(
      watch,
      links.map((link) => new ShardCalls(link, { sizeMax: 8 << 20, countMax: 1000 })),
    );
    const [deadlines, tails, missing] = [new Deadlines(clock), new Tails(), new MissingTopics(routing, commands, 1 << 20)];
    const node = {
      version: '0',
      uptimeMs: () => 1,
      notReadyReasons: () => [],
      produceRejection: () => this.rejection,
      clientRejection: () => undefined,
      isStarting: () => false,
      clocks: () => undefined,
      offlineCounts: () => ({ partitions: 0, coordinators: 0 }),
      dataSize: () => 0,
      diskFree: () => 5,
      drives: () => {
        const state: DriveState = this.rejection?.error === 'storage-failed' ? 'failed' : 'online';
        return [{ id: 1, path: data, state, shardsCount: 1, totalSize: 1000, freeSize: 5, headroomSize: 5 }];
      },
      settings: nodeSettings(config.value),
      logLevel: () => 'info' as const,
      configsOf: () => [],
    };
    const leaders = localLeaders(routing, deadlines, clock);
    const groups = new Groups({ routing, commands, coordinators: [] });
    const groupRouting = new GroupRouting(leaders, groups);
    const transactions = new Transactions({ leaders, commands, coordinators: [] });
    const hosts = links.map((): ShareHost => ({ send: (_call, done) => done(failed({ error: 'not-leader' })) }));
    this.operations = {
      queueEvents: new QueueEvents({
        clock,
        log: { info: () => undefined, debug: () => undefined },
        countWriteFailure: () => undefined,
      }),
      keyReads,
      routing,
      leaders,
      followerReads: quietFollowerReads(routing),
      commands,
      ...quietAuthorization(watch.view.security, commands, settings.authorization),
      services: noServices,
      nodeCommands: {
        setLogLevel: async () => ok(undefined),
        listConnections: async () => ok([]),
        scrub: async () => ok([]),
        describeHealth: async () => failed({ error: 'overloaded' } as const),
        describeHistory: async () => failed({ error: 'overloaded' } as const),
      },
      ...quietLoginOperations(watch, commands, clock),
      missing,
      turns: quietTurns(leaders),
      produce: newProduce({ routing, missing, node, deadlines, clock }, batchSizeMax),
      groups,
      groupRouting,
      requestServers: new RequestServers(routing, groupRouting, deadlines),
      groupOffsets: new GroupOffsets(groupRouting, { routing, groups, transactions }),
      shares: new Shares({ leaders, deadlines, hosts }, true),
      localShares: new Shares({ leaders, deadlines, hosts }, false),
      transactions,
      fetch: new Fetch({
        tails,
        deadlines,
        memory: new Semaphore(8 << 20),
        sizeMax: 1 << 20,
        waitingMax: 10,
      }),
      node,
      clock,
      limits,
      administrationRefusal: () => undefined,
      counts: () => ({ connections: 0, subscriptions: 0 }),
    };
    this.#closing.push(() => {
      kafka.close();
      kafka.net.shut();
      deadlines.close();
      controlPlane.close();
      for (const link of links) link.close();
      duty.stop();
      bell.close();
      for (const subsystem of shardSubsystems) subsystem.close();
      directory.close();
      for (const port of threads.flatMap(portsOf)) port.close();
    });
    controlPlane.start();
  }

  /** `options` are those of `millrace start`, without the leading dashes. */
  static async open(data: string, options: Readonly<Record<string, string>> = {}): Promise<KafkaHarness> {
    let onReady: () => void = () => undefined;
    const ready = new Promise<void>((resolve) => {
      onReady = resolve;
    });
    const harness = new KafkaHarness(data, options, onReady);
    await ready;
    return harness;
  }

  close(): void {
    for (const close of this.#closing.splice(0)) close();
  }

  /** Sends a request and returns the decoded response. Rejects with the reason if the connection would be closed. */
  request<Request extends Fields, Response extends Fields>(
    api: Api<number, Request, Response>,
    version: number,
    value: Encodable<Request>,
  ): Promise<Decoded<Response>> {
    return sendRequest(this, api, version, value);
  }

  roundTrip(frame: Uint8Array): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const { operations, advertised } = this;
      const runInOrder = (task: Task) => void task();
      const identity = anonymousIdentity('127.0.0.1');
      const sequenceGuard = new ProducerSequenceGuard(systemClock(), () => undefined);
      const context = {
        operations,
        listener: { protocol: 'PLAINTEXT' as const, index: 0, advertised },
        failoverWaits: { whenSettled: (_: unknown, respond: () => void) => respond() },
        clientHost: '127.0.0.1',
        identity,
        grants: noGrants,
        assignment: new VisibleAssignment(),
        runInOrder,
        fetchSession: new FetchSession(this.thread.kafka.fastPath.native, ++this.#connectionsCount),
        shareSessions: new ShareSessions(operations.localShares, new ShareSessionBudget()),
        sequenceGuard,
      };
      const reply = ({ encoded }: FinishedResponse) => {
        if (encoded === undefined) reject(new Error('no response'));
        else resolve(toWireBytes(encoded).subarray(sizePrefixLength));
      };
      const problem = dispatch(context, decodeFrame(handlers, frame), reply, (reason) => reject(new Error(reason)));
      if (problem !== undefined) reject(new Error(problem));
    });
  }
}

/** Returns all supported versions of an API. */
export function versionsOf({ served: [first, last] }: Api): readonly number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}
