import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

const main = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));
/** V8 shrinks an idle heap eight seconds after it has grown. */
const quietMs = 11_000;

test('data threads are never paused by a heap-shrinking garbage collection', async () => {
  const options = ['--data', await newDirectory(), '--gateway', '127.0.0.1:0', '--kafka', '127.0.0.1:0', '--shards', '2'];
  const node = spawn(process.execPath, ['--trace-gc', main, 'start', ...options], { stdio: ['ignore', 'pipe', 'ignore'] });
  const trace = text(node.stdout);
  await sleep(quietMs);
  node.kill('SIGTERM');
  // Each line starts with the pid and the heap address. The first line is from the cluster thread, which loads code before
  // other threads exist.
  const collections = (await trace).match(/^\[\d+:0x\w+\].*/gm) ?? [];
  const heapOf = (line = '') => line.split(']')[0];
  const ofDataThreads = collections.filter((line) => heapOf(line) !== heapOf(collections[0]));
  expect(new Set(ofDataThreads.map(heapOf)).size).toBe(2);
  expect(ofDataThreads.filter((line) => line.includes('(reduce)'))).toEqual([]);
});
