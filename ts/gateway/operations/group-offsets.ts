import { type ErrorName, errors, type Failure } from '../../model/errors.js';
import type { CommitGroupOffsets, FetchGroupOffsets, GroupOffset, GroupOffsetsCall } from '../../model/group-offsets.js';
import { offsetsTopic } from '../../model/internal-topics.js';
import { failed, ok, type Result } from '../../model/result.js';
import { isLeaderFailure } from '../leader-waits.js';
import { type Leaders, remoteShard } from '../leaders.js';
import { callRemote } from '../remote-calls.js';
import type { RoutedPartition } from '../routing.js';
import { type CommitPorts, commitOffsets } from './commit-offsets.js';
import { fetchOffsets } from './fetch-offsets.js';
import type { PartitionError } from './partition-requests.js';

type Done<T> = (result: Result<T, Failure>) => void;

/** The most JSON in one request or response, so that it fits in a message between nodes. */
const jsonSizeMax = 1 << 20;

const transientErrors: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'not-coordinator',
  'coordinator-not-available',
  'coordinator-load-in-progress',
  'unstable-offset-commit',
]);

/**
 * A group's offsets for WebSocket and REST clients, which are not members and may be connected to any node. Calls follow the
 * group's coordinator for a few seconds. Every callback may be called synchronously.
 */
export class GroupOffsets {
  readonly #leaders: Leaders;
  readonly #ports: CommitPorts;

  constructor(leaders: Leaders, ports: CommitPorts) {
    this.#leaders = leaders;
    this.#ports = ports;
  }

  /** Fails with the first partition that fails, although others may have been stored. Repeating the call is safe. */
  commit(request: CommitGroupOffsets, done: Done<undefined>): void {
    this.#forward({ method: 'commitOffsets', request }, done);
  }

  /** Fetches stable offsets: it waits while a transaction may still change one of them. */
  fetch(request: FetchGroupOffsets, done: Done<readonly GroupOffset[]>): void {
    this.#forward({ method: 'fetchOffsets', request }, done);
  }

  /** Makes one attempt with a coordinator of this node. */
  serve(call: GroupOffsetsCall, done: Done<unknown>): void {
    if (call.method === 'commitOffsets') this.#commitHere(call.request, done);
    else this.#fetchHere(call.request, done);
  }

  #forward<T>(call: GroupOffsetsCall, done: Done<T>): void {
    const { groups } = this.#ports;
    const request = withinLimit(call.request);
    if (!request.ok) {
      done(request);
      return;
    }
    /** Why the last attempt is repeated. To `withLeader` it looks like a partition without a leader. */
    let transient: Failure | undefined;
    const attempt = (routed: RoutedPartition, onResult: Done<T>) => {
      const onResponse: Done<T> = (response) => {
        transient = !response.ok && transientErrors.has(response.error.error) ? response.error : undefined;
        onResult(transient === undefined ? response : failed({ error: 'leader-not-available' }));
      };
      if (routed.route.shard === remoteShard) callRemote(routed, call, onResponse);
      else this.serve(call, onResponse as Done<unknown>);
    };
    groups.prepare((failure) => {
      const route = groups.routeOf(call.request.groupId);
      if (route === undefined) return done(failed(notAvailable(failure ?? { error: 'unknown-topic' })));
      this.#leaders.withLeader({ topic: offsetsTopic, partition: route.partition }, attempt, (result) => {
        if (result.ok || !isLeaderFailure(result.error)) return done(result);
        done(failed(transient?.error === 'unstable-offset-commit' ? transient : notAvailable(transient ?? result.error)));
      });
    });
  }

  #commitHere({ groupId, offsets, producer }: CommitGroupOffsets, done: Done<undefined>): void {
    const topics = offsets.map(({ topic, partition, offset, leaderEpoch, metadata = '' }) => ({
      name: topic,
      topicId: undefined,
      partitions: [{ partition, offset, leaderEpoch, metadata }],
    }));
    const transaction = producer && ({ ...producer, transactionVersion: 2 } as const);
    const request = { groupId, memberId: '', generationId: -1, supportsGroupIdNotFound: true, topics, transaction };
    commitOffsets(this.#ports, request, (outcomes) => {
      const index = outcomes.findIndex(([error]) => error !== undefined);
      const [error, rejected] = [outcomes[index]?.[0], offsets[index]];
      if (error === undefined || rejected === undefined) done(ok(undefined));
      else done(failed(failureOf(error, `could not commit the offset of ${rejected.topic}-${rejected.partition}`)));
    });
  }

  #fetchHere({ groupId, topics }: FetchGroupOffsets, done: Done<readonly GroupOffset[]>): void {
    const wanted = topics && new Set(topics);
    fetchOffsets(this.#ports, { groupId, topics: undefined, requiresStable: true }, (fetched) => {
      if (!fetched.ok) return done(failed(failureOf(fetched.error.error, 'could not fetch the offsets')));
      const offsets: GroupOffset[] = [];
      for (const { name: topic, partitions } of fetched.value.filter(({ name }) => wanted?.has(name) ?? true)) {
        for (const { partition, committed, error } of partitions) {
          if (error !== undefined) return done(failed(failureOf(error, `could not fetch the offset of ${topic}-${partition}`)));
          if (committed === undefined) continue;
          offsets.push({
            topic,
            partition,
            offset: committed.offset,
            leaderEpoch: committed.leaderEpoch,
            metadata: committed.metadata,
          });
        }
      }
      done(withinLimit(offsets));
    });
  }
}

function withinLimit<T>(value: T): Result<T, Failure> {
  if (Buffer.byteLength(JSON.stringify(value)) <= jsonSizeMax) return ok(value);
  return failed({
    error: 'limit-exceeded',
    message: `the offsets take more than ${jsonSizeMax} bytes; use fewer topics at a time`,
  });
}

const groupFailures: Readonly<Partial<Record<NonNullable<PartitionError>, Required<Pick<Failure, 'error' | 'message'>>>>> = {
  'invalid-group-id': { error: 'invalid-request', message: 'the group ID is empty or too long' },
  'unknown-member-id': { error: 'invalid-request', message: 'the group has members; stop them or commit in a transaction' },
  'offset-metadata-too-large': { error: 'invalid-request', message: 'its metadata is longer than offset.metadata.max.bytes' },
  'invalid-commit-offset-size': { error: 'limit-exceeded', message: 'the group has too many offsets' },
  'policy-violation': { error: 'limit-exceeded', message: 'the coordinator is out of memory for groups; delete unused groups' },
};

function failureOf(error: NonNullable<PartitionError>, what: string): Failure {
  const known = Object.hasOwn(errors, error) ? (error as ErrorName) : 'internal';
  const { error: name, message } = groupFailures[error] ?? { error: known, message: errors[known].text };
  return { error: name, message: `${what}: ${message}` };
}

function notAvailable({ error, message = error }: Failure): Failure {
  return { error: 'coordinator-not-available', message: `the group coordinator is not available: ${message}` };
}
