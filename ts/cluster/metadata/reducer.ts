// The metadata reducer: (image, records) → image, with the same result on every node. It never throws. Records that
// contradict the image produce an error, which during replay means that the log is corrupt.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Departure } from '@millrace/protocol/admin/cluster-status';
import type { TopicId } from '@millrace/protocol/ids';
import { noNode } from '../../model/cluster.js';
import { clusterTopicDefaults, topicDefaultsError } from '../../model/config/topic-defaults.js';
import type { SecurityTableName } from '../../model/security/tables.js';
import {
  collisionKey,
  type Image,
  lastBrokerEpoch,
  type NodeImage,
  type TopicImage,
  topicPartitionsMax,
  unplaced,
} from './image.js';
import { LoadsDraft } from './loads.js';
import { areSameNodes, ledAlone, partitionContradiction, withPlacement } from './partition-state.js';
import type { TopicConfigured, TopicCreated, TopicGrown } from './records/catalog.js';
import type {
  GroupConfigsSet,
  NodeConfigsSet,
  NodeDepartureSet,
  NodeDiskChanged,
  NodeDrivesSet,
  NodeLinksSet,
  NodeRemoved,
  NodeStarted,
  NodeStateChanged,
  PartitionChange,
  ProducerIdsTaken,
  ReplicaDrivesSet,
  ReplicaShardsSet,
  SecurityEntrySet,
  TopicChanged,
  TopicDefaultsSet,
} from './records/generated/schema.js';
import type { MetadataRecord } from './records/record.js';

/** The effect of a batch of records on an image. */
export interface Delta {
  readonly before: Image;
  readonly after: Image;
  /** Topics that were created, changed or deleted. A change to the topic defaults touches every topic. */
  readonly touched: ReadonlySet<TopicId>;
}

/**
 * The number of deleted topics that the image remembers. A node that has missed more deletions than this quarantines the
 * directories of the oldest ones instead of deleting them.
 */
const deletedTopicsMax = 50_000;

export function reduce(before: Image, records: readonly MetadataRecord[]): Result<Delta, string> {
  const draft = new Draft(before);
  const contradiction = draft.applyAll(records);
  return contradiction === undefined ? ok({ before, after: draft.image, touched: draft.touched }) : failed(contradiction);
}

/** The maps of an image that one batch of records may change many times. */
type LargeMap = 'topics' | 'byName' | 'collisions' | 'deleted' | 'groupConfigs';
type Mutable<T> = T extends ReadonlyMap<infer Key, infer Value> ? Map<Key, Value> : never;

/** Builds the next image. Each map is copied on its first write, once for any number of records. */
export class Draft {
  readonly touched = new Set<TopicId>();
  readonly #loads: LoadsDraft;
  #image: Image;
  readonly #copied = new Set<LargeMap>();
  readonly #security: Partial<Record<SecurityTableName, Map<string, string>>> = {};

  constructor(before: Image) {
    this.#image = before;
    this.#loads = new LoadsDraft(before.loads);
  }

  /** The current state. It shares maps with the draft, so keep it only if no more records will be applied. */
  get image(): Image {
    return { ...this.#image, security: { ...this.#image.security, ...this.#security }, loads: this.#loads.current };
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
        return this.#configure(record);
      case 'topic-changed':
        return this.#setTopicFields(record);
      case 'topic-configs-set':
        return this.#change(record.topicId, (topic) => ({ ...topic, configs: record.configs }));
      case 'topic-deleted':
        return this.#delete(record.topicId);
      case 'partitions-changed':
        return this.#changePartitions(record.topicId, record.changes);
      case 'replica-shards-set':
        return this.#setShards(record);
      case 'replica-drives-set':
        return this.#setReplicaDrives(record);
      case 'node-drives-set':
        return this.#setNodeDrives(record);
      case 'node-configs-set':
        return this.#setNodeConfigs(record);
      case 'node-started':
        return this.#start(record);
      case 'node-registered':
        return this.#register(record.node);
      case 'node-state-changed':
        return this.#setNodeState(record);
      case 'node-disk-changed':
        return this.#setDisk(record);
      case 'node-links-set':
        return this.#setLinks(record);
      case 'node-departure-set':
        return this.#setDeparture(record);
      case 'node-removed':
        return this.#removeNode(record);
      case 'recovery-set':
        return this.#set({ recovery: record.recovery });
      case 'voters-chosen':
        return this.#set({ voterChoice: record.choice });
      case 'topic-defaults-set':
        return this.#setTopicDefaults(record);
      case 'group-configs-set':
        return this.#setGroupConfigs(record);
      case 'security-entry-set':
        return this.#setSecurityEntry(record);
      case 'metadata-version-set':
        return this.#setMetadataVersion(record.version);
      case 'rebalance-set':
        return this.#set({ rebalance: record.limits });
      case 'producer-ids-taken':
        return this.#takeProducerIds(record);
      case 'cluster-named':
        return this.#setClusterId(record.clusterId);
      default:
        return record satisfies never;
    }
  }

  #create({ topicId, name, partitions, settings }: TopicCreated): string | undefined {
    if (this.#image.topics.has(topicId) || this.#image.deleted.has(topicId)) return `topic ID ${topicId} is used twice`;
    if (this.#image.byName.has(name)) return `topic ${name} is created twice`;
    if (partitions > topicPartitionsMax) return `topic ${name} has too many partitions (${partitions})`;
    const placements = Array.from({ length: partitions }, () => unplaced);
    this.#put({ topicId, name, settings, configs: {}, bufferedUntilEpoch: 0, partitions: placements });
    const key = collisionKey(name);
    if (key !== undefined) this.#mutable('collisions').set(key, name);
    this.#addPartitionsCount(partitions);
    return undefined;
  }

  #grow({ topicId, partitions }: TopicGrown): string | undefined {
    if (partitions > topicPartitionsMax) return `a topic grows to too many partitions (${partitions})`;
    return this.#change(topicId, (topic) => {
      const added = Math.max(0, partitions - topic.partitions.length);
      this.#addPartitionsCount(added);
      return { ...topic, partitions: [...topic.partitions, ...Array.from({ length: added }, () => unplaced)] };
    });
  }

  #configure({ topicId, settings }: TopicConfigured): string | undefined {
    return this.#change(topicId, (topic) => {
      const endsBuffering = topic.settings.durability === 'buffered' && settings.durability === 'fsync';
      const bufferedUntilEpoch = endsBuffering ? lastBrokerEpoch(this.#image) : topic.bufferedUntilEpoch;
      return { ...topic, settings, bufferedUntilEpoch };
    });
  }

  #setTopicFields({ topicId, isReadByKey, bufferedUntilEpoch }: TopicChanged): string | undefined {
    return this.#change(topicId, (topic) => ({
      ...topic,
      ...(isReadByKey !== undefined && { isReadByKey }),
      ...(bufferedUntilEpoch !== undefined && { bufferedUntilEpoch }),
    }));
  }

  #changePartitions(topicId: TopicId, changes: readonly PartitionChange[]): string | undefined {
    const topic = this.#image.topics.get(topicId);
    if (topic === undefined) return unknownTopicError(topicId);
    const partitions = [...topic.partitions];
    const count = this.#loads.counterFor(topicId);
    for (const { partition, state } of changes) {
      const before = partitions[partition];
      if (before === undefined) return `topic ${topic.name} has no partition ${partition}`;
      const contradiction = partitionContradiction(before, state);
      if (contradiction !== undefined) return `in partition ${partition} of topic ${topic.name}, ${contradiction}`;
      const after = (before.shards ?? before.drives) === undefined ? state : withPlacement(state, before);
      if (!areSameNodes(before.replicas, after.replicas)) {
        count(partition, before, -1);
        count(partition, after, 1);
      }
      partitions[partition] = after;
    }
    this.#put({ ...topic, partitions });
    return undefined;
  }

  #setShards({ topicId, partition, shards }: ReplicaShardsSet): string | undefined {
    const topic = this.#image.topics.get(topicId);
    const before = topic?.partitions[partition];
    if (topic === undefined || before === undefined) return `topic ${topicId} has no partition ${partition}`;
    const after = withPlacement(before, { shards, drives: before.drives });
    const count = this.#loads.counterFor(topicId);
    count(partition, before, -1);
    count(partition, after, 1);
    this.#put({ ...topic, partitions: topic.partitions.with(partition, after) });
    return undefined;
  }

  #setReplicaDrives({ topicId, changes }: ReplicaDrivesSet): string | undefined {
    const topic = this.#image.topics.get(topicId);
    if (topic === undefined) return unknownTopicError(topicId);
    const partitions = [...topic.partitions];
    const count = this.#loads.counterFor(topicId);
    for (const { partition, nodeId, ...drive } of changes) {
      const before = partitions[partition];
      if (before?.replicas.includes(nodeId) !== true) return `node ${nodeId} has no replica of ${topic.name}-${partition}`;
      const after = { ...before, drives: { ...before.drives, [nodeId]: drive } };
      count(partition, before, -1);
      count(partition, after, 1);
      partitions[partition] = after;
    }
    this.#put({ ...topic, partitions });
    return undefined;
  }

  #setNodeDrives({ nodeId, drives }: NodeDrivesSet): string | undefined {
    const node = this.#image.nodes.get(nodeId);
    const shardsCount = drives.reduce((sum, drive) => sum + drive.shardsCount, 0);
    if (node?.shardsCount !== shardsCount) return `node ${nodeId} is not registered with the ${shardsCount} shards of its drives`;
    return this.#putNode({ ...node, drives });
  }

  #setNodeConfigs({ nodeId, configs }: Omit<NodeConfigsSet, 'type'>): undefined {
    const nodeConfigs = new Map(this.#image.nodeConfigs).set(nodeId, configs);
    if (Object.keys(configs).length === 0) nodeConfigs.delete(nodeId);
    this.#set({ nodeConfigs });
  }

  #delete(topicId: TopicId): string | undefined {
    const topic = this.#image.topics.get(topicId);
    if (topic === undefined) return unknownTopicError(topicId);
    this.#mutable('topics').delete(topicId);
    this.#mutable('byName').delete(topic.name);
    const key = collisionKey(topic.name);
    if (key !== undefined) this.#mutable('collisions').delete(key);
    const deleted = this.#mutable('deleted').set(topicId, topic.name);
    for (const oldest of deleted.keys()) {
      if (deleted.size <= deletedTopicsMax) break;
      deleted.delete(oldest);
    }
    this.touched.add(topicId);
    this.#addPartitionsCount(-topic.partitions.length);
    const count = this.#loads.counterFor(topicId);
    for (const [partition, state] of topic.partitions.entries()) count(partition, state, -1);
    return undefined;
  }

  #start({ nodeId, startCount }: NodeStarted): string | undefined {
    for (const { topicId, partitions } of this.#image.topics.values()) {
      const changes: PartitionChange[] = [];
      for (const [partition, before] of partitions.entries()) {
        if (before.replicas.some((replica) => replica !== nodeId)) continue;
        changes.push({ partition, state: ledAlone(before, nodeId, startCount) });
      }
      const contradiction = changes.length === 0 ? undefined : this.#changePartitions(topicId, changes);
      if (contradiction !== undefined) return contradiction;
    }
    return undefined;
  }

  #register(node: NodeImage): string | undefined {
    const {
      brokerEpoch: known = 0,
      departure,
      drainThrottle,
      isDiskFull,
      failingLinks,
    } = this.#image.nodes.get(node.nodeId) ?? {};
    if (node.brokerEpoch <= known) return `node ${node.nodeId} registers with broker epoch ${node.brokerEpoch} after ${known}`;
    return this.#putNode({
      ...withDeparture(node, departure, drainThrottle),
      ...(isDiskFull && { isDiskFull }),
      ...(failingLinks && { failingLinks }),
    });
  }

  #setDisk({ nodeId, isFull }: NodeDiskChanged): string | undefined {
    const known = this.#image.nodes.get(nodeId);
    if (known === undefined) return `node ${nodeId} is not registered`;
    const { isDiskFull: _, ...node } = known;
    return this.#putNode(isFull ? { ...node, isDiskFull: true } : node);
  }

  #setLinks({ nodeId, failingLinks }: NodeLinksSet): string | undefined {
    const known = this.#image.nodes.get(nodeId);
    if (known === undefined) return `node ${nodeId} is not registered`;
    const { failingLinks: _, ...node } = known;
    return this.#putNode(failingLinks.length > 0 ? { ...node, failingLinks } : node);
  }

  #setDeparture({ nodeId, departure, throttle }: NodeDepartureSet): string | undefined {
    const node = this.#image.nodes.get(nodeId);
    return node === undefined ? `node ${nodeId} is not registered` : this.#putNode(withDeparture(node, departure, throttle));
  }

  #removeNode({ nodeId, brokerEpoch }: NodeRemoved): string | undefined {
    if (this.#loads.current.get(nodeId)?.replicas.some((count) => count > 0))
      return `node ${nodeId} is removed with its replicas`;
    const nodes = new Map(this.#image.nodes);
    nodes.delete(nodeId);
    this.#loads.remove(nodeId);
    this.#setNodeConfigs({ nodeId, configs: {} });
    return this.#set({ nodes, removedNodes: new Map(this.#image.removedNodes).set(nodeId, brokerEpoch) });
  }

  #setNodeState({ nodeId, brokerEpoch, state }: NodeStateChanged): string | undefined {
    const node = this.#image.nodes.get(nodeId);
    if (node?.brokerEpoch !== brokerEpoch) return `node ${nodeId} is not registered with broker epoch ${brokerEpoch}`;
    return this.#putNode({ ...node, state });
  }

  #putNode(node: NodeImage): string | undefined {
    if (node.nodeId === noNode) return 'a record has the invalid node ID 0';
    if (this.#image.removedNodes.has(node.nodeId)) return `node ${node.nodeId} returns after its removal`;
    if (node.shardsCount === 0) return `node ${node.nodeId} has no shards`;
    this.#set({ nodes: new Map(this.#image.nodes).set(node.nodeId, node) });
    this.#loads.setLayout(node, this.#image.topics);
    return undefined;
  }

  #setTopicDefaults({ staticSettings, dynamicSettings }: TopicDefaultsSet): string | undefined {
    const invalid = topicDefaultsError(staticSettings) ?? topicDefaultsError(dynamicSettings);
    if (invalid !== undefined) return invalid;
    const topicDefaults = clusterTopicDefaults(staticSettings, dynamicSettings);
    this.#set({ staticSettings, dynamicSettings, topicDefaults });
    for (const topicId of this.#image.topics.keys()) this.touched.add(topicId);
    return undefined;
  }

  #setGroupConfigs({ groupId, configs }: GroupConfigsSet): undefined {
    if (Object.keys(configs).length === 0) this.#mutable('groupConfigs').delete(groupId);
    else this.#mutable('groupConfigs').set(groupId, configs);
  }

  #setSecurityEntry({ table, key, value }: SecurityEntrySet): undefined {
    const entries = this.#security[table] ?? new Map(this.#image.security[table]);
    this.#security[table] = entries;
    if (value === undefined) entries.delete(key);
    else entries.set(key, value);
  }

  #setMetadataVersion(metadataVersion: number): string | undefined {
    const known = this.#image.metadataVersion;
    if (metadataVersion < known) return `the metadata version decreases from ${known} to ${metadataVersion}`;
    return this.#set({ metadataVersion });
  }

  #takeProducerIds({ nodeId, end }: ProducerIdsTaken): string | undefined {
    const known = this.#image.producerIdsEnd;
    if (end < known) return `the end of the allocated producer IDs decreases from ${known} to ${end}`;
    if (end === known && nodeId !== noNode) return `the block of producer IDs that ends at ${end} overlaps an earlier one`;
    return this.#set({ producerIdsEnd: end });
  }

  #setClusterId(clusterId: string): string | undefined {
    const known = this.#image.clusterId;
    if (known !== undefined && known !== clusterId) return `the cluster ID changes from ${known} to ${clusterId}`;
    return this.#set({ clusterId });
  }

  #change(topicId: TopicId, change: (topic: TopicImage) => TopicImage): string | undefined {
    const topic = this.#image.topics.get(topicId);
    if (topic === undefined) return unknownTopicError(topicId);
    this.#put(change(topic));
    return undefined;
  }

  #put(topic: TopicImage): void {
    this.#mutable('topics').set(topic.topicId, topic);
    this.#mutable('byName').set(topic.name, topic);
    this.touched.add(topic.topicId);
  }

  #addPartitionsCount(added: number): void {
    this.#set({ partitionsCount: this.#image.partitionsCount + added });
  }

  #set(fields: Partial<Image>): undefined {
    this.#image = { ...this.#image, ...fields };
  }

  /** Returns the draft's own copy of a map. */
  #mutable<Name extends LargeMap>(name: Name): Mutable<Image[Name]> {
    if (!this.#copied.has(name)) this.#set({ [name]: new Map<string, unknown>(this.#image[name]) });
    this.#copied.add(name);
    return this.#image[name] as Mutable<Image[Name]>;
  }
}

function withDeparture(node: NodeImage, departure: Departure | undefined, drainThrottle: number | undefined): NodeImage {
  const { departure: _, drainThrottle: __, ...staying } = node;
  return departure === undefined ? staying : { ...staying, departure, ...(drainThrottle !== undefined && { drainThrottle }) };
}

function unknownTopicError(topicId: TopicId): string {
  return `a record refers to topic ${topicId}, which does not exist`;
}
