import { gzipSync } from 'node:zlib';
import { type Client, connect, json, text } from '@millrace/client';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { sharedNode } from '../../support/shared-nodes.js';

const asText = { valueDeserializer: text.deserialize };
const patience = { timeout: 30_000 };
const times = <T>(length: number, make: (index: number) => T) => Promise.all(Array.from({ length }, (_, index) => make(index)));

describe.each([
  ['that fits in memory', []],
  ['that does not fit in memory', ['--latest-values-memory', '1KiB']],
])('a table of a topic %s', (_, options) => {
  let link: Awaited<ReturnType<typeof startSlowLink>>;
  /** The reader is connected through `link`, which counts its bytes. */
  let reader: Client;
  let writer: Client;

  beforeAll(async () => {
    const { gateway } = await sharedNode(options);
    link = await startSlowLink(gateway);
    [reader, writer] = await Promise.all([connect(link.address), connect(gateway)]);
  });
  afterAll(async () => {
    await Promise.all([reader.close(), writer.close()]);
    link.close();
  });

  /** Creates a topic with ten rows that no test reads, so that it has some size. */
  async function create(topic: string, partitions: number) {
    await writer.admin.createTopic(topic, { partitions });
    const producer = writer.producer();
    const write = (key: string | null, value: string | null, more: { partition?: number; timestamp?: number } = {}) =>
      producer.send({ topic, key, value, ...more });
    await times(10, (index) => write(`filler ${index}`, 'x', { partition: 0 }));
    return { write, open: () => reader.table(topic, { ...asText, filter: { keyPrefixes: ['k'] } }) };
  }

  test('loses the rows that DeleteRecords removes, as a new one and get do', async () => {
    const { write, open } = await create('trimmed', 2);
    const sent = await times(100, (index) => write(`k${index}`, 'v', { partition: 0 }));
    await write('kept', 'v', { partition: 1 });
    const table = open();
    await table.ready();
    expect(table.size).toBe(101);
    await writer.admin.deleteRecords('trimmed', 0, sent.at(-1)?.offset ?? 0);
    await expect.poll(() => table.size, patience).toBe(2);
    const opened = open();
    await opened.ready();
    expect([new Map(opened), table.status]).toEqual([new Map(table), 'live']);
    expect(await reader.get('trimmed', 'k0')).toBeUndefined();
  });

  test('loads 10,000 JSON rows in at most twice their gzipped size, and resumes with only the changes', async () => {
    const { write } = await create('large', 24);
    const rows = Array.from({ length: 10_000 }, (_, index) => {
      const value = {
        id: index,
        name: `customer ${index}`,
        city: ['Oslo', 'Lima', 'Pune'][index % 3],
        total: (index * 7919) % 10_007,
      };
      return [
        `k${index}`,
        JSON.stringify({ ...value, note: 'The quick brown fox jumps over the lazy dog.', hash: Math.sin(index) }),
      ] as const;
    });
    await Promise.all(rows.map(([key, value]) => write(key, value)));
    const beforeLoad = link.deliveredSize;
    const table = reader.table('large', { valueDeserializer: json.deserialize, filter: { keyPrefixes: ['k'] } });
    await table.ready();
    expect(table.size).toBe(10_000);
    expect(link.deliveredSize - beforeLoad).toBeLessThan(2 * gzipSync(rows.join()).length);

    const beforeResume = link.deliveredSize;
    link.dropConnections();
    await Promise.all([write('k1', null), write('k2', '2')]);
    await table.ready();
    expect([table.size, table.get('k2')]).toEqual([9999, 2]);
    expect(link.deliveredSize - beforeResume).toBeLessThan(5000);
  });

  test('reflects the write before each of many overlapping calls of ready', async () => {
    const { write, open } = await create('own-writes', 3);
    const table = open();
    const results = await times(5, async (caller) => {
      for (let index = 0; index < 20; index++) {
        await write(`k${caller}`, `${index}`);
        await table.ready();
        if (table.get(`k${caller}`) !== `${index}`) return false;
      }
      return true;
    });
    expect(results).not.toContain(false);
  });

  test('has the later record of a key that was written to two partitions, in whichever order they arrive', async () => {
    const { write, open } = await create('grown', 1);
    const table = open();
    await write('k moved', 'new', { timestamp: 2 });
    await write('k deleted', 'older', { timestamp: 1 });
    await table.ready();
    await writer.admin.createPartitions('grown', 2);
    const producer = writer.producer();
    await producer.send({ topic: 'grown', partition: 1, key: 'k moved', value: 'old', timestamp: 1 });
    await producer.send({ topic: 'grown', partition: 1, key: 'k deleted', value: null, timestamp: 2 });
    for (const each of [table, open()]) expect(await each.ready().then(() => [...each])).toEqual([['k moved', 'new']]);
  });

  test('has only committed records, and catches up on a partition that ends with a marker', async () => {
    const { open } = await create('transactions', 2);
    const producer = writer.producer({ transactionalId: 'writer' });
    const table = open();
    await producer.transaction((tx) => tx.write({ topic: 'transactions', key: 'k', value: 'committed' }));
    const aborted = producer.transaction((tx) =>
      tx.send({ topic: 'transactions', key: 'k', value: 'aborted' }).then(() => Promise.reject(new Error('no'))),
    );
    await expect(aborted).rejects.toThrow('no');
    for (const each of [table, open()]) expect(await each.ready().then(() => [...each])).toEqual([['k', 'committed']]);
  });

  test('fails if its topic is missing or is deleted, or it is closed', async () => {
    await expect(reader.table('missing').ready()).rejects.toMatchObject({ code: 'unknown-topic' });
    const table = (await create('deleted', 1)).open();
    await expect(reader.table('deleted', { signal: AbortSignal.abort() }).ready()).rejects.toMatchObject({ code: 'closed' });
    await table.ready();
    const failure = new Promise((resolve) => table.on('error', resolve));
    await writer.admin.deleteTopic('deleted');
    expect(await failure).toMatchObject({ code: 'topic-deleted' });
    await expect(table.ready()).rejects.toMatchObject({ code: 'topic-deleted' });
  });

  test('fails if its topic has records but none with a key, until those are deleted', async () => {
    await writer.admin.createTopic('keyless', { partitions: 2 });
    await writer.producer().send({ topic: 'keyless', partition: 1, value: 'a' });
    await expect(reader.table('keyless').ready()).rejects.toMatchObject({ code: 'invalid-argument', message: /has a key/ });
    await writer.admin.deleteRecords('keyless', 1, 1);
    await reader.table('keyless').ready();
  });
});
