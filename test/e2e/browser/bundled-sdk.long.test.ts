import { cpSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { buildSync } from 'esbuild';
import type { Browser } from 'playwright-core';
import { build, type PreviewServer, preview } from 'vite';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { launch } from './chromium.js';
import { packClient, projectWithClient } from './packed-client.js';

// Runs two pages in Chromium against a node. One bundles the published package with Vite's defaults. The other imports sdk.js
// from its own site, as the page of Getting started does. Each has a variant that also imports the low-level entry point.

vi.setConfig({ testTimeout: 240_000 });

const folder = mkdtempSync(join(tmpdir(), 'millrace-bundled-'));
const pages = { bundled: '/', unbundled: '/unbundled.html' };
const lowLevelPages = { bundled: '/low-level.html', unbundled: '/unbundled-low-level.html' };
let browser: Browser;
let server: PreviewServer;
let site: string;
let origin: string;
let gateway: string;
let topicsCount = 0;

const appWith = (sdk: string) => `import { connect, text } from '${sdk}'; Object.assign(window, { connect, text });`;
const lowLevelAppWith = (sdk: string, lowLevel: string) =>
  `${appWith(sdk)} import * as lowLevel from '${lowLevel}'; Object.assign(window, { lowLevel });`;
const htmlOf = (script: string) => `<link rel="icon" href="data:,"><script type="module">${script}</script>`;

beforeAll(async () => {
  packClient(folder);
  const config = { root: projectWithClient(folder, 'app.js'), logLevel: 'error' } as const;
  writeFileSync(join(config.root, 'app.js'), appWith('@millrace/client'));
  vi.stubEnv('NODE_ENV', 'production');
  // Vite changes the object that it is given.
  await build({ ...config });
  const input = join(config.root, lowLevelPages.bundled);
  writeFileSync(input, htmlOf(lowLevelAppWith('@millrace/client', '@millrace/client/low-level')));
  await build({ ...config, build: { emptyOutDir: false, rolldownOptions: { input } } });
  site = join(config.root, 'dist');
  cpSync(join(root, 'dist/sdk/browser'), site, { recursive: true });
  writeFileSync(join(site, pages.unbundled), htmlOf(appWith('/sdk.js')));
  writeFileSync(join(site, lowLevelPages.unbundled), htmlOf(lowLevelAppWith('/sdk.js', '/sdk-low-level.js')));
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
async function openPage(path = pages.bundled) {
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
    window.partition = (await client.producer().send({ topic, key: 'k', value: 'v' })).partition;`);
  return { page, run, scripts };
}

/** Runs `work` while the site's files are gone, as they are after the next deployment. */
async function withoutSite<T>(work: () => Promise<T>): Promise<T> {
  renameSync(site, `${site}-gone`);
  try {
    return await work();
  } finally {
    renameSync(`${site}-gone`, site);
  }
}

const firstUses = {
  'a table': `const table = client.table(topic, asText); await table.ready(); return table.get('k');`,
  'a consumer': `for await (const { value } of client.consumer({ topics: [topic], from: 'beginning', ...asText })) return value;`,
  admin: `return (await client.admin.describeTopic(topic)).name === topic && 'v';`,
  get: `return (await client.get(topic, 'k', asText)).value;`,
  'a group': `
    const consumer = client.consumer(options);
    for await (const { value } of consumer) return consumer.memberId && consumer.assignment().length > 0 && value;`,
  'a queue': `
    return new Promise((resolve, reject) => client.queue(options).run({ eachMessage: ({ value }) => resolve(value) }).catch(reject));`,
  'a request to a server': `
    const server = client.serve({ topic, group: topic }, ({ value }) => value);
    const [{ value }] = await Promise.all([client.request({ topic, value: 'v' }, asText), server.ready()]);
    await Promise.all([server.close(), server.closed]);
    return value;`,
  "a transaction with a group's offsets": `
    const producer = client.producer({ transactionalId: topic });
    const consumer = client.consumer({ ...options, autoCommit: false });
    await producer.initTransactions();
    for await (const { value } of consumer) {
      await producer.transaction((tx) => tx.sendOffsets({ consumer }));
      return (await consumer.committed()).get(topic).get(partition).offset === 1 && value;
    }`,
};

describe.for(Object.entries(pages))('the %s page', ([, path]) => {
  test('downloads one script of at most 88 kB gzipped', async () => {
    const { scripts } = await openPage(path);
    expect(scripts).toHaveLength(1);
    expect(gzipSync(readFileSync(join(site, scripts[0] ?? ''))).length).toBeLessThanOrEqual(88_000);
  });

  test.for(Object.entries(firstUses))("uses %s for the first time after the site's files are gone", async ([, code]) => {
    const { run, scripts } = await openPage(path);
    expect(await withoutSite(() => run(code))).toBe('v');
    expect(scripts).toHaveLength(1);
  });

  test('reports a codec that cannot be loaded, and loads it on the next call', async () => {
    const { run } = await openPage(path);
    await run(`window.send = (value) => client.producer({ compression: 'lz4' }).send({ topic, key: 'k', value });`);
    expect(await withoutSite(() => run("return send('lost').catch(({ code, message }) => [code, message]);"))).toEqual([
      'codec-unavailable',
      expect.stringMatching(/the lz4 codec failed: .*lz4.*\.js/),
    ]);
    expect(await run(`await send('sent'); ${firstUses.get}`)).toBe('sent');
  });
});

const lowLevelUses = {
  fetch: 'return [...(await lowLevel.fetch(client, { topic, partition, offset: 0, ...asText })).records][0].value;',
  read: 'for await (const { value } of lowLevel.read(client, { topic, partition, ...asText })) return value;',
  rawBatches: `
    for await (const batch of lowLevel.rawBatches(client.consumer(options))) {
      const { bytes, valueFrom, valueEnd } = batch.next();
      return text.deserialize(bytes.subarray(valueFrom, valueEnd));
    }`,
};

describe.for(Object.entries(lowLevelPages))('the %s page with the low-level entry point', ([, path]) => {
  test.for(Object.entries(lowLevelUses))("uses %s for the first time after the site's files are gone", async ([, code]) => {
    const { run, scripts } = await openPage(path);
    expect(await withoutSite(() => run(code))).toBe('v');
    // Vite bundles both entry points into one script. Without a bundler, each is a script of its own.
    expect(scripts).toHaveLength(path === lowLevelPages.bundled ? 1 : 2);
  });

  test("gets the main entry point's error classes", async () => {
    const { run } = await openPage(path);
    const errors = '[lowLevel.fetch(client, { topic }), client.get(topic)].map((call) => call.catch((error) => error))';
    expect(await run(`const [low, main] = await Promise.all(${errors}); return low instanceof main.constructor;`)).toBe(true);
  });
});

test.for(['gzip', 'snappy', 'lz4', 'zstd'])('the bundled page writes and reads %s batches', async (compression) => {
  const { run } = await openPage();
  const value = compression.repeat(100);
  await run(`await client.producer({ compression: '${compression}' }).send({ topic, key: 'k', value: '${value}' });`);
  expect(await run(firstUses['a table'])).toBe(value);
});

test('the bundled page rejects invalid options at once, and says how to correct them', async () => {
  const { run } = await openPage(lowLevelPages.bundled);
  const errors = await run(`
    return [
      () => client.table(topic, { fliter: {} }),
      () => client.consumer({ groupId: 'g', topics: [topic] }),
      () => client.consumer({ ...options, maxBufferedBytes: 0 }),
      () => client.queue({ ...options, prefetch: 0 }),
      () => client.queue(),
      () => client.serve({ topic, group: 'g' }),
      () => client.producer({ transactionalId: 't', acks: 'none' }),
      () => client.producer({ transactionalId: 't' }).send({ topic }),
      () => lowLevel.read(client, { topic }),
      () => client.consumer({ topics: [] }),
    ].map((call) => { try { call(); } catch (error) { return String(error); } });`);
  expect(errors).toEqual([
    expect.stringMatching(/^InvalidArgumentError.*unknown option 'fliter'; did you mean 'filter'/),
    ...Array(9).fill(expect.stringMatching(/^InvalidArgumentError/)),
  ]);
});

test("the bundled page passes a trace on in a record's headers", async () => {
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

test("the packed React hooks begin with 'use client'", () => {
  expect(readFileSync(join(folder, 'package/lib/react/index.js'), 'utf8')).toMatch(/^['"]use client/);
});
