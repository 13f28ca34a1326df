import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { createMetricsBuffer, type MetricsBuffer } from '@millrace/common/metrics/buffer';
import { coordinatorMetrics } from '../../coordinator/groups/metrics.js';
import { transactionMetrics } from '../../coordinator/transactions/metrics.js';
import { gatewayMetricDefinitions } from '../../gateway/metrics/definitions.js';
import type { BindingDoorbell } from '../../native/generated/addon.js';
import { initialiseRing } from '../../native/ring.js';
import { createDoorbell } from '../../native/wakeup.js';
import { allocateRing, type RingMemory } from '../../rpc/ring/memory.js';
import { shardMetrics } from '../../shard/metrics.js';
import { cleanerMetrics } from '../cleaner/metrics.js';
import type { MemoryPlan } from '../config/memory.js';
import { machineMetrics } from '../health/machine-watch.js';
import { repairMetrics } from '../repair/metrics.js';
import { threadMetrics } from './thread-metrics.js';
import type { ThreadPlan } from './thread-plan.js';

/** The shared memory between one gateway and one shard. */
export interface LinkMemory {
  readonly gateway: number;
  readonly shard: number;
  /** The shard's ring, which all its links share. */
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
  /** The same for calls to share partitions, and for the turns of keys. */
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
  readonly shards: readonly ShardWiring[];
  readonly gateways: readonly GatewayWiring[];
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

/** Allocates all rings, ports and metrics buffers for a thread plan. Called once, by the thread that outlives all others. */
export function wire(
  plan: readonly ThreadPlan[],
  memory: MemoryPlan,
  serviceBuffers: readonly MetricsBuffer[] = [],
  driveOfShards: readonly string[] = [],
): Wiring {
  const doorbells = plan.map(() => createDoorbell());
  const doorbellOf = (kind: 'gateways' | 'shards', number: number) => {
    const thread = plan.findIndex((thread) => thread[kind].includes(number));
    return doorbells[thread]?.id ?? -1;
  };
  const gateways = plan.flatMap((thread) => thread.gateways).sort((one, other) => one - other);
  const shards = plan.flatMap((thread) => thread.shards).sort((one, other) => one - other);
  // Every gateway reads directly from every shard's rings, so each needs a lease.
  const hotRings = shards.map(
    () => [ring(memory.batchRingCapacity, gateways.length), ring(memory.followerRingCapacity, gateways.length)] as const,
  );
  const links = gateways.map((gateway) => hotRings.map(([batches], shard) => createLink(gateway, shard, batches, memory)));
  const shardBuffers = shards.map((shard) => ({
    ...createMetricsBuffer(shardMetrics, { shard: String(shard) }),
    labelsByMetric: { commitLatency: { drive: driveOfShards[shard] ?? '' } },
  }));
  const groupsBuffers = shards.map((shard) => createMetricsBuffer(coordinatorMetrics, { shard: String(shard) }));
  const transactionsBuffers = shards.map((shard) => createMetricsBuffer(transactionMetrics, { shard: String(shard) }));
  const gatewayBuffers = gateways.map((gateway) => createMetricsBuffer(gatewayMetricDefinitions, { gateway: String(gateway) }));
  const threadBuffers = plan.map((_, thread) => createMetricsBuffer(threadMetrics, { thread: String(thread) }));
  const machineMetricsBuffer = createMetricsBuffer(machineMetrics);
  const cleanerMetricsBuffer = createMetricsBuffer(cleanerMetrics);
  const repairMetricsBuffer = createMetricsBuffer(repairMetrics);
  const metricsBuffers = [
    machineMetricsBuffer,
    cleanerMetricsBuffer,
    repairMetricsBuffer,
    ...threadBuffers,
    ...shardBuffers,
    ...groupsBuffers,
    ...transactionsBuffers,
    ...gatewayBuffers,
    ...serviceBuffers,
  ];
  const threads = plan.map((thread, index) => ({
    doorbell: doorbells[index]?.id ?? -1,
    metricsBuffer: threadBuffers[index] ?? createMetricsBuffer(threadMetrics),
    metricsBuffers,
    shards: thread.shards.map((shard) => ({
      shard,
      metricsBuffer: shardBuffers[shard] ?? createMetricsBuffer(shardMetrics),
      groupsMetricsBuffer: groupsBuffers[shard] ?? createMetricsBuffer(coordinatorMetrics),
      transactionsMetricsBuffer: transactionsBuffers[shard] ?? createMetricsBuffer(transactionMetrics),
      replicationSizeMax: memory.replicationSizeMax,
      batchRing: hotRings[shard]?.[0] as RingMemory,
      followerRing: hotRings[shard]?.[1] as RingMemory,
      links: links.flatMap((row) => {
        const link = row[shard];
        return link === undefined ? [] : [{ ...link.shardEnd, doorbell: doorbellOf('gateways', link.memory.gateway) }];
      }),
    })),
    gateways: thread.gateways.map((gateway) => ({
      gateway,
      metricsBuffer: gatewayBuffers[gateway] ?? createMetricsBuffer(gatewayMetricDefinitions),
      links: (links[gateway] ?? []).map((link) => ({ ...link.gatewayEnd, doorbell: doorbellOf('shards', link.memory.shard) })),
      hotRings,
    })),
  }));
  return { threads, machineMetricsBuffer, cleanerMetricsBuffer, repairMetricsBuffer, doorbells };
}

const ring = (capacity: number, leaseCount: number) => allocateRing(initialiseRing, { capacity, leaseCount });

function createLink(gateway: number, shard: number, batches: RingMemory, memory: MemoryPlan) {
  const link: LinkMemory = {
    gateway,
    shard,
    batches,
    requests: ring(memory.requestRingCapacity, 0),
    replies: ring(memory.replyRingCapacity, 0),
    responsesSizeMax: memory.responsesSizeMax,
  };
  const large = new MessageChannel();
  const groups = new MessageChannel();
  const transactions = new MessageChannel();
  const host = new MessageChannel();
  const end = (side: 'port1' | 'port2') => ({
    memory: link,
    port: large[side],
    groups: groups[side],
    transactions: transactions[side],
    host: host[side],
  });
  return { memory: link, gatewayEnd: end('port1'), shardEnd: end('port2') };
}
