// Derives the cluster's status from a node's view of it. REST, the WebSocket protocol and /metrics all use these rules.

import { durationText } from '@millrace/common/quantities';
import {
  type ClusterStatus,
  type NodeStatus,
  nodeListText,
  type PartitionCounts,
  type PartitionHealth,
  type PartitionStatus,
  partitionHealths,
  type QuorumStatus,
} from '@millrace/protocol/admin/cluster-status';
import { replicationFactorOf, requiredIsrCount } from '@millrace/protocol/admin/reassignment';
import { noNode, type PendingElection, type QuorumDescription } from './cluster.js';
import type { ClusterView, PartitionRoute, TopicRoute } from './ports.js';

export const unhealthyMax = 100;

function healthOf({ minInSyncReplicas }: TopicRoute, route: PartitionRoute): PartitionHealth {
  const { leader, replicas, isr, offlineReason } = route;
  if (leader === noNode || (offlineReason !== undefined && replicas.length === 1)) return 'offline';
  // An in-sync replica whose disk is full cannot store new records, so it does not count towards min.insync.replicas.
  const writableCount = isr.length - (replicas.length > 1 ? (route.fullReplicas?.length ?? 0) : 0);
  if (writableCount < requiredIsrCount(route, minInSyncReplicas)) return 'under-min-isr';
  return isr.length < replicationFactorOf(route) ? 'under-replicated' : 'healthy';
}

/** Whether producers are rejected because the leader, or a follower that it cannot do without, is on a full disk. */
export function isBlockedByFullDisk(topic: TopicRoute, route: PartitionRoute): boolean {
  return (
    route.fullReplicas !== undefined && (route.fullReplicas.includes(route.leader) || healthOf(topic, route) === 'under-min-isr')
  );
}

export function partitionStatus(topic: TopicRoute, route: PartitionRoute): PartitionStatus {
  const { partition, leader, leaderEpoch, replicas, isr, elr } = route;
  const health = healthOf(topic, route);
  return { partition, leaderId: leader, leaderEpoch, replicas, inSyncReplicas: isr, eligibleLeaderReplicas: elr, health };
}

/** Counts the partitions for which `isIncluded` is true. */
export function countPartitions(view: ClusterView, isIncluded: (route: PartitionRoute) => boolean = () => true): PartitionCounts {
  // While a link between nodes is failing, leaders are moved on purpose, so none counts as being off its preferred replica.
  const hasFailingLink = view.nodes.some(({ failingLinks }) => failingLinks !== undefined);
  const counts = { partitions: 0, underReplicated: 0, underMinIsr: 0, offline: 0, notOnPreferredLeader: 0 };
  for (const topic of view.topics()) {
    for (const route of topic.partitions.filter(isIncluded)) {
      const health = healthOf(topic, route);
      const [preferred = noNode] = route.replicas;
      counts.partitions++;
      if (health === 'offline') counts.offline++;
      else if (route.leader !== preferred && route.isr.includes(preferred) && !hasFailingLink) counts.notOnPreferredLeader++;
      if (health === 'under-min-isr') counts.underMinIsr++;
      if (health === 'under-min-isr' || health === 'under-replicated') counts.underReplicated++;
    }
  }
  return counts;
}

/** Whether the node is cut off from the cluster, so that its clients are better served by another node. */
export function isIsolated({ nodeId, nodes, controllerId }: Pick<ClusterView, 'nodeId' | 'nodes' | 'controllerId'>): boolean {
  return controllerId === noNode || nodes.some((node) => node.nodeId === nodeId && node.state === 'fenced');
}

export function clusterStatus(view: ClusterView, quorum: QuorumDescription | undefined): ClusterStatus {
  const topics = [...view.topics()].sort((a, b) => (a.name < b.name ? -1 : 1));
  return {
    clusterId: view.clusterId,
    controllerId: view.controllerId,
    nodes: nodeStatuses(view),
    quorum: quorum && quorumStatus(quorum),
    counts: { topics: topics.length, ...countPartitions(view) },
    unhealthy: worstPartitions(topics).map((status) =>
      status.leaderId === noNode && quorum !== undefined
        ? { ...status, reason: whyLeaderless(status, quorum.elections) }
        : status,
    ),
  };
}

/** Each drive that is not online, of the nodes that have several. A removed drive counts while it holds a replica. */
export function driveProblems(view: ClusterView) {
  const isUsed = (nodeId: number, id: number) =>
    [...view.topics()].some(({ partitions }) => partitions.some(({ drives }) => drives?.[nodeId]?.drive === id));
  return view.nodes.flatMap(({ nodeId, drives = [] }) =>
    drives
      .filter(({ state }) => state !== 'online')
      .map((drive) => ({ nodeId, drive, isUsed: isUsed(nodeId, drive.id) }))
      .filter((each) => each.drive.state !== 'removed' || each.isUsed),
  );
}

function whyLeaderless({ topic, partition }: ClusterStatus['unhealthy'][number], elections: readonly PendingElection[]): string {
  const election = elections.find((each) => each.topic === topic && each.partition === partition);
  if (election === undefined) return 'no running node has reported a copy of it';
  const { absent, remainingMs } = election;
  const awaited = absent.length === 0 ? 'its other replicas' : `node ${absent.join(' and ')}`;
  if (remainingMs !== undefined)
    return `its running replicas have crashed; waits ${durationText(remainingMs)} more for ${awaited}`;
  return `its running replicas lack records; waits for ${absent.length === 0 ? '' : `${awaited} or `}an unclean election`;
}

function nodeStatuses(view: ClusterView): readonly NodeStatus[] {
  const loads = new Map(view.nodes.map(({ nodeId }) => [nodeId, { leaders: 0, replicas: 0 }]));
  for (const { partitions } of view.topics()) {
    for (const { leader, replicas } of partitions) {
      for (const nodeId of replicas) {
        const load = loads.get(nodeId);
        if (load === undefined) continue;
        load.replicas++;
        if (nodeId === leader) load.leaders++;
      }
    }
  }
  return view.nodes.map(({ nodeId, state, departure, rack, version, shardsCount, gateway, kafka, peer }) => {
    const { leaders = 0, replicas = 0 } = loads.get(nodeId) ?? {};
    return {
      nodeId,
      state,
      ...(departure && { departure }),
      rack,
      version,
      shards: shardsCount,
      gateway,
      kafka,
      peer,
      leaders,
      replicas,
    };
  });
}

function quorumStatus({ quorumEpoch, commitIndex, members, voters }: QuorumDescription): QuorumStatus {
  return {
    epoch: quorumEpoch,
    commitIndex,
    ...(voters && { voters }),
    members: members.map(({ nodeId, isVoter, logEnd, silentMs }) => {
      return { nodeId, isVoter, lag: Math.max(0, commitIndex - logEnd), silentMs: silentMs && Math.round(silentMs) };
    }),
  };
}

function worstPartitions(topics: readonly TopicRoute[]): ClusterStatus['unhealthy'] {
  const found: ClusterStatus['unhealthy'][number][] = [];
  for (const health of partitionHealths.slice(1).reverse()) {
    for (const topic of topics) {
      for (const route of topic.partitions) {
        if (found.length === unhealthyMax) return found;
        if (healthOf(topic, route) === health) found.push({ topic: topic.name, ...partitionStatus(topic, route) });
      }
    }
  }
  return found;
}

/** Describes each failing link between two nodes in a sentence. A node with more than three gets one sentence per symptom. */
export function linkProblems(nodes: Iterable<ClusterView['nodes'][number]>): readonly string[] {
  return [...nodes].flatMap(({ nodeId, failingLinks = [] }) =>
    Array.from(
      Map.groupBy(failingLinks, (link) => (failingLinks.length > 3 ? link.dropsLargePackets : link)).values(),
      (links) => {
        const verb = links.length === 1 ? 'is' : 'are';
        const rest = links[0]?.dropsLargePackets
          ? ' with large packets; check the MTU'
          : `, which ${verb} running; check the network`;
        return `node ${nodeId} cannot reach ${nodeListText(links.map(({ to }) => to))}${rest} between them`;
      },
    ),
  );
}
