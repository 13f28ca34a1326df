// Plans which replicas and preferred leaders to move. A pure function of the cluster's description.
//
// The goals, in order of priority: empty the given nodes, spread each partition over racks, and then even out the nodes' replica
// counts, bytes and preferred leaders. A later goal never undoes an earlier one.

import type { Stepwise } from '@millrace/common/stepwise';
import type { NodeShare, PlannedMove, RebalancePlan, StuckPartition } from '@millrace/protocol/admin/rebalance';
import { evenOutLeaders } from './even-leaders.js';
import { evenOutReplicas } from './even-replicas.js';
import { type ClusterDescription, type LayoutNode, type LayoutPartition, layoutOf } from './layout.js';
import { emptyNodes, spreadOverRacks } from './required-moves.js';

export interface PlanOptions {
  readonly nodesToEmpty?: readonly number[];
  /** Moves only the partitions that have a replica on `nodesToEmpty`. */
  readonly isEmptyingOnly?: boolean;
}

/** Plans in short steps, so that a large cluster does not block the caller's thread. */
export function* planningSteps(cluster: ClusterDescription, options: PlanOptions = {}): Stepwise<RebalancePlan> {
  const { nodesToEmpty = [], isEmptyingOnly = false } = options;
  const layout = yield* layoutOf(cluster, nodesToEmpty);
  const racks = new Map(cluster.nodes.map(({ nodeId, rack }) => [nodeId, rack]));
  const before = [...layout.nodes.values()].map((node) => ({ node, share: shareOf(node) }));
  yield* emptyNodes(layout, nodesToEmpty);
  if (!isEmptyingOnly) {
    yield* spreadOverRacks(layout);
    yield* evenOutReplicas(layout);
  }
  yield* evenOutLeaders(layout.targets, isEmptyingOnly ? layout.movable.filter(({ isChanged }) => isChanged) : layout.movable);
  return {
    moves: layout.partitions.filter(({ isChanged }) => isChanged).flatMap(moveOf),
    nodes: before.map(({ node, share }) => {
      return { nodeId: node.nodeId, rack: racks.get(node.nodeId), before: share, after: shareOf(node) };
    }),
    stuck: layout.partitions.filter(({ replicas }) => replicas.some(({ nodeId }) => nodesToEmpty.includes(nodeId))).map(stuckOf),
  };
}

function shareOf({ replicasCount, leadersCount, size }: LayoutNode): NodeShare {
  return { replicas: replicasCount, leaders: leadersCount, size };
}

/** Empty if later steps have undone the earlier ones. */
function moveOf({ description, replicas }: LayoutPartition): PlannedMove[] {
  const { topic, partition, replicas: from, size } = description;
  const to = replicas.map(({ nodeId }) => nodeId);
  const addedCount = to.filter((nodeId) => !from.includes(nodeId)).length;
  return addedCount === 0 && to[0] === from[0] ? [] : [{ topic, partition, from, to, copySize: addedCount * size }];
}

function stuckOf({ description: { topic, partition, isPinned } }: LayoutPartition): StuckPartition {
  return { topic, partition, reason: isPinned === true ? 'pinned' : 'too-few-nodes' };
}
