// Evens out the preferred leaders by reordering replicas, which copies no data.
//
// A node can hand a leadership only to another replica of that partition. If all of those lead enough already, a chain helps: A
// hands one to B, and B another to C. When no chain leads to a node with two fewer, no better distribution exists.

import type { Stepwise } from '@millrace/common/stepwise';
import { cheapest } from '../commands/tally.js';
import { type LayoutNode, type LayoutPartition, preferLeader } from './layout.js';

/** How many partitions are compared for one that the plan changes anyway. */
const choicesMax = 16;

/** Changes only the given partitions. */
export function* evenOutLeaders(targets: readonly LayoutNode[], partitions: readonly LayoutPartition[]): Stepwise {
  const handovers = new Handovers();
  const ordered = [...partitions.filter(({ isChanged }) => isChanged), ...partitions.filter(({ isChanged }) => !isChanged)];
  for (const [index, partition] of ordered.entries()) {
    handovers.add(partition);
    if (index % 1024 === 0) yield;
  }
  const open = new Set(targets);
  while (open.size > 0) {
    const busiest = cheapest([...open], [(node) => -node.leadersCount]);
    const { end, previous } = handovers.searchFrom(busiest);
    if (end === undefined) for (const node of previous.keys()) open.delete(node);
    for (let to = end; to !== undefined && to !== busiest; to = previous.get(to))
      handovers.handOver(previous.get(to) as LayoutNode, to);
    yield;
  }
}

/** For each pair of nodes, the partitions that the first leads and the second follows. */
class Handovers {
  readonly #byLeader = new Map<LayoutNode, Map<LayoutNode, LayoutPartition[]>>();

  add(partition: LayoutPartition): void {
    const [leader, ...followers] = partition.replicas;
    if (leader === undefined || !leader.isTarget) return;
    const byFollower = this.#byLeader.getOrInsertComputed(leader, () => new Map<LayoutNode, LayoutPartition[]>());
    for (const follower of followers) {
      if (follower.isTarget && byFollower.get(follower)?.push(partition) === undefined) byFollower.set(follower, [partition]);
    }
  }

  /** A breadth-first search for the shortest chain to a node that leads at least two partitions fewer. */
  searchFrom(start: LayoutNode): { end: LayoutNode | undefined; previous: ReadonlyMap<LayoutNode, LayoutNode> } {
    const previous = new Map([[start, start]]);
    for (let level = [start]; level.length > 0;) {
      const next: LayoutNode[] = [];
      for (const node of level) {
        for (const follower of this.#byLeader.get(node)?.keys() ?? []) {
          if (previous.has(follower)) continue;
          previous.set(follower, node);
          next.push(follower);
        }
      }
      const end = next.length === 0 ? start : cheapest(next, [(node) => node.leadersCount]);
      if (end.leadersCount <= start.leadersCount - 2) return { end, previous };
      level = next;
    }
    return { end: undefined, previous };
  }

  handOver(from: LayoutNode, to: LayoutNode): void {
    const byFollower = this.#byLeader.get(from);
    const choices = byFollower?.get(to)?.slice(0, choicesMax) ?? [];
    const partition = cheapest(choices, [({ isChanged }) => Number(!isChanged)]);
    for (const follower of partition.replicas) {
      const partitions = byFollower?.get(follower);
      partitions?.splice(partitions.indexOf(partition), 1);
      if (partitions?.length === 0) byFollower?.delete(follower);
    }
    preferLeader(partition, to);
    this.add(partition);
  }
}
