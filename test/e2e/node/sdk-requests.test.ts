import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import {
  type Bytes,
  type Client,
  type ConnectOptions,
  connect,
  json,
  type MillraceError,
  NoServerError,
  type RequestHandler,
  type ServeOptions,
  text,
} from '@millrace/client';
import { afterAll, beforeAll, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';

let gateway: string;
let client: Client;

const admin = { username: 'admin', password };
const patience = { timeout: 30_000 };
const asText = { valueDeserializer: text.deserialize };

removeDirectoriesAfterwards();
beforeAll(async () => {
  ({ gateway } = await startSecuredNode(['--shards', '2']));
  client = await connect(gateway, { auth: admin });
});
afterAll(async () => {
  await client.close();
  await killAll();
});

async function open(auth: ConnectOptions['auth'] = admin): Promise<Client> {
  const opened = await connect(gateway, { auth });
  onTestFinished(() => opened.destroy());
  return opened;
}

type Text = string | null;

/** Starts a server on its own client, and collects its errors. */
async function serve(
  topic: string,
  handler: RequestHandler<unknown, Text, Bytes>,
  options: Partial<ServeOptions<unknown, Text, Bytes>> = {},
) {
  const errors: MillraceError[] = [];
  const own = await open();
  const server = own.serve({ topic, group: topic, ...asText, onError: (error) => errors.push(error), ...options }, handler);
  await server.ready();
  return { server, errors, own };
}

const call = async (topic: string, value: string, key?: string, caller = client) =>
  (await caller.request({ topic, key, value }, asText)).value;
const upperCase = ({ value }: { readonly value: Text }) => value?.toUpperCase() ?? null;
const endOf = async (topic: string) => (await client.admin.listOffsets(topic, 'end'))[0]?.offset;
const aborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

test('a request that waits for its topic and its server gets a typed reply with its key', async () => {
  const replied = client.request(
    { topic: 'sums', key: 'k', value: [1, 2], headers: { unit: 'm' } },
    {
      waitForServer: true,
      valueSerializer: json.serialize<number[]>,
      keyDeserializer: text.deserialize,
      valueDeserializer: json.deserialize<{ sum: string }>,
    },
  );
  await client.admin.createTopic('sums');
  await expect.poll(() => endOf('sums').catch(() => 0), patience).toBe(1);
  const options = { topic: 'sums', group: 'g', valueDeserializer: json.deserialize<number[]>, valueSerializer: json.serialize };
  const server = client.serve(options, ({ value, headers }) => ({
    sum: `${value.reduce((sum, each) => sum + each)} ${text.deserialize(headers[0]?.value ?? null, '')}`,
  }));
  const reply = await replied;
  expectTypeOf(reply.value).toEqualTypeOf<{ sum: string }>();
  expect(reply).toMatchObject({ topic: 'sums.replies', key: 'k', value: { sum: '3 m' } });
  // @ts-expect-error An object needs a serializer.
  await expect(client.request({ topic: 'sums', value: {} })).rejects.toThrow('set the option valueSerializer');
  // @ts-expect-error The option is misspelled.
  await expect(client.request({ topic: 'sums', value: '' }, { timeoutMS: 1 })).rejects.toThrow("did you mean 'timeoutMs'");
  await server.close();
  await server.closed;
});

test('callers that use the same key each get their own replies, and the node sends them no others', async () => {
  await client.admin.createTopic('many.replies', { partitions: 3 });
  await serve('many', upperCase);
  const [busy, quiet] = [await open(), await open()];
  expect(await call('many', 'a', 'k', quiet)).toBe('A');
  let pushedSize = 0;
  const count = (event: unknown) => {
    const { topic, size } = event as { topic: string; size: number };
    if (topic === 'many.replies') pushedSize += size;
  };
  subscribe('millrace:consumer.push', count);
  onTestFinished(() => void unsubscribe('millrace:consumer.push', count));
  const values = Array.from({ length: 300 }, (_, index) => `v${index}`.padEnd(1000, 'x'));
  const replies = await Promise.all(values.map((value) => call('many', value, 'k', busy)));
  expect(replies).toEqual(values.map((value) => value.toUpperCase()));
  expect(await call('many', 'b', 'k', quiet)).toBe('B');
  expect(Math.floor(pushedSize / 300_000)).toBe(1);
});

test('a slow request delays no other, even of its key, and is handled again if its server dies', async () => {
  const first = await serve('slow', (request, { signal }) => (request.value === 'slow' ? aborted(signal) : upperCase(request)));
  expect(await call('slow', 'a', 'k')).toBe('A');
  const slow = call('slow', 'slow', 'k');
  expect(await call('slow', 'b', 'k')).toBe('B');
  const committed = async () => (await client.admin.describeGroup('slow')).partitions[0]?.offset;
  await expect.poll(committed, patience).toBe(1);
  await first.own.destroy();
  await serve('slow', upperCase);
  expect(await slow).toBe('SLOW');
  expect(first.errors.filter(({ name }) => name === 'RecordError')).toEqual([]);
});

test('closing a server lets its handlers reply, and closing a client rejects its calls', async () => {
  const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
  const { own } = await serve('closing', () => {
    started.resolve();
    return released.promise;
  });
  const replied = call('closing', 'a');
  await started.promise;
  const closed = own.close();
  released.resolve('done');
  await closed;
  expect(await replied).toBe('done');
  const caller = await open();
  const waiting = expect(call('closing', 'b', 'k', caller)).rejects.toMatchObject({ name: 'ClosedError' });
  await caller.close();
  await waiting;
});

test('a request without a server fails with its own error, creates no topic and is not stored', async () => {
  await client.admin.createTopic('unserved');
  await Promise.all([
    expect(call('misspelt', 'a')).rejects.toThrow(NoServerError),
    expect(call('unserved', 'a')).rejects.toMatchObject({
      code: 'no-server',
      message: expect.stringContaining('no server reads'),
    }),
  ]);
  const names = (await client.admin.listTopics()).map(({ name }) => name);
  expect([names.filter((name) => /misspelt|unserved/.test(name)), await endOf('unserved')]).toEqual([['unserved'], 0]);
});

test("a new caller's request waits while the only server restarts", async () => {
  await (await serve('restart', upperCase)).server.close();
  const replied = call('restart', 'a', 'k', await open());
  await expect.poll(() => endOf('restart'), patience).toBe(1);
  await serve('restart', upperCase);
  expect(await replied).toBe('A');
});

/** Starts a server, has it answer "a", start "slow" and answer "b" if it can, and then starts a second server. */
async function withSlowRequest(topic: string, concurrency = 100) {
  const [handled, released] = [[] as Text[], Promise.withResolvers<string>()];
  const handler: Parameters<typeof serve>[1] = ({ value }, { signal }) =>
    handled.push(value) === 2 ? Promise.race([released.promise, aborted(signal)]) : value;
  const first = await serve(topic, handler, { concurrency });
  await call(topic, 'a');
  const [slow, later] = [call(topic, 'slow'), call(topic, 'b')];
  await expect.poll(() => handled, patience).toContain('slow');
  if (concurrency > 1) await later;
  await serve(topic, handler, { concurrency });
  return { ...first, handled, slow, later, release: () => released.resolve('released') };
}

test('a closing server hands its partition over at once, finishes its slow request, and nothing runs twice', async () => {
  const { server, errors, handled, slow, release } = await withSlowRequest('deploy');
  const closed = server.close();
  expect(await call('deploy', 'c')).toBe('c');
  release();
  await closed;
  await expect.poll(async () => (await client.admin.describeGroup('deploy')).partitions[0]?.lag, patience).toBe(0);
  expect([await slow, handled, errors]).toEqual(['released', ['a', 'slow', 'b', 'c'], []]);
});

test('a request that outlasts the timeout of close is reported, and only that one runs again', async () => {
  const { server, errors, handled, slow } = await withSlowRequest('hurried');
  await server.close({ timeoutMs: 0 });
  expect([await slow, handled]).toEqual(['slow', ['a', 'slow', 'b', 'slow']]);
  expect(errors).toMatchObject([{ offset: 1, message: expect.stringContaining('left to another server') }]);
});

test('with a concurrency of 1, the next server waits for the request that the previous one still runs', async () => {
  const { server, handled, later, release } = await withSlowRequest('ordered', 1);
  const closed = server.close();
  const owners = async () => (await client.admin.describeGroup('ordered')).members.map(({ assignment }) => assignment.length);
  await expect.poll(owners, patience).toEqual([1]);
  await expect(client.request({ topic: 'ordered', value: 'c' }, { timeoutMs: 300 })).rejects.toThrow('no reply');
  expect(handled).toEqual(['a', 'slow']);
  release();
  await Promise.all([closed, later]);
});

test('the caller learns why its request failed, and the server continues', async () => {
  const replies: Record<string, unknown> = { large: new Uint8Array(2 << 20), object: {}, nothing: undefined };
  const valueDeserializer = json.deserialize<string>;
  const { errors } = await serve(
    'failing',
    ({ value }) => {
      if (value === 'throw') throw new RangeError('out of stock');
      return replies[value ?? ''] as Bytes;
    },
    { valueDeserializer },
  );
  const failure = { name: 'RequestFailedError', code: 'request-failed', remoteName: 'RangeError', remoteMessage: 'out of stock' };
  await expect(call('failing', '"throw"')).rejects.toMatchObject(failure);
  await expect(call('failing', '{')).rejects.toThrow('the value could not be deserialized: the data is not valid JSON');
  await expect(call('failing', '"large"')).rejects.toThrow(/the reply could not be sent: .* is larger than the maximum/);
  await expect(call('failing', '"object"')).rejects.toThrow('the reply could not be sent: values must be strings or bytes');
  expect(await call('failing', '"nothing"')).toBe(null);
  const codes = ['handler-failed', 'corrupt-data', 'batch-too-large', 'invalid-argument'];
  expect(errors).toMatchObject(codes.map((code, offset) => ({ name: 'RecordError', code, topic: 'failing', offset })));
});

test("a request past its deadline is reported and skipped, and the deadline does not depend on the clients' clocks", async () => {
  const timeout = { name: 'TimeoutError', hint: expect.stringContaining("'stale") };
  const signal = AbortSignal.abort(new Error('never mind'));
  await expect(client.request({ topic: 'stale', value: 'aborted' }, { signal })).rejects.toThrow('never mind');
  await client.admin.createTopic('stale');
  const controller = new AbortController();
  const cancelled = client.request({ topic: 'stale', value: 'cancelled' }, { signal: controller.signal, waitForServer: true });
  await expect.poll(() => endOf('stale').catch(() => 0), patience).toBe(1);
  controller.abort();
  await expect(cancelled).rejects.toMatchObject({ name: 'AbortError' });
  onTestFinished(() => void vi.useRealTimers());
  const dayMs = 86_400_000;
  vi.setSystemTime(Date.now() + dayMs);
  await expect(client.request({ topic: 'stale', value: 'late' }, { timeoutMs: 200, waitForServer: true })).rejects.toMatchObject(
    timeout,
  );
  const handled: Text[] = [];
  vi.setSystemTime(Date.now() + dayMs);
  const { errors } = await serve('stale', ({ value }) => void handled.push(value));
  await call('stale', 'fresh');
  expect(handled).toEqual(['cancelled', 'fresh']);
  expect(errors).toMatchObject([{ code: 'timed-out', offset: 1, message: expect.stringContaining('its deadline passed') }]);
});

test("the handler's signal aborts at the deadline, and the caller gets a timeout", async () => {
  const { errors } = await serve('deadline', ({ value }, { signal }) => (value === 'wait' ? aborted(signal) : value));
  await call('deadline', 'first');
  await expect(client.request({ topic: 'deadline', value: 'wait' }, { timeoutMs: 500 })).rejects.toMatchObject({
    name: 'TimeoutError',
  });
  await expect.poll(() => errors, patience).toMatchObject([{ code: 'handler-failed', cause: { name: 'TimeoutError' } }]);
});

test('a handler that never returns fails its request after handlerTimeoutMs, and frees its place', async () => {
  const options = { concurrency: 1, handlerTimeoutMs: 50 };
  await serve('stuck', ({ value }) => (value === 'hang' ? Promise.withResolvers<string>().promise : value), options);
  await expect(call('stuck', 'hang')).rejects.toMatchObject({ name: 'RequestFailedError', remoteName: 'TimeoutError' });
  expect(await call('stuck', 'next')).toBe('next');
});

test('a request that hangs past its deadline is committed, but only once its server has handled another', async () => {
  await client.admin.createTopic('hung', { partitions: 2 });
  const signals: AbortSignal[] = [];
  const { errors } = await serve('hung', ({ value }, { signal }) => {
    if (value !== 'hang') return value;
    signals.push(signal);
    return Promise.withResolvers<string>().promise;
  });
  const request = (value: string, timeoutMs = 30_000) => client.request({ topic: 'hung', partition: 0, value }, { timeoutMs });
  const committed = async () => (await client.admin.describeGroup('hung')).partitions.map(({ offset }) => offset);
  await request('first');
  await expect(request('hang', 2_000)).rejects.toThrow('no reply');
  await expect.poll(() => signals[0]?.aborted, patience).toBe(true);
  // This malformed request reaches no handler. Its offset shows that the server has committed since the deadline.
  await client.producer().send({ topic: 'hung', partition: 1, value: '' });
  await expect.poll(committed, patience).toEqual([1, 1]);
  await request('next');
  await expect.poll(committed, patience).toEqual([3, 1]);
  expect(errors).toMatchObject([{ code: 'invalid-request' }, { code: 'timed-out', partition: 0, offset: 1 }]);
});

test('at most 10,000 requests wait for replies', async () => {
  const caller = await open();
  const waiting = Promise.allSettled(Array.from({ length: 10_000 }, () => caller.request({ topic: 'bounded', value: '' })));
  await expect(call('bounded', '', 'k', caller)).rejects.toMatchObject({ code: 'buffer-full' });
  await caller.destroy();
  expect((await waiting).filter(({ status }) => status === 'rejected')).toHaveLength(10_000);
});

test('malformed requests and an unwritable reply topic are reported, and do not stop the server', async () => {
  await client.admin.createTopic('keyed', { configs: { 'cleanup.policy': 'compact' } });
  const { errors } = await serve('hostile', upperCase, { replyTopics: ['hostile.replies', 'keyed'], concurrency: 1 });
  const valid = { kafka_correlationId: 'id', kafka_replyTopic: 'hostile.replies' };
  const producer = client.producer({ compression: 'gzip' });
  const requests = [
    [{}, 'lacks the header'],
    [{ ...valid, kafka_replyTopic: 'payments' }, "its reply topic 'payments' is not allowed"],
    [{ ...valid, millrace_deadline: 'soon' }, 'malformed'],
    [{ ...valid, kafka_replyPartition: '1' }, 'malformed'],
    [{ ...valid, kafka_replyPartition: new Uint8Array([0, 0, 1, 0]) }, 'has no partition 256'],
    [{ ...valid, kafka_replyTopic: 'keyed', millrace_deadline: '1e99' }, 'the reply could not be sent'],
  ] as const;
  for (const [headers] of requests) await producer.send({ topic: 'hostile', value: 'x', headers });
  await producer.send({ topic: 'hostile', value: 'x', headers: valid, timestamp: Date.now() - 31_000 });
  expect(await call('hostile', 'a')).toBe('A');
  const expected = [...requests.map(([, message]) => message), 'its deadline passed'];
  expect(errors.map(({ message }) => message)).toEqual(expected.map((message) => expect.stringContaining(message)));
  expect(await endOf('hostile.replies')).toBe(1);
});

test('a batch that the server cannot decode is skipped, and without onError that is logged', async () => {
  const logged = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
  onTestFinished(() => logged.mockRestore());
  const producer = client.producer({ compression: 'gzip' });
  for (const _ of [1, 2, 3]) await producer.send({ topic: 'bomb', value: 'x'.repeat(100_000) });
  const own = await connect(gateway, { auth: admin, maxDecompressedBytes: 10_000 });
  onTestFinished(() => own.destroy());
  const server = own.serve({ topic: 'bomb', group: 'bomb', ...asText }, upperCase);
  await server.ready();
  expect(await call('bomb', 'a')).toBe('A');
  await server.close();
  // The errors that were only counted are logged before `close` resolves, and not a second later.
  expect(logged.mock.calls.map((line) => line.join(' '))).toEqual([
    expect.stringContaining('corrupt batch in bomb-0 at offset 0'),
    expect.stringContaining('2 more errors'),
  ]);
});

test('a client that calls a dozen services causes no warning about listeners', async () => {
  const warned = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warned.mockRestore());
  const own = await connect(gateway, { auth: admin });
  onTestFinished(() => own.destroy());
  const topics = Array.from({ length: 12 }, (_, index) => `dozen-${index}`);
  await Promise.all(topics.map((topic) => own.serve({ topic, group: topic, ...asText }, upperCase).ready()));
  for (const topic of topics) expect(await call(topic, 'a', undefined, own)).toBe('A');
  expect(warned.mock.calls).toEqual([]);
});

test('a server without onError logs nothing when its node restarts', async () => {
  const logged = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
  onTestFinished(() => logged.mockRestore());
  const directory = await newDirectory();
  let node = await startNode(directory);
  const own = await connect(node.gateway);
  onTestFinished(() => own.destroy());
  await own.serve({ topic: 'quiet', group: 'quiet', ...asText }, upperCase).ready();
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await node.kill(signal);
    node = await startNode(directory, ['--gateway', node.gateway]);
    expect(await call('quiet', signal.toLowerCase(), undefined, own)).toBe(signal);
  }
  expect(logged.mock.calls).toEqual([]);
});

test("a visitor can call, but can neither read another's replies nor make the server forge one", async () => {
  const visitor = async (subject: string) => {
    const keyPrefixes = [`${subject}/`];
    const limits = { writeTopics: [{ topic: 'shop', keyPrefixes }], readTopics: [{ topic: 'shop.replies', keyPrefixes }] };
    return open({ token: (await client.admin.issueToken({ subject, ...limits })).token });
  };
  const [ann, eve] = [await visitor('ann'), await visitor('eve')];
  const [stolen, released] = [Promise.withResolvers<Bytes>(), Promise.withResolvers<string>()];
  await serve('shop', ({ value, headers }) => {
    if (value !== 'wait') return value;
    stolen.resolve(headers[0]?.value ?? null);
    return released.promise;
  });
  const denied = { name: 'AuthorizationError' };
  const overheard = eve.consumer({ topics: ['shop.replies'], from: 'beginning', ...asText })[Symbol.asyncIterator]();
  expect(await call('shop', 'secret', 'ann/1', ann)).toBe('secret');
  const replied = call('shop', 'wait', 'ann/2', ann);
  // Even with the correlation id, the reply to this request has a key that ann does not read.
  const headers = { kafka_correlationId: await stolen.promise, kafka_replyTopic: 'shop.replies' };
  await eve.producer().send({ topic: 'shop', key: 'eve/1', value: 'forged', headers });
  expect((await overheard.next()).value).toMatchObject({ value: 'forged' });
  await expect(call('shop', 'forged', 'ann/2', eve)).rejects.toMatchObject(denied);
  await expect(eve.producer().send({ topic: 'shop.replies', key: 'eve/1', value: '', headers })).rejects.toMatchObject(denied);
  await expect(eve.request({ topic: 'shop', key: 'eve/1', value: '' }, { replyTopic: 'shop' })).rejects.toMatchObject(denied);
  released.resolve('genuine');
  expect(await replied).toBe('genuine');
  const onError = vi.fn();
  await expect(eve.serve({ topic: 'shop', group: 'shop', onError }, () => '').ready()).rejects.toMatchObject(denied);
  expect(onError).toHaveBeenCalled();
});

test('a caller and a server without permissions are told which ones they need', async () => {
  const unauthorized = await open({ token: (await client.admin.issueToken({ readTopics: ['other'] })).token });
  await expect(call('private', 'a', 'key', unauthorized)).rejects.toMatchObject({
    name: 'AuthorizationError',
    hint: "a caller needs write on the topic 'private' and read on 'private.replies'",
  });
  const server = unauthorized.serve({ topic: 'private', group: 'clerks', onError: () => undefined }, () => '');
  await expect(server.ready()).rejects.toMatchObject({
    name: 'AuthorizationError',
    hint: "a server needs read on the topic 'private' and the group 'clerks', and write on 'private.replies'",
  });
});

test.each([
  ['too large', { 'max.message.bytes': '2000' }, 'eve'],
  ['without a key', { 'cleanup.policy': 'compact' }, undefined],
])('a reply that is %s for its topic fails no other reply of its batch', async (_, configs, key) => {
  const topic = `mixed-${key}`;
  await client.admin.createTopic(`${topic}.replies`, { partitions: 1, configs });
  await client.admin.createTopic(topic, { partitions: 1 });
  // The handlers end together, so that their replies share a batch.
  const allStarted = Promise.withResolvers<void>();
  let started = 0;
  const { errors } = await serve(topic, async (request) => {
    if (++started === 4) allStarted.resolve();
    await allStarted.promise;
    return upperCase(request);
  });
  const headers = { kafka_replyTopic: `${topic}.replies`, kafka_correlationId: 'x'.repeat(3000) };
  const hostile = () => client.producer().send({ topic, key, value: '', headers });
  await hostile();
  const replies = Promise.all([call(topic, 'a', 'ann'), call(topic, 'b', 'ben')]);
  await hostile();
  expect(await replies).toEqual(['A', 'B']);
  await expect.poll(() => errors.length, patience).toBe(2);
});
