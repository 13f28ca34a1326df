// The calling side of the proxy. A WebSocket or REST client may connect to any node, so its gateway must reach partitions that
// other nodes lead. `find` makes such a partition look like a local one, with an integer *handle* and an object for calls.
//
// A handle stands for one partition in one leader epoch. When the *view*, this gateway's copy of the cluster's metadata, shows
// another leader or epoch, the handle's calls fail, and the next `find` makes a new handle.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { ClusterNode } from '../../model/cluster.js';
import type { PartitionRoute, TopicRoute } from '../../model/ports.js';
import { type RemoteRouting, remoteShard } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { type ProxySettings, queueLimitsOf, servingThread } from './budgets.js';
import { LeaderConnection, type LeaderConnectionPorts } from './leader-connection.js';
import type { LeaderLink } from './leader-link.js';

export interface ProxyClientPorts extends LeaderConnectionPorts {
  /** The shard that holds a partition on a node with this many shards. */
  shardOf(topicId: TopicId, partition: number, shardsCount: number): number;
}

/** A partition in one leader epoch, which has been used through this gateway. */
interface RemotePartition {
  readonly connection: LeaderConnection;
  readonly shard: number;
  /** Its handle is this gateway's own, and is never reused. */
  readonly route: PartitionRoute;
}

/** Routes the partitions that other nodes lead to a few `LeaderConnection`s per node. Runs on a gateway thread. */
export class ProxyClient implements RemoteRouting {
  readonly #settings: ProxySettings;
  readonly #ports: ProxyClientPorts;
  /** By node ID and shard. */
  readonly #connections = new Map<string, LeaderConnection>();
  readonly #partitions = new Map<TopicId, Map<number, RemotePartition>>();
  #lastHandle = 0;
  #isClosed = false;

  constructor(settings: ProxySettings, ports: ProxyClientPorts) {
    this.#settings = settings;
    this.#ports = ports;
  }

  find(topic: TopicRoute, route: PartitionRoute): Result<RoutedPartition, Failure> {
    if (this.#isClosed) return failed({ error: 'shutting-down' });
    const remote = this.#partitions.get(topic.topicId)?.get(route.partition) ?? this.#add(route);
    if (remote?.connection.ensureConnected() === true)
      return ok({ topic, route: remote.route, calls: remote.connection.calls, leaderShard: remote.shard });
    return failed({
      error: 'leader-not-available',
      message: `node ${route.leader}, the leader of the partition, is not reachable`,
    });
  }

  get hasUnreachableLeader(): boolean {
    const failingLinks = this.#runningNode(this.#ports.cluster.view.nodeId)?.failingLinks;
    for (const { isUnreachable, node, port } of this.#connections.values()) {
      // With a wrong MTU, handshakes succeed and only records stall, so `isUnreachable` stays false.
      const dropsLargePackets = failingLinks?.some((link) => link.to === node.nodeId && link.dropsLargePackets);
      if (isUnreachable || (dropsLargePackets && port.hasTargets)) return true;
    }
    return false;
  }

  /** Must be called after each change of the view, before `find`. Ends the calls that went to former leaders. */
  onViewChanged(changed: readonly { readonly topicId: TopicId }[]): void {
    const ended = [...this.#connections].filter(
      ([, { node }]) => this.#runningNode(node.nodeId)?.brokerEpoch !== node.brokerEpoch,
    );
    for (const [key] of ended) this.#connections.delete(key);
    const endedConnections = new Set(ended.map(([, connection]) => connection));
    const topicIds = ended.length > 0 ? [...this.#partitions.keys()] : changed.map(({ topicId }) => topicId);
    const stale = topicIds.flatMap((topicId) => this.#takeStale(topicId, endedConnections));
    // The callbacks that run from here on may call `find`, so they come after all the bookkeeping.
    for (const connection of endedConnections) connection.close('the node was fenced or has restarted');
    for (const connection of new Set(stale.map((each) => each.connection))) {
      connection.port.removeTargets(stale.filter((each) => each.connection === connection).map(({ route }) => route.handle));
    }
  }

  handleLinkEvents(): void {
    let link: LeaderLink | undefined;
    for (const event of this.#ports.forwarding.native.takeForwarderEvents()) {
      if (link?.id !== event.link) link = [...this.#connections.values()].find((each) => each.link.id === event.link)?.link;
      link?.onEvent(event);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.values()) connection.close('this node is shutting down');
  }

  #runningNode(nodeId: number): ClusterNode | undefined {
    return this.#ports.cluster.view.nodes.find((node) => node.nodeId === nodeId && node.state !== 'fenced');
  }

  #add({ topicId, partition, leader, leaderEpoch, replicas, isr, elr, shards }: PartitionRoute): RemotePartition | undefined {
    const node = this.#runningNode(leader);
    if (node === undefined) return undefined;
    // `shards` names the shard of a partition that was moved on that node. Any other is on the shard that `shardOf` computes.
    const moved = shards?.[leader] ?? node.shardsCount;
    const shard = moved < node.shardsCount ? moved : this.#ports.shardOf(topicId, partition, node.shardsCount);
    const connection = this.#connectionTo(node, servingThread(this.#ports.gateway, shard, node.shardsCount));
    const handle = ++this.#lastHandle;
    connection.port.addTarget(handle, { topicId, partition, leaderEpoch });
    const remote = {
      connection,
      shard,
      route: { topicId, partition, shard: remoteShard, handle, leader, leaderEpoch, replicas, isr, elr },
    };
    this.#partitions.set(topicId, (this.#partitions.get(topicId) ?? new Map()).set(partition, remote));
    return remote;
  }

  #connectionTo(node: ClusterNode, shard: number): LeaderConnection {
    const key = `${node.nodeId}/${shard}`;
    return this.#connections.getOrInsertComputed(
      key,
      () => new LeaderConnection(node, shard, queueLimitsOf(this.#settings, this.#ports.cluster.view), this.#ports),
    );
  }

  #takeStale(topicId: TopicId, endedConnections: ReadonlySet<LeaderConnection>): readonly RemotePartition[] {
    const partitions = this.#partitions.get(topicId);
    if (partitions === undefined) return [];
    const routes = this.#ports.cluster.view.topicById(topicId)?.partitions;
    const stale = [...partitions.values()].filter(({ connection, route }) => {
      const now = routes?.[route.partition];
      return now?.leader !== route.leader || now.leaderEpoch !== route.leaderEpoch || endedConnections.has(connection);
    });
    for (const { route } of stale) partitions.delete(route.partition);
    if (partitions.size === 0) this.#partitions.delete(topicId);
    return stale;
  }
}
