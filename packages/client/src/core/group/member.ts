// The protocol side of a consumer group member: joining, heartbeats and leaving. `Ownership` (ownership.ts) creates one member
// for each join, and applies the assignments that it receives. The client talks only to the node that it is connected to. That
// node relays to the group's coordinator, and reminds the client when a heartbeat is due.
//
// A member must stop working before the coordinator can give its partitions to another, so it keeps a *lease*. Say it sends a
// heartbeat at 12:00:00, and the response at 12:00:02 grants 10 s. The lease ends at 12:00:10, and unless it is renewed, the
// member ends itself then. A request server sets `outlivesLease`, because its handlers may run on after it has lost its
// partitions.
//
// A *handover* is the release of partitions in a rebalance. A *move* carries the membership to another node without a rebalance,
// after the present node has announced its shutdown with a *goodbye*.

import type { ClientMessage, GroupAssignment, MovedMember, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { timerMsMax } from '../arguments.js';
import type { Body, Reply } from '../connection/connection.js';
import { type Context, withRetries } from '../context.js';
import { connectionLost, fromWireError, type MillraceError, TimeoutError, toMillraceError } from '../errors.js';
import type { GroupSettings } from './options.js';

export interface MemberListener {
  onAssignment(assignment: GroupAssignment): void;
  /** The node is shutting down. It keeps the connection until the returned promise resolves, or for about three seconds. */
  onGoodbye(): Promise<unknown>;
  /** Called synchronously, once. All partitions may have another owner from now on. */
  onEnd(reason: MillraceError): void;
}

/** The time for callbacks and the last commit, after a member has stopped waiting for its handlers. */
const handoverMs = 5_000;
const retryTimeoutMs = 30_000;

/**
 * One membership in a group, from its join to its end. A consumer that joins again is a new member. A membership ends with
 * its connection, unless it has left that with `move`.
 *
 * The lease is the time during which the coordinator cannot have expired the member. It counts from when the last confirmed
 * heartbeat was sent, because the coordinator's session timer started later than that.
 */
export class Member {
  readonly id: string;
  /** The member epoch of the latest assignment. */
  epoch = 0;
  readonly #ended = Promise.withResolvers<MillraceError>();
  #endReason: MillraceError | undefined;
  readonly #context: Context;
  readonly #settings: GroupSettings;
  readonly #listener: MemberListener;
  readonly #stopListening: () => void;
  readonly #createdAt: { readonly monotonicMs: number; readonly wallMs: number };
  #acknowledgedSequence = 0;
  /** In the time of `#now`. Undefined until the join is confirmed. */
  #leaseEnd: number | undefined;
  #leaseMs = 0;
  /** When the last request was sent that renews the lease. */
  #renewingAt = 0;
  #confirming: Promise<void> | undefined;
  /** The times by which the handovers in progress must be complete. */
  readonly #deadlines = new Set<{ readonly at: number }>();
  /** The earliest of the lease's end and the deadlines. */
  #expiresAt = Number.POSITIVE_INFINITY;
  #cancelTimer: () => void = () => undefined;
  #joining: Promise<unknown> = Promise.resolve();
  #moving: Promise<void> | undefined;
  /**
   * True during a move, from leaving the old node until the join at the next. A lost connection then does not end the membership,
   * because no node would report the member as gone.
   */
  #isBetweenNodes = false;

  constructor(context: Context, settings: GroupSettings, listener: MemberListener) {
    const { connection, clock, random } = context;
    this.id = [0, 1, 2].map(() => Math.floor(random() * 36 ** 8).toString(36)).join('-');
    this.#context = context;
    this.#settings = settings;
    this.#listener = listener;
    this.#createdAt = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
    this.#stopListening = connection.listen({
      onNotification: (message) => this.#handleNotification(message),
      onGoodbye: () => listener.onGoodbye(),
      onLost: () => this.#isBetweenNodes || this.end(connectionLost(connection.lastFailure)),
    });
    this.#join().catch((error: unknown) => this.end(toMillraceError(error)));
  }

  /** Resolves with the reason when the membership ends. */
  get ended(): Promise<MillraceError> {
    return this.#ended.promise;
  }

  get hasJoined(): boolean {
    return this.#leaseEnd !== undefined;
  }

  get hasEnded(): boolean {
    return this.#endReason !== undefined;
  }

  /** Set from `move` until the member has arrived on the next connection, or has ended. */
  get moving(): Promise<void> | undefined {
    return this.#moving;
  }

  /** Takes the membership to the next connection. Resolves once the present one is no longer needed. */
  async move(): Promise<void> {
    await this.#joining;
    if (this.hasEnded || this.#isBetweenNodes) return;
    const leaveGroup = { groupId: this.#settings.group, memberId: this.id, isMoving: true };
    const left = this.#context.connection.requestUntilLost({ leaveGroup }, 'leaveGroup');
    const moving = Promise.race([left.then(({ moved }) => this.#arrive(moved)), this.ended])
      .catch((error: unknown) => this.end(toMillraceError(error)))
      .then(() => {
        if (this.#moving === moving) this.#moving = undefined;
      });
    this.#moving = moving;
    await left.catch(() => undefined);
  }

  #arrive(moved: MovedMember | null): Promise<void> {
    this.#isBetweenNodes = true;
    const join = async () => {
      await this.#context.connection.opened(retryTimeoutMs);
      if (this.#endReason !== undefined) throw this.#endReason;
      this.#isBetweenNodes = false;
      await this.#join(moved, ({ code }) => {
        this.#isBetweenNodes = code === 'coordinator-not-available' || code === 'shutting-down';
      });
    };
    // The lease limits the attempts.
    return withRetries(
      this.#context,
      timerMsMax,
      join,
      () => this.#isBetweenNodes && !this.hasEnded && !this.#context.connection.isClosed,
    );
  }

  /**
   * Ends the membership if its lease or a handover's deadline has passed. Call it before starting any work, because timers fire
   * late after a pause of the process.
   */
  checkLease(): void {
    if (this.#now() < this.#expiresAt) return;
    const cause = this.#expiresAt === this.#leaseEnd ? 'no heartbeat was confirmed' : 'its partitions were not handed over';
    this.end(new TimeoutError('timed-out', `the member of group '${this.#settings.group}' expired: ${cause} in time`, true));
  }

  /**
   * Sends a heartbeat if one is overdue. The node's reminder arrives late if handlers block the event loop, or the link is slow.
   */
  keepAlive(): void {
    if (this.hasJoined && this.#now() - this.#renewingAt > this.#leaseMs / 3) this.#heartbeat().catch(() => undefined);
  }

  /**
   * If no more than `fraction` of the lease is left, returns a promise that resolves once it is renewed or the membership has
   * ended.
   */
  renewLeaseBelow(fraction: number): Promise<void> | undefined {
    if (this.hasEnded || (this.#leaseEnd ?? Number.POSITIVE_INFINITY) - this.#now() > fraction * this.#leaseMs) return undefined;
    this.#confirming ??= Promise.race([this.withRetries(() => this.#heartbeat()), this.ended])
      .catch((error: unknown) => this.end(toMillraceError(error)))
      .then(() => {
        this.#confirming = undefined;
      });
    return this.#confirming;
  }

  /**
   * For requests that the coordinator also counts as heartbeats. Call this just before sending one. If the response confirms the
   * membership, call the returned function, which renews the lease from the time of sending.
   */
  prepareRenewal(): () => void {
    const sentAt = this.#now();
    return () => this.#renew(sentAt, this.#leaseMs);
  }

  /** Runs a handover that waits up to `timeoutMs` for handlers. Ends the membership if it takes much longer. */
  async handOver(timeoutMs: number, work: () => Promise<unknown>): Promise<void> {
    const deadline = { at: this.#now() + timeoutMs + handoverMs };
    this.#deadlines.add(deadline);
    this.#scheduleExpiry();
    await work().catch((error: unknown) => this.end(toMillraceError(error)));
    this.#deadlines.delete(deadline);
    this.#scheduleExpiry();
  }

  /** Tells the group that the partitions revoked by the assignments up to `sequence` are free. */
  acknowledge(sequence: number): Promise<void> {
    this.#acknowledgedSequence = sequence;
    return this.withRetries(() => this.#heartbeat());
  }

  /** Repeats `attempt` after retriable errors, for as long as the membership lasts and at most 30 s. */
  withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    const isRetriable = ({ retriable, code }: MillraceError) => !this.hasEnded && (retriable || code === 'stale-member-epoch');
    return withRetries(this.#context, retryTimeoutMs, attempt, isRetriable);
  }

  /** Sends a request on the member's connection. */
  async request<Name extends Body>(body: Draft<ClientMessage>, name: Name): Promise<Reply<Name>> {
    while (this.#moving !== undefined) await this.#moving;
    if (this.#endReason !== undefined) throw this.#endReason;
    try {
      return await this.#context.connection.requestUntilLost(body, name);
    } catch (thrown) {
      const error = toMillraceError(thrown);
      if (error.code === 'unknown-member-id' || error.code === 'fenced-instance-id') this.end(error);
      throw error;
    }
  }

  /** Ends the membership on this side. The group learns of it from `leave`. */
  end(reason: MillraceError): void {
    if (this.hasEnded) return;
    this.#endReason = reason;
    this.#cancelTimer();
    this.#stopListening();
    this.#listener.onEnd(reason);
    this.#context.observe('group.end', { group: this.#settings.group, memberId: this.id, reason: reason.reason });
    this.#ended.resolve(reason);
  }

  /** Frees the partitions of a member that has ended. It also works on a later connection, and can be repeated. */
  leave(): Promise<unknown> {
    const { group: groupId, groupInstanceId: instanceId } = this.#settings;
    return this.#context.connection.requestUntilLost({ leaveGroup: { groupId, memberId: this.id, instanceId } }, 'leaveGroup');
  }

  async #join(moved: MovedMember | null = null, onFailed?: (error: MillraceError) => void): Promise<void> {
    const { group, groupInstanceId: instanceId, topics, pattern, assignor } = this.#settings;
    // The member stops waiting for its handlers after the rebalance timeout, and then still has to commit.
    const rebalanceTimeoutMs = Math.ceil(this.#settings.rebalanceTimeoutMs + handoverMs);
    const sessionTimeoutMs = Math.ceil(this.#settings.sessionTimeoutMs ?? 0);
    const joinGroup = {
      groupId: group,
      memberId: this.id,
      instanceId,
      topics,
      pattern,
      assignor,
      rebalanceTimeoutMs,
      sessionTimeoutMs,
      moved,
    };
    const sentAt = this.#now();
    // The lease must be known before the first assignment, which can be the very next message.
    const joined = this.#context.connection.request({ joinGroup }, 'joinGroup', undefined, ({ leaseMs }) =>
      this.#renew(sentAt, leaseMs),
    );
    this.#joining = joined.catch((error: unknown) => onFailed?.(toMillraceError(error)));
    await joined;
    if (moved === null) this.#context.observe('group.join', { group, memberId: this.id });
  }

  async #heartbeat(): Promise<void> {
    const sentAt = this.#now();
    this.#renewingAt = sentAt;
    const groupHeartbeat = { memberId: this.id, acknowledgedSequence: this.#acknowledgedSequence };
    this.#renew(sentAt, (await this.request({ groupHeartbeat }, 'groupHeartbeat')).leaseMs);
  }

  #renew(sentAt: number, leaseMs: number): void {
    this.#leaseEnd = Math.max(this.#leaseEnd ?? 0, sentAt + leaseMs);
    this.#leaseMs = leaseMs;
    this.#renewingAt = Math.max(this.#renewingAt, sentAt);
    this.#scheduleExpiry();
  }

  #scheduleExpiry(): void {
    this.#cancelTimer();
    const leaseEnd = this.#settings.outlivesLease ? undefined : this.#leaseEnd;
    this.#expiresAt = Math.min(leaseEnd ?? Number.POSITIVE_INFINITY, ...[...this.#deadlines].map(({ at }) => at));
    if (this.hasEnded || this.#expiresAt === Number.POSITIVE_INFINITY) return;
    this.#cancelTimer = this.#context.clock.after(Math.max(0, this.#expiresAt - this.#now()), () => {
      this.checkLease();
      this.#scheduleExpiry();
    });
  }

  #handleNotification(message: ServerMessage): void {
    if (message.body === 'groupAssignment' && message.groupAssignment.memberId === this.id) {
      this.epoch = message.groupAssignment.memberEpoch;
      this.#listener.onAssignment(message.groupAssignment);
    } else if (message.body === 'groupHeartbeatDue' && message.groupHeartbeatDue.memberId === this.id) {
      // The node asks again after a failure, and the lease ends if none succeeds.
      this.#heartbeat().catch(() => undefined);
    } else if (message.body === 'groupMemberEnded' && message.groupMemberEnded.memberId === this.id) {
      const { error } = message.groupMemberEnded;
      this.end(error === null ? connectionLost('the node ended the membership') : fromWireError(error));
    }
  }

  /**
   * Milliseconds since this member was created, by the monotonic clock or the wall clock, whichever has advanced more. The
   * monotonic clock can stop while the machine sleeps, but the coordinator's session timer keeps running.
   */
  #now(): number {
    const { clock } = this.#context;
    return Math.max(clock.monotonicMs() - this.#createdAt.monotonicMs, clock.wallMs() - this.#createdAt.wallMs);
  }
}
