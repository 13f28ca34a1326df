// Allocates everything through which the data threads talk to each other, before they start working. node.ts calls `wire` once,
// and sends each thread its part.
//
// Each data thread has a *gateway*, which serves clients, and a *shard*, which stores partitions. Every gateway has a *link* to
// every shard, so 4 threads have 16 links. A link consists of message ports and *rings*, which are queues in shared memory. A
// *doorbell* is an eventfd that wakes a sleeping thread, and a *lease* is a reader's claim that keeps ring memory from being
// reused.

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { createMetricsBuffer, type MetricsBuffer } from '@millrace/common/metrics/buffer';
import { coordinatorMetrics } from '../../coordinator/groups/metrics.js';
import { transactionMetrics } from '../../coordinator/transactions/metrics.js';
import { gatewayMetricDefinitions } from '../../gateway/metrics/definitions.js';
import type { BindingDoorbell } from '../../native/generated/addon.js';
import { initialiseRing } from '../../native/ring.js';
import { createDoorbell } from '../../native/wakeup.js';
import { allocateRing, type RingMemory, type RingShape } from '../../rpc/ring/memory.js';
import { shardMetrics } from '../../shard/metrics.js';
import { cleanerMetrics } from '../cleaner/metrics.js';
import type { MemoryPlan } from '../config/memory.js';
import { machineMetrics } from '../health/machine-watch.js';
import { repairMetrics } from '../repair/metrics.js';
import { threadMetrics } from './thread-metrics.js';

/** The shared memory between one gateway and one shard. */
export interface LinkMemory {
  readonly gateway: number;
  readonly shard: number;
  /** The ring with the shard's newest record batches, from which gateways read. All links of the shard share it. */
  readonly batches: RingMemory;
  readonly requests: RingMemory;
  readonly replies: RingMemory;
  /** Limit on the buffers for responses read from files, which are allocated on demand. */
  readonly responsesSizeMax: number;
}

/** One end of a link, as passed to the thread that hosts it. */
export interface LinkEndWiring {
  readonly memory: LinkMemory;
  /** Carries batches and read results that are too large for a ring. */
  readonly port: MessagePort;
  /** Carries group requests when the two ends are on different threads. They are few and small, so they need no ring. */
  readonly groups: MessagePort;
  /** The same for calls to transaction coordinators. */
  readonly transactions: MessagePort;
  /** The same for calls to share partitions, for reads of a key, and for queueing the clients that compete to update one key. */
  readonly host: MessagePort;
  /** Doorbell of the thread at the other end. */
  readonly doorbell: number;
}

export interface ShardWiring {
  readonly shard: number;
  readonly metricsBuffer: MetricsBuffer;
  /** The metrics buffer of the shard's group coordinators. */
  readonly groupsMetricsBuffer: MetricsBuffer;
  readonly transactionsMetricsBuffer: MetricsBuffer;
  readonly replicationSizeMax: number;
  readonly batchRing: RingMemory;
  /** Holds the newest batches of the partitions that the shard follows, for their consumers. */
  readonly followerRing: RingMemory;
  /** Indexed by gateway. */
  readonly links: readonly LinkEndWiring[];
}

export interface GatewayWiring {
  readonly gateway: number;
  readonly metricsBuffer: MetricsBuffer;
  /** Indexed by shard. */
  readonly links: readonly LinkEndWiring[];
  /** The rings that a shard's read results may point into, indexed by shard: its batch ring and its follower ring. */
  readonly hotRings: readonly (readonly RingMemory[])[];
}

export interface ThreadWiring {
  readonly metricsBuffer: MetricsBuffer;
  /** The metrics buffers of all threads, because any gateway serves the metrics of the whole node. */
  readonly metricsBuffers: readonly MetricsBuffer[];
  readonly doorbell: number;
  readonly shard: ShardWiring;
  readonly gateway: GatewayWiring;
}

export interface Wiring {
  readonly threads: readonly ThreadWiring[];
  /** The metrics buffers of the cluster thread. */
  readonly machineMetricsBuffer: MetricsBuffer;
  readonly cleanerMetricsBuffer: MetricsBuffer;
  readonly repairMetricsBuffer: MetricsBuffer;
  /** The thread that starts the data threads must keep these alive. */
  readonly doorbells: readonly BindingDoorbell[];
}

/**
 * Allocates all rings, ports and metrics buffers. Called once, by the thread that outlives all others.
 *
 * Every data thread gets one gateway and one shard, both with the thread's number. A batch that arrives on its partition's thread
 * stays there, and any other batch crosses threads once.
 */
export function wire(
  threadsCount: number,
  memory: MemoryPlan,
  serviceBuffers: readonly MetricsBuffer[] = [],
  driveOfShards: readonly string[] = [],
): Wiring {
  const doorbells = Array.from({ length: threadsCount }, () => createDoorbell());
  const machineMetricsBuffer = createMetricsBuffer(machineMetrics);
  const cleanerMetricsBuffer = createMetricsBuffer(cleanerMetrics);
  const repairMetricsBuffer = createMetricsBuffer(repairMetrics);
  const metricsBuffers = [machineMetricsBuffer, cleanerMetricsBuffer, repairMetricsBuffer];
  const hotRings: (readonly RingMemory[])[] = [];
  const threads = doorbells.map(({ id: doorbell }, number) => {
    const label = String(number);
    const metricsBuffer = createMetricsBuffer(threadMetrics, { thread: label });
    const shard = {
      shard: number,
      metricsBuffer: {
        ...createMetricsBuffer(shardMetrics, { shard: label }),
        labelsByMetric: { commitLatency: { drive: driveOfShards[number] ?? '' } },
      },
      groupsMetricsBuffer: createMetricsBuffer(coordinatorMetrics, { shard: label }),
      transactionsMetricsBuffer: createMetricsBuffer(transactionMetrics, { shard: label }),
      replicationSizeMax: memory.replicationSizeMax,
      // Every gateway reads directly from every shard's rings, so each needs a lease.
      batchRing: ring({ ...memory.batchRing, leaseCount: threadsCount }),
      followerRing: ring({ ...memory.followerRing, leaseCount: threadsCount }),
      links: [] as LinkEndWiring[],
    };
    const gatewayBuffer = createMetricsBuffer(gatewayMetricDefinitions, { gateway: label });
    const gateway = { gateway: number, metricsBuffer: gatewayBuffer, links: [] as LinkEndWiring[], hotRings };
    hotRings.push([shard.batchRing, shard.followerRing]);
    metricsBuffers.push(
      metricsBuffer,
      shard.metricsBuffer,
      shard.groupsMetricsBuffer,
      shard.transactionsMetricsBuffer,
      gatewayBuffer,
    );
    return { doorbell, metricsBuffer, metricsBuffers, shard, gateway };
  });
  metricsBuffers.push(...serviceBuffers);
  for (const from of threads) {
    for (const to of threads) {
      const end = createLink(from.gateway.gateway, to.shard, memory);
      from.gateway.links.push(end('port1', to.doorbell));
      to.shard.links.push(end('port2', from.doorbell));
    }
  }
  return { threads, machineMetricsBuffer, cleanerMetricsBuffer, repairMetricsBuffer, doorbells };
}

const ring = (shape: RingShape) => allocateRing(initialiseRing, shape);

/** Returns a function that describes one of the link's ends. */
function createLink(gateway: number, { shard, batchRing: batches }: ShardWiring, memory: MemoryPlan) {
  const link: LinkMemory = {
    gateway,
    shard,
    batches,
    requests: ring({ capacity: memory.requestRingCapacity }),
    replies: ring({ capacity: memory.replyRingCapacity }),
    responsesSizeMax: memory.responsesSizeMax,
  };
  const large = new MessageChannel();
  const groups = new MessageChannel();
  const transactions = new MessageChannel();
  const host = new MessageChannel();
  return (side: 'port1' | 'port2', doorbell: number): LinkEndWiring => ({
    memory: link,
    port: large[side],
    groups: groups[side],
    transactions: transactions[side],
    host: host[side],
    doorbell,
  });
}
