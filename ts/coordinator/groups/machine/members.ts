import { assert } from '@millrace/common/assert';
import { addToCount } from '@millrace/common/collections';
import type { GroupError } from '../../../model/groups/group-errors.js';
import type { GroupProtocol, JoinRequest } from '../../../model/groups/group-requests.js';

export interface Member {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  protocols: readonly GroupProtocol[];
  sessionTimeoutMs: number;
  rebalanceTimeoutMs: number;
  assignment: Uint8Array;
  /** On the monotonic clock. Ignored while the member is waiting for a response, unless the member is new. */
  sessionDeadlineMs: number;
  /** Whether the member has never received a join response, so there is no evidence that its client is alive. */
  isNew: boolean;
}

/** The parameters that a member sends with every join. */
export type JoinParameters = Pick<Member, 'protocols' | 'sessionTimeoutMs' | 'rebalanceTimeoutMs'>;

/** The oldest clients send no rebalance timeout, so it defaults to the session timeout. */
export function joinParametersOf(request: JoinRequest): JoinParameters {
  const { protocols, sessionTimeoutMs, rebalanceTimeoutMs = sessionTimeoutMs } = request;
  return { protocols, sessionTimeoutMs, rebalanceTimeoutMs: Math.max(rebalanceTimeoutMs, 0) };
}

/** The members of a group in join order, and the protocols that all of them support. */
export class Members {
  #byId = new Map<string, Member>();
  readonly #instances = new Map<string, string>();
  /** The number of members that support each protocol. */
  readonly #supporters = new Map<string, number>();
  #size = 0;
  #memory = 0;

  get count(): number {
    return this.#byId.size;
  }

  /** Approximate size in bytes of the members' names, metadata and assignments in the group's record. */
  get size(): number {
    return this.#size;
  }

  /** Approximate memory use in bytes. */
  get memory(): number {
    return this.#memory;
  }

  [Symbol.iterator](): IterableIterator<Member> {
    return this.#byId.values();
  }

  get(memberId: string): Member | undefined {
    return this.#byId.get(memberId);
  }

  byInstanceId(instanceId: string | undefined): Member | undefined {
    const memberId = instanceId === undefined ? undefined : this.#instances.get(instanceId);
    return memberId === undefined ? undefined : this.#byId.get(memberId);
  }

  /**
   * Looks up the member that a request claims to be from, or returns an error. An instance ID belongs to the member that
   * last joined with it, and earlier members are fenced.
   */
  validate(memberId: string, instanceId: string | undefined): Member | GroupError {
    const known = this.#byId.get(memberId);
    if (instanceId === undefined) return known ?? 'unknown-member-id';
    const current = this.byInstanceId(instanceId);
    if (current === undefined) return 'unknown-member-id';
    return current === known ? known : 'fenced-instance-id';
  }

  add(member: Member): void {
    assert(!this.#byId.has(member.memberId) && this.byInstanceId(member.instanceId) === undefined, 'a member was added twice');
    this.#byId.set(member.memberId, member);
    if (member.instanceId !== undefined) this.#instances.set(member.instanceId, member.memberId);
    this.#count(member, 1);
  }

  remove(member: Member): void {
    if (!this.#byId.delete(member.memberId)) return;
    if (member.instanceId !== undefined) this.#instances.delete(member.instanceId);
    this.#count(member, -1);
  }

  /** Replaces a static member with a new process of the same instance, keeping its position in the order and its assignment. */
  replace(member: Member, successor: Member): void {
    this.#byId = new Map(Array.from(this, (each) => (each === member ? [successor.memberId, successor] : [each.memberId, each])));
    if (successor.instanceId !== undefined) this.#instances.set(successor.instanceId, successor.memberId);
    this.#count(member, -1);
    this.#count(successor, 1);
  }

  update(member: Member, parameters: JoinParameters): void {
    this.#count(member, -1);
    Object.assign(member, parameters);
    this.#count(member, 1);
  }

  assign(member: Member, assignment: Uint8Array): void {
    this.#size += assignment.length - member.assignment.length;
    this.#memory += assignment.length - member.assignment.length;
    member.assignment = assignment;
  }

  /** Whether at least one of these protocols is supported by every member. */
  supportsAny(protocols: readonly GroupProtocol[]): boolean {
    return protocols.some(({ name }) => this.#isShared(name));
  }

  /**
   * Each member votes for its first protocol that all members support. The most votes win, and a tie goes to the protocol
   * voted for first.
   */
  chooseProtocol(): string {
    const votes = new Map<string, number>();
    for (const { protocols } of this) {
      const vote = protocols.find(({ name }) => this.#isShared(name));
      assert(vote !== undefined, 'a member has no protocol in common with its group');
      votes.set(vote.name, (votes.get(vote.name) ?? 0) + 1);
    }
    const [chosen] = [...votes].reduce((best, each) => (each[1] > best[1] ? each : best), ['', 0]);
    return chosen;
  }

  /** The longest rebalance timeout of any member. */
  get rebalanceTimeoutMs(): number {
    let longest = 0;
    for (const member of this) longest = Math.max(longest, member.rebalanceTimeoutMs);
    return longest;
  }

  #isShared(name: string): boolean {
    return (this.#supporters.get(name) ?? 0) === this.#byId.size;
  }

  #count(member: Member, step: 1 | -1): void {
    for (const name of new Set(member.protocols.map((protocol) => protocol.name))) addToCount(this.#supporters, name, step);
    this.#size += step * (namesSize(member) + metadataSize(member.protocols) + member.assignment.length);
    this.#memory +=
      step * (memberOverhead + 2 * namesSize(member) + protocolsMemory(member.protocols) + member.assignment.length);
  }
}

const memberOverhead = 512;
/** A byte array takes about 200 bytes of heap, even if it is empty. */
const protocolOverhead = 320;

export function protocolsMemory(protocols: readonly GroupProtocol[]): number {
  return protocols.reduce((size, { name, metadata }) => size + protocolOverhead + 2 * name.length + metadata.length, 0);
}

type MemberNames = Pick<Member, 'memberId' | 'instanceId' | 'clientId' | 'clientHost'>;

export function namesSize({ memberId, instanceId = '', clientId, clientHost }: MemberNames): number {
  return memberId.length + instanceId.length + clientId.length + clientHost.length;
}

/** Protocols that are not chosen stay in memory only, so they count at a quarter of their size. */
const offeredShare = 1 / 4;

/**
 * Estimates the size of a member's protocol metadata. Only one protocol is persisted, but it is not yet known which. Each
 * protocol has a fixed overhead, even if it is empty.
 */
export function metadataSize(protocols: readonly GroupProtocol[]): number {
  let largest = 0;
  let all = 0;
  for (const { name, metadata } of protocols) {
    const size = name.length + metadata.length + 8;
    largest = Math.max(largest, size);
    all += size;
  }
  return Math.max(largest, all * offeredShare);
}

export const emptyBytes = new Uint8Array(0);

export function metadataOf(member: Member, protocolName: string | undefined): Uint8Array {
  return member.protocols.find(({ name }) => name === protocolName)?.metadata ?? emptyBytes;
}
