// Chooses the nodes for new replicas. The goals, in order of priority: use active nodes, use different racks for one
// partition, load nodes and shards evenly within the topic, and load them evenly across all topics.
//
// A *shard* is one of a node's data threads. A partition's shard on each node follows from its topic ID and its number, so
// choosing a node also chooses a shard.

import type { NodeState } from '@millrace/protocol/admin/cluster-status';
import type { Assignments } from '../../model/config/topic-changes.js';
import { shardsOfTopic } from '../assignments/shard-of.js';
import { type Image, type NodeImage, stayingNodes, type TopicImage } from '../metadata/image.js';
import { cheapest, Tally } from './tally.js';

const stateCosts: Readonly<Record<NodeState, number>> = { active: 0, stopping: 1, fenced: 2 };

/** Returns the replicas of `added` new partitions of the topic. There must be at least `replicationFactor` nodes. */
export function spreadReplicas(
  image: Image,
  topic: Pick<TopicImage, 'topicId' | 'partitions'>,
  added: number,
  replicationFactor: number,
): Assignments {
  const nodes = stayingNodes(image).toSorted((a, b) => a.nodeId - b.nodeId);
  const shardOf = shardsOfTopic(topic.topicId);
  const leaders = new Spread(image, 'leaders', shardOf);
  const replicas = new Spread(image, 'replicas', shardOf);
  for (const [partition, state] of topic.partitions.entries()) {
    for (const [index, nodeId] of state.replicas.entries()) {
      const node = image.nodes.get(nodeId);
      if (node === undefined) continue;
      replicas.addExisting(node, partition);
      if (index === 0) leaders.addExisting(node, partition);
    }
  }
  const first = topic.partitions.length;
  const placements = Array.from({ length: added }, (_, index) => ({ partition: first + index, chosen: [] as NodeImage[] }));
  // Consecutive partitions lie on consecutive shards. Dealing them out in that order to 3 nodes with 3 shards would put all
  // of a node's leaders on one shard, so they are dealt out one shard at a time.
  const shardsCount = Math.max(...nodes.map((node) => node.shardsCount));
  const byShard = placements.toSorted((a, b) => (a.partition % shardsCount) - (b.partition % shardsCount));
  for (const { partition, chosen } of byShard) {
    const leader = cheapest(nodes, [stateCost, ...leaders.costs(partition)]);
    leaders.add(leader, partition);
    replicas.add(leader, partition);
    chosen.push(leader);
  }
  // How often each node follows each leader. Varying the followers lets many nodes share the work of one that fails.
  const pairs = new Map(nodes.map((node) => [node, new Map<NodeImage, number>()]));
  for (const { partition, chosen } of byShard) {
    const followers = pairs.get(chosen[0] as NodeImage) ?? new Map<NodeImage, number>();
    const rackCost = ({ rack }: NodeImage) => (rack === undefined ? 0 : chosen.filter((other) => other.rack === rack).length);
    const pairCost = (node: NodeImage) => followers.get(node) ?? 0;
    const costs = [
      stateCost,
      rackCost,
      replicas.adjustedCount(partition),
      ...replicas.costs(partition),
      pairCost,
      shuffleCost(shardOf(partition, 2 ** 32)),
    ];
    while (chosen.length < replicationFactor) {
      const follower = cheapest(
        nodes.filter((node) => !chosen.includes(node)),
        costs,
      );
      replicas.add(follower, partition);
      followers.set(follower, (followers.get(follower) ?? 0) + 1);
      chosen.push(follower);
    }
  }
  return placements.map(({ chosen }) => chosen.map(({ nodeId }) => nodeId));
}

function stateCost({ state }: NodeImage): number {
  return stateCosts[state];
}

/** Orders the nodes differently for each seed. Without it, small topics would always pair the same nodes. */
function shuffleCost(seed: number): (node: NodeImage) => number {
  return ({ nodeId }) => Math.imul(seed ^ Math.imul(nodeId, 0x9e3779b1), 0x85ebca6b);
}

/** The distribution of either leaders or replicas, within one topic and across the cluster. */
class Spread {
  readonly #inTopic = new Tally();
  readonly #inCluster = new Tally();
  readonly #shardOf: (partition: number, shardsCount: number) => number;

  constructor({ loads }: Image, kind: 'replicas' | 'leaders', shardOf: (partition: number, shardsCount: number) => number) {
    this.#shardOf = shardOf;
    for (const [nodeId, load] of loads)
      for (const [shard, count] of load[kind].entries()) this.#inCluster.add(nodeId, shard, count);
  }

  /** Counts a partition that the cluster's loads already include. */
  addExisting({ nodeId, shardsCount }: NodeImage, partition: number): void {
    this.#inTopic.add(nodeId, this.#shardOf(partition, shardsCount));
  }

  add(node: NodeImage, partition: number): void {
    this.addExisting(node, partition);
    this.#inCluster.add(node.nodeId, this.#shardOf(partition, node.shardsCount));
  }

  /**
   * The node's count of this topic's replicas, plus a penalty if the partition's shard already has more than the node's average.
   * The penalty grows with the number of shards. A node with 16 shards and 32 replicas, 3 of them on this shard, costs 32 + 16 /
   * 8 * (3 - 2) = 34.
   */
  adjustedCount(partition: number): (node: NodeImage) => number {
    return ({ nodeId, shardsCount }) => {
      const onNode = this.#inTopic.onNode(nodeId);
      const surplus = this.#inTopic.onShard(nodeId, this.#shardOf(partition, shardsCount)) - Math.floor(onNode / shardsCount);
      return onNode + (shardsCount / 8) * surplus;
    };
  }

  costs(partition: number): readonly ((node: NodeImage) => number)[] {
    return [this.#inTopic, this.#inCluster].flatMap((tally) => [
      ({ nodeId }: NodeImage) => tally.onNode(nodeId),
      ({ nodeId, shardsCount }: NodeImage) => tally.onShard(nodeId, this.#shardOf(partition, shardsCount)),
    ]);
  }
}
