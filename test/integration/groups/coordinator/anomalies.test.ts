import { expect, test } from 'vitest';
import { groupDefaults } from '../../../../ts/coordinator/groups/machine/settings.js';
import { flushMicrotasks, Harness, loadedHarness, offsetIn } from './harness.js';
import { toPlainState } from './memory-log.js';
import { errorOf, expectOk } from './scenario.js';

// Regression tests for anomalies found in other systems, as far as a group coordinator can cause or prevent them.

test('spurious zero offset: an uncommitted offset is absent, and a committed zero is zero', async () => {
  const harness = await loadedHarness();
  harness.commit('g', 0, 1);
  harness.log.settle();
  for (const when of ['before a restart', 'after a restart']) {
    const pending = harness.send('fetchOffsets', { groupId: 'g', topics: [{ topic: 'orders', partitions: [0, 1] }] });
    await flushMicrotasks();
    const found = expectOk(pending).topics[0]?.partitions.map(({ committed }) => committed?.offset);
    expect(found, when).toEqual([undefined, 0]);
    harness.restart();
    await flushMicrotasks();
  }
});

test('consumer skips to the end: a committed offset never appears absent during startup', async () => {
  const harness = await loadedHarness();
  harness.commit('g', 5);
  harness.log.settle();
  harness.log.isLoadHeld = true;
  harness.restart();
  const loading = harness.fetch('g');
  await flushMicrotasks();
  harness.log.releaseLoads();
  const loaded = harness.fetch('g');
  await flushMicrotasks();
  expect([errorOf(loading), offsetIn(loaded)]).toEqual(['coordinator-load-in-progress', 5]);
});

test('consumer skips to the end: a partition idle beyond retention keeps its offset while the group has members', async () => {
  const longMs = 10 * 24 * 3_600_000;
  expect(longMs).toBeGreaterThan(groupDefaults.offsetsRetentionMs);
  const harness = await loadedHarness({
    group: { ...groupDefaults, initialRebalanceDelayMs: 0, sessionTimeoutMsMax: 2 * longMs },
  });
  const pending = harness.join('g', { protocolType: 'connect', sessionTimeoutMs: 2 * longMs });
  await flushMicrotasks();
  const { memberId, generationId } = expectOk(pending);
  harness.send('sync', { groupId: 'g', memberId, generationId, assignments: [] });
  harness.log.settle();
  const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: 5, metadata: '' }] }];
  harness.send('commit', { groupId: 'g', memberId, generationId, supportsGroupIdNotFound: true, topics });
  harness.log.settle();
  harness.clock.advance(longMs);
  harness.log.settle();
  const quiet = harness.fetch('g');
  await flushMicrotasks();
  expect(offsetIn(quiet)).toBe(5);
});

test('leader epoch ignored: the committed leader epoch survives a restart and compaction', async () => {
  const harness = await loadedHarness();
  const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: 5, leaderEpoch: 3, metadata: '' }] }];
  harness.send('commit', { groupId: 'g', memberId: '', generationId: -1, supportsGroupIdNotFound: true, topics });
  for (let count = 0; count < 100; count++) {
    harness.commit('h', count);
    harness.log.settle();
  }
  harness.log.compact();
  expect(harness.log.removedCount).toBe(99);
  harness.restart();
  await flushMicrotasks();
  const pending = harness.fetch('g');
  await flushMicrotasks();
  expect(expectOk(pending).topics[0]?.partitions[0]?.committed).toMatchObject({ offset: 5, leaderEpoch: 3 });
});

test('ack before disk: every acknowledged commit survives a power loss at any moment', async () => {
  for (let stored = 0; stored <= 4; stored++) {
    const harness = new Harness();
    await flushMicrotasks();
    const pending = [1, 2, 3, 4].map((offset) => harness.commit('g', offset, offset));
    harness.log.settle(stored);
    await flushMicrotasks();
    expect(pending.map(errorOf)).toEqual(pending.map((_, index) => (index < stored ? 'none' : 'waits')));
    harness.log.cutPower(0);
    harness.restart();
    await flushMicrotasks();
    const all = harness.send('fetchOffsets', { groupId: 'g', topics: undefined });
    await flushMicrotasks();
    expect(expectOk(all).topics[0]?.partitions.length ?? 0).toBe(stored);
  }
});

test('deleted offsets return: compaction before and after the deletion does not restore them', async () => {
  const harness = await loadedHarness();
  for (let partition = 0; partition < 600; partition++) harness.commit('g', 1, partition);
  harness.log.settle(500);
  harness.log.compact();
  for (const partition of [1, 599])
    harness.send('deleteOffsets', { groupId: 'g', topics: [{ topic: 'orders', partitions: [partition] }] });
  for (let count = 0; count < 2_000; count++) {
    harness.commit('g', count, 2);
    harness.log.settle(2);
  }
  harness.log.settle();
  harness.log.compact();
  expect(harness.log.records.length - harness.log.removedCount).toBe(598);
  expect(toPlainState(harness.log.replay())).toEqual(toPlainState(harness.log.replay(harness.log.history)));
  harness.restart();
  await flushMicrotasks();
  const all = harness.send('fetchOffsets', { groupId: 'g', topics: undefined });
  await flushMicrotasks();
  const left = expectOk(all).topics[0]?.partitions.map(({ partition }) => partition) ?? [];
  expect([left.length, left.includes(1), left.includes(599)]).toEqual([598, false, false]);
});
