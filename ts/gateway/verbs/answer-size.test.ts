import { expect, test } from 'vitest';
import { answerSizeMax } from './answer-size.js';

const MiB = 1 << 20;

test('an answer grows with the partitions that are named, from some hundred on, and never beyond a quarter of the room', () => {
  expect([1, 512, 1024, 2048, 100_000].map((count) => answerSizeMax(128 * MiB, count) / MiB)).toEqual([8, 8, 16, 32, 32]);
  expect([1, 100_000].map((count) => answerSizeMax(16 * MiB, count) / MiB)).toEqual([4, 4]);
});
