import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { BatchPlan } from '@millrace/protocol/records/build';
import { expect, test } from 'vitest';
import { crc32c } from '../../../ts/native/codec.js';
import type { Tail } from '../../../ts/native/log.js';
import { diskSpace } from '../../../ts/native/system-files.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { follow, lead } from '../../support/roles.mjs';
import { attachRing, batchOf, opened, openLog, openLogWithoutRole, publish, tickUntil } from '../../support/store.js';

removeDirectoriesAfterwards();

test('a leader epoch can be used once, is stamped and acknowledged, and ends where the next one starts', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  expect(follow(store, handle, 3)).toBeUndefined();
  expect(lead(store, handle, 3)).toMatchObject({ code: 'leader-epoch-used' });
  expect(lead(store, handle, 4)).toBeUndefined();
  expect(lead(store, handle + 1, 9)).toMatchObject({ code: 'unknown-partition' });
  store.appendLarge(handle, 1, batchOf(['a', 'b']));
  tickUntil(store, events, () => events.acks.length === 1);
  expect(lead(store, handle, 6)).toBeUndefined();
  store.appendLarge(handle, 2, batchOf(['c']));
  tickUntil(store, events, () => events.acks.length === 2);
  expect(events.acks).toMatchObject([
    { leaderEpoch: 4, base: 0, isDuplicate: false },
    { leaderEpoch: 6, base: 2, isDuplicate: false },
  ]);
  expect([4, 5, 6, 7].map((leaderEpoch) => store.epochEnd(handle, leaderEpoch))).toEqual([
    { leaderEpoch: 4, end: 2 },
    { leaderEpoch: 4, end: 2 },
    { leaderEpoch: 6, end: 3 },
    undefined,
  ]);
  expect(store.partition(handle)).toMatchObject({ leaderEpoch: 6, segmentsCount: 1 });
  expect(store.partition(handle)?.size).toBe(batchOf(['a', 'b']).length + batchOf(['c']).length);
  store.release();
  directory.close();
});

test('after a restart a partition takes the epoch given by the metadata, regardless of the incarnation', async () => {
  const data = await newDirectory();
  for (let start = 1; start <= 4; start++) {
    const { directory, store, events, handle } = openLogWithoutRole(data);
    if (start === 1) expect(lead(store, handle, 1)).toBeUndefined();
    if (start === 2) expect(lead(store, handle, 40)).toBeUndefined();
    if (start === 4) {
      expect(directory.report.incarnation).toBe(4);
      expect(store.partition(handle)?.leaderEpoch).toBe(40);
      expect(store.epochEnd(handle, 41)).toBeUndefined();
      expect(lead(store, handle, 40)).toMatchObject({ code: 'leader-epoch-used' });
      expect(lead(store, handle, 41)).toBeUndefined();
      expect(store.partition(handle)?.leaderEpoch).toBe(41);
    }
    if (start !== 3) {
      store.appendLarge(handle, start, batchOf(['x']));
      tickUntil(store, events, () => events.acks.length === 1);
      expect(events.acks[0]?.leaderEpoch).toBe([1, 40, 0, 41][start - 1]);
    }
    store.close(events);
    directory.close();
  }
});

test('a retried batch is acknowledged as a duplicate', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  const plan = new BatchPlan([{ timestamp: 1, key: null, value: Buffer.from('a') }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  const view = new DataView(batch.buffer);
  view.setBigInt64(43, 7n);
  view.setInt16(51, 0);
  view.setInt32(53, 0);
  view.setUint32(17, crc32c(batch.subarray(21)));
  store.appendLarge(handle, 1, batch);
  store.appendLarge(handle, 2, batch);
  tickUntil(store, events, () => events.acks.length === 2);
  expect(events.acks).toMatchObject([
    { requestId: 1, base: 0, isDuplicate: false },
    { requestId: 2, base: 0, isDuplicate: true },
  ]);
  store.release();
  directory.close();
});

test('new settings apply from the next batch, and absent ones stay unchanged', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  expect(store.configure(handle, { batchSizeMax: 100, durability: 'buffered' })).toBeUndefined();
  expect(store.configure(handle, { isLogAppendTime: true, segmentSizeMax: 120 })).toBeUndefined();
  expect(store.configure(handle + 1, {})).toMatchObject({ code: 'unknown-partition' });
  store.appendLarge(handle, 1, batchOf(['x'.repeat(200)]));
  for (let requestId = 2; requestId < 5; requestId++) store.appendLarge(handle, requestId, batchOf(['a'], 5));
  tickUntil(store, events, () => events.acks.length === 3);
  expect(events.rejections).toMatchObject([{ requestId: 1, code: 'too-large' }]);
  expect(events.acks[0]?.timestamp).toBeGreaterThan(1_600_000_000_000);
  expect(store.partition(handle)).toMatchObject({ durability: 'fsync', segmentsCount: 3 });
  expect(store.binding.applyRetention()).toBe(0);
  expect(store.configure(handle, { retentionSize: 0 })).toBeUndefined();
  expect(store.binding.applyRetention()).toBe(1);
  tickUntil(store, events, () => (store.partition(handle)?.logStart ?? 0) > 0);
  store.release();
  directory.close();
});

test('the tails of many partitions are read from ring memory in one native call', async () => {
  const { directory, store, events, topic, handle } = openLog(await newDirectory());
  const config = topic.settings;
  const added = Array.from({ length: 600 }, (_, index) => ({ topic: topic.id, index: index + 1, config }));
  const handles = [handle, ...opened(store.createPartitions(9, added))];
  for (const one of handles) lead(store, one, 1);
  tickUntil(store, events, () => events.completed.length === 601);
  const writer = attachRing(store);
  const batch = batchOf(['tail']);
  handles.forEach((one, requestId) => void publish(writer, one, requestId, batch));
  handles.slice(0, 3).forEach((one, requestId) => void publish(writer, one, 700 + requestId, batch));
  tickUntil(store, events, () => events.acks.length === 604);

  const tails: (Tail | undefined)[] = [];
  const before = store.counters().nativeCalls;
  const few = [0, 1, 2, 3].map((at) => ({ handle: handles[at] ?? -1, from: at === 1 ? 1 : 0, sizeMax: at === 2 ? 1 : 1 << 20 }));
  store.readTails([...few, { handle: 9999, from: 0, sizeMax: 1 }], (_wanted, tail) => void tails.push(tail));
  // One call for the tails and one for the counters.
  expect(store.counters().nativeCalls - before).toBe(2);
  expect(tails.map((tail) => tail?.slices.map(({ base, next }) => [base, next]))).toEqual([
    [
      [0, 1],
      [1, 2],
    ],
    [[1, 2]],
    [[0, 1]],
    [[0, 1]],
    undefined,
  ]);
  expect(tails[0]).toMatchObject({ logStart: 0, highWatermark: 2 });
  const slice = tails[0]?.slices[0];
  const stored = writer.data.slice(slice?.offset, (slice?.offset ?? 0) + batch.length);
  expect(stored.subarray(21)).toEqual(batch.subarray(21));

  tails.length = 0;
  const all = handles.map((one) => ({ handle: one, from: 0, sizeMax: 1 << 20 }));
  const start = store.counters().nativeCalls;
  store.readTails(all, (wanted, tail) => {
    expect(wanted).toBe(all[tails.length]);
    tails.push(tail);
  });
  expect(store.counters().nativeCalls - start).toBe(4);
  expect(tails.filter((tail) => tail?.slices[0]?.base === 0).length).toBe(601);
  store.release();
  directory.close();
});

test('a tail too long for one call is truncated and can be continued', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  const writer = attachRing(store);
  const count = 3000;
  for (let requestId = 0; requestId < count; requestId++) publish(writer, handle, requestId, batchOf(['x']));
  tickUntil(store, events, () => events.acks.length === count);
  let from = 0;
  let calls = 0;
  while (from < count) {
    store.readTails([{ handle, from, sizeMax: 1 << 30 }], (_wanted, tail) => {
      expect(tail?.slices[0]?.base).toBe(from);
      from = tail?.slices.at(-1)?.next ?? count;
    });
    calls += 1;
  }
  expect(calls).toBeLessThan(5);
  store.release();
  directory.close();
});

test('an offline store rejects appends and still serves reads', async () => {
  const data = await newDirectory();
  const { directory, store, events, topic, handle } = openLog(data);
  const { id } = topic;
  const other = opened(store.createPartitions(9, [{ topic: id, index: 1, config: topic.settings }]))[0] ?? -1;
  lead(store, other);
  const writer = attachRing(store);
  store.appendLarge(other, 1, batchOf(['from its file']));
  publish(writer, handle, 2, batchOf(['from the ring']));
  tickUntil(store, events, () => events.acks.length === 2 && store.binding.isIdle());
  // Remove the directory so that creating the next segment fails.
  await rm(join(data, 'topics', `${id}-0`), { recursive: true });
  store.configure(handle, { segmentSizeMax: 1 });
  publish(writer, handle, 3, batchOf(['lost']));
  tickUntil(store, events, () => events.offlineEvents.length === 1);
  store.appendLarge(other, 4, batchOf(['refused']));
  follow(store, other);
  expect(store.startOperation(other, 5, 'truncate', 0)).toBeUndefined();
  lead(store, other);
  tickUntil(store, events, () => events.rejections.length === 2 && events.failures.length === 1);
  expect(events.offlineEvents[0]).toContain('segment');
  expect(events.rejections).toMatchObject([{ code: 'offline' }, { code: 'offline' }]);
  expect(events.failures).toMatchObject([{ code: 'offline' }]);

  expect(store.read(handle, 6, 0, 1, 1000)).toMatchObject({ ok: true, value: { found: [{ base: 0, next: 1 }] } });
  store.readTails([{ handle, from: 0, sizeMax: 1000 }], (_wanted, tail) => expect(tail?.slices.length).toBe(1));
  expect(store.read(other, 7, 0, 1, 1000)).toMatchObject({ ok: true, value: { found: 'pending' } });
  tickUntil(store, events, () => events.reads.length === 1);
  expect(events.reads).toMatchObject([{ ok: true, value: { next: 1 } }]);
  expect(store.find(other, 8, 0)).toBeUndefined();
  tickUntil(store, events, () => events.finds.length === 1);
  expect(events.finds).toMatchObject([[8, { ok: true, value: { offset: 0 } }]]);
  store.release();
  directory.close();
});

test('reports filesystem space, and fails for a missing path', async () => {
  const space = opened(diskSpace(await newDirectory()));
  expect(space.totalSize).toBeGreaterThan(space.freeSize);
  expect(space.freeSize).toBeGreaterThan(0);
  expect(diskSpace('/nowhere/at/all')).toMatchObject({ ok: false, error: { code: 'io' } });
});
