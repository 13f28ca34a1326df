// The *image* is the cluster's metadata in memory, as in Kafka's KRaft: topics, partitions, nodes, configs and security. Every
// node builds the same one by applying the committed records of the metadata log (reducer.ts).
//
// An image is never changed. The next one shares all unchanged parts with it, so readers detect a change by comparing references.

import type { RebalanceLimits } from '@millrace/protocol/admin/rebalance';
import type { TopicId } from '@millrace/protocol/ids';
import type { TopicConfigs, TopicDefaults } from '@millrace/protocol/topic-config';
import { type ClusterNode, noNode } from '../../model/cluster.js';
import type { GroupConfigs } from '../../model/config/group-config.js';
import type { ClusterNodeConfigs } from '../../model/config/node-configs.js';
import type { CompleteSettings } from '../../model/config/topic-settings.js';
import type { ReplicaDrives, ShardLayout } from '../../model/drives.js';
import { emptySecurityTables, type SecurityTables } from '../../model/security/tables.js';
import type { ReplicaShards } from '../../model/shard-moves.js';
import type { PartitionState, Recovery, RegisteredNode, VoterChoice } from './records/generated/schema.js';

/** Setting values by broker setting name, such as `log.retention.hours`. */
export type SettingValues = Readonly<Record<string, string>>;

/** The committed state of one partition. Immutable. */
export interface PartitionImage extends PartitionState {
  /** Absent if every replica is on the partition's default shard. Only a `replica-shards-set` record adds to it. */
  readonly shards?: ReplicaShards;
  /** Only a `replica-drives-set` record adds to it. commands/drive-placement.ts gives every new replica an entry. */
  readonly drives?: ReplicaDrives;
}

/** Sanity limit. Partition counts are stored in 32 bits, but no real topic is larger than this. */
export const topicPartitionsMax = 1_000_000;

/** The state of a partition between the record that adds it and the one that gives it replicas, in the same entry. */
export const unplaced: PartitionImage = {
  replicas: [],
  isr: [],
  elr: [],
  lastKnownElr: [],
  failed: [],
  emptied: [],
  leader: noNode,
  leaderEpoch: 0,
  partitionEpoch: 0,
  uncleanEpoch: -1,
};

/** A node as of its last registration. */
export interface NodeImage extends ClusterNode, RegisteredNode {
  /** The throttle of the reassignments that empty a leaving node. Absent if there is none. */
  readonly drainThrottle?: number;
  /** The node has reported that its disk is full. This outlasts a restart. See full-disks.ts. */
  readonly isDiskFull?: true;
}

/** The number of replicas and of preferred leaders on one node, by shard. */
export interface NodeLoad {
  readonly layout: ShardLayout;
  readonly replicas: readonly number[];
  readonly leaders: readonly number[];
}

/** The metadata of one topic. Immutable: any change replaces it. */
export interface TopicImage {
  readonly topicId: TopicId;
  readonly name: string;
  /** The configs set explicitly on the topic. */
  readonly configs: TopicConfigs;
  /** The log settings derived from the configs, as recovery reads them. */
  readonly settings: CompleteSettings;
  /**
   * The last broker epoch issued before the topic changed from `buffered` to `fsync`, or 0. Node runs up to that epoch may
   * hold acknowledged records that they have not synced.
   */
  readonly bufferedUntilEpoch: number;
  readonly isReadByKey?: boolean;
  readonly partitions: readonly PartitionImage[];
}

/** The cluster's metadata as of one position in the metadata log. Immutable. */
export interface Image {
  /** Undefined until the first broker of the cluster has started. */
  readonly clusterId: string | undefined;
  readonly topics: ReadonlyMap<TopicId, TopicImage>;
  readonly byName: ReadonlyMap<string, TopicImage>;
  /** Topic names that contain "." or "_", keyed by the name with every "." replaced by "_". Names with the same key collide. */
  readonly collisions: ReadonlyMap<string, string>;
  /** The IDs of the most recently deleted topics, oldest first, with their former names. IDs are never reused. */
  readonly deleted: ReadonlyMap<TopicId, string>;
  /** Total number of partitions across all topics. */
  readonly partitionsCount: number;
  /** Producer IDs below this value may already be in use. */
  readonly producerIdsEnd: number;
  readonly nodes: ReadonlyMap<number, NodeImage>;
  /** The IDs of removed nodes, which are never reused, with their last broker epochs. */
  readonly removedNodes: ReadonlyMap<number, number>;
  readonly recovery: Recovery | undefined;
  /** Undefined while the voters follow from the nodes' `--quorum` settings and the order in which they joined. */
  readonly voterChoice: VoterChoice | undefined;
  /** The load of each node, derived from `topics`, so that placing a partition need not scan all others. */
  readonly loads: ReadonlyMap<number, NodeLoad>;
  /** The version of the records that the cluster writes. 0 until a node has registered. */
  readonly metadataVersion: number;
  /** Topic defaults from the settings that nodes were started with. */
  readonly staticSettings: SettingValues;
  /** Topic defaults that were set at run time. They override the static ones. */
  readonly dynamicSettings: SettingValues;
  /** The defaults that result from both. The object is replaced only when one of them is set. */
  readonly topicDefaults: TopicDefaults;
  /** Undefined unless a rebalance is running. */
  readonly rebalance: RebalanceLimits | undefined;
  readonly nodeConfigs: ClusterNodeConfigs;
  /** By group ID, for the groups that have at least one config. */
  readonly groupConfigs: ReadonlyMap<string, GroupConfigs>;
  /** ACLs, users, signing keys and quotas. It holds secrets, so it must never be logged. */
  readonly security: SecurityTables;
}

export const emptyImage: Image = {
  clusterId: undefined,
  topics: new Map(),
  byName: new Map(),
  collisions: new Map(),
  deleted: new Map(),
  partitionsCount: 0,
  producerIdsEnd: 0,
  nodes: new Map(),
  removedNodes: new Map(),
  recovery: undefined,
  voterChoice: undefined,
  loads: new Map(),
  metadataVersion: 0,
  staticSettings: {},
  dynamicSettings: {},
  topicDefaults: {},
  rebalance: undefined,
  nodeConfigs: new Map(),
  groupConfigs: new Map(),
  security: emptySecurityTables(),
};

/** The highest broker epoch that any node has been given. */
export function lastBrokerEpoch({ nodes, removedNodes }: Pick<Image, 'nodes' | 'removedNodes'>): number {
  let last = Math.max(0, ...removedNodes.values());
  for (const { brokerEpoch } of nodes.values()) last = Math.max(last, brokerEpoch);
  return last;
}

/** Returns the nodes that are not being drained or removed. New replicas are placed only on these. */
export function stayingNodes({ nodes }: Pick<Image, 'nodes'>): readonly NodeImage[] {
  return [...nodes.values()].filter(({ departure }) => departure === undefined);
}

/** The nodes as shards and gateways see them, in order of their IDs. */
export function clusterNodesOf({ nodes }: Image): readonly ClusterNode[] {
  return [...nodes.values()]
    .map(({ departure, drives, failingLinks, isDiskFull, ...node }) => {
      const { nodeId, brokerEpoch, state, rack, shardsCount, version, metadataVersions, peer, gateway, kafka } = node;
      return {
        nodeId,
        brokerEpoch,
        state,
        ...(departure && { departure }),
        ...(isDiskFull && { isDiskFull }),
        ...(failingLinks && { failingLinks }),
        rack,
        shardsCount,
        ...(drives && { drives }),
        version,
        metadataVersions,
        peer,
        gateway,
        kafka,
      };
    })
    .sort((a, b) => a.nodeId - b.nodeId);
}

/** Returns the name's key in the collision map, or `undefined` if no other name can collide with it. */
export function collisionKey(name: string): string | undefined {
  return /[._]/.test(name) ? name.replaceAll('.', '_') : undefined;
}
