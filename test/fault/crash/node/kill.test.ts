import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../../support/directory.js';
import { killAll } from '../../../support/node-process.mjs';
import { runKills } from './rounds.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

test.each([
  ['fsync topics', {}],
  ['buffered topics', { durability: 'buffered' }],
])(
  'anomalies 1, 2, 3, 21: a node killed under load neither loses nor duplicates records, and consumers resume correctly: %s',
  async (_, configs) => {
    const data = join(await newDirectory(), 'data');
    const report = await runKills({ data, rounds: 3, partitions: 3, uptimeMs: (round) => 300 + round * 100, configs });
    expect(report.problems).toEqual([]);
    expect(report.runs).toBe(4);
    expect(report.acknowledged).toBeGreaterThan(100);
    expect(report.found).toBe(report.acknowledged);
  },
);
