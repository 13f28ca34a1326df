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
