import { expect, test } from 'vitest';
import { typeOf } from '../../../../ts/coordinator/groups/machine/group.js';
import type { GroupSettings } from '../../../../ts/coordinator/groups/machine/settings.js';
import { decodeAssignment, encodeAssignment } from '../../../../ts/coordinator/groups/records/consumer-protocol.js';
import type { JoinRequest } from '../../../../ts/model/groups/group-requests.js';
import { encodeSubscription } from './model-classic.js';
import { bytes, errorOf, expectOk, type ScenarioMember } from './scenario.js';
import { ScenarioConsumer, withOrders } from './scenario-consumer.js';

const metadata = encodeSubscription(['orders']);
const everything = encodeAssignment([{ topic: 'orders', partitions: [0, 1, 2, 3] }]);

/** A stable classic group with one eager member, and a consumer that has not joined yet. */
function classicGroup(settings: Partial<GroupSettings> = {}, overrides: Partial<JoinRequest> = {}, assignment = everything) {
  const scenario = withOrders(settings);
  const classic = scenario.member({ protocols: [{ name: 'range', metadata }], ...overrides });
  scenario.joinAll(classic);
  expectOk(classic.sync([], { assignments: [{ memberId: classic.memberId, assignment }] }));
  return { scenario, classic, consumer: new ScenarioConsumer(scenario, 'consumer') };
}

function rejoin(member: ScenarioMember): readonly number[] | undefined {
  member.acceptJoin(member.join());
  return decodeAssignment(expectOk(member.sync()).assignment)?.assigned[0]?.partitions;
}

test('a classic member keeps its partitions and can commit during an upgrade, until it joins again', () => {
  const { scenario, classic, consumer } = classicGroup();
  expect([consumer.heartbeat().partitions, typeOf(scenario.group)]).toEqual([[], 'consumer']);
  expect([errorOf(classic.heartbeat()), errorOf(classic.commit(5))]).toEqual(['rebalance-in-progress', 'none']);
  expect([rejoin(classic), consumer.heartbeat().partitions]).toEqual([
    [0, 2],
    [1, 3],
  ]);
});

test('partitions that a cooperative member is still giving up are not reassigned by an upgrade', () => {
  const claiming = encodeSubscription(['orders'], [{ topic: 'orders', partitions: [0, 1, 2, 3] }]);
  const { classic, consumer } = classicGroup({}, { protocols: [{ name: 'sticky', metadata: claiming }] }, encodeAssignment([]));
  expect(consumer.heartbeat().heartbeat().partitions).toEqual([]);
  classic.join({ protocols: [{ name: 'sticky', metadata }] });
  expect(consumer.heartbeat().partitions).toHaveLength(2);
});

test('a group is downgraded once its classic members have reached its epoch, so that no epoch is used twice', () => {
  const { scenario, classic, consumer } = classicGroup();
  consumer.heartbeat().send({ memberEpoch: -1 });
  expect([errorOf(classic.heartbeat()), errorOf(classic.commit(5))]).toEqual(['rebalance-in-progress', 'none']);
  classic.acceptJoin(classic.join());
  expect([typeOf(scenario.group), errorOf(classic.sync())]).toEqual(['classic', 'rebalance-in-progress']);
  scenario.stabilize(classic);
  expect(classic.generationId).toBeGreaterThan(consumer.epoch);
  expect(scenario.group.stored.offset('orders', 0)?.offset).toBe(5);
});

test('a member whose join and sync are separated by an upgrade is told to join again, whichever protocol the group chose', () => {
  const { scenario, classic, consumer } = classicGroup();
  const other = scenario.member({ protocols: ['sticky', 'range'].map((name) => ({ name, metadata })) });
  scenario.joinAll(other, classic);
  consumer.heartbeat();
  expect(errorOf(other.sync([], { protocolName: 'range' }))).toBe('rebalance-in-progress');
  expect(errorOf(other.sync([], { protocolName: 'unknown' }))).toBe('rebalance-in-progress');
  other.acceptJoin(other.join());
  expect(errorOf(other.sync([], { protocolName: 'unknown' }))).toBe('inconsistent-group-protocol');
});

test('a static member that upgrades a rebalancing group leaves no partition unassigned', () => {
  const { scenario, classic, consumer } = classicGroup({}, { instanceId: 'instance' });
  scenario.joinAll(classic);
  scenario.member({ protocols: [{ name: 'range', metadata }] }).join();
  expect(consumer.heartbeat({ instanceId: 'instance' }).partitions).toEqual([0, 1, 2, 3]);
});

test('a member whose join and sync are separated by a downgrade is told to join again, whichever protocol it names', () => {
  const { classic, consumer } = classicGroup();
  consumer.heartbeat().send({ memberEpoch: -1 });
  classic.acceptJoin(classic.join());
  expect(errorOf(classic.sync([], { protocolName: 'sticky' }))).toBe('rebalance-in-progress');
});

test('a late sync and a repeated join renew the session of a classic member', () => {
  const { scenario, classic } = classicGroup();
  const follower = scenario.member({ protocols: [{ name: 'range', metadata }] });
  scenario.joinAll(follower, classic);
  classic.sync();
  for (const request of [() => follower.sync(), () => follower.join(), () => follower.heartbeat()]) {
    scenario.advance(9_000);
    expect([errorOf(classic.heartbeat()), errorOf(request())]).toEqual(['none', 'none']);
  }
});

test.each<[string, Parameters<typeof classicGroup>]>([
  ['policy forbids it', [{ migrationPolicy: 'downgrade' }]],
  ['protocol type is connect', [{}, { protocolType: 'connect' }]],
  ['is malformed', [{}, { protocols: [{ name: 'range', metadata: bytes('?') }] }]],
  ['user data', [{}, {}, Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7)]],
  ['a topic name of more than', [{}, { protocols: [{ name: 'range', metadata: encodeSubscription(['t'.repeat(250)]) }] }]],
])('an upgrade that fails with "%s" changes nothing', (reason, args) => {
  const { scenario, classic, consumer } = classicGroup(...args);
  const countBefore = scenario.records.length;
  const error = { error: 'group-id-not-found', message: expect.stringContaining(reason) };
  expect(consumer.send().response).toEqual({ ok: false, error });
  expect([scenario.records.length, errorOf(classic.heartbeat())]).toEqual([countBefore, 'none']);
});

test('with the policy `upgrade`, a group of only classic members stays a consumer group', () => {
  const { scenario, classic, consumer } = classicGroup({ migrationPolicy: 'upgrade' });
  consumer.heartbeat().send({ memberEpoch: -1 });
  expect([rejoin(classic), typeOf(scenario.group)]).toEqual([[0, 1, 2, 3], 'consumer']);
});

test('an empty group changes its type with its next member and keeps its offsets, whatever the policy', () => {
  const { scenario, classic, consumer } = classicGroup({ migrationPolicy: 'disabled' });
  classic.commit(5);
  classic.leave();
  expect(consumer.heartbeat().partitions).toHaveLength(4);
  expect(errorOf(scenario.member().join())).toBe('inconsistent-group-protocol');
  consumer.send({ memberEpoch: -1 });
  scenario.stabilize(scenario.member());
  scenario.crash();
  expect([typeOf(scenario.group), scenario.group.stored.offset('orders', 0)?.offset]).toEqual(['classic', 5]);
});

test('a classic member of a consumer group that heartbeats but never joins again is removed after its rebalance timeout', () => {
  const { scenario, classic, consumer } = classicGroup({}, { rebalanceTimeoutMs: 8_000 });
  consumer.heartbeat();
  const errors = [0, 7_999, 1].map((ms) => {
    scenario.advance(ms);
    return errorOf(classic.heartbeat());
  });
  expect(errors).toEqual(['rebalance-in-progress', 'rebalance-in-progress', 'unknown-member-id']);
});
