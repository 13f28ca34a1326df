// One member of a consumer group whose client is connected over WebSocket. The coordinator sees an ordinary KIP-848 member.
// Each heartbeat that it confirms gives the client a *lease*: a time for which the client may go on processing its partitions.
//
//                              the client leaves or closes its connection
//                          ┌───────────────────────────────────────────────┐
//           the join       │     the member is          the client is      ▼
//           succeeds       │     removed                known to stop
//   joining ────────► active ───────────────► ended ─────────────────► leaving
//
//   joining  The first heartbeat is in flight. If it fails, the member moves on to `leaving`.
//   active   Exactly one heartbeat or long poll is in flight to the coordinator, or a retry is scheduled.
//   ended    This node has removed the member, because of a timeout, a lost permission or an error from the coordinator. The
//            client may not know that yet and may still be processing records, so the member keeps its partitions.
//   leaving  The client has left or closed its connection, or its lease has run out. Only now is the coordinator asked to
//            give the partitions to other members.
//
// A member can also move to another connection. It then goes to `leaving` without telling the coordinator, and the next node
// continues with its ID and epoch. That is safe only because this node has promised never to send its leave.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import {
  type ConsumerHeartbeat,
  type HeartbeatResult,
  type MemberTiming,
  memberEpochs,
  memberTiming,
  type NamedPartitions,
} from '../../model/groups/group-members.js';
import type { GroupResponse } from '../../model/groups/group-requests.js';
import { type GroupRouting, groupFailure } from '../operations/group-routing.js';
import { type Leave, leaveGroup } from '../operations/leave-group.js';
import type { Deadline, Deadlines } from '../requests/deadlines.js';
import { type MemberAssignment, type MovedMember, Ownership } from './ownership.js';

export interface Join extends Omit<ConsumerHeartbeat, 'memberEpoch' | 'owned' | 'rebalanceTimeoutMs' | 'topics'> {
  readonly topics: readonly string[];
  readonly rebalanceTimeoutMs: number;
  readonly moved?: MovedMember | undefined;
}

export type MemberEvent =
  | { readonly kind: 'assigned'; readonly assignment: MemberAssignment }
  | { readonly kind: 'heartbeat-due' }
  | { readonly kind: 'ended'; readonly failure: Failure };

/** Receives the length of the client's lease, which counts from when the client sent its request. */
export type OnConfirmed = (leaseMs: Result<number, Failure>) => void;

export interface MemberPorts {
  readonly groupRouting: Pick<GroupRouting, 'forward'>;
  readonly deadlines: Deadlines;
  readonly clock: Clock;
  /** Leaves out the topics that the client may not describe. The coordinator may learn of a revocation later than this node. */
  visiblePartOf(assignment: readonly NamedPartitions[]): readonly NamedPartitions[];
  onEvent(event: MemberEvent): void;
  /** Called once, when the member has left or has given up trying. */
  onGone(): void;
}

const never = Number.POSITIVE_INFINITY;
const retryMs = 100;
const pollMs = 45_000;
/**
 * The part of the session timeout that a client gets as its lease. The rest allows for clock drift, and for the seconds in
 * which a coordinator that is cut off still confirms heartbeats although it has a successor.
 */
const leaseFraction = 0.9;
/**
 * The coordinator would hand over a slow member's partitions even if the client never received the revocation and still had a
 * lease. So the coordinator is given the largest possible rebalance timeout, and this class enforces the one that the client
 * asked for.
 */
const coordinatorRebalanceTimeoutMs = 2 ** 31 - 1;

export const notMember: Failure = { error: 'unknown-member-id' };

export class Member {
  readonly #join: Join;
  readonly #ports: MemberPorts;
  readonly #ownership: Ownership;
  readonly #hasMoved: boolean;
  #phase: 'joining' | 'active' | 'ended' | 'leaving' = 'joining';
  #timing: MemberTiming = { sessionTimeoutMs: 0, heartbeatIntervalMs: 0 };
  /** The client's requests that await confirmation, oldest first. Only a heartbeat that was sent after one confirms it. */
  #unconfirmed: OnConfirmed[] = [];
  /** The latest call to the coordinator. The responses to earlier ones are ignored, so a heartbeat can replace a long poll. */
  #call: { readonly kind: 'heartbeat' | 'poll' } | undefined;
  /** The action to take after the join completes, if the client disconnected during the join. */
  #afterJoin: (() => void) | undefined;
  #lastHeartbeatMs: number;
  #heartbeatDueAtMs = never;
  #retryAtMs = never;
  #timer: (Deadline & { tick: number }) | undefined;

  constructor({ moved, ...join }: Join, ports: MemberPorts) {
    this.#ownership = new Ownership(moved, ports.clock.monotonicMs());
    this.#hasMoved = moved !== undefined;
    this.#join = join;
    this.#ports = ports;
    this.#lastHeartbeatMs = ports.clock.monotonicMs();
  }

  get groupId(): string {
    return this.#join.groupId;
  }

  /** Joins the group. `done` is called before the first event. */
  start(done: OnConfirmed): void {
    this.#unconfirmed.push(done);
    this.#sendHeartbeat();
  }

  /** Handles the client's heartbeat. */
  heartbeat(acknowledgedSequence: number, done: OnConfirmed): void {
    const rejection = this.#rejectionOf(acknowledgedSequence);
    if (rejection !== undefined) {
      done(failed(rejection));
      return;
    }
    this.#lastHeartbeatMs = this.#ports.clock.monotonicMs();
    this.#heartbeatDueAtMs = this.#lastHeartbeatMs + this.#timing.heartbeatIntervalMs;
    this.#ownership.acknowledge(acknowledgedSequence);
    this.#unconfirmed.push(done);
    if (this.#call?.kind !== 'heartbeat') this.#sendHeartbeat();
  }

  /**
   * Counts another request as a heartbeat, because it has renewed the session at the coordinator. Returns false if the member has
   * ended.
   */
  noteRenewal(receivedMs: number): boolean {
    if (this.#phase !== 'active') return false;
    this.#lastHeartbeatMs = Math.max(this.#lastHeartbeatMs, receivedMs);
    // Without a long poll, only a real heartbeat shows a new assignment.
    if (this.#call?.kind === 'poll') this.#heartbeatDueAtMs = this.#lastHeartbeatMs + this.#timing.heartbeatIntervalMs;
    this.#schedule();
    return true;
  }

  /**
   * Called when the client is known to have stopped processing. A static member may leave temporarily. `done` is given if the
   * client asked.
   */
  leave(isTemporary: boolean, done?: (result: Result<undefined, Failure>) => void): void {
    if (this.#phase === 'leaving') {
      done?.(ok(undefined));
    } else if (this.#phase === 'joining') {
      // The request to leave must not overtake the one to join.
      this.#defer(() => this.leave(isTemporary, done));
    } else {
      this.#enter('leaving', notMember);
      const { groupId, memberId, instanceId } = this.#join;
      this.#sendLeave({ groupId, memberId, instanceId: isTemporary ? instanceId : undefined }, done);
    }
  }

  /** Forgets the member, so that it can continue on another connection. */
  move(): Result<MovedMember, Failure> {
    if (this.#phase !== 'active') return failed(notMember);
    this.#enter('leaving', { error: 'shutting-down' });
    this.#ports.onGone();
    return ok(this.#ownership.moved);
  }

  /** Called when this node has closed the connection, which the client may not have noticed. */
  abandon(): void {
    if (this.#phase === 'joining' && this.#hasMoved) this.#defer(() => this.abandon());
    else if (this.#phase === 'joining') this.leave(true);
    else if (this.#phase === 'active') this.#enter('ended', notMember);
  }

  /** Ends the member if `denialOf` returns an error for it. */
  revoke(denialOf: (join: Join) => Failure | undefined): void {
    if (this.#phase === 'joining') this.#defer(() => this.revoke(denialOf));
    const denial = this.#phase === 'active' ? denialOf(this.#join) : undefined;
    if (denial !== undefined) this.#endAndNotify(denial);
  }

  #onTimer(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    if (nowMs >= this.#expiresAtMs) {
      this.#expire(`the client sent no heartbeat for ${this.#timing.sessionTimeoutMs} ms`);
      this.leave(false);
    } else if (nowMs >= this.#revokeByMs) {
      this.#expire(`the client did not give up its revoked partitions within ${this.#join.rebalanceTimeoutMs} ms`);
    } else if (nowMs >= this.#heartbeatDueAtMs) {
      this.#heartbeatDueAtMs = nowMs + this.#timing.heartbeatIntervalMs;
      this.#ports.onEvent({ kind: 'heartbeat-due' });
    }
    if (this.#phase === 'active' && nowMs >= this.#retryAtMs) this.#sendHeartbeat();
    this.#schedule();
  }

  get #expiresAtMs(): number {
    return this.#lastHeartbeatMs + this.#timing.sessionTimeoutMs;
  }

  get #revokeByMs(): number {
    return this.#ownership.revokingSinceMs + this.#join.rebalanceTimeoutMs;
  }

  #rejectionOf(acknowledgedSequence: number): Failure | undefined {
    if (this.#phase !== 'active') return notMember;
    if (acknowledgedSequence <= this.#ownership.latest.sequence) return undefined;
    return { error: 'invalid-request', message: `assignment ${acknowledgedSequence} has not been sent to this member` };
  }

  #defer(action: () => void): void {
    const earlier = this.#afterJoin;
    this.#afterJoin = () => {
      earlier?.();
      action();
    };
  }

  /** Always sends a full request, which is also the right one after a lost response or a change of coordinator. */
  #sendHeartbeat(pollReportedChange = false): void {
    const confirmedCount = this.#unconfirmed.length;
    const { latest, owned } = this.#ownership;
    const memberEpoch = this.#phase === 'joining' && !this.#hasMoved ? memberEpochs.join : latest.memberEpoch;
    const request = { ...this.#join, memberEpoch, owned, rebalanceTimeoutMs: coordinatorRebalanceTimeoutMs };
    this.#call = { kind: 'heartbeat' };
    this.#retryAtMs = never;
    const call = this.#call;
    this.#ports.groupRouting.forward('consumerHeartbeat', request, (response) => {
      if (this.#call !== call) return;
      this.#call = undefined;
      if (this.#phase === 'joining') this.#onJoined(response);
      else if (response.ok) this.#onConfirmed(response.value, confirmedCount, pollReportedChange);
      else if (response.error.error === 'coordinator-not-available') this.#retryLater();
      else this.#endAndNotify(groupFailure(response.error));
    });
  }

  #onJoined(response: GroupResponse<'consumerHeartbeat'>): void {
    if (response.ok) {
      this.#phase = 'active';
      this.#heartbeatDueAtMs = this.#lastHeartbeatMs + timingOf(response.value, this.#join).heartbeatIntervalMs;
      // The session timeout counts from now, because the first join may have waited for the offsets topic to be created.
      this.#lastHeartbeatMs = this.#ports.clock.monotonicMs();
      this.#onConfirmed(response.value, 1, false);
    } else {
      const failure = groupFailure(response.error);
      const mayHaveJoined = failure.error === 'coordinator-not-available' && !this.#hasMoved;
      this.#enter(mayHaveJoined ? 'ended' : 'leaving', failure);
      if (mayHaveJoined) this.leave(true);
      else this.#ports.onGone();
    }
    this.#afterJoin?.();
    this.#afterJoin = undefined;
  }

  #onConfirmed(result: HeartbeatResult, confirmedCount: number, pollReportedChange: boolean): void {
    const { memberEpoch, assignment = this.#ownership.latest.topics } = result;
    this.#timing = timingOf(result, this.#join);
    const isChanged = this.#ownership.update(memberEpoch, this.#ports.visiblePartOf(assignment), this.#ports.clock.monotonicMs());
    for (const done of this.#unconfirmed.splice(0, confirmedCount))
      done(ok(Math.floor(this.#timing.sessionTimeoutMs * leaseFraction)));
    if (isChanged) this.#ports.onEvent({ kind: 'assigned', assignment: this.#ownership.latest });
    // Sending to the client may have closed its connection.
    if (this.#phase !== 'active') return;
    if (this.#unconfirmed.length > 0) this.#sendHeartbeat();
    // If the heartbeat did not show the change that the poll reported, another poll would return at once, in a busy loop.
    else if (pollReportedChange && !isChanged) this.#retryLater();
    else this.#poll();
    this.#schedule();
  }

  /** If the poll is rejected for lack of capacity, the member learns of changes at its client's next heartbeat. */
  #poll(): void {
    const { groupId, memberId } = this.#join;
    const request = { groupId, memberId, memberEpoch: this.#ownership.latest.memberEpoch, waitMs: pollMs };
    this.#call = { kind: 'poll' };
    const call = this.#call;
    this.#ports.groupRouting.forward('awaitChange', request, (response) => {
      if (this.#call !== call) return;
      this.#call = undefined;
      if (response.ok && response.value.isChanged) this.#sendHeartbeat(true);
      else if (response.ok || response.error.error === 'coordinator-not-available') this.#retryLater();
    });
  }

  #retryLater(): void {
    this.#retryAtMs = this.#ports.clock.monotonicMs() + retryMs;
    this.#schedule();
  }

  /** Ends a member whose client has missed a deadline. */
  #expire(reason: string): void {
    this.#endAndNotify({ error: 'unknown-member-id', message: `the member was removed from the group: ${reason}` });
  }

  /** Moves an active member to `ended`, and sends its client the reason. */
  #endAndNotify(failure: Failure): void {
    if (this.#phase !== 'active') return;
    this.#enter('ended', failure);
    this.#ports.onEvent({ kind: 'ended', failure });
  }

  #enter(phase: 'ended' | 'leaving', failure: Failure): void {
    this.#phase = phase;
    this.#call = undefined;
    this.#heartbeatDueAtMs = never;
    this.#schedule();
    for (const done of this.#unconfirmed.splice(0)) done(failed(failure));
  }

  /** Reports the first attempt to `done`, and tries again until the coordinator would expire the member anyway. */
  #sendLeave(leave: Leave, done?: (result: Result<undefined, Failure>) => void): void {
    const { groupRouting, deadlines, clock } = this.#ports;
    leaveGroup(groupRouting, leave, (result) => {
      if (result.ok || clock.monotonicMs() >= this.#expiresAtMs) this.#ports.onGone();
      else deadlines.add(retryMs, { onDeadline: () => this.#sendLeave(leave) });
      done?.(result);
    });
  }

  #schedule(): void {
    const { deadlines, clock } = this.#ports;
    if (this.#timer !== undefined) deadlines.remove(this.#timer.tick, this.#timer);
    this.#timer = undefined;
    if (this.#phase === 'leaving') return;
    const others = this.#phase === 'active' ? [this.#revokeByMs, this.#heartbeatDueAtMs, this.#retryAtMs] : [];
    const delayMs = Math.min(this.#expiresAtMs, ...others) - clock.monotonicMs();
    // A deadline still fires if it is removed during its own tick.
    const timer = { tick: 0, onDeadline: (): void => (this.#timer === timer ? this.#onTimer() : undefined) };
    timer.tick = deadlines.add(Math.max(0, delayMs), timer);
    this.#timer = timer;
  }
}

/** A group's heartbeat interval may be almost its session timeout, and so longer than the lease. */
function timingOf(ofGroup: MemberTiming, join: Join): MemberTiming {
  const { sessionTimeoutMs, heartbeatIntervalMs } = memberTiming(ofGroup, join.sessionTimeoutMs);
  return { sessionTimeoutMs, heartbeatIntervalMs: Math.min(heartbeatIntervalMs, sessionTimeoutMs / 2) };
}
