import { expect, test, vi } from 'vitest';
import { FilterHarness, updates } from './filter-harness.js';
import { TableClient } from './table-client.js';

// filters.test.ts has the model. Most tests here run with a view that has all rows, and with one that has no memory for them.

const memorySizes = [1 << 24, 1];

async function passTime(harness: FilterHarness, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 100) await harness.passTime(100);
}

test.each(memorySizes)(
  'a new table gets one row for each key, and the log is scanned only until it is indexed (%i)',
  async (latestValuesSizeMax) => {
    const harness = new FilterHarness({ readSizeMax: 20_000, latestValuesSizeMax });
    for (let count = 0; count < 50; count++) harness.write(updates(200, 20));
    const first = new TableClient(harness);
    await harness.settle();
    first.subscriptions.close();
    harness.extendIndex();
    const read = vi.spyOn(harness.shard, 'read');
    const second = new TableClient(harness);
    await harness.settle();
    expect([first.received.length, second.received.length, read.mock.calls.length]).toEqual([20, 20, 0]);
    second.expectComplete();
  },
);

test('a topic that is far larger than the memory is not read to its end for a table of one key', async () => {
  const harness = new FilterHarness({ readSizeMax: 5000, latestValuesSizeMax: 10_000 });
  for (let count = 0; count < 50; count++)
    harness.write(updates(200, 200).map(({ key }) => ({ key: `${count} ${key}`, size: 100 })));
  harness.extendIndex();
  const table = new TableClient(harness, { keys: { keys: ['49 k3'], prefixes: [] } });
  await harness.settle();
  table.expectComplete();
  expect(harness.tables.usage).toEqual({ size: 0, completeCount: 0, incompleteCount: 1 });
});

test('a value that is evicted within an interval still reaches the table', async () => {
  const harness = new FilterHarness({ latestValuesSizeMax: 1000 });
  const waiting = new TableClient(harness, { intervalMs: 1000 });
  await harness.settle();
  for (const key of ['first', 'evicted']) {
    harness.write([{ key }, { key: 'large', size: 2000 }, { key: 'large' }]);
    await harness.settle();
  }
  await passTime(harness, 1200);
  waiting.expectComplete();
});

test('tables with the same filter and interval share one message in each interval, with one row for each key', async () => {
  const harness = new FilterHarness();
  const tables = [1, 2, 3].map(() => new TableClient(harness, { intervalMs: 100, keys: { keys: ['k1', 'k2'], prefixes: [] } }));
  await harness.settle();
  for (let count = 0; count < 5; count++) {
    harness.write(updates(100, 10));
    await harness.passTime(10);
  }
  await harness.passTime(100);
  // The first change is sent at once.
  expect(tables.map(({ received }) => received.length)).toEqual([4, 4, 4]);
  expect(harness.encodedCount).toBe(2);
});

test.each(memorySizes)(
  'an open table and a new one both lose the rows that retention has removed (%i)',
  async (latestValuesSizeMax) => {
    const harness = new FilterHarness({ latestValuesSizeMax });
    harness.write(updates(100, 100));
    const open = new TableClient(harness);
    await harness.settle();
    expect(open.shown.size).toBe(100);
    harness.partition.logStart = 99;
    await passTime(harness, 600);
    const opened = new TableClient(harness);
    await harness.settle();
    expect([open, opened].map(({ shown }) => [...shown.keys()])).toEqual([['k99'], ['k99']]);
  },
);

test.each(memorySizes)(
  'a table drops a key whose tombstone is removed while its value is being read (%i)',
  async (latestValuesSizeMax) => {
    for (let readsCount = 1; readsCount < 12; readsCount++) {
      const harness = new FilterHarness({ readSizeMax: 1, latestValuesSizeMax });
      for (const key of ['gone', 'a', 'b', 'c']) harness.write([{ key }]);
      harness.write([{ key: 'gone', isTombstone: true }]);
      harness.write([{ key: 'last' }]);
      const read = vi.spyOn(harness.shard, 'read');
      const table = new TableClient(harness);
      for (let count = 0; count < 200 && read.mock.calls.length < readsCount; count++) await harness.shard.runOne(0);
      harness.compact();
      harness.compact();
      await passTime(harness, 600);
      table.expectComplete();
    }
  },
);

test.each(memorySizes.flatMap((size) => [0, 600].map((readMs) => [size, readMs] as const)))(
  'a table is not ready without a key that is replaced and compacted away during its load (%i, a read takes %i ms)',
  async (size, readMs) => {
    const harness = new FilterHarness({ readSizeMax: 1, latestValuesSizeMax: size });
    for (const key of ['a', 'b', 'k', 'c']) harness.write([{ key }]);
    let continueRead: () => void = expect.unreachable;
    // Only a barrier can tell the view about the new records before the read returns.
    let notifications: typeof harness.shard.pending = [];
    harness.replaceBeforeRead(2, 'k', () => {
      notifications = harness.shard.pending.splice(0);
      return new Promise((resolve) => (continueRead = resolve));
    });
    const table = new TableClient(harness);
    await harness.settle();
    await passTime(harness, readMs);
    continueRead();
    await harness.settle();
    harness.shard.pending.push(...notifications);
    await passTime(harness, 1200);
    table.expectComplete();
  },
);

test.each(memorySizes)('a value that is too large to send is left out, and fails no table (%i)', async (latestValuesSizeMax) => {
  const harness = new FilterHarness({ latestValuesSizeMax });
  harness.write([{ key: 'large', size: 9 << 20 }]);
  harness.write(updates(5, 5));
  const table = new TableClient(harness);
  await vi.waitUntil(() => harness.settle().then(() => table.isLive));
  expect([table.received.includes('large'), table.shown.size]).toEqual([true, 5]);
});

test('a damaged batch fails only the tables that need it', async () => {
  const harness = new FilterHarness({ readSizeMax: 1 });
  harness.write([{ key: 'indexed' }]);
  harness.extendIndex();
  const open = new TableClient(harness, { keys: { keys: ['indexed'], prefixes: [] } });
  await harness.settle();
  harness.write([{ key: 'k', size: 20 }]);
  const { bytes } = harness.partition.batches[1] as { readonly bytes: Uint8Array };
  bytes[bytes.length - 5] = 0x21;
  await harness.settle();
  // The batch is not indexed, so any table may need it.
  await passTime(harness, 600);
  expect(open.failure).toMatchObject({ error: 'corrupt-log' });
  harness.extendIndex();
  const later = new TableClient(harness, { keys: { keys: ['indexed'], prefixes: [] } });
  await passTime(harness, 600);
  later.expectComplete();
});

test('a client pays for the pages that are encoded for it', async () => {
  const [harness, chargeFiltering] = [new FilterHarness(), vi.fn()];
  const quota = {
    pushSizeMax: Number.POSITIVE_INFINITY,
    mayPush: () => true,
    chargeSent: vi.fn(),
    filteringStepMs: 0.05,
    chargeFiltering,
  };
  harness.write(updates(500, 500, 100));
  const table = new TableClient(harness, { quota });
  await harness.settle();
  table.expectComplete();
  expect(chargeFiltering).toHaveBeenCalled();
});

test('a page that was read from the log waits for the quota without asking for it again and again', async () => {
  const harness = new FilterHarness({ latestValuesSizeMax: 1 });
  const debt = { isDue: false, isForgiven: false, askedCount: 0 };
  const quota = {
    pushSizeMax: 1000,
    mayPush() {
      if (debt.isDue && ++debt.askedCount > 100) throw new Error('the table spins');
      return !debt.isDue;
    },
    chargeSent() {
      debt.isDue = !debt.isForgiven;
    },
  };
  harness.write(updates(50, 50, 100));
  const table = new TableClient(harness, { quota });
  await passTime(harness, 600);
  expect([debt.isDue, table.received]).toEqual([true, []]);
  Object.assign(debt, { isDue: false, isForgiven: true });
  table.subscriptions.onWritable();
  await passTime(harness, 600);
  table.expectComplete();
});

test('a tiny byte quota does not make a table with last read the log once for each row', async () => {
  const harness = new FilterHarness({ latestValuesSizeMax: 1 });
  harness.write(updates(200, 200, 100));
  const read = vi.spyOn(harness.shard, 'read');
  const table = new TableClient(harness, { last: 5, quota: { pushSizeMax: 1, mayPush: () => true, chargeSent: vi.fn() } });
  await passTime(harness, 600);
  table.expectComplete();
  expect(read.mock.calls.length).toBeLessThan(20);
});

test('a view stays for ten minutes after its last table', async () => {
  const harness = new FilterHarness();
  harness.write(updates(5, 5));
  const table = new TableClient(harness);
  await passTime(harness, 600);
  table.subscriptions.close();
  await harness.passTime(9 * 60_000);
  expect(harness.tables.usage.completeCount).toBe(1);
  await harness.passTime(2 * 60_000);
  expect([harness.tables.usage.completeCount, [...harness.subscriptions.feeds]]).toEqual([0, []]);
});

test('a crowd of tables with last reads a topic that does not fit a few times, and not once for each', async () => {
  const harness = new FilterHarness({ latestValuesSizeMax: 1 });
  for (let count = 0; count < 10; count++)
    harness.write(updates(50, 50).map(({ key }) => ({ key: `${count} ${key}`, size: 1000 })));
  harness.extendIndex();
  const scannedBy = async (count: number, last: number) => {
    const sizeBefore = harness.scannedSize;
    const tables = Array.from({ length: count }, () => new TableClient(harness, { last }));
    await passTime(harness, 600);
    for (const table of tables) table.expectComplete();
    expect(new Set(tables.map(({ received }) => received.length))).toEqual(new Set([last]));
    return harness.scannedSize - sizeBefore;
  };
  const aloneSize = await scannedBy(1, 10);
  expect(await scannedBy(20, 11)).toBeLessThan(4 * aloneSize);
  expect(await scannedBy(1, 11)).toBeLessThan(aloneSize / 20);
});

test.each(memorySizes)('a long key makes a table with last load fewer rows, and not all (%i)', async (latestValuesSizeMax) => {
  const harness = new FilterHarness({ latestValuesSizeMax });
  harness.write([...updates(100, 100), { key: 'long'.repeat(500) }]);
  const tables = [new TableClient(harness, { last: 20 }), new TableClient(harness, { last: 2 })];
  await passTime(harness, 600);
  for (const table of tables) table.expectComplete();
  // The second ranking has no room for the key, so its floor is above that row. The SDK then asks for more.
  expect(tables.map(({ shown }) => shown.size)).toEqual([20, 0]);
});
