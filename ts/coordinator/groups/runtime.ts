// The entry point of a group coordinator. It loads its partition of `__consumer_offsets` (replay.ts), and then passes each
// request to serving.ts. That applies the request to the group's state machine (machine/step.ts), appends the resulting records,
// and sends the response once they are durable.
//
// machine/ has classic groups and committed offsets. modern/ has the members of consumer groups and share groups
// (docs/internals/consumer-groups.md), and share/ has the progress of share groups (docs/internals/share-groups.md).

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import type { GroupCluster } from '../../model/groups/group-cluster.js';
import type { GroupError } from '../../model/groups/group-errors.js';
import type { CoordinatorLog, GroupCoordinator } from '../../model/groups/group-ports.js';
import type {
  GroupOperation,
  GroupOperations,
  GroupRejection,
  GroupRequest,
  GroupResponse,
  ListedGroup,
  ListRequest,
} from '../../model/groups/group-requests.js';
import { partitionOfGroup } from '../../model/groups/partition-of-group.js';
import type { DebugLog, Random } from '../../model/ports.js';
import { type GuardedPorts, Loader } from '../log/loader.js';
import { RequestTimeouts } from '../log/request-timeouts.js';
import type { RequestId } from './machine/group.js';
import type { DeletedTopic } from './machine/offsets.js';
import { nameLengthMax } from './machine/settings.js';
import type { CoordinatorCounters, GroupCounts } from './metrics.js';
import { Replay } from './replay.js';
import { type CommittedTopic, responseWhileLoading, Serving } from './serving.js';
import type { CoordinatorSettings } from './settings.js';

/**
 * Generates an ID for a member that joins without one: a UUID, after a classic member's instance or client ID. Returns an
 * empty string for any other request.
 */
function freshMemberId(request: GroupRequest, random: Random): string {
  if (request.operation === 'consumerHeartbeat' && request.memberId === '') return uuid(random.bytes(16));
  if (request.operation !== 'join' || request.memberId !== '') return '';
  return `${request.instanceId ?? request.clientId}-${uuid(random.bytes(16))}`;
}

/** Formats a random (version 4) UUID, which tools expect in a member ID. */
function uuid(bytes: Uint8Array): string {
  const marked = Uint8Array.from(bytes);
  marked[6] = ((marked[6] ?? 0) & 0x0f) | 0x40;
  marked[8] = ((marked[8] ?? 0) & 0x3f) | 0x80;
  const digits = Array.from(marked, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5');
}

export interface RuntimeOptions {
  /** The partition of `__consumer_offsets` to coordinate. `partitionsCount` is the topic's total. */
  readonly partition: number;
  readonly partitionsCount: number;
  /** Whether appends wait for other nodes, and may therefore never complete. */
  readonly isReplicated: boolean;
  readonly log: CoordinatorLog;
  readonly cluster: GroupCluster;
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: CoordinatorSettings;
  readonly counters: CoordinatorCounters;
  /** Receives a message for the operator that says why the partition is currently unavailable. */
  readonly onProblem: (problem: string) => void;
  readonly debug?: DebugLog;
}

type AnyResponse = GroupResponse | Result<readonly ListedGroup[], GroupRejection>;

interface PendingRequest {
  readonly operation: GroupOperation | 'list';
  readonly done: (response: AnyResponse) => void;
}

/** Operations that accept an empty group ID. Kafka allows this for clients that never join a group. */
const allowsEmptyGroupId: ReadonlySet<GroupOperation> = new Set(['commit', 'fetchOffsets', 'describe', 'deleteGroup']);

/** Operations whose response depends on other members and can take minutes. */
const waitsForOthers: ReadonlySet<PendingRequest['operation']> = new Set(['join', 'sync', 'awaitChange']);
const notCoordinator = failed<GroupRejection>({ error: 'not-coordinator' });

/**
 * The coordinator of all groups in one partition of `__consumer_offsets`.
 *
 * Runs on the thread of the shard that leads the partition. `ShardGroups` owns it for one leader epoch.
 */
export class GroupRuntime implements GroupCoordinator {
  readonly #options: RuntimeOptions;
  readonly #waiting = new Map<RequestId, PendingRequest>();
  readonly #timeouts: RequestTimeouts;
  /** Deleted topics, kept until the removal of their offsets is durable. */
  readonly #deletedTopics = new Set<DeletedTopic>();
  readonly #loader: Loader<Replay, Serving>;
  #lastRequestId: RequestId = 0;
  #isDraining = false;

  constructor(options: RuntimeOptions) {
    this.#options = options;
    this.#timeouts = new RequestTimeouts(options.clock, options.settings.replicationTimeoutMs, (id) => this.#onTimeout(id));
    const { log, clock, settings, counters, onProblem, partition } = options;
    this.#loader = new Loader({
      log,
      clock,
      settings,
      newReplay: () => new Replay(),
      serve: (replay, ports) => this.#serve(replay, ports),
      onException: () => counters.exceptions.add(),
      onServing: () => this.#forgetTopics(),
      onStopped: (error) => {
        for (const requestId of [...this.#waiting.keys()]) this.#respond(requestId, failed({ error }));
      },
      onFailure: (description) => {
        counters.failures.add();
        onProblem(`the group coordinator for partition ${partition} ${description}`);
      },
    });
  }

  get isServing(): boolean {
    return this.#loader.serving !== undefined;
  }

  /** See `Serving.addTo`. */
  addTo(counts: GroupCounts): void {
    this.#loader.serving?.addTo(counts);
  }

  /** See `Serving.commits`. */
  commits(): Iterable<CommittedTopic> {
    return this.#loader.serving?.commits() ?? [];
  }

  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    const tagged = { ...request, operation } as GroupRequest;
    const { serving } = this.#loader;
    const error = this.#rejectionFor(tagged);
    if (error === 'coordinator-load-in-progress') deliver(done, responseWhileLoading(operation));
    else if (error !== undefined || serving === undefined) deliver(done, failed({ error: error ?? 'not-coordinator' }));
    else {
      const requestId = this.#register(operation, done as PendingRequest['done']);
      this.#guard(requestId, tagged, () => serving.request(requestId, tagged, freshMemberId(tagged, this.#options.random)));
    }
  }

  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void {
    const { serving } = this.#loader;
    if (serving === undefined) {
      deliver(done, failed({ error: this.#loader.unavailable ?? 'not-coordinator' }));
      return;
    }
    const requestId = this.#register('list', done as PendingRequest['done']);
    this.#loader.guard(() => serving.list(request, (groups) => this.#respond(requestId, ok(groups))));
  }

  /** The request that caused an exception gets a non-retriable error, because a retry would cause another reload. */
  #guard(requestId: RequestId, request: GroupRequest, handle: () => void): void {
    this.#loader.guard(handle, () => {
      this.#respond(requestId, failed({ error: 'unknown-server-error' }));
      return describeRequest(request);
    });
  }

  #register(operation: PendingRequest['operation'], done: PendingRequest['done']): RequestId {
    this.#lastRequestId += 1;
    this.#waiting.set(this.#lastRequestId, { operation, done });
    if (this.#options.isReplicated && !waitsForOthers.has(operation)) this.#timeouts.add(this.#lastRequestId);
    return this.#lastRequestId;
  }

  /**
   * Sends the client to look for its coordinator again, because this node may be cut off from the others. The request still
   * counts as pending, since its records are still in flight.
   */
  #onTimeout(requestId: RequestId): void {
    const waiting = this.#waiting.get(requestId);
    if (waiting === undefined) return;
    this.#waiting.set(requestId, { ...waiting, done: () => undefined });
    deliver(waiting.done, failed({ error: 'coordinator-not-available' }));
  }

  /** Removes a deleted topic's offsets, which would otherwise misposition consumers of a new topic with the same name. */
  forgetTopic(topic: string, topicId: TopicId): void {
    this.#deletedTopics.add({ topic, topicId });
    this.#loader.guard(() => this.#forgetTopics());
  }

  /** Prepares for shutdown. Requests that wait for other members fail from now on, but offset commits are still accepted. */
  drain(): void {
    this.#isDraining = true;
    for (const [requestId, { operation }] of [...this.#waiting])
      if (waitsForOthers.has(operation)) this.#respond(requestId, notCoordinator);
  }

  /** Called when another node becomes leader of the partition, or this node stops. */
  close(): void {
    this.#loader.close();
    this.#timeouts.close();
  }

  #rejectionFor(request: GroupRequest): GroupError | undefined {
    const { groupId, operation } = request;
    const { partition, partitionsCount, settings } = this.#options;
    if (groupId.length > nameLengthMax || (groupId === '' && !allowsEmptyGroupId.has(operation))) return 'invalid-group-id';
    if (partitionOfGroup(groupId, partitionsCount) !== partition) return 'not-coordinator';
    if (this.#isDraining && waitsForOthers.has(operation)) return 'not-coordinator';
    // A coordinator that is not serving must never respond with "no committed offset": a consumer would reset its position.
    return this.#loader.unavailable ?? (this.#waiting.size >= settings.requestsMax ? 'coordinator-not-available' : undefined);
  }

  #serve(replay: Replay, ports: GuardedPorts): Serving {
    const { isReplicated, cluster, settings, counters, debug } = this.#options;
    counters.loads.add();
    return new Serving(
      {
        ...ports,
        isReplicated,
        cluster,
        settings,
        counters,
        onNote: (group, note) => debug?.debug({ group }, note),
        onReply: (requestId, response) => this.#respond(requestId, response),
        onFailure: (failure) => this.#loader.backOff(failure),
      },
      replay,
    );
  }

  #forgetTopics(): void {
    for (const deleted of [...this.#deletedTopics])
      this.#loader.serving?.forgetTopic(deleted, () => void this.#deletedTopics.delete(deleted));
  }

  #respond(requestId: RequestId, response: AnyResponse): void {
    const waiting = this.#waiting.get(requestId);
    this.#waiting.delete(requestId);
    this.#timeouts.remove(requestId);
    if (waiting !== undefined) deliver(waiting.done, response);
  }
}

function describeRequest(request: GroupRequest): string {
  const host = 'clientHost' in request ? ` from ${request.clientHost}` : '';
  const principal = 'principal' in request && request.principal !== undefined ? ` as ${request.principal.name}` : '';
  return `the request "${request.operation}" for group ${JSON.stringify(request.groupId.slice(0, 200))}${host}${principal}`;
}

/** Calls back asynchronously, so never before the requesting call has returned. */
function deliver<T>(done: (response: T) => void, response: T): void {
  queueMicrotask(() => done(response));
}
