import type { Failure } from '../model/errors.js';
import type { GroupError } from '../model/group-errors.js';
import type { CoordinatorLog, GroupCoordinator } from '../model/group-ports.js';
import type {
  GroupOperation,
  GroupOperations,
  GroupRejection,
  GroupRequest,
  GroupResponse,
  ListedGroup,
  ListRequest,
} from '../model/group-requests.js';
import type { TopicId } from '../model/ids.js';
import { partitionOfGroup } from '../model/partition-of-group.js';
import type { Clock, DebugLog, Random } from '../model/ports.js';
import { failed, ok, type Result } from '../model/result.js';
import type { CoordinatorCounters } from './counters.js';
import type { RequestId } from './group/group.js';
import type { DeletedTopic } from './group/offsets.js';
import { nameLengthMax } from './group/settings.js';
import { freshMemberId } from './member-id.js';
import { Replay } from './replay.js';
import { RequestTimeouts } from './request-timeouts.js';
import { type CommittedTopic, Serving } from './serving.js';
import type { CoordinatorSettings } from './settings.js';
import { responseWhileLoading } from './while-loading.js';

export interface RuntimeOptions {
  /** The partition of `__consumer_offsets` to coordinate. `partitionsCount` is the topic's total. */
  readonly partition: number;
  readonly partitionsCount: number;
  /** Whether appends wait for other nodes, and may therefore never complete. */
  readonly isReplicated: boolean;
  readonly log: CoordinatorLog;
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: CoordinatorSettings;
  readonly counters: CoordinatorCounters;
  /** Receives a message for the operator that says why the partition is currently unavailable. */
  readonly onProblem: (problem: string) => void;
  readonly debug?: DebugLog;
}

type Phase =
  | { readonly name: 'loading' }
  | { readonly name: 'serving'; readonly serving: Serving }
  | { readonly name: 'backoff'; readonly error: GroupError; readonly cancel: () => void }
  | { readonly name: 'closed' };

type AnyResponse = GroupResponse | Result<readonly ListedGroup[], GroupRejection>;

interface PendingRequest {
  readonly operation: GroupOperation | 'list';
  readonly done: (response: AnyResponse) => void;
}

/** Operations that accept an empty group ID. Kafka allows this for clients that never join a group. */
const allowsEmptyGroupId: ReadonlySet<GroupOperation> = new Set(['commit', 'fetchOffsets', 'describe', 'deleteGroup']);

/** Operations whose response depends on other members and can take minutes. */
const waitsForOthers: ReadonlySet<PendingRequest['operation']> = new Set(['join', 'sync']);
/** Failures after which the view change that closes this coordinator is already on its way. */
const leadershipErrors: ReadonlySet<Failure['error']> = new Set(['not-leader', 'leader-changed']);
/** Failures that end as soon as other nodes return, so that a long backoff would only prolong the outage. */
const replicationErrors: ReadonlySet<Failure['error']> = new Set([
  'not-enough-replicas',
  'not-enough-replicas-after-append',
  'timed-out',
]);
const notCoordinator = failed<GroupRejection>({ error: 'not-coordinator' });

/**
 * The coordinator of all groups in one partition of `__consumer_offsets`.
 *
 * When an append fails, all pending requests fail with `coordinator-not-available`, all groups are dropped, and the log is
 * reloaded after a backoff. Nothing is rolled back in memory, because a failed append may still be in the log after the
 * next start, and only the log can tell. If the append failed because this node no longer leads the partition, the error
 * is `not-coordinator` instead.
 *
 * Runs on the thread of the shard that leads the partition. `ShardGroups` owns it for one leader epoch.
 */
export class GroupRuntime implements GroupCoordinator {
  readonly #options: RuntimeOptions;
  readonly #waiting = new Map<RequestId, PendingRequest>();
  readonly #timeouts: RequestTimeouts;
  /** Deleted topics, kept until the removal of their offsets is durable. */
  readonly #deletedTopics = new Set<DeletedTopic>();
  #phase: Phase = { name: 'loading' };
  #lastRequestId: RequestId = 0;
  /** The start time of the last backoff. The next field is its duration. */
  #backoffStartedMs = Number.NEGATIVE_INFINITY;
  #backoffMs = 0;
  #isDraining = false;

  constructor(options: RuntimeOptions) {
    this.#options = options;
    this.#timeouts = new RequestTimeouts(options.clock, options.settings.replicationTimeoutMs, (id) => this.#onTimeout(id));
    this.#load();
  }

  get isServing(): boolean {
    return this.#phase.name === 'serving';
  }

  get groupsCount(): number {
    return this.#phase.name === 'serving' ? this.#phase.serving.groupsCount : 0;
  }

  get membersCount(): number {
    return this.#phase.name === 'serving' ? this.#phase.serving.membersCount : 0;
  }

  /** See `Serving.commits`. */
  commits(): Iterable<CommittedTopic> {
    return this.#phase.name === 'serving' ? this.#phase.serving.commits() : [];
  }

  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    const tagged = { operation, ...request } as GroupRequest;
    const phase = this.#phase;
    const error = this.#rejectionFor(tagged);
    if (error === 'coordinator-load-in-progress') deliver(done, responseWhileLoading(operation));
    else if (error !== undefined || phase.name !== 'serving') deliver(done, failed({ error: error ?? 'not-coordinator' }));
    else {
      const requestId = this.#register(operation, done as PendingRequest['done']);
      phase.serving.request(requestId, tagged, freshMemberId(tagged, this.#options.random));
    }
  }

  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void {
    const phase = this.#phase;
    if (phase.name !== 'serving') {
      deliver(done, failed({ error: this.#unavailableError() ?? 'not-coordinator' }));
      return;
    }
    const requestId = this.#register('list', done as PendingRequest['done']);
    phase.serving.list(request, (groups) => this.#respond(requestId, ok(groups)));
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
    this.#deletedTopics.add({ topic, topicId, deletedAtMs: this.#options.clock.wallMs() });
    this.#forgetTopics();
  }

  /** Prepares for shutdown. Join and sync requests fail from now on, but offset commits are still accepted. */
  drain(): void {
    this.#isDraining = true;
    for (const [requestId, { operation }] of [...this.#waiting])
      if (waitsForOthers.has(operation)) this.#respond(requestId, notCoordinator);
  }

  /** Called when another node becomes leader of the partition, or this node stops. */
  close(): void {
    if (this.#phase.name === 'backoff') this.#phase.cancel();
    this.#transitionTo({ name: 'closed' }, 'not-coordinator');
    this.#timeouts.close();
  }

  #rejectionFor(request: GroupRequest): GroupError | undefined {
    const { groupId, operation } = request;
    const { partition, partitionsCount, settings } = this.#options;
    if (groupId.length > nameLengthMax || (groupId === '' && !allowsEmptyGroupId.has(operation))) return 'invalid-group-id';
    if (partitionOfGroup(groupId, partitionsCount) !== partition) return 'not-coordinator';
    if (this.#isDraining && waitsForOthers.has(operation)) return 'not-coordinator';
    return this.#unavailableError() ?? (this.#waiting.size >= settings.requestsMax ? 'coordinator-not-available' : undefined);
  }

  /**
   * Returns the error for a coordinator that is not serving. It must never respond with "no committed offset" instead,
   * because a consumer would then reset its position.
   */
  #unavailableError(): GroupError | undefined {
    switch (this.#phase.name) {
      case 'loading':
        return 'coordinator-load-in-progress';
      case 'backoff':
        return this.#phase.error;
      case 'closed':
        return 'not-coordinator';
      case 'serving':
        return undefined;
    }
  }

  #load(): void {
    const phase: Phase = { name: 'loading' };
    this.#phase = phase;
    const replay = new Replay();
    const isCurrent = () => this.#phase === phase;
    this.#options.log.load(
      (records) => {
        if (isCurrent()) replay.applyAll(records);
      },
      (result) => {
        if (!isCurrent()) return;
        if (!result.ok) this.#backOff(result.error);
        else if (replay.problem !== undefined) this.#backOff({ error: 'corrupt-log', message: replay.problem });
        else this.#serve(replay);
      },
    );
  }

  #serve(replay: Replay): void {
    const { log, clock, settings, counters, debug } = this.#options;
    counters.loads.add();
    const serving = new Serving(
      {
        log,
        clock,
        settings,
        counters,
        onNote: (group, note) => debug?.debug({ group }, note),
        onReply: (requestId, response) => this.#respond(requestId, response),
        onFailure: (failure) => this.#backOff(failure),
      },
      replay,
    );
    this.#phase = { name: 'serving', serving };
    this.#forgetTopics();
  }

  #forgetTopics(): void {
    if (this.#phase.name !== 'serving') return;
    for (const deleted of [...this.#deletedTopics])
      this.#phase.serving.forgetTopic(deleted, () => void this.#deletedTopics.delete(deleted));
  }

  #backOff({ error, message = error }: Failure): void {
    const { clock, counters, onProblem, partition } = this.#options;
    this.#backoffMs = this.#nextBackoffMs(clock.monotonicMs(), error);
    this.#backoffStartedMs = clock.monotonicMs();
    const cancel = clock.after(this.#backoffMs, () => this.#load());
    const isDeposed = leadershipErrors.has(error);
    const groupError = isDeposed ? 'not-coordinator' : 'coordinator-not-available';
    this.#transitionTo({ name: 'backoff', error: groupError, cancel }, groupError);
    if (isDeposed) return;
    counters.failures.add();
    const seconds = Math.ceil(this.#backoffMs / 1000);
    onProblem(`the group coordinator for partition ${partition} failed and will reload in ${seconds} s: ${message}`);
  }

  /** Backs off exponentially on repeated failures, because the disk may keep rejecting appends and each reload can be long. */
  #nextBackoffMs(nowMs: number, error: Failure['error']): number {
    const { reloadDelayMs, reloadDelayMsMax } = this.#options.settings;
    const isSoon = nowMs - this.#backoffStartedMs < 3 * this.#backoffMs;
    const delayMsMax = replicationErrors.has(error) ? 2 * reloadDelayMs : reloadDelayMsMax;
    return isSoon ? Math.min(2 * this.#backoffMs, delayMsMax) : reloadDelayMs;
  }

  #transitionTo(phase: Phase, error: GroupError): void {
    if (this.#phase.name === 'serving') this.#phase.serving.close();
    this.#phase = phase;
    for (const requestId of [...this.#waiting.keys()]) this.#respond(requestId, failed({ error }));
  }

  #respond(requestId: RequestId, response: AnyResponse): void {
    const waiting = this.#waiting.get(requestId);
    this.#waiting.delete(requestId);
    this.#timeouts.remove(requestId);
    if (waiting !== undefined) deliver(waiting.done, response);
  }
}

/** Calls back asynchronously, so never before the requesting call has returned. */
function deliver<T>(done: (response: T) => void, response: T): void {
  queueMicrotask(() => done(response));
}
