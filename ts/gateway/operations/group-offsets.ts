import { failed, ok, type Result } from '@millrace/common/result';
import { runToEnd, type Stepwise } from '@millrace/common/stepwise';
import type { PartitionSelection } from '@millrace/protocol/admin/group-status';
import type { Failure } from '@millrace/protocol/errors';
import type { CommitGroupOffsets, FetchGroupOffsets, GroupOffset, GroupOffsetsCall } from '../../model/groups/group-calls.js';
import type { GroupRejection } from '../../model/groups/group-requests.js';
import type { Routing } from '../partitions/routing.js';
import { abbreviate } from '../requests/client-name.js';
import { type CommitPorts, commitOffsets } from './commit-offsets.js';
import { type FetchOffsets, fetchOffsets } from './fetch-offsets.js';
import { type GroupRouting, groupFailure } from './group-routing.js';
import type { Groups } from './groups.js';
import type { NamedTopic } from './missing-topics.js';
import { outcomesIn, type PartitionError, PartitionRequests } from './partition-requests.js';

type Done<T> = (result: Result<T, Failure>) => void;

/**
 * A group's offsets for WebSocket and REST clients, which may be connected to any node. Every callback may be called
 * synchronously.
 */
export class GroupOffsets {
  readonly #groupRouting: GroupRouting;
  readonly #ports: CommitPorts;

  constructor(groupRouting: GroupRouting, ports: CommitPorts) {
    this.#groupRouting = groupRouting;
    this.#ports = ports;
  }

  /** Fails with the first partition that fails, although others may have been stored. Repeating the call is safe. */
  commit(request: CommitGroupOffsets, done: Done<undefined>): void {
    this.#groupRouting.follow({ method: 'commitOffsets', request }, (onResult) => this.#commitHere(request, onResult), done);
  }

  /** Omits the partitions that have no committed offset. */
  fetch(request: FetchGroupOffsets, done: Done<readonly GroupOffset[]>): void {
    this.#groupRouting.follow({ method: 'fetchOffsets', request }, (onResult) => this.#fetchHere(request, onResult), done);
  }

  /** Makes one attempt with a coordinator of this node. */
  serve(call: GroupOffsetsCall, done: Done<unknown>): void {
    if (call.method === 'commitOffsets') this.#commitHere(call.request, done);
    else this.#fetchHere(call.request, done);
  }

  #commitHere({ groupId, offsets, member, producer }: CommitGroupOffsets, done: Done<undefined>): void {
    const topics = offsets.map(({ topic, partition, offset, leaderEpoch, metadata = '' }) => ({
      name: topic,
      topicId: undefined,
      partitions: [{ partition, offset, leaderEpoch, metadata }],
    }));
    const transaction = producer && ({ ...producer, transactionVersion: 2 } as const);
    const claim = { groupId, memberId: member?.memberId ?? '', generationId: member?.memberEpoch ?? -1 };
    const commit = commitOffsets(this.#ports, { ...claim, supportsGroupIdNotFound: true, topics, transaction }, (outcomes) => {
      const index = outcomes.findIndex(([error]) => error !== undefined);
      const error = outcomes[index]?.[0];
      const rejected = offsets[index];
      if (error === undefined || rejected === undefined) return done(ok(undefined));
      const what = `could not commit the offset of ${rejected.topic}-${rejected.partition}`;
      done(failed(failureOf(commitErrorOf(error, member !== undefined), what)));
    });
    runToEnd(commit);
  }

  #fetchHere({ groupId, topics, allowsUnstable = false }: FetchGroupOffsets, done: Done<readonly GroupOffset[]>): void {
    const request = { groupId, topics: topics && this.#partitionsOf(topics), requiresStable: !allowsUnstable };
    fetchOffsets(this.#ports, request, (fetched) => {
      if (!fetched.ok) return done(failed(failureOf(fetched.error.error, 'could not fetch the offsets')));
      const offsets: GroupOffset[] = [];
      for (const { name: topic, partitions } of fetched.value) {
        for (const { partition, committed, error } of partitions) {
          if (error !== undefined) return done(failed(failureOf(error, `could not fetch the offset of ${topic}-${partition}`)));
          if (committed === undefined) continue;
          const { offset, leaderEpoch, metadata } = committed;
          offsets.push({ topic, partition, offset, leaderEpoch, metadata });
        }
      }
      done(ok(offsets));
    });
  }

  /** Merges repeated topics first, so that a small request cannot expand to more partitions than exist. */
  #partitionsOf(topics: readonly PartitionSelection[]): FetchOffsets['topics'] {
    return [...mergeSelections(topics)].map(([name, partitions]) => ({
      name,
      topicId: undefined,
      partitions: [...(partitions ?? this.#ports.routing.topic(name)?.partitions.keys() ?? [])],
    }));
  }
}

/** Returns each topic's distinct partitions, or `undefined` for a topic that is selected as a whole. */
export function mergeSelections(topics: readonly PartitionSelection[]): ReadonlyMap<string, ReadonlySet<number> | undefined> {
  const merged = new Map<string, Set<number> | undefined>();
  for (const { topic, partitions } of topics) {
    if (partitions === undefined) merged.set(topic, undefined);
    else if (!merged.has(topic)) merged.set(topic, new Set(partitions));
    else for (const partition of partitions) merged.get(topic)?.add(partition);
  }
  return merged;
}

/**
 * Restates Kafka's errors for the caller. If a member's group is gone, it is no longer a member. A client that is not a member
 * gets `unknown-member-id` when the group has members, which really means that the group is not empty.
 */
function commitErrorOf(error: NonNullable<PartitionError>, isMember: boolean): NonNullable<PartitionError> {
  if (isMember) return error === 'group-id-not-found' ? 'unknown-member-id' : error;
  return error === 'unknown-member-id' ? 'non-empty-group' : error;
}

function failureOf(cause: NonNullable<PartitionError>, what: string): Failure {
  const { error, message } = groupFailure({ error: cause });
  return { error, message: abbreviate(`${what}: ${message}`) };
}

export interface DeleteOffsets {
  readonly groupId: string;
  readonly topics: readonly (NamedTopic & { readonly partitions: readonly { readonly partition: number }[] })[];
}

/** Deletes a group's committed offsets. `done` receives the outcomes in request order, or an error for the group as a whole. */
export function* deleteOffsets(
  { routing, groups }: { readonly routing: Routing; readonly groups: Groups },
  { groupId, topics }: DeleteOffsets,
  done: (result: Result<readonly (readonly PartitionError[])[], GroupRejection>) => void,
): Stepwise {
  const requests = yield* PartitionRequests.check(routing, topics);
  const accepted = requests.accepted.map(({ topic, partitions }) => ({
    topic: topic.name,
    partitions: partitions.map(({ partition }) => partition),
  }));
  groups.send('deleteOffsets', { groupId, topics: accepted }, (response) =>
    done(response.ok ? ok(requests.outcomes(outcomesIn(response.value))) : response),
  );
}
