import { expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { runScript } from '../../support/storage-script.js';

removeDirectoriesAfterwards();

test.each(['exits', 'exits from a turn at its exit', 'closes only the directory', 'lets the loop run out'])(
  'a process with open stores and I/O in flight ends silently when it %s',
  async (how) => {
    expect(await runScript('leaving.mjs', await newDirectory(), how)).toBe('');
  },
);

test('repeated opening and closing leaks neither memory nor file descriptors', async () => {
  const groups = (await runScript('repeating.mjs', await newDirectory(), '6', '25')).trim().split('\n');
  // Skip the first group of rounds, which pays one-time costs: the initial heap growth and the stdout pipe.
  const [first, ...later] = groups.slice(1).map((line) => line.split(' ').map(Number));
  const [sizeKiB = 0, descriptors = 0] = first ?? [];
  expect(later.map(([, count]) => count)).toEqual(later.map(() => descriptors));
  // Leaking one ring per round would add 25 MiB per group, or 100 MiB over four. The two heaps fluctuate by about 25 MiB.
  expect((later.at(-1)?.[0] ?? 0) - sizeKiB).toBeLessThan(60 * 1024);
});
