import { expect, test } from 'vitest';
import { errorOf, expectOk, type Scenario } from './scenario.js';
import { reconcile, ScenarioConsumer, withOrders } from './scenario-consumer.js';

const described = (scenario: Scenario) => expectOk(scenario.send('describeModern', { type: 'consumer' }));

/** `first` has all four partitions, and `second` has just joined. */
function twoMembers(instanceId?: string) {
  const scenario = withOrders();
  const first = new ScenarioConsumer(scenario, 'first', { instanceId }).heartbeat();
  const second = new ScenarioConsumer(scenario, 'second').heartbeat();
  return { scenario, first, second };
}

test('a partition moves only after its owner has confirmed the revocation, and the owner keeps its epoch until then', () => {
  const { scenario, first, second } = twoMembers();
  const progress = () => [first.epoch, first.partitions, second.heartbeat().epoch, second.partitions, described(scenario).state];
  expect(progress()).toEqual([2, [0, 1, 2, 3], 3, [], 'Reconciling']);
  first.heartbeat();
  expect(progress()).toEqual([2, [0, 2], 3, [], 'Reconciling']);
  first.heartbeat();
  expect(progress()).toEqual([3, [0, 2], 3, [1, 3], 'Stable']);
});

test('a heartbeat that changes nothing writes nothing, and gets no assignment unless it is a full one', () => {
  const { scenario, first, second } = twoMembers();
  reconcile(first, second);
  const countBefore = scenario.records.length;
  expect(expectOk(first.send({ topics: undefined, owned: undefined })).assignment).toBeUndefined();
  expect(expectOk(first.send()).assignment).toEqual(first.owned);
  expect(scenario.records).toHaveLength(countBefore);
});

test('a member that does not revoke within its rebalance timeout is removed, also after a crash', () => {
  const { scenario, first, second } = twoMembers();
  first.send();
  scenario.crash();
  scenario.advance(19_999);
  expect([errorOf(first.send()), second.heartbeat().partitions]).toEqual(['none', []]);
  scenario.advance(1);
  expect([errorOf(first.send()), second.heartbeat().partitions]).toEqual(['unknown-member-id', [0, 1, 2, 3]]);
});

test("a silent member is removed after the group's own session timeout", () => {
  const { scenario, first, second } = twoMembers();
  scenario.cluster.setConfig('g', { consumerSessionTimeoutMs: 50_000 });
  reconcile(first, second);
  scenario.advance(49_999);
  expect(second.heartbeat().partitions).toHaveLength(2);
  scenario.advance(1);
  expect(second.heartbeat().partitions).toHaveLength(4);
});

test('the previous epoch is accepted only until the member has sent the new one, and only with partitions that it still has', () => {
  const { first } = twoMembers();
  const all = first.owned;
  first.heartbeat().send();
  expect([errorOf(first.send({ owned: all })), errorOf(first.send())]).toEqual(['fenced-member-epoch', 'none']);
  first.heartbeat().heartbeat();
  expect(errorOf(first.send({ memberEpoch: first.epoch - 1 }))).toBe('fenced-member-epoch');
});

test('a commit with an older epoch is accepted only for partitions that the member has held since', () => {
  const { first, second } = twoMembers();
  reconcile(first, second);
  const older = { generationId: first.epoch - 1 };
  const producer = { producerId: 1, producerEpoch: 0 };
  expect([first.commit(0, older), first.commit(1, older), second.commit(1, older)].map(errorOf)).toEqual([
    'none',
    'stale-member-epoch',
    'stale-member-epoch',
  ]);
  expect(errorOf(first.commit(1, { ...older, producer }))).toBe('illegal-generation');
  expect(errorOf(first.commit(0, { generationId: first.epoch + 1 }))).toBe('stale-member-epoch');
  expect(errorOf(first.commit(0, { supportsGroupIdNotFound: false }))).toBe('unsupported-version');
});

test('a static member passes its partitions to its next process without a rebalance, but only after it has left', () => {
  const { scenario, first, second } = twoMembers('instance');
  reconcile(first, second);
  const next = new ScenarioConsumer(scenario, 'next', { instanceId: 'instance' });
  expect(errorOf(next.send())).toBe('unreleased-instance-id');
  first.send({ memberEpoch: -2 });
  expect([next.heartbeat().epoch, next.partitions]).toEqual([first.epoch, first.partitions]);
  expect([errorOf(first.send()), errorOf(first.commit(0))]).toEqual(['fenced-instance-id', 'unknown-member-id']);
});

test('a regular expression that is resolved after its topic was assigned to another member still gets its share', () => {
  const scenario = withOrders();
  let matches: readonly string[] = [];
  scenario.cluster.matching = () => matches;
  const byName = new ScenarioConsumer(scenario, 'name');
  const byRegex = new ScenarioConsumer(scenario, 'regex', { topics: [], regex: 'o.*' });
  reconcile(byName, byRegex);
  matches = ['orders'];
  scenario.apply({ kind: 'cluster-changed' });
  reconcile(byName, byRegex);
  expect([byName.partitions.length, byRegex.partitions.length]).toEqual([2, 2]);
});

test('a member keeps its partitions while a new coordinator resolves its regular expression', () => {
  const scenario = withOrders();
  const member = new ScenarioConsumer(scenario, 'regex', { topics: [], regex: 'o.*' }).heartbeat();
  scenario.cluster.matching = () => undefined;
  scenario.crash();
  expect(member.heartbeat().partitions).toEqual([0, 1, 2, 3]);
});

test('a target assignment that a crash cut short gets an epoch of its own, so that it still fences commits', () => {
  const scenario = withOrders();
  const first = new ScenarioConsumer(scenario, 'first', { regex: 'none' }).heartbeat();
  const second = new ScenarioConsumer(scenario, 'second');
  second.send();
  scenario.records.splice(scenario.records.findLastIndex((each) => each.kind === 'modern' && each.part === 'targetEpoch'));
  scenario.cluster.matching = () => undefined;
  scenario.crash();
  const generationId = first.epoch;
  reconcile(second, first);
  expect([second.partitions, errorOf(first.commit(1, { generationId }))]).toEqual([[1, 3], 'stale-member-epoch']);
});

test('a poll ends when a heartbeat would change the member, and otherwise after its wait', () => {
  const { scenario, first, second } = twoMembers();
  const poll = ({ memberId, epoch }: ScenarioConsumer) =>
    scenario.send('awaitChange', { memberId, memberEpoch: epoch, waitMs: 1_000 });
  const waiting = poll(second);
  expect(expectOk(poll(first))).toEqual({ isChanged: true });
  first.heartbeat();
  expect(errorOf(waiting)).toBe('waits');
  first.heartbeat();
  expect(expectOk(waiting)).toEqual({ isChanged: true });
  const idle = poll(first);
  scenario.advance(1_000);
  expect(expectOk(idle)).toEqual({ isChanged: false });
});

test('offsets of subscribed topics never expire, and those of an empty group expire counting from when it became empty', () => {
  const scenario = withOrders({ offsetsRetentionMs: 10_000 });
  const member = new ScenarioConsumer(scenario, 'member').heartbeat();
  const countAfter = (ms: number) => {
    scenario.advance(ms);
    scenario.apply({ kind: 'sweep' });
    return scenario.group.stored.offsetsCount;
  };
  member.commit(0);
  expect(countAfter(20_000)).toBe(1);
  member.send({ memberEpoch: -1 });
  expect([countAfter(9_999), countAfter(1), scenario.group.stored.isEmpty]).toEqual([1, 0, true]);
});

test.each([
  [{ memberEpoch: -3 }, 'invalid-request'],
  [{ memberEpoch: -2 }, 'invalid-request'],
  [{ memberId: ' ' }, 'invalid-request'],
  [{ instanceId: '' }, 'invalid-request'],
  [{ rebalanceTimeoutMs: undefined }, 'invalid-request'],
  [{ rebalanceTimeoutMs: 2 ** 31 }, 'invalid-request'],
  [{ owned: undefined }, 'invalid-request'],
  [{ topics: undefined }, 'invalid-request'],
  [{ assignor: 'sticky' }, 'unsupported-assignor'],
  [{ regex: '[' }, 'invalid-regular-expression'],
  [{ memberEpoch: 1 }, 'unknown-member-id'],
])('a first heartbeat with %j gets %s and creates no group', (fields, error) => {
  const scenario = withOrders();
  expect([errorOf(new ScenarioConsumer(scenario, 'member').send(fields)), scenario.records]).toEqual([error, []]);
});
