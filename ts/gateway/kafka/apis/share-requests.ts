// Code shared by ShareFetch and ShareAcknowledge: it reads the member and the acknowledgements, and builds responses by
// partition.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { acknowledgedTopics } from '@millrace/protocol/kafka/schema/share-groups';
import type { Offset } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import { acknowledgeTypes } from '@millrace/protocol/shares';
import {
  type Acknowledgement,
  type PartitionAcknowledgements,
  partitionKeyOf,
  type SharedPartition,
  type ShareMember,
} from '../../../model/groups/share-records.js';
import { memberProblem } from '../../operations/share-checks.js';
import { topicDenial } from './authorized.js';
import { consumerCodeOf, messageOf, type Outcome, type RequestContext, succeeded } from './handler.js';
import { LeaderHints } from './leadership.js';

export interface ShareRequest {
  readonly groupId: string | null;
  readonly memberId: string | null;
  readonly isRenewAck: boolean;
  readonly topics: (typeof acknowledgedTopics)['out'];
}

type Batch = ShareRequest['topics'][number]['partitions'][number]['acknowledgementBatches'][number];

export interface Acknowledged extends SharedPartition {
  readonly failure: Failure | undefined;
}

const noLeader = { leaderId: -1, leaderEpoch: -1 };
const noPartitions = { responses: [], nodeEndpoints: [] } as const;

export function invalidRequest(errorMessage: string) {
  return { errorCode: kafkaErrors.INVALID_REQUEST.code, errorMessage, ...noPartitions };
}

export function sessionError(errorCode: number) {
  return { errorCode, ...noPartitions };
}

export function memberOf({ groupId, memberId }: ShareRequest): Result<ShareMember, string> {
  const member = { groupId: groupId ?? '', memberId: memberId ?? '' };
  const problem = memberProblem(member);
  return problem === undefined ? ok(member) : failed(problem);
}

/** Joins the entries of a partition that is listed twice, because the response has one outcome for it. */
export function partitionsIn({ topics }: ShareRequest) {
  const all = new Map<string, SharedPartition & { readonly batches: Batch[] }>();
  for (const { topicId, partitions } of topics) {
    for (const { partitionIndex: partition, acknowledgementBatches } of partitions) {
      const key = partitionKeyOf({ topicId, partition });
      const entry = all.getOrInsertComputed(key, () => ({ topicId, partition, batches: [] }));
      for (const batch of acknowledgementBatches) entry.batches.push(batch);
    }
  }
  return [...all.values()];
}

/** Returns a function that says whether the client may not read a partition. It checks each topic once. */
export function readDenials(context: RequestContext): (partition: SharedPartition) => Failure | undefined {
  if (!context.access.isEnforced) return () => undefined;
  const known = new Map<TopicId, Failure | undefined>();
  return ({ topicId }) => known.getOrInsertComputed(topicId, () => topicDenial(context, actions.consume, { topicId }));
}

/** Applies a request's acknowledgements, and returns the outcome of each partition that has any. */
export function acknowledge(
  context: RequestContext,
  member: ShareMember,
  request: ShareRequest,
  done: (outcomes: readonly Acknowledged[]) => void,
): void {
  const valid: PartitionAcknowledgements[] = [];
  const invalid: Acknowledged[] = [];
  const denialOf = readDenials(context);
  for (const { batches, ...key } of partitionsIn(request).filter(({ batches }) => batches.length > 0)) {
    const decoded = acknowledgementsOf(batches, request.isRenewAck);
    const denial = denialOf(key);
    if (denial !== undefined) invalid.push({ ...key, failure: denial });
    else if (decoded.ok) valid.push({ ...key, acknowledgements: decoded.value });
    else invalid.push({ ...key, failure: { error: 'invalid-request', message: decoded.error } });
  }
  context.operations.localShares.acknowledge(member, valid, (failures) =>
    done([...valid.map(({ topicId, partition }, index) => ({ topicId, partition, failure: failures[index] })), ...invalid]),
  );
}

/** A batch has one type for all its offsets, or one type for each. */
function acknowledgementsOf(batches: readonly Batch[], mayRenew: boolean): Result<readonly Acknowledgement[], string> {
  const all: Acknowledgement[] = [];
  for (const { firstOffset, lastOffset, acknowledgeTypes: codes } of batches) {
    if (codes.length === 0 || (codes.length > 1 && codes.length !== lastOffset - firstOffset + 1))
      return failed(`the offsets ${firstOffset} to ${lastOffset} have ${codes.length} acknowledge types`);
    for (let start = 0, end = 1; start < codes.length; start = end++) {
      while (codes[end] === codes[start]) end += 1;
      const type = acknowledgeTypes[codes[start] ?? -1];
      if (type === undefined || (type === 'renew' && !mayRenew)) return failed(`the acknowledge type ${codes[start]} is invalid`);
      const last = end === codes.length ? lastOffset : firstOffset + end - 1;
      all.push({ first: (firstOffset + start) as Offset, last: last as Offset, type });
    }
  }
  return ok(all);
}

/** The Java client fails on a partition error that it does not expect, and a missing group is one. */
export function shareErrorOf(failure: Failure | undefined): Outcome {
  if (failure === undefined) return succeeded;
  const isGroupMissing = failure.error === 'group-id-not-found';
  const errorCode = isGroupMissing ? kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code : consumerCodeOf(failure);
  return { errorCode, errorMessage: messageOf(failure) };
}

/** Groups partition responses by topic, and names the leader of each partition that has moved. */
export function byTopic<P extends { readonly errorCode: number; readonly acknowledgeErrorCode?: number }>(
  { operations, listener }: RequestContext,
  entries: Iterable<readonly [SharedPartition, P]>,
) {
  const { view } = operations.routing;
  const hints = new LeaderHints(view, listener);
  const topics = new Map<TopicId, Map<string, P & { partitionIndex: number; currentLeader: typeof noLeader }>>();
  for (const [key, response] of entries) {
    const route = view.topicById(key.topicId)?.partitions[key.partition];
    const hint = hints.hintFor(response.errorCode, route) ?? hints.hintFor(response.acknowledgeErrorCode ?? 0, route);
    const partitions = topics.getOrInsertComputed(key.topicId, () => new Map());
    partitions.set(partitionKeyOf(key), { ...response, partitionIndex: key.partition, currentLeader: hint ?? noLeader });
  }
  const responses = Array.from(topics, ([topicId, partitions]) => ({ topicId, partitions: [...partitions.values()] }));
  return { responses, nodeEndpoints: hints.nodeEndpoints };
}
