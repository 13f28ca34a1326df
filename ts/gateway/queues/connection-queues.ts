// The SDK calls a share group (KIP-932) a *queue*. The gateway keeps the group membership on behalf of its WebSocket client, in a
// `QueueMember`. This file holds the members of one connection, and removes one when its client leaves, disconnects, stops
// sending heartbeats or loses its permission. ../websocket/messages/queues.ts calls it.

import { failed } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { SharedPartition, ShareMember } from '../../model/groups/share-records.js';
import type { Members } from '../members/members.js';
import { SilenceWatch } from '../requests/silence-watch.js';
import {
  type AcquireRequest,
  leaveShareGroup,
  notQueueMember,
  type QueueJoin,
  QueueMember,
  type QueuePorts,
  type Records,
} from './queue-member.js';

/** The share group members of one WebSocket connection, by member ID. They count towards the gateway's limit on members. */
export class ConnectionQueues {
  readonly #all: Members;
  readonly #ports: QueuePorts;
  readonly #members = new Map<string, QueueMember>();
  /** By member ID, for the members that have a session timeout. */
  readonly #sessions = new Map<string, SilenceWatch>();
  readonly #onHeartbeatDue: (memberId: string) => void;

  constructor(all: Members, ports: QueuePorts, onHeartbeatDue: (memberId: string) => void) {
    this.#onHeartbeatDue = onHeartbeatDue;
    this.#all = all;
    this.#ports = ports;
  }

  async join(join: QueueJoin, prepare: () => Promise<Failure | undefined>): Promise<Failure | undefined> {
    const { memberId, sessionTimeoutMs } = join;
    const rejection = this.#all.rejectionOf(join, this.#members);
    if (rejection !== undefined) return rejection;
    const member = new QueueMember(join, this.#ports);
    this.#members.set(memberId, member);
    this.#all.count += 1;
    if (sessionTimeoutMs !== undefined) {
      const onExpired = () => void this.#remove(memberId, member, 'silent');
      this.#sessions.set(
        memberId,
        new SilenceWatch(this.#all.ports.deadlines, sessionTimeoutMs, onExpired, () => this.#onHeartbeatDue(memberId)),
      );
    }
    const failure = await member.join(prepare);
    if (failure !== undefined) void this.#remove(memberId, member, 'release');
    return failure;
  }

  /** Returns the partitions in which the member may hold records that its client has not received yet. */
  heartbeat({ groupId, memberId }: ShareMember): readonly SharedPartition[] {
    const member = this.#members.get(memberId);
    this.#sessions.get(memberId)?.restart();
    return member?.groupId === groupId ? member.lastAcquired : [];
  }

  groupOf(memberId: string): string {
    return this.#members.get(memberId)?.groupId ?? '';
  }

  async acquire(memberId: string, request: AcquireRequest): ReturnType<QueueMember['acquire']> {
    return this.#members.get(memberId)?.acquire(request) ?? failed(notQueueMember);
  }

  /** The member may have joined on another connection or node. */
  leave({ groupId, memberId }: ShareMember, records: Records): Promise<Failure | undefined> {
    const member = this.#members.get(memberId);
    return member?.groupId === groupId
      ? this.#remove(memberId, member, records)
      : leaveShareGroup(this.#ports, { groupId, memberId });
  }

  /**
   * Removes each member for which `denialOf` returns an error, and releases its records. Its client gets that error when it
   * rejoins.
   */
  revoke(denialOf: (join: QueueMember['subscription']) => Failure | undefined): void {
    for (const [memberId, member] of this.#members)
      if (denialOf(member.subscription) !== undefined) void this.#remove(memberId, member, 'release');
  }

  /** A node that shuts down releases nothing, so that a rolling restart does not repeat the work in progress. */
  close(): void {
    for (const [memberId, member] of this.#members)
      void this.#remove(memberId, member, this.#ports.leaders.isDraining ? 'keep' : 'disconnected');
  }

  async #remove(memberId: string, member: QueueMember, records: Records): Promise<Failure | undefined> {
    this.#sessions.get(memberId)?.cancel();
    this.#sessions.delete(memberId);
    const failure = await member.leave(records);
    if (this.#members.get(memberId) === member) {
      this.#members.delete(memberId);
      this.#all.count -= 1;
    }
    return failure;
  }
}
