// Divides `--memory` among the buffers of a node. docs/operating/memory.md lists every limit, and says which of them come on top.
// test/e2e/node/memory.long.test.ts checks the total by flooding a node.
//
// The rings get a quarter. They get more only with over 40 threads that have the least memory.
//
// Each data thread has one *gateway*, which serves clients, and one *shard*, which stores partitions. They exchange batches,
// requests and replies through *rings*, which are queues in shared memory. A *visitor* is a client with a limited token,
// typically a web page.

import { getHeapStatistics } from 'node:v8';
import { layout } from '../../rpc/ring/layout.js';

export type MemoryPlan = Readonly<ReturnType<typeof planMemory>>;

const MiB = 1 << 20;

const batchWindow = { min: 2 * MiB, max: 64 * MiB };
const replyRing = { min: 64 << 10, max: 16 * MiB };
const replication = { min: MiB, max: 64 * MiB };
const requestRing = { min: 64 << 10, max: 256 << 10 };

export function planMemory(memory: number, gatewaysCount: number, shardsCount: number) {
  const shardShare = memory / 4 / shardsCount;
  const replyRingCapacity = capacity(shardShare / 4 / gatewaysCount, replyRing);
  const requestRingCapacity = capacity(replyRingCapacity / 4, requestRing);
  const pairsSize = gatewaysCount * (replyRingCapacity + requestRingCapacity);
  return {
    batchRing: ringOfBatches(shardShare - pairsSize),
    /** Its pages are touched only while the shard's followers have consumers. */
    followerRing: ringOfBatches(shardShare / 2),
    replyRingCapacity,
    requestRingCapacity,
    /** This and the next three limits are per gateway. */
    receiveSizeMax: Math.floor((memory * 3) / 32 / gatewaysCount),
    sendSizeMax: Math.floor((memory * 3) / 32 / gatewaysCount),
    readSizeMax: Math.floor(memory / 16 / gatewaysCount),
    fetchSizeMax: Math.floor(memory / 16 / gatewaysCount),
    /** Limit on response buffers, per gateway-shard pair. */
    responsesSizeMax: Math.floor(memory / 32 / (gatewaysCount * shardsCount)),
    /** Size of the receive pool for Kafka frames, and also the budget for oversize frames. */
    kafkaPoolSize: Math.floor(memory / 16 / gatewaysCount / 65536) * 65536,
    /** Limit on the memory of Kafka requests in flight and their responses, excluding records. */
    kafkaRequestMemoryMax: Math.floor(memory / 16 / gatewaysCount),
    fetchSessionsSize: Math.floor(memory / 64 / gatewaysCount),
    /** Size of the receive pool for WebSocket messages, and also the budget for oversize messages. */
    messagesPoolSize: Math.floor(memory / 32 / gatewaysCount / 65536) * 65536,
    /** Limit on batches received from leaders and not yet written to their segments, per shard. */
    replicationSizeMax: capacity(memory / 16 / shardsCount, replication),
    /** The default of `--latest-values-memory`, for all gateways together. */
    latestValuesSize: Math.floor(memory / 8),
    /** Limit on the subscriptions of visitors, per gateway. */
    visitorsSizeMax: Math.floor(memory / 4 / gatewaysCount),
    /** Limit on the state of share partitions, per shard. */
    sharePartitionsSizeMax: Math.floor(memory / 4 / shardsCount),
  };
}

/**
 * Sizes a ring of record batches. Up to 64 MiB of `share` holds batches that wait for the disk. The rest is a cache of batches
 * that are already written, for consumers that are slightly behind.
 */
function ringOfBatches(share: number) {
  const windowSize = capacity(Math.max(0, share), batchWindow);
  const size = Math.max(windowSize, Math.min(Math.floor(share / MiB) * MiB, layout.capacityMax));
  return { capacity: size, cacheSize: size - windowSize };
}

function capacity(share: number, { min, max }: { readonly min: number; readonly max: number }): number {
  const powerOfTwo = 2 ** Math.floor(Math.log2(share));
  return Math.min(Math.max(powerOfTwo, min), max);
}

/**
 * The base memory limit, in bytes, for all consumer groups together. Transactional IDs have a separate limit of the same size,
 * and both are in addition to `--memory`. Groups may use up to four times the base and transactions up to twice. One thread may
 * coordinate all of them, so the total must fit in one thread's heap.
 */
export function coordinatorMemory(): number {
  return Math.min(256 * MiB, Math.floor(getHeapStatistics().heap_size_limit / 16));
}
