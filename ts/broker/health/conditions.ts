// Everything that can make a cluster less than healthy. This is the only place that has these rules: `cluster status`, the
// console and the metrics show what it finds, and each alert in examples/alerts.yml selects one of its entries.
//
// An entry has the name of its runbook in docs/OPERATING.md. It is `critical` if clients fail or wait now, and a `warning` if
// they are at risk. What routine work also causes, such as a rolling restart, counts only after `graceMs`.

import { addToCount } from '@millrace/common/collections';
import { counted, durationText } from '@millrace/common/quantities';
import { clockProblems } from '@millrace/protocol/admin/cluster-status';
import { type ConsumerLag, consumerText, type HealthProblem, type NodeLoad } from '@millrace/protocol/admin/health';
import { type DriveForecast, forecastText, trendMinMs } from '@millrace/protocol/admin/history';
import { type ErrorName, errors } from '@millrace/protocol/errors';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { SkippedTotal } from '../../gateway/share/queue-events.js';
import { noNode } from '../../model/cluster.js';
import { countPartitions, driveProblems, isBlockedByFullDisk, linkProblems } from '../../model/cluster-health.js';
import { describeDrive } from '../../model/drives.js';
import type { ClusterView } from '../../model/ports.js';
import { policyDifferences } from '../../model/security/node-policies.js';
import type { NodeHealth } from '../threads/messages.js';
import { isOverLimit } from './consumers.js';
import { type GroupLag, type GroupLagReport, lossKeptMs } from './group-lags.js';
import { type Readings, recentMs } from './readings.js';
import { offlinePartitionCount } from './scrape-metrics.js';

/** What a node knows when it checks the conditions. */
export interface Facts {
  readonly wallMs: number;
  readonly view: ClusterView;
  readonly partitions: ReturnType<typeof surveyPartitions>;
  readonly node: NodeHealth;
  readonly readings: Readings;
  /** The groups that this node coordinates. */
  readonly groups: GroupLagReport;
  readonly consumers: readonly ConsumerLag[];
  readonly memory: NodeLoad['memory'] & { readonly hostFreeShare: number };
  readonly forecasts: readonly DriveForecast[];
  /** The drives with a shard whose thread or journal write does not move, and the times since which. */
  readonly stalledDrives: ReadonlyMap<string, number>;
  /** The time at which a fenced node failed. Undefined if it was stopped on purpose. */
  failedAtMs(nodeId: number): number | undefined;
}

/** Identifies a finding across checks by its node, drive, group, topic and reason. */
export type Finding = Pick<HealthProblem, 'summary'> &
  Partial<Omit<HealthProblem, 'alert' | 'sinceMs'>> & { readonly sinceMs?: number | undefined; readonly graceMs?: number };

export interface Condition {
  readonly severity: 'warning' | 'critical';
  readonly graceMs: number;
  find(facts: Facts): Finding | false | readonly (Finding | false)[];
}

const second = 1000;
const minute = 60_000;
const hour = 3_600_000;
const day = 86_400_000;
const critical = (graceMs: number, find: Condition['find']): Condition => ({ severity: 'critical', graceMs, find });
const warning = (graceMs: number, find: Condition['find']): Condition => ({ severity: 'warning', graceMs, find });
const ifAny = (count: number, noun: string, state: string) => count > 0 && { summary: `${counted(count, noun)} ${state}` };
/**
 * The grace period for a problem that must be ongoing. Counters are read over the last `recentMs`, so a single burst shows for
 * only about half of this time, and raises no alert.
 */
const lastingMs = 2 * recentMs;

/** Visits every partition, so it runs only when the view has changed. */
export function surveyPartitions(view: ClusterView) {
  const outOfSync = new Map<number, number>();
  const blockedBy = new Map<number, number>();
  const unreplicated: string[] = [];
  let reassigning = 0;
  for (const topic of view.topics()) {
    const isExempt = topic.acceptsOneReplica || isInternalTopic(topic.name);
    if (!isExempt && topic.partitions.some(({ replicas }) => replicas.length === 1)) unreplicated.push(topic.name);
    for (const route of topic.partitions) {
      const { leader, replicas, isr, reassignment, fullReplicas = [] } = route;
      if (reassignment !== undefined) reassigning++;
      for (const nodeId of leader === noNode ? [] : (reassignment?.original ?? replicas))
        if (!isr.includes(nodeId)) addToCount(outOfSync, nodeId, 1);
      if (isBlockedByFullDisk(topic, route)) for (const nodeId of fullReplicas) addToCount(blockedBy, nodeId, 1);
    }
  }
  const drives = driveProblems(view);
  const unusableHere = offlinePartitionCount(view, ({ error }) => error !== 'disk-full');
  return { ...countPartitions(view), outOfSync, blockedBy, unreplicated, reassigning, drives, unusableHere };
}

/** Conditions that follow from the metadata, so that every node finds them. */
export const clusterConditions: Readonly<Record<string, Condition>> = {
  LeaderlessPartitions: critical(0, ({ partitions }) => ifAny(partitions.offline, 'partition', 'offline')),
  ProduceBlocked: critical(0, ({ partitions: { blockedBy }, view }) =>
    view.nodes.map(({ nodeId, isDiskFull = false }) => {
      const details = blockedBy.has(nodeId)
        ? `a full disk blocks ${counted(blockedBy.get(nodeId) ?? 0, 'partition')}`
        : 'its disk is full';
      return (
        (isDiskFull || blockedBy.has(nodeId)) && {
          summary: `Node ${nodeId} rejecting writes`,
          details,
          nodeId,
          reason: 'disk-full',
        }
      );
    }),
  ),
  UnderMinIsr: critical(0, ({ partitions }) => ifAny(partitions.underMinIsr, 'partition', 'rejecting writes')),
  LinkFailing: warning(0, ({ view }) =>
    view.nodes.map(
      (node) =>
        !!node.failingLinks && { summary: 'Network failing', details: linkProblems([node]).join('; '), nodeId: node.nodeId },
    ),
  ),
  NodeFenced: warning(minute, ({ view, failedAtMs }) =>
    view.nodes
      .filter(({ state }) => state === 'fenced')
      .map(({ nodeId }) => {
        const sinceMs = failedAtMs(nodeId);
        return sinceMs === undefined
          ? { summary: `Node ${nodeId} stopped`, nodeId }
          : { summary: `Node ${nodeId} down`, nodeId, sinceMs, graceMs: 0 };
      }),
  ),
  DriveFull: warning(0, (facts) => drivesIn(facts, ['full'])),
  DriveOffline: warning(0, (facts) => drivesIn(facts, ['failed', 'missing', 'removed'])),
  UnderReplicated: warning(minute, ({ partitions }) =>
    [...partitions.outOfSync].map(([nodeId, count]) => ({ summary: `${counted(count, 'partition')} under-replicated`, nodeId })),
  ),
  SingleReplica: warning(minute, ({ partitions: { unreplicated }, view }) => {
    const [topic] = unreplicated;
    // With two replicas, a restart of either node would stop the writes.
    if (topic === undefined || view.nodes.filter(({ departure }) => departure === undefined).length < 3) return false;
    const details = `run millrace topic alter ${topic} --replication-factor 3`;
    return { summary: `${counted(unreplicated.length, 'topic')} with one replica`, details, topic };
  }),
  LeaderImbalance: warning(hour, ({ partitions }) =>
    ifAny(partitions.notOnPreferredLeader, 'partition', 'not on the preferred leader'),
  ),
  ReassignmentStuck: warning(day, ({ partitions }) => ifAny(partitions.reassigning, 'partition', 'moving')),
  SecuritySettingsDiffer: warning(30 * minute, ({ view: { security, nodeConfigs, nodes } }) => {
    const nodeIds = nodes.map(({ nodeId }) => nodeId);
    return (
      policyDifferences(security.tables, nodeConfigs, nodeIds).length > 0 && { summary: 'Security settings differ between nodes' }
    );
  }),
};

/** The drives of nodes that have several. A full one whose replicas have all moved away harms no client. */
function drivesIn({ partitions }: Facts, states: readonly string[]): readonly Finding[] {
  return partitions.drives
    .filter(({ drive }) => states.includes(drive.state))
    .map(({ nodeId, drive, isUsed }) => ({
      summary: `Drive ${drive.state}`,
      nodeId,
      drive: drive.path,
      details: describeDrive(nodeId, drive),
      ...(drive.state === 'full' && !isUsed && { severity: 'notice' as const, details: `${drive.path} holds no replicas` }),
    }));
}

export const syncTimes = (readings: Readings) => readings.latencies('shard_journal_write_duration_seconds', 'drive', 0.1);

/**
 * Reports records that were deleted before a group committed them. That is a warning if the group has `lag.max.ms`, or has since
 * committed a later offset. Any other group may be abandoned, so all of those share one notice, which is shown for an hour.
 */
function lostRecords({ groups, view, wallMs }: Facts): readonly Finding[] {
  const findingOf = ({ group, topic, lost }: GroupLag): Finding => ({
    summary: `${counted(lost?.count ?? 0, 'uncommitted record')} deleted`,
    details: `group ${group} may never have read them; if retention deleted them, raise it with millrace topic alter ${topic} --config retention.ms=…`,
    ...{ group, topic, sinceMs: lost?.firstMs },
  });
  const losers = groups.lags.filter(({ lost }) => lost !== undefined);
  const matters = ({ group, lost }: GroupLag) => lost?.isPassed || view.groupConfigOf(group).lagMsMax !== undefined;
  const [stopped, ...others] = losers.filter((each) => !matters(each) && wallMs - (each.lost?.firstMs ?? 0) < lossKeptMs);
  const notice = stopped && findingOf(stopped);
  const more = others.length > 0 ? `, and more in ${counted(others.length, 'other group')}` : '';
  return [
    ...losers.filter(matters).map(findingOf),
    ...(notice ? [{ ...notice, summary: notice.summary + more, severity: 'notice' as const }] : []),
  ];
}

/** What consumers, or else what queues, have skipped in the last 15 minutes. */
function recentlySkipped({ node, readings }: Facts, ofConsumers: boolean): readonly SkippedTotal[] {
  const totals = new Map<string, number>();
  for (const { count, ...subject } of node.skipped ?? [])
    if ((subject.reason === 'unread') === ofConsumers) addToCount(totals, JSON.stringify(subject), count);
  const increases = readings.increasesOf(ofConsumers ? 'unread' : 'skipped', totals, 15 * minute);
  return [...increases].flatMap(([key, count]) => (count > 0 ? { ...JSON.parse(key), count } : []));
}

/** Clients retry the routine errors, such as `not-leader`, so those count only above one batch per second. */
function rejectedBatches({ readings }: Facts): readonly (Finding | false)[] {
  return [...readings.increasesBy('gateway_batches_rejected', 'error')].map(([reason, count]) => {
    const finding = { summary: 'Batches rejected', details: reason, reason };
    if (count > recentMs / second) return finding;
    const isFinal = errors[reason as ErrorName]?.retry === 'never' && reason !== 'out-of-order-sequence';
    return count > 0 && isFinal && { ...finding, severity: 'warning' };
  });
}

const ofBothProtocols = ({ readings }: Facts, event: string, windowMs: number, reason: string) =>
  readings.increase(`gateway_kafka_connections_${event}`, windowMs, 'reason', [reason]) +
  readings.increase(`gateway_websocket_connections_${event}`, windowMs, 'reason', [reason]);

/** Conditions that only the node concerned can find. */
export const nodeConditions: Readonly<Record<string, Condition>> = {
  NoController: critical(5 * second, ({ view }) => view.controllerId === noNode && { summary: 'No controller' }),
  // The controller may be unable to record a full disk.
  ProduceBlocked: critical(0, ({ node: { produceRejection: failure }, view }) => {
    return !!failure && { summary: `Node ${view.nodeId} rejecting writes`, details: failure.message, reason: failure.error };
  }),
  DiskFailed: critical(0, ({ node: { drives } }) =>
    drives.map(
      ({ path, state, problem }) =>
        state === 'failed' &&
        drives.every((each) => each.state !== 'online') && { summary: 'Disk failed', details: problem, drive: path },
    ),
  ),
  Stalled: critical(0, ({ node, stalledDrives }) =>
    node.drives
      .filter(({ path, state }) => state === 'stalled' || stalledDrives.has(path))
      .map(({ path }) => ({
        summary: 'Drive or data thread stalled',
        details: path,
        drive: path,
        sinceMs: stalledDrives.get(path),
      })),
  ),
  // Drives that share a device are usual on a developer's machine. The infinite grace period keeps this a notice, which does not
  // change the cluster's verdict.
  DrivesShareDevice: warning(Infinity, ({ node: { drives } }) =>
    [...Map.groupBy(drives, ({ device }) => device)].map(([device, sharing]) => {
      const details = `${sharing.map(({ path }) => path).join(' and ')}; check that each drive is mounted`;
      return (
        device !== undefined && sharing.length > 1 && { summary: 'Drives share a device', details, drive: sharing[0]?.path ?? '' }
      );
    }),
  ),
  OfflinePartitions: critical(recentMs, ({ partitions, readings }) => {
    const unloaded = readings.sum('coordinator_offline_partitions') + readings.sum('transaction_coordinator_offline_partitions');
    return ifAny(partitions.unusableHere + unloaded, 'partition', 'unusable');
  }),
  BatchesRejected: critical(lastingMs, rejectedBatches),
  ConnectionsRejected: critical(0, (facts) => [
    ifAny(ofBothProtocols(facts, 'rejected', recentMs, 'too-many-connections'), 'connection', 'rejected'),
    // Any stranger can cause this, so it does not change the verdict. But the address may also be a proxy in front of all clients.
    ofBothProtocols(facts, 'rejected', recentMs, 'too-many-per-address') > 0 && {
      summary: 'An address is at connections-per-address-max',
      reason: 'per-address',
      severity: 'notice',
    },
  ]),
  TransactionStuck: critical(0, ({ readings }) => {
    const ageMs =
      1000 * Math.max(readings.max('transaction_oldest_age_seconds'), readings.max('shard_oldest_transaction_age_seconds'));
    return ageMs > 15 * minute && { summary: `A transaction has been open for ${durationText(ageMs)}` };
  }),
  SlowDrive: warning(recentMs + 10 * second, ({ readings }) =>
    syncTimes(readings)
      .filter(({ slowShare }) => slowShare > 0.5)
      .map(({ value: drive, meanMs = 0 }) => ({
        summary: 'Drive slow',
        details: `a sync on ${drive} takes ${Math.round(meanMs)} ms`,
        drive,
      })),
  ),
  SlowProduce: warning(lastingMs, ({ readings }) =>
    readings
      .latencies('gateway_produce_duration_seconds', '', 0.5)
      .map(({ slowShare }) => slowShare > 0.01 && { summary: `${Math.round(100 * slowShare)} % of writes take over 500 ms` }),
  ),
  RecordsDropped: warning(0, ({ readings }) => ifAny(readings.sum('dropped_record_files'), 'file', 'of dropped records')),
  DamagedReplicas: warning(0, ({ readings }) => ifAny(readings.sum('damaged_replicas'), 'replica', 'damaged')),
  // Repaired damage is a reason to check the disk, but it harms no client.
  DamageFound: warning(
    Infinity,
    ({ readings }) => readings.increase('damage_found', hour) > 0 && { summary: 'Damage found in the last hour' },
  ),
  ClockWrong: warning(10 * second, ({ node: { clocks }, view }) => {
    // Without a quorum no clock can be confirmed, and NoController says so.
    if (view.controllerId === noNode && clocks?.skewed.length === 0) return false;
    const skewed = clocks?.skewed.filter(({ nodeId }) => nodeId === clocks.nodeId) ?? [];
    const details = clocks && clockProblems(clocks.isConfirmed ? { ...clocks, skewed } : clocks).join('; ');
    return !!details && { summary: 'Clocks not in agreement', details, reason: skewed.length > 0 ? 'skewed' : 'unconfirmed' };
  }),
  DiskFullSoon: warning(0, ({ forecasts }) =>
    forecasts
      .filter(({ state, trendMs, fullInMs = day }) => state === 'online' && trendMs >= trendMinMs && fullInMs < day)
      .map((drive) => ({ summary: 'Drive full soon', details: `${drive.path} in ${forecastText(drive)}`, drive: drive.path })),
  ),
  MemoryNearlyFull: warning(recentMs, ({ memory: { residentSize, limitSize, hostFreeShare, uses } }) => {
    const mebibytes = (size: number) => `${Math.round(size / 2 ** 20)} MiB`;
    const [largest] = uses.toSorted((a, b) => b.size - a.size);
    const details = `the node uses ${mebibytes(residentSize)} of ${mebibytes(limitSize)}, most of it for ${largest?.name}`;
    return (residentSize > 0.85 * limitSize || hostFreeShare < 0.05) && { summary: 'Memory nearly full', details };
  }),
  RecordsLost: warning(0, (facts) => [
    ...lostRecords(facts),
    ...recentlySkipped(facts, true).map(({ count, topic }) => {
      const details = `a consumer of ${topic} has skipped them, and the node's log names its user`;
      return { summary: `${counted(count, 'unread record')} deleted`, details, topic, graceMs: Infinity };
    }),
  ]),
  // A group that is over its limit raises its alert, but says nothing about the cluster.
  ConsumerLag: warning(Infinity, ({ consumers, groups, view, wallMs }) => [
    ...consumers.filter(isOverLimit).map((consumer) => {
      const { group, topic } = consumer;
      return { summary: 'Consumer over its limit', details: `group ${group} is ${consumerText(consumer, wallMs)}`, group, topic };
    }),
    ...groups.lags
      .filter(({ group, records }) => records === undefined && view.groupConfigOf(group).lagMsMax !== undefined)
      .map(({ group, topic }) => ({ summary: 'Consumer lag unknown', details: `group ${group} on ${topic}`, group, topic })),
  ]),
  QueueSkipping: warning(0, (facts) =>
    recentlySkipped(facts, false).map(({ count, ...subject }) => {
      const details = `group ${subject.group} on topic ${subject.topic}: ${subject.reason}`;
      return { summary: `${counted(count, 'job')} skipped in the last 15 minutes`, details, ...subject };
    }),
  ),
  DeadLettersFailing: warning(
    lastingMs,
    ({ readings }) =>
      readings.increase('gateway_dead_letter_write_failures') > 0 && { summary: 'Dead letters cannot be written' },
  ),
  // A job that is over its quota pauses and runs in turns, so the gauge alone would flap.
  JobsPaused: warning(0, ({ readings }) => {
    const count = readings.sum('scheduled_jobs_paused') + readings.increase('scheduled_job_pauses', 10 * second);
    return count > 0 && { summary: 'Repeating jobs paused', details: "the node's log names their topics" };
  }),
  IsrFlapping: warning(hour, ({ readings }) => {
    const shrinks =
      readings.increase('shard_isr_shrinks', 15 * minute) - readings.increase('shard_isr_stall_shrinks', 15 * minute);
    return shrinks > 0 && { summary: 'Followers keep falling out of sync' };
  }),
  JournalFull: warning(
    5 * minute,
    ({ readings }) => readings.max('shard_journal_used_ratio') > 0.8 && { summary: 'Journal nearly full' },
  ),
  Busy: warning(15 * minute, ({ readings }) => readings.max('thread_busy_ratio') > 0.9 && { summary: 'Data thread saturated' }),
  StalledReaders: warning(30 * minute, (facts) =>
    ifAny(ofBothProtocols(facts, 'closed', 10 * minute, 'stalled'), 'client', 'closed for not reading'),
  ),
  TieredStorageFailing: warning(3 * minute, ({ readings }) =>
    [...readings.increasesBy('tier_errors', 'reason', 2 * minute)].map(
      ([reason, count]) => count > 0 && { summary: 'Tiered storage failing', details: reason, reason },
    ),
  ),
  BucketStalled: warning(lastingMs, ({ readings }) => {
    const stalls = (name: string) => readings.increase(name, recentMs, 'reason', ['stalled']);
    return stalls('tier_errors') + stalls('backup_request_errors') > 0 && { summary: 'Bucket stalled' };
  }),
  TieredStorageBehind: warning(
    hour,
    ({ readings }) => readings.sum('tier_upload_lag_bytes') > 10 * 2 ** 30 && { summary: 'Uploads over 10 GiB behind' },
  ),
  BackupOverdue: warning(
    minute,
    ({ readings }) =>
      readings.max('backup_age_seconds') > 2 * readings.max('backup_interval_seconds') && { summary: 'Backup overdue' },
  ),
  MirrorStopped: warning(0, ({ readings }) =>
    ifAny(readings.sum('mirror_stopped_partitions'), 'partition', 'no longer mirrored'),
  ),
  MirrorFailing: warning(minute, ({ readings }) => readings.sum('mirror_failures') > 0 && { summary: 'Mirror failing' }),
  UncleanablePartitions: warning(minute, ({ readings }) =>
    ifAny(readings.sum('cleaner_uncleanable_partitions'), 'partition', 'cannot be compacted'),
  ),
  OrphanedFiles: warning(minute, ({ readings }) =>
    ifAny(readings.sum('shard_orphaned_partitions'), 'deleted partition', 'still on disk'),
  ),
  SchemaRegistryNearlyFull: warning(
    0,
    ({ readings }) =>
      readings.max('registry_used_bytes') > 0.8 * readings.max('registry_capacity_bytes') && {
        summary: 'Schema registry nearly full',
      },
  ),
  CertificateExpiresSoon: warning(0, ({ node: { tls, peerTls }, wallMs }) => {
    const leftMs = Math.min(tls?.expiresAtMs ?? Infinity, peerTls?.expiresAtMs ?? Infinity) - wallMs;
    if (leftMs <= 0) return { summary: 'Certificate expired', severity: 'critical' };
    return leftMs < 14 * day && { summary: `Certificate expires in ${durationText(leftMs)}` };
  }),
  CertificateReloadFailed: warning(
    10 * second,
    ({ node: { tls, peerTls } }) => [tls, peerTls].some((each) => each?.hasReloadFailed) && { summary: 'TLS files unusable' },
  ),
  FailedLogins: warning(
    5 * minute,
    ({ readings }) =>
      readings.increase('gateway_logins', minute, 'outcome', ['failed', 'throttled']) > 10 && { summary: 'Logins keep failing' },
  ),
  AuditEventsDropped: warning(0, ({ readings }) =>
    ifAny(readings.increase('gateway_audit_events_dropped', 15 * minute), 'audit event', 'dropped'),
  ),
};

/** While these are in their grace period, they are shown as notices. The others would only be noise. */
export const noticeable: ReadonlySet<string> = new Set([
  'NoController',
  'NodeFenced',
  'UnderReplicated',
  'ReassignmentStuck',
  'DamageFound',
  'SingleReplica',
  'ConsumerLag',
  'RecordsLost',
  'DrivesShareDevice',
]);
