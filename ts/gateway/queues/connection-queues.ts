import { failed } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ShareMember } from '../../model/groups/share-records.js';
import type { Members } from '../members/members.js';
import {
  type AcquireRequest,
  leaveShareGroup,
  notQueueMember,
  type QueueJoin,
  QueueMember,
  type QueuePorts,
} from './queue-member.js';

/** The share group members of one WebSocket connection, by member ID. They count towards the gateway's limit on members. */
export class ConnectionQueues {
  readonly #all: Members;
  readonly #ports: QueuePorts;
  readonly #members = new Map<string, QueueMember>();

  constructor(all: Members, ports: QueuePorts) {
    this.#all = all;
    this.#ports = ports;
  }

  async join(join: QueueJoin, prepare: () => Promise<Failure | undefined>): Promise<Failure | undefined> {
    const rejection = this.#all.rejectionOf(join.memberId, this.#members);
    if (rejection !== undefined) return rejection;
    const member = new QueueMember(join, this.#ports);
    this.#members.set(join.memberId, member);
    this.#all.count += 1;
    const failure = await member.join(prepare);
    if (failure !== undefined) void this.#remove(join.memberId, member, false);
    return failure;
  }

  groupOf(memberId: string): string {
    return this.#members.get(memberId)?.groupId ?? '';
  }

  async acquire(memberId: string, request: AcquireRequest): ReturnType<QueueMember['acquire']> {
    return this.#members.get(memberId)?.acquire(request) ?? failed(notQueueMember);
  }

  /** The member may have joined on another connection or node. */
  leave({ groupId, memberId }: ShareMember): Promise<Failure | undefined> {
    const member = this.#members.get(memberId);
    return member?.groupId === groupId
      ? this.#remove(memberId, member, false)
      : leaveShareGroup(this.#ports, { groupId, memberId });
  }

  /** Removes each member for which `denialOf` returns an error, and releases its records. Its client gets that error when it rejoins. */
  revoke(denialOf: (join: QueueMember['subscription']) => Failure | undefined): void {
    for (const [memberId, member] of this.#members)
      if (denialOf(member.subscription) !== undefined) void this.#remove(memberId, member, false);
  }

  /** A node that shuts down releases nothing, so that a rolling restart does not repeat the work in progress. */
  close(): void {
    for (const [memberId, member] of this.#members) void this.#remove(memberId, member, this.#ports.leaders.isDraining);
  }

  async #remove(memberId: string, member: QueueMember, keepsRecords: boolean): Promise<Failure | undefined> {
    const failure = await member.leave(keepsRecords);
    if (this.#members.get(memberId) === member) {
      this.#members.delete(memberId);
      this.#all.count -= 1;
    }
    return failure;
  }
}
