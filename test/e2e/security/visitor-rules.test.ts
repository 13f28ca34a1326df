import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type AuthOptions, type Client, connect, text } from '@millrace/client';
import { SignJWT } from 'jose';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';
import { rest, userAuth } from '../../support/security/web-clients.js';

const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const provider = createServer(({ url = '' }, response) => {
  const isDiscovery = url.endsWith('/.well-known/openid-configuration') && !url.includes('//');
  response.end(JSON.stringify(isDiscovery ? { jwks_uri: `${base}/keys` } : { keys: [publicKey.export({ format: 'jwk' })] }));
});
const patience = { timeout: 30_000 };
const denied = { code: 'topic-authorization-failed' };
let base: string;
let node: RunningNode;
let backend: Client;

removeDirectoriesAfterwards();
afterAll(killAll);
beforeAll(async () => {
  await once(provider.listen(0, '127.0.0.1'), 'listening');
  base = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
  const origins = ['--origins', 'https://*.vercel.app,https://shop-*.example.com,capacitor://localhost'];
  node = await startSecuredNode(['--shards', '2', '--offsets-topic-num-partitions', '1', ...origins]);
  backend = await connect(node.gateway, { auth: userAuth('admin') });
  for (const topic of ['orders', 'tasks', 'files', 'notes', 'calls', 'calls.replies'])
    await backend.admin.createTopic(topic, { partitions: 4, configs: { 'cleanup.policy': 'compact' } });
  await backend.admin.setVisitorRules(own);
  return () => {
    provider.close();
    return backend.destroy();
  };
});

const under = (claim: string, ...topics: string[]) => topics.map((topic) => ({ topic, keyPrefixes: [`{${claim}}/`] }));
const own = {
  name: 'own',
  issuer: 'backend',
  publicKeys: [generateKeyPairSync('ed25519').publicKey, publicKey].map(
    (key) => `${key.export({ type: 'spki', format: 'pem' })}`,
  ),
  readTopics: [...under('sub', 'orders', 'calls.replies'), ...under('teams', 'tasks', 'files', 'notes')],
  writeTopics: [...under('sub', 'orders', 'calls'), ...under('teams', 'tasks')],
};

const sign = (claims: object) =>
  new SignJWT({ iss: 'backend', ...claims })
    .setProtectedHeader({ alg: 'RS256' })
    .setIssuedAt()
    .setExpirationTime('1h')
    .sign(privateKey);

async function open(token: Extract<AuthOptions, { token: unknown }>['token']): Promise<Client> {
  const client = await connect(node.gateway, { auth: { token }, reconnect: { initialMs: 1, maxMs: 50 } });
  onTestFinished(() => client.destroy());
  return client;
}

/** As in docs/logins.md. */
const partOf = (value: string) => value.replaceAll('%', '%25').replaceAll('/', '%2F');

const store = (topic: string, ...keys: string[]) =>
  Promise.all(keys.map((key) => backend.producer().send({ topic, key, value: '1' })));

async function keysOf(client: Client, topic: string): Promise<string[]> {
  const table = client.table(topic);
  await table.ready();
  return [...table.keys()].sort();
}

test.each([
  [
    'auth0',
    '/',
    'https://api.shop',
    'org_id',
    { sub: 'auth0|65a1', aud: ['https://api.shop', 'https://t/userinfo'], azp: 'x', org_id: 'auth0' },
  ],
  [
    'clerk',
    '',
    'https://shop.example',
    'o.id',
    { sub: 'user_2ab', azp: 'https://shop.example', sid: 's', o: { id: 'clerk', rol: 'admin' } },
  ],
  [
    'supabase',
    '/auth/v1',
    'authenticated',
    'app_metadata.teams',
    { sub: randomUUID(), aud: 'authenticated', app_metadata: { teams: ['supabase'] } },
  ],
  [
    'keycloak',
    '/realms/shop',
    'shop',
    'groups',
    { sub: randomUUID(), aud: 'account', azp: 'shop', typ: 'Bearer', groups: ['/keycloak/dev'] },
  ],
])("an unchanged token of %s opens its user's rows and teams, and nothing else", async (name, path, audience, teams, claims) => {
  const [issuer, { sub }] = [`${base}/${name}${path}`, claims];
  const readTopics = [...under('sub', 'orders'), ...under(teams, 'tasks')];
  const set = { name, issuer, audiences: [audience], readTopics, writeTopics: under('sub', 'orders') };
  await expect(backend.admin.setVisitorRules(set)).rejects.toThrow(/another user in the rule set 'own'.*sharesKeysWith/);
  await backend.admin.setVisitorRules({ ...set, sharesKeysWith: ['own'] });
  onTestFinished(async () => void (await backend.admin.deleteVisitorRules(name)));
  const team = 'groups' in claims ? partOf(`${claims.groups[0]}`) : name;
  await Promise.all([
    store('orders', `${sub}x/1`, 'other/1'),
    store('tasks', `${team}/1`, 'other/1', `${partOf('/other/dev')}/1`),
  ]);
  const page = await open(await sign({ iss: issuer, ...claims }));
  await page.producer().send({ topic: 'orders', key: `${sub}/1`, value: '1' });
  expect([await keysOf(page, 'orders'), await keysOf(page, 'tasks')]).toEqual([[`${sub}/1`], [`${team}/1`]]);
  await expect(page.get('orders', 'other/1')).rejects.toMatchObject(denied);
  await expect(page.get('files', 'other/1')).rejects.toMatchObject(denied);
  await expect(page.producer().send({ topic: 'tasks', key: `${team}/2`, value: '1' })).rejects.toMatchObject(denied);
  await expect(open(await sign({ iss: issuer, ...claims, aud: 'other', azp: 'other' }))).rejects.toThrow('no rule set');
});

test('a subject named admin is a visitor, whom no ACL gives more', async () => {
  const acl = { principal: 'User:*', operation: 'all', resourceType: 'topic', resourceName: '*' } as const;
  await backend.admin.createAcls([acl]);
  onTestFinished(async () => void (await backend.admin.deleteAcls(acl)));
  const token = await sign({ sub: 'admin' });
  const page = await open(token);
  await expect(page.admin.deleteTopic('orders')).rejects.toMatchObject(denied);
  await expect(page.admin.listUsers()).rejects.toMatchObject({ code: 'cluster-authorization-failed' });
  await expect(page.admin.issueToken({})).rejects.toMatchObject({ code: 'cluster-authorization-failed' });
  await expect(page.admin.revokeSubject('ann')).rejects.toMatchObject({ code: 'cluster-authorization-failed' });
  expect(await keysOf(page, 'tasks')).toEqual([]);
  expect((await backend.admin.explainToken(token)).lines).toEqual(
    expect.arrayContaining(['It may read topic orders: admin/….', expect.stringContaining('{teams} is missing')]),
  );
});

test('revoking a subject ends its connection and its token, and its next token works', async () => {
  const token = await sign({ sub: 'banned' });
  const [page, other] = [await open(token), await open(await sign({ sub: 'other' }))];
  expect((await backend.admin.revokeSubject('banned')).principals).toContain('Visitor:own');
  await expect.poll(() => page.get('orders', 'banned/1').catch(({ message }) => message), patience).toContain('revoked');
  expect((await rest(node.url, { token }, 'GET /api/v1/topics')).status).toBe(401);
  await other.get('orders', 'other/1');
  await sleep(1100);
  await open(await sign({ sub: 'banned' }));
});

test.each(['signed', 'issued'])('a user with 100 teams joins and leaves one, with %s tokens', async (kind) => {
  const teams = Array.from({ length: 100 }, () => randomUUID());
  const [first = '', joined] = [teams[0], randomUUID()];
  await store('tasks', `${first}/1`, `${joined}/1`);
  let tokensCount = 0;
  const page = await open(async () => {
    tokensCount++;
    if (kind === 'signed') return sign({ sub: 'ann', teams });
    return (await backend.admin.issueToken({ subject: 'ann', rules: 'own', claims: { teams } })).token;
  });
  const all = page.table('tasks');
  await all.ready();
  await expect(page.get('tasks', `${joined}/1`)).rejects.toMatchObject(denied);
  expect(tokensCount).toBe(2);

  teams.push(joined);
  const team = page.table('tasks', { filter: { keyPrefixes: [`${joined}/`] } });
  await team.ready();
  await expect.poll(() => [all.size, team.size], patience).toEqual([2, 1]);

  teams.pop();
  await page.refreshToken();
  await expect
    .poll(() => [...all.keys(), team.size, all.status, team.status], patience)
    .toEqual([`${first}/1`, 0, 'live', 'live']);

  teams.push(joined);
  await page.producer().send({ topic: 'tasks', key: `${joined}/2`, value: '1' });
  await expect.poll(() => [all.size, team.size], patience).toEqual([3, 2]);
});

test.each(['signed', 'issued'])('an overlong team name costs only that team, with %s tokens', async (kind) => {
  const teams = ['x'.repeat(300), 'y'.repeat(kind === 'signed' ? 2000 : 7000), 'line\nbreak', 'red'];
  await store('tasks', 'red/1');
  const request = { subject: 'ann', rules: 'own', claims: { teams } };
  const token = kind === 'signed' ? await sign({ sub: 'ann', teams }) : (await backend.admin.issueToken(request)).token;
  expect(await keysOf(await open(token), 'tasks')).toEqual(['red/1']);
  const { lines } = await backend.admin.explainToken(token);
  expect(lines).toContainEqual(expect.stringMatching(/^Note: it may not read tasks: "x+"… is longer than 256 bytes/));
  expect(lines.join('')).not.toContain('\n');
});

test('the CLI grants the past, and lets two sets share keys', async () => {
  vi.stubEnv('MILLRACE_PASSWORD', password);
  onTestFinished(() => void vi.unstubAllEnvs());
  const cli = commandsAt(node.gateway, ['--user', 'admin'], runInProcess);
  const set = ['visitor', 'set', 'second', '--history-topic', 'orders^={sub}/'];
  await expect(cli.out(set)).rejects.toThrow(/its own word.*--shares-keys-with/);
  await cli.out([...set, '--shares-keys-with', 'own']);
  onTestFinished(async () => void (await backend.admin.deleteVisitorRules('second')));
  expect(await cli.out(['visitor', 'list'])).toContain('read, with its past, orders: {sub}/…\n  share keys with the set own');
});

test('the SDK sets a rule with a condition, which grants only to the tokens that meet it', async () => {
  await store('files', 'any/1');
  await backend.admin.setVisitorRules({ name: 'support', readTopics: [{ topic: 'files', when: { roles: 'support' } }] });
  onTestFinished(async () => void (await backend.admin.deleteVisitorRules('support')));
  const pageOf = async (role: string) =>
    open((await backend.admin.issueToken({ subject: role, rules: 'support', claims: { roles: [role] } })).token);
  expect(await keysOf(await pageOf('support'), 'files')).toContain('any/1');
  await expect(keysOf(await pageOf('member'), 'files')).rejects.toMatchObject(denied);
});

test('an open table follows a change of its rule set', async () => {
  await store('orders', 'carol/1', 'shared/carol/1');
  const orders = (await open(await sign({ sub: 'carol' }))).table('orders');
  await orders.ready();
  await backend.admin.setVisitorRules({
    ...own,
    writeTopics: [],
    readTopics: [{ topic: 'orders', keyPrefixes: ['shared/{sub}/'] }],
  });
  onTestFinished(async () => void (await backend.admin.setVisitorRules(own)));
  await expect.poll(() => [...orders.keys()], patience).toEqual(['shared/carol/1']);
});

test('a visitor writes a burst of records and then at its rate, over WebSocket and REST together', async () => {
  const limited = async (producerRecordRate: number) =>
    backend.admin.issueToken({ subject: `rate ${producerRecordRate}`, writeTopics: ['notes'], limits: { producerRecordRate } });
  const { token } = await limited(1);
  const [producer, startedAtMs] = [(await open(token)).producer({ deliveryTimeoutMs: 500 }), performance.now()];
  let count = 0;
  const send = () => producer.send({ topic: 'notes', key: 'a', value: '1' }).then(Boolean, () => false);
  while (count < 100 && (await send())) count++;
  const post = () => rest(node.url, { token }, 'POST /api/v1/topics/notes/records', { records: [{ key: 'a', value: '1' }] });
  while (count < 100 && (await post()).status === 200) count++;
  expect(count).toBeGreaterThanOrEqual(10);
  expect(count).toBeLessThanOrEqual(12 + (performance.now() - startedAtMs) / 1000);

  const fast = (await open((await limited(1000)).token)).producer();
  await Promise.all(Array.from({ length: 3000 }, () => fast.send({ topic: 'notes', key: 'a', value: '1' })));
});

test('ten visitors that send requests in a loop make no honest request time out', async () => {
  const started = new Map<string, number>();
  const options = { topic: 'calls', group: 'servers', keyDeserializer: text.deserialize, onError: () => undefined };
  const server = backend.serve(options, async ({ key }) => {
    started.set(`${key}`, (started.get(`${key}`) ?? 0) + 1);
    await sleep(500);
    return 'done';
  });
  onTestFinished(() => server.close({ timeoutMs: 0 }));
  await server.ready();
  const call = (client: Client, sub: string, timeoutMs = 30_000) =>
    client.request({ topic: 'calls', key: `${sub}/`, value: '' }, { timeoutMs });
  for (let index = 0; index < 10; index++) {
    const page = await open(await sign({ sub: `flood${index}` }));
    for (let count = 0; count < 400; count++) call(page, `flood${index}`, 3_600_000).catch(() => undefined);
  }
  await expect.poll(() => started.size, patience).toBe(10);
  const honest = await open(await sign({ sub: 'honest' }));
  const total = () => [...started.values()].reduce((sum, count) => sum + count);
  for (const client of [honest, backend, honest]) {
    const before = total();
    await call(client, 'honest');
    // In order of arrival, the first of these would have waited for about 2,000 others.
    expect(total() - before).toBeLessThan(700);
  }
});

test.each([
  ['https://preview-1.vercel.app', 200],
  ['https://shop-7.example.com', 200],
  ['capacitor://localhost', 200],
  ['https://vercel.app', 403],
  ['https://a.b.vercel.app', 403],
  ['https://a.vercel.app.evil.example', 403],
  ['http://a.vercel.app', 403],
  ['https://mail.example.com', 403],
])('the origin %s gets status %i', async (origin, status) => {
  expect((await fetch(`${node.url}/api/v1/identity`, { headers: { origin } })).status).toBe(status);
});

test('a visitor that may write a whole topic can neither schedule, list nor cancel its jobs', async () => {
  const { token } = await backend.admin.issueToken({ subject: 'eve', readTopics: ['notes'], writeTopics: ['notes'] });
  const eve = await open(token);
  await eve.producer().send({ topic: 'notes', key: 'a', value: '' });
  await expect(eve.schedule({ topic: 'notes', key: 'a', value: '' }, { everyMs: 10 })).rejects.toMatchObject(denied);
  await expect(eve.cancel('notes', 'digest')).rejects.toMatchObject(denied);
  await expect(eve.admin.describeSchedule({ topic: 'notes' })).rejects.toMatchObject(denied);
});
