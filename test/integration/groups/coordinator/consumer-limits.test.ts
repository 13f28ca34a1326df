import { expect, test, vi } from 'vitest';
import { Targets } from '../../../../ts/coordinator/groups/assignors/targets.js';
import { coordinatorDefaults } from '../../../../ts/coordinator/groups/settings.js';
import type { ConsumerHeartbeat } from '../../../../ts/model/groups/group-members.js';
import { flushMicrotasks, type Harness, loadedHarness } from './harness.js';
import { encodeSubscription } from './model-classic.js';
import { errorOf, expectOk } from './scenario.js';
import { ScenarioConsumer, withOrders } from './scenario-consumer.js';

const names = (count: number, prefix = 't') => Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const protocolsOf = (count: number) => names(count).map((name) => ({ name, metadata: encodeSubscription(['orders']) }));

test.each([
  ['a long member ID', { memberId: 'm'.repeat(8_001) }],
  ['a long rack ID', { rackId: 'r'.repeat(8_001) }],
  ['a long topic name', { topics: ['t'.repeat(250)] }],
  ['too many topic names', { topics: names(20_001) }],
  ['a large subscription', { topics: names(500, 't'.repeat(200)) }],
  ['too many partitions', { topics: ['huge'] }],
])('a member with %s is rejected, and creates no group', (_, fields) => {
  const scenario = withOrders({ groupSizeMax: 100_000 });
  scenario.cluster.setTopic('huge', 40_000);
  expect([errorOf(new ScenarioConsumer(scenario, 'member').send(fields)), scenario.records]).toEqual(['invalid-request', []]);
});

test('a full group rejects new members, but not the successor of a static member', () => {
  const scenario = withOrders({ modernMembersMax: { consumer: 1, share: 1 } });
  new ScenarioConsumer(scenario, 'first', { instanceId: 'i' }).heartbeat().send({ memberEpoch: -2 });
  expect(errorOf(new ScenarioConsumer(scenario, 'other').send())).toBe('group-max-size-reached');
  expect(errorOf(scenario.member({ protocols: protocolsOf(1) }).join())).toBe('group-max-size-reached');
  expect(errorOf(new ScenarioConsumer(scenario, 'next', { instanceId: 'i' }).send())).toBe('none');
});

test('a classic member with very many protocols cannot join a consumer group', () => {
  const scenario = withOrders();
  new ScenarioConsumer(scenario, 'member').heartbeat();
  expect(errorOf(scenario.member({ protocols: protocolsOf(33) }).join())).toBe('group-max-size-reached');
});

test('many topics are accepted for members that subscribe alike, and limited for members that do not', () => {
  const admitted = (topicsOf: (memberId: string) => readonly string[]) => {
    const scenario = withOrders({ assignmentCostMax: 1_000 });
    return names(50, 'm').filter((id) => errorOf(new ScenarioConsumer(scenario, id).send({ topics: topicsOf(id) })) === 'none');
  };
  expect(admitted(() => names(100))).toHaveLength(50);
  expect(admitted((memberId) => [memberId, ...names(100)])).toHaveLength(6);
});

test('topics that are created after the members joined cannot make an assignment arbitrarily costly', () => {
  const scenario = withOrders({ assignmentCostMax: 100 });
  for (const memberId of names(10, 'm'))
    new ScenarioConsumer(scenario, memberId, { topics: [], regex: `t.*|${memberId}` }).send();
  for (const name of names(30)) scenario.cluster.setTopic(name, 1);
  const { members } = expectOk(scenario.send('describeModern', { type: 'consumer' }));
  expect(members.flatMap(({ targetAssignment }) => targetAssignment)).toHaveLength(10);
});

test('members that join a large group at once share one assignment, which follows after a pause', () => {
  const scenario = withOrders();
  scenario.cluster.setTopic('orders', 10_000);
  for (const memberId of names(100, 'm')) new ScenarioConsumer(scenario, memberId).heartbeat();
  const epochs = () => expectOk(scenario.send('describeModern', { type: 'consumer' }));
  expect(epochs()).toMatchObject({ state: 'Assigning', groupEpoch: 101, assignmentEpoch: 2 });
  scenario.advance(50);
  expect(epochs()).toMatchObject({ state: 'Reconciling', groupEpoch: 101, assignmentEpoch: 101 });
});

test.each(['uniform', 'range', 'copartitioned'])('a large %s assignment is computed in several steps', (assignor) => {
  const scenario = withOrders();
  for (const name of names(5)) scenario.cluster.setTopic(name, 10_000);
  const added = vi.spyOn(Targets.prototype, 'add');
  const counts: number[] = [];
  new ScenarioConsumer(scenario, 'member', { assignor, topics: names(5) }).heartbeat();
  for (let tick = 0; tick < 10; tick++) {
    counts.push(added.mock.calls.length);
    added.mockClear();
    scenario.advance(20);
  }
  added.mockRestore();
  expect(Math.max(...counts)).toBeLessThanOrEqual(20_000);
  expect(scenario.group.stored.modern?.targetedCount).toBe(50_000);
});

test('an assignment whose group changes during a pause is stored for the remaining members, and another follows', () => {
  const scenario = withOrders();
  const join = (memberId: string, instanceId?: string) => new ScenarioConsumer(scenario, memberId, { instanceId }).heartbeat();
  const [leaving, replaced] = [join('leaving'), join('replaced', 'i')];
  scenario.cluster.setTopic('orders', 30_000);
  leaving.send({ memberEpoch: -1 });
  replaced.send({ memberEpoch: -2 });
  for (const member of [['successor', 'i'], ['new']] as const) join(member[0], member[1]);
  const counts = () =>
    ['leaving', 'replaced', 'successor', 'new'].map(
      (id) => [...(scenario.group.stored.modern?.targetOf(id).values() ?? [])].flat().length,
    );
  scenario.advance(20);
  expect(counts()).toEqual([0, 0, 15_000, 0]);
  scenario.advance(1_000);
  expect(counts()).toEqual([0, 0, 15_000, 15_000]);
});

test('partitions that are added while an assignment is paused are assigned by the next', () => {
  const scenario = withOrders();
  new ScenarioConsumer(scenario, 'member').heartbeat();
  for (const count of [20_000, 20_001]) scenario.cluster.setTopic('orders', count);
  scenario.advance(1_000);
  expect(scenario.group.stored.modern?.targetedCount).toBe(20_001);
});

test('a group whose epoch nears the end of 32 bits takes no more members, and its members can still leave', () => {
  const scenario = withOrders();
  const member = new ScenarioConsumer(scenario, 'member').heartbeat();
  const value = { epoch: 2 ** 31 - 100, topicsHash: 0 };
  scenario.records.push({ kind: 'modern', groupId: 'g', type: 'consumer', part: 'epoch', value });
  scenario.crash();
  expect(errorOf(new ScenarioConsumer(scenario, 'other').send())).toBe('invalid-request');
  expect(errorOf(member.heartbeat().send({ memberEpoch: -1 }))).toBe('none');
});

const joining = { memberId: 'm', memberEpoch: 0, clientId: 'c', clientHost: '/h', rebalanceTimeoutMs: 1_000, owned: [] };

async function heartbeat(harness: Harness, groupId: string, fields: Partial<ConsumerHeartbeat> = {}) {
  const pending = harness.send('consumerHeartbeat', { groupId, ...joining, topics: ['orders'], ...fields });
  harness.log.settle();
  await flushMicrotasks();
  return pending;
}

test('above the memory limit no member can be added or grow, but members can heartbeat, unsubscribe and leave', async () => {
  const harness = await loadedHarness({ sizeMax: 1_200 });
  const { memberEpoch } = expectOk(await heartbeat(harness, 'g'));
  const errorFor = async (fields: object) => errorOf(await heartbeat(harness, 'g', { memberEpoch, ...fields }));
  expect(errorOf(await heartbeat(harness, 'other'))).toBe('policy-violation');
  for (const fields of [{ ...joining, memberId: 'new' }, { topics: ['b'] }, { regex: '.*' }, { rackId: 'rack' }])
    expect(await errorFor(fields)).toBe('policy-violation');
  for (const fields of [{}, { topics: [] }, { memberEpoch: -1 }]) expect(await errorFor(fields)).toBe('none');
});

test('consumer groups count towards the limit on groups', async () => {
  const harness = await loadedHarness({ groupsMax: 1 });
  expect([await heartbeat(harness, 'a'), await heartbeat(harness, 'b')].map(errorOf)).toEqual(['none', 'policy-violation']);
});

async function tenGroups(sizeMax = coordinatorDefaults.sizeMax) {
  const harness = await loadedHarness({ sizeMax });
  for (const groupId of names(10)) await heartbeat(harness, groupId);
  const reassignedCount = () => harness.notes.filter((note) => note.includes('topics changed')).length;
  return { harness, reassignedCount };
}

test('a new topic is assigned in slices when that takes long', async () => {
  const { harness, reassignedCount } = await tenGroups();
  const { clock } = harness;
  clock.monotonicMs = () => ++clock.nowMs;
  harness.cluster.setTopic('orders', 1);
  expect(reassignedCount()).toBe(1);
  clock.advance(1_000);
  expect(reassignedCount()).toBe(10);
});

test('groups whose assignments are paused continue in slices, and all of them finish', async () => {
  const { harness, reassignedCount } = await tenGroups();
  const { clock } = harness;
  harness.cluster.setTopic('orders', 20_000);
  clock.monotonicMs = () => ++clock.nowMs;
  const counts = new Set<number>();
  for (let ms = 0; ms < 500; ms++) {
    clock.advance(1);
    counts.add(reassignedCount());
  }
  expect([...counts]).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
});

test('a new topic is not assigned to more groups than fit in memory', async () => {
  const { harness, reassignedCount } = await tenGroups(20_000);
  harness.cluster.setTopic('orders', 500);
  harness.clock.advance(1_000);
  expect(reassignedCount()).toBe(2);
});
