import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import { encodeRecord } from '../../../../ts/coordinator/groups/records/record.js';
import { GroupRuntime } from '../../../../ts/coordinator/groups/runtime.js';
import type { GroupOperation } from '../../../../ts/model/groups/group-requests.js';
import { FakeGroupCluster } from '../../../support/fake-group-cluster.js';
import { flushMicrotasks, Harness, loadedHarness, newCounters, offsetIn } from './harness.js';
import { toPlainState } from './memory-log.js';
import { errorOf, expectOk, type PendingResponse } from './scenario.js';

test('a commit is acknowledged and visible only once it is durable', async () => {
  const harness = await loadedHarness();
  const committed = harness.commit('g', 5);
  const seen = harness.fetch('g');
  const other = harness.fetch('h');
  await flushMicrotasks();
  expect([errorOf(committed), errorOf(seen), errorOf(other)]).toEqual(['waits', 'waits', 'waits']);
  harness.log.settle();
  await flushMicrotasks();
  expect([errorOf(committed), offsetIn(seen), offsetIn(other)]).toEqual(['none', 5, undefined]);
});

test('a group does not wait for the records of other groups', async () => {
  const harness = await loadedHarness();
  harness.commit('g', 5);
  harness.log.settle();
  harness.commit('h', 1);
  const own = harness.fetch('g');
  await flushMicrotasks();
  expect(offsetIn(own)).toBe(5);
});

test('while the log is loading, no request is told that there are no offsets', async () => {
  const harness = new Harness({}, (log) => {
    log.isLoadHeld = true;
  });
  const heartbeat = harness.send('heartbeat', { groupId: 'g', memberId: 'm', generationId: 1 });
  // Clients fail on a load error here, so they are told to rejoin.
  const sync = harness.send('sync', { groupId: 'g', memberId: 'm', generationId: 1, assignments: [] });
  const pending = [harness.fetch('g'), harness.commit('g', 1), harness.join('g')];
  await flushMicrotasks();
  expect(pending.map((each) => errorOf<GroupOperation>(each))).toEqual(pending.map(() => 'coordinator-load-in-progress'));
  expect([errorOf(heartbeat), errorOf(sync)]).toEqual(['none', 'rebalance-in-progress']);
  harness.log.releaseLoads();
  expect(harness.runtime.isServing).toBe(true);
});

test('a failed append fails all pending requests, and the reload reflects whatever the log stored', async () => {
  const harness = await loadedHarness();
  harness.commit('g', 1);
  harness.log.settle();
  const first = harness.join('j');
  await flushMicrotasks();
  expect(errorOf(first)).toBe('none');
  const [second, kept, lost] = [harness.join('j'), harness.commit('g', 2), harness.commit('h', 3)];
  harness.log.fail(1);
  await flushMicrotasks();
  expect([errorOf(kept), errorOf(lost), errorOf(second)]).toEqual([
    'coordinator-not-available',
    'coordinator-not-available',
    'coordinator-not-available',
  ]);
  const early = harness.fetch('g');
  await flushMicrotasks();
  expect(errorOf(early)).toBe('coordinator-not-available');
  expect(harness.problems).toEqual(['the group coordinator for partition 0 failed and will reload in 1 s: injected failure']);
  harness.clock.advance(1_000);
  await flushMicrotasks();
  const [g, h] = [harness.fetch('g'), harness.fetch('h')];
  await flushMicrotasks();
  expect([offsetIn(g), offsetIn(h)]).toEqual([2, undefined]);
});

test('repeated append failures back off the reload, and the backoff resets after a quiet period', async () => {
  const harness = await loadedHarness();
  const backoffSeconds: number[] = [];
  const failOnce = async () => {
    harness.commit('g', 1);
    harness.log.fail(0);
    await flushMicrotasks();
    const seconds = Number(/in (\d+) s/.exec(harness.problems.at(-1) ?? '')?.[1]);
    backoffSeconds.push(seconds);
    harness.clock.advance(seconds * 1000 - 1);
    await flushMicrotasks();
    expect(harness.runtime.isServing).toBe(false);
    harness.clock.advance(1);
    await flushMicrotasks();
    expect(harness.runtime.isServing).toBe(true);
  };
  for (let count = 0; count < 8; count++) await failOnce();
  expect(backoffSeconds).toEqual([1, 2, 4, 8, 16, 32, 60, 60]);
  harness.clock.advance(600_000);
  await failOnce();
  expect(backoffSeconds.at(-1)).toBe(1);
});

test('retries an unreadable log and never treats it as empty', async () => {
  const key = encodeRecord({ kind: 'group', groupId: 'g', metadata: undefined }, 0).key;
  const harness = new Harness({}, (log) => void log.records.push({ key, value: Uint8Array.of(0, 3, 9), timestampMs: 0 }));
  await flushMicrotasks();
  const pending = harness.fetch('g');
  await flushMicrotasks();
  expect(errorOf(pending)).toBe('coordinator-not-available');
  expect(harness.problems[0]).toMatch(/could not decode record 0/);
  harness.log.records.length = 0;
  harness.clock.advance(1_000);
  await flushMicrotasks();
  expect(harness.runtime.isServing).toBe(true);
});

test('a group deletion is visible only once it is durable', async () => {
  const harness = await loadedHarness();
  harness.commit('g', 5);
  harness.log.settle();
  const deleted = harness.send('deleteGroup', { groupId: 'g' });
  const seen = harness.fetch('g');
  await flushMicrotasks();
  expect([errorOf(deleted), errorOf(seen)]).toEqual(['waits', 'waits']);
  harness.log.fail(0);
  harness.clock.advance(1_000);
  await flushMicrotasks();
  const again = harness.fetch('g');
  await flushMicrotasks();
  expect([errorOf(deleted), errorOf(seen), offsetIn(again)]).toEqual([
    'coordinator-not-available',
    'coordinator-not-available',
    5,
  ]);
});

test('rejects invalid group IDs, groups of other partitions and requests beyond the limits', async () => {
  const harness = await loadedHarness({ groupsMax: 1, requestsMax: 2 });
  const emptyId = harness.join('');
  const overlongId = harness.commit('x'.repeat(9_000), 1);
  const accepted = harness.commit('', 1);
  const second = harness.commit('g', 1);
  const third = harness.fetch('g');
  await flushMicrotasks();
  harness.log.settle();
  await flushMicrotasks();
  expect([emptyId, overlongId, accepted, second, third].map((each) => errorOf<GroupOperation>(each))).toEqual([
    'invalid-group-id',
    'invalid-group-id',
    'none',
    'policy-violation',
    'coordinator-not-available',
  ]);
  const { log, clock, settings } = harness;
  const random = { bytes: (size: number) => new Uint8Array(size) };
  const options = { log, clock, settings, random, counters: newCounters(), onProblem: () => undefined };
  const elsewhere = new GroupRuntime({
    cluster: new FakeGroupCluster(),
    isReplicated: false,
    ...options,
    partition: 1,
    partitionsCount: 50,
  });
  await flushMicrotasks();
  const pending: PendingResponse<'describe'> = { response: undefined };
  elsewhere.send('describe', { groupId: 'polygenelubricants' }, (response) => {
    pending.response = response;
  });
  await flushMicrotasks();
  expect(errorOf(pending)).toBe('not-coordinator');
});

test('a closed coordinator returns not-coordinator to pending and new requests', async () => {
  const harness = await loadedHarness();
  const waiting = harness.commit('g', 1);
  harness.runtime.close();
  const later = harness.fetch('g');
  harness.log.settle();
  harness.clock.advance(3_600_000);
  await flushMicrotasks();
  expect([errorOf(waiting), errorOf(later), harness.clock.timers]).toEqual(['not-coordinator', 'not-coordinator', 0]);
});

test('a draining coordinator fails joins and syncs but still accepts commits', async () => {
  const harness = await loadedHarness();
  const first = harness.join('g');
  await flushMicrotasks();
  harness.log.settle();
  await flushMicrotasks();
  const { memberId } = expectOk(first);
  const waiting = [
    harness.join('g'),
    harness.send('sync', { groupId: 'g', memberId, generationId: 1, assignments: [] }),
  ] as const;
  await flushMicrotasks();
  harness.runtime.drain();
  const late = harness.join('h');
  const committed = harness.commit('other', 5);
  await flushMicrotasks();
  harness.log.settle();
  await flushMicrotasks();
  expect(errorOf(waiting[0])).toBe('not-coordinator');
  expect(errorOf(waiting[1])).toBe('rebalance-in-progress');
  expect([errorOf(late), errorOf(committed)]).toEqual(['not-coordinator', 'none']);
});

test('over time, silent members are removed, offsets expire and empty groups are dropped', async () => {
  const harness = await loadedHarness();
  harness.join('g');
  harness.join('g', { instanceId: 'i' });
  harness.commit('simple', 1);
  expect(harness.groupsCount).toBe(2);
  harness.clock.advance(60_000);
  harness.log.settle();
  const described = harness.send('describe', { groupId: 'g' });
  await flushMicrotasks();
  expect(expectOk(described)).toMatchObject({ state: 'Empty', members: [], protocolType: 'consumer' });
  harness.clock.advance(8 * 24 * 3_600_000);
  harness.log.settle();
  expect(harness.groupsCount).toBe(0);
  expect(toPlainState(harness.log.replay())).toEqual([]);
});

test('offsets do not expire while the clock is unconfirmed', async () => {
  const harness = await loadedHarness();
  harness.commit('simple', 1);
  for (const isConfirmed of [false, true]) {
    Object.assign(harness.clock, { expiryMs: () => (isConfirmed ? harness.clock.wallMs() : Number.NEGATIVE_INFINITY) });
    harness.clock.advance(8 * 24 * 3_600_000);
    harness.log.settle();
    expect(harness.groupsCount).toBe(isConfirmed ? 0 : 1);
  }
});

test('a forward clock correction does not expire offsets early, even after a restart', async () => {
  const day = 24 * 3_600_000;
  const harness = await loadedHarness();
  harness.commit('old', 1);
  harness.clock.advance(2 * day);
  harness.log.settle();
  harness.clock.behindMs = 9 * day;
  harness.restart();
  await flushMicrotasks();
  harness.commit('simple', 2);
  harness.join('joined');
  harness.clock.advance(60_000);
  harness.commit('joined', 3);
  harness.clock.behindMs = 0;
  const seen = async () => {
    harness.clock.advance(1_200_000);
    harness.log.settle();
    const pending = ['old', 'simple', 'joined'].map((groupId) => harness.fetch(groupId));
    await flushMicrotasks();
    return pending.map(offsetIn);
  };
  expect(await seen()).toEqual([1, 2, 3]);
  harness.restart();
  await flushMicrotasks();
  expect(await seen()).toEqual([1, 2, 3]);
  harness.clock.advance(5 * day);
  expect(await seen()).toEqual([undefined, 2, 3]);
  harness.clock.advance(2 * day);
  expect(await seen()).toEqual([undefined, undefined, undefined]);
});

test('filters the group list by state and type', async () => {
  const harness = await loadedHarness();
  harness.commit('simple', 1);
  harness.join('g');
  const lists: unknown[] = [];
  const list = (states: readonly string[], types: readonly string[]) =>
    harness.runtime.list({ states, types }, (response) =>
      lists.push(response.ok ? response.value.map(({ groupId }) => groupId) : response.error),
    );
  list([], []);
  list(['EMPTY'], []);
  list(['completingrebalance'], ['Classic']);
  list([], ['consumer']);
  await flushMicrotasks();
  expect(lists).toEqual([]);
  harness.log.settle();
  await flushMicrotasks();
  expect(lists).toEqual([['simple', 'g'], ['simple'], ['g'], []]);
});

test.each([
  ['an append fails', 'coordinator-not-available', (harness: Harness) => harness.log.fail(0)],
  ['another node becomes leader', 'not-coordinator', (harness: Harness) => harness.runtime.close()],
])('when %s, a pending list request fails with %s', async (_, error, interrupt) => {
  const harness = await loadedHarness();
  harness.commit('g', 1);
  const lists: unknown[] = [];
  harness.runtime.list({ states: [], types: [] }, (response) => lists.push(response));
  interrupt(harness);
  await flushMicrotasks();
  expect(lists).toEqual([{ ok: false, error: { error } }]);
});

test('removes the offsets of a deleted topic even if the log fails at that moment', async () => {
  const harness = await loadedHarness();
  const topicId = '1'.repeat(32) as TopicId;
  harness.commit('g', 5, 0, 'orders', topicId);
  harness.log.settle();
  harness.runtime.forgetTopic('orders', topicId);
  harness.log.fail(0);
  harness.clock.advance(1_000);
  await flushMicrotasks();
  harness.commit('g', 7, 0, 'other');
  harness.log.settle();
  const [orders, other] = [harness.fetch('g'), harness.fetch('g', 'other')];
  await flushMicrotasks();
  expect([offsetIn(orders), offsetIn(other)]).toEqual([undefined, 7]);
});

test('a group above a lowered size limit rebalances when it is loaded', async () => {
  const harness = await loadedHarness();
  const joined = harness.join('g', { instanceId: 'i' });
  await flushMicrotasks();
  const { memberId, generationId } = expectOk(joined);
  harness.send('sync', { groupId: 'g', memberId, generationId, assignments: [] });
  harness.log.settle();
  Object.assign(harness.settings.group, { membersMax: 0 });
  harness.restart();
  await flushMicrotasks();
  const described = harness.send('describe', { groupId: 'g' });
  await flushMicrotasks();
  expect(expectOk(described).state).toBe('PreparingRebalance');
});

test('splits a large commit into several appends and responds after the last', async () => {
  const harness = await loadedHarness({ appendSizeMax: 1_000 });
  const partitions = Array.from({ length: 100 }, (_, partition) => ({ partition, offset: 1, metadata: 'x'.repeat(20) }));
  const topics = [{ topic: 'orders', partitions }];
  const pending = harness.send('commit', { groupId: 'g', memberId: '', generationId: -1, supportsGroupIdNotFound: true, topics });
  expect(harness.log.pending).toBeGreaterThan(5);
  harness.log.settle(harness.log.pending - 1);
  await flushMicrotasks();
  expect(errorOf(pending)).toBe('waits');
  harness.log.settle();
  await flushMicrotasks();
  expect(errorOf(pending)).toBe('none');
});

test('a generated member ID is the client ID followed by a UUID', async () => {
  const harness = await loadedHarness();
  const pending = harness.join('g', { requiresKnownMemberId: true });
  await flushMicrotasks();
  expect(pending.response).toEqual({
    ok: false,
    error: { error: 'member-id-required', memberId: 'c-01010101-0101-4101-8101-010101010101' },
  });
});

test('rejects commits above the memory limit until memory is freed', async () => {
  const harness = await loadedHarness({ sizeMax: 1_000 });
  const pending = Array.from({ length: 22 }, (_, partition) => harness.commit('g', 1, partition));
  harness.log.settle();
  const newcomer = harness.join('h');
  const removed = harness.send('deleteOffsets', { groupId: 'g', topics: [{ topic: 'orders', partitions: [0, 1, 2] }] });
  const again = harness.commit('g', 2, 21);
  harness.log.settle();
  await flushMicrotasks();
  expect(pending.filter((each) => errorOf(each) === 'policy-violation')).toHaveLength(6);
  expect([errorOf(newcomer), errorOf(removed), errorOf(again)]).toEqual(['policy-violation', 'none', 'none']);
});

test('admits a member to a group with committed offsets even above the memory limit', async () => {
  const harness = await loadedHarness({ sizeMax: 1_000 });
  harness.commit('g', 1);
  harness.log.settle();
  const pending = [harness.join('g'), harness.join('h')];
  harness.log.settle();
  await flushMicrotasks();
  expect(pending.map(errorOf)).toEqual(['none', 'policy-violation']);
});

test('pending member IDs and their groups count toward the memory limit', async () => {
  const harness = await loadedHarness({ sizeMax: 20_000 });
  const clientId = 'x'.repeat(1_000);
  const pending = Array.from({ length: 30 }, (_, index) =>
    harness.join(`g${index % 3}`, { clientId, requiresKnownMemberId: true }),
  );
  await flushMicrotasks();
  expect(new Set(pending.map(errorOf))).toEqual(new Set(['member-id-required', 'policy-violation']));
  harness.clock.advance(60_000);
  const later = harness.join('g');
  await flushMicrotasks();
  expect(errorOf(later)).not.toBe('policy-violation');
});
