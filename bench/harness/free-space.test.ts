import { expect, test } from 'vitest';
import { untilFreed } from './free-space.js';

test.each([
  { sizes: [10, 10, 99], waits: 1 },
  { sizes: [10, 12, 15, 15, 99], waits: 3 },
  { sizes: [10, 12, 11, 99], waits: 2 },
])('waits as long as free space keeps growing: $sizes', async ({ sizes, waits }) => {
  let waited = 0;
  await untilFreed(
    () => sizes[waited] ?? 0,
    async () => void waited++,
  );
  expect(waited).toBe(waits);
});
