import { expect, test } from 'vitest';
import { highestSustained } from './sustained-rate.js';

test('finds the highest sustained rate past an isolated failure, without probing far above it', async () => {
  const tried: number[] = [];
  const upTo = (limit: number, missed = 0) =>
    highestSustained(5, 1280, async (rate) => {
      tried.push(rate);
      return rate <= limit && rate !== missed;
    });
  expect(await upTo(110, 20)).toBe(100);
  expect(Math.max(...tried)).toBe(320);
  let flukes = 1;
  const once = await highestSustained(5, 1280, async (rate) => rate <= 150 && !(rate === 80 && flukes-- > 0));
  expect(once).toBe(140);
  expect(await upTo(0)).toBe(0);
  expect(await upTo(5000)).toBe(1120);
});
