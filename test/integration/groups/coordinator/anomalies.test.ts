import { expect, test } from 'vitest';
import { flushMicrotasks, Harness, loadedHarness } from './harness.js';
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
