import { type Client, type ConsumerRecord, connect, defineTopic, type RecordError, text } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { batchOf } from '@millrace/protocol/records/build';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { connectWith } from '../../support/kafka/sasl.js';
import type { RunningNode } from '../../support/node-process.mjs';
import { errorsIn } from '../../support/security/kafka-acls.js';
import { connectAs } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest, userAuth } from '../../support/security/web-clients.js';
import { sharedSecuredNode } from '../../support/shared-nodes.js';

// Visitors that share topics and keys with each other and with a backend.

const patience = { timeout: 30_000 };
const tasks = defineTopic('tasks', { kind: 'state', partitions: 1 });
const board = defineTopic('board', { kind: 'state', partitions: 3 });
const plainTopics = ['feed', 'calls', 'calls.replies', 'work'];
let node: RunningNode;
let backend: Client;

beforeAll(async () => {
  node = await sharedSecuredNode();
  backend = await connect(node.gateway, { auth: userAuth('admin') });
  for (const topic of plainTopics) await backend.admin.createTopic(topic, { partitions: 1 });
  for (const topic of [tasks, board]) await backend.admin.ensureTopic(topic);
  return () => backend.destroy();
});

async function authOf(subject: string | undefined, ...moreTopics: string[]) {
  const topics = [...plainTopics, 'tasks', 'board', ...moreTopics];
  const options = { ...(subject && { subject }), readTopics: topics, writeTopics: topics, allowKafka: true };
  return { token: (await backend.admin.issueToken({ ...options, limits: { producerByteRate: 1 << 20 } })).token };
}

async function pageOf(subject: string | undefined, ...moreTopics: string[]): Promise<Client> {
  const client = await connect(node.gateway, { auth: await authOf(subject, ...moreTopics) });
  onTestFinished(() => client.destroy());
  return client;
}

async function socketOf(auth: { token: string }) {
  const socket = await logIn(node.gateway, auth);
  onTestFinished(() => socket.close());
  return socket;
}

const headersIn = ({ headers }: Pick<ConsumerRecord, 'headers'>) =>
  headers.map(({ name, value }) => `${name}=${text.deserialize(value, '')}`);
const batchWith = (key: string, headers: Record<string, string> = {}) => {
  const pairs = Object.entries(headers).map(([name, value]) => ({ name: Buffer.from(name), value: Buffer.from(value) }));
  return batchOf([{ timestamp: Date.now(), key: Buffer.from(key), value: Buffer.from('1'), headers: pairs }]);
};
const kafkaRequest = (name: string, records: Uint8Array) => ({
  acks: -1,
  timeoutMs: 10_000,
  topicData: [{ name, partitionData: [{ index: 0, records }] }],
});

/** Each sends a batch to partition 0 and returns the errors. From the second batch on, both use the fast path. */
async function sendersOf(subject: string) {
  const auth = await authOf(subject);
  const [socket, kafka] = [await socketOf(auth), await connectWith(node.kafka, { mechanism: 'OAUTHBEARER', secret: auth.token })];
  return [
    async (topic: string, batch: Uint8Array) => errorNamesIn(await socket.request({ produce: { entries: [{ topic, batch }] } })),
    async (topic: string, batch: Uint8Array) => errorsIn(await kafka.request(produce, 12, kafkaRequest(topic, batch))),
  ];
}

test("a visitor's records name it as their author in every protocol, whatever headers it sends", async () => {
  const forged = { 'millrace.author': 'ann', own: 'kept', 'millrace.author.issuer': 'User:bob' };
  for (const send of await sendersOf('éve'))
    for (const key of 'abc') expect(await send('feed', batchWith(key, forged))).toEqual([]);
  const records = [{ value: '1', headers: forged }];
  expect((await rest(node.url, await authOf('éve'), 'POST /api/v1/topics/feed/records', { records })).status).toBe(200);
  await backend.producer().send({ topic: 'feed', value: '1', headers: { own: 'kept' } });

  const stored = (await backend.history('feed')).records;
  const trusted = stored.at(-1) as ConsumerRecord;
  expect([headersIn(trusted), 'author' in trusted]).toEqual([['own=kept'], false]);
  expect(stored).toHaveLength(8);
  for (const record of stored.slice(0, -1)) {
    expect(headersIn(record)).toEqual(['own=kept', 'millrace.author=éve', 'millrace.author.issuer=User:admin']);
    expect(record).toMatchObject({ author: 'éve', authorIssuer: 'User:admin' });
  }
  const byAuthor = await backend.history('feed', { filter: { headers: { 'millrace.author': 'éve' } } });
  expect(byAuthor.records).toHaveLength(7);
});

test('an update, a deletion and an invalid value have their author, and so has a token without a subject', async () => {
  const headers = { 'millrace.author': 'ann' };
  const page = await pageOf('eve');
  expect(await page.update(tasks, 'a', () => 1, { headers })).toMatchObject({ author: 'eve', authorIssuer: 'User:admin' });
  expect((await backend.get(tasks, 'a'))?.author).toBe('eve');
  await (await pageOf(undefined)).update(tasks, 'a', () => null);
  expect((await backend.history(tasks)).records.at(-1)?.author).toMatch(/^token:.{44}$/);

  await page.producer().send({ topic: 'tasks', key: 'a', value: '{' });
  const invalid = { author: 'eve', message: expect.stringContaining('written by visitor "eve"') };
  await expect(backend.get(tasks, 'a')).rejects.toMatchObject(invalid);
  expect(await new Promise((resolve) => backend.table(tasks).on('error', resolve))).toMatchObject(invalid);
});

test('a batch that its author headers make too large for the topic is rejected, and the connection goes on', async () => {
  await backend.admin.createTopic('small', { configs: { 'max.message.bytes': '1000' } });
  const producer = (await pageOf('eve', 'small')).producer();
  const send = (size: number) => producer.send({ topic: 'small', value: 'x'.repeat(size) });
  await send(1);
  await expect(send(900)).rejects.toMatchObject({ code: 'batch-too-large' });
  expect((await send(800)).offset).toBe(1);
});

test("a dead letter keeps its author, also if the record's value or other headers do not fit", async () => {
  await backend.admin.createTopic('dlq.work', {
    configs: { 'max.message.bytes': '2000', 'errors.deadletterqueue.group.enable': 'true' },
  });
  const options = { group: 'workers', topics: ['work'], from: 'beginning', deadLetterTopic: 'dlq.work' } as const;
  const errors: RecordError[] = [];
  const fail = () => expect.fail('invalid');
  const queue = backend.queue({ ...options, valueDeserializer: fail, onError: (error) => errors.push(error as RecordError) });
  onTestFinished(() => queue.close());
  void queue.run({ eachMessage: () => undefined });
  const [producer, padding] = [(await pageOf('eve')).producer(), 'x'.repeat(3000)];
  for (const record of [{ value: '1', headers: { padding } }, { value: padding }])
    await producer.send({ topic: 'work', ...record });
  const both = [{ author: 'eve' }, { author: 'eve' }];
  await expect.poll(async () => (await backend.history('dlq.work')).records, patience).toMatchObject(both);
  expect(errors).toMatchObject(both);
});

test('a visitor that holds turns on all its connections does not block a key, and the log names it', async () => {
  const auth = await authOf('mallory');
  const getRecord = { topic: 'tasks', key: Buffer.from('shared'), turnMs: 8000, hasConflicted: true };
  const sockets = await Promise.all(Array.from({ length: 16 }, () => socketOf(auth)));
  let isAttacking = true;
  const attack = async (socket: (typeof sockets)[number]) => {
    for (; isAttacking; await new Promise((resolve) => setTimeout(resolve, 500))) void socket.request({ getRecord });
  };
  await Promise.race(sockets.map((socket) => socket.request({ getRecord })));
  const attacks = sockets.map(attack);
  const teammate = await pageOf('ann');
  for (let round = 0; round < 5; round++)
    await Promise.all(
      [backend, teammate].map((each) => each.update(tasks, 'shared', (n = 0) => Number(n) + 1, { timeoutMs: 20_000 })),
    );
  await expect.poll(() => node.log.filter((line) => line.includes('held keys')).join(), patience).toContain('mallory');
  isAttacking = false;
  await Promise.all(attacks);
  expect((await backend.get(tasks, 'shared'))?.value).toBe(10);
});

test("visitors without producer IDs each get a quarter of the handlers that the others leave, and others' calls run", async () => {
  const release = Promise.withResolvers<void>();
  const running = new Map<string | undefined, number>();
  const server = backend.serve({ topic: 'calls', group: 'servers' }, async ({ author, value }) => {
    if (value !== null) return author ?? 'trusted';
    running.set(author, (running.get(author) ?? 0) + 1);
    return release.promise.then(() => '');
  });
  await server.ready();
  const headers = { kafka_correlationId: '1', kafka_replyTopic: 'calls.replies', millrace_deadline: 'Infinity' };
  const call = async (client: Client) =>
    (await client.request({ topic: 'calls', value: '1' }, { valueDeserializer: text.deserialize, timeoutMs: 10_000 })).value;
  const honest = await pageOf('ann');
  for (const subject of ['a', 'b', 'c', 'd', 'e']) {
    const producer = (await pageOf(subject)).producer({ idempotent: false });
    await Promise.all(Array.from({ length: 100 }, () => producer.send({ topic: 'calls', value: null, headers })));
    expect([await call(honest), await call(backend)]).toEqual(['ann', 'trusted']);
  }
  expect(Object.fromEntries(running)).toEqual({ a: 25, b: 19, c: 14, d: 11, e: 8 });
  release.resolve();
  await server.close();
});

test('a key may have 1,024 bytes on a state topic, and in any record of a visitor', async () => {
  const [longest, tooLong] = ['k'.repeat(1024), 'k'.repeat(1025)];
  const trusted = await connectAs(node.kafka, 'admin');
  const sendTrusted = async (topic: string, batch: Uint8Array) =>
    errorsIn(await trusted.request(produce, 12, kafkaRequest(topic, batch)));
  const visitors = await sendersOf('eve');
  const cases = [
    [sendTrusted, 'tasks'] as const,
    ...visitors.flatMap((send) => [[send, 'tasks'] as const, [send, 'feed'] as const]),
  ];
  for (const [send, topic] of cases) {
    expect(await send(topic, batchWith(longest))).toEqual([]);
    expect(await send(topic, batchWith(tooLong))).toEqual([expect.stringMatching(/^invalid.(batch|record)$/i)]);
  }
  expect(await sendTrusted('feed', batchWith(tooLong))).toEqual([]);
  const compressed = backend.producer({ compression: 'gzip' }).send({ topic: tasks, key: tooLong, value: 1 });
  await expect(compressed).rejects.toThrow('may have at most 1024 bytes');
  // Such a key can be older than the state topic.
  await backend.producer().send({ topic: tasks, key: tooLong, value: null });
});

test('the longest keys do not make a table of the newest 50 load the older rows', async () => {
  const producer = backend.producer();
  await Promise.all(Array.from({ length: 3000 }, (_, index) => producer.send({ topic: board, key: `old/${index}`, value: 0 })));
  const hostile = (await pageOf('trudy')).producer();
  const keys = Array.from({ length: 100 }, (_, index) => `${index}`.padEnd(1024, '.'));
  await Promise.all(keys.map((key) => hostile.send({ topic: board, key, value: 1 })));
  let rowsCount = 0;
  const table = (await pageOf('ann')).table('board', { last: 50, valueDeserializer: () => ++rowsCount });
  await table.ready();
  expect([...table.keys()].map((key) => key.length)).toEqual(Array(50).fill(1024));
  expect(rowsCount).toBeLessThan(500);
});

test('many invalid rows do not make a table of the newest 50 load the older ones, which return once those are deleted', async () => {
  const producer = backend.producer();
  const keys = Array.from({ length: 900 }, (_, index) => `invalid/${index}`.padEnd(1024, '.'));
  const write = (value: string | null) => Promise.all(keys.map((key) => producer.send({ topic: 'board', key, value })));
  await write('{');
  const table = backend.table(board, { last: 50, onError: () => undefined });
  await table.ready();
  expect(table.size).toBe(0);
  await write(null);
  await expect.poll(() => table.size, patience).toBe(50);
});
