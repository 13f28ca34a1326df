import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { startExample } from '../../support/example.js';

removeDirectoriesAfterwards();

test('the log aggregation example shows errors, and archives every line across two rotations', { timeout: 180_000 }, async () => {
  const { output, interrupt, exited } = await startExample('log-aggregation');
  await expect.poll(output, { timeout: 120_000 }).toMatch(/web\.log .* ERROR web request 122 timed out/);
  const archive = /Archive +(\S+)/.exec(output())?.[1] ?? '';
  const numbers = Array.from({ length: 120 }, (_, index) => String(index + 1));
  for (const service of ['web', 'checkout', 'search']) {
    const archived = () => readFileSync(archive, 'utf8').match(new RegExp(`(?<=${service} request )\\d+`, 'g'));
    await expect.poll(() => archived()?.slice(0, numbers.length), { timeout: 30_000 }).toEqual(numbers);
  }
  interrupt();
  expect(await exited).toEqual([0, null]);
});
