// The *view* is the copy of the cluster's metadata by which a gateway, the client-facing half of a data thread, routes and
// authorizes requests. Threads share no JavaScript objects, so each has its own. The cluster thread sends them numbered
// `ViewChange`s (publisher/view-publisher.ts), and this file applies them. A *route* names a partition's leader and replicas, and
// says where this node keeps its own replica.

import { assert } from '@millrace/common/assert';
import type { TopicId } from '@millrace/protocol/ids';
import type { TopicConfigs, TopicDefaults } from '@millrace/protocol/topic-config';
import { type ClusterNode, noNode } from '../model/cluster.js';
import {
  type GroupConfig,
  type GroupConfigChanges,
  type GroupConfigSettings,
  GroupConfigTable,
} from '../model/config/group-config.js';
import { type ClusterNodeConfigs, dynamicSuperUsers } from '../model/config/node-configs.js';
import type { ClusterView, PartitionRoute, TopicRoute } from '../model/ports.js';
import { type SecurityChange, SecurityReplica } from '../model/security/tables.js';

/** The part of the view that does not belong to a topic. */
export type ViewedCluster = Pick<
  ClusterView,
  | 'clusterId'
  | 'nodes'
  | 'controllerId'
  | 'deadNodes'
  | 'voters'
  | 'metadataVersion'
  | 'topicDefaults'
  | 'nodeConfigs'
  | 'producerIdsStart'
>;

export interface ViewedTopic {
  readonly route: TopicRoute;
  readonly configs: TopicConfigs;
}

/** New routes for some partitions of a known topic whose other fields have not changed. */
export interface ChangedRoutes {
  readonly topicId: TopicId;
  readonly routes: readonly PartitionRoute[];
}

export function withRoutes(topic: TopicRoute, routes: readonly PartitionRoute[]): TopicRoute {
  const partitions = [...topic.partitions];
  for (const route of routes) partitions[route.partition] = route;
  return { ...topic, partitions };
}

/** The full state of every topic that a change creates or changes, given the topics before it. */
export function changedTopics(
  { changed, rerouted = [] }: ViewChange,
  known: ReadonlyMap<TopicId, ViewedTopic>,
): readonly ViewedTopic[] {
  const patched = rerouted.map(({ topicId, routes }) => {
    const topic = known.get(topicId);
    assert(topic !== undefined, 'a view must get a whole topic before the routes of its partitions');
    return { ...topic, route: withRoutes(topic.route, routes) };
  });
  return [...changed, ...patched];
}

/** A change to the cluster view. It holds only plain data, so it can be posted to the gateway threads as is. */
export interface ViewChange {
  /** Increases with each change. A gateway acknowledges the version once it routes by the change. */
  readonly version: number;
  /** Present in the first change, and whenever one of its fields has changed. */
  readonly cluster?: ViewedCluster | undefined;
  /** The topics that are new, or have changed their configs or their number of partitions. */
  readonly changed: readonly ViewedTopic[];
  readonly rerouted?: readonly ChangedRoutes[] | undefined;
  readonly removed: readonly { readonly topicId: TopicId; readonly name: string }[];
  readonly groups?: GroupConfigChanges;
  readonly security?: readonly SecurityChange[];
}

export interface StaticViewInfo {
  readonly nodeId: number;
  readonly autoCreateTopics: boolean;
  /** If absent, the built-in defaults apply. */
  readonly groupSettings?: GroupConfigSettings;
}

/** A gateway's view of the cluster, updated by the changes that its node's cluster thread publishes. */
export class View implements ClusterView {
  readonly nodeId: number;
  readonly autoCreateTopics: boolean;
  readonly groupConfigs: GroupConfigTable;
  readonly security = new SecurityReplica();
  clusterId = '';
  nodes: readonly ClusterNode[] = [];
  controllerId = noNode;
  deadNodes: readonly number[] = [];
  voters: readonly number[] = [];
  metadataVersion = 0;
  producerIdsStart: number | undefined;
  topicDefaults: TopicDefaults = {};
  nodeConfigs: ClusterNodeConfigs = new Map();
  readonly #byId = new Map<TopicId, ViewedTopic>();
  readonly #byName = new Map<string, ViewedTopic>();

  constructor({ nodeId, autoCreateTopics, groupSettings }: StaticViewInfo) {
    this.nodeId = nodeId;
    this.autoCreateTopics = autoCreateTopics;
    this.groupConfigs = new GroupConfigTable(groupSettings);
  }

  /** Applies a change and returns the topics that were created, changed or deleted. */
  apply(change: ViewChange): readonly { readonly name: string; readonly topicId: TopicId }[] {
    const { cluster, removed, groups = [], security = [] } = change;
    const changed = changedTopics(change, this.#byId);
    Object.assign(this, cluster);
    this.groupConfigs.apply(groups);
    for (const { topicId, name } of removed) {
      this.#byId.delete(topicId);
      // A new topic may have reused the name.
      if (this.#byName.get(name)?.route.topicId === topicId) this.#byName.delete(name);
    }
    for (const topic of changed) {
      this.#byId.set(topic.route.topicId, topic);
      this.#byName.set(topic.route.name, topic);
    }
    this.security.apply(security);
    this.security.setDynamicSuperUsers(dynamicSuperUsers(this.nodeConfigs, this.nodeId));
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

  groupConfigOf(groupId: string): GroupConfig {
    return this.groupConfigs.effective(groupId);
  }
}
