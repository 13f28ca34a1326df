import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { buildSync } from 'esbuild';
import type { Browser } from 'playwright-core';
import { build, type PreviewServer, preview } from 'vite';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { killAll, startNode } from '../../support/node-process.mjs';
import { launch } from './chromium.js';
import { packClient, projectWithClient } from './packed-client.js';

// Bundles the published package with Vite's defaults, and runs the page in Chromium against a node.

vi.setConfig({ testTimeout: 240_000 });

const folder = mkdtempSync(join(tmpdir(), 'millrace-bundled-'));
const extrasFile = '**/complete-*.js';
/** The path of the same page with the SDK's plain modules, which Vite's development server uses. */
const development = '/development/';
let browser: Browser;
let server: PreviewServer;
let origin: string;
let gateway: string;
let topicsCount = 0;

beforeAll(async () => {
  packClient(folder);
  const config = { root: projectWithClient(folder, 'app.js'), logLevel: 'error' } as const;
  const app = "import { connect, text } from '@millrace/client'; Object.assign(window, { connect, text });";
  writeFileSync(join(config.root, 'app.js'), app);
  // Vitest's own value would select the development build.
  vi.stubEnv('NODE_ENV', 'production');
  // Vite changes the object that it is given.
  await build({ ...config });
  await build({
    ...config,
    base: development,
    build: { outDir: `dist${development}` },
    resolve: { conditions: ['browser', 'development'] },
  });
  server = await preview({ ...config, preview: { host: '127.0.0.1', port: 0 } });
  origin = new URL(server.resolvedUrls?.local[0] ?? '').origin;
  ({ gateway } = await startNode(join(folder, 'data'), ['--origins', origin]));
  browser = await launch();
}, 600_000);

afterAll(async () => {
  await browser?.close();
  await server?.close();
  killAll();
  rmSync(folder, { recursive: true, maxRetries: 10 });
});

/** Opens a page with a `client`, a new `topic` that has one record, and the `options` of a member that reads it. */
async function openPage(path = '/') {
  const page = await browser.newPage();
  const scripts: string[] = [];
  const problems: string[] = [];
  page.on('request', (request) => request.url().includes('.js') && scripts.push(new URL(request.url()).pathname));
  page.on('pageerror', (error) => problems.push(error.message));
  onTestFinished(async () => {
    await page.evaluate('client.close()');
    await page.close();
    expect(problems).toEqual([]);
  });
  await page.goto(origin + path);
  expect(problems).toEqual([]);
  const run = (code: string) => page.evaluate(`(async () => { ${code} })()`);
  await run(`
    window.client = await connect('${gateway}');
    window.topic = 'topic-${topicsCount++}';
    window.asText = { valueDeserializer: text.deserialize };
    window.options = { group: topic, topics: [topic], from: 'beginning', ...asText };
    window.outcomeOf = (promise) => promise.then((value) => value ?? 'resolved', ({ code }) => code);
    window.partition = (await client.producer().send({ topic, key: 'k', value: 'v' })).partition;`);
  const downloadedSize = () =>
    scripts.reduce((sum, path) => sum + gzipSync(readFileSync(join(server.config.root, 'dist', path))).length, 0);
  return { page, run, scripts, downloadedSize };
}

test('a page with a producer and a table downloads one script of at most 35 kB, and a consumer adds 5 kB', async () => {
  const { run, scripts, downloadedSize } = await openPage();
  expect(await run(`const table = client.table(topic, asText); await table.ready(); return table.get('k');`)).toBe('v');
  expect(scripts).toHaveLength(1);
  expect(downloadedSize()).toBeLessThanOrEqual(35_000);
  expect(
    await run(`for await (const { value } of client.consumer({ topics: [topic], from: 'beginning', ...asText })) return value;`),
  ).toBe('v');
  expect(downloadedSize()).toBeLessThanOrEqual(40_000);
});

test('results, events and errors have the same properties in the compact build as in the plain modules', async () => {
  const calls = `
    const results = [];
    const note = (value) => results.push(value instanceof Error ? [value.name, value.code, value.retriable, value.hint] : value);
    const table = client.table(topic, { filter: { keyPrefixes: ['k'] }, ...asText });
    table.on('change', note);
    await table.ready();
    for (const compression of ['gzip', 'snappy', 'lz4', 'zstd'])
      note(await client.producer({ compression }).send({ topic, key: 'k', value: compression, headers: { h: '1' } }).finally(() => table.ready()));
    await table.close();
    await client.producer({ onDelivery: note }).send({ topic, key: 'k', value: 'last' });
    await client.table('missing').ready().catch(note);
    await client.producer().send({ topic: 'no good', value: '' }).catch(note);
    const consumer = client.consumer({ topics: [topic], from: { time: 1 }, filter: { headers: { h: '1' } }, ...asText });
    const { value: batch } = await consumer.batches().next();
    note([batch, ...batch.records, consumer.position(topic, partition)]);
    note([await client.fetch({ topic, partition, offset: 0 }), await client.admin.listOffsets(topic, 'end'), await client.admin.listTopics([topic])]);
    await client.admin.createTopic(topic).catch(note);
    return JSON.parse(JSON.stringify(results, (name, value) => (/^(topic|topicId|name|timestamp)$/.test(name) ? typeof value : value)));`;
  const compact = await (await openPage()).run(calls);
  expect(compact).toContainEqual(['InvalidArgumentError', 'topic-exists', false, '']);
  expect(compact).toEqual(await (await openPage(development)).run(calls));
});

test('the compact build rejects invalid options, and those of the extras once they have loaded', async () => {
  const { run } = await openPage();
  await expect(run('client.table(topic, { fliter: {} });')).rejects.toThrow("unknown option 'fliter'; the options are filter,");
  await expect(run('client.table(topic, { filter: { keys: [1] } });')).rejects.toThrow('invalid value for keys');
  const outcomes = await run(`
    const filtered = client.consumer({ topics: [topic], from: 'beginning' });
    filtered.setFilter({ key: ['other'] });
    return Promise.all([
      filtered.batches().next(),
      client.consumer({ topics: [] }).ready(),
      client.consumer({ groupId: 'g', topics: [topic] }).batches().next(),
      new Promise((_, onError) => client.queue({ ...options, prefetch: 0, onError })),
      client.serve({ topic, group: 'g' }).closed,
      client.read({ topic }).next(),
    ].map(outcomeOf));`);
  expect(outcomes).toEqual(Array(6).fill('invalid-argument'));
});

test('before its code has loaded, a consumer accepts a seek, and never gives a resume token that ignores it', async () => {
  const { run } = await openPage();
  const results = await run(`
    const consumer = client.consumer({ topics: [topic], ...asText });
    const resumed = client.consumer({ topics: [topic], from: 'beginning', resumeToken: consumer.resumeToken(), ...asText });
    consumer.seek(topic, partition, 'beginning');
    const first = async (records) => { for await (const { value } of records) return value; };
    return Promise.all([outcomeOf((async () => consumer.resumeToken())()), first(consumer), first(resumed)]);`);
  expect(results).toEqual(['invalid-argument', 'v', 'v']);
});

test("the compact build passes a trace on in a record's headers", async () => {
  const { page, run } = await openPage();
  const contents = `
    import { propagation, trace } from '@opentelemetry/api';
    import { W3CTraceContextPropagator } from '@opentelemetry/core';
    import { BasicTracerProvider } from '@opentelemetry/sdk-trace-base';
    trace.setGlobalTracerProvider(new BasicTracerProvider());
    propagation.setGlobalPropagator(new W3CTraceContextPropagator());`;
  const { outputFiles } = buildSync({ stdin: { contents, resolveDir: import.meta.dirname }, bundle: true, write: false });
  await page.addScriptTag({ content: outputFiles[0]?.text ?? '' });
  const headers = await run(`
    const traced = await connect('${gateway}');
    await traced.producer().send({ topic, key: 'k', value: 'traced' });
    await traced.close();
    return (await client.get(topic, 'k')).headers;`);
  expect(headers).toMatchObject([{ name: 'traceparent' }]);
});

test("the compact build of the React hooks begins with 'use client'", () => {
  expect(readFileSync(join(folder, 'package/lib/compact/react.js'), 'utf8')).toMatch(/^"use client"/);
});

const firstUses = {
  admin: `return (await (await client.admin).describeTopic(topic)).name === topic && 'v';`,
  get: `return (await client.get(topic, 'k', asText)).value;`,
  fetch: 'return [...(await client.fetch({ topic, partition, offset: 0, ...asText })).records][0].value;',
  read: 'for await (const { value } of client.read({ topic, partition, ...asText })) return value;',
  'a group': `
    const consumer = client.consumer(options);
    for await (const { value } of consumer) return consumer.memberId && consumer.assignment().length > 0 && value;`,
  'a queue': 'return new Promise((resolve) => client.queue(options).run({ eachMessage: ({ value }) => resolve(value) }));',
  'a request to a server': `
    const server = client.serve({ topic: 'echo', group: 'echo' }, ({ value }) => value);
    const [{ value }] = await Promise.all([client.request({ topic: 'echo', value: 'v' }, asText), server.ready()]);
    await Promise.all([server.close(), server.closed]);
    return value;`,
  "a transaction with a group's offsets": `
    const [producer, consumer] = [client.producer({ transactionalId: topic }), client.consumer({ ...options, autoCommit: false })];
    await producer.initTransactions();
    for await (const { value } of consumer) {
      await producer.transaction((tx) => tx.sendOffsets({ consumer }));
      return (await consumer.committed()).get(topic).get(partition).offset === 1 && value;
    }`,
};

test.for(Object.entries(firstUses))('%s loads the extras on first use', async ([, code]) => {
  const { run, scripts, downloadedSize } = await openPage();
  expect(await run(code)).toBe('v');
  expect(scripts).toHaveLength(3);
  expect(downloadedSize()).toBeLessThanOrEqual(73_000);
});

test('in development, synchronous calls have the same results and errors before and after the extras have loaded', async () => {
  const { run } = await openPage(development);
  const calls = `
    const consumer = client.consumer(options);
    return [
      () => client.consumer({ groupId: 'g', topics: [topic] }),
      () => client.consumer({ ...options, maxBufferedBytes: 0 }),
      () => client.queue({ ...options, prefetch: 0 }),
      () => client.queue(),
      () => client.serve({ topic, group: 'g' }),
      () => client.producer({ transactionalId: 't', acks: 'none' }),
      () => client.producer({ transactionalId: 't' }).send({ topic }),
      () => client.read({ topic }),
      () => client.consumer({ topics: [] }),
      () => consumer.seek(topic, 0, 'end'),
      () => [consumer.memberId, consumer.assignment(), consumer.position(topic, 0), consumer.positions().size],
      () => consumer.signal(topic, 0).aborted,
    ].map((call) => { try { return call(); } catch (error) { return String(error); } });`;
  const before = await run(calls);
  expect(before).toEqual([
    ...Array(10).fill(expect.stringMatching(/^InvalidArgumentError/)),
    [undefined, [], undefined, 0],
    true,
  ]);
  await run(firstUses.get);
  expect(await run(calls)).toEqual(before);
});

test('a pause before the extras have loaded takes effect', async () => {
  const { run } = await openPage();
  const values = await run(`
    const consumer = client.consumer({ ...options, topics: [topic, 'unpaused'] });
    consumer.pause(topic);
    const producer = client.producer();
    await Promise.all([producer.partitionCount('unpaused'), consumer.ready()]);
    await producer.send({ topic: 'unpaused', value: 'first' });
    const values = [];
    for await (const { value } of consumer) {
      if (values.push(value) === 2) return values;
      consumer.resume(topic);
    }`);
  expect(values).toEqual(['first', 'v']);
});

test('closing does not wait for the extras, and ends the calls that do', async () => {
  const { page, run } = await openPage();
  await page.route(extrasFile, () => undefined);
  const outcomes = await run(`
    await client.queue({ ...options, signal: AbortSignal.abort() }).run({ eachMessage() {} });
    const calls = [
      client.consumer(options).batches().next(),
      client.queue(options).run({ eachMessage() {} }),
      client.serve({ topic, group: 'g' }, () => null).closed,
      client.producer({ transactionalId: 't' }).transaction(() => null),
      client.request({ topic, value: '' }),
    ].map(outcomeOf);
    await client.close();
    return Promise.all(calls);`);
  expect(outcomes).toEqual([{ done: true }, 'resolved', 'resolved', 'closed', 'closed']);
});

test('if the extras cannot be loaded, their calls fail, the rest works, and the next call tries again', async () => {
  const { page, run } = await openPage();
  await page.route(extrasFile, (route) => route.abort(), { times: 1 });
  const outcomes = await run(`
    window.consumer = client.consumer(options);
    const reported = new Promise((_, onError) => client.queue({ ...options, onError }));
    const server = client.serve({ topic, group: 'g' }, () => null);
    return Promise.all([consumer.ready(), reported, server.closed, client.admin.listTopics()].map(outcomeOf));`);
  expect(outcomes).toEqual(Array(4).fill('load-failed'));
  await run('await client.table(topic).ready();');
  expect(await run('for await (const { value } of consumer) return value;')).toBe('v');
});
