import type { ClusterNode } from '../../model/cluster.js';
import { isIsolated } from '../../model/cluster-health.js';
import type { ClusterView, PartitionRoute, TopicRoute } from '../../model/ports.js';
import type { RoutedPartition, Routing } from './routing.js';

export interface FollowerReadCounts {
  /** Counts a Kafka consumer that was told to fetch one partition from another node. */
  redirected(to: 'follower' | 'leader'): void;
  /** Counts bytes that a follower read for Kafka consumers. */
  fetched(size: number): void;
}

/** Whether the partition was resolved to this node's replica although another node leads it. */
export function isAtFollower({ route }: RoutedPartition): boolean {
  return route.handle === route.followerHandle;
}

/**
 * Decides when a consumer reads from a follower instead of the leader (KIP-392). Only in-sync followers are chosen. The store
 * decides what one may serve: see `Replica::serves_consumers`.
 */
export class FollowerReads {
  readonly count: FollowerReadCounts;
  readonly #routing: Routing;
  readonly #isEnabled: boolean;
  /** The routes of replicas that failed a read. Any change to a topic replaces its routes, and so gives them another chance. */
  readonly #failed = new WeakSet<PartitionRoute>();
  /**
   * Whether this node was cut off from the cluster when that was last sampled. Using the current value would move every
   * subscriber to the leaders and back during each short election of the controller.
   */
  #wasIsolated = false;

  constructor(routing: Routing, isEnabled: boolean, count: FollowerReadCounts) {
    this.#routing = routing;
    this.#isEnabled = isEnabled;
    this.count = count;
  }

  /** Whether a client that names this rack is in this node's. */
  isOwnRack(rack: string): boolean {
    return rack !== '' && rack === ownRackOf(this.#routing.view);
  }

  /** The rack whose Kafka consumers may fetch from this node's followers. */
  get servedRack(): string | undefined {
    return this.#wasIsolated ? undefined : ownRackOf(this.#routing.view) || undefined;
  }

  /** This node's replica, if it is an in-sync follower. A node that is cut off would not learn that it has left the ISR. */
  findLocal(topic: TopicRoute, partition: number, isCutOff = isIsolated(this.#routing.view)): RoutedPartition | undefined {
    const route = topic.partitions[partition];
    if (route?.followerHandle === undefined || isCutOff || !route.isr.includes(this.#routing.view.nodeId)) return undefined;
    const calls = this.#routing.shards[route.shard];
    return calls && { topic, route: { ...route, handle: route.followerHandle }, calls };
  }

  /** The follower that a subscription should read from. `undefined` means the leader. */
  findForSubscribers(name: string, partition: number): RoutedPartition | undefined {
    const topic = this.#routing.topic(name);
    const route = topic?.partitions[partition];
    if (!this.#isEnabled || topic === undefined || route === undefined || this.#failed.has(route)) return undefined;
    return this.findLocal(topic, partition, this.#wasIsolated);
  }

  /** Sends the partition's subscribers to its leader, because this node's replica could not be read. */
  avoid({ topic, route }: RoutedPartition): void {
    const current = this.#routing.topic(topic.name)?.partitions[route.partition];
    if (current !== undefined) this.#failed.add(current);
  }

  /** Called periodically. Returns true if `findForSubscribers` may now give other results. */
  sampleIsolation(): boolean {
    const before = this.#wasIsolated;
    this.#wasIsolated = isIsolated(this.#routing.view);
    return before !== this.#wasIsolated;
  }

  /** On a leader: the running in-sync followers in racks other than this node's, to which it may send Kafka consumers. */
  followersOf({ isr }: PartitionRoute): readonly ClusterNode[] {
    const { view } = this.#routing;
    if (!this.#isEnabled || isr.length < 2) return [];
    const ownRack = ownRackOf(view);
    const isElsewhere = ({ rack }: ClusterNode) => rack !== undefined && rack !== ownRack;
    return view.nodes.filter((node) => isr.includes(node.nodeId) && isElsewhere(node));
  }

  /** On a leader: the follower for a Kafka consumer in this rack. Several in one rack share the partitions. */
  preferredReplica(route: PartitionRoute, rack: string, isReachable: (nodeId: number) => boolean): number | undefined {
    const { view } = this.#routing;
    // A follower would not serve the fetch if there is no controller.
    if (rack === '' || isIsolated(view)) return undefined;
    const isRunning = ({ nodeId, state }: ClusterNode) => state === 'active' && !view.deadNodes.includes(nodeId);
    const near = this.followersOf(route).filter((node) => node.rack === rack && isRunning(node) && isReachable(node.nodeId));
    return near[route.partition % near.length]?.nodeId;
  }
}

function ownRackOf({ nodes, nodeId }: ClusterView): string | undefined {
  return nodes.find((node) => node.nodeId === nodeId)?.rack;
}
