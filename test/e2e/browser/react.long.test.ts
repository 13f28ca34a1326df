import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import type { Browser } from 'playwright-core';
import { build, createServer, preview } from 'vite';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { launch } from './chromium.js';
import { packClient, projectWithClient } from './packed-client.js';

// Runs react-app.tsx in a project outside the repository, with the published package, Vite and Chromium.

removeDirectoriesAfterwards();
vi.setConfig({ testTimeout: 240_000 });

const folder = mkdtempSync(join(tmpdir(), 'millrace-react-'));
const patiently = { timeout: 60_000 };
let browser: Browser;

beforeAll(async () => {
  packClient(folder);
  browser = await launch();
}, 240_000);

afterAll(async () => {
  await browser?.close();
  killAll();
  rmSync(folder, { recursive: true });
});

function newProject(isLinked: boolean): string {
  const project = projectWithClient(folder, 'app.tsx', isLinked);
  for (const name of ['react', 'react-dom', 'scheduler'])
    cpSync(join(root, 'node_modules', name), join(project, 'node_modules', name), { recursive: true });
  cpSync(new URL('react-app.tsx', import.meta.url), join(project, 'app.tsx'));
  return project;
}

const modes = ['the dev server', 'the dev server and a linked package', 'a production build'] as const;

async function serve(mode: (typeof modes)[number]): Promise<string> {
  const isLinked = mode === 'the dev server and a linked package';
  const address = { host: '127.0.0.1', port: 0 };
  const config = { root: newProject(isLinked), logLevel: 'error', resolve: { dedupe: isLinked ? ['react'] : [] } } as const;
  vi.stubEnv('NODE_ENV', mode === 'a production build' ? 'production' : 'development');
  onTestFinished(() => void vi.unstubAllEnvs());
  if (mode === 'a production build') await build(config);
  const server = await (mode === 'a production build'
    ? preview({ ...config, preview: address })
    : (await createServer({ ...config, server: address })).listen());
  onTestFinished(() => server.close());
  return new URL(server.resolvedUrls?.local[0] ?? '').origin;
}

async function setUp(mode: (typeof modes)[number]) {
  const [origin, data] = [await serve(mode), await newDirectory()];
  const node = await startNode(data, ['--origins', origin]);
  const client = await connect(node.gateway, { reconnect: { maxMs: 100 } });
  onTestFinished(() => client.destroy());
  await client.admin.createTopic('numbers', { partitions: 1 });
  const producer = client.producer();
  const page = await browser.newPage();
  const problems: string[] = [];
  page.on('pageerror', (error) => problems.push(error.message));
  // React reports misuse on the console. Chromium also logs every failed attempt to connect.
  page.on(
    'console',
    (line) => line.type() === 'error' && !/^WebSocket|net::ERR_/.test(line.text()) && problems.push(line.text()),
  );
  onTestFinished(async () => {
    await page.close();
    expect(problems).toEqual([]);
  });
  await page.goto(origin);
  await page.waitForFunction('window.app');
  return {
    page,
    node,
    restart: () => startNode(data, ['--origins', origin, '--gateway', node.gateway]),
    send: (key: string, value: string | null) => producer.send({ topic: 'numbers', key, value }),
    render: (props: object | null) =>
      page.evaluate(`app.render(${JSON.stringify(props && { gateway: node.gateway, topic: 'numbers', ...props })})`),
    expectShown: (expected: object) =>
      expect.poll(() => page.evaluate('app.renders.at(-1)'), patiently).toEqual(expect.objectContaining(expected)),
    expectAtNode: (expected: object) => expect.poll(() => client.admin.describeNode(), patiently).toMatchObject(expected),
  };
}

/** What a hook shows when it has no error. */
const shown = (status: string, content: unknown) => [status, content, undefined];

test.for(modes)('with %s, the hooks follow a topic and leave nothing open, and zstd works', async (mode) => {
  const { page, send, render, expectShown, expectAtNode } = await setUp(mode);
  await Promise.all([send('a', '1'), send('b', '2'), send('c', '3')]);
  await render({ keys: ['a', 'b'] });
  await expectShown({
    connection: ['connected', 1, undefined],
    table: shown('live', { a: 1, b: 2 }),
    key: shown('live', '1'),
    stream: shown('live', [1, 2]),
  });
  await expectAtNode({ connections: 2, subscriptions: 3 });
  // StrictMode subscribes twice, but only in development.
  const times = mode === 'a production build' ? 1 : 2;
  const counts = { connect: 1, table: 2 * times, stream: times };
  expect(await page.evaluate('app.counts')).toEqual(counts);

  // 1,000 records in one batch cause a few renders, and new inline options cause no new subscription.
  await render({ keys: ['a', 'b'] });
  await page.evaluate(`(async () => {
    app.renders.length = 0;
    const producer = app.client.producer({ compression: 'zstd' });
    await producer.send({ topic: 'numbers', key: 'c', value: '3' });
    for (let n = 1; n <= 1000; n++) producer.write({ topic: 'numbers', key: 'a', value: String(n) });
    await producer.close();
  })()`);
  await expectShown({
    table: shown('live', { a: 1000, b: 2 }),
    key: shown('live', '1000'),
    stream: shown('live', [998, 999, 1000]),
  });
  expect(await page.evaluate('app.renders.length')).toBeLessThan(20);
  expect(await page.evaluate('app.counts')).toEqual(counts);

  await render(null);
  await expectAtNode({ connections: 1, subscriptions: 0 });
});

test('the hooks follow changes of their options, and report errors and outages', async () => {
  const { page, node, restart, send, render, expectShown, expectAtNode } = await setUp('the dev server');
  await Promise.all([send('a', '1'), send('b', '2'), send('c', '3')]);

  // The provider keeps trying until a node responds.
  await node.kill('SIGKILL');
  await render({ keys: ['a', 'b'] });
  await expectShown({ connection: ['connecting', undefined, 'ConnectionError'], table: shown('loading', {}) });
  const restarted = await restart();
  await expectShown({ table: shown('live', { a: 1, b: 2 }), key: shown('live', '1') });

  // After a change of the filter, no render calls the old rows live, and none shows the old key's value.
  await render({ keys: ['c', 'b'] });
  const current = { table: shown('live', { b: 2, c: 3 }), key: shown('live', '3'), stream: shown('live', [2, 3]) };
  await expectShown(current);
  const renders = await page.evaluate<Record<string, unknown[]>[]>(`app.renders.filter(({ keys }) => keys[0] === 'c')`);
  expect(renders[0]).toMatchObject({ table: shown('stale', { a: 1, b: 2 }), key: shown('loading', undefined) });
  for (const each of renders)
    for (const hook of ['table', 'key'] as const) if (each[hook]?.[0] === 'live') expect(each[hook]).toEqual(current[hook]);
  await expectAtNode({ subscriptions: 3 });

  await restarted.kill('SIGKILL');
  await expectShown({
    connection: ['reconnecting', undefined, undefined],
    table: shown('stale', { b: 2, c: 3 }),
    key: shown('stale', '3'),
    stream: shown('stale', [2, 3]),
  });
  await restart();
  await expectShown(current);

  // A record that a deserializer rejects is reported and left out. A tombstone deletes its key.
  await Promise.all([send('b', 'not JSON'), send('c', null)]);
  await expectShown({
    table: ['live', {}, 'RecordError'],
    key: shown('live', undefined),
    stream: ['live', [2, 3, null], 'RecordError'],
  });

  // The node rejects the first filter and the SDK the second. The hooks recover with the third.
  for (const keys of [['x'.repeat(2000)], [7]]) {
    await render({ keys });
    const closed = ['closed', expect.anything(), 'InvalidArgumentError'];
    await expectShown({ keys, table: closed, stream: closed });
  }
  await render({ keys: ['a'] });
  await expectShown({ table: shown('live', { a: 1 }), stream: shown('live', [1]) });

  await render({ keys: ['a'], enabled: false });
  await expectShown({ table: shown('loading', {}), stream: shown('loading', []) });
  await expectAtNode({ connections: 2, subscriptions: 0 });

  await render({ keys: ['a'] });
  await expectShown({ table: shown('live', { a: 1 }) });
  await page.evaluate('app.client.destroy()');
  await expectShown({
    connection: ['closed', undefined, 'ClosedError'],
    table: ['closed', { a: 1 }, 'ClosedError'],
    stream: ['closed', [1], 'ClosedError'],
  });

  // A failure that retrying cannot fix reaches every hook.
  await render({ keys: ['a'], gateway: 'ftp://nowhere' });
  const error = 'InvalidArgumentError';
  await expectShown({ connection: ['closed', undefined, error], table: ['closed', {}, error], stream: ['closed', [], error] });
});

test('initial data hydrates, stays until the hooks have loaded, and is not shown for another key', async () => {
  const { page, node, send } = await setUp('the dev server');
  await Promise.all([send('a', '1'), send('b', '2')]);
  expect(await page.evaluate(`app.hydrate('${node.gateway}')`)).toContain('a:0,0,0');
  await page.getByText('a:1,1,1').click();
  await page.getByText('b:2,2,2').waitFor();
  for (const line of await page.evaluate<string[]>('app.renders')) expect(line).toMatch(/^(a:[01],[01],[01]|b:2?,2?,2?)$/);
});

test('zstd works from /sdk.js, and a missing WebAssembly file fails the send with the reason', async () => {
  const node = await startNode(await newDirectory());
  const page = await browser.newPage();
  await page.goto(`${node.url}/healthz`);
  const send = () =>
    page.evaluate(`import('/sdk.js')
      .then(({ connect }) => connect())
      .then((client) => client.producer({ compression: 'zstd' }).send({ topic: 'lines', value: 'a line' }))
      .then(({ offset }) => offset, ({ reason }) => reason)`);
  await page.route('**/zstd.wasm', (route) => route.fulfill({ status: 404 }), { times: 1 });
  expect(await send()).toBe(`the zstd codec failed: HTTP 404 for ${node.url}/zstd.wasm`);
  expect(await send()).toBe(0);
});
