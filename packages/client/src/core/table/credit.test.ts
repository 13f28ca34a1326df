import { expect, test } from 'vitest';
import { firstRoundSize, TableCredit } from './credit.js';

test('on a fast link, a load of 5 MB takes three rounds, none larger than 4 MiB', () => {
  const credit = new TableCredit();
  const rounds = [firstRoundSize];
  for (let size = 0; size < 5_000_000; size += 1024) {
    const grant = credit.use(1024, 5);
    if (grant !== 0) rounds.push(grant);
  }
  expect(rounds).toEqual([256 << 10, 2 << 20, 4 << 20]);
});

test('a round that was read late makes the next one smaller, and an overdraft is repaid', () => {
  expect(new TableCredit().use(300_000, 500)).toBe(150_000 + (300_000 - firstRoundSize));
});

test('a late message withdraws the credit that the link cannot deliver in time', () => {
  expect(new TableCredit().use(40_000, 1000)).toBe(10_000 - (firstRoundSize - 40_000));
});
