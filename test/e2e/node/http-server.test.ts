import { readFileSync } from 'node:fs';
import { connect } from '@millrace/client';
import { afterEach, expect, test, vi } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { library } from '../../support/gateway/transports.js';
import { killAll, type RunningNode, startFailingNode, startNode } from '../../support/node-process.mjs';

// Tests how a real node chooses between uWebSockets.js and node:http.

removeDirectoriesAfterwards();
afterEach(() => {
  killAll();
  vi.unstubAllEnvs();
});

const loaderError = "/lib/libc.so.6: version `GLIBC_2.99' not found";

/** Makes uWebSockets.js fail to load in child processes, as it does with an old glibc. */
function breakLibrary(): void {
  const preload = `import Module from 'node:module';
    const load = Module._load;
    Module._load = (name, ...rest) => {
      if (name.includes('uws_')) throw new Error(${JSON.stringify(loaderError)});
      return load(name, ...rest);
    };`;
  vi.stubEnv('NODE_OPTIONS', `--import data:text/javascript,${encodeURIComponent(preload)}`);
}

/** Stops the node and returns its log lines about the HTTP server. */
async function stopAndReadChoices(node: RunningNode): Promise<string[]> {
  expect(await node.kill('SIGTERM')).toBe(0);
  return node.log.filter((line) => line.includes('serving HTTP with'));
}

test('without uWebSockets.js, a node serves REST, the console and the SDK, and logs the reason once', async () => {
  breakLibrary();
  const node = await startNode(await newDirectory(), ['--shards', '2']);
  expect((await fetch(`${node.url}/readyz`)).status).toBe(200);
  expect(await (await fetch(`${node.url}/`)).text()).toContain('<title>');
  const body = JSON.stringify({ records: [{ value: 'by REST' }] });
  const headers = { 'content-type': 'application/json' };
  const client = await connect(node.url);
  await client.admin.createTopic('t');
  expect((await fetch(`${node.url}/api/v1/topics/t/records`, { method: 'POST', headers, body })).status).toBe(200);
  await client.producer().send({ topic: 't', value: 'by the SDK' });
  const offsets: number[] = [];
  for await (const { offset } of client.consumer({ topics: ['t'], from: 'beginning' })) if (offsets.push(offset) === 2) break;
  expect(offsets).toEqual([0, 1]);
  await client.close();
  expect(await (await fetch(`${node.url}/api/v1/topics/t/partitions/0/records`)).json()).toMatchObject({
    records: [{ value: { text: 'by REST' } }, { value: { text: 'by the SDK' } }],
  });
  const reason = `node:http, because uWebSockets.js does not load: ${loaderError}`;
  expect(await stopAndReadChoices(node)).toEqual([expect.stringContaining(reason)]);
});

test.each([
  ['auto', library === undefined ? 'node:http' : 'uWebSockets.js'],
  ['node', 'node:http'],
])('http-server=%s uses %s', async (setting, server) => {
  const node = await startNode(await newDirectory(), ['--http-server', setting]);
  // Only node:http sends a Keep-Alive header.
  expect((await fetch(`${node.url}/healthz`)).headers.has('keep-alive')).toBe(server === 'node:http');
  const isLibraryLoaded = readFileSync(`/proc/${node.pid}/maps`, 'utf8').includes('/uws_');
  expect(isLibraryLoaded).toBe(server === 'uWebSockets.js');
  expect(await stopAndReadChoices(node)).toEqual([expect.stringContaining(`serving HTTP with ${server}`)]);
});

test.each(['websocket-implementation', 'http-server'])(
  'without uWebSockets.js, %s=library fails with the cause',
  async (setting) => {
    breakLibrary();
    const { code, log } = await startFailingNode(await newDirectory(), [`--${setting}`, 'library']);
    expect(code).toBe(1);
    expect(log).toContain(`${setting}=library needs uWebSockets.js, which does not load: ${loaderError}; it needs glibc 2.99`);
  },
);

test('websocket-implementation=library cannot be combined with http-server=node', async () => {
  const { code, log } = await startFailingNode(await newDirectory(), [
    '--websocket-implementation',
    'library',
    '--http-server',
    'node',
  ]);
  expect([code, log]).toEqual([1, expect.stringContaining('cannot be combined with http-server=node')]);
});
