import { expect, test } from 'vitest';
import { bytes, errorOf, expectOk, Scenario, text } from './scenario.js';

const sessions = { sessionTimeoutMs: 60_000 };

function pair(canSkipAssignment = true) {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const leader = scenario.member({ ...sessions, instanceId: 'l', canSkipAssignment });
  const follower = scenario.member({ ...sessions, instanceId: 'f', canSkipAssignment });
  scenario.stabilize(leader, follower);
  return { scenario, leader, follower };
}

test('a restarted follower keeps its generation and assignment without a rebalance, and its old process is fenced', () => {
  const { scenario, leader, follower } = pair();
  const before = follower.memberId;
  const restarted = scenario.member({ ...sessions, instanceId: 'f' });
  expect(restarted.acceptJoin(restarted.join())).toMatchObject({ generationId: 1, members: [], skipAssignment: false });
  expect(restarted.memberId).not.toBe(before);
  expect(text(expectOk(restarted.sync()).assignment)).toBe(`${before}@1`);
  expect([
    errorOf(follower.heartbeat()),
    errorOf(follower.commit(1)),
    errorOf(follower.join()),
    errorOf(follower.leave()),
  ]).toEqual(['fenced-instance-id', 'fenced-instance-id', 'fenced-instance-id', 'none']);
  expect(errorOf(leader.heartbeat())).toBe('none');
  expect(errorOf(restarted.heartbeat())).toBe('none');
});

test('a restarted leader stays leader, sees all members and is told to skip the assignment', () => {
  const { scenario } = pair();
  const restarted = scenario.member({ ...sessions, instanceId: 'l' });
  const joined = restarted.acceptJoin(restarted.join());
  expect(joined).toMatchObject({ generationId: 1, leaderId: restarted.memberId, skipAssignment: true });
  expect(joined.members).toHaveLength(2);
});

test('a restarted leader that cannot skip the assignment is given the old leader ID', () => {
  const { scenario, leader } = pair(false);
  const restarted = scenario.member({ ...sessions, instanceId: 'l', canSkipAssignment: false });
  expect(restarted.acceptJoin(restarted.join())).toMatchObject({ leaderId: leader.memberId, members: [], skipAssignment: false });
  expect(errorOf(restarted.sync())).toBe('none');
});

test('the new ID of a restarted member survives a crash', () => {
  const { scenario, follower } = pair();
  const restarted = scenario.member({ ...sessions, instanceId: 'f' });
  restarted.acceptJoin(restarted.join());
  scenario.crash();
  expect([errorOf(restarted.heartbeat()), errorOf(follower.heartbeat())]).toEqual(['none', 'fenced-instance-id']);
});

test('a restarted member whose protocols change the chosen protocol triggers a rebalance', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const both = [
    { name: 'sticky', metadata: bytes('s') },
    { name: 'range', metadata: bytes('r') },
  ];
  const a = scenario.member({ ...sessions, instanceId: 'a', protocols: both });
  const b = scenario.member({ ...sessions, instanceId: 'b', protocols: both });
  scenario.stabilize(a, b);
  expect(a.joined?.protocolName).toBe('sticky');
  const restarted = scenario.member({ ...sessions, instanceId: 'b', protocols: both.slice(1) });
  const pending = restarted.join();
  expect([errorOf(pending), scenario.state]).toEqual(['waits', 'PreparingRebalance']);
  a.acceptJoin(a.join());
  expect(restarted.acceptJoin(pending).protocolName).toBe('range');
});

test('a member that restarts between join and sync triggers a rebalance', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [a, b] = [scenario.member({ ...sessions, instanceId: 'a' }), scenario.member({ ...sessions, instanceId: 'b' })];
  scenario.joinAll(a, b);
  const waiting = b.sync();
  const restarted = scenario.member({ ...sessions, instanceId: 'b' });
  const pending = restarted.join();
  expect([errorOf(waiting), errorOf(pending), errorOf(a.sync([a, b]))]).toEqual([
    'fenced-instance-id',
    'waits',
    'rebalance-in-progress',
  ]);
});

test('of two processes with the same instance ID, the later one wins', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [early, late] = [scenario.member({ instanceId: 'a' }), scenario.member({ instanceId: 'a' })];
  const [first, second] = [early.join(), late.join()];
  expect([errorOf(first), errorOf(second)]).toEqual(['fenced-instance-id', 'waits']);
  scenario.advance(2_000);
  expect(late.acceptJoin(second).members).toHaveLength(1);
});
