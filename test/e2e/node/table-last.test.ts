import { type Client, connect, text } from '@millrace/client';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { randomRuns } from '../../support/random-runs.js';
import { logIn } from '../../support/security/web-clients.js';
import { sharedNode } from '../../support/shared-nodes.js';

const asText = { valueDeserializer: text.deserialize };
const partitions = 3;
const aWrite = fc.record({
  id: fc.nat(149),
  ageMs: fc.constantFrom(0, 0, 1, 5, 1000),
  isTombstone: fc.nat(4).map((n) => n === 0),
});
const aStep = fc.oneof(
  { weight: 3, arbitrary: fc.record({ writes: fc.array(aWrite, { maxLength: 200, size: 'max' }) }) },
  fc.record({ deletedCount: fc.constantFrom(1, 40, 80) }),
  fc.record({ trimmed: fc.nat(partitions - 1) }),
  fc.record({ prefix: fc.constantFrom('k', 'k1') }),
  fc.record({ drops: fc.constant(true) }),
);

describe.each([
  ['that fits in memory', []],
  ['that does not fit in memory', ['--latest-values-memory', '1KiB']],
])('a table with last, of a topic %s', (_, options) => {
  let link: Awaited<ReturnType<typeof startSlowLink>>;
  let gateway: string;
  let reader: Client;
  let writer: Client;
  let topicsCount = 0;

  beforeAll(async () => {
    ({ gateway } = await sharedNode(options));
    link = await startSlowLink(gateway);
    [reader, writer] = await Promise.all([connect(link.address, { reconnect: { maxMs: 50 } }), connect(gateway)]);
  });
  afterAll(async () => {
    await Promise.all([reader.close(), writer.close()]);
    link.close();
  });

  test('has the rows of a model through writes out of order, deletions, trims, filters and reconnects', async () => {
    const producer = writer.producer();
    const property = fc.property(
      fc.constantFrom(1, 10),
      fc.array(aStep, { minLength: 12, maxLength: 12 }),
      async (last, steps) => {
        const topic = `model-${topicsCount++}`;
        await writer.admin.createTopic(topic, { partitions });
        const rows = new Map<number, { timestamp: number; partition: number; offset: number }>();
        let [nowMs, prefix] = [Date.now(), 'k'];
        const write = async (id: number, isTombstone: boolean, ageMs = 0) => {
          const place = { timestamp: nowMs - ageMs, partition: id % partitions };
          const { offset = 0 } = await producer.send({
            topic,
            key: `k${id}`,
            value: isTombstone ? null : `${place.timestamp}`,
            ...place,
          });
          if (isTombstone) rows.delete(id);
          else rows.set(id, { ...place, offset });
        };
        const newest = (count: number) =>
          [...rows]
            .filter(([id]) => `k${id}`.startsWith(prefix))
            .sort(([, a], [, b]) => a.timestamp - b.timestamp || a.partition - b.partition || a.offset - b.offset)
            .slice(-count);
        await Promise.all(Array.from({ length: 150 }, (_, id) => write(id, false)));
        const open = () => reader.table(topic, { ...asText, last, filter: { keyPrefixes: [prefix] } });
        const table = open();
        const reported = new Map<string, string | null>();
        table.on('change', ({ key, value }) => (value === undefined ? reported.delete(key) : reported.set(key, value)));
        for (const step of steps) {
          nowMs += 1;
          if ('writes' in step) await Promise.all(step.writes.map(({ id, isTombstone, ageMs }) => write(id, isTombstone, ageMs)));
          else if ('deletedCount' in step) await Promise.all(newest(step.deletedCount).map(([id]) => write(id, true)));
          else if ('drops' in step) link.dropConnections();
          else if ('prefix' in step) {
            prefix = step.prefix;
            table.setFilter({ keyPrefixes: [prefix] });
          } else {
            const trimmed = [...rows].filter(([, { partition }]) => partition === step.trimmed);
            await writer.admin.deleteRecords(topic, step.trimmed, Math.max(0, ...trimmed.map(([, { offset }]) => offset + 1)));
            for (const [id] of trimmed) rows.delete(id);
          }
          const expected = newest(last).map(([id, { timestamp }]) => [`k${id}`, `${timestamp}`] as const);
          const opened = open();
          await Promise.all([table.ready(), opened.ready()]);
          expect([[...table], [...opened], reported]).toEqual([expected, expected, new Map(expected)]);
          await opened.close();
        }
        await table.close();
      },
    );
    await fc.assert(property, { numRuns: randomRuns(4), endOnFailure: true });
  });

  test('leaves out the values that tombstones in another partition hide, and counts a moved key once', async () => {
    await writer.admin.createTopic('moved', { partitions: 2 });
    const [producer, nowMs] = [writer.producer(), Date.now()];
    const write = (id: number, partition: number, value: string | null, laterMs: number) =>
      producer.send({ topic: 'moved', key: `k${id}`, partition, value, timestamp: nowMs + laterMs });
    const ids = Array.from({ length: 200 }, (_, id) => id);
    await Promise.all(ids.map((id) => write(id, 1, 'old', id)));
    await Promise.all([write(99, 0, 'new', 300), ...ids.slice(100).map((id) => write(id, 0, null, 300))]);
    const table = reader.table('moved', { ...asText, last: 2 });
    await table.ready();
    expect([...table].join(' ')).toBe('k98,old k99,new');
  });

  test('is printed by the command in the same order', async () => {
    await writer.admin.createTopic('printed', { partitions: 1 });
    for (const key of ['a', 'c', 'b']) await writer.producer().send({ topic: 'printed', key, value: '1' });
    const stdout = await commandsAt(gateway, [], runInProcess).out(['table', 'printed', '--last', '2']);
    expect(stdout).toBe('c\t1\nb\t1\n');
  });

  test('accepts any positive integer, and the node rejects more than it ranks', async () => {
    await writer.admin.createTopic('few', { partitions: 1 });
    await Promise.all(['b', 'a'].map((key) => writer.producer().send({ topic: 'few', key, value: '' })));
    for (const last of [0, -1, 1.5, Number.NaN]) expect(() => reader.table('few', { last })).toThrow('a positive integer');
    for (const last of [49_000, 2 ** 40]) {
      const table = reader.table('few', { last });
      expect(await table.ready().then(() => table.size)).toBe(2);
    }
    const raw = await logIn(link.address);
    const reply = await raw.request({ openTable: { subscriptionId: 1, topic: 'few', last: 2 ** 32 - 1 } });
    expect(reply).toMatchObject({ error: { text: expect.stringContaining('at most 50000') } });
    raw.socket.terminate();
  });
});
