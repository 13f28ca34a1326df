// Rebalance plans, as the planner makes them and as the CLI and the console show them.

import type { PlannedMove, PlannedNode, RebalanceProgress } from './generated/api.js';

export type {
  NodeShare,
  PlannedMove,
  PlannedNode,
  RebalancePreview,
  RebalanceProgress,
  RebalanceStatus,
} from './generated/api.js';

/** A partition that keeps a replica on a node that was to be emptied. */
export interface StuckPartition {
  readonly topic: string;
  readonly partition: number;
  /** `too-few-nodes`: every other available node has a replica already. `pinned`: the partition must not move now. */
  readonly reason: 'too-few-nodes' | 'pinned';
}

export interface RebalancePlan {
  /** At most one for each partition. They are independent, and may run in any order. */
  readonly moves: readonly PlannedMove[];
  readonly nodes: readonly PlannedNode[];
  readonly stuck: readonly StuckPartition[];
}

export interface RebalanceLimits {
  /** The most bytes per second that a node sends, or receives, for the moves. 0 means unlimited. */
  readonly throttle: number;
  /** The most moves that copy from or to one node at a time. */
  readonly movesPerNodeMax: number;
}

export const movesPerNodeLimit = 1000;

/** What a node has done for balance since it started, in its terms as the controller. */
export interface BalanceCounts {
  readonly electedLeaders: number;
  readonly completedMoves: number;
  readonly remainingMoves: number;
  readonly remainingSize: number;
}

/** From 0 to 1. Each move counts as a mebibyte besides its bytes, so that empty partitions make progress too. */
export function partDone({ movesCount, doneCount, copySize, doneSize }: RebalanceProgress): number {
  return (doneSize + doneCount * 2 ** 20) / Math.max(1, copySize + movesCount * 2 ** 20);
}
