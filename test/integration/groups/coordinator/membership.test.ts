import { expect, test } from 'vitest';
import { bytes, errorOf, expectOk, Scenario, subscription, text } from './scenario.js';

// Scenarios of Kafka's classic group protocol, from the clients' point of view.

test('when two members join, the leader sees both and each gets its assignment', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 3_000 });
  const [a, b] = [scenario.member(), scenario.member()];
  const [pendingA, pendingB] = [a.join(), b.join()];
  scenario.advance(2_999);
  expect(errorOf(pendingA)).toBe('waits');
  scenario.advance(3_001);
  expect(a.acceptJoin(pendingA)).toMatchObject({
    generationId: 1,
    leaderId: a.memberId,
    protocolName: 'range',
    skipAssignment: false,
  });
  expect(a.joined?.members.map(({ memberId }) => memberId)).toEqual([a.memberId, b.memberId]);
  expect(b.acceptJoin(pendingB)).toMatchObject({ generationId: 1, leaderId: a.memberId, members: [] });

  const followed = b.sync();
  expect(errorOf(followed)).toBe('waits');
  const led = a.sync([a, b]);
  expect(text(expectOk(led).assignment)).toBe(`${a.memberId}@1`);
  expect(text(expectOk(followed).assignment)).toBe(`${b.memberId}@1`);
  expect(scenario.state).toBe('Stable');
  expect(errorOf(b.heartbeat())).toBe('none');
});

test('the initial delay is extended while members keep joining, up to the rebalance timeout', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 3_000 });
  const overrides = { rebalanceTimeoutMs: 10_000 };
  const pending = [scenario.member(overrides).join()];
  for (let second = 2; second <= 9; second += 2) {
    scenario.advance(2_000);
    pending.push(scenario.member(overrides).join());
  }
  scenario.advance(1_000);
  expect(pending.map(errorOf)).toEqual(pending.map(() => 'waits'));
  scenario.advance(1_000);
  expect(pending.map(errorOf)).toEqual(pending.map(() => 'none'));
  expect(scenario.group.generationId).toBe(1);
});

test('without an initial delay, a single member starts a generation immediately', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  expect(a.acceptJoin(a.join()).generationId).toBe(1);
});

test('when a member dies, heartbeats tell the others to rebalance without it', () => {
  const scenario = new Scenario();
  const [a, b] = [scenario.member(), scenario.member()];
  const first = a.join();
  const joining = b.join();
  a.acceptJoin(first);
  a.acceptJoin(a.join());
  b.acceptJoin(joining);
  a.sync([a, b]);
  b.sync();
  expect([a.generationId, b.generationId]).toEqual([2, 2]);

  scenario.advance(6_000);
  expect(errorOf(a.heartbeat())).toBe('none');
  scenario.advance(6_000);
  expect(errorOf(a.heartbeat())).toBe('rebalance-in-progress');
  expect(errorOf(b.heartbeat())).toBe('unknown-member-id');
  expect(a.acceptJoin(a.join())).toMatchObject({ generationId: 3, leaderId: a.memberId });
  expect(a.joined?.members).toHaveLength(1);
});

test('when the leader dies between join and sync, followers rejoin and a new leader is elected', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [a, b] = [scenario.member(), scenario.member()];
  scenario.joinAll(a, b);
  expect(a.isLeader).toBe(true);
  const waiting = b.sync();
  scenario.advance(9_999);
  expect(errorOf(waiting)).toBe('waits');
  scenario.advance(1);
  expect(errorOf(waiting)).toBe('rebalance-in-progress');
  expect(b.acceptJoin(b.join())).toMatchObject({ generationId: 2, leaderId: b.memberId });
  expect(errorOf(a.sync([a, b]))).toBe('unknown-member-id');
});

test('removes a follower that never sends SyncGroup', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [a, b] = [scenario.member({ rebalanceTimeoutMs: 20_000 }), scenario.member({ rebalanceTimeoutMs: 20_000 })];
  scenario.joinAll(a, b);
  a.sync([a, b]);
  for (let count = 0; count < 4; count++) {
    scenario.advance(5_000 - 1);
    a.heartbeat();
    b.heartbeat();
  }
  scenario.advance(4);
  expect(errorOf(a.heartbeat())).toBe('rebalance-in-progress');
  expect(errorOf(b.heartbeat())).toBe('unknown-member-id');
});

test('removes a dynamic member, but not a static one, that misses the rebalance timeout', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000, sessionTimeoutMsMax: 1e9 });
  const overrides = { sessionTimeoutMs: 1e6, rebalanceTimeoutMs: 5_000 };
  const [a, slow, staticMember] = [
    scenario.member(overrides),
    scenario.member(overrides),
    scenario.member({ ...overrides, instanceId: 'fixed' }),
  ];
  scenario.stabilize(a, slow, staticMember);

  const again = a.join();
  scenario.advance(4_999);
  expect(errorOf(again)).toBe('waits');
  scenario.advance(1);
  expect(a.acceptJoin(again).members.map(({ memberId }) => memberId)).toEqual([a.memberId, staticMember.memberId]);
  expect(errorOf(slow.heartbeat())).toBe('unknown-member-id');
});

test('a member waiting for a rebalance does not time out, unless it is new', () => {
  const scenario = new Scenario({ sessionTimeoutMsMax: 1e9, newMemberTimeoutMs: 30_000 });
  const slow = scenario.member({ sessionTimeoutMs: 1e8, rebalanceTimeoutMs: 60_000 });
  const [known, fresh] = [scenario.member(), scenario.member()];
  scenario.stabilize(slow);
  const joining = known.join();
  slow.acceptJoin(slow.join());
  known.acceptJoin(joining);
  slow.sync([slow, known]);
  known.sync();
  const [again, first] = [known.join({ protocols: [{ name: 'range', metadata: bytes('x') }] }), fresh.join()];
  scenario.advance(29_999);
  expect([errorOf(again), errorOf(first)]).toEqual(['waits', 'waits']);
  scenario.advance(1);
  expect([errorOf(again), errorOf(first)]).toEqual(['waits', 'unknown-member-id']);
  scenario.advance(30_000);
  expect(errorOf(again)).toBe('none');
});

test('a rebalance with only absent static members waits until one rejoins', () => {
  const scenario = new Scenario({ sessionTimeoutMsMax: 1e9 });
  const staticMember = scenario.member({ instanceId: 'fixed', sessionTimeoutMs: 1e6, rebalanceTimeoutMs: 5_000 });
  scenario.stabilize(staticMember);
  const dynamicMember = scenario.member({ rebalanceTimeoutMs: 5_000, sessionTimeoutMs: 6_000 });
  const pending = dynamicMember.join();
  dynamicMember.leave();
  expect(errorOf(pending)).toBe('unknown-member-id');
  scenario.advance(20_000);
  expect(scenario.state).toBe('PreparingRebalance');
  expect(staticMember.acceptJoin(staticMember.join())).toMatchObject({ generationId: 2, leaderId: staticMember.memberId });
});

test('rejects heartbeat, sync and commit from an older generation', () => {
  const scenario = new Scenario();
  const [a, zombie] = [scenario.member(), scenario.member()];
  scenario.stabilize(a);
  zombie.memberId = a.memberId;
  zombie.generationId = a.generationId;
  a.acceptJoin(a.join());
  a.sync([a]);
  expect(a.generationId).toBe(2);
  expect(errorOf(zombie.heartbeat())).toBe('illegal-generation');
  expect(errorOf(zombie.sync([zombie]))).toBe('illegal-generation');
  expect(errorOf(zombie.commit(7))).toBe('illegal-generation');
});

test('ignores a second assignment from the leader in the same generation', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  const later = a.sync([], { assignments: [{ memberId: a.memberId, assignment: bytes('another') }] });
  expect(text(expectOk(later).assignment)).toBe(`${a.memberId}@1`);
});

test('a retried join gets the same response without a rebalance', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [a, b] = [scenario.member(), scenario.member()];
  scenario.joinAll(a, b);
  expect(expectOk(a.join()).members).toHaveLength(2);
  a.sync([a, b]);
  b.sync();
  expect(expectOk(b.join())).toMatchObject({ generationId: 1, members: [] });
  expect(scenario.state).toBe('Stable');
});

test('a duplicate join fails the earlier request and completes the later one', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const a = scenario.member();
  const first = a.join();
  const second = a.join();
  expect(errorOf(first)).toBe('rebalance-in-progress');
  scenario.advance(1_000);
  expect(errorOf(second)).toBe('none');
});

test('a cooperative member triggers a rebalance by rejoining with a different subscription', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [a, b] = [scenario.member(), scenario.member()];
  scenario.stabilize(a, b);
  const revoked = b.join({ protocols: [{ name: 'range', metadata: subscription('orders', 'without-3') }] });
  expect(errorOf(revoked)).toBe('waits');
  expect(errorOf(a.commit(5))).toBe('none');
  expect(errorOf(a.heartbeat())).toBe('rebalance-in-progress');
  a.acceptJoin(a.join());
  b.acceptJoin(revoked);
  expect([a.generationId, b.generationId]).toEqual([2, 2]);
});

const unfinishedJoin = {
  requiresKnownMemberId: true,
  sessionTimeoutMs: 6_000,
  clientId: 'ghost',
  clientHost: '/h',
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: bytes('x') }],
  canSkipAssignment: false,
};

test('a pending member ID blocks the rebalance until it is used or expires', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 0 });
  const [a, b] = [scenario.member(), scenario.member()];
  scenario.stabilize(a);
  const unfinished = scenario.send('join', { ...unfinishedJoin, memberId: '' });
  expect(errorOf(unfinished)).toBe('member-id-required');
  expect(scenario.state).toBe('Stable');
  const joining = b.join();
  const again = a.join();
  expect([errorOf(joining), errorOf(again)]).toEqual(['waits', 'waits']);
  scenario.advance(6_000);
  expect([errorOf(joining), errorOf(again)]).toEqual(['none', 'none']);
  const late = unfinished.response?.ok === false ? (unfinished.response.error.memberId ?? '') : '';
  expect(errorOf(b.join({ memberId: late }))).toBe('unknown-member-id');
});

test('a rebalance does not wait for a pending member whose join was rejected', () => {
  const scenario = new Scenario({ membersMax: 2 });
  const [a, b] = [scenario.member(), scenario.member()];
  scenario.stabilize(a);
  const pending = scenario.send('join', { ...unfinishedJoin, memberId: '' });
  const memberId = pending.response?.ok === false ? (pending.response.error.memberId ?? '') : '';
  const [again, joining] = [a.join(), b.join()];
  expect([errorOf(again), errorOf(joining)]).toEqual(['waits', 'waits']);
  expect(errorOf(scenario.send('join', { ...unfinishedJoin, memberId }))).toBe('group-max-size-reached');
  expect([errorOf(again), errorOf(joining)]).toEqual(['none', 'none']);
});

test('an old client joins in one step and uses its session timeout as the rebalance timeout', () => {
  const scenario = new Scenario();
  const old = scenario.member({ requiresKnownMemberId: false, rebalanceTimeoutMs: undefined, sessionTimeoutMs: 7_000 });
  old.acceptJoin(old.join());
  expect(scenario.group.members.rebalanceTimeoutMs).toBe(7_000);
});

test.each([
  ['a session timeout that is too short', { sessionTimeoutMs: 5_999 }, 'invalid-session-timeout'],
  ['a session timeout that is too long', { sessionTimeoutMs: 1_800_001 }, 'invalid-session-timeout'],
  ['no protocol', { protocols: [] }, 'inconsistent-group-protocol'],
  ['a different protocol type', { protocolType: 'connect' }, 'inconsistent-group-protocol'],
  ['no protocol in common', { protocols: [{ name: 'own', metadata: bytes('') }] }, 'inconsistent-group-protocol'],
  ['an unknown member ID', { memberId: 'someone' }, 'unknown-member-id'],
  ['an unknown instance ID', { memberId: 'someone', instanceId: 'i' }, 'unknown-member-id'],
  ['an overlong client ID', { clientId: 'x'.repeat(9_000) }, 'policy-violation'],
  [
    'more metadata than the group allows',
    { protocols: [{ name: 'range', metadata: new Uint8Array(1 << 20) }] },
    'group-max-size-reached',
  ],
] as const)('rejects a join with %s', (_, overrides, error) => {
  const scenario = new Scenario();
  scenario.stabilize(scenario.member());
  const other = scenario.member();
  expect(errorOf(other.join(overrides))).toBe(error);
  expect(scenario.state).toBe('Stable');
});

test('rejects joins beyond the maximum group size', () => {
  const scenario = new Scenario({ membersMax: 2, initialRebalanceDelayMs: 1_000 });
  const members = [scenario.member(), scenario.member(), scenario.member()];
  const pending = members.map((member) => member.join());
  expect(pending.map(errorOf)).toEqual(['waits', 'waits', 'group-max-size-reached']);
  scenario.advance(2_000);
  expect(errorOf(scenario.member().join())).toBe('group-max-size-reached');
});

test('counts only one of several large protocols toward the group size', () => {
  const topics = Array.from({ length: 1_000 }, (_, index) => `orders-of-customer-${index}`);
  const offered = ['range', 'cooperative-sticky'].map((name) => ({ name, metadata: subscription(...topics) }));
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const members = Array.from({ length: 30 }, () => scenario.member({ protocols: offered }));
  expect(members.map((member) => errorOf(member.join())).filter((error) => error !== 'waits')).toEqual([]);
  // Offered protocols still use memory.
  const many = Array.from({ length: 100 }, (_, index) => ({ name: `p${index}`, metadata: subscription(...topics) }));
  expect(errorOf(scenario.member({ protocols: [...offered, ...many] }).join())).toBe('group-max-size-reached');
});

test('a group above a lowered size limit drops the members that rejoin last', () => {
  const before = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const members = [before.member(), before.member(), before.member()];
  before.stabilize(...members);

  const after = new Scenario({ membersMax: 2 });
  after.records = before.records;
  after.crash();
  expect(after.state).toBe('PreparingRebalance');
  const again = members.map((member) => {
    const same = after.member();
    same.memberId = member.memberId;
    return same.join();
  });
  // The rebalance does not wait for the rejected member.
  expect(again.map(errorOf)).toEqual(['none', 'none', 'group-max-size-reached']);
  expect(after.state).toBe('CompletingRebalance');
});

test('chooses a non-consumer protocol by vote among those that all members support', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const withProtocols = (...names: readonly string[]) => ({
    protocolType: 'connect',
    protocols: names.map((name) => ({ name, metadata: bytes(name) })),
  });
  const [a, b, c] = [
    scenario.member(withProtocols('x', 'y', 'z')),
    scenario.member(withProtocols('z', 'y')),
    scenario.member(withProtocols('z', 'w', 'y')),
  ];
  scenario.joinAll(a, b, c);
  const { joined } = a;
  expect(joined).toMatchObject({ protocolType: 'connect', protocolName: 'z' });
  expect(joined?.members.map(({ metadata }) => text(metadata))).toEqual(['z', 'z', 'z']);
});

test.each([
  [{ protocolType: 'connect' }, 'inconsistent-group-protocol'],
  [{ protocolName: 'sticky' }, 'inconsistent-group-protocol'],
  [{ protocolType: 'consumer', protocolName: 'range' }, 'none'],
  [{ generationId: 7 }, 'illegal-generation'],
  [{ memberId: 'other' }, 'unknown-member-id'],
  [{ instanceId: 'i' }, 'unknown-member-id'],
])('a sync with %o returns %s', (more, error) => {
  const scenario = new Scenario();
  const a = scenario.member();
  a.acceptJoin(a.join());
  expect(errorOf(a.sync([a], more))).toBe(error);
});

test('rejects assignments too large for one record, and the group continues', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  a.acceptJoin(a.join());
  const assignments = [{ memberId: a.memberId, assignment: new Uint8Array(1 << 20) }];
  expect(errorOf(a.sync([], { assignments }))).toBe('unknown-server-error');
  expect(errorOf(a.sync([a]))).toBe('none');
});

test('leave handles several members, instance IDs and pending IDs, and reports unknown members', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [a, staticMember] = [scenario.member(), scenario.member({ instanceId: 'fixed' })];
  scenario.joinAll(a, staticMember);
  const newcomer = scenario.member().join();
  const pendingId = 'id-99';
  scenario.group.pending.add(pendingId, 1e9);
  const left = scenario.send('leave', {
    members: [
      { memberId: '', instanceId: 'fixed' },
      { memberId: '', instanceId: 'unknown' },
      { memberId: 'unknown-member' },
      { memberId: pendingId },
      { memberId: a.memberId, instanceId: 'fixed' },
    ],
  });
  expect(expectOk(left).members.map(({ error }) => error)).toEqual([
    undefined,
    'unknown-member-id',
    'unknown-member-id',
    undefined,
    'unknown-member-id',
  ]);
  expect([errorOf(newcomer), scenario.state]).toEqual(['waits', 'PreparingRebalance']);
  expect(errorOf(a.leave())).toBe('none');
  expect(errorOf(newcomer)).toBe('none');
});

test('when the last member leaves, the group is persisted as empty in the next generation', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  a.leave();
  expect([scenario.state, scenario.group.generationId]).toEqual(['Empty', 2]);
  scenario.crash();
  expect([scenario.state, scenario.group.generationId, scenario.group.protocolType]).toEqual(['Empty', 2, 'consumer']);
});

test('after a crash, the generation continues and members get a full session timeout', () => {
  const scenario = new Scenario({ initialRebalanceDelayMs: 1_000 });
  const [a, b] = [scenario.member(), scenario.member()];
  scenario.stabilize(a, b);
  scenario.advance(9_000);
  scenario.crash();
  scenario.advance(9_000);
  expect(errorOf(a.heartbeat())).toBe('none');
  expect(errorOf(b.commit(3))).toBe('none');
  expect(text(expectOk(b.sync()).assignment)).toBe(`${b.memberId}@1`);
  scenario.advance(10_000);
  expect([scenario.state, scenario.group.members.count]).toEqual(['Empty', 0]);
});

test('a crash during a rebalance restores the previous generation', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  a.acceptJoin(a.join());
  expect(a.generationId).toBe(2);
  scenario.crash();
  expect(errorOf(a.heartbeat())).toBe('illegal-generation');
  expect(a.acceptJoin(a.join()).generationId).toBe(2);
});

test('a pending member that leaves causes no rebalance and is no longer awaited', () => {
  const scenario = new Scenario();
  const [a, b] = [scenario.member(), scenario.member()];
  scenario.stabilize(a);
  const leaveUnjoined = (memberId: string) => {
    scenario.group.pending.add(memberId, 1e9);
    return () => errorOf(scenario.send('leave', { members: [{ memberId, instanceId: undefined }] }));
  };
  expect([leaveUnjoined('id-98')(), scenario.state, errorOf(a.heartbeat())]).toEqual(['none', 'Stable', 'none']);
  const leave = leaveUnjoined('id-99');
  const joined = [b.join(), a.join()];
  expect(joined.map(errorOf)).toEqual(['waits', 'waits']);
  leave();
  expect(joined.map(errorOf)).toEqual(['none', 'none']);
});
