// The planner's working copy of the cluster: which node holds which replicas, with the totals that it evens out.

import { firstIndex } from '@millrace/common/collections';
import type { Stepwise } from '@millrace/common/stepwise';

export interface NodeDescription {
  readonly nodeId: number;
  readonly rack?: string | undefined;
  /** A node that is not available gets no replicas, and keeps its own unless it is being emptied. */
  readonly isAvailable: boolean;
}

export interface PartitionDescription {
  readonly topic: string;
  readonly partition: number;
  /** The preferred leader comes first. */
  readonly replicas: readonly number[];
  /** Bytes in one replica, or 0 if unknown. */
  readonly size: number;
  /** A pinned partition counts towards its nodes' loads, but is never moved. */
  readonly isPinned?: boolean;
}

export interface ClusterDescription {
  readonly nodes: readonly NodeDescription[];
  readonly partitions: readonly PartitionDescription[];
}

export class LayoutNode {
  readonly nodeId: number;
  /** A node without a rack counts as a rack of its own. */
  readonly rack: string | number;
  /** Whether the node may get replicas and leaderships. */
  readonly isTarget: boolean;
  replicasCount = 0;
  leadersCount = 0;
  size = 0;
  /** The partitions with a replica here that are not pinned, in the order of their ranks. */
  readonly movable: LayoutPartition[] = [];
  readonly #topics = new Map<string, number>();

  constructor(nodeId: number, rack: string | undefined, isTarget: boolean) {
    this.nodeId = nodeId;
    this.rack = rack ?? nodeId;
    this.isTarget = isTarget;
  }

  replicasOfTopic({ description }: LayoutPartition): number {
    return this.#topics.get(description.topic) ?? 0;
  }

  /** Adds a replica to the totals, or removes it if `sign` is -1. */
  count(partition: LayoutPartition, sign: 1 | -1): void {
    this.replicasCount += sign;
    this.size += sign * partition.size;
    if (partition.replicas[0] === this) this.leadersCount += sign;
    this.#topics.set(partition.description.topic, this.replicasOfTopic(partition) + sign);
  }

  /** The index of the first movable partition for which `isBefore` is false. */
  search(isBefore: (partition: LayoutPartition) => boolean): number {
    return firstIndex(this.movable, (partition) => !isBefore(partition));
  }
}

export interface LayoutPartition {
  readonly description: PartitionDescription;
  readonly size: number;
  /** The position among all partitions, from the smallest to the largest. */
  rank: number;
  readonly replicas: LayoutNode[];
  /** Whether the plan has touched the partition, so that a further change needs no further reassignment. */
  isChanged: boolean;
}

export interface Layout {
  readonly nodes: ReadonlyMap<number, LayoutNode>;
  readonly targets: readonly LayoutNode[];
  /** In the order of the description. */
  readonly partitions: readonly LayoutPartition[];
  /** The partitions that are not pinned, in the order of their ranks. */
  readonly movable: readonly LayoutPartition[];
}

export function* layoutOf(cluster: ClusterDescription, nodesToEmpty: readonly number[]): Stepwise<Layout> {
  const nodes = new Map<number, LayoutNode>();
  for (const { nodeId, rack, isAvailable } of cluster.nodes.toSorted((a, b) => a.nodeId - b.nodeId))
    nodes.set(nodeId, new LayoutNode(nodeId, rack, isAvailable && !nodesToEmpty.includes(nodeId)));
  const nodeOf = (nodeId: number) => nodes.getOrInsertComputed(nodeId, () => new LayoutNode(nodeId, undefined, false));
  const partitions: LayoutPartition[] = [];
  for (const description of cluster.partitions) {
    // Until the sort below, `rank` holds a hash that breaks ties, so that partitions of equal size are not ordered by topic.
    const rank = Math.imul(partitions.length, 0x9e3779b1) >> 2;
    const partition = { description, size: description.size, rank, replicas: description.replicas.map(nodeOf), isChanged: false };
    for (const node of partition.replicas) node.count(partition, 1);
    if (partitions.push(partition) % 1024 === 0) yield;
  }
  const movable = partitions.filter(({ description }) => description.isPinned !== true);
  movable.sort((a, b) => a.size - b.size || a.rank - b.rank);
  for (const [rank, partition] of movable.entries()) {
    partition.rank = rank;
    for (const node of partition.replicas) node.movable.push(partition);
    if (rank % 1024 === 0) yield;
  }
  return { nodes, targets: [...nodes.values()].filter((node) => node.isTarget), partitions, movable };
}

/** The new replica takes the old one's place in the list, and with it the preferred leadership. */
export function moveReplica(partition: LayoutPartition, from: LayoutNode, to: LayoutNode): void {
  const isBefore = ({ rank }: LayoutPartition) => rank < partition.rank;
  from.count(partition, -1);
  from.movable.splice(from.search(isBefore), 1);
  partition.replicas[partition.replicas.indexOf(from)] = to;
  partition.isChanged = true;
  to.count(partition, 1);
  to.movable.splice(to.search(isBefore), 0, partition);
}

export function preferLeader(partition: LayoutPartition, leader: LayoutNode): void {
  const { replicas } = partition;
  (replicas[0] as LayoutNode).leadersCount -= 1;
  leader.leadersCount += 1;
  replicas.unshift(...replicas.splice(replicas.indexOf(leader), 1));
  partition.isChanged = true;
}

/** The number of the partition's replicas in a rack, not counting the one on `except`. */
export function replicasInRack({ replicas }: LayoutPartition, rack: LayoutNode['rack'], except: LayoutNode): number {
  let count = 0;
  for (const node of replicas) if (node !== except && node.rack === rack) count += 1;
  return count;
}
