// On a state topic, a visitor gets no replaced value and no deleted key, unless its token grants the past. The tests look at the
// raw frames, because the SDK would hide such rows.

import { gunzipSync } from 'node:zlib';
import { type Client, connect } from '@millrace/client';
import { fetch as kafkaFetch } from '@millrace/protocol/kafka/schema/01-fetch';
import type { OpenTableRequest, Rows } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeServerMessage } from '@millrace/protocol/proto/messages';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { connectWith } from '../../support/kafka/sasl.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { denialsIn } from '../../support/security/kafka-acls.js';
import { fetchFrom } from '../../support/security/kafka-cases.js';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest, tokenFor, userAuth } from '../../support/security/web-clients.js';
import { sharedSecuredNode } from '../../support/shared-nodes.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 30_000, interval: 20 };
const denied = { code: 'topic-authorization-failed', message: expect.stringMatching(/current rows.*table.*historyTopics/) };
const textOf = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString();
let node: RunningNode;
let backend: Client;

async function start(options: readonly string[]) {
  // With one shard, all tables are on one thread, and share their pages and rankings.
  node = await startSecuredNode(['--shards', '1', ...options]);
  backend = await connect(node.gateway, { auth: userAuth('admin') });
  return async () => {
    await backend.destroy();
    await node.kill('SIGKILL');
  };
}

const tokenWith = (fields: object) => tokenFor(node.url, userAuth('admin'), { subject: 'eve', ...fields });

async function store(topic: string, rows: readonly (readonly [key: string, value: string | null])[]): Promise<void> {
  const producer = backend.producer();
  await Promise.all(rows.map(([key, value]) => producer.send({ topic, key, value })));
}

async function visitorWith(fields: object): Promise<Client> {
  const client = await connect(node.gateway, { auth: await tokenWith(fields) });
  onTestFinished(() => client.destroy());
  return client;
}

const rowsOf = ({ rows, compressed }: Rows): Rows['rows'] =>
  compressed.length === 0 ? rows : Object(decodeServerMessage(gunzipSync(compressed))).value.rows.rows;

/** Opens a table, and returns all that the node has sent once it has loaded. The table stays open. */
async function load(auth: { readonly token: string }, request: Draft<OpenTableRequest>) {
  const socket = await logIn(node.gateway, auth);
  onTestFinished(() => socket.close());
  const messages = () => socket.messages.flatMap((message) => (message.body === 'rows' ? message.rows : []));
  expect(errorNamesIn(await socket.request({ openTable: { subscriptionId: 1, credit: 1 << 30, ...request } }))).toEqual([]);
  await socket.until(() => messages().some(({ isSynced, error }) => isSynced || error !== null));
  const rows = messages().flatMap(rowsOf);
  const checkpoint = messages().findLast((message) => message.checkpoint.length > 0)?.checkpoint;
  return { rows: rows.map(({ key, value }) => `${textOf(key)}=${textOf(value)?.trim()}`).sort(), checkpoint };
}

describe.each([
  ['in memory', []],
  ['that does not fit in memory', ['--latest-values-memory', '1KiB']],
])('the table of a state topic %s', (_, options) => {
  beforeAll(() => start(options));

  test.each(['on', 'off'])('has only current rows, also with a forged checkpoint, if the key index is %s', async (index) => {
    const topic = `large-${index}`;
    await backend.admin.createTopic(topic, { kind: 'state', partitions: 2, configs: { 'key.index': index } });
    const keys = Array.from({ length: 1500 }, (_, at) => `team/${at}`);
    const [deleted, kept] = [keys.slice(0, 300), keys.slice(300)];
    const write = (some: readonly string[], value: string | undefined) =>
      store(
        topic,
        some.map((key) => [key, value?.padEnd(600) ?? null]),
      );
    await write(keys, 'old');
    await write(kept, 'new');
    await write(deleted, undefined);
    const auth = await tokenWith({ readTopics: [{ topic, keyPrefixes: ['team/'] }], limits: { consumerByteRate: 1 << 30 } });
    const current = kept.map((key) => `${key}=new`).sort();
    const { rows, checkpoint = expect.unreachable() } = await load(auth, { topic });
    expect(rows).toEqual(current);
    // A checkpoint is a fingerprint of 8 bytes, and then the offsets.
    expect((await load(auth, { topic, checkpoint: checkpoint.subarray(0, 8) })).rows).toEqual(current);
    expect((await load(auth, { topic, last: 2000 })).rows).toEqual(current);
  });

  test('loads in small pages while its rows change, and ends up with the current ones', async () => {
    const topic = 'changing';
    await backend.admin.createTopic(topic, { kind: 'state', partitions: 3 });
    const expected = new Map<string, string>();
    const writeRound = (round: number) => {
      const rows = Array.from({ length: 300 }, (_, at) => {
        const [key, value] = [`${(at * 7 + round * 131) % 900}`, (at + round) % 4 === 0 ? null : `${round}`.padEnd(300)];
        if (value === null) expected.delete(key);
        else expected.set(key, value);
        return [key, value] as const;
      });
      return store(topic, rows);
    };
    for (let round = 0; round < 10; round++) await writeRound(round);
    const table = (await visitorWith({ readTopics: [topic], limits: { consumerByteRate: 400_000 } })).table(topic);
    for (let round = 10; round < 20; round++) await writeRound(round);
    await table.ready();
    expect(new Map([...table].map(([key, value]) => [key, textOf(value)]))).toEqual(expected);
  });

  test.each([0, 5])("with last: %i, gets no deleted row from its teammates' tables", async (last) => {
    const topic = `shared-${last}`;
    await backend.admin.createTopic(topic, { kind: 'state', partitions: 1 });
    await store(topic, [
      ['kept', 'new'],
      ['deleted', 'old'],
    ]);
    const auth = await tokenWith({ readTopics: [topic] });
    for (const _ of [1, 2]) await load(auth, { topic, last });
    await store(topic, [['deleted', null]]);
    expect((await load(auth, { topic, last })).rows).toEqual(['kept=new']);
  });
});

describe('a view that overflows', () => {
  beforeAll(() => start(['--latest-values-memory', '2MiB']));

  test("shows no replaced value to a table that has joined a teammate's older ranking", async () => {
    const topic = 'ranked';
    await backend.admin.createTopic(topic, { kind: 'state', partitions: 1, configs: { 'key.index': 'off' } });
    const fill = (prefix: string, length: number, size: number) =>
      store(
        topic,
        Array.from({ length }, (_, index) => [`${prefix}/${index}`, 'x'.repeat(size)] as const),
      );
    const auth = await tokenWith({ readTopics: [topic], limits: { consumerByteRate: 1 << 30 } });
    await store(topic, [['a', 'first']]);
    await load(auth, { topic, last: 5 });
    await store(topic, [['a', 'secret']]);
    await fill('small', 400, 1000);
    await store(topic, [['a', 'redacted']]);

    const socket = await logIn(node.gateway, auth);
    onTestFinished(() => socket.close());
    const messages = () => socket.messages.flatMap((message) => (message.body === 'rows' ? message.rows : []));
    await socket.request({ openTable: { subscriptionId: 1, credit: 1, topic, last: 5 } });
    await socket.until(() => messages().length > 0);
    await fill('large', 100, 50_000);
    // This load ends once the view has seen those rows, and has overflowed.
    await load(auth, { topic, last: 1 });
    socket.send({ credit: { subscriptionId: 1, size: 1 << 24 } });
    await socket.until(() => messages().some((message) => rowsOf(message).some(({ key }) => textOf(key) === 'large/99')));
    expect(
      messages()
        .flatMap(rowsOf)
        .map(({ value }) => textOf(value)),
    ).not.toContain('secret');
  });
});

describe('the past of a state topic', () => {
  const topic = 'notes';
  const valuesIn = async (client: Client, filter?: { keyPrefixes: string[] }) =>
    (await client.history(topic, { limit: 10, ...(filter && { filter }) })).records.map(({ value }) => textOf(value));

  beforeAll(async () => {
    node = await sharedSecuredNode();
    backend = await connect(node.gateway, { auth: userAuth('admin') });
    await backend.admin.createTopic(topic, { kind: 'state', partitions: 1 });
    for (const key of ['own/1', 'team/1']) for (const value of [`${key} old`, null]) await store(topic, [[key, value]]);
    return () => backend.destroy();
  });

  test('is denied to a visitor, which can still get and update its keys', async () => {
    const visitor = await visitorWith({ readTopics: [topic], writeTopics: [topic] });
    await expect(valuesIn(visitor)).rejects.toMatchObject(denied);
    expect(await visitor.get(topic, 'team/1')).toBeUndefined();
    await visitor.update(topic, 'other', () => '1');
    await visitor.update(topic, 'other', () => null);
    const socket = await logIn(node.gateway, await tokenWith({ readTopics: [topic] }));
    onTestFinished(() => socket.close());
    expect(await socket.request({ subscribe: { subscriptionId: 1, topic } })).toMatchObject({
      error: { text: denied.message },
    });
  });

  test('is granted only for the keys that historyTopics names', async () => {
    const under = (prefix: string) => [{ topic, keyPrefixes: [prefix] }];
    await backend.admin.setVisitorRules({ name: 'shop', historyTopics: under('{sub}/'), readTopics: under('{sub}/x/') });
    const grants = [
      { historyTopics: under('own/'), readTopics: under('team/') },
      { historyTopics: under('own/'), readTopics: [topic] },
      { subject: 'own', rules: 'shop', readTopics: under('team/') },
    ];
    for (const fields of grants) {
      const visitor = await visitorWith(fields);
      expect(await valuesIn(visitor)).toEqual(['own/1 old', null]);
      await expect(valuesIn(visitor, { keyPrefixes: ['team/'] })).rejects.toMatchObject(denied);
      expect(await visitor.get(topic, 'team/1')).toBeUndefined();
    }
    const auth = await tokenWith({ historyTopics: [topic] });
    expect((await backend.admin.explainToken(auth.token)).lines).toContain('It may read topic notes and its past.');
    expect(JSON.stringify(await rest(node.url, auth, 'GET /api/v1/topics/notes/partitions/0/records'))).toContain('team/1 old');
    // JSON leaves out a list that is undefined.
    await expect(tokenWith({ historyTopics: [{ topic, keys: undefined }] })).rejects.toThrow('historyTopics must be');
    await expect(backend.admin.setVisitorRules({ name: 'shop', historyTopics: [{ topic }] })).rejects.toThrow('needs keys');
  });

  test('is taken from open subscriptions and Kafka connections when their topic becomes a state topic', async () => {
    const name = 'converted';
    const { topicId } = await backend.admin.createTopic(name, { partitions: 1, configs: { 'cleanup.policy': 'compact' } });
    await store(name, [['key', 'old']]);
    const fields = { readTopics: [name], historyTopics: [{ topic: name, keys: ['own'] }], allowKafka: true };
    const auth = await tokenWith(fields);
    const socket = await logIn(node.gateway, auth);
    const kafka = await connectWith(node.kafka, { mechanism: 'OAUTHBEARER', secret: auth.token });
    onTestFinished(() => socket.close());
    const table = (await visitorWith(fields)).table(name);
    await table.ready();
    expect(errorNamesIn(await socket.request({ subscribe: { subscriptionId: 1, topic: name } }))).toEqual([]);
    // The second fetch uses a grant of the fast path.
    const fetchDenials = async () => denialsIn(await kafka.request(kafkaFetch, 12, fetchFrom({ name, topicId } as never)));
    for (const _ of [1, 2]) expect(await fetchDenials()).toEqual([]);

    await backend.admin.alterTopicConfigs(name, { 'key.partitioner': 'murmur2' });
    await expect.poll(() => errorNamesIn(socket.messages), patience).toEqual([denied.code]);
    expect(await fetchDenials()).toEqual(['TOPIC_AUTHORIZATION_FAILED']);
    await store(name, [['key', 'new']]);
    await table.ready();
    expect(textOf(table.get('key') ?? null)).toBe('new');
  });
});
