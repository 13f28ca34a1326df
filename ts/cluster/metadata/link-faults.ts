// Works out which nodes are to blame for a partial network failure, from the failing node-to-node links in the metadata. Leader
// elections (../commands/partition-rules.ts) prefer the replica with the least blame.
//
// If the links 1-2 and 1-3 fail, node 1 explains both: it gets the blame 2, and the others get 0. If only 1-2 fails, either end
// may be at fault: node 2 gets the blame 2 because it has the higher ID, and node 1 gets 1.

import type { Image } from './image.js';

const none: ReadonlySet<number> = new Set();

/** The failing links between unfenced nodes, without their direction, and the nodes that explain them best. */
export class LinkFaults {
  readonly #cuts = new Map<number, Set<number>>();
  readonly #blame = new Map<number, 1 | 2>();

  constructor(nodes: Image['nodes']) {
    const isUnfenced = (nodeId: number) => (nodes.get(nodeId)?.state ?? 'fenced') !== 'fenced';
    const cut = (one: number, other: number) => this.#cuts.set(one, (this.#cuts.get(one) ?? new Set<number>()).add(other));
    for (const { nodeId, failingLinks = [] } of nodes.values()) {
      for (const { to } of failingLinks.filter((link) => isUnfenced(nodeId) && isUnfenced(link.to))) {
        cut(nodeId, to);
        cut(to, nodeId);
      }
    }
    this.#assignBlame();
  }

  /** The nodes that this node cannot reach, or that cannot reach it. */
  cutFrom(nodeId: number): ReadonlySet<number> {
    return this.#cuts.get(nodeId) ?? none;
  }

  /** The nodes with a blame below 2 all reach each other. Either end of a lone link may be at fault, so the other has 1. */
  blameOf(nodeId: number): 0 | 1 | 2 {
    return this.#blame.get(nodeId) ?? 0;
  }

  /** A greedy vertex cover, so that a node which reports all others as failing takes the blame itself. */
  #assignBlame(): void {
    const unexplained = Array.from(this.#cuts, ([nodeId, others]) => ({ nodeId, others: new Set(others) }));
    const takeWorst = () => unexplained.sort((a, b) => a.others.size - b.others.size || a.nodeId - b.nodeId).pop();
    for (let worst = takeWorst(); worst !== undefined && worst.others.size > 0; worst = takeWorst()) {
      this.#blame.set(worst.nodeId, 2);
      for (const { nodeId, others } of unexplained)
        if (others.delete(worst.nodeId) && worst.others.size === 1) this.#blame.set(nodeId, 1);
    }
  }
}
