// Leader elections that no failure has triggered: the preferred and unclean elections of Kafka's ElectLeaders request, and the
// controller's periodic return to the preferred leaders. partition-rules.ts decides whether a replica may be elected.
//
// An unclean election picks the longest surviving log. `reportsOf` returns the log ends that the replicas of an offline partition
// have reported to the controller (elect-longest-logs.ts).

import { ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type LeaderElectionRequest, type LeaderElectionResult, noNode } from '../../model/cluster.js';
import { array, number, oneOf, optional, text, typed } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { once } from './command.js';
import type { Decision } from './decision.js';
import { compareLogs, type ReportsOf } from './elect-longest-logs.js';
import { PartitionChanges } from './partition-changes.js';

type ElectionKind = LeaderElectionRequest['kind'];

export const electionCommands = {
  electLeaders: once(
    typed<LeaderElectionRequest>({
      kind: oneOf('preferred', 'unclean'),
      partitions: optional(array(typed({ topic: text, partition: number }))),
    }),
    (image, body, _, reportsOf) => electLeaders(image, body, reportsOf),
  ),
};

/** Runs the elections that an operator has requested. A request for all partitions omits those that need none. */
export function electLeaders(
  image: Image,
  { kind, partitions }: LeaderElectionRequest,
  reportsOf: ReportsOf = () => [],
): Decision<readonly LeaderElectionResult[]> {
  const changes = new PartitionChanges(image);
  const results: LeaderElectionResult[] = [];
  for (const { topic, partition } of partitions ?? allPartitions(image)) {
    const failure = elect(image, changes, kind, topic, partition, reportsOf);
    if (failure === undefined) results.push({ topic, partition });
    else if (partitions !== undefined || failure.error !== 'election-not-needed') results.push({ topic, partition, failure });
  }
  return ok({ records: changes.records, response: results });
}

function* allPartitions({ topics }: Image): Iterable<{ readonly topic: string; readonly partition: number }> {
  for (const { name, partitions } of topics.values()) for (const partition of partitions.keys()) yield { topic: name, partition };
}

function elect(
  image: Image,
  changes: PartitionChanges,
  kind: ElectionKind,
  topic: string,
  partition: number,
  reportsOf: ReportsOf,
): Failure | undefined {
  const topicId = image.byName.get(topic)?.topicId;
  if (topicId === undefined) return { error: 'unknown-topic' };
  const state = changes.stateOf({ topicId, partition });
  if (state === undefined) return { error: 'unknown-partition' };
  const isPreferred = kind === 'preferred';
  const { leader, replicas, failed } = state;
  if (isPreferred ? leader === replicas[0] : leader !== noNode && !failed.includes(leader))
    return { error: 'election-not-needed' };
  const compared = compareLogs(image, { topicId, partition }, reportsOf({ topicId, partition }));
  const isElected = changes.change({ topicId, partition }, (draft) =>
    isPreferred ? draft.electPreferred() : draft.electUnclean(compared?.longest, compared?.absent),
  );
  if (isElected) return undefined;
  return { error: isPreferred ? 'preferred-leader-not-available' : 'eligible-leaders-not-available' };
}

/** Every node and client reacts to each new leader, so one entry elects at most this many, as in Kafka. */
export const restoredLeadersMax = 1000;

/** Gives partitions back to their preferred leaders where those are in sync, and responds with their number. */
export function restoreLeaders(image: Image): Decision<number> {
  const changes = new PartitionChanges(image);
  let count = 0;
  for (const { topicId, partitions } of image.topics.values()) {
    for (const [partition, { leader, replicas, reassignment }] of partitions.entries()) {
      if (leader === replicas[0] || reassignment !== undefined || count === restoredLeadersMax) continue;
      if (changes.change({ topicId, partition }, (draft) => draft.electPreferred())) count += 1;
    }
  }
  return ok({ records: changes.records, response: count });
}
