import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import * as lowLevel from '@millrace/client/low-level';
import { type Application, ProcessingError, serdes, Topology, tumbling } from '@millrace/streams';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runCommand } from '../../support/cli/command.js';
import { eagerCompaction } from '../../support/compacted-topic.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { password } from '../../support/security/secured-node.js';
import { patience, StreamsFixture, wordCount } from '../../support/streams.js';
import { holdOpen } from '../../support/transactions.js';

removeDirectoriesAfterwards();
StreamsFixture.closeAfterEach();

const long = { timeout: 180_000 };
const guarantees = ['at-least-once', 'exactly-once'] as const;
const numbers = (count: number) => [...Array(count).keys()];
const tasksOf = (application: Application, state: string) => application.status().tasks.filter((task) => task.state === state);
const sumOf = async (application: Application, store: string) =>
  (await application.query<string, number>(store, { limit: 1e6 })).reduce((sum, { value }) => sum + value, 0);

function countByKey(): Topology {
  const topology = new Topology();
  topology.stream('in').groupByKey().count({ name: 'counts' }).to('out');
  return topology;
}

test.each(guarantees)(
  '%s: tasks move between instances without a repeat, and any instance answers queries',
  long,
  async (guarantee) => {
    const fixture = await StreamsFixture.create({ in: 4 });
    const send = () =>
      fixture.send(
        'in',
        numbers(100).map((key) => [`k${key % 20}`, '1']),
      );
    const first = await fixture.start(countByKey(), { guarantee });
    await send();
    const [second] = await Promise.all([fixture.start(countByKey(), { guarantee }), send()]);
    await expect.poll(() => [first, second].map((each) => tasksOf(each, 'running').length), patience).toEqual([2, 2]);
    await send();
    await expect.poll(() => sumOf(first, 'counts'), patience).toBe(300);
    for (const application of [first, second]) {
      for (const key of numbers(20)) expect(await application.query('counts', { key: `k${key}` })).toMatchObject([{ value: 15 }]);
      expect(await application.query('counts', { key: 'absent' })).toEqual([]);
      const rows = await application.query('counts', { from: 'k17', to: 'k5', limit: 5 });
      expect(rows.map(({ key }) => key)).toEqual(['k17', 'k18', 'k19', 'k2', 'k3']);
    }
    await expect(first.query('count')).rejects.toThrow('the stores that can be queried are: counts');
    await Promise.all([send(), first.close()]);
    await expect.poll(() => sumOf(second, 'counts'), patience).toBe(400);
    expect(first.status().processedRecords + second.status().processedRecords).toBe(400);
    expect(fixture.events.filter(({ type }) => type === 'rolled-back' || type === 'warning')).toEqual([]);
  },
);

test('windows are queried by key and time across instances, and late records are counted', long, async () => {
  const fixture = await StreamsFixture.create({ in: 2 });
  const topology = new Topology();
  topology
    .stream('in')
    .groupByKey()
    .windowedBy(tumbling({ sizeMs: 10 }))
    .count({ name: 'windows', retentionMs: 1000 });
  const instances = [await fixture.start(topology), await fixture.start(topology)];
  await expect.poll(() => instances.map((each) => tasksOf(each, 'running').length), patience).toEqual([1, 1]);
  await fixture.send(
    'in',
    [1, 12, 13, 25, 2].map((time) => ['a', '1', time]),
  );
  const metrics = () =>
    Promise.all(instances.map(async (each) => (await fetch(`http://${each.status().address}/metrics`)).text()));
  await expect
    .poll(async () => (await metrics()).join(), patience)
    .toContain('dropped_records_total{application="app",reason="late"} 1');
  expect(fixture.events.filter(({ message }) => message.includes('raise graceMs'))).toMatchObject([{ type: 'warning' }]);
  for (const application of instances) {
    await expect
      .poll(() => application.query('windows', { key: 'a', fromTime: 11, toTime: 30 }), patience)
      .toMatchObject([
        { value: 2, window: { start: 10, end: 20 } },
        { value: 1, window: { start: 20, end: 30 } },
      ]);
  }
});

test('a standby takes a task over without reading its changelog again', long, async () => {
  const fixture = await StreamsFixture.create({ in: 6 });
  const instances = await Promise.all(numbers(3).map(() => fixture.start(countByKey(), { standbyReplicas: 1 })));
  const total = (count: (each: Application) => number) => instances.reduce((sum, each) => sum + count(each), 0);
  await expect.poll(() => instances.map((each) => tasksOf(each, 'running').length), patience).toEqual([2, 2, 2]);
  // Longer than the interval at which instances look at the group.
  await sleep(4000);
  await expect.poll(() => total((each) => tasksOf(each, 'standby').length), patience).toBe(6);
  await fixture.send(
    'in',
    numbers(600).map((key) => [`k${key}`, '1']),
  );
  await expect.poll(() => total((each) => each.status().restoredRecords), patience).toBe(600);
  fixture.events.length = 0;
  await instances[0]?.close();
  const started = () => fixture.events.flatMap((event) => (event.type === 'task-started' ? event.restoredRecords : []));
  await expect.poll(started, patience).toEqual([0, 0]);
  expect(await sumOf(instances[1] as Application, 'counts')).toBe(600);
});

test(
  'state far larger than the cache is correct, and a restore waits for an open transaction and reports progress',
  long,
  async () => {
    const fixture = await StreamsFixture.create({ in: 1 });
    const options = { guarantee: 'exactly-once', cacheSize: 200_000 } as const;
    const keyAt = (index: number) => `k${(index * 7919) % 20_000}`;
    const send = () =>
      fixture.send(
        'in',
        numbers(20_000).map((index) => [keyAt(index), '1']),
      );
    const first = await fixture.start(countByKey(), options);
    await send();
    await send();
    // Polling for the sum would scan the whole store again and again, on the thread that processes the records.
    await expect.poll(() => first.query('counts', { key: keyAt(19_999) }), patience).toMatchObject([{ value: 2 }]);
    expect(await sumOf(first, 'counts')).toBe(40_000);
    expect(Number(/streams_cache_bytes\S+ (\d+)/.exec(first.metrics())?.[1])).toBeLessThan(200_000);
    await expect(first.query('counts')).rejects.toThrow('more than 10000 rows');
    await first.close();

    rmSync(fixture.stateDirectory, { recursive: true });
    const producer = fixture.client.producer({ transactionalId: 'former-owner' });
    const open = await holdOpen(producer, [{ topic: 'app-counts-changelog', key: 'k0', value: null }]);
    const second = await fixture.start(countByKey(), options);
    await expect
      .poll(() => fixture.events.at(-1), patience)
      .toMatchObject({ type: 'restoring', name: '0_0', remainingOffsets: 1 });
    await expect(second.query('counts', { key: 'k0' }, { timeoutMs: 2000 })).rejects.toMatchObject({ retriable: true });
    await open.commit();
    await second.ready();
    expect(await sumOf(second, 'counts')).toBe(39_998);
  },
);

test('joins see their inputs in timestamp order, and a global table is loaded first and kept current', long, async () => {
  const fixture = await StreamsFixture.create({ orders: 1, prices: 1, names: 3 });
  // Many times the size at which a queue pauses its partition.
  const count = 60_000;
  await fixture.send(
    'orders',
    numbers(count).map((time) => ['k', String(time), 2 * time + 1]),
  );
  await fixture.send(
    'prices',
    numbers(count).map((time) => ['k', String(time), 2 * time]),
  );
  await fixture.send('names', [['k', '"old"']]);
  const topology = new Topology();
  topology
    .stream('orders')
    .leftJoin(topology.table('prices'), (order, price) => order === price)
    .leftJoin(topology.globalTable('names'), (isCurrent, name) => `${isCurrent} ${name}`, { foreignKey: () => 'k' })
    .groupBy((result) => result)
    .count({ name: 'results' });
  const application = await fixture.start(topology);
  await expect.poll(() => sumOf(application, 'results'), patience).toBe(count);
  await fixture.send('names', [['k', '"new"']]);
  await expect.poll(() => application.query('names-table', { key: 'k' }), patience).toMatchObject([{ value: 'new' }]);
  // An open transaction in one input does not hold the other back.
  await holdOpen(fixture.client.producer({ transactionalId: 'slow' }), [{ topic: 'prices', key: 'k', value: '0' }]);
  await fixture.send('orders', [['k', String(count - 1), 2 * count]]);
  await expect
    .poll(() => application.query('results'), patience)
    .toMatchObject([
      { key: 'true new', value: 1 },
      { key: 'true old', value: count },
    ]);
});

test('a global table is not loaded without a key that is replaced and compacted away during its load', long, async () => {
  const fixture = await StreamsFixture.create({ orders: 1, names: 1 });
  const { client } = fixture;
  await client.admin.alterTopicConfigs('names', eagerCompaction);
  for (const key of ['k', 'other']) await fixture.send('names', [[key, '"old"']]);
  await fixture.send('orders', [['k', '1']]);
  const { fetch } = lowLevel;
  const spy = vi.spyOn(lowLevel, 'fetch').mockImplementation(async (reader, request) => {
    if (request.topic !== 'names') return fetch(reader, request);
    spy.mockRestore();
    // The new record is too far away for one fetch.
    for (const key of numbers(20)) await fixture.send('names', [[`large-${key}`, `"${randomBytes(300_000).toString('hex')}"`]]);
    await fixture.send('names', [['k', '"new"']]);
    const firstOffset = async () => {
      await fixture.send('names', [['last', '""']]);
      return [...(await lowLevel.fetch(client, { topic: 'names', partition: 0, offset: 0 })).records][0]?.offset;
    };
    await expect.poll(firstOffset, patience).toBe(1);
    return fetch(reader, request);
  });
  const topology = new Topology();
  topology
    .stream('orders')
    .leftJoin(topology.globalTable('names'), (_, name) => `${name}`, { foreignKey: () => 'k' })
    .groupBy((name) => name)
    .count({ name: 'results' });
  const application = await fixture.start(topology);
  await expect.poll(() => sumOf(application, 'results'), patience).toBe(1);
  expect(await application.query('results')).toMatchObject([{ key: 'new' }]);
});

test('a foreign-key join of topics with different partition counts follows changes on both sides', long, async () => {
  const fixture = await StreamsFixture.create({ orders: 2, customers: 3 });
  const topology = new Topology();
  topology
    .table('orders')
    .join(topology.table('customers'), (_, name) => name, { foreignKey: String })
    .to('out');
  await Promise.all(numbers(2).map(() => fixture.start(topology, { guarantee: 'exactly-once' })));
  await fixture.send('customers', [
    ['1', '"Ada"'],
    ['2', '"Bob"'],
  ]);
  await fixture.send('orders', [
    ['a', '1'],
    ['b', '2'],
    ['c', '1'],
  ]);
  await expect.poll(() => fixture.latest('out'), patience).toEqual({ a: 'Ada', b: 'Bob', c: 'Ada' });
  await fixture.send('customers', [
    ['1', '"Eve"'],
    ['2', null],
  ]);
  await expect.poll(() => fixture.latest('out'), patience).toEqual({ a: 'Eve', c: 'Eve' });
});

test(
  'an unfinished mapAsync call holds back only its key and the committed offset, and close has a time limit',
  long,
  async () => {
    const fixture = await StreamsFixture.create({ in: 1 });
    const build = (isStuck: boolean) => {
      const topology = new Topology();
      topology
        .stream('in')
        .mapAsync(async (value, key) => (isStuck && key === 'slow' ? new Promise(() => undefined) : value))
        .to('out');
      return topology;
    };
    await fixture.send('in', [
      ['a', '1'],
      ['slow', '2'],
      ['b', '3'],
    ]);
    const first = await fixture.start(build(true), { closeTimeoutMs: 500 });
    const committed = async () => (await fixture.client.admin.fetchOffsets('app')).get('in')?.get(0)?.offset;
    await expect.poll(() => fixture.latest('out'), patience).toEqual({ a: 1, b: 3 });
    await expect.poll(committed, patience).toBe(1);
    await expect(first.close()).rejects.toThrow('closeTimeoutMs');
    await fixture.start(build(false));
    await expect.poll(committed, patience).toBe(3);
    expect(await fixture.latest('out')).toEqual({ a: 1, slow: 2, b: 3 });
  },
);

test('an aborted transaction rolls the state back, and queries never see it', long, async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const topology = new Topology();
  let release: () => void = () => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const counts = topology.stream('in').groupByKey().count({ name: 'counts' }).toStream();
  counts.to('out');
  counts.mapAsync(() => released);
  await fixture.send('in', [
    ['a', '1'],
    ['a', '1'],
  ]);
  const application = await fixture.start(topology, { guarantee: 'exactly-once' });
  const { admin } = fixture.client;
  await expect.poll(() => admin.listTransactions(), patience).toHaveLength(1);
  expect(await application.query('counts')).toEqual([]);
  await admin.abortTransaction(`app-${application.status().instanceId}`);
  release();
  await expect.poll(() => application.query('counts'), patience).toMatchObject([{ key: 'a', value: 2 }]);
  expect(application.status()).toMatchObject({ rollbacks: 1 });
  // The aborted transaction held one record or both, depending on when the abort was noticed.
  expect([3, 4]).toContain(application.status().processedRecords);
  await expect.poll(() => fixture.latest('out'), patience).toEqual({ a: 2 });
});

test.each(guarantees)('%s: a bad record stops the application, or goes to the dead-letter topic', long, async (guarantee) => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const copy = (topology: Topology) => {
    topology.stream('in').to('out');
    return topology;
  };
  const first = await fixture.start(copy(new Topology()), { guarantee });
  const failure = first.closed.catch((error: unknown) => error);
  await fixture.send('in', [
    ['a', '1'],
    ['b', '{'],
    ['c', '3'],
  ]);
  expect(await failure).toBeInstanceOf(ProcessingError);
  expect(await failure).toMatchObject({ topic: 'in', partition: 0, offset: 1 });
  await fixture.start(copy(new Topology({ onError: { deadLetterTopic: 'dead' } })), { guarantee });
  await expect.poll(() => fixture.latest('out'), patience).toEqual({ a: 1, c: 3 });
  const dead = async () => [...(await lowLevel.fetch(fixture.client, { topic: 'dead', partition: 0, offset: 0 })).records];
  await expect.poll(dead, patience).toHaveLength(1);
  expect((await dead())[0]?.headers.map(({ name }) => name)).toContain('__streams.errors.offset');
});

test('new input partitions are processed, unless the state depends on their number', long, async () => {
  const fixture = await StreamsFixture.create({ lines: 1, in: 1 });
  const words = await fixture.start(wordCount());
  const counts = await fixture.start(countByKey(), { applicationId: 'keyed' });
  const failure = counts.closed.catch((error: Error) => error.message);
  for (const topic of ['lines', 'in']) await fixture.client.admin.createPartitions(topic, 2);
  await fixture.client.producer().send({ topic: 'lines', partition: 1, value: 'new' });
  await expect.poll(() => words.query('counts'), patience).toMatchObject([{ key: 'new', value: 1 }]);
  expect(await failure).toContain('keyed-counts-changelog has 1 partitions, but the topology needs 2');
});

test('start rejects inputs that are missing or not co-partitioned, and a changelog that is not compacted', long, async () => {
  const fixture = await StreamsFixture.create({ a: 2, b: 3, in: 1, 'app-counts-changelog': 1 });
  const topology = new Topology();
  topology.stream('a', { value: serdes.string }).join(topology.table('b'), String).to('out');
  await expect(fixture.start(topology)).rejects.toThrow('a has 2, b has 3');
  await expect(fixture.start(wordCount())).rejects.toThrow('the input topic lines does not exist');
  await expect(fixture.start(countByKey())).rejects.toThrow('cleanup.policy=delete');
});

test('repartition records are purged, and after a reset the application rebuilds everything from its input', long, async () => {
  const fixture = await StreamsFixture.create({ lines: 1 });
  const { admin } = fixture.client;
  const reset = (...args: string[]) => runCommand(['streams', 'reset', 'app', '--bootstrap', fixture.gateway, ...args]);
  await fixture.send('lines', [[null, 'a b a']]);
  const first = await fixture.start(wordCount());
  await expect.poll(() => sumOf(first, 'counts'), patience).toBe(3);
  expect(await reset('--execute')).toMatchObject({ status: 1, stderr: expect.stringContaining('1 running instance') });
  await first.close();
  expect(await admin.listOffsets('app-lines-group-repartition', 'beginning')).toMatchObject([{ offset: 3 }]);

  const internal = ['app-counts-changelog', 'app-lines-group-repartition'];
  expect(JSON.parse((await reset('--json')).stdout)).toEqual({ dryRun: true, group: 'app', topics: internal });
  const other = await fixture.start(wordCount(), { applicationId: 'app-eu' });
  expect(await reset('--execute')).toMatchObject({ status: 2, stderr: expect.stringContaining('the application app-eu') });
  expect(await reset('--execute', ...internal.flatMap((topic) => ['--topic', topic]))).toMatchObject({ status: 0 });
  await expect.poll(() => sumOf(other, 'counts'), patience).toBe(3);

  const second = await fixture.start(wordCount());
  await expect.poll(() => second.status().processedRecords, patience).toBe(4);
  await expect.poll(() => second.query('counts'), patience).toMatchObject([{ value: 2 }, { value: 1 }]);
  expect(fixture.events.map(({ message }) => message).join()).toContain('rebuilding the local state of 1_0');
});

test('the documented permissions are enough, and a missing one stops the application', long, async () => {
  const fixture = await StreamsFixture.create({ lines: 1, 'word-counts': 1 }, true);
  const { admin } = fixture.client;
  const principal = 'User:alice';
  const toWrite = { principal, operation: 'write', resourceType: 'topic', resourceName: 'word-counts' } as const;
  const own = { principal, operation: 'all', resourceName: 'app', patternType: 'prefixed' } as const;
  await admin.createAcls([
    ...(['topic', 'group', 'transactional-id'] as const).map((resourceType) => ({ ...own, resourceType })),
    { principal, operation: 'read', resourceType: 'topic', resourceName: 'lines' },
    toWrite,
  ]);
  const options = { guarantee: 'exactly-once', standbyReplicas: 1, client: { auth: { username: 'alice', password } } } as const;
  const [first, second] = [await fixture.start(wordCount(), options), await fixture.start(wordCount(), options)];
  const failures = Promise.all([first, second].map(({ closed }) => closed.catch((error: unknown) => error)));
  await fixture.send('lines', [[null, 'a b a']]);
  for (const application of [first, second]) await expect.poll(() => sumOf(application, 'counts'), patience).toBe(3);
  await first.close();
  expect(fixture.events.filter(({ type }) => type === 'warning')).toEqual([]);
  await admin.deleteAcls(toWrite);
  await fixture.send('lines', [[null, 'c']]);
  expect(await failures).toMatchObject([undefined, { code: 'topic-authorization-failed' }]);
});

test('the program in running.md keeps its state through kill -9, ends on SIGTERM, and fails loudly', long, async () => {
  const fixture = await StreamsFixture.create({ lines: 4 });
  const page = readFileSync(new URL('../../../docs/streams/running.md', import.meta.url), 'utf8');
  const report = `setInterval(async () => {
    const [row] = await app.query('counts', { key: 'be' }).catch(() => []);
    console.log(row?.value, 'restored', app.status().restoredRecords);
  }, 100).unref();`;
  const program = `${/```js\n([^`]*)```/.exec(page)?.[1]}${report}`
    .replace('@millrace/streams', new URL('../../../packages/streams/lib/index.js', import.meta.url).href)
    .replace('127.0.0.1:9080', fixture.gateway);
  mkdirSync(fixture.stateDirectory);
  const launch = () => {
    const child = spawn(process.execPath, ['--input-type=module', '-e', program], { cwd: fixture.stateDirectory });
    const run = { child, output: '', exited: once(child, 'close') };
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => Object.assign(run, { output: run.output + text }));
    onTestFinished(() => void child.kill('SIGKILL'));
    return run;
  };
  await fixture.send('lines', [[null, 'To be']]);
  const first = launch();
  await expect.poll(() => first.output, patience).toContain('1 restored 0');
  first.child.kill('SIGKILL');
  await first.exited;
  await fixture.send('lines', [[null, 'be']]);
  const second = launch();
  await expect.poll(() => second.output, patience).toContain('2 restored 0');
  second.child.kill('SIGTERM');
  expect(await second.exited).toEqual([0, null]);
  const third = launch();
  await expect.poll(() => third.output, patience).toContain('2 restored 0');
  await fixture.client.admin.createPartitions('word-count-lines-group-repartition', 5);
  expect(await third.exited).toEqual([1, null]);
  expect(third.output).toContain('millrace streams reset word-count');
});

test('Streams and a Connect worker say that they do not run against a Kafka port', long, async () => {
  const fixture = await StreamsFixture.create({ lines: 1 });
  const hint = "Streams, Connect and the CLI need Millrace's gateway, and do not run against Apache Kafka";
  const started = fixture.start(wordCount(), { bootstrap: fixture.kafka, client: { connectTimeoutMs: 200 } });
  await expect(started).rejects.toThrow(`${fixture.kafka} is a Kafka port, not a Millrace gateway (the SDK, ${hint})`);
  // Like Apache Kafka, this answers ApiVersions and knows of no gateway.
  const kafka = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', (request: Buffer) =>
      socket.end(request[0] === 0 ? Buffer.concat([Buffer.of(0, 0, 0, 4), request.subarray(8, 12)]) : ''),
    );
  }).listen(0, '127.0.0.1');
  await once(kafka, 'listening');
  const bootstrap = `127.0.0.1:${(kafka.address() as AddressInfo).port}`;
  const { stderr } = await runCommand(['connect', '--bootstrap', bootstrap]).finally(() => kafka.close());
  expect(stderr).toContain(hint);
});
