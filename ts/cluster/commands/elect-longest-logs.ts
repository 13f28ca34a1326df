// Recovers `buffered` partitions whose candidates for leader have all restarted. Each may have lost an unsynced tail, so
// the controller asks them all for their log ends and elects the one that has the most.

import type { PartitionName } from '../../model/assignment.js';
import { noNode } from '../../model/cluster.js';
import type { ReplicaLogEnd } from '../../model/replication.js';
import { ok } from '../../model/result.js';
import type { Image, TopicImage } from '../metadata/image.js';
import type { Decision } from './decision.js';
import { PartitionChanges } from './partition-changes.js';
import { logEndCandidates } from './partition-rules.js';
import { cheapest } from './tally.js';

export interface AwaitingPartition extends PartitionName {
  readonly partitionEpoch: number;
  /** The nodes to ask. All of them are active. */
  readonly candidates: readonly number[];
}

/** One node's log end, with the partition epoch as of the time when it was requested. */
export interface LogEndReport extends ReplicaLogEnd {
  readonly nodeId: number;
  readonly partitionEpoch: number;
}

/** Topics in which every partition has a leader. The controller checks after each entry, and most topics are unchanged by it. */
const onlineTopics = new WeakSet<TopicImage>();

export function partitionsAwaitingLogEnds({ topics, nodes }: Image): readonly AwaitingPartition[] {
  const stateOf = (nodeId: number) => nodes.get(nodeId)?.state;
  const awaiting: AwaitingPartition[] = [];
  for (const topic of topics.values()) {
    const { topicId, partitions } = topic;
    if (onlineTopics.has(topic)) continue;
    if (partitions.every(({ leader }) => leader !== noNode)) {
      onlineTopics.add(topic);
      continue;
    }
    for (const [partition, state] of partitions.entries()) {
      const candidates = logEndCandidates(state, stateOf);
      if (candidates.length > 0) awaiting.push({ topicId, partition, partitionEpoch: state.partitionEpoch, candidates });
    }
  }
  return awaiting;
}

/** Elects a leader for each waiting partition that has a current report from every candidate. */
export function electLongestLogs(image: Image, reports: readonly LogEndReport[]): Decision<undefined> {
  const reported = new Map(reports.map((report) => [keyOf(report, report.nodeId), report]));
  const changes = new PartitionChanges(image);
  for (const awaiting of partitionsAwaitingLogEnds(image)) {
    const ends = awaiting.candidates.flatMap((nodeId) => reported.get(keyOf(awaiting, nodeId)) ?? []);
    if (ends.length < awaiting.candidates.length) continue;
    const longest = cheapest(ends, [({ leaderEpoch }) => -leaderEpoch, ({ end }) => -end]);
    const tied = ends.filter(({ leaderEpoch, end }) => leaderEpoch === longest.leaderEpoch && end === longest.end);
    changes.change(awaiting, (draft) => draft.electLongest(tied.map(({ nodeId }) => nodeId)));
  }
  return ok({ records: changes.records, response: undefined });
}

function keyOf({ topicId, partition, partitionEpoch }: AwaitingPartition | LogEndReport, nodeId: number): string {
  return `${topicId}/${partition}/${partitionEpoch}/${nodeId}`;
}
