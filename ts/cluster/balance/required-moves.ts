// The moves that a plan makes whatever the loads are: off the nodes to empty, and out of racks with too many replicas.

import type { Stepwise } from '@millrace/common/stepwise';
import { cheapest } from '../commands/tally.js';
import { type Layout, type LayoutNode, type LayoutPartition, moveReplica, replicasInRack } from './layout.js';

/** Large partitions go first, so that the small ones can even out the bytes. */
export function* emptyNodes(layout: Layout, nodeIds: readonly number[]): Stepwise {
  const nodes = new Set(nodeIds.map((nodeId) => layout.nodes.get(nodeId)));
  const partitions = new Set([...nodes].flatMap((node) => node?.movable ?? []));
  for (const partition of [...partitions].sort((a, b) => b.rank - a.rank)) {
    for (const from of partition.replicas.filter((node) => nodes.has(node))) {
      const to = destinationOf(layout, partition, from);
      if (to !== undefined) moveReplica(partition, from, to);
    }
    yield;
  }
}

/** Moves replicas that share a rack to racks with fewer replicas of their partition. */
export function* spreadOverRacks(layout: Layout): Stepwise {
  const racks = [...new Set(layout.targets.map(({ rack }) => rack))].map((rack) => {
    return { rack, nodes: layout.targets.filter((node) => node.rack === rack) };
  });
  const hasBetterRack = (partition: LayoutPartition, from: LayoutNode) => {
    const neighbours = replicasInRack(partition, from.rack, from);
    if (neighbours === 0 || !from.isTarget) return false;
    return racks.some(
      ({ rack, nodes }) =>
        replicasInRack(partition, rack, from) < neighbours && nodes.some((node) => !partition.replicas.includes(node)),
    );
  };
  for (const partition of layout.movable.toReversed()) {
    for (;;) {
      const crowded = partition.replicas.filter((node) => hasBetterRack(partition, node));
      if (crowded.length === 0) break;
      const from = cheapest(crowded, [
        (node) => -replicasInRack(partition, node.rack, node),
        (node) => -node.replicasCount,
        (node) => -node.size,
      ]);
      moveReplica(partition, from, destinationOf(layout, partition, from) as LayoutNode);
      yield;
    }
    if (partition.rank % 1024 === 0) yield;
  }
}

function destinationOf({ targets }: Layout, partition: LayoutPartition, from: LayoutNode): LayoutNode | undefined {
  const candidates = targets.filter((node) => !partition.replicas.includes(node));
  if (candidates.length === 0) return undefined;
  return cheapest(candidates, [
    (node) => replicasInRack(partition, node.rack, from),
    (node) => node.replicasCount,
    (node) => node.size,
    (node) => node.replicasOfTopic(partition),
  ]);
}
