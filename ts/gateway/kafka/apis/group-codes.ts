import { errors, type Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { groupErrors } from '../../../model/groups/group-errors.js';
import type { GroupRejection, PartitionCommit } from '../../../model/groups/group-requests.js';
import type { NamedTopic } from '../../operations/missing-topics.js';
import type { PartitionError } from '../../operations/partition-requests.js';
import { codeOf, messageOf, type Outcome } from './handler.js';

/** Returns the Kafka error code for an error from a group coordinator or from the operation that called it. */
export function groupCode(error: PartitionError): number {
  if (error === undefined) return 0;
  return error in groupErrors
    ? groupErrors[error as keyof typeof groupErrors]
    : errors[error as Exclude<typeof error, keyof typeof groupErrors>].kafka;
}

/** The error code and message fields for a coordinator's rejection. */
export function groupErrorOf({ error, message }: GroupRejection): Outcome {
  return { errorCode: groupCode(error), errorMessage: message === undefined ? null : messageOf({ error: 'internal', message }) };
}

/** Heartbeats report an empty ID as an invalid request, whereas the other group APIs have INVALID_GROUP_ID. */
export function emptyIdError(field: 'GroupId' | 'MemberId'): Outcome {
  return groupErrorOf({ error: 'invalid-request', message: `${field} can't be empty.` });
}

/** Reads a topic reference from a request. Versions from `idsFrom` on identify topics by id. */
export function topicFromRequest(
  { name, topicId }: { readonly name: string; readonly topicId: TopicId },
  version: number,
  idsFrom: number,
): NamedTopic {
  return { name, topicId: version < idsFrom ? undefined : topicId };
}

/** Converts a topic reference for a response. The encoder omits the id in versions that have none. */
export function topicForResponse({ name, topicId = noTopicId }: NamedTopic): {
  readonly name: string;
  readonly topicId: TopicId;
} {
  return { name, topicId };
}

/** Pairs a topic's requested partitions with their outcomes. */
export function partitionCodes(partitions: readonly { readonly partition: number }[], errors: readonly PartitionError[] = []) {
  return partitions.map(({ partition }, index) => ({ partitionIndex: partition, errorCode: groupCode(errors[index]) }));
}

interface RequestedCommit {
  readonly partitionIndex: number;
  readonly committedOffset: number;
  readonly committedLeaderEpoch: number;
  readonly committedMetadata: string | null;
}

export function partitionCommitOf(requested: RequestedCommit): PartitionCommit {
  const { partitionIndex: partition, committedOffset: offset, committedLeaderEpoch, committedMetadata } = requested;
  const leaderEpoch = committedLeaderEpoch < 0 ? undefined : committedLeaderEpoch;
  return { partition, offset, leaderEpoch, metadata: committedMetadata ?? '' };
}

/** Formats a client host as Kafka does, with the leading slash of Java's `InetAddress`. */
export function formatClientHost(clientHost: string): string {
  return `/${clientHost}`;
}

export function orUndefined<T>(value: T | null): T | undefined {
  return value ?? undefined;
}

/**
 * Returns the error code of a request to a transaction coordinator. `knowsFenced` says whether the request's version has
 * PRODUCER_FENCED. Older ones get INVALID_PRODUCER_EPOCH.
 */
export function transactionCodeOf(failure: Failure, knowsFenced: boolean): number {
  return failure.error === 'producer-fenced' && knowsFenced ? kafkaErrors.PRODUCER_FENCED.code : codeOf(failure);
}
