// What the other subsystems know of the cluster's time. ts/cluster/node/cluster-time.ts finds it.

import { durationText } from '@millrace/common/quantities';

/**
 * The time against which anything expires that has a stored timestamp. It is negative infinity while the node's time is not
 * confirmed, so that nothing is old.
 */
export function expiryTimeOf(clock: { wallMs(): number; expiryMs?(): number }): number {
  return clock.expiryMs?.() ?? clock.wallMs();
}

/** The nodes' clocks, as one node sees them. */
export interface ClockStatus {
  readonly nodeId: number;
  /** Whether this node knows the cluster's time. Until it does, it expires nothing. */
  readonly isConfirmed: boolean;
  /** How far this node's system clock is ahead of the cluster's time. */
  readonly skewMs: number;
  /** The nodes whose system clock is further than `clock.max.skew.ms` from the cluster's time, or else from this node's. */
  readonly skewed: readonly { readonly nodeId: number; readonly skewMs: number }[];
}

/** One sentence for each problem, for the log, the CLI and the console. */
export function clockProblems({ nodeId, isConfirmed, skewed }: ClockStatus): readonly string[] {
  const [reference, advice] = isConfirmed
    ? ["the cluster's time, which the node uses instead", 'correct that clock']
    : [`the time of node ${nodeId}`, 'correct the clock that is wrong'];
  const differences = skewed.map(({ nodeId, skewMs }) => {
    const distance = `${durationText(Math.abs(skewMs) + 500)} ${skewMs > 0 ? 'ahead of' : 'behind'}`;
    return `the clock of node ${nodeId} is ${distance} ${reference}; ${advice}`;
  });
  const pause = `no majority of the nodes has confirmed the clock of node ${nodeId}, so it does not compact or expire anything by age; start or upgrade the other nodes, and check their clocks`;
  return isConfirmed ? differences : [pause, ...differences];
}
