import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { coalesced } from './async.js';

test('calls during a run share the next run, which starts even if the first one fails', async () => {
  const firstEnd = Promise.withResolvers<void>();
  let runsCount = 0;
  const run = coalesced(async () => {
    runsCount += 1;
    if (runsCount > 1) return runsCount;
    await firstEnd.promise;
    throw new Error('broken');
  });
  const first = run();
  await setImmediate();
  const later = [run(), run()];
  await setImmediate();
  expect(runsCount).toBe(1);
  firstEnd.resolve();
  await expect(first).rejects.toThrow('broken');
  expect(await Promise.all(later)).toEqual([2, 2]);
});
