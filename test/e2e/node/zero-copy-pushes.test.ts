import { afterEach, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { clients, filledNode, options, readAll, sentFromFiles } from './zero-copy-subscribers.js';

// Tests zero-copy pushes from segment files to WebSocket subscribers that are catching up (decision 0031).

removeDirectoriesAfterwards();
afterEach(() => {
  for (const client of clients.splice(0)) client.close();
  return killAll();
});

test('data that was read once is sent to later readers with sendfile, with its original leader epochs', async () => {
  const { node, data } = await filledNode();
  await readAll(node);
  await readAll(node);
  expect(await sentFromFiles(node)).toBeGreaterThan(5_000_000);
  await node.kill('SIGKILL');
  const restarted = await startNode(data, options);
  await readAll(restarted);
  const { epochs } = await readAll(restarted);
  expect(await sentFromFiles(restarted)).toBeGreaterThan(5_000_000);
  expect(epochs.filter(({ reported, stored }) => reported !== stored)).toEqual([]);
});
