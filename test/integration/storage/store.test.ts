import { BatchHeader, hasValidCrc } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import { crc32c } from '../../../ts/native/codec.js';
import { loadAddon } from '../../../ts/native/load.js';
import { DataDirectory, LogStore } from '../../../ts/native/log.js';
import { rejectionCodes, storeCodes } from '../../../ts/native/log-events.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { follow, lead } from '../../support/roles.mjs';
import { attachRing, batchOf, clock, EventRecorder, openDirectory, openLog, publish, tickUntil } from '../../support/store.js';

removeDirectoriesAfterwards();

test('Rust and TypeScript have the same codes in the same order', () => {
  const native = JSON.parse(loadAddon().describeLogCodes());
  expect(native).toEqual({ rejections: rejectionCodes, store: storeCodes });
});

test('a batch in a ring is acknowledged, read from the ring, and read from its file after a restart', async () => {
  const data = await newDirectory();
  const { directory, store, events, handle } = openLog(data);
  const writer = attachRing(store);
  const batch = batchOf(['a', 'b', 'c']);
  publish(writer, handle, 7, batch);
  tickUntil(store, events, () => events.acks.length === 1);
  expect(events.acks[0]).toMatchObject({ partition: handle, requestId: 7, base: 0, next: 3, isBuffered: false });
  const hot = store.read(handle, 8, 1, 3, 1 << 20);
  if (!hot.ok || typeof hot.value.found === 'string')
    throw new Error(`expected a read from ring memory, got ${JSON.stringify(hot)}`);
  const [slice] = hot.value.found;
  expect(slice).toMatchObject({ ring: 0, position: 0n, size: batch.length, base: 0, next: 3 });
  const stored = writer.data.slice(slice?.offset, (slice?.offset ?? 0) + batch.length);
  // The bytes from the attributes on are the producer's. The broker sets the leader epoch that precedes them.
  expect(stored.subarray(21)).toEqual(batch.subarray(21));
  expect(store.close(events)).toBeUndefined();
  directory.close();

  const again = openLog(data);
  expect(again.directory.report).toMatchObject({ isFresh: false, incarnation: 2, entries: 0 });
  expect(again.store.binding.partitions()).toMatchObject([
    { handle: again.handle, logStart: 0, end: 3, localDurableOffset: 3, durability: 'fsync' },
  ]);
  expect(again.store.read(again.handle, 9, 0, 3, 1 << 20)).toEqual({
    ok: true,
    value: { bounds: { logStart: 0, highWatermark: 3, lastStable: 3, purgedBelow: 0, replacedBelow: 0 }, found: 'pending' },
  });
  tickUntil(again.store, again.events, () => again.events.reads.length === 1);
  expect(again.events.reads).toEqual([{ ok: true, value: { size: batch.length, next: 3, requiredSize: 0 } }]);
  expect(again.store.takeRead(again.handle, 9, new Uint8Array(batch.length - 1))).toBe(false);
  const target = new Uint8Array(batch.length);
  expect(again.store.takeRead(again.handle, 9, target)).toBe(true);
  expect(again.store.takeRead(again.handle, 9, target)).toBe(false);
  expect(target).toEqual(stored);
  const header = BatchHeader.parse(target);
  expect(header.ok && hasValidCrc(target, header.value, crc32c)).toBe(true);
  again.store.close(again.events);
  again.directory.close();
});

test('an oversize append is stored after batches put into a ring earlier', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  publish(attachRing(store), handle, 1, batchOf(['a']));
  store.appendLarge(handle, 2, batchOf(['b']));
  tickUntil(store, events, () => events.acks.length === 2);
  expect(events.acks).toMatchObject([
    { requestId: 1, base: 0 },
    { requestId: 2, base: 1 },
  ]);
  store.close(events);
  directory.close();
});

test('thousands of events are delivered in order, hundreds per native call', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  const writer = attachRing(store);
  const count = 3000;
  const batch = batchOf(['x']);
  for (let requestId = 0; requestId < count; requestId++) publish(writer, handle, requestId, batch);
  const calls = tickUntil(store, events, () => events.acks.length === count);
  expect(events.acks.map(({ requestId }) => requestId)).toEqual(Array.from({ length: count }, (_, requestId) => requestId));
  expect(events.acks.map(({ base }) => base)).toEqual(events.acks.map(({ requestId }) => requestId));
  const { nativeCalls, appendedBatches } = store.counters();
  expect(appendedBatches).toBe(count);
  // Calls to tick and wait, a few for setup, and one more per 512 events, but none per batch.
  expect(nativeCalls).toBeLessThan(calls + 20 + count / 512);
  store.release();
  directory.close();
});

test('close drains pending appends and delivers their acks', async () => {
  const data = await newDirectory();
  const { directory, store, events, handle } = openLog(data);
  const writer = attachRing(store);
  for (let requestId = 0; requestId < 600; requestId++) publish(writer, handle, requestId, batchOf(['x']));
  store.tick(events);
  expect(store.close(events)).toBeUndefined();
  expect(events.acks.length).toBe(600);
  directory.close();
});

test('invalid batches are rejected with a specific code and are not written', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  const good = batchOf(['good']);
  const broken = good.slice();
  broken[good.length - 1] = (broken[good.length - 1] ?? 0) ^ 1;
  store.appendLarge(handle, 1, broken);
  store.appendLarge(handle, 2, batchOf(['x'.repeat(1 << 20)]));
  store.appendLarge(handle, 3, good.subarray(0, 30));
  store.appendLarge(handle + 5, 4, good);
  store.appendLarge(handle, 5, good);
  tickUntil(store, events, () => events.acks.length + events.rejections.length === 5);
  const codes = events.rejections.map(({ requestId, code }) => [requestId, code]).sort();
  expect(codes).toEqual([
    [1, 'corrupt-batch'],
    [2, 'too-large'],
    [3, 'too-short'],
    [4, 'unknown-partition'],
  ]);
  expect(events.rejections.find(({ requestId }) => requestId === 2)?.details[1]).toBe(1 << 20);
  expect(events.acks).toMatchObject([{ requestId: 5, base: 0, next: 1 }]);
  store.release();
  directory.close();
});

test('partition operations succeed or report why they failed', async () => {
  const { directory, store, events, handle } = openLog(await newDirectory());
  for (let index = 0; index < 5; index++) store.appendLarge(handle, index, batchOf(['a', 'b'], 1_000 + index));
  tickUntil(store, events, () => events.acks.length === 5);
  const operate = (requestId: number, ...rest: [Parameters<LogStore['startOperation']>[2], number?]) => {
    const before = events.completed.length + events.failures.length;
    expect(store.startOperation(handle, requestId, ...rest)).toBeUndefined();
    tickUntil(store, events, () => events.completed.length + events.failures.length > before);
  };
  const operateAsFollower: typeof operate = (...operation) => {
    follow(store, handle);
    operate(...operation);
    lead(store, handle);
  };
  operateAsFollower(10, 'truncate', 6);
  expect(store.partition(handle)).toMatchObject({ logStart: 0, end: 6 });
  operate(11, 'log-start', 2);
  expect(store.partition(handle)).toMatchObject({ logStart: 2, end: 6 });
  expect(store.extent(handle)).toMatchObject({ logStart: 2, segmentsCount: 1 });
  operateAsFollower(12, 'truncate', 1);
  expect(events.failures).toEqual([{ code: 'out-of-range', message: 'offset out of range: the log spans offsets 2 to 6' }]);
  operate(13, 'buffered');
  expect(store.partition(handle)?.durability).toBe('buffered');
  expect(store.read(handle, 1, 0, 6, 100)).toEqual({
    ok: false,
    error: { code: 'out-of-range', message: 'offset out of range: the log spans offsets 2 to 6' },
  });
  expect(store.read(handle, 1, 6, 99, 100)).toEqual({
    ok: true,
    value: { bounds: { logStart: 2, highWatermark: 6, lastStable: 6, purgedBelow: 0, replacedBelow: 0 }, found: 'empty' },
  });
  expect(store.find(handle, 1, 1_002)).toBeUndefined();
  expect(store.find(handle, 2, 5_000)).toBeUndefined();
  tickUntil(store, events, () => events.finds.length === 2);
  const found = { offset: 4, timestamp: 1_002, leaderEpoch: 1 };
  expect(new Map(events.finds)).toEqual(
    new Map([
      [1, { ok: true, value: found }],
      [2, { ok: true, value: undefined }],
    ]),
  );
  operateAsFollower(14, 'reset', 100);
  expect(store.partition(handle)).toMatchObject({ logStart: 100, end: 100 });
  operate(15, 'delete');
  expect(store.partition(handle)).toBeUndefined();
  expect(store.extent(handle)).toBeUndefined();
  expect(store.read(handle, 1, 0, 6, 100)).toMatchObject({ ok: false, error: { code: 'unknown-partition' } });
  expect(events.completed.filter((requestId) => requestId >= 10)).toEqual([10, 11, 13, 14, 15]);
  store.release();
  directory.close();
});

test('the lock is held until the last holder closes, and closed objects fail with "closed"', async () => {
  const data = await newDirectory();
  const { directory, store, events, handle } = openLog(data);
  const second = () => DataDirectory.open({ data, shards: 1, journalSize: 8 << 20, batchSizeMax: 1 << 20, clock });
  expect(second()).toMatchObject({ ok: false, error: { code: 'in-use' } });
  expect(LogStore.open(directory.id, 0, clock)).toMatchObject({ ok: false, error: { code: 'busy' } });
  expect(LogStore.open(directory.id, 1, clock)).toMatchObject({ ok: false, error: { code: 'wrong-setting' } });
  directory.close();
  directory.close();
  expect(directory.takeConsensus()).toMatchObject({ ok: false, error: { code: 'closed' } });
  expect(second()).toMatchObject({ ok: false, error: { code: 'in-use' } });
  store.appendLarge(handle, 1, batchOf(['x']));
  tickUntil(store, events, () => events.acks.length === 1);
  store.release();
  store.release();
  expect(store.appendLarge(handle, 2, batchOf(['x']))).toMatchObject({ code: 'closed' });
  expect(store.tick(events)).toBe(false);
  expect(store.binding.partitions()).toEqual([]);
  expect(LogStore.open(directory.id, 0, clock)).toMatchObject({ ok: false, error: { code: 'closed' } });
  const third = openDirectory(data);
  expect(third.report.entries).toBe(1);
  third.close();
});

test.each([
  [{ io: 'magic' as 'auto' }, 'wrong-setting'],
  [{ shards: 0 }, 'wrong-setting'],
])('rejects the invalid options %j', async (options, code) => {
  const data = await newDirectory();
  const complete = { data, shards: 1, journalSize: 8 << 20, batchSizeMax: 1 << 20, clock, ...options };
  expect(DataDirectory.open(complete)).toMatchObject({ ok: false, error: { code } });
});

test('an event handler may append but not tick', async () => {
  const { directory, store, handle } = openLog(await newDirectory());
  class ReentrantRecorder extends EventRecorder {
    problem = '';

    override appended(...args: Parameters<EventRecorder['appended']>) {
      super.appended(...args);
      try {
        store.tick(this);
      } catch (error) {
        this.problem = String(error);
      }
      if (this.acks.length === 1) store.appendLarge(handle, 2, batchOf(['second']));
    }
  }
  const recorder = new ReentrantRecorder();
  store.appendLarge(handle, 1, batchOf(['first']));
  tickUntil(store, recorder, () => recorder.acks.length === 2);
  expect(recorder.problem).toContain('an event handler must not start another tick');
  store.release();
  directory.close();
});
