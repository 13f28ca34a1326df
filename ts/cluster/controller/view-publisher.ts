import type { HostResult, PartitionName } from '../../model/assignment.js';
import type { TopicId } from '../../model/ids.js';
import type { TopicRoute } from '../../model/ports.js';
import type { TopicDefaults } from '../../model/topic-config.js';
import type { Image, TopicImage } from '../metadata/image.js';
import { routeOf, type ViewChange, type ViewedTopic } from '../view.js';

/** Builds and publishes view changes from the shards' results and from what the gateways have already been sent. */
export class ViewPublisher {
  readonly #shardsCount: number;
  readonly #defaults: TopicDefaults;
  readonly #onView: (change: ViewChange) => void;
  readonly #results = new Map<TopicId, Map<number, HostResult>>();
  /** The names of the topics that the gateways know. */
  readonly #names = new Map<TopicId, string>();
  #version = 0;

  constructor(shardsCount: number, defaults: TopicDefaults, onView: (change: ViewChange) => void) {
    this.#shardsCount = shardsCount;
    this.#defaults = defaults;
    this.#onView = onView;
  }

  /** Builds a topic's route from the shard results received so far. */
  routeOf(topic: TopicImage): TopicRoute {
    return routeOf(topic, this.#results, this.#shardsCount, this.#defaults);
  }

  record(record: HostResult): void {
    const { topicId, partition } = record;
    const known = this.#results.get(topicId) ?? new Map<number, HostResult>();
    this.#results.set(topicId, known.set(partition, record));
  }

  /** Whether the partition's last result was a failure to create or change it. */
  hasFailed({ topicId, partition }: PartitionName): boolean {
    const result = this.#results.get(topicId)?.get(partition);
    return result !== undefined && 'failure' in result;
  }

  /** Removes from the view those touched topics that have been deleted. */
  withdraw(image: Image, touched: ReadonlySet<TopicId>): void {
    const removed = [...touched].filter((topicId) => !image.topics.has(topicId) && this.#names.has(topicId));
    if (removed.length > 0) this.#emit(image, [], removed);
  }

  /** Publishes the touched topics and returns the new version, or the current one if there is nothing to publish. */
  publish(image: Image, touched: ReadonlySet<TopicId>): number {
    const changed: ViewedTopic[] = [];
    for (const topicId of touched) {
      const topic = this.#viewedTopic(image, topicId);
      if (topic !== undefined) changed.push(topic);
      // The shards have responded, so no more results will arrive for a deleted topic.
      if (!image.topics.has(topicId)) this.#results.delete(topicId);
    }
    // Always publish the first version, even without topics, because it carries the cluster ID.
    if (changed.length > 0 || this.#version === 0) this.#emit(image, changed, []);
    return this.#version;
  }

  /** A topic exposes only the leading partitions for which shards have reported. With none, it is not visible yet. */
  #viewedTopic(image: Image, topicId: TopicId): ViewedTopic | undefined {
    const topic = image.topics.get(topicId);
    if (topic === undefined) return undefined;
    const route = this.routeOf(topic);
    const results = this.#results.get(topicId);
    const missing = route.partitions.findIndex(({ partition }) => results?.has(partition) !== true);
    const partitions = missing < 0 ? route.partitions : route.partitions.slice(0, missing);
    return partitions.length === 0 ? undefined : { route: { ...route, partitions }, configs: topic.configs };
  }

  #emit(image: Image, changed: readonly ViewedTopic[], removed: readonly TopicId[]): void {
    this.#version += 1;
    const gone = removed.map((topicId) => ({ topicId, name: this.#names.get(topicId) ?? '' }));
    for (const topicId of removed) this.#names.delete(topicId);
    for (const { route } of changed) this.#names.set(route.topicId, route.name);
    this.#onView({ version: this.#version, clusterId: image.clusterId ?? '', changed, removed: gone });
  }
}
