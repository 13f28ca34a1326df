// Elects a leader for a partition whose available candidates have all crashed. Any of them may have lost the end of its log:
// a `buffered` topic its unsynced tail, and any topic whatever a faulty disk forgot or damaged. The controller therefore asks
// every replica where its log ends, and elects the longest (decision 0127).
//
//   the candidates that have reported                       wait for the other replicas
//   all, and at least two                                   none
//   the only one                                            short, in case its disk has lost what another replica holds
//   two that agree                                          short: one faulty disk cannot have shortened both logs
//   fewer                                                   long, or short if the topic allows unclean elections
//   none                                                    until an operator asks for an unclean election
//
// A *candidate* is a replica that had every committed record when it was last in sync. The partition's `elr` lists those that
// have not crashed since, and its `lastKnownElr` those that have (partition-rules.ts). Replicas in `emptied` have lost their
// data.

import { ok } from '@millrace/common/result';
import type { PartitionName } from '@millrace/protocol/ids';
import { allowsUncleanElection } from '@millrace/protocol/topic-config';
import { noNode } from '../../model/cluster.js';
import type { ReplicaLogEnd } from '../../model/replication.js';
import type { Image, PartitionImage, TopicImage } from '../metadata/image.js';
import { type Decision, type NodeRun, nodeOfRun } from './decision.js';
import { PartitionChanges } from './partition-changes.js';
import { cheapest } from './tally.js';

/** The log end of one run of a node. It holds for as long as the partition stays offline in the leader epoch `offlineEpoch`. */
export interface LogEndReport extends ReplicaLogEnd, NodeRun {
  readonly offlineEpoch: number;
}

export type ReportsOf = (name: PartitionName) => readonly LogEndReport[];

export type ElectionWait = 'none' | 'short' | 'long' | 'operator';

export interface LogComparison {
  /** The replicas that have the longest log. */
  readonly longest: readonly number[];
  /** The candidates that have not reported. */
  readonly absent: readonly number[];
  readonly wait: ElectionWait;
}

export interface OfflinePartition extends PartitionName {
  readonly offlineEpoch: number;
  /** The running nodes whose replicas have data. */
  readonly runs: readonly NodeRun[];
}

/** Topics in which every partition has a leader. The controller checks after each entry, and most topics are unchanged by it. */
const onlineTopics = new WeakSet<TopicImage>();

export function offlinePartitions(image: Image): readonly OfflinePartition[] {
  const offline: OfflinePartition[] = [];
  for (const topic of image.topics.values()) {
    if (onlineTopics.has(topic)) continue;
    const { topicId, partitions } = topic;
    if (partitions.every(({ leader }) => leader !== noNode)) onlineTopics.add(topic);
    for (const [partition, state] of partitions.entries()) {
      const runs = state.leader === noNode ? runsWithData(image, state) : [];
      if (runs.length > 0) offline.push({ topicId, partition, offlineEpoch: state.leaderEpoch, runs });
    }
  }
  return offline;
}

function runsWithData({ nodes }: Image, { replicas, emptied }: PartitionImage): readonly NodeRun[] {
  return replicas.flatMap((nodeId) => {
    const node = nodes.get(nodeId);
    return node?.state === 'active' && !emptied.includes(nodeId) ? [{ nodeId, brokerEpoch: node.brokerEpoch }] : [];
  });
}

/** Returns `undefined` if the partition has a leader, or none of the reports is current. */
export function compareLogs(image: Image, name: PartitionName, all: readonly LogEndReport[]): LogComparison | undefined {
  const topic = image.topics.get(name.topicId);
  const state = topic?.partitions[name.partition];
  if (topic === undefined || state?.leader !== noNode) return undefined;
  const { replicas, elr, lastKnownElr, emptied, failed } = state;
  const candidates = [...elr, ...lastKnownElr];
  const reports = all.filter(
    (report) =>
      report.offlineEpoch === state.leaderEpoch &&
      nodeOfRun(image, report)?.state === 'active' &&
      !emptied.includes(report.nodeId) &&
      (candidates.includes(report.nodeId) || !failed.includes(report.nodeId)),
  );
  if (reports.length === 0) return undefined;
  const present = reports.filter(({ nodeId }) => candidates.includes(nodeId));
  const absent = candidates.filter((nodeId) => !present.some((report) => report.nodeId === nodeId));

  const waitFor = (): ElectionWait => {
    if (present.length === 0) return 'operator';
    // A replica in `elr` has not crashed, so it has every committed record and there is nothing to wait for. It was not elected
    // at once only because it has reported a failure.
    if (present.some(({ nodeId }) => elr.includes(nodeId))) return 'none';
    if (absent.length === 0) return present.length > 1 || reports.length === replicas.length - emptied.length ? 'none' : 'short';
    // Either of two logs that have diverged may be the faulty one.
    const haveTwoAgreed = present.length > 1 && !haveDiverged(present);
    return haveTwoAgreed || allowsUncleanElection(topic.configs, image.topicDefaults) ? 'short' : 'long';
  };

  // A log has *holes* if its node found bytes missing from it at startup. A candidate without holes is preferred, for two
  // reasons. First, the missing bytes may be records that were truncated on purpose, if the disk also lost the note of that
  // truncation, and then no other replica could restore them. Second, at most one disk is assumed to be faulty, and the holes
  // show which, so a candidate without them has every committed record.
  //
  // A replica reports holes until it restarts, even after a repair. They are ignored for a replica in `elr`, which has not
  // crashed since it was in sync.
  const isWhole = ({ hadHoles, nodeId }: LogEndReport) => !hadHoles || elr.includes(nodeId);
  const whole = (logs: readonly LogEndReport[]) => (present.some(isWhole) ? logs.filter(isWhole) : logs);
  // A replica that is no candidate may hold an uncommitted batch of a higher epoch in the place of committed ones. It wins only
  // if its log continues the best candidate's.
  const contenders = present.length > 0 ? withoutOutvoted(whole(present)) : reports;
  const best = latest(contenders);
  const longer = whole(reports).filter((report) => continues(report, best));
  const winner = longer.length > 0 ? latest(longer) : best;
  const tied = (longer.length > 0 ? longer : contenders).filter(
    ({ leaderEpoch, end }) => leaderEpoch === winner.leaderEpoch && end === winner.end,
  );
  return { longest: tied.map(({ nodeId }) => nodeId), absent, wait: waitFor() };
}

function latest(reports: readonly LogEndReport[]): LogEndReport {
  return cheapest(reports, [({ leaderEpoch }) => -leaderEpoch, ({ end }) => -end]);
}

/** The offset up to which two logs are the same, or `undefined` if their reports share no leader epoch. */
function commonEnd(one: ReplicaLogEnd, other: ReplicaLogEnd): number | undefined {
  const epochsOf = (log: ReplicaLogEnd) => [log, ...log.earlierEpochs].filter(({ leaderEpoch }) => leaderEpoch >= 0);
  const ends = epochsOf(one).flatMap(({ leaderEpoch, end }) =>
    epochsOf(other).flatMap((epoch) => (epoch.leaderEpoch === leaderEpoch ? Math.min(end, epoch.end) : [])),
  );
  return ends.length > 0 ? Math.max(...ends) : undefined;
}

/** Whether `log` is longer than `prefix`, and agrees with it. A log without batches agrees with any other. */
function continues(log: ReplicaLogEnd, prefix: ReplicaLogEnd): boolean {
  return log.end > prefix.end && (log.leaderEpoch < 0 || prefix.leaderEpoch < 0 || commonEnd(log, prefix) === prefix.end);
}

function pairsOf<T>(items: readonly T[]): readonly (readonly [T, T])[] {
  return items.flatMap((one, index) => items.slice(index + 1).map((other) => [one, other] as const));
}

function haveDiverged(logs: readonly ReplicaLogEnd[]): boolean {
  return pairsOf(logs).some(([one, other]) => (commonEnd(one, other) ?? Infinity) < Math.min(one.end, other.end));
}

/**
 * A disk that was rolled back can hold a batch of a higher epoch that its replica has since truncated. Two intact candidates
 * agree on every committed record, so a log that contradicts what two candidates agree on must not win.
 */
function withoutOutvoted(candidates: readonly LogEndReport[]): readonly LogEndReport[] {
  if (candidates.length < 3) return candidates;
  const agreements = pairsOf(candidates).map(([one, other]) => ({ log: one, end: commonEnd(one, other) ?? 0 }));
  const { log, end } = cheapest(agreements, [(agreement) => -agreement.end]);
  return candidates.filter((candidate) => (commonEnd(candidate, log) ?? end) >= end);
}

/** Elects the longest log of each partition in `waited`. These partitions have waited long enough for absent replicas. */
export function electLongestLogs(
  image: Image,
  waited: readonly (PartitionName & { readonly wait: ElectionWait })[],
  reportsOf: ReportsOf,
): Decision<undefined> {
  const changes = new PartitionChanges(image);
  for (const name of waited) {
    const comparison = compareLogs(image, name, reportsOf(name));
    if (comparison?.wait === name.wait)
      changes.change(name, (draft) => draft.electLongest(comparison.longest, comparison.absent));
  }
  return ok({ records: changes.records, response: undefined });
}
