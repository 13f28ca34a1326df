/** Counts replicas or leaders by node, and by shard within each node. */
export class Tally {
  readonly #nodes = new Map<number, { total: number; readonly shards: number[] }>();

  add(nodeId: number, shard: number, count = 1): void {
    const node = this.#nodes.getOrInsertComputed(nodeId, () => ({ total: 0, shards: [] }));
    node.total += count;
    node.shards[shard] = (node.shards[shard] ?? 0) + count;
  }

  onNode(nodeId: number): number {
    return this.#nodes.get(nodeId)?.total ?? 0;
  }

  onShard(nodeId: number, shard: number): number {
    return this.#nodes.get(nodeId)?.shards[shard] ?? 0;
  }
}

/** Returns the candidate with the lowest first cost. Later costs break ties, and then the order of the candidates does. */
export function cheapest<T>(candidates: readonly T[], costs: readonly ((candidate: T) => number)[]): T {
  return candidates.reduce((best, candidate) => {
    for (const cost of costs) {
      const difference = cost(candidate) - cost(best);
      if (difference !== 0) return difference < 0 ? candidate : best;
    }
    return best;
  });
}
