import { randomUUID } from 'node:crypto';
import { errorNameOf } from '@millrace/protocol/proto/enums';
import type { GroupAssignment, JoinGroupRequest, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { Client } from '../gateway/client.js';

/** The name of a response's error, or else of its body. */
export const outcomeOf = (message: ServerMessage) => (message.body === 'error' ? errorNameOf(message.error.code) : message.body);

export function openClient(gateway: string): Promise<Client> {
  const [host = '', port] = gateway.split(':');
  return Client.open(Number(port), { host });
}

/** A group member that speaks the WebSocket protocol directly, on a connection of its own. */
export class WebSocketMember {
  readonly memberId = randomUUID();
  readonly client: Client;
  readonly groupId: string;
  /** The outcome of the join. */
  joined: string | undefined;
  assignment: GroupAssignment | undefined;
  /** The partitions in use as `topic-partition`, including those whose revocation is not acknowledged. */
  owned: readonly string[] = [];
  /** If false, revocations wait for a call of `acknowledge`. */
  acknowledgesAtOnce = true;
  /** If false, the member ignores requests for a heartbeat. */
  isAlive = true;
  ended: string | undefined;
  #acknowledgedSequence = 0;
  #readCount = 0;

  static async join(gateway: string, join: Draft<JoinGroupRequest> & { readonly groupId: string }): Promise<WebSocketMember> {
    const member = new WebSocketMember(await openClient(gateway), join.groupId);
    member.joined = outcomeOf(await member.client.request({ joinGroup: { ...join, memberId: member.memberId } }));
    return member;
  }

  constructor(client: Client, groupId: string) {
    this.client = client;
    this.groupId = groupId;
    client.socket.on('message', () => {
      for (const message of client.messages.slice(this.#readCount)) this.#onMessage(message);
      this.#readCount = client.messages.length;
    });
  }

  get assigned(): readonly string[] {
    return this.assignment?.topics.flatMap(({ topic, partitions }) => partitions.map((each) => `${topic}-${each}`)) ?? [];
  }

  untilAssigned(count: number): Promise<void> {
    return this.client.until(() => this.assignment !== undefined && this.assigned.length === count);
  }

  async heartbeat(): Promise<string | undefined> {
    const groupHeartbeat = { memberId: this.memberId, acknowledgedSequence: this.#acknowledgedSequence };
    return outcomeOf(await this.client.request({ groupHeartbeat }));
  }

  acknowledge(): Promise<string | undefined> {
    this.owned = this.assigned;
    this.#acknowledgedSequence = this.assignment?.sequence ?? 0;
    return this.heartbeat();
  }

  /** `place` is `topic-partition`. */
  async commit(place: string, offset: number, memberEpoch = this.assignment?.memberEpoch): Promise<string | undefined> {
    const { groupId, memberId } = this;
    return outcomeOf(
      await this.client.request({ commitOffsets: { groupId, memberId, memberEpoch, offsets: [at(place, offset)] } }),
    );
  }

  #onMessage(message: ServerMessage): void {
    if (message.body === 'groupHeartbeatDue' && this.isAlive) void this.heartbeat();
    if (message.body === 'groupMemberEnded') this.ended = errorNameOf(message.groupMemberEnded.error?.code ?? 0);
    if (message.body !== 'groupAssignment') return;
    this.assignment = message.groupAssignment;
    this.owned = [...new Set([...this.owned, ...this.assigned])];
    if (this.acknowledgesAtOnce && this.owned.length > this.assigned.length) void this.acknowledge();
  }
}

/** An offset on the wire. `place` is `topic-partition`. */
export function at(place: string, offset: number) {
  const [topic, partition] = place.split('-');
  return { topic, partition: Number(partition), position: { offset } };
}
