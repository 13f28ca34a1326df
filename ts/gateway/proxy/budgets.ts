// How a gateway divides its memory between *proxy connections*, on which the gateway threads of one node call the partitions that
// another node leads. Each connection has a fixed share, so a stalled node blocks no other.
//
// The leader gives each connection a *window*: the calls and bytes that it may have in flight. The windows of all connections to
// a shard leave half of its queue to this node's own clients. Calls that do not fit in the window queue at the sender.

import type { ClusterView } from '../../model/ports.js';
import type { CallLimits } from '../partitions/call-queue.js';
import type { GatewaySettings } from '../settings.js';
import { type ProxyLimits, readSizeMax } from './protocol.js';

export type ProxySettings = Pick<GatewaySettings, 'waitingSizeMax' | 'waitingCallsMax' | 'unsentSizeMax' | 'limits'>;

/** The most threads of another node that one gateway dials. Dialling them all would take sockets quadratic in the threads. */
const dialedMax = 4;

/**
 * The thread through which a gateway reaches a shard of another node. That node's shards form ranges, and each gateway uses one
 * thread of each range. With 16 shards the ranges are 0-3, 4-7, 8-11 and 12-15, and gateway 1 dials threads 1, 5, 9 and 13. A
 * drive's shards are consecutive too, so a slow drive fills the windows of few connections.
 */
export function servingThread(gateway: number, shard: number, shardsCount: number): number {
  const range = Math.floor((shard * dialedMax) / shardsCount);
  const startOf = (index: number) => Math.ceil((index * shardsCount) / dialedMax);
  return startOf(range) + (gateway % (startOf(range + 1) - startOf(range)));
}

function sumOverOtherNodes({ nodes, nodeId }: ClusterView, countOf: (shardsCount: number) => number): number {
  return nodes.reduce((sum, node) => sum + (node.nodeId === nodeId ? 0 : countOf(node.shardsCount)), 0) || 1;
}

/** What one gateway of another node may have in flight on this thread. */
export function windowOf(
  { waitingSizeMax, waitingCallsMax, unsentSizeMax, limits }: ProxySettings,
  view: ClusterView,
): ProxyLimits {
  const rangeSize = Math.floor((view.nodes.find(({ nodeId }) => nodeId === view.nodeId)?.shardsCount ?? 0) / dialedMax) || 1;
  const servedCount = sumOverOtherNodes(view, (count) => Math.ceil(count / rangeSize));
  const shareOf = (total: number) => Math.floor(total / 2 / servedCount);
  return {
    callsMax: Math.max(16, shareOf(waitingCallsMax)),
    appendSizeMax: shareOf(waitingSizeMax),
    readSizeMax: Math.max(2 * readSizeMax, shareOf(unsentSizeMax)),
    batchSizeMax: limits.batchSizeMax,
  };
}

/** What may queue for the window of one connection. All of them together get as much as two local shards. */
export function queueLimitsOf({ waitingSizeMax, waitingCallsMax }: ProxySettings, view: ClusterView): CallLimits {
  const share = Math.min(1, 2 / sumOverOtherNodes(view, (count) => Math.min(count, dialedMax)));
  return { sizeMax: Math.floor(waitingSizeMax * share), countMax: Math.max(1024, Math.floor(waitingCallsMax * share)) };
}
