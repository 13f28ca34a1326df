import { noNode } from '../../../ts/model/cluster.js';
import type { PartitionRoute } from '../../../ts/model/ports.js';
import { settings } from '../shard-link.js';
import { type Election, type TestNode, TestNodes } from './memory-nodes.js';

const replicas = [1, 2, 3];

/**
 * Test fixture: like `MemoryNodes`, but each node has a real shard with a replica of every partition. All three stay in the
 * ISR, so every election is clean. Subscribers of odd partitions read from their node's follower, and the others from the leader.
 */
export class StoredNodes extends TestNodes {
  /** By node ID and partition. */
  readonly #handles = new Map<number, readonly number[]>();
  readonly #leaders: { readonly leader: number; readonly leaderEpoch: number }[] = [];

  /** `leaders` has the first leader of each partition. */
  static async start(leaders: readonly number[]): Promise<StoredNodes> {
    const nodes = new StoredNodes({}, 'stored');
    await nodes.register(leaders.length);
    for (const node of nodes.all) nodes.#handles.set(node.nodeId, await createPartitions(node));
    for (const [partition, leader] of leaders.entries()) nodes.elect(partition, leader);
    return nodes;
  }

  /** The batches in the leader's log, each of which must have one record. */
  logOf(partition: number): readonly { readonly base: number }[] {
    const leader = this.#leaders[partition]?.leader ?? noNode;
    const end = this.node(leader).test.thread.shard.store.partition(this.#handleOf(leader, partition))?.end ?? 0;
    return Array.from({ length: end }, (_, base) => ({ base }));
  }

  elect(partition: number, leader: number, { behind = [] }: Election = {}): void {
    const leaderEpoch = (this.#leaders[partition]?.leaderEpoch ?? 0) + 1;
    const state = { leader, leaderEpoch, replicas, isr: replicas, elr: [], uncleanEpoch: -1 };
    this.#leaders[partition] = state;
    this.publish(behind, (node) => {
      const { nodeId, cluster } = node;
      const role = { leaderShard: 0, partitionEpoch: leaderEpoch, lastKnownElr: [], minInSyncReplicas: 1 };
      node.applyRoles([{ topicId: topicOf(node).topicId, partition, ...state, ...role }]);
      const handle = this.#handleOf(nodeId, partition);
      const followerHandle = leader !== noNode && nodeId !== leader && partition % 2 === 1 ? handle : undefined;
      const route = { ...state, handle: nodeId === leader ? handle : -1, followerHandle };
      cluster.changePartition('t', partition, route as Partial<PartitionRoute>);
    });
  }

  #handleOf(nodeId: number, partition: number): number {
    return this.#handles.get(nodeId)?.[partition] ?? -1;
  }
}

function topicOf({ cluster }: TestNode) {
  const topic = cluster.topics.get('t');
  if (topic === undefined) throw new Error('no topic');
  return topic;
}

function createPartitions(node: TestNode): Promise<readonly number[]> {
  const { shard, loop } = node.test.thread;
  const host = topicOf(node).partitions.map(({ topicId, partition }) => ({
    topicId,
    partition,
    settings: { ...settings, batchSizeMax: 1 << 20 },
  }));
  return new Promise((resolve) => {
    shard.shard.assignments.assign({ shard: 0, host, remove: [] }, (results) =>
      resolve(results.map((result) => ('handle' in result ? result.handle : -1))),
    );
    loop.wakeSoon();
  });
}
