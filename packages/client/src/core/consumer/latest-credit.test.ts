import { expect, test } from 'vitest';
import { LatestCredit } from './latest-credit.js';

const bufferSize = 4 << 20;

test('on a fast link, a snapshot of 5 MB in small partitions takes four rounds, none larger than the buffer', () => {
  const credit = new LatestCredit(bufferSize, bufferSize, 1);
  const rounds = [credit.initial];
  for (let size = 0; size < 5_000_000; size += 1024) {
    const grant = credit.use(1024, 5);
    if (grant !== 0) rounds.push(grant as number);
  }
  expect(rounds).toEqual([16 << 10, 128 << 10, 1 << 20, bufferSize]);
});

test('a round that was read late makes the next one smaller, and an overdraft is repaid', () => {
  const credit = new LatestCredit(bufferSize, bufferSize, 1);
  expect(credit.use(20_000, 500)).toBe(10_000 + (20_000 - credit.initial));
});
