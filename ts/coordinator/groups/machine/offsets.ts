// A group's committed offsets: Kafka's OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete, and the cleanup after a topic
// is deleted. step.ts calls these functions. They only collect records and responses in the `StepContext`, and ../serving.ts
// sends each response once the records are durable.
//
// An offset that is committed in a transaction is *pending* until the transaction's marker arrives (pending-offsets.ts). A
// *modern* group is a KIP-848 consumer group or a share group.

import type { TopicId } from '@millrace/protocol/ids';
import { isOffset } from '@millrace/protocol/offset';
import type { GroupError } from '../../../model/groups/group-errors.js';
import type {
  CommitRequest,
  CommittedOffset,
  DeleteOffsetsRequest,
  FetchedOffsets,
  FetchOffsetsRequest,
  PartitionCommit,
} from '../../../model/groups/group-requests.js';
import { checkCommitter } from '../modern/commits.js';
import { type Group, type RequestId, typeOf } from './group.js';
import { addSaturating } from './later.js';
import type { Member } from './members.js';
import { offsetsMaxOf, topicLengthMax } from './settings.js';
import type { StepContext } from './step-context.js';
import type { StoredGroup } from './stored-group.js';
import { isConsumerGroup, isSubscribed } from './subscription.js';

export function commit(context: StepContext, requestId: RequestId, request: CommitRequest): void {
  const { modern } = context.group.stored;
  const committer = modern === undefined ? committerOf(context.group, request) : checkCommitter(context.cluster, modern, request);
  if (typeof committer === 'string') {
    context.reject(requestId, committer);
    return;
  }
  // A commit keeps the session alive, as a heartbeat does.
  if (committer !== undefined) context.renewSession(committer);
  const { retentionMs, producer } = request;
  const offsetsMax = offsetsMaxOf(context.settings, context.group.groupId);
  // A partition that is listed twice gets one record, with its last offset, and both entries get its outcome.
  const outcomes = new Map<string, Map<number, GroupError | undefined>>();
  for (const [topic, { topicId, partitions }] of lastCommitsOf(request)) {
    const options = { topicId, retentionMs, producer, offsetsMax };
    outcomes.set(topic, new Map(Array.from(partitions, ([number, each]) => [number, commitOne(context, topic, each, options)])));
  }
  const topics = request.topics.map(({ topic, topicId, partitions }) => ({
    topic,
    topicId,
    partitions: partitions.map(({ partition }) => ({ partition, error: outcomes.get(topic)?.get(partition) })),
  }));
  context.respond('commit', requestId, { topics });
}

function lastCommitsOf({ topics }: CommitRequest) {
  const last = new Map<string, { readonly topicId: TopicId | undefined; readonly partitions: Map<number, PartitionCommit> }>();
  for (const { topic, topicId, partitions } of topics) {
    const ofTopic = last.getOrInsertComputed(topic, () => ({ topicId, partitions: new Map() }));
    for (const each of partitions) ofTopic.partitions.set(each.partition, each);
  }
  return last;
}

/**
 * Returns the committing member or an error. Returns `undefined` for a commit by a non-member, which is allowed if the
 * group is empty, and in a transaction, whose oldest API versions cannot name a member.
 */
function committerOf(group: Group, request: CommitRequest): Member | undefined | GroupError {
  const { memberId, instanceId, generationId, producer } = request;
  const { state } = group;
  if (state.name === 'Dead') return 'coordinator-not-available';
  if (generationId < 0 && state.name === 'Empty') return undefined;
  if (producer !== undefined && generationId < 0 && memberId === '' && instanceId === undefined) return undefined;
  const member = group.members.validate(memberId, instanceId);
  if (typeof member === 'string') return member;
  if (generationId !== group.generationId) return 'illegal-generation';
  // The member has joined the next generation but does not yet know which partitions it still owns. A producer
  // treats this error as fatal, so Kafka accepts its commit.
  return state.name === 'CompletingRebalance' && producer === undefined ? 'rebalance-in-progress' : member;
}

interface CommitOptions {
  readonly topicId: TopicId | undefined;
  readonly retentionMs: number | undefined;
  readonly producer: CommitRequest['producer'];
  readonly offsetsMax: number;
}

function commitOne(
  context: StepContext,
  topic: string,
  committed: PartitionCommit,
  options: CommitOptions,
): GroupError | undefined {
  const { groupId, stored } = context.group;
  const { offsetMetadataMax } = context.settings;
  const { partition, metadata, offset } = committed;
  const { producer, offsetsMax } = options;
  if (metadata.length > offsetMetadataMax) return 'offset-metadata-too-large';
  // A negative offset clears the commit. kafkajs resets a group this way, and every client treats a negative offset as none.
  if (offset < 0 && producer === undefined) {
    forgetOffset(context, topic, partition);
    return undefined;
  }
  if (offset >= 0 && !isOffset(offset)) return 'offset-out-of-range';
  const isNew = stored.offset(topic, partition) === undefined;
  const isFull = isNew
    ? stored.offsetsCount + stored.pending.count >= offsetsMax
    : producer !== undefined && stored.pending.count >= offsetsMax;
  if (topic.length > topicLengthMax || isFull) return 'invalid-commit-offset-size';
  const value = isOffset(offset) ? toStoredOffset(context, { ...committed, offset }, options) : undefined;
  const record = { kind: 'offset', groupId, topic, partition, committed: value } as const;
  if (producer === undefined) context.record(record);
  else context.recordPending(producer, record);
  return undefined;
}

export function toStoredOffset(
  { now }: StepContext,
  { offset, metadata, leaderEpoch = -1 }: PartitionCommit & Pick<CommittedOffset, 'offset'>,
  { topicId, retentionMs = -1 }: Partial<CommitOptions>,
): CommittedOffset {
  const committedAtMs = now.wallMs;
  return {
    offset,
    metadata,
    committedAtMs,
    expiresAtMs: retentionMs < 0 ? undefined : addSaturating(committedAtMs, retentionMs),
    leaderEpoch: leaderEpoch < 0 ? undefined : leaderEpoch,
    topicId,
  };
}

/** Fetches committed offsets. A missing group has no offsets, which is not an error. */
export function fetchOffsets(stored: StoredGroup | undefined, request: FetchOffsetsRequest): FetchedOffsets {
  const { topics, requiresStable = false } = request;
  const requested = topics ?? allOf(stored, requiresStable);
  return {
    topics: requested.map(({ topic, topicId, partitions }) => {
      const found = partitions.map((partition) =>
        requiresStable && stored?.pending.has(topic, partition) === true
          ? { partition, committed: undefined, isUnstable: true }
          : { partition, committed: unlessStale(stored?.offset(topic, partition), topicId) },
      );
      return { topic, topicId: topicId ?? found[0]?.committed?.topicId, partitions: found };
    }),
  };
}

/** Unlike Kafka, lists a partition whose first offset is pending. Leaving it out would say that it stably has none. */
function allOf(stored: StoredGroup | undefined, includesPending: boolean): NonNullable<FetchOffsetsRequest['topics']> {
  const all = includesPending ? stored?.partitions() : stored?.offsets;
  return [...(all ?? [])].map(([topic, partitions]) => ({ topic, partitions: [...partitions.keys()] }));
}

/** Hides an offset that was committed for a deleted topic with the same name. */
export function unlessStale(committed: CommittedOffset | undefined, topicId: TopicId | undefined): CommittedOffset | undefined {
  const isOther = topicId !== undefined && committed?.topicId !== undefined && committed.topicId !== topicId;
  return isOther ? undefined : committed;
}

export function deleteOffsets(context: StepContext, requestId: RequestId, { topics }: DeleteOffsetsRequest): void {
  const { group } = context;
  const { name } = group.state;
  if (name === 'Dead' || typeOf(group) === 'share') context.reject(requestId, 'group-id-not-found');
  else if (name !== 'Empty' && !isConsumerGroup(group)) context.reject(requestId, 'non-empty-group');
  else {
    const isSubscribedTo = isSubscribed(group, context.cluster);
    const outcomes = topics.map(({ topic, partitions }) => {
      const error: GroupError | undefined = isSubscribedTo(topic) ? 'group-subscribed-to-topic' : undefined;
      if (error === undefined) for (const partition of partitions) forgetOffset(context, topic, partition);
      return { topic, topicId: undefined, partitions: partitions.map((partition) => ({ partition, error })) };
    });
    context.respond('deleteOffsets', requestId, { topics: outcomes });
  }
}

/** Removes the partition's committed offset, and any that a transaction would commit later. */
export function forgetOffset(context: StepContext, topic: string, partition: number): void {
  const { groupId, stored } = context.group;
  if (stored.offset(topic, partition) === undefined && !stored.pending.has(topic, partition)) return;
  context.record({ kind: 'offset', groupId, topic, partition, committed: undefined });
}

/** Identifies a deleted topic. */
export interface DeletedTopic {
  readonly topic: string;
  readonly topicId: TopicId;
}

/** Removes a deleted topic's offsets, so that consumers of a new topic with the same name start from its beginning. */
export function forgetTopic(context: StepContext, { topic, topicId }: DeletedTopic): void {
  const { offsets, pending } = context.group.stored;
  const inTransactions = [...pending.records()].filter((record) => record.topic === topic);
  const candidates = [...(offsets.get(topic) ?? []), ...inTransactions.map((each) => [each.partition, each.committed] as const)];
  const belongsToDeleted = (committed: CommittedOffset | undefined) => committed === undefined || committed.topicId === topicId;
  // A tombstone removes all of a partition's offsets, committed and pending. If one of them already belongs to a new topic with
  // the same name, the partition gets no tombstone. `unlessStale` then hides the deleted topic's offset by its topic ID.
  const kept = new Set(candidates.filter(([, committed]) => !belongsToDeleted(committed)).map(([partition]) => partition));
  for (const [partition] of candidates) if (!kept.has(partition)) forgetOffset(context, topic, partition);
}
