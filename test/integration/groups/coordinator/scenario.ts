import { type Group, newGroup, restoreGroup } from '../../../../ts/coordinator/groups/machine/group.js';
import { type GroupSettings, groupDefaults } from '../../../../ts/coordinator/groups/machine/settings.js';
import { type GroupEvent, step } from '../../../../ts/coordinator/groups/machine/step.js';
import { StoredGroup } from '../../../../ts/coordinator/groups/machine/stored-group.js';
import type { GroupRecord } from '../../../../ts/coordinator/groups/records/record.js';
import type { GroupError } from '../../../../ts/model/groups/group-errors.js';
import type {
  GroupOperation,
  GroupOperations,
  GroupRequest,
  GroupResponse,
  JoinRequest,
  JoinResult,
} from '../../../../ts/model/groups/group-requests.js';
import { FakeGroupCluster } from '../../../support/fake-group-cluster.js';

const groupId = 'g';

/** A request in flight. Its response is filled in when the group sends it. */
export interface PendingResponse<V extends GroupOperation> {
  response: GroupResponse<V> | undefined;
}

export function expectOk<V extends GroupOperation>({ response }: PendingResponse<V>): GroupOperations[V]['response'] {
  if (response === undefined) throw new Error('no response yet');
  if (!response.ok) throw new Error(`refused: ${response.error.error}`);
  return response.value;
}

export function errorOf<V extends GroupOperation>({ response }: PendingResponse<V>): GroupError | 'waits' | 'none' {
  if (response === undefined) return 'waits';
  return response.ok ? 'none' : response.error.error;
}

/** One group with a manual clock and no log. Every record counts as durable immediately. */
export class Scenario {
  nowMs = 1_000;
  readonly settings: GroupSettings;
  readonly cluster = new FakeGroupCluster();
  group: Group = newGroup(groupId);
  records: GroupRecord[] = [];
  readonly #pending = new Map<number, PendingResponse<GroupOperation>>();
  #lastRequestId = 0;

  constructor(settings: Partial<GroupSettings> = {}) {
    this.settings = { ...groupDefaults, initialRebalanceDelayMs: 0, ...settings };
  }

  get wallMs(): number {
    return 1_700_000_000_000 + this.nowMs;
  }

  get state(): string {
    return this.group.state.name;
  }

  send<V extends GroupOperation>(operation: V, request: Omit<GroupOperations[V]['request'], 'groupId'>): PendingResponse<V> {
    this.#lastRequestId += 1;
    const pending: PendingResponse<V> = { response: undefined };
    this.#pending.set(this.#lastRequestId, pending as PendingResponse<GroupOperation>);
    const tagged = { operation, groupId, ...request } as unknown as GroupRequest;
    this.apply({ kind: 'request', requestId: this.#lastRequestId, request: tagged, freshId: `id-${this.#lastRequestId}` });
    return pending;
  }

  apply(event: GroupEvent): void {
    const now = { monotonicMs: this.nowMs, wallMs: this.wallMs };
    const { records, replies } = step(this.group, event, now, this.settings, this.cluster);
    this.records.push(...records);
    for (const { requestId, response } of replies) {
      const pending = this.#pending.get(requestId);
      if (pending === undefined || pending.response !== undefined)
        throw new Error(`request ${requestId} received more than one response`);
      pending.response = response;
    }
  }

  advance(ms: number): void {
    const endMs = this.nowMs + ms;
    for (let count = 0; this.group.wakeAtMs <= endMs; count++) {
      if (count > 10_000) throw new Error('a deadline never expires');
      this.nowMs = Math.max(this.nowMs, this.group.wakeAtMs);
      this.apply({ kind: 'tick' });
    }
    this.nowMs = endMs;
  }

  crash(): void {
    const stored = new StoredGroup(groupId);
    for (const record of this.records) stored.apply(record);
    this.group = restoreGroup(stored, this.nowMs);
    this.#pending.clear();
    this.apply({ kind: 'restored' });
  }

  member(overrides: Partial<JoinRequest> = {}): ScenarioMember {
    return new ScenarioMember(this, overrides);
  }

  /** Joins all the members and starts the generation. */
  joinAll(...members: readonly ScenarioMember[]): void {
    const pending = members.map((member) => member.join());
    this.advance(2 * this.settings.initialRebalanceDelayMs);
    for (const [index, member] of members.entries()) member.acceptJoin(pending[index]);
  }

  /** Joins and syncs all the members. Each gets an assignment named after it. */
  stabilize(...members: readonly ScenarioMember[]): void {
    this.joinAll(...members);
    const pending = members.map((member) => member.sync(member.isLeader ? members : []));
    for (const each of pending) expectOk(each);
  }
}

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
export const text = (some: Uint8Array): string => new TextDecoder().decode(some);

/** Encodes a consumer subscription to these topics, in the prefix that all versions share. */
export function subscription(...topics: readonly string[]): Uint8Array {
  const names = topics.map((topic) => [0, topic.length, ...bytes(topic)]);
  return Uint8Array.from([0, 1, 0, 0, 0, topics.length, ...names.flat(), 255, 255, 255, 255]);
}

export class ScenarioMember {
  readonly #scenario: Scenario;
  readonly #overrides: Partial<JoinRequest>;
  memberId = '';
  generationId = -1;
  joined: JoinResult | undefined;

  constructor(scenario: Scenario, overrides: Partial<JoinRequest>) {
    this.#scenario = scenario;
    this.#overrides = overrides;
  }

  get isLeader(): boolean {
    return this.joined?.leaderId === this.memberId;
  }

  join(overrides: Partial<JoinRequest> = {}): PendingResponse<'join'> {
    const request = {
      memberId: this.memberId,
      clientId: 'client',
      clientHost: '/127.0.0.1',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: subscription('orders') }],
      requiresKnownMemberId: true,
      canSkipAssignment: true,
      ...this.#overrides,
      ...overrides,
    };
    const pending = this.#scenario.send('join', request);
    if (pending.response?.ok !== false || pending.response.error.error !== 'member-id-required') return pending;
    this.memberId = pending.response.error.memberId ?? '';
    return this.#scenario.send('join', { ...request, memberId: this.memberId });
  }

  acceptJoin(pending: PendingResponse<'join'> | undefined): JoinResult {
    if (pending === undefined) throw new Error('the request was never sent');
    const joined = expectOk(pending);
    this.joined = joined;
    this.memberId = joined.memberId;
    this.generationId = joined.generationId;
    return joined;
  }

  get #claim() {
    return { memberId: this.memberId, instanceId: this.#overrides.instanceId, generationId: this.generationId };
  }

  sync(assigned: readonly ScenarioMember[] = [], more: object = {}): PendingResponse<'sync'> {
    const assignments = assigned.map(({ memberId }) => ({ memberId, assignment: bytes(`${memberId}@${this.generationId}`) }));
    return this.#scenario.send('sync', { ...this.#claim, assignments, ...more });
  }

  heartbeat(): PendingResponse<'heartbeat'> {
    return this.#scenario.send('heartbeat', this.#claim);
  }

  commit(offset: number, topic = 'orders', more: object = {}): PendingResponse<'commit'> {
    const topics = [{ topic, partitions: [{ partition: 0, offset, metadata: '' }] }];
    return this.#scenario.send('commit', { ...this.#claim, supportsGroupIdNotFound: true, topics, ...more });
  }

  leave(): PendingResponse<'leave'> {
    return this.#scenario.send('leave', { members: [{ memberId: this.memberId, instanceId: this.#overrides.instanceId }] });
  }
}
