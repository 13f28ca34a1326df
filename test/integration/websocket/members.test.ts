import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { beforeEach, expect, test } from 'vitest';
import type { Join, MemberEvent } from '../../../ts/gateway/members/member.js';
import { ConnectionMembers, Members } from '../../../ts/gateway/members/members.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import type { GroupError } from '../../../ts/model/groups/group-errors.js';
import type { ConsumerHeartbeat } from '../../../ts/model/groups/group-members.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

// The gateway's side of a WebSocket group member. The test plays both the client and the coordinator.

const topicId = 'ab'.repeat(16) as TopicId;
const timing = { heartbeatIntervalMs: 1000, sessionTimeoutMs: 10_000 };
const leaseMs = 9000;

interface Call {
  readonly operation: string;
  readonly request: ConsumerHeartbeat;
  readonly done: (response: unknown) => void;
}

let clock: ManualClock;
let calls: Call[];
/** Responses and events, in the order in which the client gets them. */
let received: (number | string | undefined)[];
let all: Members;
let members: ConnectionMembers;

beforeEach(() => {
  [clock, calls, received] = [new ManualClock(), [], []];
  const forward = (operation: string, request: unknown, done: unknown) => void calls.push({ operation, request, done } as Call);
  all = new Members({ groupRouting: { forward }, deadlines: new Deadlines(clock), clock }, { perConnectionMax: 2, totalMax: 3 });
  members = new ConnectionMembers(all, (_, event) => received.push(textOf(event)));
});

function textOf(event: MemberEvent): string {
  if (event.kind !== 'assigned') return event.kind === 'ended' ? `ended: ${event.failure.error}` : event.kind;
  const { sequence, memberEpoch, topics } = event.assignment;
  return `#${sequence} epoch ${memberEpoch}: ${topics.flatMap(({ partitions }) => partitions)}`;
}

const record = (result: Result<number | undefined, Failure>) => void received.push(result.ok ? result.value : result.error.error);
const last = () => calls.at(-1) ?? expect.unreachable();
const heartbeats = () => calls.filter(({ operation }) => operation === 'consumerHeartbeat').map(({ request }) => request);
const leaves = () => heartbeats().flatMap(({ memberEpoch }) => (memberEpoch < 0 ? memberEpoch : []));
const ownedInLast = () =>
  heartbeats()
    .at(-1)
    ?.owned?.flatMap(({ partitions }) => partitions.toSorted());
const reject = (error: GroupError) => last().done(failed({ error }));
const reportChange = () => last().done(ok({ isChanged: true }));
const assign = (memberEpoch: number, partitions: readonly number[], topic = 't') =>
  last().done(ok({ memberId: 'm', memberEpoch, ...timing, assignment: [{ topic, topicId, partitions }] }));

function join(overrides: Partial<Join> = {}, connection = members): void {
  const request = { groupId: 'g', memberId: 'm', topics: ['t'], rebalanceTimeoutMs: 3000, clientId: '', clientHost: '' };
  connection.join({ ...request, ...overrides }, record);
}

function joinWith(partitions: readonly number[], overrides: Partial<Join> = {}): void {
  join(overrides);
  assign(1, partitions);
  expect(received.splice(0)).toEqual([leaseMs, `#1 epoch 1: ${partitions}`]);
}

test('a revoked partition is reported as owned until the client acknowledges the assignment that revoked it', () => {
  joinWith([0, 1]);
  reportChange();
  assign(1, [0]);
  members.heartbeat('m', 1, record);
  expect(ownedInLast()).toEqual([0, 1]);
  assign(1, [0]);
  members.heartbeat('m', 2, record);
  expect(ownedInLast()).toEqual([0]);
  assign(2, [0, 2]);
  members.heartbeat('m', 2, record);
  expect(ownedInLast()).toEqual([0, 2]);
  members.heartbeat('m', 4, record);
  expect(received).toEqual(['#2 epoch 1: 0', leaseMs, leaseMs, '#3 epoch 2: 0,2', 'invalid-request']);
});

test('a deleted topic is revoked', () => {
  joinWith([0]);
  reportChange();
  assign(1, [0], '');
  expect(received).toEqual(['#2 epoch 1: ']);
});

test('a heartbeat that was already in flight does not renew the lease', () => {
  joinWith([0]);
  reportChange();
  members.heartbeat('m', 1, record);
  assign(1, [0]);
  expect(received).toEqual([]);
  assign(1, [0]);
  expect(received).toEqual([leaseMs]);
});

test('while the coordinator is unavailable, a heartbeat waits and is repeated with the same epoch', () => {
  joinWith([0]);
  members.heartbeat('m', 1, record);
  for (let attempt = 0; attempt < 3; attempt++) {
    reject('coordinator-not-available');
    clock.advance(200);
  }
  expect([received, heartbeats().map(({ memberEpoch }) => memberEpoch)]).toEqual([[], [0, 1, 1, 1, 1]]);
  assign(1, [0]);
  expect([received, last().operation]).toEqual([[leaseMs], 'awaitChange']);
});

test('a poll that reports a change which no heartbeat shows is not repeated at once', () => {
  joinWith([0]);
  reportChange();
  assign(1, [0]);
  expect(calls).toHaveLength(3);
  clock.advance(200);
  expect(calls).toHaveLength(4);
});

test('a member whose poll is rejected keeps its partitions, and polls again after its next heartbeat', () => {
  joinWith([0]);
  reject('policy-violation');
  clock.advance(900);
  expect([calls.length, received]).toEqual([2, []]);
  members.heartbeat('m', 1, record);
  assign(2, [0, 1]);
  expect([received, last().operation]).toEqual([[leaseMs, '#2 epoch 2: 0,1'], 'awaitChange']);
});

test("a heartbeat is requested before the lease ends, even if the group's heartbeat interval is longer", () => {
  join();
  last().done(ok({ memberId: 'm', memberEpoch: 1, ...timing, heartbeatIntervalMs: leaseMs + 1, assignment: [] }));
  clock.advance(leaseMs - 1000);
  expect(received.at(-1)).toBe('heartbeat-due');
});

test("a silent client is removed after the session timeout, although the gateway's own heartbeats succeed", () => {
  joinWith([0], { instanceId: 'i' });
  clock.advance(9900);
  reportChange();
  assign(2, [0]);
  expect([received[0], leaves()]).toEqual(['heartbeat-due', []]);
  clock.advance(200);
  expect([received.at(-1), leaves()]).toEqual(['ended: unknown-member-id', [-1]]);
  last().done(ok({}));
  expect([all.count, clock.timers]).toEqual([0, 0]);
});

test.each([
  ['its client leaves', () => members.leave({ groupId: 'g', memberId: 'm', instanceId: undefined }, record)],
  ['its lease has run out', () => clock.advance(7000)],
])('a member that misses its revocation deadline is ended, but keeps its partitions until %s', (_, release) => {
  joinWith([0, 1]);
  reportChange();
  assign(1, [0]);
  expect(heartbeats().at(-1)?.rebalanceTimeoutMs).toBeGreaterThan(timing.sessionTimeoutMs);
  clock.advance(3100);
  members.heartbeat('m', 2, record);
  expect([received.slice(-2), leaves()]).toEqual([['ended: unknown-member-id', 'unknown-member-id'], []]);
  release();
  expect(leaves()).toEqual([-1]);
});

test('a member that the coordinator has fenced is ended, and never joins again by itself', () => {
  joinWith([0]);
  members.heartbeat('m', 1, record);
  reject('fenced-member-epoch');
  clock.advance(20_000);
  expect(received).toEqual(['unknown-member-id', 'ended: unknown-member-id']);
  expect(heartbeats().map(({ memberEpoch }) => memberEpoch)).toEqual([0, 1, -1]);
});

test.each([
  ['dynamic', undefined, -1],
  ['static', 'i', -2],
])('a %s member leaves as soon as its client closes the connection, and retries', (_, instanceId, epoch) => {
  joinWith([0], { instanceId });
  members.close(true);
  reject('coordinator-not-available');
  clock.advance(200);
  last().done(ok({}));
  expect([leaves(), all.count]).toEqual([[epoch, epoch], 0]);
});

test('if the node closes the connection, the member keeps its partitions until its lease has run out', () => {
  joinWith([0]);
  members.close(false);
  clock.advance(leaseMs);
  expect(leaves()).toEqual([]);
  clock.advance(1100);
  expect(leaves()).toEqual([-1]);
});

test('a member whose connection closes during the join leaves after the join', () => {
  join();
  members.close(true);
  expect(leaves()).toEqual([]);
  assign(1, [0]);
  expect(leaves()).toEqual([-1]);
});

test.each([
  ['coordinator-not-available', [-1]],
  ['unsupported-assignor', []],
] as const)('a join that fails with %s is undone only if it may have succeeded', (error, expected) => {
  join();
  reject(error);
  if (expected.length > 0) reject('unknown-member-id');
  expect([received, leaves(), all.count]).toEqual([[error], expected, 0]);
});

test('member IDs are checked, and members are limited per connection and per gateway', () => {
  const other = new ConnectionMembers(all, () => undefined);
  for (const memberId of ['', 'x'.repeat(65), 'a', 'a', 'b', 'c']) join({ memberId });
  for (const memberId of ['d', 'e']) join({ memberId }, other);
  expect(received).toEqual(['invalid-request', 'invalid-request', 'invalid-request', 'limit-exceeded', 'overloaded']);
  expect(heartbeats().map(({ memberId }) => memberId)).toEqual(['a', 'b', 'd']);
});
