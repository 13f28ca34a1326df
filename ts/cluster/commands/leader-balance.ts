import type { TopicId } from '@millrace/protocol/ids';
import { shardsOfTopic } from '../assignments/shard-of.js';
import type { Image, TopicImage } from '../metadata/image.js';
import { cheapest, Tally } from './tally.js';

/** Spreads the leaders that one command elects evenly over nodes and shards, within each topic and overall. */
export class LeaderBalance {
  readonly #image: Image;
  readonly #topics = new Map<TopicId, Tally>();
  #cluster: Tally | undefined;

  constructor(image: Image) {
    this.#image = image;
  }

  /** Chooses one of the candidates, and counts it as a leader from now on. */
  choose(topic: TopicImage, partition: number, candidates: readonly number[]): number {
    this.#cluster ??= this.#countLeaders(this.#image.topics.values());
    const inCluster = this.#cluster;
    const inTopic = this.#topics.get(topic.topicId) ?? this.#countLeaders([topic]);
    this.#topics.set(topic.topicId, inTopic);
    const shardOf = shardsOfTopic(topic.topicId);
    const shardOn = (nodeId: number) => shardOf(partition, this.#shardsCount(nodeId));
    const leader = cheapest(candidates, [
      (nodeId) => inTopic.onNode(nodeId),
      (nodeId) => inTopic.onShard(nodeId, shardOn(nodeId)),
      (nodeId) => inCluster.onNode(nodeId),
      (nodeId) => inCluster.onShard(nodeId, shardOn(nodeId)),
    ]);
    for (const tally of [inTopic, inCluster]) tally.add(leader, shardOn(leader));
    return leader;
  }

  #countLeaders(topics: Iterable<TopicImage>): Tally {
    const tally = new Tally();
    for (const { topicId, partitions } of topics) {
      const shardOf = shardsOfTopic(topicId);
      for (const [partition, { leader }] of partitions.entries())
        tally.add(leader, shardOf(partition, this.#shardsCount(leader)));
    }
    return tally;
  }

  #shardsCount(nodeId: number): number {
    return this.#image.nodes.get(nodeId)?.shardsCount ?? 1;
  }
}
