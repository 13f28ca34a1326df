import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { sessionTimeouts } from '@millrace/protocol/services';
import { type Leave, leaveGroup } from '../operations/leave-group.js';
import { type Join, Member, type MemberEvent, type MemberPorts, notMember, type OnConfirmed } from './member.js';

const memberIdLengthMax = 64;

/** Holds the dependencies, limits and count of the WebSocket group members on one gateway. */
export class Members {
  readonly ports: Pick<MemberPorts, 'groupRouting' | 'deadlines' | 'clock'>;
  readonly limits: { readonly perConnectionMax: number; readonly totalMax: number };
  /** Includes the members that have lost their connection and have not left yet. */
  count = 0;

  constructor(ports: Members['ports'], limits: Members['limits']) {
    this.ports = ports;
    this.limits = limits;
  }

  /** Why a connection that has `members` cannot add this one, if it cannot. */
  rejectionOf(
    { memberId, sessionTimeoutMs }: Pick<Join, 'memberId' | 'sessionTimeoutMs'>,
    members: ReadonlyMap<string, unknown>,
  ): Failure | undefined {
    const { perConnectionMax, totalMax } = this.limits;
    if (memberId === '' || memberId.length > memberIdLengthMax)
      return { error: 'invalid-request', message: `a member ID must have 1 to ${memberIdLengthMax} characters` };
    const { minMs, maxMs } = sessionTimeouts;
    if (sessionTimeoutMs !== undefined && (sessionTimeoutMs < minMs || sessionTimeoutMs > maxMs))
      return { error: 'invalid-request', message: `a session timeout must be from ${minMs} to ${maxMs} ms` };
    if (members.has(memberId))
      return { error: 'invalid-request', message: `the member ID '${memberId}' is in use; choose a new one for every join` };
    if (members.size >= perConnectionMax)
      return { error: 'limit-exceeded', message: `a connection can have at most ${perConnectionMax} group members` };
    if (this.count >= totalMax)
      return { error: 'overloaded', message: `this gateway already has ${totalMax} group members; try another node` };
    return undefined;
  }
}

/** The group members of one WebSocket connection, by member ID. Every callback may be called synchronously. */
export class ConnectionMembers {
  readonly #all: Members;
  readonly #onEvent: (memberId: string, event: MemberEvent) => void;
  readonly #members = new Map<string, Member>();

  constructor(all: Members, onEvent: (memberId: string, event: MemberEvent) => void) {
    this.#all = all;
    this.#onEvent = onEvent;
  }

  join(join: Join, done: OnConfirmed, visiblePartOf: MemberPorts['visiblePartOf'] = (all) => all): void {
    const { memberId } = join;
    const rejection = this.#all.rejectionOf(join, this.#members);
    if (rejection !== undefined) {
      done(failed(rejection));
      return;
    }
    const member = new Member(join, {
      ...this.#all.ports,
      visiblePartOf,
      onEvent: (event) => this.#onEvent(memberId, event),
      onGone: () => {
        this.#members.delete(memberId);
        this.#all.count -= 1;
      },
    });
    this.#members.set(memberId, member);
    this.#all.count += 1;
    member.start(done);
  }

  heartbeat(memberId: string, acknowledgedSequence: number, done: OnConfirmed): void {
    const member = this.#members.get(memberId);
    if (member === undefined) done(failed(notMember));
    else member.heartbeat(acknowledgedSequence, done);
  }

  /** See `Member.noteRenewal`. */
  noteRenewal(groupId: string, memberId: string, receivedMs: number): boolean {
    const member = this.#members.get(memberId);
    return member?.groupId === groupId && member.noteRenewal(receivedMs);
  }

  groupOf(memberId: string): string | undefined {
    return this.#members.get(memberId)?.groupId;
  }

  /** Ends each member for which `denialOf` returns an error. */
  revoke(denialOf: (join: Join) => Failure | undefined): void {
    for (const member of [...this.#members.values()]) member.revoke(denialOf);
  }

  /** The member may have joined on another connection or node. */
  leave(leave: Leave, done: (result: Result<undefined, Failure>) => void): void {
    const member = this.#members.get(leave.memberId);
    if (member?.groupId === leave.groupId) member.leave(leave.instanceId !== undefined, done);
    else leaveGroup(this.#all.ports.groupRouting, leave, done);
  }

  move(groupId: string, memberId: string): ReturnType<Member['move']> {
    const member = this.#members.get(memberId);
    return member?.groupId === groupId ? member.move() : failed(notMember);
  }

  /** A client that did not close the connection itself may go on processing until its leases end. */
  close(isClosedByClient: boolean): void {
    for (const member of [...this.#members.values()]) {
      if (isClosedByClient) member.leave(true);
      else member.abandon();
    }
  }
}
