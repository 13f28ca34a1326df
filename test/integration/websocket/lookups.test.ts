import { ok } from '@millrace/common/result';
import { expect, test, vi } from 'vitest';
import type { Access } from '../../../ts/gateway/authorization/access.js';
import { nodeQueue } from '../../../ts/gateway/requests/queue.js';
import { type LookupRequest, lookUpKey, RequestFlow } from '../../../ts/gateway/tables/lookup.js';
import { MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { quietScheduler } from '../../support/gateway/quiet-scheduler.js';
import { FilterHarness } from './filter-harness.js';

function lookUp(harness: FilterHarness, changes: Partial<LookupRequest> = {}) {
  const access = { checkFiltered: (_, filter) => ok(filter), recheck: (_topic, _filter) => undefined } as Access;
  const request = { topic: 't', key: Buffer.from('k'), access, flow: new RequestFlow(), ...changes };
  return new Promise((resolve) => lookUpKey(harness.tables, request, resolve));
}

test('a lookup finds a record whose tail has not arrived yet, and leaves nothing charged to the send budget', async () => {
  const harness = new FilterHarness();
  harness.subscribe({});
  await harness.settle();
  harness.write([{ key: 'k' }]);
  const tails = harness.shard.pending.splice(0);
  const found = lookUp(harness);
  await harness.settle();
  harness.shard.pending.push(...tails);
  await harness.settle();
  expect(await found).toMatchObject({ value: { record: { partition: 0 } } });
  expect(harness.sendBudget.used).toBe(0);
});

test('a lookup finds a key whose record is replaced and compacted away while it runs', async () => {
  const harness = new FilterHarness({ readSizeMax: 1, isCompacted: true });
  for (const key of ['a', 'k', 'b']) harness.write([{ key }]);
  harness.replaceBeforeRead(1, 'k', async () => undefined);
  const found = lookUp(harness);
  await harness.settle();
  expect(await found).toMatchObject({ value: { record: { partition: 0 } } });
});

test('a lookup does not return an old record, if the latest one is replaced and compacted away while it runs', async () => {
  const harness = new FilterHarness({ readSizeMax: 1, isCompacted: true });
  for (const key of ['k', 'k', 'b']) harness.write([{ key }]);
  harness.replaceBeforeRead(1, 'k', async () => undefined);
  const found = lookUp(harness);
  await harness.settle();
  expect(await found).toMatchObject({ value: { record: { offset: 3 } } });
});

test('a lookup that compaction has overtaken catches up in the same turn, so it cannot be overtaken in every turn', async () => {
  const harness = new FilterHarness({ readSizeMax: 1, isCompacted: true });
  for (const key of ['a', 'k', 'b']) harness.write([{ key }]);
  harness.replaceBeforeRead(1, 'k', async () => undefined);
  const inTurn = vi.spyOn(harness.tables.reads.all.readScheduler, 'whenScheduled');
  const found = lookUp(harness);
  await harness.settle();
  expect(await found).toMatchObject({ value: { record: { offset: 3 } } });
  expect(inTurn).toHaveBeenCalledOnce();
});

/** Writes a large value, and then as many other batches as one catch-up reads. */
function writeOnePush(harness: FilterHarness): void {
  harness.write([{ key: 'k', size: 5000 }]);
  for (let count = 0; count < 16; count++) harness.write([{ key: 'other' }]);
}

test('a lookup that reads the history of its key reserves memory for one record, and counts the bytes that it scans', async () => {
  const harness = new FilterHarness({ readSizeMax: 1 });
  for (let count = 0; count < 10; count++) writeOnePush(harness);
  const [queue, flow] = [nodeQueue(quietScheduler({ cluster: new MemoryCluster(), clock: harness.clock })), new RequestFlow()];
  const reserved = { count: 0, countMax: 0 };
  vi.spyOn(queue, 'tryReserveResult').mockImplementation(() => {
    reserved.countMax = Math.max(reserved.countMax, ++reserved.count);
    return () => void reserved.count--;
  });
  const found = new Promise((resolve) => queue.run(() => resolve(lookUp(harness, { flow }))));
  await harness.settle();
  expect(await found).toMatchObject({ value: { record: { partition: 0 } } });
  expect(reserved).toEqual({ count: 0, countMax: 1 });
  expect(flow.scannedSize).toBeGreaterThan(50_000);
});

test('a lookup that finds no memory for its value can be retried', async () => {
  const harness = new FilterHarness({ readSizeMax: 1 });
  for (let count = 0; count < 2; count++) writeOnePush(harness);
  const queue = nodeQueue(quietScheduler({ cluster: new MemoryCluster(), clock: harness.clock }, { elementsMax: 1 }));
  const found = new Promise((resolve) => queue.run(() => resolve(lookUp(harness))));
  await harness.settle();
  expect(await found).toMatchObject({ error: { error: 'overloaded' } });
});

test.each([
  ['its own, finds no value', 'k', { ok: true, value: { record: undefined } }],
  ['that of another key, finds its value', 'other', { value: { record: { partition: 0 } } }],
])('a lookup during which compaction removes a tombstone, %s', async (_, deleted, expected) => {
  const harness = new FilterHarness({ readSizeMax: 1 });
  for (const key of ['k', ...Array.from({ length: 40 }, (_, index) => `filler ${index}`)]) harness.write([{ key }]);
  harness.write([{ key: deleted, isTombstone: true }]);
  harness.write([{ key: 'last' }]);
  const flow = new RequestFlow();
  const found = lookUp(harness, { flow });
  // The first scan has the key's old record.
  for (let count = 0; count < 1000 && flow.scannedSize === 0; count++) await harness.shard.runOne(0);
  harness.compact();
  harness.compact();
  await harness.passTime(200);
  expect(await found).toMatchObject(expected);
});

test('a lookup ends when its client has stopped waiting', async () => {
  const harness = new FilterHarness();
  harness.write([{ key: 'k' }]);
  const found = lookUp(harness, { isAbandoned: () => true });
  harness.clock.advance(200);
  await harness.settle();
  expect(await found).toMatchObject({ ok: false });
  expect(harness.subscriptions.readScheduler.reads).toBe(0);
});
