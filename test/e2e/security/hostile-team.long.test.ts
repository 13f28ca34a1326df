import { generateKeyPairSync } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, defineTopic, RecordError } from '@millrace/client';
import { batchOf } from '@millrace/protocol/records/build';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { SignJWT } from 'jose';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import type { Client as Socket } from '../../support/gateway/client.js';
import { eventually } from '../../support/kafka/cluster.js';
import { containedBug, killAll } from '../../support/node-process.mjs';
import { securityOptions } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest, userAuth } from '../../support/security/web-clients.js';

// Ten hostile visitors are in one team with three honest ones and a backend, on three nodes. They run all their attacks at once,
// with raw frames, for as long as the honest clients work.

removeDirectoriesAfterwards();
afterAll(killAll);

const partitions = 6;
const tasks = defineTopic('tasks', { kind: 'state', partitions, schema: z.number() });
const feed = defineTopic('feed', { partitions, schema: z.string() });
const calls = defineTopic('calls', { partitions, schema: z.string(), reply: z.string() });
/** Its rows do not fit in a node's view. */
const archive = defineTopic('archive', { kind: 'state', partitions, schema: z.string() });

const hostileNames = Array.from({ length: 10 }, (_, index) => `hostile-${index}`);
const honestNames = ['ann', 'bob', 'cy'];
const roundsCount = 8;
const oldRowsCount = 3000;
const secret = 'the value of a deleted row';
const patience = { timeout: 60_000 };

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const ofTeams = (...topics: string[]) => topics.map((topic) => ({ topic, keyPrefixes: ['teams/{teams}/'] }));
const own = (topic: string) => ({ topic, keyPrefixes: ['{sub}/'] });
const rules = {
  name: 'app',
  issuer: 'app',
  audiences: ['pages'],
  publicKeys: [`${publicKey.export({ type: 'spki', format: 'pem' })}`],
  readTopics: [...ofTeams('tasks', 'feed', 'archive'), own('calls.replies')],
  writeTopics: [...ofTeams('tasks', 'feed'), own('calls')],
};
const keyOf = (name: string) => `teams/red/${name}`;

let cluster: ProcessCluster;
let backend: Client;
const gatewayOf = (index: number) => cluster.gateways[index % 3] as string;
const nodeLog = () => cluster.nodeIds.flatMap((nodeId) => cluster.node(nodeId).log);

/** A hostile member has also added everybody to a team whose name is too long for a key. */
async function authOf(sub: string, aud = 'pages') {
  const claims = { iss: 'app', aud, sub, teams: ['red', 'x'.repeat(2000)] };
  return {
    token: await new SignJWT(claims).setProtectedHeader({ alg: 'EdDSA' }).setIssuedAt().setExpirationTime('1h').sign(privateKey),
  };
}

beforeAll(async () => {
  const options = [...(await securityOptions()), '--latest-values-memory', '4MiB', '--offsets-topic-num-partitions', '3'];
  cluster = await ProcessCluster.start(await newDirectory(), { options });
  backend = await connect(cluster.gateways, { auth: userAuth('admin') });
  for (const topic of [tasks, feed, calls, archive, defineTopic('calls.replies', { partitions })])
    await backend.admin.ensureTopic(topic);
  const producer = backend.producer();
  await Promise.all(
    Array.from({ length: oldRowsCount }, (_, value) => producer.send({ topic: tasks, key: keyOf(`old/${value}`), value })),
  );
  await Promise.all(
    Array.from({ length: 600 }, (_, index) =>
      producer.send({ topic: archive, key: keyOf(`${index}`), value: 'x'.repeat(10_000) }),
    ),
  );
  for (const value of [secret, null]) await producer.send({ topic: 'tasks', key: keyOf('deleted'), value });
  await backend.admin.setVisitorRules(rules);
  await backend.admin.setVisitorRules({ ...rules, name: 'slow', audiences: ['slow'], limits: { consumerByteRate: 1 } });
  for (const index of [0, 1, 2]) {
    const auth = await authOf('ann', 'slow');
    await eventually(async () => expect((await rest(`http://${gatewayOf(index)}`, auth, 'GET /api/v1/topics')).status).toBe(200));
  }
  return () => backend.destroy();
});

/** A produce request without a producer ID, whose records claim to be by `ann`. */
function write(topic: string, key: string, value: string, headers: Record<string, string> = {}, count = 1) {
  const pairs = Object.entries({ ...headers, 'millrace.author': 'ann' });
  const record = {
    ...{ timestamp: Date.now(), key: Buffer.from(key), value: Buffer.from(value) },
    headers: pairs.map(([name, text]) => ({ name: Buffer.from(name), value: Buffer.from(text) })),
  };
  const partition = partitionOfKey(record.key, partitions);
  return { produce: { entries: [{ topic, partition, batch: batchOf(Array(count).fill(record)) }] } };
}

class Attacker {
  /** The errors that each attack has got, where '' stands for none. */
  readonly outcomes = new Map<string, Set<string>>();
  readonly sockets: Socket[] = [];
  isAttacking = true;
  /** The key whose turns it takes. */
  heldKey = keyOf('counter');
  readonly #name: string;
  readonly #index: number;

  constructor(name: string, index: number) {
    [this.#name, this.#index] = [name, index];
  }

  async run(): Promise<void> {
    const turns = Array.from({ length: 12 }, (_, index) => this.#holdTurns(index));
    await Promise.all([...turns, this.#openTableSlowly(), this.#floodServer(), this.#writeGarbage(), this.#readThePast()]);
  }

  async #open(node = 0, audience?: string): Promise<Socket> {
    const socket = await logIn(gatewayOf(this.#index + node), await authOf(this.#name, audience));
    this.sockets.push(socket);
    return socket;
  }

  #note(attack: string, response: unknown): void {
    this.outcomes.set(attack, (this.outcomes.get(attack) ?? new Set()).add(errorNamesIn(response).join()));
  }

  #send(socket: Socket, attack: string, request: Parameters<Socket['request']>[0]): void {
    void socket.request(request).then((response) => this.#note(attack, response));
  }

  async #holdTurns(node: number): Promise<void> {
    const socket = await this.#open(node);
    // Without the claim of a conflict, a read takes a turn only if another client has one.
    const read = { topic: 'tasks', turnMs: 8000, hasConflicted: true };
    for (; this.isAttacking; await sleep(1000))
      this.#send(socket, 'turn', { getRecord: { ...read, key: Buffer.from(this.heldKey) } });
  }

  async #openTableSlowly(): Promise<void> {
    const socket = await this.#open(0, 'slow');
    for (const subscriptionId of [1, 2])
      this.#send(socket, 'slow table', { openTable: { subscriptionId, topic: 'archive', credit: 2 ** 30 } });
  }

  async #floodServer(): Promise<void> {
    const socket = await this.#open(1);
    const headers = { kafka_correlationId: '1', kafka_replyTopic: 'calls.replies', millrace_deadline: 'Infinity' };
    for (let count = 120; this.isAttacking; count = 5, await sleep(1000))
      this.#send(socket, 'flood', write('calls', `${this.#name}/`, '"hang"', headers, count));
  }

  async #writeGarbage(): Promise<void> {
    const socket = await this.#open(2);
    this.#send(socket, 'huge key', write('tasks', keyOf('').padEnd(40_000, '.'), '1'));
    for (let round = 0; this.isAttacking; round++, await sleep(1000)) {
      this.#send(socket, 'long key', write('tasks', keyOf(`${this.#name}/${round % 10}`).padEnd(1024, '.'), '1'));
      this.#send(socket, 'invalid row', write('tasks', keyOf('spoiled'), '{'));
      this.#send(socket, 'invalid post', write('feed', keyOf('chat'), '{'));
      this.#send(socket, 'forged post', write('feed', keyOf('chat'), '"forged"'));
    }
  }

  async #readThePast(): Promise<void> {
    const socket = await this.#open();
    const keys = { keys: [Buffer.from(keyOf('deleted'))] };
    this.#send(socket, 'history', { history: { topic: 'tasks', filter: { keys }, limit: 10 } });
    this.#send(socket, 'replay', { subscribe: { subscriptionId: 1, topic: 'tasks', start: { beginning: {} }, credit: 2 ** 20 } });
    this.#send(socket, 'table', { openTable: { subscriptionId: 2, topic: 'tasks', keys, credit: 2 ** 20 } });
    const job = { jobs: [{ id: this.#name, everyMs: 1000, record: { key: keyOf('chat'), value: 'job' } }] };
    const { status } = await rest(
      `http://${gatewayOf(this.#index)}`,
      await authOf(this.#name),
      'POST /api/v1/topics/feed/schedule',
      job,
    );
    this.outcomes.set('job', new Set([`${status}`]));
  }
}

/** One round of what a member of the team does. Any error fails the test. */
async function work(client: Client, name: string, round: number, onError: (error: unknown) => void): Promise<void> {
  const isBackend = client === backend;
  const post = `${name} ${round}`;
  await client.update(tasks, keyOf('counter'), (count = 0) => count + 1);
  await client.update(tasks, keyOf('spoiled'), () => round, { onError });
  await client.producer().send({ topic: feed, key: keyOf('chat'), value: post });
  const { records } = await client.history(feed, { limit: 400, onError });
  expect(records.find(({ value }) => value === post)?.author).toBe(isBackend ? undefined : name);
  const reply = await client.request({ topic: calls, key: `${name}/`, value: 'who am I' });
  expect(reply.value).toBe(isBackend ? 'trusted' : name);

  let rowsCount = 0;
  const newest = client.table('tasks', { last: 50, valueDeserializer: () => ++rowsCount });
  await newest.ready();
  expect([newest.size, rowsCount < oldRowsCount / 2]).toEqual([50, true]);
  newest.close();
}

test('ten hostile teammates harm no honest call, and the logs name them', { timeout: 400_000 }, async () => {
  const otherIssuer = { ...rules, name: 'other', issuer: 'other' };
  await expect(backend.admin.setVisitorRules(otherIssuer)).rejects.toMatchObject({ code: 'invalid-request' });

  const reported = new Set<string | undefined>();
  const onError = (error: unknown) => void reported.add(error instanceof RecordError ? error.author : `${error}`);
  const hung = Promise.withResolvers<string>();
  const refused = new Set<string | undefined>();
  const onRefused = (error: unknown) => error instanceof RecordError && error.code === 'overloaded' && refused.add(error.author);
  const server = backend.serve({ topic: calls, group: 'servers', onError: onRefused }, ({ author, value }) =>
    value === 'hang' ? hung.promise : (author ?? 'trusted'),
  );
  await server.ready();
  const posts = new Map<string, Set<string | undefined>>();
  const group = backend.consumer({ group: 'readers', topics: [feed], from: 'beginning', onError });
  const reading = group.run({
    eachMessage: ({ value, author }) => void posts.set(value, (posts.get(value) ?? new Set()).add(author)),
  });

  const attackers = hostileNames.map((name, index) => new Attacker(name, index));
  const attacks = attackers.map((attacker) => attacker.run());
  onTestFinished(() => {
    for (const attacker of attackers) attacker.isAttacking = false;
  });
  await expect.poll(() => [...refused].sort(), patience).toEqual(hostileNames);

  const pages = await Promise.all(
    honestNames.map(async (name, index) => connect(gatewayOf(index), { auth: await authOf(name) })),
  );
  const members = [...pages.map((page, index) => [page, honestNames[index] as string] as const), [backend, 'backend'] as const];
  await Promise.all(
    members.map(async ([client, name]) => {
      for (let round = 0; round < roundsCount; round++) await work(client, name, round, onError);
    }),
  );
  expect((await backend.get(tasks, keyOf('counter')))?.value).toBe(members.length * roundsCount);
  const large = (pages[0] as Client).table(archive, { filter: { keys: [keyOf('7')] } });
  await large.ready();
  expect(large.size).toBe(1);

  // The server's errors have named all ten. A node names a visitor that holds keys for more than a tenth of the time. While ten
  // share one key through three nodes, perhaps none does, so each now takes a key of its own.
  for (const [index, attacker] of attackers.entries()) attacker.heldKey = keyOf(`held/${index}`);
  const isNamedByNode = (name: string) => nodeLog().some((line) => line.includes('held keys') && line.includes(name));
  await expect.poll(() => hostileNames.filter(isNamedByNode), patience).toEqual(hostileNames);
  for (const attacker of attackers) attacker.isAttacking = false;
  await Promise.all(attacks);
  await expect.poll(() => posts.size, patience).toBe(members.length * roundsCount + 1);
  expect([...(posts.get('forged') ?? [])].sort()).toEqual(hostileNames);
  expect([...reported].sort()).toEqual(hostileNames);

  const denied = ['topic-authorization-failed'];
  const accepted = expect.arrayContaining(['']);
  for (const { outcomes, sockets } of attackers) {
    expect(Object.fromEntries([...outcomes].map(([attack, errors]) => [attack, [...errors]]))).toEqual({
      ...{ turn: accepted, 'slow table': accepted, flood: accepted, table: accepted },
      ...{ 'long key': accepted, 'invalid row': accepted, 'invalid post': accepted, 'forged post': accepted },
      ...{ 'huge key': ['invalid-batch'], history: denied, replay: denied, job: ['403'] },
    });
    const rows = sockets.flatMap(({ messages }) =>
      messages.flatMap((message) => (message.body === 'rows' ? message.rows.rows : [])),
    );
    expect(rows.filter(({ key }) => Buffer.from(key ?? []).toString() === keyOf('deleted'))).toEqual([]);
    for (const socket of sockets) socket.close();
  }
  expect(nodeLog().filter((line) => containedBug.test(line) || line.includes('data thread stalled'))).toEqual([]);
  hung.resolve('');
  await Promise.all([server.close(), group.close(), reading, ...pages.map((page) => page.close())]);
});
