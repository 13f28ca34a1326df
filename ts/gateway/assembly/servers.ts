// Constructors for the large parts of one gateway thread: share partitions, subscriptions, tables, the server for other nodes'
// gateways, and the Kafka server. Each passes a part its dependencies and its share of the settings. ../gateway.ts calls them.

import { createSharedTable, SharedTable } from '../../rpc/ring/shared-table.js';
import { KafkaFastPath } from '../kafka/fast-path.js';
import { KafkaServer } from '../kafka/server.js';
import type { Operations } from '../operations/operations.js';
import { transactionalIdAt } from '../operations/transaction-admin.js';
import { ProxyServer } from '../proxy/server.js';
import { nodeQueue } from '../requests/queue.js';
import type { RequestScheduler } from '../requests/scheduler.js';
import { cursorSettings, sendBudgetSettings } from '../settings.js';
import { DeadLetterWriter } from '../share/dead-letters.js';
import type { QueueEvents } from '../share/queue-events.js';
import { hostLimitsWithin, SharePartitions } from '../share/share-partitions.js';
import { SendBudget } from '../subscriptions/backpressure.js';
import { Cursors } from '../subscriptions/cursors.js';
import { Framer } from '../subscriptions/framer.js';
import { Scanner } from '../subscriptions/scanner.js';
import { Subscriptions } from '../subscriptions/subscriptions.js';
import { Tables } from '../tables/tables.js';
import { type GatewayContext, proxyPortsOf } from './context.js';
import type { PartitionAccess } from './partition-access.js';

/** The context of the parts that are built on the operations. */
export interface ServerContext extends GatewayContext {
  readonly partitions: PartitionAccess;
  readonly operations: Operations;
  readonly scheduler: RequestScheduler;
}

/**
 * The least memory in which a shard remembers the latest offset of each key. A conditional update reads a key and then writes it,
 * and the key must stay in that memory in between.
 */
const latestOffsetsSizeMin = 4096;

/** Creates the share partitions of this thread's shard, and the writer of their dead letters. */
export function createSharePartitions(context: ServerContext, events: QueueEvents): SharePartitions {
  const { settings, ports, metrics, partitions, operations, scheduler, onException } = context;
  const { routing, tails } = partitions;
  const scanner = new Scanner(ports.recordWork);
  return new SharePartitions({
    ...proxyPortsOf(context),
    onException,
    routing,
    shard: ports.gateway,
    limits: hostLimitsWithin(settings.sharePartitionsSizeMax),
    stepQueue: { runWhenScheduled: (work) => nodeQueue(scheduler).runWhenScheduled(work) },
    store: operations.groupRouting,
    tails,
    count: metrics.shareRecords,
    events,
    deadLetters: new DeadLetterWriter({ ...operations, clock: ports.clock, scanner, stepQueue: nodeQueue(scheduler), events }),
    configOf: (groupId) => routing.view.groupConfigOf(groupId),
  });
}

export function createSubscriptions({ settings, ports, metrics, deadlines, partitions, operations, scheduler }: ServerContext) {
  const { limits, readsMax, partitionsPerConnectionMax, unsentSizeMax } = settings;
  const { leaders, followerReads, tails } = partitions;
  const { fastPath, wake } = ports.webSockets;
  const cursors = new Cursors(fastPath.native.binding.openCursors(cursorSettings(settings), unsentSizeMax), wake);
  const sendBudget = new SendBudget(sendBudgetSettings(settings), ports.clock, deadlines);
  const framer = new Framer((routed, batches, done) => operations.fetch.reread(routed, batches, done));
  return new Subscriptions({
    shard: ports.gateway,
    keyReads: operations.keyReads,
    leaders,
    followerReads,
    tails,
    sendBudget,
    deadlines,
    limits: {
      subscriptionsMax: limits.subscriptionsMax,
      partitionsMax: partitionsPerConnectionMax,
      creditMax: limits.creditMax,
      readsMax,
    },
    countCaughtUp: (size) => metrics.each.caughtUp.add(size),
    countScanned: (size) => metrics.each.filterScanned.add(size),
    frame: (routed, batches, ends, tag) => framer.push(routed, batches, ends, tag),
    records: ports.recordWork,
    stepQueue: nodeQueue(scheduler),
    pushSizeMax: limits.fetchSizeMax,
    cursors,
  });
}

export function createTables({ settings, ports, metrics, operations }: ServerContext, subscriptions: Subscriptions): Tables {
  const { keyStore: store, shardHosts: hosts, gateway, log } = ports;
  const { turns, keyReads } = operations;
  const recordsSizeMax = settings.latestValuesSizeMax / 4 / ports.shards.length;
  store.limitLatestOffsets(Math.max(latestOffsetsSizeMin, recordsSizeMax));
  const keyPorts = { store, hosts, gateway, recordsSizeMax, turns, keyReads, count: metrics.keyRead };
  const mirrorTimes = new SharedTable(settings.mirrorTimes ?? createSharedTable());
  return new Tables(subscriptions, log, {
    ...keyPorts,
    mirrorTimes,
    transactionalIdAt: (start) => transactionalIdAt(operations, start),
  });
}

export function createProxyServer(context: ServerContext, { keys, reads: { ends } }: Tables): ProxyServer {
  const { settings, operations, onException } = context;
  const { routing, tails } = context.partitions;
  return new ProxyServer(settings, {
    ...proxyPortsOf(context),
    routing,
    produce: operations.produce,
    onException,
    coordinators: operations.transactions.coordinators,
    groupRouting: operations.groupRouting,
    groupOffsets: operations.groupOffsets,
    shares: operations.localShares,
    turns: operations.turns,
    keys,
    ends,
    tails,
  });
}

export function createKafkaServer(context: ServerContext, proxyServer: ProxyServer): KafkaServer {
  const { settings, metrics, fetchMemory, partitions, operations, scheduler } = context;
  const { kafka, cluster, clock, log } = context.ports;
  const { listeners, oversizeMemoryMax, requestMemoryMax } = settings.kafka;
  const { batchSizeMax } = settings.limits;
  const countRejected = metrics.produce.rejected;
  const { authorizer, quotaEnforcer, followerReads } = operations;
  const fastPathPorts = { cluster, followerReads, authorizer, quotaEnforcer, wake: kafka.wake, batchSizeMax, countRejected };
  const onForwardingEvents = () => {
    partitions.proxyClient.handleLinkEvents();
    proxyServer.handleLinkEvents();
  };
  const fastPath = new KafkaFastPath({ ...kafka.fastPath, ...fastPathPorts, onForwardingEvents });
  return new KafkaServer({
    ...kafka,
    fastPath,
    operations,
    scheduler,
    cluster,
    listeners,
    login: settings.login,
    newestConnections: settings.kafka.newestConnections,
    oversizeMemoryMax,
    requestMemoryMax,
    fetchMemory,
    stallMsMin: settings.stallMsMin,
    clock,
    log,
    count: metrics.kafka,
  });
}
