/** The bottleneck of a workload. */
export type Bottleneck = 'target rate' | 'client' | 'data thread' | 'CPU' | 'disk' | 'other programs';

/** CPU use during a workload, where 1 is one fully busy core. */
export interface Load {
  readonly client: number;
  /** The node's busiest thread. */
  readonly thread: number;
  readonly node: number;
  /** CPU used by processes other than the client and the node. */
  readonly backgroundLoad: number;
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
export function findBottleneck({ client, thread, node, backgroundLoad, coresCount }: Load, isPaced: boolean): Bottleneck {
  if (isPaced) return 'target rate';
  if (client >= saturationThreshold && client >= thread) return 'client';
  if (thread >= saturationThreshold) return 'data thread';
  if (client + node + backgroundLoad < saturationThreshold * coresCount) return 'disk';
  return backgroundLoad > client + node ? 'other programs' : 'CPU';
}
