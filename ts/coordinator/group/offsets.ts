import type { GroupError } from '../../model/group-errors.js';
import type {
  CommitRequest,
  CommittedOffset,
  DeleteOffsetsRequest,
  FetchedOffsets,
  FetchOffsetsRequest,
  PartitionCommit,
} from '../../model/group-requests.js';
import type { TopicId } from '../../model/ids.js';
import { isOffset } from '../../model/offset.js';
import type { Group, RequestId } from './group.js';
import { addSaturating } from './later.js';
import type { Member } from './members.js';
import type { StepContext } from './step-context.js';
import type { StoredGroup } from './stored-group.js';
import { isConsumerGroup, isSubscribed } from './subscription.js';

/** Kafka's maximum topic name length. */
const topicLengthMax = 249;

export function commit(context: StepContext, requestId: RequestId, request: CommitRequest): void {
  const committer = committerOf(context.group, request);
  if (typeof committer === 'string') {
    context.reject(requestId, committer);
    return;
  }
  // A commit keeps the session alive, as a heartbeat does.
  if (committer !== undefined) context.renewSession(committer);
  const topics = request.topics.map(({ topic, topicId, partitions }) => ({
    topic,
    topicId,
    partitions: partitions.map((each) => ({
      partition: each.partition,
      error: commitOne(context, topic, each, { topicId, retentionMs: request.retentionMs }),
    })),
  }));
  context.respond('commit', requestId, { topics });
}

/**
 * Returns the committing member or an error. Returns `undefined` for a commit by a non-member, which is allowed if the
 * group is empty.
 */
function committerOf(group: Group, { memberId, instanceId, generationId }: CommitRequest): Member | undefined | GroupError {
  const { state } = group;
  if (state.name === 'Dead') return 'coordinator-not-available';
  if (generationId < 0 && state.name === 'Empty') return undefined;
  const member = group.members.validate(memberId, instanceId);
  if (typeof member === 'string') return member;
  if (generationId !== group.generationId) return 'illegal-generation';
  // The member has joined the next generation but does not yet know which partitions it still owns.
  return state.name === 'CompletingRebalance' ? 'rebalance-in-progress' : member;
}

interface CommitOptions {
  readonly topicId: TopicId | undefined;
  readonly retentionMs: number | undefined;
}

function commitOne(
  context: StepContext,
  topic: string,
  committed: PartitionCommit,
  options: CommitOptions,
): GroupError | undefined {
  const { group, settings } = context;
  const { partition, metadata, offset } = committed;
  if (metadata.length > settings.offsetMetadataMax) return 'offset-metadata-too-large';
  if (offset < 0) {
    // A negative offset clears the commit. kafkajs resets a group this way, and every client treats a negative offset as none.
    forgetOffset(context, topic, partition);
    return undefined;
  }
  if (!isOffset(offset)) return 'offset-out-of-range';
  const isNew = group.stored.offset(topic, partition) === undefined;
  if (topic.length > topicLengthMax || (isNew && group.stored.offsetsCount >= settings.offsetsMax))
    return 'invalid-commit-offset-size';
  context.record({
    kind: 'offset',
    groupId: group.groupId,
    topic,
    partition,
    committed: toStoredOffset(context, { ...committed, offset }, options),
  });
  return undefined;
}

function toStoredOffset(
  { now }: StepContext,
  { offset, metadata, leaderEpoch = -1 }: PartitionCommit & Pick<CommittedOffset, 'offset'>,
  { topicId, retentionMs = -1 }: CommitOptions,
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
export function fetchOffsets(stored: StoredGroup | undefined, { topics }: FetchOffsetsRequest): FetchedOffsets {
  const requested = topics ?? allOf(stored);
  return {
    topics: requested.map(({ topic, topicId, partitions }) => {
      const found = partitions.map((partition) => ({
        partition,
        committed: unlessStale(stored?.offset(topic, partition), topicId),
      }));
      return { topic, topicId: topicId ?? found[0]?.committed?.topicId, partitions: found };
    }),
  };
}

function allOf(stored: StoredGroup | undefined): NonNullable<FetchOffsetsRequest['topics']> {
  return Array.from(stored?.offsets ?? [], ([topic, offsets]) => ({ topic, partitions: [...offsets.keys()] }));
}

/** Hides an offset that was committed for a deleted topic with the same name. */
function unlessStale(committed: CommittedOffset | undefined, topicId: TopicId | undefined): CommittedOffset | undefined {
  const isOther = topicId !== undefined && committed?.topicId !== undefined && committed.topicId !== topicId;
  return isOther ? undefined : committed;
}

export function deleteOffsets(context: StepContext, requestId: RequestId, { topics }: DeleteOffsetsRequest): void {
  const { group } = context;
  const { name } = group.state;
  if (name === 'Dead') context.reject(requestId, 'group-id-not-found');
  else if (name !== 'Empty' && !isConsumerGroup(group)) context.reject(requestId, 'non-empty-group');
  else {
    const isSubscribedTo = isSubscribed(group);
    const outcomes = topics.map(({ topic, partitions }) => {
      const error: GroupError | undefined = isSubscribedTo(topic) ? 'group-subscribed-to-topic' : undefined;
      if (error === undefined) for (const partition of partitions) forgetOffset(context, topic, partition);
      return { topic, topicId: undefined, partitions: partitions.map((partition) => ({ partition, error })) };
    });
    context.respond('deleteOffsets', requestId, { topics: outcomes });
  }
}

export function forgetOffset(context: StepContext, topic: string, partition: number): void {
  const { groupId, stored } = context.group;
  if (stored.offset(topic, partition) === undefined) return;
  context.record({ kind: 'offset', groupId, topic, partition, committed: undefined });
}

/** Identifies a deleted topic. */
export interface DeletedTopic {
  readonly topic: string;
  readonly topicId: TopicId;
  readonly deletedAtMs: number;
}

/**
 * Removes a deleted topic's offsets, so that consumers of a new topic with the same name start from its beginning. Offsets
 * are matched by topic ID. Some that an earlier release stored have no ID, and are matched by commit time.
 */
export function forgetTopic(context: StepContext, { topic, topicId, deletedAtMs }: DeletedTopic): void {
  for (const [partition, committed] of [...(context.group.stored.offsets.get(topic) ?? [])]) {
    const belongsToDeleted =
      committed.topicId === undefined ? committed.committedAtMs <= deletedAtMs : committed.topicId === topicId;
    if (belongsToDeleted) forgetOffset(context, topic, partition);
  }
}
