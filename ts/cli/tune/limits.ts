/** The bottleneck of a workload. */
export type Bottleneck =
  | 'the rate that was asked for'
  | 'the client'
  | 'a data thread'
  | 'all cores'
  | 'the disk'
  | 'other programs';

/** CPU use during a workload, where 1 is one fully busy core. */
export interface Load {
  readonly client: number;
  /** The node's busiest thread. */
  readonly thread: number;
  readonly node: number;
  /** CPU used by processes other than the client and the node. */
  readonly others: number;
  readonly coresCount: number;
}

/**
 * The utilization at which a thread counts as saturated. It is below 1 because a busy thread loses some time to other
 * processes.
 */
const saturationThreshold = 0.85;

/**
 * Identifies the bottleneck. If neither the client nor a data thread was saturated, they were waiting: for CPU if the cores
 * were busy (including time stolen by other VMs), and otherwise for the disk.
 */
export function findBottleneck({ client, thread, node, others, coresCount }: Load, isPaced: boolean): Bottleneck {
  if (isPaced) return 'the rate that was asked for';
  if (client >= saturationThreshold && client >= thread) return 'the client';
  if (thread >= saturationThreshold) return 'a data thread';
  if (client + node + others < saturationThreshold * coresCount) return 'the disk';
  return others > client + node ? 'other programs' : 'all cores';
}
