import { connect } from '@millrace/client';
import { afterEach, expect, test, vi } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { breakLibrary, loaderError, stopAndReadChoices } from './http-library.js';

// Tests how a real node chooses between uWebSockets.js and node:http.

removeDirectoriesAfterwards();
afterEach(() => {
  killAll();
  vi.unstubAllEnvs();
});

test('without uWebSockets.js, a node serves REST, the console and the SDK, and logs the reason once', async () => {
  breakLibrary();
  const node = await startNode(await newDirectory(), ['--shards', '2', '--http-server', 'auto']);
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
