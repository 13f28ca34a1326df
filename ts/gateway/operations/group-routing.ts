import { failed, ok, type Result } from '@millrace/common/result';
import { type ErrorName, errors, type Failure } from '@millrace/protocol/errors';
import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { isIsolated } from '../../model/cluster-health.js';
import type { ForwardedOperation, GroupCall, ListGroupsCall, OperationCall } from '../../model/groups/group-calls.js';
import type { GroupError } from '../../model/groups/group-errors.js';
import type { GroupOperations, GroupRejection, GroupResponse, ListedGroup } from '../../model/groups/group-requests.js';
import { isLeaderFailure, leaderWaitMs } from '../partitions/leader-waits.js';
import { type Leaders, remoteShard } from '../partitions/leaders.js';
import { callRemote } from '../partitions/remote-calls.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { mapBounded } from '../requests/map-bounded.js';
import { inRequest } from '../requests/queue.js';
import type { Groups } from './groups.js';
import { concatResults } from './partition-transactions.js';

/** The coordinator's errors that only Kafka's protocol has, and what WebSocket and REST clients get instead. */
const counterparts: Readonly<Partial<Record<GroupError | ErrorName, Required<Pick<Failure, 'error' | 'message'>>>>> = {
  'invalid-group-id': { error: 'invalid-request', message: 'the group ID is empty or too long' },
  'offset-metadata-too-large': { error: 'invalid-request', message: 'its metadata is longer than offset.metadata.max.bytes' },
  'invalid-commit-offset-size': { error: 'limit-exceeded', message: 'the group has too many offsets' },
  'policy-violation': { error: 'limit-exceeded', message: 'the coordinator is out of memory for groups; delete unused groups' },
  'illegal-generation': { error: 'stale-member-epoch', message: errors['stale-member-epoch'].text },
  'fenced-member-epoch': { error: 'unknown-member-id', message: 'the member was fenced and has lost its partitions; join again' },
};

/** Converts a coordinator's rejection. The coordinator's own message is kept if it sent one. */
export function groupFailure(rejection: {
  readonly error: GroupError | ErrorName;
  readonly message?: string | undefined;
}): Required<Pick<Failure, 'error' | 'message'>> {
  const known = Object.hasOwn(errors, rejection.error) ? (rejection.error as ErrorName) : undefined;
  const { error, message } = counterparts[rejection.error] ?? {
    error: known ?? 'internal',
    message: known === undefined ? `the group coordinator responded with ${rejection.error}` : errors[known].text,
  };
  return { error, message: rejection.message ?? message };
}

type Done<T> = (result: Result<T, Failure>) => void;

/** The most JSON in one request, so that it fits in a message between nodes. */
const requestSizeMax = 1 << 20;
/** Requests up to this size are bounded by the limits on their number. Larger ones share a memory budget. */
const smallRequestSizeMax = 8 << 10;
const largeRequestsSizeMax = 16 << 20;

/** A stopping node has just handed its coordinators over, and its members' last commits must reach the new ones. */
const drainWaitMs = 1_000;

const transientErrors: ReadonlySet<string> = new Set<Failure['error']>([
  'not-coordinator',
  'coordinator-not-available',
  'coordinator-load-in-progress',
  'unstable-offset-commit',
]);

const tooLarge: Failure = {
  error: 'limit-exceeded',
  message: `the request takes more than ${requestSizeMax} bytes; use fewer topics at a time`,
};
const busy: Failure = { error: 'overloaded', message: 'too many large group requests are in flight; retry shortly' };
const isolated: Failure = { error: 'coordinator-not-available', message: 'its node is cut off from the cluster' };

/**
 * Calls a group's coordinator on whichever node it runs, for WebSocket and REST clients and for share partitions. A call is
 * repeated for a few seconds while the coordinator moves or loads, so it may overtake another. Every callback may be called
 * synchronously.
 */
export class GroupRouting {
  readonly #leaders: Leaders;
  readonly #groups: Groups;
  /** Bytes of JSON in the large requests that have no response yet. */
  #largeRequestsSize = 0;

  constructor(leaders: Leaders, groups: Groups) {
    this.#leaders = leaders;
    this.#groups = groups;
  }

  /** Like `Groups.send`. Fails with `coordinator-not-available` if no coordinator has responded in time. */
  forward<V extends ForwardedOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    const call: OperationCall = { method: 'groupOperation', operation, request };
    this.follow<GroupResponse<V>>(
      call,
      (onResult) => this.serve(call, onResult as Done<unknown>),
      (result) => done(result.ok ? result.value : failed(rejectionOf(result.error))),
    );
  }

  /**
   * Lists the groups of the whole cluster, or those that read `topic`. Fails if any coordinator does, because its groups would
   * look deleted.
   */
  list(done: Done<readonly ListedGroup[]>, topic?: string): void {
    this.#list({ topic }, done);
  }

  /**
   * Whether some group is actively reading the topic, as `ListRequest.isActive` defines it. It resolves at the first such
   * group, so the failover of another coordinator does not delay it.
   */
  hasActiveGroup(topic: string): Promise<Result<boolean, Failure>> {
    return new Promise((resolve) =>
      this.#list(
        { topic, isActive: true },
        (all) => resolve(all.ok ? ok(false) : all),
        () => resolve(ok(true)),
      ),
    );
  }

  #list(filter: Omit<ListGroupsCall['request'], 'partition'>, done: Done<readonly ListedGroup[]>, onFound?: () => void): void {
    const listOne = (partition: number, onListed: Done<readonly ListedGroup[]>) => {
      const call: ListGroupsCall = { method: 'listGroups', request: { partition, ...filter } };
      const serveHere = (onResult: Done<readonly ListedGroup[]>) => this.serve(call, onResult as Done<unknown>);
      this.#followPartition(partition, call, serveHere, (listed) => {
        if (listed.ok && listed.value.length > 0) onFound?.();
        onListed(listed);
      });
    };
    const partitions = this.#leaders.routing.topic(offsetsTopic)?.partitions.map(({ partition }) => partition) ?? [];
    mapBounded(partitions, listOne, (results) => done(concatResults(results)));
  }

  /** Sends a call to the node that coordinates its group. `serveHere` makes an attempt if that is this node. */
  follow<T>(call: Exclude<GroupCall, ListGroupsCall>, serveHere: (done: Done<T>) => void, done: Done<T>): void {
    const size = Buffer.byteLength(JSON.stringify(call.request));
    const chargedSize = size > smallRequestSizeMax ? size : 0;
    if (size > requestSizeMax || this.#largeRequestsSize + chargedSize > largeRequestsSizeMax) {
      done(failed(size > requestSizeMax ? tooLarge : busy));
      return;
    }
    this.#largeRequestsSize += chargedSize;
    const onResult: Done<T> = inRequest((result) => {
      this.#largeRequestsSize -= chargedSize;
      done(result);
    });
    const resume = () => {
      const route = this.#groups.routeOf(call.request.groupId);
      if (route !== undefined) this.#followPartition(route.partition, call, serveHere, onResult);
      return route !== undefined;
    };
    this.#groups.prepare((failure) => {
      if (resume()) return;
      // If another node has just created the offsets topic, this one may not know of it yet.
      const onExpired = () => onResult(failed(notAvailable(failure ?? { error: 'unknown-topic' })));
      const waiter = { resume, limit: { waitMs: leaderWaitMs, size: 0, onExpired } };
      if (failure !== undefined || this.#leaders.reads.add(offsetsTopic, waiter) === undefined) onExpired();
    });
  }

  /** Makes one attempt with a coordinator of this node. */
  serve(call: OperationCall | ListGroupsCall, done: Done<unknown>): void {
    if (call.method === 'listGroups') {
      this.#groups.list({ ...call.request, states: [], types: [] }, (listed) =>
        done(listed.ok ? listed : failed(groupFailure(listed.error))),
      );
    } else if (call.operation === 'consumerHeartbeat' && isIsolated(this.#leaders.routing.view)) {
      // A heartbeat writes nothing, so a coordinator that has been replaced without knowing it would go on renewing a member's
      // right to its partitions, while its successor gives the partitions to another member.
      done(failed(isolated));
    } else {
      this.#groups.send(call.operation, call.request, (response) =>
        done(!response.ok && transientErrors.has(response.error.error) ? failed(groupFailure(response.error)) : ok(response)),
      );
    }
  }

  #followPartition<T>(partition: number, call: GroupCall, serveHere: (done: Done<T>) => void, done: Done<T>): void {
    /** Why the last attempt is repeated. To `withLeader` it looks like a partition without a leader. */
    let transient: Failure | undefined;
    const attempt = (routed: RoutedPartition, onResult: Done<T>) => {
      const onResponse: Done<T> = (response) => {
        transient = !response.ok && transientErrors.has(response.error.error) ? response.error : undefined;
        onResult(transient === undefined ? response : failed({ error: 'leader-not-available' }));
      };
      if (routed.route.shard === remoteShard) callRemote(routed, call, onResponse);
      else serveHere(onResponse);
    };
    this.#leaders.withLeader({ topic: offsetsTopic, partition, drainWaitMs }, attempt, (result) => {
      if (result.ok || !isLeaderFailure(result.error)) return done(result);
      done(failed(transient?.error === 'unstable-offset-commit' ? transient : notAvailable(transient ?? result.error)));
    });
  }
}

function notAvailable({ error, message = error }: Failure): Failure {
  return { error: 'coordinator-not-available', message: `the group coordinator is not available: ${message}` };
}

/** Describes a call that got no response from the coordinator. */
function rejectionOf({ error, message = error }: Failure): GroupRejection {
  return { error: error === 'limit-exceeded' ? 'policy-violation' : 'coordinator-not-available', message };
}
