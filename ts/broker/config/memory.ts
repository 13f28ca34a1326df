import { getHeapStatistics } from 'node:v8';

// How `--memory` is divided. The process needs about 60 MiB on top of it, and 45 MiB for each data thread's heap and code.
// test/e2e/node/memory.long.test.ts checks this by flooding a node.
//
// ```
// 3/32   received data not yet written to a ring, including large batches
// 3/32   output that sockets have not yet accepted
// 1/4    rings: one for each shard's batches, and two small ones for the requests and replies of each gateway-shard pair
// 1/16   batches too large for a ring, on their way from files to sockets
// 1/16   Kafka fetch data, from the read until the socket accepts it
// 1/16   receive pool for Kafka frames, and the same again for oversize frames
// 1/16   Kafka requests in flight and their responses, excluding records; half of it is for the fast path
// 1/64   Kafka fetch sessions
// 1/32   reusable buffers for Kafka responses read from files
// 1/32   receive pool for WebSocket messages, the same again for oversize messages, and again for fragmented ones
// 7/64   segment and index caches; journal, segment and read buffers; garbage that V8 has not yet collected
// ```
//
// A node that follows partitions uses up to 1/16 on top of these for batches received from their leaders, and 2 MiB on each
// shard whose followers have consumers. A leader uses up to 3 MiB for each follower link that is catching up. None of this is
// allocated before it is needed.
//
// Filters and tables also take memory on top, once they are used: 1/16 for latest values, and 12 MiB on each data thread for the
// batches being decoded. A thread also holds one batch at a time that decompresses to more than 4 MiB.
// Share groups take up to 1/4 on top, for their share partitions. The subscriptions of visitors may count for another 1/4.
//
// Ring capacities are rounded down to a power of two, so a ring may get as little as half of its share, and more only
// with over 40 threads that have the least memory.
//
// In a cluster, the queues and windows of proxy connections are sized from the first two shares and come on top of them. They
// fill only while another node stalls (ts/gateway/proxy/budgets.ts).

export interface MemoryPlan {
  readonly batchRingCapacity: number;
  readonly followerRingCapacity: number;
  readonly replyRingCapacity: number;
  readonly requestRingCapacity: number;
  /** This and the next three limits are per gateway. */
  readonly receiveSizeMax: number;
  readonly sendSizeMax: number;
  readonly readSizeMax: number;
  readonly fetchSizeMax: number;
  /** Limit on response buffers, per gateway-shard pair. */
  readonly responsesSizeMax: number;
  /** Size of the receive pool for Kafka frames, and also the budget for oversize frames. */
  readonly kafkaPoolSize: number;
  /** Limit on the memory of Kafka requests in flight and their responses, excluding records. */
  readonly kafkaRequestMemoryMax: number;
  readonly fetchSessionsSize: number;
  /** Size of the receive pool for WebSocket messages, and also the budget for oversize messages. */
  readonly messagesPoolSize: number;
  /** Limit on batches received from leaders and not yet written to their segments, per shard. */
  readonly replicationSizeMax: number;
  /** The default of `--latest-values-memory`, for all gateways together. */
  readonly latestValuesSize: number;
  /** Limit on the subscriptions of visitors, per gateway. */
  readonly visitorsSizeMax: number;
  /** Limit on the state of share partitions, per shard. */
  readonly sharePartitionsSizeMax: number;
}

const MiB = 1 << 20;

const batchRing = { min: 2 * MiB, max: 64 * MiB };
const replyRing = { min: 64 << 10, max: 16 * MiB };
const replication = { min: MiB, max: 64 * MiB };
const requestRing = { min: 64 << 10, max: 256 << 10 };

export function planMemory(memory: number, gatewaysCount: number, shardsCount: number): MemoryPlan {
  const shardShare = memory / 4 / shardsCount;
  const replyRingCapacity = capacity(shardShare / 4 / gatewaysCount, replyRing);
  const requestRingCapacity = capacity(replyRingCapacity / 4, requestRing);
  const pairsSize = gatewaysCount * (replyRingCapacity + requestRingCapacity);
  return {
    batchRingCapacity: capacity(Math.max(0, shardShare - pairsSize), batchRing),
    followerRingCapacity: batchRing.min,
    replyRingCapacity,
    requestRingCapacity,
    receiveSizeMax: Math.floor((memory * 3) / 32 / gatewaysCount),
    sendSizeMax: Math.floor((memory * 3) / 32 / gatewaysCount),
    readSizeMax: Math.floor(memory / 16 / gatewaysCount),
    fetchSizeMax: Math.floor(memory / 16 / gatewaysCount),
    responsesSizeMax: Math.floor(memory / 32 / (gatewaysCount * shardsCount)),
    kafkaPoolSize: Math.floor(memory / 16 / gatewaysCount / 65536) * 65536,
    kafkaRequestMemoryMax: Math.floor(memory / 16 / gatewaysCount),
    fetchSessionsSize: Math.floor(memory / 64 / gatewaysCount),
    messagesPoolSize: Math.floor(memory / 32 / gatewaysCount / 65536) * 65536,
    replicationSizeMax: capacity(memory / 16 / shardsCount, replication),
    latestValuesSize: Math.floor(memory / 16),
    visitorsSizeMax: Math.floor(memory / 4 / gatewaysCount),
    sharePartitionsSizeMax: Math.floor(memory / 4 / shardsCount),
  };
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
