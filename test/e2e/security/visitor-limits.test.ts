import { type Client, connect, type TokenOptions, text } from '@millrace/client';
import { encodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { metricIn } from '../../../bench/harness/node.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { socketFrom } from '../../support/security/from-address.js';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { authorization, errorNamesIn, logIn, rest, tokenFor, userAuth } from '../../support/security/web-clients.js';

let node: RunningNode;
let backend: Client;
const patience = { timeout: 30_000 };
const times = <T>(length: number, make: (index: number) => T) => Promise.all(Array.from({ length }, (_, index) => make(index)));
const metrics = () => metricsOf(node.url, authorization(userAuth('admin')));
const metric = async (name: string) => metricIn((await rest(node.url, userAuth('admin'), 'GET /metrics')).body as string, name);

removeDirectoriesAfterwards();
afterAll(async () => {
  await backend.close();
  await killAll();
});
beforeAll(async () => {
  node = await startSecuredNode(['--shards', '1', '--memory', '64MiB']);
  backend = await connect(node.gateway, { auth: userAuth('admin') });
  await backend.admin.createTopic('prices', { partitions: 24 });
  await backend.producer().send({ topic: 'prices', key: 'a', value: '1' });
});

async function tokenOf(options: TokenOptions) {
  return { token: (await backend.admin.issueToken({ readTopics: ['prices'], ...options })).token };
}

async function visit(options: TokenOptions) {
  const client = await logIn(node.gateway, await tokenOf(options));
  onTestFinished(() => client.socket.terminate());
  return client;
}

async function expectHonestVisitorServed(options: TokenOptions = { subject: 'honest' }): Promise<void> {
  const client = await connect(node.gateway, { auth: await tokenOf(options) });
  onTestFinished(() => client.destroy());
  const tables = await times(20, () => client.table('prices', { valueDeserializer: text.deserialize }));
  await Promise.all(tables.map((table) => table.ready()));
  expect(tables.map((table) => table.get('a'))).toEqual(Array(20).fill('1'));
  expect(await client.get('prices', 'a')).toBeDefined();
}

const table = (index: number) => ({ openTable: { subscriptionId: 1 + index, topic: 'prices' } });

test.for(['with', 'without'])(
  'visitors %s a subject that fill the memory for subscriptions pay for it themselves',
  async (kind) => {
    const names = (length: number) => Array.from({ length }, (_, index) => Buffer.from(`${index}`));
    const filter = { keys: { keys: names(40) }, headers: names(16).map((name) => ({ name, value: name })) };
    const before = await metric('millrace_gateway_budget_full_total');
    const hostile = await times(20, (index) => visit(kind === 'with' ? { subject: `hoarder${index}` } : {}));
    for (const client of hostile) {
      void times(6, (index) => client.request({ subscribe: { subscriptionId: 1 + index, topic: 'prices', filter } }));
      await client.until(() => client.messages.length > 6 || client.closed !== undefined);
    }
    await expectHonestVisitorServed(kind === 'with' ? undefined : {});
    await backend.table('prices').ready();
    expect(hostile.some(({ closed }) => closed?.reason === 'overloaded')).toBe(true);
    expect(await metric('millrace_gateway_budget_full_total')).toBeGreaterThan(before);
    expect(node.log.find((line) => line.includes('its largest holder'))).toContain('hoarder');
  },
);

test('64 MiB hold 600 visitors with two tables of 24 partitions, which are then told to slow down', async () => {
  const visitors = await times(600, (index) => visit({ subject: `visitor${index}` }));
  const responses = await Promise.all(visitors.map((client) => times(2, (index) => client.request(table(index)))));
  expect(errorNamesIn(responses)).toEqual([]);
  // The fast path learns the pace once a second.
  const paceOf = async (client = visitors[0]) => {
    const response = await client?.request({ ping: {} });
    return response?.body === 'pong' && response.pong.paceMs;
  };
  await expect.poll(() => paceOf(), { ...patience, interval: 600 }).toBeGreaterThanOrEqual(6000);
  expect(await paceOf(await logIn(node.gateway, userAuth('admin')))).toBe(0);
});

test('a ping runs no JavaScript, and its pong has the time', async () => {
  const started = async () => totalOf('millrace_gateway_websocket_requests_total', await metrics(), 'ping');
  const visitors = await times(50, (index) => visit({ subject: `pinging${index}` }));
  const [before, sinceMs] = [await started(), Date.now()];
  for (const response of await Promise.all(visitors.map((client) => client.request({ ping: {} }))))
    expect(response.body === 'pong' && response.pong.nowMs).toBeGreaterThan(sinceMs - 1000);
  expect(await started()).toBe(before);
});

test('a visitor has small limits, which its token can change', async () => {
  const limits = { maxBatchSize: 500_000, maxSubscriptions: 2, maxConnections: 17 };
  const [small, changed] = [
    await times(17, () => visit({ subject: 'ann' })),
    await times(17, () => visit({ subject: 'bob', limits })),
  ];
  expect([small, changed].map((all) => all.flatMap(({ closed }) => closed?.reason ?? []))).toEqual([['quota-exceeded'], []]);
  const [ann, bob] = [small, changed].map((all) => all.find(({ closed }) => closed === undefined));
  expect(ann?.messages[0]).toMatchObject({ welcome: { limits: { batchSizeMax: 65_536, subscriptionsMax: 128 } } });
  expect(bob?.messages[0]).toMatchObject({ welcome: { limits: { batchSizeMax: 500_000, subscriptionsMax: 2 } } });
  expect((await times(3, (index) => bob?.request(table(index)))).map(errorNamesIn)).toEqual([[], [], ['limit-exceeded']]);
  ann?.socket.send(Buffer.alloc(300_000));
  await expect.poll(() => ann?.closed?.code, patience).toBe(1009);
  await expect(tokenOf({ limits: { maxConnection: 1 } as never })).rejects.toThrow('unknown field');
});

test.for(['ping', 'credit', 'control frame'])('a flood of one %s after another closes the visitor', async (kind) => {
  const client = await visit({ subject: kind });
  await client.request(table(0));
  for (let left = 10_000; left > 0; left--) {
    if (kind === 'ping') void client.request({ ping: {} });
    else if (kind === 'credit') client.socket.send(encodeClientMessage({ credit: { subscriptionId: 1, size: 1 } }));
    else client.socket.pong();
  }
  await expect.poll(() => client.closed?.reason, patience).toBe('quota-exceeded');
});

test('unfinished frames of visitors are closed before they fill the receive memory', async () => {
  const hostile = await times(12, (index) => visit({ subject: `slow${index}` }));
  for (const { socket } of hostile)
    Reflect.get(socket, '_socket').write(Buffer.from([0x82, 0xfe, 0xff, 0xff, 0, 0, 0, 0, ...Buffer.alloc(20_000)]));
  await expect.poll(() => hostile.filter(({ closed }) => closed !== undefined).length, patience).toBeGreaterThan(3);
  await expectHonestVisitorServed();
});

test('many tables of a small partition share one read, and get no row that has been deleted since', async () => {
  await backend.admin.createTopic('small');
  const producer = backend.producer();
  await times(10, (index) => producer.send({ topic: 'small', key: `${index}`, value: 'x'.repeat(1000) }));
  const load = async () => {
    const rows = backend.table('small');
    await rows.ready();
    return [...rows]
      .map(([key]) => key)
      .sort()
      .join('');
  };
  const before = await metric('millrace_gateway_catch_up_bytes_total');
  expect(await times(100, load)).toEqual(Array(100).fill('0123456789'));
  expect((await metric('millrace_gateway_catch_up_bytes_total')) - before).toBeLessThan(300_000);
  await producer.send({ topic: 'small', key: '9', value: null });
  await backend.admin.deleteRecords('small', 0, 3);
  expect(await load()).toBe('345678');
});

test('a visitor finds the schemas of a topic that it may write, but registers none', async () => {
  const [visitor, statuses] = [await tokenOf({ subject: 'author', writeTopics: ['prices'] }), [] as number[]];
  for (const auth of [visitor, userAuth('admin'), visitor])
    statuses.push((await rest(node.url, auth, 'POST /registry/subjects/prices-value/versions', { schema: '"string"' })).status);
  expect(statuses).toEqual([403, 200, 200]);
});

test('waiting fetches lock no visitor out, and end with their connections', async () => {
  await backend.admin.createTopic('quiet');
  const limits = { requestPercentage: 100 };
  const hostile = await times(25, (index) => visit({ subject: `poller${index}`, readTopics: ['quiet'], limits }));
  for (const client of hostile) {
    void times(200, () => client.request({ fetch: { topic: 'quiet', minBytes: 1, maxWaitMs: 60_000 } }));
    void client.request({ ping: {} });
    await client.until(() => client.messages.length > 1 || client.closed !== undefined);
  }
  await expectHonestVisitorServed();
  expect(await metric('millrace_gateway_delayed_fetches')).toBeGreaterThan(1000);
  for (const { socket } of hostile) socket.terminate();
  // The schema registry has one.
  await expect.poll(() => metric('millrace_gateway_delayed_fetches'), patience).toBeLessThanOrEqual(1);
});

test("a visitor's flood of REST reads is rejected, and leaves the decoder to the backend", async () => {
  await backend.admin.createTopic('large');
  const producer = backend.producer();
  // A data thread decodes smaller reads itself.
  await times(5000, (index) => producer.send({ topic: 'large', key: `${index}`, value: 'x'.repeat(100) }));
  const [visitor, user] = [await tokenOf({ subject: 'scanner', readTopics: ['large'] }), await backend.admin.issueToken()];
  const read = async ({ token }: { token: string }) =>
    (await rest(node.url, { token }, 'GET /api/v1/topics/large/partitions/0/records?from=0&header=a=b')).status;
  const hostile: number[] = [];
  // How many reads the visitor's share of time allows depends on the machine.
  for (let round = 0; round < 20 && !hostile.includes(429); round++) {
    const [statuses, own] = await Promise.all([times(200, () => read(visitor)), times(10, () => read(user))]);
    expect(own).toEqual(Array(10).fill(200));
    hostile.push(...statuses);
  }
  expect(hostile).toContain(429);
});

test("the backend's searches overtake a visitor's flood of searches", async () => {
  const [visitor, user] = [await tokenOf({ subject: 'searcher' }), await backend.admin.issueToken()];
  const search = async ({ token }: { token: string }) =>
    (await rest(node.url, { token }, 'POST /api/v1/topics/prices/search', { query: 'absent' })).status;
  let servedCount = 0;
  const hostile = times(100, () => search(visitor).then(() => servedCount++));
  for (let left = 5; left > 0; left--) expect(await search(user)).toBe(200);
  expect(servedCount).toBeLessThan(100);
  await hostile;
});

test("visitors' lookups by time do not fill the queue that the backend's lookups use", async () => {
  const lookUp = { listOffsets: { topic: 'prices', at: { timestampMs: 1 } } };
  const user = await logIn(node.gateway, userAuth('admin'));
  onTestFinished(() => user.close());
  const hostile = await times(30, (index) => visit({ subject: `seeker${index}` }));
  for (const client of hostile) void times(100, () => client.request(lookUp));
  for (let left = 20; left > 0; left--) expect(errorNamesIn(await user.request(lookUp))).toEqual([]);
});

test('a visitor that keeps sending denied REST requests loses its connections', async () => {
  const headers = authorization(await tokenOf({ subject: 'knocker' }));
  const responses = await times(500, () => fetch(`${node.url}/api/v1/topics/secret`, { headers }));
  expect(responses.map(({ status, headers }) => `${status} ${headers.get('connection')}`)).toContain('403 close');
});

test('connections without a login do not lock out a visitor with the same address', async () => {
  const { url } = await startSecuredNode(['--shards', '1', '--connections-per-address-max', '300']);
  const token = await tokenFor(url, userAuth('admin'), { subject: 'neighbor', readTopics: ['prices'] });
  for (let left = 400; left > 0; left--) await socketFrom('127.0.0.1', url);
  const client = await logIn(url, token);
  onTestFinished(() => client.close());
  expect(client.messages[0]?.body).toBe('welcome');
});
