// The way in which controller commands change partitions. A command creates one `PartitionChanges`, and calls `change` for each
// partition that it affects. That hands it a `PartitionDraft` (partition-rules.ts), which applies the rules for leaders and ISRs.
// At the end, `records` has one metadata record for each changed topic.
//
// One command can elect many leaders, as when a node with 1,000 of them dies. They are chosen here, so that they do not all land
// on the same node or the same shard (data thread).

import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { allowsUncleanElection, minInSyncReplicasOf } from '@millrace/protocol/topic-config';
import { isReadOnlyEpoch, isReadOnlyTopic } from '../../model/read-only.js';
import { replicaShard, shardsOfTopic, type TopicShards } from '../assignments/shard-of.js';
import type { Image, PartitionImage, TopicImage } from '../metadata/image.js';
import { LinkFaults } from '../metadata/link-faults.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { PartitionDraft } from './partition-rules.js';
import { cheapest, Tally } from './tally.js';

/** Spreads the leaders that one command elects evenly over nodes and shards, within each topic and overall. */
class LeaderBalance {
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
    const inTopic = this.#topics.getOrInsertComputed(topic.topicId, () => this.#countLeaders([topic]));
    const shardOf = shardsOfTopic(topic.topicId);
    const shardOn = (nodeId: number) => this.#shardOn(nodeId, shardOf, partition, topic.partitions[partition]);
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
      for (const [partition, state] of partitions.entries()) {
        const { leader } = state;
        tally.add(leader, this.#shardOn(leader, shardOf, partition, state));
      }
    }
    return tally;
  }

  #shardOn(nodeId: number, shardOf: TopicShards, partition: number, state: PartitionImage | undefined): number {
    const node = this.#image.nodes.get(nodeId);
    return node?.drives && state ? replicaShard(shardOf, partition, state, node) : shardOf(partition, node?.shardsCount ?? 1);
  }
}

/** Collects one command's changes to partitions, and turns them into records. */
export class PartitionChanges {
  readonly #image: Image;
  readonly #balance: LeaderBalance;
  readonly #linkFaults: LinkFaults;
  readonly #changed = new Map<TopicId, Map<number, PartitionImage>>();

  /** `image` must already have the nodes and topic defaults that will apply once the command is committed. */
  constructor(image: Image) {
    this.#image = image;
    this.#balance = new LeaderBalance(image);
    this.#linkFaults = new LinkFaults(image.nodes);
  }

  /** A partition's state, including the changes so far. */
  stateOf({ topicId, partition }: PartitionName): PartitionImage | undefined {
    return this.#changed.get(topicId)?.get(partition) ?? this.#image.topics.get(topicId)?.partitions[partition];
  }

  /** Changes one partition, and returns the result of `edit`, or `undefined` if the partition does not exist. */
  change<T>(name: PartitionName, edit: (draft: PartitionDraft) => T): T | undefined {
    const topic = this.#image.topics.get(name.topicId);
    return topic && this.#change(topic, name.partition, edit);
  }

  /** Changes every partition that has a replica on one of the nodes. */
  changeReplicasOf(
    nodes: ReadonlySet<number>,
    edit: (draft: PartitionDraft, nodeId: number, topic: TopicImage, state: PartitionImage) => void,
  ): void {
    for (const topic of this.#image.topics.values()) {
      for (const [partition, state] of topic.partitions.entries()) {
        const { replicas } = state;
        if (!replicas.some((nodeId) => nodes.has(nodeId))) continue;
        this.#change(topic, partition, (draft) => {
          for (const nodeId of replicas) if (nodes.has(nodeId)) edit(draft, nodeId, topic, state);
        });
      }
    }
  }

  /**
   * Applies a topic's new configs to its partitions. Enabling unclean elections brings offline partitions back. A change
   * of read.only takes effect with a new leader epoch.
   */
  reconsider(topic: TopicImage): void {
    for (const [partition, { isr, replicas, leaderEpoch }] of topic.partitions.entries()) {
      if (isReadOnlyEpoch(leaderEpoch) !== isReadOnlyTopic(topic))
        this.#change(topic, partition, (draft) => draft.renewLeaderEpoch());
      else if (isr.length < replicas.length) this.#change(topic, partition, () => undefined);
    }
  }

  /** Applies the rules for leaders again wherever the leader cannot reach some other node. They may then elect a better one. */
  avoidFailingLinks(): void {
    for (const topic of this.#image.topics.values())
      for (const [partition, { leader }] of topic.partitions.entries())
        if (this.#linkFaults.cutFrom(leader).size > 0) this.#change(topic, partition, () => undefined);
  }

  get records(): readonly MetadataRecord[] {
    return [...this.#changed].map(([topicId, states]) => {
      const changes = [...states].map(([partition, state]) => ({ partition, state }));
      return { type: 'partitions-changed', topicId, changes };
    });
  }

  #change<T>(topic: TopicImage, partition: number, edit: (draft: PartitionDraft) => T): T | undefined {
    const { topicId, configs } = topic;
    const { nodes, topicDefaults } = this.#image;
    const before = this.stateOf({ topicId, partition });
    if (before === undefined) return undefined;
    const draft = new PartitionDraft(before, {
      minInSyncReplicas: minInSyncReplicasOf(configs, topicDefaults),
      allowsUncleanElection: allowsUncleanElection(configs, topicDefaults),
      isReadOnly: isReadOnlyTopic(topic),
      stateOf: (nodeId) => nodes.get(nodeId)?.state,
      isLeaving: (nodeId) => nodes.get(nodeId)?.departure !== undefined,
      linkFaults: this.#linkFaults,
      choose: (candidates) => this.#balance.choose(topic, partition, candidates),
    });
    const result = edit(draft);
    const after = draft.finish();
    if (after !== undefined) this.#changed.set(topicId, (this.#changed.get(topicId) ?? new Map()).set(partition, after));
    return result;
  }
}
