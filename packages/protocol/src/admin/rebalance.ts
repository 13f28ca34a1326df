// Rebalance plans, as the planner makes them and as the CLI and the console show them.

/** One reassignment. If `to` has the same nodes as `from`, only the preferred leader changes and nothing is copied. */
export interface PlannedMove {
  readonly topic: string;
  readonly partition: number;
  readonly from: readonly number[];
  readonly to: readonly number[];
  /** The partition's size, times the number of new replicas. */
  readonly copySize: number;
}

export interface NodeShare {
  readonly replicas: number;
  /** The number of partitions of which the node is the preferred leader. */
  readonly leaders: number;
  /** Bytes in all the node's replicas. */
  readonly size: number;
}

export interface PlannedNode {
  readonly nodeId: number;
  readonly rack?: string | undefined;
  readonly before: NodeShare;
  readonly after: NodeShare;
}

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

/** What a rebalance would do if it started now. */
export interface RebalancePreview extends Pick<RebalancePlan, 'moves' | 'nodes'> {
  /** The totals of the whole plan. `moves` may list only a part of it. */
  readonly movesCount: number;
  readonly copiesCount: number;
  readonly copySize: number;
  /** The nodes that the plan leaves as they are. */
  readonly excluded: readonly { readonly nodeId: number; readonly reason: string }[];
}

export interface RebalanceLimits {
  /** The most bytes per second that a node sends, or receives, for the moves. 0 means unlimited. */
  readonly throttle: number;
  /** The most moves that copy from or to one node at a time. */
  readonly movesPerNodeMax: number;
}

export const movesPerNodeLimit = 1000;

export interface RebalanceProgress {
  readonly movesCount: number;
  readonly runningCount: number;
  /** Moves that have ended. This includes the skipped ones. */
  readonly doneCount: number;
  /** Moves that were cancelled, or that a change of the cluster has made impossible. */
  readonly skippedCount: number;
  readonly copySize: number;
  /** The part of `copySize` that belongs to moves that have ended. */
  readonly doneSize: number;
}

export interface RebalanceStatus extends Partial<RebalanceLimits> {
  readonly isRunning: boolean;
  /** Absent while the controller is planning. A new controller plans again, and counts from zero. */
  readonly progress?: RebalanceProgress | undefined;
}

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
