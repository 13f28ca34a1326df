// `useStream`, the listing of rows and the TanStack DB adapter, on a node that has the topic in memory and on one that has not.

import { cpSync } from 'node:fs';
import { type Client, connect, defineTopic } from '@millrace/client';
import { type StreamOptions, StreamSource } from '@millrace/client/internal/react/stream';
import { tableCollectionOptions } from '@millrace/client/tanstack';
import { createCollection, createLiveQueryCollection, eq, sum } from '@tanstack/db';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { asText, consumeToEnd, merged, openStream, placesOf, type Text } from '../../support/history.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { sharedNode } from '../../support/shared-nodes.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 30_000, interval: 20 };
const range = (length: number) => Array.from({ length }, (_, index) => index);

describe.each([
  ['enough', () => sharedNode()],
  ['little', async () => startNode(await newDirectory(), ['--shards', '2', '--latest-values-memory', '64KiB'])],
])('with %s memory', (memory, start) => {
  let node: RunningNode;
  let client: Client;
  beforeAll(async () => {
    node = await start();
    client = await connect(node.gateway);
    return () => client.destroy();
  });

  /** Returns a function that writes records of the form "key@age in ms". The value is that text. */
  async function create(topic: string, partitions = 1) {
    await client.admin.createTopic(topic, { partitions });
    // A multiple of the intervals that are sampled.
    const [producer, nowMs] = [client.producer(), Math.floor(Date.now() / 1000) * 1000];
    return (records: string, partition = 0) =>
      Promise.all(
        records.split(' ').map((value) => {
          const [key, ageMs] = value.split('@');
          return producer.send({ topic, partition, key: key || null, value, timestamp: nowMs - Number(ageMs) });
        }),
      );
  }

  /** Like the hook, this reads the stream only after it has reported a change. */
  function watch(topic: string, settings: StreamOptions<Text, Text>, reader = client) {
    const shown: string[] = [];
    const render = () => {
      const { status, records, error } = source.read();
      shown.push([status, ...records.map(({ value }) => value), status === 'closed' ? error?.message : ''].join(' ').trim());
    };
    const source = new StreamSource<Text, Text>(reader, topic, { ...asText, ...settings }, () => setTimeout(render));
    onTestFinished(() => source.close());
    return { shown, source, expectShown: (expected: unknown) => expect.poll(() => shown.at(-1), patience).toEqual(expected) };
  }

  async function connectByLink() {
    const link = await startSlowLink(node.gateway);
    const reader = await connect(link.address, { reconnect: { initialMs: 1 } });
    onTestFinished(() => reader.destroy().then(link.close));
    return { link, reader };
  }

  test('streams have the newest records of their filter after a load, a burst and a reconnect', async () => {
    await client.admin.createTopic('busy', { partitions: 5 });
    const [producer, { link, reader }, startMs] = [client.producer(), await connectByLink(), Date.now()];
    let count = 0;
    const write = (length: number) =>
      Promise.all(
        range(length).map(() => {
          const n = count++;
          const record = { key: n % 7 === 0 ? null : `${n % 200}/`, headers: { color: n % 11 === 0 ? 'red' : 'blue' } };
          return producer.send({
            topic: 'busy',
            partition: (n * n) % 5,
            value: `${n}`,
            timestamp: startMs + (n >> 2),
            ...record,
          });
        }),
      );
    await write(3000);
    const filters = [undefined, { keys: ['3/'] }, { keyPrefixes: ['1'], headers: { color: 'red' } }, { keys: ['none'] }];
    const streams = await Promise.all(
      filters.map((filter) => openStream(reader, 'busy', { from: { last: 30 }, limit: 30, filter })),
    );
    const check = async () => {
      for (const [index, filter] of filters.entries()) {
        const newest = placesOf(merged(await consumeToEnd(client, 'busy', { from: 'beginning', filter })).slice(-30));
        const stateOf = ({ status, records } = streams[index]?.read() ?? expect.unreachable()) => [status, placesOf(records)];
        await expect.poll(() => stateOf(), patience).toEqual(['live', newest]);
      }
    };
    await check();
    await write(2000).then(check);
    link.bytesPerSecond = 0;
    await write(1000);
    link.dropConnections();
    link.bytesPerSecond = Number.POSITIVE_INFINITY;
    await check();
  });

  test('a stream keeps its start, and the pages that it has added, when it loads again', async () => {
    const [write, { link, reader }] = [await create('start', 2), await connectByLink()];
    await write('a@9000 a@8000 a@7000 a@6000');
    const [fromEnd, fromTime, paged] = [{}, { from: { time: Date.now() - 7990 } }, { from: { last: 1 } }].map((from) =>
      watch('start', from, reader),
    );
    await Promise.all([fromEnd?.expectShown('live'), paged?.expectShown('live a@6000')]);
    await fromTime?.expectShown(expect.stringMatching(/^live (a@7000 )?a@6000$/));
    await paged?.source.read().loadOlder();
    link.bytesPerSecond = 0;
    await write('b@1000', 1);
    link.dropConnections();
    await paged?.expectShown('stale a@7000 a@6000');
    link.bytesPerSecond = Number.POSITIVE_INFINITY;
    await Promise.all([fromEnd?.expectShown('live b@1000'), paged?.expectShown('live a@7000 a@6000 b@1000')]);
    await fromTime?.expectShown(expect.stringMatching(/^live (a@7000 )?a@6000 b@1000$/));
    expect(paged?.shown.filter((text) => !text.startsWith('loading') && !text.includes('a@6000'))).toEqual([]);
  });

  test('a window has no default limit, and is sampled in its history and in new records', async () => {
    const write = await create('window', 2);
    const many = range(1000).map((index) => `a@${200_000 - 10 * index}`);
    await write(`a@900000 ${many.join(' ')}`);
    await write('b@100000', 1);
    await watch('window', { windowMs: 600_000 }).expectShown(`live ${many.join(' ')} b@100000`);
    const samples = many.filter((_, index) => index % 100 === 0).join(' ');
    const { expectShown } = watch('window', { windowMs: 600_000, sampleMs: 1000, filter: { keys: ['a'] } });
    await expectShown(`live ${samples}`);
    await write('a@5000 a@4999 a@4000 a@800000');
    await expectShown(`live ${samples} a@5000 a@4000`);
    await watch('window', { from: 'beginning', sampleMs: 1000, filter: { keys: ['b'] } }).expectShown('live b@100000');
  });

  test('a window drops its old records while nothing arrives', async () => {
    const write = await create('expiring');
    await write('a@1000');
    const { shown, expectShown } = watch('expiring', { windowMs: 60_000 });
    await expectShown('live a@1000');
    await client.producer().send({ topic: 'expiring', value: 'leaving', timestamp: Date.now() - 58_500 });
    await expect.poll(() => shown, patience).toContain('live leaving a@1000');
    await expectShown('live a@1000');
  });

  test('only a stream of uncommitted records shows an open transaction, and stays live behind it', async () => {
    const write = await create('open');
    await write(
      range(500)
        .map((index) => `a@${9000 - index}`)
        .join(' '),
    );
    const isolations = ['read_committed', 'read_uncommitted'] as const;
    const [committed, all] = isolations.map((isolation) => watch('open', { from: { last: 2 }, limit: 2, isolation }));
    const aborting = client.producer({ transactionalId: 'open' }).transaction(async (tx) => {
      await tx.send({ topic: 'open', value: 'aborted', timestamp: Date.now() - 5000 });
      await write('b@0');
      await committed?.expectShown('stale a@8502 a@8501');
      await all?.expectShown('live aborted b@0');
      const { records } = (
        await openStream(client, 'open', { from: 'beginning', limit: 1000, isolation: 'read_uncommitted' })
      ).read();
      expect(records).toHaveLength(502);
      throw new Error('on purpose');
    });
    await expect(aborting).rejects.toThrow('on purpose');
    await committed?.expectShown('live a@8501 b@0');
  });

  test('a stream waits for its topic, gets new partitions, and closes if its topic is deleted or its options are invalid', async () => {
    const { expectShown } = watch('late', { from: 'beginning' });
    const write = await create('late');
    await expectShown('live');
    await client.admin.createPartitions('late', 2);
    await client.producer().send({ topic: 'late', partition: 1, value: 'added' });
    await write('a@60000');
    await expectShown('live a@60000 added');
    await client.admin.deleteTopic('late');
    await expectShown(expect.stringMatching(/^closed .*was deleted/));
    for (const invalid of [{ windowMs: 0 }, { windowMs: 1, from: 'end' as const }])
      await watch('late', invalid).expectShown(expect.stringMatching(/^closed .*windowMs/));
  });

  test('the pages of rows have each current key once and in order, also while the keys are written', async () => {
    const topic = defineTopic('listed', { kind: 'state', partitions: 4 });
    await client.admin.ensureTopic(topic);
    const [producer, keys] = [client.producer(), range(2500).map((index) => `${index % 3}/${index}`)];
    const write = (value: string) => Promise.all(keys.map((key) => producer.send({ topic, key, value })));
    await write('old').then(() => write('new'));
    await Promise.all(keys.splice(0, 500).map((key) => producer.send({ topic, key, value: null })));
    const list = async (prefix: string | undefined, limit: number) => {
      const rows = [];
      for (let after: string | undefined; rows.length === 0 || after !== undefined;) {
        const [page] = await Promise.all([
          client.admin.listRows({ topic: topic.name, prefix, limit, after }),
          after && write('new'),
        ]);
        expect(page.rows.length).toBeLessThanOrEqual(limit);
        rows.push(...page.rows.map(({ key, value }) => `${key.text}=${value.text}`));
        after = page.next;
      }
      return rows;
    };
    const expected = keys.toSorted().map((key) => `${key}="new"`);
    expect(await list(undefined, 700)).toEqual(expected);
    expect(await list('1/', 300)).toEqual(expected.filter((row) => row.startsWith('1/')));
    const get = (query: string) => fetch(`${node.url}/api/v1/topics/${query}`);
    expect(await (await get('listed/rows?prefix=none')).json()).toEqual({ rows: [] });
    for (const [query, status] of Object.entries({
      'missing/rows': 404,
      'listed/rows?keyPrefix=1': 400,
      'listed/rows?after=1/7': 400,
    }))
      expect((await get(query)).status, query).toBe(status);
  });

  if (memory === 'little') return;

  test('a stream is stale while its node is frozen', async () => {
    const write = await create('frozen');
    await write('a@1');
    const { expectShown } = watch('frozen', { from: 'beginning' });
    await expectShown('live a@1');
    await freeze(node.pid);
    await expectShown('stale a@1').finally(() => process.kill(node.pid, 'SIGCONT'));
    await expectShown('live a@1');
  });

  test('a grouped join of TanStack DB follows changes, deletions and a reconnect', async () => {
    const orders = defineTopic('orders', { kind: 'state', schema: z.object({ item: z.string(), count: z.int() }) });
    const items = defineTopic('items', { kind: 'state', schema: z.object({ shelf: z.string() }) });
    const [producer, { link, reader }] = [client.producer(), await connectByLink()];
    for (const topic of [orders, items]) await client.admin.ensureTopic(topic);
    for (const [key, shelf] of Object.entries({ apple: 'fruit', pear: 'fruit', leek: 'vegetables' }))
      await producer.send({ topic: items, key, value: { shelf } });
    const order = (key: string, item?: string, count = 0) =>
      producer.send({ topic: orders, key, value: item ? { item, count } : null });
    await Promise.all([order('1', 'apple', 1), order('2', 'pear', 2), order('3', 'leek', 4)]);
    const [ofOrders, ofItems] = [
      createCollection(tableCollectionOptions(reader, orders)),
      createCollection(tableCollectionOptions(reader, items)),
    ];
    const statuses: string[] = [];
    ofOrders.utils.onStatus((status) => statuses.push(status));
    const totals = createLiveQueryCollection((query) =>
      query
        .from({ order: ofOrders })
        .innerJoin({ item: ofItems }, ({ order, item }) => eq(order.value.item, item.key))
        .groupBy(({ item }) => item.value.shelf)
        .select(({ order, item }) => ({ shelf: item.value.shelf, count: sum(order.value.count) })),
    );
    const shown = () => Object.fromEntries(totals.toArray.map(({ shelf, count }) => [shelf, count]));
    await totals.preload();
    expect(shown()).toEqual({ fruit: 3, vegetables: 4 });
    await Promise.all([order('1'), order('3', 'pear', 8)]);
    await expect.poll(shown, patience).toEqual({ fruit: 10 });
    link.bytesPerSecond = 0;
    await Promise.all([order('2'), order('4', 'leek', 16)]);
    link.dropConnections();
    link.bytesPerSecond = Number.POSITIVE_INFINITY;
    await expect.poll(shown, patience).toEqual({ fruit: 8, vegetables: 16 });
    expect(statuses.slice(0, 3)).toEqual(['live', 'stale', 'live']);
    await expect(createCollection(tableCollectionOptions(reader, 'missing')).preload()).rejects.toThrow('missing');
  });
});

test('a stream from the end shows new records at offsets that its log has lost', async () => {
  const [data, copy] = [await newDirectory(), await newDirectory()];
  const node = await startNode(data, ['--journal', '4MiB']);
  const client = await connect(node.gateway, { reconnect: { initialMs: 1 } });
  onTestFinished(() => client.destroy());
  await client.admin.createTopic('t', { partitions: 1 });
  await freeze(node.pid);
  cpSync(data, copy, { recursive: true });
  process.kill(node.pid, 'SIGCONT');
  await client.producer().send({ topic: 't', value: 'lost' });
  const stream = await openStream(client, 't', {});
  await node.kill('SIGKILL');
  await startNode(copy, ['--journal', '4MiB', '--gateway', node.gateway]);
  await client.producer().send({ topic: 't', value: 'new' });
  await expect.poll(() => stream.read().records.map(({ offset, value }) => [offset, value]), patience).toEqual([[0, 'new']]);
});
