import type { ClusterView, ClusterWatch, Failure, PartitionRoute, TopicRoute } from '../model/ports.js';
import { failed, ok, type Result } from '../model/result.js';
import type { ShardCalls } from './shard-calls.js';

/** A partition's topic and route, and the handle for calling its shard. */
export interface RoutedPartition {
  readonly topic: TopicRoute;
  readonly route: PartitionRoute;
  readonly calls: ShardCalls;
}

const unknownTopic: Failure = { error: 'unknown-topic' };
const unknownPartition: Failure = { error: 'unknown-partition' };
/** Retrying does not help: the partition stays unavailable until the node restarts. */
const notOpened: Failure = {
  error: 'storage-failed',
  message: 'the partition could not be opened; see the broker log for the cause',
};

/** Resolves topic names and partition numbers to shards, using the current cluster view. */
export class Routing {
  readonly #watch: ClusterWatch;
  readonly #shards: readonly ShardCalls[];

  constructor(watch: ClusterWatch, shards: readonly ShardCalls[]) {
    this.#watch = watch;
    this.#shards = shards;
  }

  get view(): ClusterView {
    return this.#watch.view;
  }

  get shards(): readonly ShardCalls[] {
    return this.#shards;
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
    if (route.handle < 0) return failed(route.offlineReason ?? notOpened);
    const calls = this.#shards[route.shard];
    return calls === undefined ? failed({ error: 'not-leader' }) : ok({ topic, route, calls });
  }
}
