import { expect, test } from 'vitest';
import { highestBorne, lowerUntilBorne } from './borne-rate.js';

test('a rate is lowered until it is borne, and not for ever', async () => {
  const tried: number[] = [];
  const from = (rate: number, borne: number) =>
    lowerUntilBorne(rate, async (one) => {
      tried.push(one);
      return one <= borne;
    });
  expect(await from(64, 64)).toBe(64);
  expect(await from(64, 30)).toBe(27);
  expect(tried).toEqual([64, 64, 48, 36, 27]);
  expect(await from(1024, 0)).toBe(324);
});

test('the highest rate is found behind one that is missed, and little is tried beyond it', async () => {
  const tried: number[] = [];
  const upTo = (limit: number, missed = 0) =>
    highestBorne(5, 1280, async (rate) => {
      tried.push(rate);
      return rate <= limit && rate !== missed;
    });
  expect(await upTo(110, 20)).toEqual({ rate: 100, tooMuch: 120 });
  expect(Math.max(...tried)).toBe(320);
  let chances = 1;
  const once = await highestBorne(5, 1280, async (rate) => rate <= 150 && !(rate === 80 && chances-- > 0));
  expect(once.rate).toBe(140);
  expect(await upTo(0)).toEqual({ rate: 0, tooMuch: 1.25 });
  expect(await upTo(5000)).toEqual({ rate: 1120, tooMuch: 1280 });
});
