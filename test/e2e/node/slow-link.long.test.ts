import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, type Table, type TableStatus } from '@millrace/client';
import { StreamSource } from '@millrace/client/internal/react/stream';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

let gateway: string;
let writer: Client;

removeDirectoriesAfterwards();
beforeAll(async () => {
  ({ gateway } = await startNode(await newDirectory()));
  writer = await connect(gateway);
});
afterAll(async () => {
  await writer.close();
  await killAll();
});

const patience = { timeout: 30_000 };
const keysCount = 200;
const valueDeserializer = (bytes: Uint8Array | null) => Number(new TextDecoder().decode(bytes ?? undefined));

async function setUp(topic: string, partitions: number) {
  await writer.admin.createTopic(topic, { partitions, configs: { durability: 'buffered' } });
  const link = await startSlowLink(gateway);
  const reader = await connect(link.address);
  onTestFinished(() => reader.destroy().then(link.close));
  const producer = writer.producer();
  let count = 0;
  /**
   * Writes the next updates, which go round the keys. Each value is its update's number, and each record takes about 110 bytes.
   */
  const write = (updatesCount: number) =>
    Promise.all(
      Array.from({ length: updatesCount }, () =>
        producer.send({ topic, key: `${count % keysCount}`, value: `${count++}`.padStart(98) }),
      ),
    );
  /** Writes at most 1,000 updates per second. Returns the most updates written since a value that a table showed was replaced. */
  const run = async (updatesCount: number, tables: readonly Table<string, number>[]) => {
    let behindMax = 0;
    const [startMs, first] = [performance.now(), count];
    while (count < first + updatesCount) {
      await Promise.all([write(20), sleep(startMs + count - first - performance.now())]);
      for (const table of tables) for (const value of table.values()) behindMax = Math.max(behindMax, count - value - keysCount);
    }
    return behindMax;
  };
  await write(keysCount);
  return { link, reader, write, run };
}

function statusesOf(table: Table<string, number>): readonly TableStatus[] {
  const statuses: TableStatus[] = [];
  table.on('status', (status) => statuses.push(status));
  return statuses;
}

// The link carries 450 of the 1,000 updates per second. Without conflation, the tables would end 4,400 updates behind.
test.each([
  ['one table of one partition', 1, 1],
  ['one table of twelve partitions', 12, 1],
  ['five tables', 1, 5],
])('on a link of 400 kbit/s, staleness stays bounded for %s', async (_, partitions, tablesCount) => {
  const topic = `slow-${partitions}-${tablesCount}`;
  const { link, reader, run } = await setUp(topic, partitions);
  link.bytesPerSecond = 50_000;
  const tables = Array.from({ length: tablesCount }, (_, index) => {
    const keys = Array.from({ length: keysCount / tablesCount }, (_, each) => `${each * tablesCount + index}`);
    return reader.table(topic, { valueDeserializer, filter: { keys } });
  });
  const statuses = tables.map(statusesOf);
  expect(await run(8_000, tables)).toBeLessThan(1_600);
  expect(statuses).toEqual(tables.map(() => ['live']));
});

test('when a fast link becomes slow, the credit that it had is taken back', async () => {
  const { link, reader, run } = await setUp('slowing', 1);
  const table = reader.table('slowing', { valueDeserializer });
  await run(3_000, [table]);
  link.bytesPerSecond = 50_000;
  expect(await run(8_000, [table])).toBeLessThan(2_500);
});

test.each([
  ['stays busy', 4_000],
  ['has become quiet', 0],
])('after a freeze, a table is stale with its lag, and then live again if its topic %s', async (_, laterCount) => {
  const topic = `frozen-${laterCount}`;
  const { link, reader, run, write } = await setUp(topic, 3);
  const table = reader.table(topic, { valueDeserializer });
  await table.ready();
  const statuses = statusesOf(table);
  const lagsMs: number[] = [];
  table.on('status', () => lagsMs.push(table.lagMs));
  link.bytesPerSecond = 0;
  await write(10);
  await sleep(3_000);
  link.bytesPerSecond = Number.POSITIVE_INFINITY;
  await run(laterCount, [table]);
  await expect.poll(() => statuses, patience).toEqual(['stale', 'live']);
  expect(lagsMs.map((lagMs) => lagMs > 2_000)).toEqual([true, false]);
  await expect.poll(() => table.lagMs, patience).toBe(0);
});

test('tables that fall behind together become live again without a request', async () => {
  const { link, reader, write } = await setUp('together', 1);
  const tables = Array.from({ length: keysCount }, (_, index) =>
    reader.table('together', { valueDeserializer, filter: { keys: [`${index}`] } }),
  );
  await Promise.all(tables.map((table) => table.ready()));
  const statuses = tables.map(statusesOf);
  const requests = new Set<string>();
  const count = (request: unknown) => void requests.add((request as { body: string }).body);
  subscribe('millrace:request.end', count);
  onTestFinished(() => void unsubscribe('millrace:request.end', count));
  link.bytesPerSecond = 0;
  await write(keysCount);
  await sleep(3_000);
  link.bytesPerSecond = 50_000;
  await expect.poll(() => statuses.every((each) => each.join() === 'stale,live'), patience).toBe(true);
  expect([...requests].filter((body) => body !== 'pong' && body !== 'produce')).toEqual([]);
});

test('2,000 tables on one connection load, and are all live again after it was lost', async () => {
  const { link, reader, write } = await setUp('many', 1);
  const tables = Array.from({ length: 2_000 }, (_, index) =>
    reader.table('many', { valueDeserializer, filter: { keys: [`${index % keysCount}`] } }),
  );
  await Promise.all(tables.map((table) => table.ready()));
  link.dropConnections();
  await write(keysCount);
  const isCurrent = (table: Table<string, number>) => table.status === 'live' && Math.min(...table.values()) >= keysCount;
  await expect.poll(() => tables.every((table) => table.size === 1 && isCurrent(table)), patience).toBe(true);
  expect(link.connectionsCount).toBe(2);
});

test('a table is stale while its link delivers nothing, although the connection stays open', async () => {
  const { link, reader } = await setUp('silent', 1);
  const table = reader.table('silent', { valueDeserializer });
  await table.ready();
  const changes: unknown[] = [];
  reader.onConnectionChange((change) => changes.push(change));
  link.bytesPerSecond = 0;
  await expect.poll(() => table.status, patience).toBe('stale');
  expect(table.lagMs).toBeGreaterThan(2_000);
  link.bytesPerSecond = Number.POSITIVE_INFINITY;
  await expect.poll(() => [table.status, table.lagMs], patience).toEqual(['live', 0]);
  expect(changes).toEqual([]);
});

// The link carries 450 of the 1,000 records per second. A stream that got them all would end 4,400 behind.
test.each([12, 5000])(
  'on a link of 400 kbit/s, a stream of the last %i records is never live while far behind',
  async (limit) => {
    const topic = `slow-stream-${limit}`;
    const { link, reader, run } = await setUp(topic, 3);
    const stream = new StreamSource(reader, topic, { from: { last: limit }, limit, valueDeserializer }, () => undefined);
    onTestFinished(() => stream.close());
    await expect.poll(() => stream.read().status, patience).toBe('live');
    link.bytesPerSecond = 50_000;
    const newest = () => Math.max(...stream.read().records.map(({ value }) => value));
    let [writtenCount, behindMax, liveCount] = [keysCount, 0, 0];
    for (; writtenCount < keysCount + 8000; writtenCount += 100) {
      if (stream.read().status === 'live') [behindMax, liveCount] = [Math.max(behindMax, writtenCount - newest()), liveCount + 1];
      await run(100, []);
    }
    expect(behindMax).toBeLessThan(2_500);
    // A short list skips the records that it would drop anyway, and so keeps up.
    if (limit === 12) expect(liveCount).toBeGreaterThan(60);
    link.bytesPerSecond = Number.POSITIVE_INFINITY;
    await expect.poll(() => [stream.read().status, newest()], patience).toEqual(['live', writtenCount - 1]);
    expect(new Set(stream.read().records.map(({ value }) => value)).size).toBe(limit);
  },
);
