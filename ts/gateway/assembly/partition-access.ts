import type { TopicRoute } from '../../model/ports.js';
import { FollowerReads } from '../partitions/follower-reads.js';
import { Leaders } from '../partitions/leaders.js';
import { Routing } from '../partitions/routing.js';
import { ShardCalls } from '../partitions/shard-calls.js';
import { Tails } from '../partitions/tails.js';
import { ProxyClient } from '../proxy/client.js';
import { type GatewayContext, proxyPortsOf } from './context.js';

/** How a gateway reaches a partition: on a shard of this node, or through the proxy on the node that leads it. */
export class PartitionAccess {
  readonly shards: readonly ShardCalls[];
  readonly routing: Routing;
  readonly proxyClient: ProxyClient;
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly tails = new Tails();

  constructor(context: GatewayContext) {
    const { waitingSizeMax, waitingCallsMax, hasFollowerReads } = context.settings;
    const { shards, gateway, shardOf, cluster, commands, peerTls } = context.ports;
    const proxy = proxyPortsOf(context);
    const onConnected = () => this.leaders.wake();
    this.shards = shards.map((shard) => new ShardCalls(shard, { sizeMax: waitingSizeMax, countMax: waitingCallsMax }));
    this.routing = new Routing(cluster, this.shards);
    this.proxyClient = new ProxyClient(context.settings, { ...proxy, gateway, shardOf, cluster, peerTls, onConnected });
    this.leaders = new Leaders({ ...proxy, routing: this.routing, commands, remotes: this.proxyClient, waitingSizeMax });
    this.followerReads = new FollowerReads(this.routing, hasFollowerReads, context.metrics.followerReads);
  }

  /** Ends the calls and tails that went to former leaders of these topics. */
  endStale(changed: readonly Pick<TopicRoute, 'name' | 'topicId'>[]): void {
    this.proxyClient.onViewChanged(changed);
    if (changed.length > 0) this.tails.endStale((routed) => this.leaders.isCurrent(routed));
  }
}
