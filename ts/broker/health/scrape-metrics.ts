import { counter, gauge, type Metric, valuesOf } from '@millrace/common/metrics/definitions';
import type { Collected, Sample } from '@millrace/common/metrics/registry';
import { type ClockStatus, driveStates } from '@millrace/protocol/admin/cluster-status';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { type SkippedTotal, skippedKeyOf } from '../../gateway/share/queue-events.js';
import { countReplicas, type DriveStatus } from '../../model/drives.js';
import type { ClusterView } from '../../model/ports.js';
import type { TopicUsage } from '../../native/log.js';
import type { NodeHealth } from '../threads/messages.js';
import { loopDelay } from './loop-delay.js';

// Metrics that are computed on each scrape of /metrics: series with dynamic labels, and process statistics.

export const collectedMetrics = {
  health: gauge(
    'health',
    "The verdict on the cluster's metadata and on this node: 0 healthy, 1 degraded or 2 unhealthy. The highest of all nodes is that of millrace cluster status.",
  ),
  problem: gauge(
    'health_problem',
    'A 1 for each health condition that holds, even during its grace period. The label problem names its alert, and node, drive, group, topic and reason say what it concerns.',
  ),
  topicSize: gauge(
    'topic_data_bytes',
    'Total size of the segments of a topic on this node, as leader or follower. Updated every few seconds.',
  ),
  topicSegments: gauge('topic_segments', 'Number of segment files of a topic on this node. Updated every few seconds.'),
  topicAppended: counter(
    'topic_appended_bytes',
    'Bytes of record batches appended to the replicas of a topic on this node since it started. Updated every few seconds.',
  ),
  skippedRecords: counter(
    'share_group_skipped_records',
    'Records that a share group skipped although no member accepted them, by group, topic and reason: rejected or delivery-limit in a group without a dead-letter topic, or deleted from the log first. Reported by the leader of the partition. Updated every few seconds. Beyond 1000 series per thread, the group and topic are empty.',
  ),
  unreadRecords: counter(
    'consumer_skipped_records',
    'Records of a topic that were deleted before a consumer had read them. Each subscription or Kafka fetch below the log start adds its distance from there. Updated every few seconds.',
  ),
  runbooks: gauge('runbooks_info', 'A 1, with the address at which this node serves the runbooks in the label url.'),
  offlinePartitions: gauge(
    'offline_partitions',
    'Replicas on this node that are offline or read-only. The node log and the errors sent to clients give the reason.',
  ),
  diskFree: gauge(
    'disk_free_bytes',
    'Free space on each open drive. The label drive is its data directory. Updated every few seconds.',
  ),
  diskSize: gauge('disk_size_bytes', 'Size of the filesystem of each open drive.'),
  diskHeadroom: gauge(
    'disk_headroom_bytes',
    'Space left on each open drive before it rejects produce requests, or 0 while it does. Updated every few seconds.',
  ),
  driveState: gauge(
    'drive_state',
    `1 for the state that each drive is in, and 0 for the others: ${driveStates.join(', ')}. A removed drive is reported while it holds replicas.`,
  ),
  driveReplicas: gauge('drive_replicas', 'Replicas on each drive.'),
  driveMoves: gauge('drive_moves', 'Replicas that are moving, or waiting to move, to each drive (direction in) or off it (out).'),
  driveMetadataCopy: gauge('drive_metadata_copy', '1 for each drive that holds a current copy of the metadata log.'),
  diskStalled: gauge('disk_stalled', '1 while a disk of a node with peers has not responded within disk.stall.timeout.ms.'),
  produceRejected: gauge(
    'produce_blocked',
    '1 while produce requests are rejected for this reason, by the node or by a partition that it leads. See millrace cluster status.',
    valuesOf('reason', ['disk-full', 'storage-failed']),
  ),
  ready: gauge('ready', '1 if the node is ready, and 0 while it starts, catches up, is cut off or rejects writes. See /readyz.'),
  clockSkew: gauge(
    'clock_skew_seconds',
    "How far this node's system clock is ahead of the cluster's time. 0 while it is within clock.max.skew.ms of the majority.",
  ),
  clockProblem: gauge(
    'clock_problem',
    "1 while this node's clock differs from the majority's by more than clock.max.skew.ms (skewed), or no majority has confirmed its time, so that it expires nothing (unconfirmed).",
    valuesOf('reason', ['skewed', 'unconfirmed']),
  ),
  certificateExpiry: gauge(
    'tls_certificate_expiry_timestamp_seconds',
    "Unix time at which this node's TLS certificate expires. Absent if the node has none.",
  ),
  peerCertificateExpiry: gauge(
    'peer_tls_certificate_expiry_timestamp_seconds',
    'Unix time at which the certificate that this node shows to other nodes expires. Absent if nodes do not use TLS.',
  ),
  peersRejected: counter(
    'peer_connections_rejected',
    'Connections to the peer port that were closed for a wrong protocol, certificate, cluster or node. The node log gives the reason.',
  ),
  reloadFailed: gauge(
    'tls_reload_failed',
    '1 while the TLS files for clients or for other nodes are unusable, so that earlier ones are still in use. The node log gives the reason.',
  ),
  residentSize: gauge('process_resident_memory_bytes', 'Resident memory of the node, including rings.'),
  heapSize: gauge('process_heap_bytes', 'JavaScript heap used by the thread that served this scrape.'),
  cpuTime: counter('process_cpu_seconds', 'User and system CPU time of the node.'),
  loopDelay: gauge(
    'event_loop_delay_p99_seconds',
    'p99 event loop delay over the last minute, on the thread that served this scrape.',
  ),
} as const;

/** A metric without labels. It has no sample if the value is undefined. */
export function unlabelled(metric: Metric, value: number | undefined): Collected {
  return { metric, samples: value === undefined ? [] : [{ labels: {}, value }] };
}

export function topicMetrics(view: ClusterView, usage: readonly TopicUsage[]): readonly Collected[] {
  const byTopic = [...Map.groupBy(usage, ({ topicId }) => view.topicById(topicId as TopicId)?.name)];
  const samples = (key: 'size' | 'segmentsCount' | 'appendedSize') =>
    byTopic.flatMap(([topic, ofShards]) =>
      topic === undefined ? [] : { labels: { topic }, value: ofShards.reduce((sum, each) => sum + each[key], 0) },
    );
  return [
    unlabelled(collectedMetrics.offlinePartitions, offlinePartitionCount(view)),
    { metric: collectedMetrics.topicSize, samples: samples('size') },
    { metric: collectedMetrics.topicSegments, samples: samples('segmentsCount') },
    { metric: collectedMetrics.topicAppended, samples: samples('appendedSize') },
  ];
}

export function offlinePartitionCount(view: ClusterView, counts: (failure: Failure) => boolean = () => true): number {
  let count = 0;
  for (const { partitions } of view.topics())
    for (const { produceRejection, offlineReason = produceRejection } of partitions)
      if (offlineReason !== undefined && counts(offlineReason)) count += 1;
  return count;
}

export function driveMetrics(view: ClusterView, statuses: readonly DriveStatus[]): readonly Collected[] {
  const { nodeId } = view;
  const own = [...view.topics()].flatMap(({ partitions }) => partitions.filter(({ replicas }) => replicas.includes(nodeId)));
  const countsOf = countReplicas(own.map(({ drives }) => drives?.[nodeId] ?? { drive: statuses[0]?.id ?? 0 }));
  const known = view.nodes.find((node) => node.nodeId === nodeId)?.drives ?? [];
  const removed = known.filter(({ id, state }) => state === 'removed' && countsOf(id).replicasCount > 0);
  // A removed drive and its replacement have the same path, so they share their series.
  const all = [...statuses, ...removed];
  const byPath = (value: (drive: (typeof all)[number]) => number, labels = {}) =>
    [...new Set(all.map(({ path }) => path))].map((drive) => ({
      labels: { drive, ...labels },
      value: all.reduce((sum, each) => sum + (each.path === drive ? value(each) : 0), 0),
    }));
  const space = (size: 'freeSize' | 'totalSize' | 'headroomSize') =>
    statuses.filter(({ shardsCount }) => shardsCount > 0).map((drive) => ({ labels: { drive: drive.path }, value: drive[size] }));
  const states = driveStates.flatMap((state) => byPath((drive) => Number(drive.state === state), { state }));
  const moves = [
    ...byPath(({ id }) => countsOf(id).arrivingCount, { direction: 'in' }),
    ...byPath(({ id }) => countsOf(id).leavingCount, { direction: 'out' }),
  ];
  const copies = statuses.map(({ path: drive, hasMetadataCopy = false }) => ({
    labels: { drive },
    value: Number(hasMetadataCopy),
  }));
  return [
    { metric: collectedMetrics.diskFree, samples: space('freeSize') },
    { metric: collectedMetrics.diskSize, samples: space('totalSize') },
    { metric: collectedMetrics.diskHeadroom, samples: space('headroomSize') },
    { metric: collectedMetrics.driveState, samples: states },
    { metric: collectedMetrics.driveReplicas, samples: byPath(({ id }) => countsOf(id).replicasCount) },
    { metric: collectedMetrics.driveMoves, samples: moves },
    { metric: collectedMetrics.driveMetadataCopy, samples: copies },
  ];
}

export function healthMetrics(view: ClusterView, health: NodeHealth): readonly Collected[] {
  const { produceRejection, verdict, rejectedPeersCount = 0 } = health;
  const rejectionSamples = collectedMetrics.produceRejected.series.map((labels) => {
    const hasReason = (failure?: Failure) => failure?.error === labels['reason'];
    return { labels, value: Number(hasReason(produceRejection) || offlinePartitionCount(view, hasReason) > 0) };
  });
  return [
    unlabelled(collectedMetrics.health, verdict?.rank),
    { metric: collectedMetrics.problem, samples: verdict?.findings.map((labels) => ({ labels, value: 1 })) ?? [] },
    ...skippedMetrics(health.skipped ?? []),
    unlabelled(collectedMetrics.diskStalled, Number(health.isDiskStalled === true)),
    { metric: collectedMetrics.produceRejected, samples: rejectionSamples },
    unlabelled(collectedMetrics.peersRejected, rejectedPeersCount),
    unlabelled(collectedMetrics.ready, Number(health.isReady)),
    ...(health.clocks === undefined ? [] : clockMetrics(health.clocks)),
    ...tlsMetrics(health),
  ];
}

function skippedMetrics(totals: readonly SkippedTotal[]): readonly Collected[] {
  const samples = new Map<string, Sample>();
  for (const { count, ...labels } of totals)
    samples.set(skippedKeyOf(labels), { labels, value: count + (samples.get(skippedKeyOf(labels))?.value ?? 0) });
  const { unread = [], queues = [] } = Object.groupBy(samples.values(), ({ labels }) =>
    labels['reason'] === 'unread' ? 'unread' : 'queues',
  );
  return [
    { metric: collectedMetrics.skippedRecords, samples: queues },
    {
      metric: collectedMetrics.unreadRecords,
      samples: unread.map(({ labels: { topic = '' }, value }) => ({ labels: { topic }, value })),
    },
  ];
}

function clockMetrics({ nodeId, isConfirmed, skewMs, skewed }: ClockStatus): readonly Collected[] {
  const problems = { skewed: skewed.some((node) => node.nodeId === nodeId), unconfirmed: !isConfirmed };
  const samples = Object.entries(problems).map(([reason, value]) => ({ labels: { reason }, value: Number(value) }));
  return [unlabelled(collectedMetrics.clockSkew, skewMs / 1000), { metric: collectedMetrics.clockProblem, samples }];
}

function tlsMetrics({ tls, peerTls }: NodeHealth): readonly Collected[] {
  const values = [
    [collectedMetrics.certificateExpiry, tls && tls.expiresAtMs / 1000],
    [collectedMetrics.peerCertificateExpiry, peerTls && peerTls.expiresAtMs / 1000],
    [collectedMetrics.reloadFailed, (tls ?? peerTls) && Number([tls, peerTls].some((status) => status?.hasReloadFailed))],
  ] as const;
  return values.flatMap(([metric, value]) => (value === undefined ? [] : unlabelled(metric, value)));
}

export function processMetrics(): readonly Collected[] {
  const { rss, heapUsed } = process.memoryUsage();
  const { user, system } = process.cpuUsage();
  return [
    unlabelled(collectedMetrics.residentSize, rss),
    unlabelled(collectedMetrics.heapSize, heapUsed),
    unlabelled(collectedMetrics.cpuTime, (user + system) / 1e6),
    unlabelled(collectedMetrics.loopDelay, loopDelay()),
  ];
}
