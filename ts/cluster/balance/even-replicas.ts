// Evens out the number of replicas on the nodes, and then their bytes.
//
// No step puts more of a partition's replicas into one rack than before. Each step lowers the sum of the squared replica counts,
// or keeps it and lowers the sum of the squared sizes, so the search ends. It ends only after a whole pass has found nothing,
// so a second plan for the result is empty.

import type { Stepwise } from '@millrace/common/stepwise';
import { cheapest } from '../commands/tally.js';
import { type Layout, type LayoutNode, type LayoutPartition, moveReplica, replicasInRack } from './layout.js';

/** Two nodes are even if their bytes differ by at most this share of the mean, or by at most `sizeGapMin`. */
const sizeTolerance = 0.1;
const sizeGapMin = 16 * 2 ** 20;
/** Sizes that differ by less than this count as equal. */
const negligibleSize = 2 ** 20;
/** An exchange may copy at most this many bytes for each byte by which it brings a node closer to the other. */
const copyRatioMax = 5;
/** How many partitions of a suitable size are compared for the one that spreads its topic best. */
const choicesMax = 16;

export function* evenOutReplicas({ targets }: Layout): Stepwise {
  const meanSize = targets.reduce((sum, { size }) => sum + size, 0) / targets.length;
  const sizeGap = Math.max(sizeGapMin, sizeTolerance * meanSize);
  for (let hasMoved = true; hasMoved;) {
    hasMoved = yield* levelPass(targets, (node) => node.replicasCount, 1, shiftReplica);
    hasMoved ||= yield* levelPass(targets, (node) => node.size, sizeGap, exchangeReplicas);
  }
}

type Step = (finder: ReplicaFinder, heavy: LayoutNode, light: LayoutNode) => boolean;

/** Repeats a step from the heaviest node that allows it to the lightest, while their loads differ by more than `gap`. */
function* levelPass(
  nodes: readonly LayoutNode[],
  loadOf: (node: LayoutNode) => number,
  gap: number,
  step: Step,
): Stepwise<boolean> {
  const finder = new ReplicaFinder();
  const ordered = [...nodes];
  const done = new Set<LayoutNode>();
  let hasMoved = false;
  for (;;) {
    ordered.sort((a, b) => loadOf(a) - loadOf(b) || a.size - b.size);
    const light = ordered.find((node) => !done.has(node));
    if (light === undefined) return hasMoved;
    if (ordered.findLast((heavy) => loadOf(heavy) - loadOf(light) > gap && step(finder, heavy, light))) hasMoved = true;
    else done.add(light);
    yield;
  }
}

/** Moves one replica, of the size that evens out the two nodes' bytes along with their counts. */
function shiftReplica(finder: ReplicaFinder, heavy: LayoutNode, light: LayoutNode): boolean {
  const size = Math.max(0, (heavy.size - light.size) / (heavy.replicasCount - light.replicasCount));
  const choices = finder.nearest(heavy, light, size, choicesMax);
  if (choices.length === 0) return false;
  const partition = cheapest(choices, [
    // Prefer a replica that only this plan has put on `heavy`. Sending it to `light` instead adds no copy to the plan.
    ({ description }) => Number(description.replicas.includes(heavy.nodeId)),
    (choice) => light.replicasOfTopic(choice) - heavy.replicasOfTopic(choice),
  ]);
  moveReplica(partition, heavy, light);
  return true;
}

/** Moves a large replica to the light node, and its smallest one back unless the counts stay even without that. */
function exchangeReplicas(finder: ReplicaFinder, heavy: LayoutNode, light: LayoutNode): boolean {
  const gap = heavy.size - light.size;
  const needsReturn = heavy.replicasCount <= light.replicasCount;
  const [small] = needsReturn ? finder.nearest(light, heavy, 0, 1) : [];
  if (needsReturn && small === undefined) return false;
  const returned = small?.size ?? 0;
  const [large] = finder.nearest(heavy, light, returned + gap / 2, 1);
  if (large === undefined) return false;
  const gain = Math.min(large.size - returned, gap - (large.size - returned));
  if (gain < negligibleSize || gain * copyRatioMax < large.size + returned) return false;
  moveReplica(large, heavy, light);
  if (small !== undefined) moveReplica(small, light, heavy);
  return true;
}

/** Finds replicas that may move between two nodes. It serves one pass, because what it remembers can become outdated. */
class ReplicaFinder {
  /**
   * Caches searches that found nothing: for each node, the racks that none of its replicas may enter. With 3 racks and 3
   * replicas, each partition has one replica in every rack, so both other racks are closed.
   */
  readonly #closedRacks = new Map<LayoutNode, Set<LayoutNode['rack']>>();

  /** The partition that is closest to `size`, followed by others that are about as close. */
  nearest(from: LayoutNode, to: LayoutNode, size: number, countMax: number): readonly LayoutPartition[] {
    if (this.#closedRacks.get(from)?.has(to.rack)) return [];
    const { movable } = from;
    const distanceAt = (index: number) => Math.abs((movable[index]?.size ?? Number.POSITIVE_INFINITY) - size);
    const found: LayoutPartition[] = [];
    let above = from.search((partition) => partition.size < size);
    let below = above - 1;
    let distanceMax = Number.POSITIVE_INFINITY;
    let isRackOpen = false;
    while (found.length < countMax && (below >= 0 || above < movable.length)) {
      const index = distanceAt(below) <= distanceAt(above) ? below-- : above++;
      if (distanceAt(index) > distanceMax) break;
      const partition = movable[index] as LayoutPartition;
      if (replicasInRack(partition, to.rack, from) > replicasInRack(partition, from.rack, from)) continue;
      isRackOpen = true;
      if (partition.replicas.includes(to)) continue;
      if (found.push(partition) === 1) distanceMax = distanceAt(index) + Math.max(negligibleSize, size * sizeTolerance);
    }
    if (!isRackOpen) this.#closedRacks.set(from, (this.#closedRacks.get(from) ?? new Set()).add(to.rack));
    return found;
  }
}
