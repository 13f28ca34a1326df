// Attacks on a secured worker by bob, who may only manage connectors and use the topics with the prefix "bob".

import { once } from 'node:events';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { type AddressInfo, connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import { json, text } from 'node:stream/consumers';
import { type Client, connect, type NewAcl } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { committedRecords, killWorkers, type RunningWorker, startWorker } from '../../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';
import { rest, userAuth } from '../../support/security/web-clients.js';
import { smallInternalTopics } from '../../support/transactions.js';

const secret = 'the-secret-of-admin';
const received: string[] = [];
const server = createServer(async (incoming, response) => {
  received.push(`${incoming.url} ${incoming.headers.authorization} ${await text(incoming)}`);
  response.end();
});

let node: RunningNode;
let admin: Client;
let worker: RunningWorker;
let directory: string;
let port: number;

const at = (name: string) => join(directory, name);
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 45_000, interval: 250 });
const loginAs = (user: string) => ['--user', user, '--password-file', at('password')];
const basic = (user: string, given = password) => ({ authorization: `Basic ${btoa(`${user}:${given}`)}` });
const as = (user: string, method: string, path: string, body?: unknown) => worker.request(method, path, body, basic(user));
const put = (user: string, name: string, config: object) => as(user, 'PUT', `/connectors/${name}/config`, config);
const traceOf = async (name: string) => (await as('admin', 'GET', `/connectors/${name}/status`)).body.tasks?.[0]?.trace;
const produce = (topic: string, value: string | Uint8Array) => admin.producer().send({ topic, partition: 0, value });
const auditEvents = async () => (await committedRecords(admin, '__audit_log')).map(({ value }) => JSON.parse(value));
const fileSink = (name: string, settings: object) => ({ 'connector.class': 'file-sink', file: at(name), ...settings });
const httpSink = (settings: object) => ({
  'connector.class': 'http-sink',
  topics: 'bob-in',
  url: `http://127.0.0.1:${port}/`,
  ...settings,
});
const errorWith = (name: string, part: string) => ({
  status: 400,
  body: { errors: [{ name, message: expect.stringContaining(part) }] },
});

function allow(
  user: string,
  operation: NewAcl['operation'],
  prefix: string,
  resourceType: NewAcl['resourceType'] = 'topic',
): NewAcl {
  return { principal: `User:${user}`, operation, resourceType, resourceName: prefix, patternType: 'prefixed' };
}

removeDirectoriesAfterwards();
beforeAll(async () => {
  directory = await newDirectory();
  writeFileSync(at('password'), password);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  ({ port } = server.address() as AddressInfo);
  node = await startSecuredNode([...smallInternalTopics, '--login-failures-max', '3']);
  admin = await connect(node.url, { auth: { username: 'admin', password } });
  await admin.admin.createAcls([
    ...(['topic', 'group', 'transactional-id'] as const).map((type) => allow('alice', 'all', 'millrace-connect', type)),
    { principal: 'User:alice', operation: 'all', resourceType: 'topic', resourceName: '*' },
    allow('bob', 'read', 'millrace-connect-status'),
    allow('bob', 'write', 'millrace-connect-control'),
    allow('bob', 'describe', 'millrace-connect', 'group'),
    allow('bob', 'all', 'bob'),
  ]);
  for (const topic of ['payroll', 'bob-in', 'shared']) await admin.admin.createTopic(topic, { partitions: 1 });
  await produce('payroll', '"salary"');
  await produce('bob-in', '"mine"');
  const grants = [`--allow-path=${directory}`, '--allow-env=User:admin=TOKEN', `--allow-host=User:admin=127.0.0.1:${port}`];
  const forBob = ['--allow-env=bob-own=TOKEN', `--allow-host=bob-own=127.0.0.1:${port}`, '--allow-host=wide-*=*'];
  worker = await startWorker(node.url, { args: [...loginAs('alice'), ...grants, ...forBob], env: { TOKEN: secret } });
}, 180_000);
afterEach(({ task }) => {
  if (task.result?.state === 'fail') console.log(worker.log.slice(-8).join('\n'));
});
afterAll(async () => {
  server.close().closeAllConnections();
  await admin.destroy();
  killWorkers();
  killAll();
});

test('a worker without grants gives a connector no variable, file or host', async () => {
  const closed = await startWorker(node.url, {
    args: [...loginAs('alice'), '--group', 'millrace-connect-2'],
    env: { TOKEN: secret },
  });
  onTestFinished(() => void closed.kill('SIGKILL'));
  const save = (settings: object) => closed.request('PUT', '/connectors/x/config', httpSink(settings), basic('admin'));
  expect(await save({})).toMatchObject(errorWith('url', `--allow-host 'User:admin=127.0.0.1:${port}'`));
  expect(await save({ headers: `A: \${env:TOKEN}` })).toMatchObject(errorWith('headers', "--allow-env 'User:admin=TOKEN'"));
  expect(await save({ headers: `A: \${file:/etc/hostname}` })).toMatchObject(errorWith('headers', '--allow-secrets'));
});

test('only the owner or an administrator can purge a source', async () => {
  const source = { 'connector.class': 'file-source', file: at('*.purged'), topic: 'shared' };
  expect(await put('admin', 'purged', source)).toMatchObject({ status: 201 });
  const purgeAs = (user: string) => as(user, 'DELETE', '/connectors/purged?purge=true');
  expect(await purgeAs('bob')).toMatchObject({ status: 403 });
  expect(await purgeAs('admin')).toMatchObject({ status: 200 });
});

test("a connector cannot use another owner's variables or literal secrets, or copy a secret into records", async () => {
  const headers = `Authorization: \${env:TOKEN}`;
  expect(await put('admin', 'hook', httpSink({ headers }))).toMatchObject({ status: 201 });
  await eventually(() => received).toContain(`/ ${secret} ["mine"]`);

  expect(await put('bob', 'steal', httpSink({ headers }))).toMatchObject(errorWith('headers', '--allow-env'));
  const validated = await as('bob', 'PUT', '/connector-plugins/http-sink/config/validate', httpSink({ name: 'steal', headers }));
  expect(JSON.stringify(validated.body)).toContain('--allow-env');
  const insert = { transforms: 'i', 'transforms.i.type': 'InsertField$Value', 'transforms.i.static.field': 'f' };
  expect(await put('bob', 'bob-own', httpSink({ ...insert, 'transforms.i.static.value': `\${env:TOKEN}` }))).toMatchObject(
    errorWith('transforms.i.static.value', 'only a secret setting'),
  );
  expect(await put('bob', 'bob-own', httpSink({ url: `http://\${env:TOKEN}.example/` }))).toMatchObject(
    errorWith('url', 'whole URL'),
  );

  expect(await put('admin', 'bob-own', httpSink({ headers: 'Authorization: literal-secret' }))).toMatchObject({ status: 201 });
  expect(await as('bob', 'PATCH', '/connectors/bob-own/config', { url: `http://127.0.0.1:${port}/bob` })).toMatchObject(
    errorWith('headers', 'previous owner'),
  );
  expect(await as('admin', 'PATCH', '/connectors/bob-own/config', { method: 'PUT' })).toMatchObject({ status: 200 });
  for (const name of ['hook', 'bob-own']) await as('admin', 'DELETE', `/connectors/${name}`);
});

test('the S3 sink reaches only granted endpoints, and gets no variable that is not granted', async () => {
  received.length = 0;
  const keys = { 'aws.access.key.id': 'first-key', 'aws.secret.access.key': 'second-key' };
  const sink = { 'connector.class': 's3-sink', topics: 'bob-in', 's3.bucket.name': 'lake', ...keys };
  expect(await put('bob', 'lake', sink)).toMatchObject(errorWith('store.url', 'lake.s3.us-east-1.amazonaws.com:443'));
  for (const host of ['127.0.0.1', 'localhost'])
    expect(await put('bob', 'wide-1', { ...sink, 'store.url': `http://${host}:${port}` })).toMatchObject(
      errorWith('store.url', '--allow-host'),
    );
  expect(await put('bob', 'lake', { ...sink, 'aws.session.token': `\${env:TOKEN}` })).toMatchObject(
    errorWith('aws.session.token', '--allow-env'),
  );
  expect(received).toEqual([]);
});

test('a connector reaches no internal address, however it is spelled or resolved', async () => {
  received.length = 0;
  for (const host of ['127.0.0.1', '2130706433', '0x7f.1', '[::ffff:127.0.0.1]', '0', '169.254.169.254'])
    expect(await put('bob', 'wide-1', httpSink({ url: `http://${host}:${port}/` })), host).toMatchObject(
      errorWith('url', '--allow-host'),
    );
  for (const host of ['localhost', '127.1']) {
    const database = { 'database.hostname': host, 'database.port': port, 'database.user': 'u', 'database.dbname': 'd' };
    expect(await put('bob', 'wide-1', { 'connector.class': 'postgres-sink', topics: 'bob-in', ...database })).toMatchObject(
      errorWith('database.hostname', 'has an internal address'),
    );
  }
  const registry = { 'value.converter': 'avro', 'value.converter.schema.registry.url': `http://localhost:${port}` };
  expect(await put('bob', 'narrow', fileSink('none', { topics: 'bob-in', ...registry }))).toMatchObject(
    errorWith('value.converter', '--allow-host'),
  );

  expect(await put('bob', 'wide-1', httpSink({ url: `http://localhost:${port}/` }))).toMatchObject({ status: 201 });
  await eventually(() => traceOf('wide-1')).toContain('localhost has an internal address');
  expect(received).toEqual([]);
  await as('bob', 'DELETE', '/connectors/wide-1');
});

test('a sink reads only what its owner may read, also later and after a revocation', async () => {
  const advice = 'millrace acl create --principal User:bob --operation read --topic payroll';
  expect(await put('bob', 'all', fileSink('all', { topics: 'payroll' }))).toMatchObject(errorWith('topics', advice));
  const deadLetters = 'errors.deadletterqueue.topic.name';
  expect(await put('bob', 'all', fileSink('all', { topics: 'bob-in', [deadLetters]: 'payroll' }))).toMatchObject(
    errorWith(deadLetters, 'write'),
  );

  writeFileSync(at('all'), '');
  const lines = () => [...new Set(readFileSync(at('all'), 'utf8').split('\n').filter(Boolean))].sort();
  expect(await put('bob', 'all', fileSink('all', { 'topics.regex': '.*' }))).toMatchObject({ status: 201 });
  await eventually(lines).toEqual(['"mine"']);
  await admin.admin.createTopic('later', { partitions: 1 });
  await produce('later', 'hidden');
  await admin.admin.createAcls([allow('bob', 'read', 'shared')]);
  await produce('shared', 'granted');
  await eventually(lines).toEqual(['"mine"', 'granted']);

  await admin.admin.deleteAcls({ resourceName: 'shared' });
  await eventually(() => worker.log.join()).toContain('lacks the read permission on the topic shared');
  await produce('shared', 'revoked');
  await produce('bob-in', '"still mine"');
  await eventually(lines).toEqual(['"mine"', '"still mine"', 'granted']);

  await as('bob', 'PUT', '/connectors/all/stop');
  const offsets = [{ partition: { kafka_topic: 'payroll', kafka_partition: 0 }, offset: { kafka_offset: 1 } }];
  expect(await as('bob', 'PATCH', '/connectors/all/offsets', { offsets })).toMatchObject({ status: 403 });
  expect(JSON.stringify(await as('bob', 'GET', '/connectors/all/offsets'))).not.toContain('shared');
  await as('bob', 'DELETE', '/connectors/all');
});

test("a source writes only its owner's topics, and converters use only its subjects", async () => {
  appendFileSync(at('in'), 'forged\n');
  const source = { 'connector.class': 'file-source', file: at('in'), topic: 'bob-out', 'errors.tolerance': 'all' };
  const route = {
    transforms: 'r',
    'transforms.r.type': 'RegexRouter',
    'transforms.r.regex': '.*',
    'transforms.r.replacement': 'payroll',
  };
  await put('bob', 'bob-route', { ...source, ...route, 'value.converter': 'avro' });
  const naming = {
    transforms: 'h,n',
    'transforms.h.type': 'HoistField$Value',
    'transforms.h.field': 'line',
    'transforms.n.type': 'SetSchemaMetadata$Value',
    'transforms.n.schema.name': 'payroll.Entry',
  };
  await put('bob', 'bob-name', {
    ...source,
    ...naming,
    'value.converter': 'avro',
    'value.converter.subject.name.strategy': 'record',
  });
  for (const name of ['bob-route', 'bob-name'])
    await eventually(() => traceOf(name)).toContain('lacks the write permission on the topic payroll');
  const registry = schemaRegistry(node.url, { auth: { username: 'admin', password } });
  expect(await registry.listSubjects()).toEqual([]);
  expect(await committedRecords(admin, 'payroll')).toHaveLength(1);

  const serialize = await registry.serializer({ topic: 'payroll', schema: { type: 'AVRO', schema: '"string"' } });
  await admin.admin.createTopic('bob-avro', { partitions: 1 });
  await produce('bob-avro', serialize('probe') as Uint8Array);
  await put('bob', 'bob-read', fileSink('avro', { topics: 'bob-avro', 'value.converter': 'avro' }));
  await eventually(() => traceOf('bob-read')).toContain('may not describe the topic of any subject');
  for (const name of ['bob-route', 'bob-name', 'bob-read']) await as('bob', 'DELETE', `/connectors/${name}`);
});

test('changes are audited with their real authors, and records written to the topics forge nothing', async () => {
  const { out } = commandsAt(node.url);
  await out([
    'connector',
    'create',
    'kept',
    '--class=file-sink',
    '-c',
    'topics=bob-in',
    '-c',
    `file=${at('kept')}`,
    ...loginAs('bob'),
  ]);
  await as('admin', 'PATCH', '/connectors/kept/config', { 'tasks.max': 1 });
  await as('bob', 'PUT', '/connectors/kept/pause');
  await as('bob', 'PUT', '/connectors/kept/resume');
  const authors = { created_by: { principal: 'User:bob', host: '127.0.0.1' }, changed_by: { principal: 'User:admin' } };
  expect((await as('bob', 'GET', '/connectors/kept')).body).toMatchObject(authors);
  await eventually(() => out(['connector', 'describe', 'kept', ...loginAs('bob')])).toMatch(
    /created by User:bob.*\n.*by User:admin/,
  );
  const via = { principal: 'User:alice', host: '127.0.0.1' };
  await eventually(async () => (await auditEvents()).filter(({ details }) => details?.connector === 'kept')).toMatchObject([
    { change: 'create-connector', principal: 'User:bob', host: '127.0.0.1', via, details: { class: 'file-sink' } },
    { change: 'alter-connector', principal: 'User:admin', details: { settings: ['tasks.max'] } },
    { change: 'pause-connector', principal: 'User:bob' },
    { change: 'resume-connector', principal: 'User:bob' },
  ]);
  const events = await auditEvents();
  expect(events).toContainEqual(
    expect.objectContaining({ principal: 'User:bob', change: 'create-connector', error: 'not-granted' }),
  );
  expect(events).toContainEqual(expect.objectContaining({ type: 'denial', principal: 'User:bob', resourceName: 'payroll', via }));
  expect(JSON.stringify(events)).not.toMatch(new RegExp(`${secret}|literal-secret|${password}`));

  // Neither a missing ticket nor the ticket of another request is accepted.
  const genuine = (await committedRecords(admin, 'millrace-connect-control')).at(-1);
  const value = JSON.stringify({ method: 'DELETE', url: '/connectors/kept' });
  for (const [key, headers] of Object.entries({ bare: {}, copied: genuine?.headers ?? {} })) {
    await admin.producer().send({ topic: 'millrace-connect-control', partition: 0, key, value, headers });
    const response = async () =>
      (await committedRecords(admin, 'millrace-connect-status')).find((each) => each.key === `response/${key}`);
    await eventually(async () => (await response())?.value).toContain('"status":401');
  }
  expect(await rest(node.url, userAuth('bob'), 'POST /api/v1/connect/millrace-connect/key', {})).toMatchObject({ status: 403 });

  const stored = JSON.parse(
    (await committedRecords(admin, 'millrace-connect-configs')).findLast(({ key }) => key === 'kept')?.value ?? '',
  );
  const store = (record: object) =>
    admin.producer().send({ topic: 'millrace-connect-configs', key: 'kept', value: JSON.stringify(record) });
  await store({ ...stored, generation: 'forged', rawConfig: { ...stored.rawConfig, topics: 'payroll' } });
  await eventually(() => traceOf('kept')).toContain('has no owner');
  expect((await as('bob', 'GET', '/connectors/kept')).body).not.toHaveProperty('changed_by');

  // This is also the state after an upgrade. Adopting runs the settings that are shown, from the stored offsets.
  await out(['connector', 'adopt', 'kept', ...loginAs('admin')]);
  await admin.admin.revokeTokens();
  await produce('bob-in', 'adopted');
  await eventually(() => readFileSync(at('kept'), 'utf8')).toContain('adopted');
  expect(readFileSync(at('kept'), 'utf8')).not.toContain('salary');
});

test("a connector outlives its owner's password, but not its owner", async () => {
  await admin.admin.createUser('carol', password);
  await admin.admin.createAcls([allow('carol', 'write', 'millrace-connect-control'), allow('carol', 'read', 'bob-in')]);
  expect(await put('carol', 'carols', fileSink('carols', { topics: 'bob-in' }))).toMatchObject({ status: 201 });
  await admin.admin.setUserPassword('carol', 'another password');
  await as('admin', 'POST', '/connectors/carols/restart');
  await produce('bob-in', 'new password');
  await eventually(() => readFileSync(at('carols'), 'utf8')).toContain('new password');
  await admin.admin.deleteUser('carol');
  await admin.admin.createUser('carol', password);
  await eventually(() => traceOf('carols')).toContain('User:carol was deleted');
});

/** The status of a request from another address of the loopback network. */
function statusFrom(localAddress: string, headers: object, method = 'GET', path = '/connectors', body = ''): Promise<number> {
  return new Promise((resolve, reject) => {
    const sent = request(worker.url + path, { method, headers: { ...headers }, localAddress, agent: false }, (response) =>
      json(response).then(() => resolve(response.statusCode ?? 0), reject),
    );
    sent.on('error', reject).end(body);
  });
}

test('huge, deep and idle requests get an error, and cost other callers nothing', async () => {
  const deep = `{"offsets": [{"partition": {"a": ${'['.repeat(100_000)}${']'.repeat(100_000)}}, "offset": {}}]}`;
  expect(await statusFrom('127.0.0.1', basic('bob'), 'PATCH', '/connectors/kept/offsets', deep)).toBe(400);
  expect(await statusFrom('127.0.0.1', basic('bob'), 'POST', '/connectors', ' '.repeat(300_000))).toBe(413);
  expect(await statusFrom('127.0.0.1', basic('bob'), 'GET', '/connectors/%')).toBe(400);
  const transforms = Array.from({ length: 30_000 }, (_, index) => index).join();
  expect(await put('bob', 'long', fileSink('none', { topics: 'bob-in', transforms }))).toMatchObject(
    errorWith('transforms', 'at most 100'),
  );

  const address = { host: '127.0.0.1', port: Number(new URL(worker.url).port), localAddress: '127.0.0.9' };
  const sockets = Array.from({ length: 200 }, () =>
    connectSocket(address)
      .on('error', () => undefined)
      .resume(),
  );
  onTestFinished(() => sockets.forEach((socket) => void socket.destroy()));
  await eventually(() => sockets.filter(({ closed }) => closed).length).toBeGreaterThanOrEqual(72);
  expect(await statusFrom('127.0.0.1', basic('bob'))).toBe(200);
});

test('wrong passwords are limited for their sender, and lock neither the worker nor others out', async () => {
  const guess = (names: readonly string[]) =>
    Promise.all(names.map((name) => statusFrom('127.0.0.1', basic(name, 'wrong password'))));
  await eventually(() => guess(Array(20).fill('alice'))).toContain(429);
  expect(await statusFrom('127.0.0.1', basic('alice'))).toBe(429);
  await eventually(() => guess(Array.from({ length: 40 }, () => `user${Math.random()}`))).toContain(429);

  expect(await statusFrom('127.0.0.2', basic('bob'))).toBe(200);
  for (const username of ['alice', 'bob']) await (await connect(node.url, { auth: { username, password } })).destroy();
});
