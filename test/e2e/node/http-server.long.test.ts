import { readFileSync } from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { library } from '../../support/gateway/transports.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';
import { breakLibrary, loaderError, stopAndReadChoices } from './http-library.js';

// The settings that choose between uWebSockets.js and node:http.

removeDirectoriesAfterwards();
afterEach(() => {
  killAll();
  vi.unstubAllEnvs();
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

test('without uWebSockets.js, http-server=library fails with the cause', async () => {
  breakLibrary();
  const { code, log } = await startFailingNode(await newDirectory(), ['--http-server', 'library']);
  expect(code).toBe(1);
  expect(log).toContain(`http-server=library needs uWebSockets.js, which does not load: ${loaderError}; it needs glibc 2.99`);
});
