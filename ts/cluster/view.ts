import type { HostResult } from '../model/assignment.js';
import type { TopicId } from '../model/ids.js';
import type { ClusterView, PartitionRoute, TopicRoute } from '../model/ports.js';
import { produceRulesOf } from '../model/produce-rules.js';
import type { TopicConfigs, TopicDefaults } from '../model/topic-config.js';
import { shardOf } from './assignments/shard-of.js';
import type { TopicImage } from './metadata/image.js';

/** The shards' latest result for each partition, keyed by topic and partition. */
export type HostResults = ReadonlyMap<TopicId, ReadonlyMap<number, HostResult>>;

/** The handle of a partition that its shard failed to open or has not opened yet. */
const noHandle = -1;

export interface ViewedTopic {
  readonly route: TopicRoute;
  readonly configs: TopicConfigs;
}

/** A change to the cluster view. It holds only plain data, so it can be posted to the gateway threads as is. */
export interface ViewChange {
  /** Increases with each change. A gateway acknowledges the version once it routes by the change. */
  readonly version: number;
  readonly clusterId: string;
  readonly changed: readonly ViewedTopic[];
  readonly removed: readonly { readonly topicId: TopicId; readonly name: string }[];
}

export function routeOf(topic: TopicImage, results: HostResults, shardsCount: number, defaults: TopicDefaults): TopicRoute {
  const { topicId, name, settings } = topic;
  const known = results.get(topicId);
  const partitions = topic.partitions.map(({ leader, leaderEpoch }, partition): PartitionRoute => {
    const shard = shardOf(topicId, partition, shardsCount);
    return {
      topicId,
      partition,
      shard,
      leader,
      leaderEpoch,
      replicas: [leader],
      isr: [leader],
      elr: [],
      ...routeStatus(known?.get(partition)),
    };
  });
  const { durability, batchSizeMax, isLogAppendTime } = settings;
  const rules = produceRulesOf(topic.configs, defaults);
  return { topicId, name, durability, batchSizeMax, isLogAppendTime, rules, minInSyncReplicas: 1, partitions };
}

function routeStatus(result: HostResult | undefined): Pick<PartitionRoute, 'handle' | 'offlineReason' | 'produceRejection'> {
  if (result === undefined) return { handle: noHandle };
  if (!('handle' in result)) return { handle: noHandle, offlineReason: result.failure };
  const { handle } = result;
  return 'failure' in result ? { handle, produceRejection: result.failure } : { handle };
}

export interface StaticViewInfo {
  readonly nodeId: number;
  readonly nodes: ClusterView['nodes'];
  readonly autoCreateTopics: boolean;
  readonly topicDefaults: TopicDefaults;
}

/** A gateway's view of the cluster, updated by the changes that the controller publishes. Each gateway thread has one. */
export class View implements ClusterView {
  readonly nodeId: number;
  readonly nodes: ClusterView['nodes'];
  readonly autoCreateTopics: boolean;
  readonly topicDefaults: TopicDefaults;
  clusterId = '';
  readonly controllerId: number;
  readonly metadataVersion = 1;
  readonly #byId = new Map<TopicId, ViewedTopic>();
  readonly #byName = new Map<string, ViewedTopic>();

  constructor({ nodeId, nodes, autoCreateTopics, topicDefaults }: StaticViewInfo) {
    this.nodeId = nodeId;
    this.nodes = nodes;
    this.controllerId = nodeId;
    this.autoCreateTopics = autoCreateTopics;
    this.topicDefaults = topicDefaults;
  }

  /** Applies a change and returns the topics that were created, changed or deleted. */
  apply({ clusterId, changed, removed }: ViewChange): readonly { readonly name: string; readonly topicId: TopicId }[] {
    this.clusterId = clusterId;
    for (const { topicId, name } of removed) {
      this.#byId.delete(topicId);
      // A new topic may have reused the name.
      if (this.#byName.get(name)?.route.topicId === topicId) this.#byName.delete(name);
    }
    for (const topic of changed) {
      this.#byId.set(topic.route.topicId, topic);
      this.#byName.set(topic.route.name, topic);
    }
    return [...removed, ...changed.map(({ route: { name, topicId } }) => ({ name, topicId }))];
  }

  topic(name: string): TopicRoute | undefined {
    return this.#byName.get(name)?.route;
  }

  topicById(id: TopicId): TopicRoute | undefined {
    return this.#byId.get(id)?.route;
  }

  *topics(): Iterable<TopicRoute> {
    for (const { route } of this.#byId.values()) yield route;
  }

  configsOf(name: string): TopicConfigs | undefined {
    return this.#byName.get(name)?.configs;
  }
}
