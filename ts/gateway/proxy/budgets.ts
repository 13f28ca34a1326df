// How a gateway divides its memory between proxy connections. Each has a fixed share, so a stalled node blocks no other, and
// the shares of all connections to a shard leave half of its queue to this node's own clients.

import type { ClusterView } from '../../model/ports.js';
import type { CallLimits } from '../partitions/call-queue.js';
import type { GatewaySettings } from '../settings.js';
import { readSizeMax, type Window } from './protocol.js';

export type ProxySettings = Pick<GatewaySettings, 'waitingSizeMax' | 'waitingCallsMax' | 'unsentSizeMax' | 'limits'>;

/** The number of data threads on other nodes. Each has one gateway and one shard. */
function remoteThreadsCount({ nodes, nodeId }: ClusterView): number {
  const count = nodes.reduce((sum, node) => sum + (node.nodeId === nodeId ? 0 : node.shardsCount), 0);
  return Math.max(1, count);
}

/** What one gateway of another node may have in flight on this thread's shard. */
export function windowOf({ waitingSizeMax, waitingCallsMax, unsentSizeMax, limits }: ProxySettings, view: ClusterView): Window {
  const shareOf = (total: number) => Math.floor(total / 2 / remoteThreadsCount(view));
  return {
    callsMax: Math.max(16, shareOf(waitingCallsMax)),
    appendSizeMax: shareOf(waitingSizeMax),
    readSizeMax: Math.max(2 * readSizeMax, shareOf(unsentSizeMax)),
    batchSizeMax: limits.batchSizeMax,
  };
}

/** What may queue for the window of one remote shard. All of them together get as much as two local shards. */
export function queueLimitsOf({ waitingSizeMax, waitingCallsMax }: ProxySettings, view: ClusterView): CallLimits {
  const share = Math.min(1, 2 / remoteThreadsCount(view));
  return { sizeMax: Math.floor(waitingSizeMax * share), countMax: Math.max(1024, Math.floor(waitingCallsMax * share)) };
}
