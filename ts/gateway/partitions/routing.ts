import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { noNode } from '../../model/cluster.js';
import type { ClusterView, ClusterWatch, PartitionRoute, TopicRoute } from '../../model/ports.js';
import type { ShardCalls } from './shard-calls.js';

/** A partition's topic and route, and the handle for calling its shard. */
export interface RoutedPartition {
  readonly topic: TopicRoute;
  readonly route: PartitionRoute;
  readonly calls: ShardCalls;
  /** The partition's shard on another node. Several of those may share `calls`. */
  readonly leaderShard?: number;
}

const unknownTopic: Failure = { error: 'unknown-topic' };
const unknownPartition: Failure = { error: 'unknown-partition' };
const notLeader: Failure = { error: 'not-leader' };
/** The partition is offline, or this node leads it but is still creating it. */
const noLeader: Failure = { error: 'leader-not-available' };

/** Resolves topic names and partition numbers to shards, using the current cluster view. */
export class Routing {
  readonly #watch: ClusterWatch;
  readonly shards: readonly ShardCalls[];

  constructor(watch: ClusterWatch, shards: readonly ShardCalls[]) {
    this.#watch = watch;
    this.shards = shards;
  }

  get view(): ClusterView {
    return this.#watch.view;
  }

  topic(name: string): TopicRoute | undefined {
    return this.#watch.view.topic(name);
  }

  find(name: string, partition: number): Result<RoutedPartition, Failure> {
    const topic = this.topic(name);
    return topic === undefined ? failed(unknownTopic) : this.findInTopic(topic, partition);
  }

  findInTopic(topic: TopicRoute, partition: number): Result<RoutedPartition, Failure> {
    const route = topic.partitions[partition];
    if (route === undefined) return failed(unknownPartition);
    if (route.handle < 0) {
      const isLedElsewhere = route.leader !== noNode && route.leader !== this.view.nodeId;
      return failed(route.offlineReason ?? (isLedElsewhere ? notLeader : noLeader));
    }
    const calls = this.shards[route.shard];
    return calls === undefined ? failed(notLeader) : ok({ topic, route, calls });
  }
}
