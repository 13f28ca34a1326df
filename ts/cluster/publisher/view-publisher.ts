// Keeps the gateways' *view* current. Gateways serve the clients, and the view is their copy of the metadata: the nodes, configs,
// security tables, and a *route* for each partition. A route names the leader and, for a replica on this node, the shard (data
// thread) that holds it and the *handle*, the integer by which that shard knows it.
//
// The metadata alone is not enough, because a handle or an error exists only once the shard has tried to open the replica. This
// file combines both, compares the result with what it sent before, and sends the difference under the next version number.
// publisher.ts calls it.

import { isDeepStrictEqual } from 'node:util';
import { type Failure, withFailover } from '@millrace/protocol/errors';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import { isCoordinatorTopic } from '@millrace/protocol/internal-topics';
import { produceRulesOf } from '@millrace/protocol/produce-rules';
import { keyTtlMsOf, minInSyncReplicasOf } from '@millrace/protocol/topic-config';
import { kindOfConfigs } from '@millrace/protocol/topic-kinds';
import type { HostResult } from '../../model/assignment.js';
import { noNode } from '../../model/cluster.js';
import type { GroupConfigChanges } from '../../model/config/group-config.js';
import {
  areSameSettings,
  type CompleteSettings,
  compactionOf,
  isMirror,
  isTiered,
  keyIndexOf,
  losesRows,
} from '../../model/config/topic-settings.js';
import { describeDrive, driveOfReplica } from '../../model/drives.js';
import type { PartitionRoute, TopicRoute } from '../../model/ports.js';
import { securityChanges } from '../../model/security/tables.js';
import { localShards, type NodeLayout } from '../assignments/layout.js';
import { replicaShard, shardsOfTopic } from '../assignments/shard-of.js';
import { fullFollowerRejection, isOnFullDisk } from '../metadata/full-disks.js';
import { clusterNodesOf, emptyImage, type Image, type PartitionImage, type TopicImage } from '../metadata/image.js';
import { type ChangedRoutes, type ViewChange, type ViewedCluster, type ViewedTopic, withRoutes } from '../view.js';

/** The handle of a partition that this node does not lead, or that its shard has not opened. */
const noHandle = -1;

/** A handle means something only to the shard that has returned it. */
type ShardResult = HostResult & { readonly shard: number };

export type QuorumStatus = Pick<ViewedCluster, 'controllerId' | 'deadNodes' | 'voters'>;

/** Builds and publishes view changes from the image, the shards' results and what the gateways have already been sent. */
export class ViewPublisher {
  quorumStatus: QuorumStatus = { controllerId: noNode, deadNodes: [], voters: [] };
  readonly #layout: NodeLayout;
  readonly #onView: (change: ViewChange) => void;
  /** The shards' latest result for each partition. */
  readonly #results = new Map<TopicId, Map<number, ShardResult>>();
  /** For each change of log settings that the shards have yet to apply, oldest first: the settings that it replaces. */
  readonly #held = new Map<TopicId, Map<number, CompleteSettings>>();
  /** The topics as the gateways know them. */
  readonly #topics = new Map<TopicId, ViewedTopic>();
  /** The metadata from which each entry of `#topics` was built. */
  readonly #sources = new Map<TopicId, Pick<Image, 'nodes'> & Pick<TopicImage, 'partitions'>>();
  #sent = { image: emptyImage, quorumStatus: this.quorumStatus };
  #version = 0;

  constructor(layout: NodeLayout, onView: (change: ViewChange) => void) {
    this.#layout = layout;
    this.#onView = onView;
  }

  routeOf(image: Image, topic: TopicImage): TopicRoute {
    const { topicDefaults } = image;
    const { topicId, name, configs } = topic;
    const { nodeId } = this.#layout;
    const results = this.#results.get(topicId);
    const local = localShards(this.#layout, topicId);
    const shardOf = shardsOfTopic(topicId);
    const source = this.#sources.get(topicId);
    const sentRoutes = source?.nodes === image.nodes ? this.#topics.get(topicId)?.route.partitions : undefined;
    const partitions = topic.partitions.map((state, partition): PartitionRoute => {
      const { leader, leaderEpoch, replicas, isr, elr, reassignment } = state;
      // In a large cluster, most partitions have no replica here. Their routes follow from the metadata alone.
      const sent = sentRoutes?.[partition];
      if (sent !== undefined && source?.partitions[partition] === state && !replicas.includes(nodeId) && !sent.isMoving)
        return sent;
      const shard = local.current(partition, state);
      const hasShard = shard < this.#layout.shardsCount;
      const known = replicas.includes(nodeId) && local.isInPlace(partition, state) ? results?.get(partition) : undefined;
      const result = known?.shard === shard ? known : undefined;
      const driveFailure = leader === nodeId ? failureOfDrive(image, nodeId, state) : undefined;
      const produceRejection = leader === nodeId ? (driveFailure ?? fullFollowerRejection(image, topic, state)) : undefined;
      const leaderNode = image.nodes.get(leader);
      // Gateways can work out the leader's shard by themselves only if that node has a single drive.
      const shards = leaderNode?.drives ? { [leader]: replicaShard(shardOf, partition, state, leaderNode) } : state.shards;
      const fullReplicas = isCoordinatorTopic(name) ? [] : isr.filter((each) => isOnFullDisk(image.nodes.get(each), state));
      const status = {
        ...(fullReplicas.length > 0 && { fullReplicas }),
        ...(produceRejection && { produceRejection }),
        ...localStatus(result, leader === nodeId, state),
        ...(driveFailure && !hasShard && { offlineReason: driveFailure }),
        ...(this.#layout.locations?.get(topicId)?.get(partition)?.isMoving && { isMoving: true as const }),
        ...(reassignment && { reassignment }),
        ...(state.uncleanEpoch >= 0 && { uncleanEpoch: state.uncleanEpoch }),
        ...(shards && { shards }),
        ...(state.drives && { drives: state.drives }),
      };
      return { topicId, partition, shard: hasShard ? shard : 0, leader, leaderEpoch, replicas, isr, elr, ...status };
    });
    const [{ durability, batchSizeMax, isLogAppendTime } = topic.settings] = this.#held.get(topicId)?.values() ?? [];
    const rules = produceRulesOf(configs, topicDefaults);
    const minInSyncReplicas = minInSyncReplicasOf(configs, topicDefaults);
    const keyIndex = keyIndexOf(topic);
    const compaction = compactionOf(configs, topicDefaults);
    const keyTtlMs = keyTtlMsOf(configs);
    const kind = kindOfConfigs(configs, compaction !== undefined);
    const storage = {
      ...(kind !== 'events' && { kind }),
      ...(losesRows(configs, topicDefaults) && { losesRows: true as const }),
      ...(configs['min.insync.replicas'] === '1' && { acceptsOneReplica: true as const }),
      ...(isTiered(configs) && { isTiered: true as const }),
      ...(keyIndex && { keyIndex }),
      ...(compaction && { deleteRetentionMs: compaction.deleteRetentionMs, compactionLagMs: compaction.lagMinMs }),
      ...(keyTtlMs && { keyTtlMs }),
      ...(isMirror(configs) && ({ isMirror: true } as const)),
    };
    return { topicId, name, ...storage, durability, batchSizeMax, isLogAppendTime, rules, minInSyncReplicas, partitions };
  }

  record(record: HostResult, shard: number): void {
    const { topicId, partition } = record;
    const known = this.#results.get(topicId) ?? new Map<number, ShardResult>();
    this.#results.set(topicId, known.set(partition, { ...record, shard }));
  }

  /** Whether the partition's last result was a failure to create or change it. */
  hasFailed({ topicId, partition }: PartitionName): boolean {
    const result = this.#results.get(topicId)?.get(partition);
    return result !== undefined && 'failure' in result;
  }

  /**
   * Keeps changed log settings out of the view until `release`. Otherwise a leader change could publish them early, and a
   * gateway would promise `fsync` for a partition that is still `buffered`.
   */
  holdSettings(before: Image, after: Image, number: number, assigned: Iterable<TopicId>): void {
    for (const topicId of assigned) {
      const [old, next] = [before, after].map(({ topics }) => topics.get(topicId)?.settings);
      if (old === undefined || next === undefined || areSameSettings(old, next)) continue;
      this.#held.set(topicId, (this.#held.get(topicId) ?? new Map<number, CompleteSettings>()).set(number, old));
    }
  }

  /** Publishes the topics of a change that the shards have applied. Returns the version that includes it. */
  release(image: Image, number: number, assigned: ReadonlySet<TopicId>): number {
    for (const topicId of assigned) {
      const held = this.#held.get(topicId);
      if (held?.delete(number) === true && held.size === 0) this.#held.delete(topicId);
      if (!image.topics.has(topicId)) this.#results.delete(topicId);
    }
    this.publish(image, assigned);
    return this.#version;
  }

  /** Publishes the current state of these topics, and of the cluster, group configs and security if those have changed. */
  publish(image: Image, topicIds: Iterable<TopicId>): void {
    const changed: ViewedTopic[] = [];
    const rerouted: ChangedRoutes[] = [];
    const removed: ViewChange['removed'][number][] = [];
    const haveDisksChanged = image.nodes !== this.#sent.image.nodes && fullDisksOf(image) !== fullDisksOf(this.#sent.image);
    for (const topicId of haveDisksChanged ? new Set([...topicIds, ...this.#topics.keys()]) : topicIds) {
      const topic = this.#viewedTopic(image, topicId);
      const known = this.#topics.get(topicId);
      this.#sources.set(topicId, { nodes: image.nodes, partitions: image.topics.get(topicId)?.partitions ?? [] });
      if (topic === undefined) this.#sources.delete(topicId);
      if (topic !== undefined && known !== undefined && differOnlyInRoutes(known, topic)) {
        const routes = topic.route.partitions.filter((route) => !isSameRoute(route, known.route.partitions[route.partition]));
        rerouted.push({ topicId, routes });
        // This shares the unchanged routes with the other holders on this thread.
        this.#topics.set(topicId, { ...known, route: withRoutes(known.route, routes) });
      } else if (topic !== undefined) {
        changed.push(topic);
        this.#topics.set(topicId, topic);
      } else if (known !== undefined) {
        removed.push({ topicId, name: known.route.name });
        this.#topics.delete(topicId);
      }
    }
    const groups = changedGroupConfigs(this.#sent.image, image);
    const security = securityChanges(this.#sent.image.security, image.security);
    const cluster = this.#changedCluster(image);
    if (changed.length + rerouted.length + removed.length + groups.length + security.length === 0 && cluster === undefined)
      return;
    this.#version += 1;
    this.#onView({ version: this.#version, cluster, changed, rerouted, removed, groups, security });
  }

  #changedCluster(image: Image): ViewedCluster | undefined {
    const { quorumStatus } = this;
    const sent = this.#sent;
    this.#sent = { image, quorumStatus };
    const isSame = (['nodes', 'metadataVersion', 'topicDefaults', 'nodeConfigs'] as const).every(
      (key) => image[key] === sent.image[key],
    );
    if (isSame && quorumStatus === sent.quorumStatus) return undefined;
    const { clusterId = '', metadataVersion, topicDefaults, nodeConfigs, recovery } = image;
    return {
      clusterId,
      nodes: clusterNodesOf(image),
      ...quorumStatus,
      metadataVersion,
      topicDefaults,
      nodeConfigs,
      ...(recovery && { producerIdsStart: recovery.producerIdsStart }),
    };
  }

  /**
   * Other nodes may already serve a new topic, so all its partitions are visible at once. A node that runs alone shows only
   * the first partitions for which its shards have reported, which spares its clients a retry.
   */
  #viewedTopic(image: Image, topicId: TopicId): ViewedTopic | undefined {
    const topic = image.topics.get(topicId);
    if (topic === undefined) return undefined;
    const route = this.routeOf(image, topic);
    const results = this.#results.get(topicId);
    const missing =
      image.nodes.size > 1
        ? -1
        : route.partitions.findIndex(
            ({ partition, offlineReason }) => results?.has(partition) !== true && offlineReason === undefined,
          );
    const partitions = missing < 0 ? route.partitions : route.partitions.slice(0, missing);
    return partitions.length === 0 ? undefined : { route: { ...route, partitions }, configs: topic.configs };
  }
}

/** Why the drive with the node's replica rejects producers, if it is one of several. */
function failureOfDrive({ nodes }: Image, nodeId: number, state: PartitionImage): Failure | undefined {
  const drive = driveOfReplica(nodes.get(nodeId), state);
  if (drive === undefined || drive.state === 'online') return undefined;
  const error = drive.state === 'full' ? 'disk-full' : 'storage-failed';
  return forClients({ error, message: describeDrive(nodeId, drive) }, state);
}

/**
 * Makes a disk error retriable if the partition has other replicas. A leader whose disk has failed stays the leader while no other
 * replica can be elected. One may return and take over, so clients should keep retrying. With one replica, the error is final.
 */
function forClients(failure: Failure, { replicas }: PartitionImage): Failure {
  return replicas.length > 1 ? withFailover(failure) : failure;
}

function fullDisksOf({ nodes }: Image): string {
  return [...nodes.values()]
    .flatMap(({ nodeId, isDiskFull, drives = [] }) => [
      ...(isDiskFull ? [nodeId] : []),
      ...drives.filter(({ state }) => state === 'full').map(({ id }) => id),
    ])
    .join();
}

function differOnlyInRoutes(a: ViewedTopic, b: ViewedTopic): boolean {
  const withoutRoutes = ({ route, configs }: ViewedTopic) => [{ ...route, partitions: route.partitions.length }, configs];
  return isDeepStrictEqual(withoutRoutes(a), withoutRoutes(b));
}

/** Tries identity first, which is much faster. A partition that has not changed keeps its lists from one image to the next. */
function isSameRoute(route: PartitionRoute, known: PartitionRoute | undefined): boolean {
  if (route === known) return true;
  const fields = Object.keys(route) as (keyof PartitionRoute)[];
  return (
    known !== undefined &&
    fields.length === Object.keys(known).length &&
    fields.every((field) => route[field] === known[field] || isDeepStrictEqual(route[field], known[field]))
  );
}

function changedGroupConfigs({ groupConfigs: before }: Image, { groupConfigs: after }: Image): GroupConfigChanges {
  if (before === after) return [];
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((groupId) => before.get(groupId) !== after.get(groupId))
    .map((groupId) => ({ groupId, configs: after.get(groupId) ?? {} }));
}

function localStatus(
  result: HostResult | undefined,
  isLeader: boolean,
  state: PartitionImage,
): Pick<PartitionRoute, 'handle' | 'followerHandle' | 'offlineReason' | 'produceRejection'> {
  if (result === undefined) return { handle: noHandle };
  if (!('handle' in result)) return { handle: noHandle, ...(isLeader && { offlineReason: forClients(result.failure, state) }) };
  const { handle } = result;
  if (!isLeader) return { handle: noHandle, followerHandle: handle };
  return 'failure' in result ? { handle, produceRejection: forClients(result.failure, state) } : { handle };
}
