// The metadata reducer: (image, records) → image, with the same result on every node. It never throws. Records that
// contradict the image produce an error, which during replay means that the log is corrupt.

import type { TopicId } from '../../model/ids.js';
import { failed, ok, type Result } from '../../model/result.js';
import { configsOf } from '../../model/topic-settings.js';
import { collisionKey, type Image, type TopicImage } from './image.js';
import type { NodeStarted } from './records/node-started.js';
import type { PartitionsPlaced, Placement } from './records/partitions-placed.js';
import type { MetadataRecord } from './records/record.js';
import type { TopicCreated } from './records/topic-created.js';
import type { TopicGrown } from './records/topic-grown.js';

/** The effect of a batch of records on an image. */
export interface Delta {
  readonly before: Image;
  readonly after: Image;
  /** Topics that were created, changed or deleted. */
  readonly touched: ReadonlySet<TopicId>;
}

/** Leader 0 marks a partition that was created offline. It gets a leader when a broker starts. */
const unplaced: Placement = { leader: 0, leaderEpoch: 0 };
const leaderEpochMax = 2 ** 31 - 1;
/** Sanity limit. Partition counts are stored in 32 bits, but no real topic is larger than this. */
const partitionsMax = 1_000_000;

export function reduce(before: Image, records: readonly MetadataRecord[]): Result<Delta, string> {
  const draft = new Draft(before);
  const contradiction = draft.applyAll(records);
  return contradiction === undefined ? ok({ before, after: draft.image, touched: draft.touched }) : failed(contradiction);
}

/** Builds the next image. Each map is copied on its first write, once for any number of records. */
export class Draft {
  readonly touched = new Set<TopicId>();
  #image: Image;
  #topics: Map<TopicId, TopicImage> | undefined;
  #byName: Map<string, TopicImage> | undefined;
  #collisions: Map<string, ReadonlySet<string>> | undefined;
  #deleted: Map<TopicId, string> | undefined;

  constructor(before: Image) {
    this.#image = before;
  }

  /** The current state. It shares maps with the draft, so keep it only if no more records will be applied. */
  get image(): Image {
    const { topics, byName, collisions, deleted } = this.#image;
    return {
      ...this.#image,
      topics: this.#topics ?? topics,
      byName: this.#byName ?? byName,
      collisions: this.#collisions ?? collisions,
      deleted: this.#deleted ?? deleted,
    };
  }

  /** Returns an error message if a record contradicts the image. The draft is unusable after that. */
  applyAll(records: readonly MetadataRecord[]): string | undefined {
    for (const record of records) {
      const contradiction = this.#apply(record);
      if (contradiction !== undefined) return contradiction;
    }
    return undefined;
  }

  #apply(record: MetadataRecord): string | undefined {
    switch (record.type) {
      case 'topic-created':
        return this.#create(record);
      case 'topic-grown':
        return this.#grow(record);
      case 'topic-configured':
        return this.#change(record.topicId, (topic) => ({
          ...topic,
          settings: record.settings,
          configs: configsOf(record.settings, topic),
        }));
      case 'topic-configs-set':
        return this.#change(record.topicId, (topic) => ({ ...topic, configs: record.configs }));
      case 'topic-deleted':
        return this.#delete(record.topicId);
      case 'partitions-placed':
        return this.#place(record);
      case 'node-started':
        return this.#start(record);
      case 'node-known':
        this.#setStartCount(record.nodeId, record.startCount);
        return undefined;
      case 'producer-ids-taken':
        return this.#takeProducerIds(record.end);
      case 'cluster-named':
        return this.#setClusterId(record.clusterId);
    }
  }

  #create({ topicId, name, partitions, settings }: TopicCreated): string | undefined {
    if (this.#topic(topicId) !== undefined || this.#deletedIds().has(topicId)) return `topic ID ${topicId} is used twice`;
    if (this.#names().has(name)) return `topic ${name} is created twice`;
    if (partitions > partitionsMax) return `topic ${name} has too many partitions (${partitions})`;
    const placements = Array.from({ length: partitions }, () => unplaced);
    this.#put({ topicId, name, settings, configs: configsOf(settings), partitions: placements });
    this.#updateCollisions(name, (names) => names.add(name));
    this.#addPartitionsCount(partitions);
    return undefined;
  }

  #grow({ topicId, partitions }: TopicGrown): string | undefined {
    if (partitions > partitionsMax) return `a topic grows to too many partitions (${partitions})`;
    return this.#change(topicId, (topic) => {
      const added = Math.max(0, partitions - topic.partitions.length);
      this.#addPartitionsCount(added);
      return { ...topic, partitions: [...topic.partitions, ...Array.from({ length: added }, () => unplaced)] };
    });
  }

  #place({ topicId, first, placements }: PartitionsPlaced): string | undefined {
    const topic = this.#topic(topicId);
    if (topic === undefined) return unknownTopicError(topicId);
    if (first + placements.length > topic.partitions.length)
      return `topic ${topic.name} has no partition ${first + placements.length - 1}`;
    const lowered = placements.find(
      (placement, index) => placement.leaderEpoch < (topic.partitions[first + index]?.leaderEpoch ?? 0),
    );
    if (lowered !== undefined) return `a leader epoch of topic ${topic.name} decreases to ${lowered.leaderEpoch}`;
    return this.#change(topicId, (known) => ({
      ...known,
      partitions: [...known.partitions.slice(0, first), ...placements, ...known.partitions.slice(first + placements.length)],
    }));
  }

  #delete(topicId: TopicId): string | undefined {
    const topic = this.#topic(topicId);
    if (topic === undefined) return unknownTopicError(topicId);
    this.#mutableTopics().delete(topicId);
    this.#mutableNames().delete(topic.name);
    this.#updateCollisions(topic.name, (names) => names.delete(topic.name));
    this.#deleted ??= new Map(this.#image.deleted);
    this.#deleted.set(topicId, topic.name);
    this.touched.add(topicId);
    this.#addPartitionsCount(-topic.partitions.length);
    return undefined;
  }

  #start({ nodeId, startCount }: NodeStarted): string | undefined {
    if (nodeId === 0) return 'a start record has the invalid node ID 0';
    const known = this.#image.nodes.get(nodeId) ?? 0;
    if (startCount <= known || startCount > leaderEpochMax)
      return `node ${nodeId} has the invalid start count ${startCount} after ${known}`;
    for (const topic of (this.#topics ?? this.#image.topics).values()) {
      if (!topic.partitions.some(({ leader }) => isClaimedBy(leader, nodeId))) continue;
      const partitions = topic.partitions.map((placement) => bumpEpoch(placement, nodeId, startCount));
      if (partitions.some(({ leaderEpoch }) => leaderEpoch > leaderEpochMax))
        return `topic ${topic.name} has exhausted its leader epochs`;
      this.#put({ ...topic, partitions });
    }
    this.#setStartCount(nodeId, startCount);
    return undefined;
  }

  #setStartCount(nodeId: number, startCount: number): void {
    this.#image = { ...this.#image, nodes: new Map(this.#image.nodes).set(nodeId, startCount) };
  }

  #takeProducerIds(end: number): string | undefined {
    if (end < this.#image.producerIdsEnd)
      return `the end of the allocated producer IDs decreases from ${this.#image.producerIdsEnd} to ${end}`;
    this.#image = { ...this.#image, producerIdsEnd: end };
    return undefined;
  }

  #setClusterId(clusterId: string): string | undefined {
    const known = this.#image.clusterId;
    if (known !== undefined && known !== clusterId) return `the cluster ID changes from ${known} to ${clusterId}`;
    this.#image = { ...this.#image, clusterId };
    return undefined;
  }

  #change(topicId: TopicId, change: (topic: TopicImage) => TopicImage): string | undefined {
    const topic = this.#topic(topicId);
    if (topic === undefined) return unknownTopicError(topicId);
    this.#put(change(topic));
    return undefined;
  }

  #put(topic: TopicImage): void {
    this.#mutableTopics().set(topic.topicId, topic);
    this.#mutableNames().set(topic.name, topic);
    this.touched.add(topic.topicId);
  }

  #addPartitionsCount(added: number): void {
    this.#image = { ...this.#image, partitionsCount: this.#image.partitionsCount + added };
  }

  #topic(topicId: TopicId): TopicImage | undefined {
    return (this.#topics ?? this.#image.topics).get(topicId);
  }

  #names(): ReadonlyMap<string, TopicImage> {
    return this.#byName ?? this.#image.byName;
  }

  #deletedIds(): ReadonlyMap<TopicId, string> {
    return this.#deleted ?? this.#image.deleted;
  }

  /** Updates the collision map. A log from before the collision check may contain colliding names, so all of them are kept. */
  #updateCollisions(name: string, change: (names: Set<string>) => void): void {
    const key = collisionKey(name);
    if (key === undefined) return;
    this.#collisions ??= new Map(this.#image.collisions);
    const names = new Set(this.#collisions.get(key));
    change(names);
    if (names.size === 0) this.#collisions.delete(key);
    else this.#collisions.set(key, names);
  }

  #mutableTopics(): Map<TopicId, TopicImage> {
    this.#topics ??= new Map(this.#image.topics);
    return this.#topics;
  }

  #mutableNames(): Map<string, TopicImage> {
    this.#byName ??= new Map(this.#image.byName);
    return this.#byName;
  }
}

function isClaimedBy(leader: number, nodeId: number): boolean {
  return leader === nodeId || leader === 0;
}

function bumpEpoch({ leader, leaderEpoch }: Placement, nodeId: number, startCount: number): Placement {
  return isClaimedBy(leader, nodeId)
    ? { leader: nodeId, leaderEpoch: Math.max(leaderEpoch + 1, startCount) }
    : { leader, leaderEpoch };
}

function unknownTopicError(topicId: TopicId): string {
  return `a record refers to topic ${topicId}, which does not exist`;
}
