// State topics on four secured nodes, so that one node has no replica of each partition.

import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { type Client, ConflictError, connect, defineTopic, partitionForKey, text } from '@millrace/client';
import * as lowLevel from '@millrace/client/low-level';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { userAuth } from '../../support/security/web-clients.js';
import { holdOpen, smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 30_000, interval: 20 };
const stock = defineTopic<number>('stock', { kind: 'state', partitions: 6 });
const partitionOf = (key: string) => partitionForKey(Buffer.from(key), 6);

let cluster: ProcessCluster;
let clients: Client[];
let admin: Client;

beforeAll(async () => {
  const options = [...(await securityOptions()), ...smallInternalTopics];
  cluster = await ProcessCluster.start(await newDirectory(), { size: 4, votersCount: 3, options });
  clients = await Promise.all(cluster.gateways.map((address) => connect(address, { auth: userAuth('admin') })));
  admin = clients[0] as Client;
  await create(stock);
  return () => Promise.all(clients.map((client) => client.destroy()));
}, 60_000);

async function create(topic: ReturnType<typeof defineTopic>): Promise<void> {
  await admin.admin.ensureTopic(topic);
  await Promise.all(clients.map((client) => client.admin.describeTopic(topic)));
}

const stockOf = async (key: string, topic = stock) => (await admin.get(topic, key))?.value;
const codeOf = (promise: Promise<unknown>) => promise.then(() => 'stored').catch(({ code }) => code);

describe('a state topic', () => {
  test('rejects a key in the wrong partition, in a plain or compressed batch, through any node', async () => {
    const partition = (partitionOf('placed') + 1) % 6;
    for (const [index, client] of clients.entries()) {
      const producer = client.producer({ compression: index % 2 === 0 ? 'none' : 'gzip' });
      await producer.send({ topic: stock, key: 'placed', value: index });
      const misplaced = producer.send({ topic: 'stock', key: 'placed', value: '9'.repeat(2000), partition });
      await expect(misplaced).rejects.toThrow(/does not belong in partition .* partitioner=murmur2_random/);
    }
    expect(await stockOf('placed')).toBe(3);
  });

  test('cannot gain partitions or lose compaction, and no other topic of several partitions can become one', async () => {
    await expect(admin.admin.createPartitions('stock', 12)).rejects.toThrow(/its keys would move/);
    await expect(admin.admin.alterTopicConfigs('stock', { 'cleanup.policy': 'delete' })).rejects.toThrow(/must have compact/);
    await admin.admin.createTopic('compacted', { partitions: 2, configs: { 'cleanup.policy': 'compact' } });
    await expect(admin.admin.alterTopicConfigs('compacted', { 'key.partitioner': 'murmur2' })).rejects.toThrow(/cannot become/);
    await expect(admin.update('compacted', 'k', () => 'v')).rejects.toThrow(/is not a state topic/);
    await admin.producer().send({ topic: 'compacted', key: 'k', value: 'v' });
    for (const ifOffset of [null, 0])
      await expect(admin.producer().send({ topic: 'compacted', key: 'k', value: 'w', ifOffset })).rejects.toThrow(/not a state/);
  });
});

describe('a conditional write', () => {
  test('is stored only if its key has that offset or no value, through any node', async () => {
    for (const [index, client] of clients.entries()) {
      const send = (value: number | null, ifOffset: number | null | undefined) =>
        client.producer().send({ topic: stock, key: `cas ${index}`, value, ifOffset });
      expect(await codeOf(send(1, 0))).toBe('conflict');
      const { offset: first = -1 } = await send(1, null);
      for (const wrong of [null, undefined, first + 1, first + 1000]) await expect(send(2, wrong)).rejects.toThrow(ConflictError);
      const { offset: second = -1 } = await send(2, first);
      expect(await codeOf(send(3, first))).toBe('conflict');
      await send(null, second);
      expect(await codeOf(send(3, second))).toBe('conflict');
      await send(4, null);
      expect(await stockOf(`cas ${index}`)).toBe(4);
    }
  });

  test('lets exactly one of many racing writers claim a name, and fails none of their other records', async () => {
    const sends = clients.flatMap((client, index) => {
      const producer = client.producer();
      return [0, 1, 2].flatMap(() => [
        codeOf(producer.send({ topic: stock, key: 'name', value: index, ifOffset: null })),
        producer.send({ topic: stock, key: 'neighbor', value: index }).then(() => 'neighbor'),
      ]);
    });
    const outcomes = (await Promise.all(sends)).filter((outcome) => outcome !== 'neighbor').sort();
    expect(outcomes).toEqual([...Array(11).fill('conflict'), 'stored']);
  });

  test('waits for an open transaction that has written its key, and counts that write only if it commits', async () => {
    const producer = admin.producer({ transactionalId: 'writer' });
    for (const commits of [false, true]) {
      const { offset = -1 } = await admin.producer().send({ topic: stock, key: 'held', value: 1 });
      let outcome: Promise<unknown> | undefined;
      const transaction = producer.transaction(async (tx) => {
        await tx.send({ topic: stock, key: 'held', value: 2 });
        outcome = codeOf(admin.producer().send({ topic: stock, key: 'held', value: 3, ifOffset: offset }));
        await stockOf('held');
        if (!commits) throw new Error('abort');
      });
      await transaction.catch(() => undefined);
      expect([await outcome, await stockOf('held')]).toEqual(commits ? ['conflict', 2] : ['stored', 3]);
    }
    // @ts-expect-error
    const inside = producer.transaction((tx) => tx.send({ topic: stock, key: 'held', value: 4, ifOffset: null }));
    await expect(inside).rejects.toThrow(/outside of a transaction/);
  });

  test('works over REST with ETag, If-Match and If-None-Match', async () => {
    const url = `${cluster.node(4).url}/api/v1/topics/stock`;
    const common = { authorization: `Basic ${btoa(`admin:${password}`)}`, 'content-type': 'application/json' };
    const post = async (condition: Record<string, string>, ...values: number[]) => {
      const body = JSON.stringify({ records: values.map((value) => ({ key: 'rest', value })) });
      const response = await fetch(`${url}/records`, { method: 'POST', headers: { ...common, ...condition }, body });
      return { status: response.status, etag: response.headers.get('etag') ?? '' };
    };
    const { status, etag } = await post({ 'if-none-match': '*' }, 1);
    expect([status, (await fetch(`${url}/latest?key=rest`, { headers: common })).headers.get('etag')]).toEqual([200, etag]);
    const statuses = [];
    for (const [condition, ...values] of [
      [{ 'if-none-match': '*' }, 2],
      [{ 'if-match': etag }, 2, 3],
      [{ 'if-match': 'x' }, 2],
      [{ 'if-match': etag }, 4],
      [{ 'if-match': etag }, 5],
    ] as const)
      statuses.push((await post(condition, ...values)).status);
    expect([statuses, await stockOf('rest')]).toEqual([[412, 400, 400, 200, 412], 4]);
  });
});

describe('update', () => {
  test('sells 10 lamps to 50 buyers, and calls each function about once', async () => {
    await admin.update(stock, 'lamp', () => 10);
    let callsCount = 0;
    const buy = (client: Client) =>
      client.update(stock, 'lamp', (left = 0) => {
        callsCount++;
        if (left === 0) throw Object.assign(new Error('sold out'), { code: 'sold out' });
        return left - 1;
      });
    const outcomes = await Promise.all(Array.from({ length: 50 }, (_, index) => codeOf(buy(clients[index % 4] as Client))));
    expect([outcomes.filter((outcome) => outcome === 'stored').length, await stockOf('lamp')]).toEqual([10, 0]);
    expect(new Set(outcomes)).toEqual(new Set(['stored', 'sold out']));
    expect(callsCount).toBeLessThan(75);
  });

  test('starts again after a plain write, deletes with null, and changes nothing with undefined', async () => {
    const seen: unknown[] = [];
    const updated = await admin.update(stock, 'plain', async (old) => {
      if (seen.push(old) === 1) await admin.producer({ compression: 'lz4' }).send({ topic: stock, key: 'plain', value: 7 });
      return (old ?? 0) + 1;
    });
    expect([seen, updated?.value]).toEqual([[undefined, 7], 8]);
    expect(await admin.update(stock, 'plain', () => undefined)).toMatchObject({ value: 8, offset: updated?.offset });
    expect([await admin.update(stock, 'plain', () => null), await stockOf('plain')]).toEqual([undefined, undefined]);
  });

  test('writes a value that is too large for a ring', async () => {
    const blobs = defineTopic<string>('blobs', { kind: 'state', partitions: 1, configs: { 'max.message.bytes': '8000000' } });
    await create(blobs);
    for (const client of clients) await client.update(blobs, 'k', (old = 'x'.repeat(900_000)) => `${old}y`);
    expect((await admin.get(blobs, 'k'))?.value.slice(-5)).toBe('xyyyy');
  });

  test.each([
    ['its own record is the latest', () => undefined, 1],
    ['another client has changed the key since', (key: string) => admin.update(stock, key, (old = 0) => old + 10), 11],
    ['another client has deleted the key since', (key: string) => admin.update(stock, key, () => null), undefined],
  ])('applies once if its acknowledgement is lost and %s', async (key, meanwhile, expected) => {
    const link = await startLossyLink(cluster.node(2).gateway);
    const client = await connect(link.address, { auth: userAuth('admin'), directConnections: false });
    onTestFinished(() => client.destroy());
    let callsCount = 0;
    const updating = client.update(stock, key, (old = 0) => {
      link.dropsResponses = ++callsCount === 1;
      return old + 1;
    });
    await expect.poll(() => stockOf(key), patience).toBe(1);
    await meanwhile(key);
    link.reset();
    expect([(await updating)?.value, callsCount, await stockOf(key)]).toEqual([1, 1, expected]);
  });

  test('is uncertain if it is aborted after its write was sent, and certainly not applied if earlier', async () => {
    const link = await startLossyLink(cluster.node(2).gateway);
    const client = await connect(link.address, { auth: userAuth('admin'), directConnections: false });
    onTestFinished(() => client.destroy());
    const [early, late] = [new AbortController(), new AbortController()];
    const abortEarly = () => {
      early.abort();
      return 1;
    };
    await expect(client.update(stock, 'aborted', abortEarly, { signal: early.signal })).rejects.toMatchObject({
      name: 'AbortError',
    });
    const loseResponse = (old = 10) => {
      link.dropsResponses = true;
      return old + 1;
    };
    const updating = client.update(stock, 'aborted', loseResponse, { signal: late.signal });
    await expect.poll(() => stockOf('aborted'), patience).toBe(11);
    late.abort();
    await expect(updating).rejects.toMatchObject({ code: 'delivery-uncertain', cause: late.signal.reason });
  });

  test('starts again if its key is trimmed from the log meanwhile', async () => {
    const trimmed = defineTopic<number>('trimmed', {
      kind: 'state',
      partitions: 1,
      configs: { 'cleanup.policy': 'compact,delete' },
    });
    await create(trimmed);
    await admin.update(trimmed, 'a', () => 100);
    const updated = await admin.update(trimmed, 'a', async (old = 0) => {
      await admin.admin.deleteRecords('trimmed', 0, 1);
      return old + 1;
    });
    expect(updated?.value).toBe(1);
  });

  test('writes nothing if its function outlasts its timeout', async () => {
    const slow = () => new Promise<number>((resolve) => setTimeout(resolve, 400, 1));
    await expect(admin.update(stock, 'slow', slow, { timeoutMs: 300 })).rejects.toMatchObject({ code: 'timed-out' });
    expect(await stockOf('slow')).toBeUndefined();
  });

  test('keeps the fields that an older schema lacks, and takes an offset from a table', async () => {
    const before = z.object({ status: z.enum(['open', 'closed']) });
    const oldTickets = defineTopic('tickets', { kind: 'state', schema: before });
    const tickets = defineTopic('tickets', { kind: 'state', schema: before.extend({ tags: z.array(z.string()) }) });
    await create(tickets);
    await admin.update(tickets, 'a', () => ({ status: 'open', tags: ['urgent'] }));
    await admin.update(oldTickets, 'a', (ticket) => ticket && { ...ticket, status: 'closed' });
    const table = admin.table(tickets);
    onTestFinished(() => table.close());
    await table.ready();
    const shown = table.rows.get('a') ?? expect.unreachable();
    expect(shown.value).toEqual({ status: 'closed', tags: ['urgent'] });
    const save = () => codeOf(admin.producer().send({ topic: tickets, key: 'a', value: shown.value, ifOffset: shown.offset }));
    expect([await save(), await save()]).toEqual(['stored', 'conflict']);
  });

  test('rejects if a field that the schema has stripped would count in the new value', async () => {
    const placed = z.object({ state: z.literal('placed'), isPaid: z.boolean().default(false) });
    const orders = defineTopic('orders', { kind: 'state', schema: z.union([z.object({ state: z.literal('draft') }), placed]) });
    await create(orders);
    await admin.producer().send({ topic: 'orders', key: 'a', value: '{"state":"draft","isPaid":true}' });
    await expect(admin.update(orders, 'a', () => ({ state: 'placed' }))).rejects.toThrow('would change the new value');
    const errors: unknown[] = [];
    const order = await admin.update(orders, 'a', () => ({ state: 'placed' }), { onError: (error) => void errors.push(error) });
    expect([order?.value, errors.length]).toEqual([{ state: 'placed', isPaid: false }, 1]);
  });

  test("works for a visitor within the keys that it may both read and write, and reveals nothing about others'", async () => {
    const { token } = await admin.admin.issueToken({
      subject: 'ann',
      readTopics: [{ topic: stock, keyPrefixes: ['ann/', 'shown/'] }],
      writeTopics: [{ topic: stock, keyPrefixes: ['ann/', 'hidden/'] }],
    });
    const page = await connect(cluster.node(3).gateway, { auth: { token } });
    onTestFinished(() => page.destroy());
    await Promise.all([1, 2, 3].map(() => page.update(stock, 'ann/cart', (old = 0) => old + 1)));
    expect(await stockOf('ann/cart')).toBe(3);
    for (const key of ['shown/1', 'hidden/1', 'bob/cart']) {
      const sends = [null, 0].map((ifOffset) => page.producer().send({ topic: stock, key, value: 1, ifOffset }));
      const outcomes = await Promise.all([page.update(stock, key, () => 1), ...sends].map(codeOf));
      expect(outcomes).toEqual(Array(3).fill('topic-authorization-failed'));
    }
  });
});

test('an open transaction hides only its own records from get and update, and makes tables stale', async () => {
  const accounts = defineTopic<number>('accounts', { kind: 'state', partitions: 1 });
  await create(accounts);
  const producer = admin.producer();
  const valuesOf = (...keys: string[]) => Promise.all(keys.map((key) => stockOf(key, accounts)));
  const fail = () => Promise.reject(new Error('abort'));
  await producer.send({ topic: accounts, key: 'held', value: 1 });
  const table = admin.table(accounts);
  onTestFinished(() => table.close());
  await admin.producer({ transactionalId: 'stuck' }).transaction(async (tx) => {
    await tx.send({ topic: accounts, key: 'held', value: 2 });
    // The leader has not been asked about a key yet, so it has to search for these.
    await producer.send({ topic: accounts, key: 'plain', value: 1 });
    const other = admin.producer({ transactionalId: 'other' });
    await other.transaction((inner) => inner.send({ topic: accounts, key: 'committed', value: 1 }));
    await other
      .transaction((inner) => inner.send({ topic: accounts, key: 'plain', value: -1 }).then(fail))
      .catch(() => undefined);
    await expect.poll(() => valuesOf('held', 'plain', 'committed', 'absent'), patience).toEqual([1, 1, 1, undefined]);
    await admin.update(accounts, 'plain', (old) => old, { timeoutMs: 10_000 });
    for (const [index, client] of clients.entries()) {
      await client.update(accounts, 'updated', (old = 0) => old + 1);
      expect(await valuesOf('updated')).toEqual([index + 1]);
    }
    await expect.poll(() => [table.status, [...table]], patience).toEqual(['stale', [['held', 1]]]);
    const logs = () => cluster.nodeIds.flatMap((nodeId) => cluster.node(nodeId).log);
    await expect.poll(() => logs().find((line) => line.includes('are stale until')), patience).toContain('stuck');
  });
  await expect.poll(() => [table.status, table.size], patience).toEqual(['live', 4]);
  expect(await valuesOf('held', 'plain')).toEqual([2, 1]);
});

test('on a topic that is only compacted, a get of a key that an open transaction hides fails or waits', async () => {
  const topic = defineTopic<number>('prices', { partitions: 1, configs: { 'cleanup.policy': 'compact' } });
  await create(topic);
  const producer = admin.producer();
  for (const key of ['changed', 'same']) await producer.send({ topic, key, value: 1 });
  const open = await holdOpen(admin.producer({ transactionalId: 'slow' }), [{ topic: 'prices', key: 'held', value: '1' }]);
  await producer.send({ topic, key: 'changed', value: 2 });
  const waiting = admin.get(topic, 'changed');
  const headers = { authorization: `Basic ${btoa(`admin:${password}`)}` };
  const response = await fetch(`${cluster.node(4).url}/api/v1/topics/prices/latest?key=changed`, { headers });
  expect(await response.text()).toContain('the transaction that began at offset 2 of partition 0');
  expect((await admin.get(topic, 'same'))?.value).toBe(1);
  await open.commit();
  expect((await waiting)?.value).toBe(2);
});

test('a conditional write of a key that its leader knows reads nothing, and an update without a rival takes no turn', async () => {
  const counted = defineTopic<number>('counted', { kind: 'state', partitions: 1 });
  await create(counted);
  const leaderId = (await admin.admin.describeTopic(counted)).partitions[0]?.leaderId ?? expect.fail();
  const client = await connect(cluster.node((leaderId % 4) + 1).gateway, { auth: userAuth('admin'), directConnections: false });
  onTestFinished(() => client.destroy());
  const names = ['gateway_key_reads', 'gateway_filter_scanned_bytes', 'shard_key_index_read_bytes', 'gateway_proxy_requests'];
  const costOf = async (work: () => Promise<unknown>) => {
    const read = () => currentMetricsOf(cluster.node(leaderId).url, `admin:${password}`);
    const [before, , after] = [await read(), await work(), await read()];
    return names.map((name) => totalOf(`millrace_${name}_total`, after) - totalOf(`millrace_${name}_total`, before));
  };
  let { offset } = (await client.update(counted, 'a', () => 0)) ?? expect.fail();
  const producer = client.producer();
  const writes = await costOf(async () => {
    for (let value = 1; value <= 20; value++)
      offset = (await producer.send({ topic: counted, key: 'a', value, ifOffset: offset })).offset ?? -1;
  });
  expect(writes.slice(0, 3)).toEqual([0, 0, 0]);
  const [readsCount, , indexSize, callsCount] = await costOf(async () => {
    for (let count = 0; count < 20; count++) await client.update(counted, 'a', (old = 0) => old + 1);
  });
  expect([readsCount, indexSize]).toEqual([20, 0]);
  // Each update is a read and an append. A turn would add two calls.
  expect(callsCount).toBeLessThan(60);
});

test('updates whose requests time out while they wait for their turn get through afterwards', async () => {
  const options = { auth: userAuth('admin'), requestTimeoutMs: 300, directConnections: false };
  const impatient = await Promise.all(cluster.gateways.map((address) => connect(address, options)));
  for (const client of impatient) onTestFinished(() => client.destroy());
  // Each function outlasts the request timeout of the clients that wait for it.
  const addSlowly = (old = 0) => new Promise<number>((resolve) => setTimeout(resolve, 700, old + 1));
  await Promise.all(impatient.map((client) => client.update(stock, 'contended', addSlowly, { timeoutMs: 20_000 })));
  expect(await stockOf('contended')).toBe(impatient.length);
});

test('keys expire together for open tables, new tables, get and conditions, and return if the TTL is raised', async () => {
  const online = defineTopic<number>('online', { kind: 'state', partitions: 6, configs: { 'key.ttl.ms': '3600000' } });
  await create(online);
  const producer = admin.producer();
  const { offset = -1 } = await producer.send({ topic: online, key: 'gone', value: 1, timestamp: Date.now() + 60_000 });
  const tables = clients.map((client) => client.table(online));
  await Promise.all(tables.map((table) => table.ready()));
  const deleted: string[] = [];
  tables[0]?.on('change', ({ key, value }) => value === undefined && deleted.push(key));
  const keysOf = () => tables.map((table) => [...table.keys()].sort().join());
  const setTtl = (ms: number) => admin.admin.alterTopicConfigs('online', { 'key.ttl.ms': `${ms}` });
  await setTtl(1500);
  await producer.send({ topic: online, key: 'left', value: 1 });
  const beat = () => producer.send({ topic: online, key: 'here', value: 1 });
  await expect.poll(() => beat().then(keysOf), patience).toEqual(Array(4).fill('here'));
  expect(deleted).toEqual(expect.arrayContaining(['gone', 'left']));
  for (const client of clients) {
    const table = client.table(online, { filter: { keys: ['gone', 'left'] } });
    await table.ready();
    expect([table.size, await client.get(online, 'left')]).toEqual([0, undefined]);
    await table.close();
  }
  expect(await codeOf(producer.send({ topic: online, key: 'gone', value: 2, ifOffset: offset }))).toBe('conflict');
  await producer.send({ topic: online, key: 'left', value: 2, ifOffset: null });
  const logged = await lowLevel.fetch(admin, {
    topic: 'online',
    partition: partitionOf('gone'),
    offset,
    keyDeserializer: text.deserialize,
  });
  expect([...logged.records][0]?.key).toBe('gone');
  await setTtl(3_600_000);
  await expect.poll(keysOf, patience).toEqual(Array(4).fill('gone,here,left'));
});

test('a key that was written after the start of an open transaction expires too', async () => {
  const brief = defineTopic<number>('brief', { kind: 'state', partitions: 1, configs: { 'key.ttl.ms': '1000' } });
  await create(brief);
  await admin.producer({ transactionalId: 'slow' }).transaction(async (tx) => {
    await tx.send({ topic: brief, key: 'held', value: 1 });
    await admin.producer().send({ topic: brief, key: 'a', value: 1 });
    await expect.poll(() => stockOf('a', brief), patience).toBeUndefined();
  });
});

/** A TCP proxy that can drop what the node sends. */
async function startLossyLink(gateway: string) {
  const [host = '', port] = gateway.split(':');
  const sockets = new Set<{ destroy(): void }>();
  const server = createServer((client) => {
    const node = createConnection(Number(port), host);
    for (const socket of [client, node]) sockets.add(socket.on('error', () => undefined));
    client.pipe(node).on('data', (bytes) => link.dropsResponses || client.write(bytes));
  }).listen(0, host);
  await once(server, 'listening');
  const link = {
    address: `${host}:${(server.address() as AddressInfo).port}`,
    dropsResponses: false,
    reset() {
      link.dropsResponses = false;
      for (const socket of sockets) socket.destroy();
    },
  };
  onTestFinished(() => {
    server.close();
    link.reset();
  });
  return link;
}
