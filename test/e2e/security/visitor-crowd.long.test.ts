import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

// The benchmark at a fiftieth of its size. It fails if a table ends or stays out of date, or if a Kafka client cannot log in.
test('400 visitors outlast hostile tokens, anonymous floods and the restart of a node', { timeout: 300_000 }, async () => {
  const options = ['--directory', await newDirectory(), '--case', '20000 visitors on 3 partitions', '--quick'];
  const { stdout } = await promisify(execFile)(process.execPath, ['dist/bench/scenarios/visitors.js', ...options]);
  expect(JSON.parse(stdout).ours_reconnections[0]).toBeGreaterThan(100);
});
