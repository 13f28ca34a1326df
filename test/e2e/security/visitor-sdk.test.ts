import { type Client, type ConnectionChange, type ConnectOptions, connect, json, text } from '@millrace/client';
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { eventually } from '../../support/kafka/cluster.js';
import type { RunningNode } from '../../support/node-process.mjs';
import { password } from '../../support/security/secured-node.js';
import { rest, tokenFor, userAuth } from '../../support/security/web-clients.js';
import { sharedSecuredNode } from '../../support/shared-nodes.js';

let node: RunningNode;
let backend: Client;

beforeAll(async () => {
  node = await sharedSecuredNode();
  backend = await connect(node.gateway, { auth: userAuth('admin') });
  for (const topic of ['prices', 'carts', 'calls', 'calls.replies']) await backend.admin.createTopic(topic, { partitions: 1 });
  return () => backend.destroy();
});

const issue = async (subject: string) =>
  (await backend.admin.issueToken({ subject, readTopics: ['prices'], writeTopics: ['carts', 'calls'] })).token;

async function open(options: ConnectOptions): Promise<Client> {
  const client = await connect(node.gateway, { reconnect: { initialMs: 1, maxMs: 5 }, ...options });
  onTestFinished(() => client.destroy());
  return client;
}

test('a page outlasts every failure of its token function, when it connects and when it reconnects', async () => {
  const revoked = await issue('ann');
  await backend.admin.revokeSubject('ann');
  const answers = ['<h1>502</h1>', '<p>'.repeat(500_000), 'Unavailable', 'Unavailable', '', undefined, revoked, revoked];
  const failures = [
    ...answers.map((answer) => () => answer),
    () => Promise.reject(new Error('offline')),
    () => new Promise(() => undefined),
  ];
  let left = [...failures];
  const token = () => (left.shift() ?? (() => issue('ann')))() as Promise<string>;
  const page = await open({ auth: { token }, requestTimeoutMs: 1000, connectTimeoutMs: 50_000 });
  const changes: ConnectionChange[] = [];
  page.onConnectionChange((change) => changes.push(change));
  const prices = page.table('prices', { valueDeserializer: text.deserialize });
  await prices.ready();
  left = [...failures];
  await backend.admin.revokeSubject('ann');
  await backend.producer().send({ topic: 'prices', key: 'a', value: '1' });
  await eventually(async () => expect([left, prices.get('a'), prices.status]).toEqual([[], '1', 'live']));
  expect(changes.map(({ error }) => error?.message).join()).toMatch(/did not return a JWT.*revoked.*offline/);
  expect(changes.at(-1)).toEqual({ status: 'connected' });
  await expect(open({ auth: { token: revoked } })).rejects.toMatchObject({ code: 'authentication-failed', retriable: false });
});

test("a visitor's keys and values neither end a table without an error listener, nor replace another visitor's row", async () => {
  const warn = vi.spyOn(console, 'warn').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const producer = (await open({ auth: { token: await issue('eve') } })).producer();
  const keys = ['ann', '\ufeffann', '\ufffd', Uint8Array.of(0xff), '{}', '7'];
  for (const [index, key] of keys.entries()) await producer.send({ topic: 'carts', key, value: key === '{}' ? '{' : `${index}` });
  const carts = backend.table('carts', { valueDeserializer: json.deserialize });
  const numbered = backend.table('carts', { keyDeserializer: json.deserialize<number> });
  await Promise.all([carts.ready(), numbered.ready()]);
  expect(Object.fromEntries(carts)).toEqual({ ann: 0, '\ufeffann': 1, '\ufffd': 2, 7: 5 });
  expect([...numbered.keys()]).toEqual([7]);
  expect(warn).toHaveBeenCalledWith(expect.stringMatching(/carts-0 at offset [34], written by visitor "eve"/));
});

test("a server goes on after a visitor's requests that it cannot read or reply to", async () => {
  const options = { topic: 'calls', group: 'servers', concurrency: 1, valueDeserializer: json.deserialize, onError: vi.fn() };
  await backend.serve(options, () => 'done').ready();
  const producer = (await open({ auth: { token: await issue('eve') } })).producer();
  const headers = { kafka_correlationId: '1', kafka_replyTopic: 'calls.replies', millrace_deadline: 'Infinity' };
  await producer.send({ topic: 'calls', value: '{', headers });
  for (const first of [0, 0xff])
    await producer.send({
      topic: 'calls',
      value: '1',
      headers: { ...headers, kafka_replyPartition: Uint8Array.of(first, 0, 0, 9) },
    });
  expect((await backend.request({ topic: 'calls', value: '1' }, { valueDeserializer: text.deserialize })).value).toBe('done');
  expect(options.onError).toHaveBeenCalledTimes(3);
});

test("visitors' tokens outlast their issuer's password, until the issuer's tokens are revoked", async () => {
  const statusOf = async (auth: { token: string }) => (await rest(node.url, auth, 'GET /api/v1/topics')).status;
  const other = { token: await issue('ann') };
  for (const revoke of [
    () => backend.admin.revokeIssuer('bob'),
    () => rest(node.url, userAuth('bob'), 'DELETE /api/v1/users/bob/tokens'),
  ]) {
    const auth = await tokenFor(node.url, userAuth('bob'), { subject: 'ann', readTopics: [] });
    const page = await open({ auth });
    await backend.admin.setUserPassword('bob', password);
    expect(await statusOf(auth)).toBe(200);
    await expect(page.admin.revokeIssuer('bob')).rejects.toMatchObject({ code: 'cluster-authorization-failed' });
    await revoke();
    await eventually(() => expect(page.admin.listTopics()).rejects.toThrow('revoked'));
    expect([await statusOf(auth), await statusOf(other)]).toEqual([401, 200]);
  }
});

test("a visitor's table with last has the most recent of its own keys", async () => {
  await backend.admin.createTopic('orders', { partitions: 1 });
  const producer = backend.producer();
  const keys = ['ann/', 'bob/'].flatMap((prefix) => Array.from({ length: 50 }, (_, index) => prefix + index));
  await Promise.all(keys.map((key) => producer.send({ topic: 'orders', key, value: '' })));
  const { token } = await backend.admin.issueToken({ subject: 'own', readTopics: [{ topic: 'orders', keyPrefixes: ['ann/'] }] });
  const page = await open({ auth: { token } });
  for (const last of [2, 8000]) {
    const table = page.table('orders', { last });
    expect(await table.ready().then(() => [...table.keys()])).toEqual(keys.slice(0, 50).slice(-last));
  }
  await expect(page.table('orders', { last: 20_000 }).ready()).rejects.toMatchObject({ code: 'limit-exceeded' });
});

test("history counts and returns only the keys of a visitor's token, also before another client's page", async () => {
  const topic = 'messages';
  await backend.admin.createTopic(topic, { partitions: 4 });
  const producer = backend.producer();
  const timestamp = Date.now() - 1000;
  for (let n = 0; n < 40; n++)
    void producer.write({ topic, key: `${n < 20 && n % 2 ? 'ann' : 'bob'}/${n}`, value: '', timestamp: timestamp + n });
  await producer.flush();
  const { token } = await backend.admin.issueToken({ subject: 'ivy', readTopics: [{ topic, keyPrefixes: ['ann/'] }] });
  const page = await open({ auth: { token } });
  const options = { keyDeserializer: text.deserialize, limit: 2 };
  const keysBefore = async (before?: string) => (await page.history(topic, { ...options, before })).records.map(({ key }) => key);
  expect(await keysBefore()).toEqual(['ann/17', 'ann/19']);
  expect(await keysBefore((await backend.history(topic, { limit: 25 })).before)).toEqual(['ann/11', 'ann/13']);
  const consumer = page.consumer({ topics: [topic], from: { last: 2 }, keyDeserializer: text.deserialize });
  expect((await consumer[Symbol.asyncIterator]().next()).value).toMatchObject({ key: 'ann/17' });
  const denied = { code: 'topic-authorization-failed' };
  await expect(page.history(topic, { filter: { keyPrefixes: ['bob/'] } })).rejects.toMatchObject(denied);
  await expect(page.history('carts')).rejects.toMatchObject(denied);
});
