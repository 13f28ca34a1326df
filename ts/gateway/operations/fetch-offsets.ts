import { ok, type Result } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import type { CommittedOffset, FetchedOffsets, FetchOffsetsRequest, GroupRejection } from '../../model/groups/group-requests.js';
import type { Routing } from '../partitions/routing.js';
import type { Groups } from './groups.js';
import { type NamedTopic, resolveTopic } from './missing-topics.js';
import type { PartitionError } from './partition-requests.js';

export interface FetchOffsets {
  readonly groupId: string;
  readonly member?: FetchOffsetsRequest['member'];
  readonly requiresStable?: boolean | undefined;
  /** `undefined` means all topics with committed offsets. */
  readonly topics: readonly (NamedTopic & { readonly partitions: readonly number[] })[] | undefined;
}

export interface FetchedTopic {
  readonly name: string;
  readonly topicId: TopicId | undefined;
  readonly partitions: readonly {
    readonly partition: number;
    /** `undefined` if no offset was committed. */
    readonly committed: CommittedOffset | undefined;
    readonly error: PartitionError;
  }[];
}

/**
 * Fetches a group's committed offsets. Offsets of a deleted topic must not apply to a new topic of the same name, so the
 * current topic id is passed to the coordinator, which compares it with the stored one.
 */
export function fetchOffsets(
  { routing, groups }: { readonly routing: Routing; readonly groups: Groups },
  { groupId, member, topics, requiresStable }: FetchOffsets,
  done: (result: Result<readonly FetchedTopic[], GroupRejection>) => void,
): void {
  if (topics === undefined) {
    groups.send('fetchOffsets', { groupId, member, topics, requiresStable }, (response) =>
      done(response.ok ? ok(forExistingTopics(routing, response.value)) : response),
    );
    return;
  }
  const known = topics.map((each) => resolveTopic(routing, each));
  const isUnknownId = (index: number) => topics[index]?.topicId !== undefined && known[index] === undefined;
  const requested = topics.flatMap(({ name, partitions }, index) =>
    isUnknownId(index) ? [] : [{ topic: known[index]?.name ?? name, topicId: known[index]?.topicId, partitions }],
  );
  groups.send('fetchOffsets', { groupId, member, topics: requested, requiresStable }, (response) => {
    if (!response.ok) return done(response);
    let next = 0;
    done(
      ok(topics.map((each, index) => (isUnknownId(index) ? unknownIdResult(each) : found(each, response.value.topics[next++])))),
    );
  });
}

function unknownIdResult({ name, topicId, partitions }: NamedTopic & { readonly partitions: readonly number[] }): FetchedTopic {
  const error = 'stale-topic-id';
  return { name, topicId, partitions: partitions.map((partition) => ({ partition, committed: undefined, error })) };
}

function found({ name, topicId }: NamedTopic, fetched: FetchedOffsets['topics'][number] | undefined): FetchedTopic {
  return { name, topicId, partitions: (fetched?.partitions ?? []).map(withError) };
}

function withError({ partition, committed, isUnstable }: FetchedOffsets['topics'][number]['partitions'][number]) {
  return { partition, committed, error: isUnstable === true ? ('unstable-offset-commit' as const) : undefined };
}

/** Filters out offsets of topics that no longer exist. A recently deleted topic may still have stored offsets. */
function forExistingTopics({ view }: Routing, { topics }: FetchedOffsets): readonly FetchedTopic[] {
  return topics.flatMap(({ topic: name, partitions }) => {
    const topic = view.topic(name);
    if (topic === undefined) return [];
    const own = partitions.filter(({ committed }) => committed === undefined || committed.topicId === topic.topicId);
    const kept = own.map(withError);
    return kept.length === 0 ? [] : [{ name, topicId: topic.topicId, partitions: kept }];
  });
}
